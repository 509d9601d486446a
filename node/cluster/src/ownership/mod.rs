//! Which node does a piece of work, and in which term (`docs/internals/adr/0025-two-services-for-features.md`).
//!
//! Every key belongs to a Raft group. A node owns the key while it leads that group, hears from a majority of it, and has a
//! disk that responds. In a [quiet](View::is_quiet) cluster, no key has an owner.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::RwLock;
use quorate_raft_log::{GroupId, Leadership, Role};
use quorate_replica::{Group, RaftLog};
use quorate_series::Labels;
use tokio::sync::watch;

use crate::meta::META_GROUP;
use crate::view::{CurrentView, View};

/// Names a piece of work that one node at a time should do.
///
/// Nodes of two releases run together during an upgrade and have to agree on the owner, so the mapping from a key to
/// its group must never change.
#[derive(Debug, Clone, Copy)]
pub enum WorkKey<'a> {
    /// Work that exists once in a cluster. It belongs to the meta group.
    Singleton,
    /// Work that writes a series. It belongs to the shard of that series, so the owner's writes are local.
    Series {
        /// The tenant of the series.
        tenant: &'a str,
        /// The labels of the series. Without a metric name, no node owns the key.
        labels: &'a Labels,
    },
    /// Work that exists once for each tenant. A hash of tenant and name chooses the shard.
    Named {
        /// The tenant.
        tenant: &'a str,
        /// The name of the work.
        name: &'a str,
    },
    /// One of many pieces of work. Consecutive numbers go to the shards in turn.
    Numbered(u32),
    /// Work that writes to a Raft group. It belongs to that group.
    Group(GroupId),
}

impl WorkKey<'_> {
    fn group(self, view: &View) -> Option<GroupId> {
        let ring = &view.ring;
        match self {
            WorkKey::Singleton => Some(META_GROUP),
            WorkKey::Group(group) => Some(group),
            WorkKey::Series { tenant, labels } => Some(ring.shard_of_key(quorate_ring::shard_key(
                tenant,
                labels.get("job"),
                labels.get("instance"),
                labels.get("__name__")?,
                labels.as_bytes(),
                ring.spread(),
            ))),
            WorkKey::Named { tenant, name } => Some(ring.shard_of_family(tenant, name)),
            WorkKey::Numbered(number) => {
                let position = (number as usize).checked_rem(view.shards().count())?;
                view.shards().nth(position)
            }
        }
    }
}

/// Tells a feature which keys this node owns.
///
/// Ownership is not a lock. A leader that is cut off finds out only after the quorum timeout, or two election
/// timeouts later if it has offered its leadership. Another node may own its keys before that. So the work must be
/// idempotent, or fenced by what it writes, such as the expected revision of a document.
pub struct Ownership {
    view: Arc<CurrentView>,
    /// The Raft terms of the groups whose keys this node owns.
    terms: RwLock<BTreeMap<GroupId, u64>>,
    changes: watch::Sender<()>,
}

impl Ownership {
    /// Creates the service. It owns nothing until [`Ownership::run`] runs.
    pub fn new(view: Arc<CurrentView>) -> Ownership {
        Ownership {
            view,
            terms: RwLock::default(),
            changes: watch::Sender::default(),
        }
    }

    /// Returns the term in which this node owns a key, or `None` if it doesn't own the key. If two calls return
    /// different terms, other nodes may have owned the key in between. If a node loses a key and gets it back in the
    /// same term, no other node has owned the key.
    pub fn term(&self, key: WorkKey<'_>) -> Option<u64> {
        let view = self.view.get().filter(|view| !view.is_quiet())?;
        let group = key.group(&view)?;
        self.terms.read().get(&group).copied()
    }

    /// Whether this node owns a key.
    pub fn owns(&self, key: WorkKey<'_>) -> bool {
        self.term(key).is_some()
    }

