//! Replicas that leave this node: when they are closed, and how they are erased.
//!
//! The meta state says which replicas a group should have, and the group follows later. Until the group has committed a
//! membership without a replica, it may need that replica's vote, or an entry that only that replica has. So a replica
//! that the meta state no longer names keeps running, even after a restart. This node asks the leader from time to time
//! whether the replica [has left](quorate_raft_log::RaftLog::has_left). Erasing the replica late costs disk space, but
//! erasing it early can cost the group its leader.
//!
//! After the replica has left, it is closed, its last readers end, and its rows and its log are deleted, in this order.
//! After a crash at any step, the next start finds what is left on the disk, and continues.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_raft_log::{LogKey, ReplicaId};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::groups::host::GroupHost;
use crate::groups::kind::InUse;
use crate::meta::META_GROUP;
use crate::meta_replica::{MetaReplica, flush_meta};
use crate::view::View;

/// The timeout for asking a group's members whether a replica has left.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// What to do with a replica that is on this node.
#[derive(Debug, PartialEq, Eq)]
enum Action {
    /// Keep the replica: the group should have it in some role, or the meta state is too old to know it.
    Keep,
    /// Remove the replica: the group should continue without it.
    Remove {
        /// The replicas that may lead the group.
        members: Vec<ReplicaId>,
        /// Whether the replica takes part in its group until it has left.
        takes_part: bool,
    },
}

/// The placement and the other facts that decide which replicas this node keeps.
struct KeptReplicas<'a> {
    view: &'a View,
    /// The first replica id that this meta state doesn't know. This id and all higher ids were allotted later.
    next_replica: ReplicaId,
    /// This node's replica of the meta group. It is the first replica that a node gets, so any replica with a lower id
    /// dates from before this node came back empty.
    meta_replica: ReplicaId,
}

impl KeptReplicas<'_> {
    fn action(&self, replica: LogKey, has_log: bool) -> Action {
        let LogKey { group, replica } = replica;
        let info = self.view.groups.get(&group);
        let is_named = info.is_some_and(|info| info.members().any(|(r, _)| r.replica == replica));
        if is_named || replica >= self.next_replica {
            return Action::Keep;
        }
        // A replica that has no log, or dates from before the node came back empty, may have forgotten how it voted. So
        // it must not vote again.
        let is_forgotten = replica < self.meta_replica || !has_log;
        match info {
            // A node needs its meta replica to follow the placement at all.
            Some(_) if !is_forgotten && group == META_GROUP => Action::Keep,
            Some(info) => Action::Remove {
                members: info.serving().map(|r| r.replica).collect(),
                takes_part: !is_forgotten,
            },
            // The whole group is gone.
            None => Action::Remove {
                members: Vec::new(),
                takes_part: false,
            },
        }
    }
}

/// Where a replica on this node is in its life cycle.
enum Stage {
    /// The replica exists only on the disk.
    Stored { has_log: bool },
    /// The replica takes part in its group.
    Open,
    /// The replica has left its group. If it was open, readers may still use its data.
    Closed(Option<InUse>),
    /// The replica is being deleted.
    Erasing(JoinHandle<io::Result<bool>>),
}

/// The stages of all replicas of this node.
pub(crate) struct Departures {
    host: GroupHost,
    meta: MetaReplica,
    replicas: BTreeMap<LogKey, Stage>,
    /// Whether the disk was searched for replicas.
    searched: bool,
}

impl Departures {
    pub(crate) fn new(host: GroupHost, meta: MetaReplica) -> Departures {
        Departures {
            host,
            meta,
            replicas: BTreeMap::new(),
            searched: false,
        }
    }

    /// Notes that a replica is open.
    pub(crate) fn opened(&mut self, replica: LogKey) {
        self.replicas.insert(replica, Stage::Open);
    }

    pub(crate) fn is_open(&self, replica: LogKey) -> bool {
        matches!(self.replicas.get(&replica), Some(Stage::Open))
    }

