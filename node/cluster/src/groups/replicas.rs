//! The kinds of groups that a node knows, and its open replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use quorate_raft_log::{GroupId, LogKey, ReplicaId};
use quorate_sorting::Order as _;
use tokio::sync::watch;

use super::kind::GroupKind;
use super::replica::Replica;
use crate::meta::{META_GROUP, NO_QUORUM};
use crate::view::View;

/// The open replicas of this node, of all kinds.
///
/// Not every open replica [serves](Replica::serves) requests. A group can have two open replicas for a while: one that
/// has left the placement, and a new one.
#[derive(Default)]
pub struct Replicas {
    kinds: Vec<Arc<dyn GroupKind>>,
    open: RwLock<BTreeMap<(GroupId, ReplicaId), Arc<Replica>>>,
    /// The replicas that can't be opened, each with a description of its damage.
    unopened: RwLock<BTreeMap<LogKey, String>>,
    changes: watch::Sender<()>,
    erased: AtomicU64,
}

impl Replicas {
    /// Creates the table for these kinds, without any open replica.
    ///
    /// # Panics
    /// If the id ranges of two kinds overlap.
    pub fn new(kinds: Vec<Arc<dyn GroupKind>>) -> Replicas {
        let mut specs: Vec<_> = kinds.iter().map(|kind| kind.spec()).collect();
        specs.order_by_key(|spec| *spec.ids.start());
        for (lower, higher) in specs.iter().zip(specs.iter().skip(1)) {
            let are_apart = lower.ids.end() < higher.ids.start();
            assert!(are_apart, "{} and {} share group ids", lower.name, higher.name);
        }
        Replicas {
            kinds,
            ..Replicas::default()
        }
    }

    /// All kinds.
    pub fn kinds(&self) -> &[Arc<dyn GroupKind>] {
        &self.kinds
    }

    /// The kind of a group, if this version knows it.
    pub fn kind(&self, group: GroupId) -> Option<&Arc<dyn GroupKind>> {
        self.kinds.iter().find(|kind| kind.spec().ids.contains(&group))
    }

    /// Returns the name of a group for messages.
    pub fn describe(&self, group: GroupId) -> String {
        let kind = self.kind(group);
        kind.map_or_else(|| format!("group {group}"), |kind| kind.spec().describe(group))
    }

    /// Whether the cluster's status lists a group.
    pub fn is_in_status(&self, group: GroupId) -> bool {
        self.kind(group).is_some_and(|kind| kind.spec().is_in_status)
    }

    /// The replica that serves a group on this node.
    pub fn get(&self, group: GroupId) -> Option<Arc<Replica>> {
        self.open_of(group).filter(|replica| replica.serves())
    }

    /// The open replica with this id, in any role.
    pub fn replica(&self, group: GroupId, replica: ReplicaId) -> Option<Arc<Replica>> {
        self.open.read().get(&(group, replica)).cloned()
    }

    /// Returns the damage that this process has found in a replica, whether or not the replica is open.
    pub fn damage(&self, group: GroupId, replica: ReplicaId) -> Option<String> {
        match self.replica(group, replica) {
            Some(open) => open.damage(),
            None => self.unopened.read().get(&LogKey { group, replica }).cloned(),
        }
    }

    /// Whether damage keeps a replica from being opened, and the node may be ready without that replica.
    pub(crate) fn is_dispensed_with(&self, key: LogKey) -> bool {
        self.is_dispensable(key.group) && self.unopened.read().contains_key(&key)
    }

    /// Whether the node can be ready even while damage keeps this group out of service.
    pub(crate) fn is_dispensable(&self, group: GroupId) -> bool {
        self.kind(group).is_some_and(|kind| kind.spec().is_dispensable)
    }

    /// If damage has left the group without a quorum, returns a text that says so, for use in an error message.
    /// Otherwise returns `None`.
    pub fn explain_lost_quorum(&self, view: &View, group: GroupId) -> Option<String> {
        let info = view.groups.get(&group)?;
        let is_lost = view.members.scrubs.lacks_quorum(group, info, None);
        is_lost.then(|| format!("{} {NO_QUORUM}", self.describe(group)))
    }

    /// Records the damage that keeps a replica from being opened. `None` clears the record.
    pub(super) fn set_unopened(&self, key: LogKey, damage: Option<String>) {
        match damage {
            Some(damage) => self.unopened.write().insert(key, damage),
            None => self.unopened.write().remove(&key),
        };
    }

    /// Returns the replica that serves a group. If none serves, returns the group's newest open replica.
    fn open_of(&self, group: GroupId) -> Option<Arc<Replica>> {
        let open = self.open.read();
        let replicas = open.range((group, ReplicaId::MIN)..=(group, ReplicaId::MAX));
        let replicas = replicas.map(|(_, replica)| replica);
        replicas.max_by_key(|replica| replica.serves()).cloned()
    }

    /// Waits until this node has an open replica of `group`. That replica might not [serve](Replica::serves) yet.
    pub async fn until_open(&self, group: GroupId) -> Arc<Replica> {
        let mut changes = self.subscribe();
        loop {
            if let Some(replica) = self.open_of(group) {
                return replica;
            }
            // This can't fail, because the sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Returns a receiver that is notified whenever a replica is opened or closed.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns one serving replica for each group that has one on this node, ordered by group id.
    pub fn all(&self) -> Vec<Arc<Replica>> {
        let mut all = self.with_successors();
        all.retain(|replica| replica.serves());
        all.dedup_by_key(|replica| replica.id());
        all
    }

    /// Returns every open replica, ordered by group and replica id. Unlike `all`, this includes replicas that don't
    /// serve, such as the successor of a leaving replica.
    pub fn with_successors(&self) -> Vec<Arc<Replica>> {
        self.open.read().values().cloned().collect()
    }

    /// The open replicas that lead, as far as they know.
    pub fn leading(&self) -> Vec<Arc<Replica>> {
        let open = self.open.read();
        open.values().filter(|replica| replica.leads()).cloned().collect()
    }

    /// Whether this process has found damage in any replica, open or not.
    pub fn has_damage(&self) -> bool {
        let has_unopened = !self.unopened.read().is_empty();
        has_unopened
            || self
                .open
                .read()
                .values()
                .any(|replica| replica.damage().is_some())
    }

    /// Flushes all replicas before the node stops. The meta group is last, because its log is the quickest to apply again.
    pub async fn flush_all(&self) {
        let mut all = self.with_successors();
        all.order_by_key(|replica| replica.id() == META_GROUP);
        for replica in all {
            // If there is no space to flush, the next start applies the replica's log again.
            let _skipped = replica.flush().await;
        }
    }

    /// How many replicas left this node and were erased since it started.
    pub fn erased(&self) -> u64 {
        self.erased.load(Ordering::Relaxed)
    }

    pub(crate) fn count_erased(&self) {
        self.erased.fetch_add(1, Ordering::Relaxed);
    }

    /// Gives the open replicas the roles that they have in `view`.
    pub(crate) fn follow(&self, view: &View) {
        self.open.read().values().for_each(|replica| replica.follow(view));
    }

    pub(super) fn insert(&self, replica: Arc<Replica>) {
        let key = (replica.id(), replica.replica());
        self.open.write().insert(key, replica);
        self.changes.send_replace(());
    }

    pub(super) fn remove(&self, LogKey { group, replica }: LogKey) -> Option<Arc<Replica>> {
        let removed = self.open.write().remove(&(group, replica))?;
        self.changes.send_replace(());
        Some(removed)
    }
}