    /// Returns a receiver that is notified whenever the [`term`](Self::term) of any key may have changed. Subscribe
    /// before you read a term, or a change in between is lost.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Waits until this node owns a key, and returns the term.
    pub async fn acquired(&self, key: WorkKey<'_>) -> u64 {
        let mut changes = self.subscribe();
        loop {
            if let Some(term) = self.term(key) {
                return term;
            }
            // This can't fail, because the sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Whether all series with the same `job` and `instance` belong to one shard.
    pub fn keeps_targets_together(&self) -> bool {
        self.view.get().is_some_and(|view| view.ring.spread() == 1)
    }

    /// Keeps the ownership up to date by watching the ring and the leadership of all groups that are open in `log`.
    /// Never returns.
    pub fn run(self: Arc<Self>, log: RaftLog) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(self.follow_leadership(&log), self.follow_ring());
        })
    }

    async fn follow_leadership(&self, log: &RaftLog) {
        let mut open = log.watch_groups();
        let mut stalled = log.stalled();
        loop {
            open.mark_unchanged();
            // A node whose disk hangs owns nothing, because it can't even store that it has lost an election.
            let is_stalled = *stalled.borrow_and_update();
            let groups = if is_stalled { Vec::new() } else { log.groups() };
            let mut terms = BTreeMap::new();
            let mut changes = FuturesUnordered::new();
            for group in groups {
                let state = LeaderState::of(&group);
                if let LeaderState::WithQuorum(term) = state {
                    terms.insert(group.group(), term);
                }
                changes.push(state.ended(group));
            }
            self.publish(terms);
            tokio::select! {
                // This can't fail, because the sender lives as long as `log`.
                _ = open.changed() => {}
                Ok(()) = stalled.changed() => {}
                Some(()) = changes.next() => {}
            }
        }
    }

    fn publish(&self, terms: BTreeMap<GroupId, u64>) {
        // Notify only if the terms have changed. Each scrape target subscribes, so a needless notification would wake
        // thousands of tasks.
        if *self.terms.read() != terms {
            *self.terms.write() = terms;
            self.changes.send_replace(());
        }
    }

    /// Notifies subscribers when the mapping from keys to groups becomes known or changes. Most changes of the view
    /// don't affect it.
    async fn follow_ring(&self) {
        let layout = |view: &View| Some((view.ring.epoch(), view.shards().count(), view.is_quiet()));
        let mut seen = None;
        loop {
            let view = self.view.until(|view| layout(view) != seen).await;
            seen = layout(&view);
            self.changes.send_replace(());
        }
    }
}

/// Whether a replica leads its group, and in which term.
#[derive(Clone, Copy)]
enum LeaderState {
    NotLeader,
    WithQuorum(u64),
    /// The replica leads in this term but has lost its quorum. Raft lets it stay leader until it learns of a higher
    /// term, but another replica may lead by now.
    WithoutQuorum(u64),
}

impl LeaderState {
    fn of(group: &Group) -> LeaderState {
        let term = leader_term(&group.watch_leadership().borrow());
        match term {
            None => LeaderState::NotLeader,
            Some(term) if group.quorum_lost().is_none() => LeaderState::WithQuorum(term),
            Some(term) => LeaderState::WithoutQuorum(term),
        }
    }

    /// Waits until the replica is no longer in the state `self`. Each wait checks its condition first, so a change
    /// since [`LeaderState::of`] is not missed.
    async fn ended(self, group: Group) {
        let term = match self {
            LeaderState::NotLeader => None,
            LeaderState::WithQuorum(term) | LeaderState::WithoutQuorum(term) => Some(term),
        };
        let quorum_changed = async {
            match self {
                LeaderState::NotLeader => pending().await,
                // A missing response causes no event, so this wait sleeps until the quorum timeout would be over.
                LeaderState::WithQuorum(_) => _ = group.until_quorum_lost().await,
                LeaderState::WithoutQuorum(_) => group.until_quorum_regained().await,
            }
        };
        let mut status = group.watch_leadership();
        tokio::select! {
            // This can't fail, because the sender lives as long as `group`.
            _ = status.wait_for(|status| leader_term(status) != term) => {}
            () = quorum_changed => {}
        }
    }
}

fn leader_term(status: &Leadership) -> Option<u64> {
    (status.role == Role::Leader).then_some(status.term)
}