    /// Advances each leaving replica by one stage, where that is possible. Returns `true` if no replica is leaving.
    pub(crate) async fn follow(
        &mut self,
        view: &View,
        next_replica: ReplicaId,
        stop: &CancellationToken,
    ) -> bool {
        if let Err(error) = self.search().await {
            tracing::error!(%error, "can't list the replicas on this disk; those that left this node stay on it");
            return false;
        }
        let wanted = KeptReplicas {
            view,
            next_replica,
            meta_replica: self.meta.replica,
        };
        self.close_left(&wanted).await;
        self.collect_erased().await;
        self.erase_next(stop).await;
        let leaves = |(replica, stage): (&LogKey, &Stage)| match stage {
            Stage::Open => wanted.action(*replica, true) != Action::Keep,
            Stage::Stored { has_log } => wanted.action(*replica, *has_log) != Action::Keep,
            Stage::Closed(_) | Stage::Erasing(_) => true,
        };
        !self.replicas.iter().any(leaves)
    }

    /// Finds the replicas that earlier runs of this node left on the disk. The disk is searched only once.
    async fn search(&mut self) -> io::Result<()> {
        if self.searched {
            return Ok(());
        }
        for (replica, has_log) in self.host.stored().await? {
            self.replicas.entry(replica).or_insert(Stage::Stored { has_log });
        }
        self.searched = true;
        Ok(())
    }

    /// Closes the replicas that have left their groups. Opens the replicas that are still leaving, if they have to take
    /// part in their groups until they have left.
    async fn close_left(&mut self, wanted: &KeptReplicas<'_>) {
        let leaving = self.replicas.iter().filter_map(|(replica, stage)| {
            let (is_open, has_log) = match stage {
                Stage::Open => (true, true),
                Stage::Stored { has_log } => (false, *has_log),
                Stage::Closed(_) | Stage::Erasing(_) => return None,
            };
            match wanted.action(*replica, has_log) {
                Action::Keep => None,
                Action::Remove { members, takes_part } => Some((*replica, members, takes_part && !is_open)),
            }
        });
        let log = &self.host.log;
        let asked = join_all(leaving.map(|(replica, members, opens)| async move {
            let LogKey { group, replica: id } = replica;
            let has_left = members.is_empty() || log.has_left(group, id, &members, ASK_TIMEOUT).await;
            (replica, has_left, opens)
        }));
        for (replica, has_left, opens) in asked.await {
            if has_left {
                let closed = self.host.close(replica).await;
                self.replicas.insert(replica, Stage::Closed(closed));
            } else if opens {
                match self.host.open(replica, None).await {
                    Ok(_) => self.opened(replica),
                    // A warning is enough. A crash during an erasure may have left the replica's log without its rows.
                    // In that case the replica had already left its group, and the group's leader will confirm that.
                    Err(error) => {
                        tracing::warn!(%replica, %error, "a replica that leaves this node can't be opened")
                    }
                }
            }
        }
    }

    /// Forgets the replicas that are erased, and schedules another attempt for those whose erasure failed.
    async fn collect_erased(&mut self) {
        let is_done = |stage: &Stage| matches!(stage, Stage::Erasing(erasing) if erasing.is_finished());
        let done: Vec<LogKey> = self
            .replicas
            .iter()
            .filter_map(|(replica, stage)| is_done(stage).then_some(*replica))
            .collect();
        for replica in done {
            let Some(Stage::Erasing(erasing)) = self.replicas.remove(&replica) else {
                continue;
            };
            match erasing.await.map_err(io::Error::other).flatten() {
                Ok(true) => {
                    self.host.replicas.count_erased();
                    tracing::info!(%replica, "erased a replica that left this node");
                }
                again => {
                    if let Err(error) = again {
                        tracing::error!(%replica, %error, "a replica that left this node is not erased yet");
                    }
                    self.replicas.insert(replica, Stage::Closed(None));
                }
            }
        }
    }

    /// Begins to erase a replica that nobody reads any more, if none is being erased.
    async fn erase_next(&mut self, stop: &CancellationToken) {
        if self
            .replicas
            .values()
            .any(|stage| matches!(stage, Stage::Erasing(_)))
        {
            return;
        }
        let is_unused = |stage: &Stage| match stage {
            Stage::Closed(in_use) => !in_use.as_ref().is_some_and(InUse::is_used),
            _ => false,
        };
        let mut replicas = self.replicas.iter_mut();
        let Some((replica, stage)) = replicas.find(|(_, stage)| is_unused(stage)) else {
            return;
        };
        // The meta state is flushed first, because the node starts from the stored meta state after a restart. If that
        // state still named the replica, the replica would be opened again, empty, and could vote twice.
        flush_meta(&self.meta).await;
        // The last reference to the replica's state must be dropped before its rows are deleted.
        *stage = Stage::Closed(None);
        let host = self.host.clone();
        let replica = *replica;
        let stop = stop.clone();
        *stage = Stage::Erasing(tokio::spawn(async move { host.erase(replica, stop).await }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{GroupInfo, ReplicaInfo, test_cluster};

    const SHARD: u32 = 1;

    fn key(group: u32, replica: ReplicaId) -> LogKey {
        LogKey { group, replica }
    }

    fn on_node_1(replica: ReplicaId) -> GroupInfo {
        let replicas = vec![ReplicaInfo { replica, node: 1 }];
        GroupInfo::bootstrapped(replicas, 1)
    }

    #[test]
    fn only_replicas_that_nobody_names_leave() {
        let mut cluster = test_cluster();
        // Node 1 came back empty and got the ids from 1,000 on; after that its replica of the shard was replaced.
        cluster.groups.insert(META_GROUP, on_node_1(1_000));
        cluster.groups.insert(SHARD, on_node_1(1_002));
        let mut learning = on_node_1(1_002);
        std::mem::swap(&mut learning.replicas, &mut learning.learners);
        cluster.groups.insert(SHARD + 1, learning);
        cluster.next_replica = 1_003;
        let view = View::new(&cluster).unwrap();
        let wanted = KeptReplicas {
            view: &view,
            next_replica: cluster.next_replica,
            meta_replica: 1_000,
        };
        let leaves = |members: &[ReplicaId], takes_part| Action::Remove {
            members: members.to_vec(),
            takes_part,
        };
        let gone = 9;
        for (replica, has_log, action, why) in [
            (
                key(META_GROUP, 1_000),
                true,
                Action::Keep,
                "the meta group names it",
            ),
            (key(SHARD, 1_002), true, Action::Keep, "the shard names it"),
            (
                key(SHARD, 1_002),
                false,
                Action::Keep,
                "the shard names it, and it is new",
            ),
            (key(SHARD + 1, 1_002), true, Action::Keep, "it is a learner"),
            (key(SHARD, 1_003), true, Action::Keep, "a later state may name it"),
            (
                key(gone, 1_003),
                true,
                Action::Keep,
                "a later state may have its group",
            ),
            (
                key(SHARD, 1_001),
                true,
                leaves(&[1_002], true),
                "it may still vote",
            ),
            (
                key(SHARD, 1_001),
                false,
                leaves(&[1_002], false),
                "its votes are erased",
            ),
            (
                key(SHARD, 1),
                true,
                leaves(&[1_002], false),
                "its disk was emptied",
            ),
            (
                key(META_GROUP, 1),
                true,
                leaves(&[1_000], false),
                "its disk was emptied",
            ),
            (key(gone, 1_001), true, leaves(&[], false), "its group is gone"),
        ] {
            assert_eq!(wanted.action(replica, has_log), action, "{replica}: {why}");
        }
    }
}
