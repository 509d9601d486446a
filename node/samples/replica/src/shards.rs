//! One local replica of a shard, and the table of all of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::RwLock;
use quorate_raft_log::{GroupStatus, ReplicaId};
use quorate_storage::Shard;
use tokio::sync::{Notify, watch};

use super::cleanings::{CleaningError, Cleanings};
use super::{Group, Unflushed};

/// A replica of one shard on this node.
pub struct ShardReplica {
    id: u32,
    replica: ReplicaId,
    shard: Arc<Shard>,
    status: watch::Receiver<GroupStatus>,
    group: Group,
    unflushed: Arc<Unflushed>,
    reads: AtomicU64,
    pub(crate) is_flush_requested: AtomicBool,
}

impl ShardReplica {
    /// A replica whose storage and Raft group are open. `unflushed` observes its state machine.
    pub fn new(
        id: u32,
        replica: ReplicaId,
        shard: Arc<Shard>,
        group: Group,
        unflushed: Arc<Unflushed>,
    ) -> Arc<ShardReplica> {
        Arc::new(ShardReplica {
            id,
            replica,
            shard,
            status: group.watch(),
            group,
            unflushed,
            reads: AtomicU64::new(0),
            is_flush_requested: AtomicBool::new(false),
        })
    }

    /// Returns the bytes of the entries that were applied since the last flush. A restart would replay these entries.
    pub fn unflushed_bytes(&self) -> u64 {
        self.unflushed.bytes()
    }

    /// Estimates an upper bound of the bytes that a flush would write now.
    pub fn flush_bytes(&self) -> u64 {
        /// The size of an ended series in an index block.
        const INDEXED_SERIES_BYTES: u64 = 128;
        // Samples and labels take less space on disk than in the log, but a flush also writes the state of each series.
        let of_entries = self.unflushed_bytes().saturating_mul(3) / 2;
        of_entries + self.shard.stats().ended_series * INDEXED_SERIES_BYTES
    }

    pub(crate) fn flushed(&self, bytes: u64) {
        self.unflushed.flushed(bytes);
    }

    /// Returns the number of selections that this replica has served.
    pub fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    /// Counts a selection.
    pub fn count_read(&self) {
        self.reads.fetch_add(1, Ordering::Relaxed);
    }

    /// The shard, which is also the number of its Raft group.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// The replica id.
    pub fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// The stored series.
    pub fn storage(&self) -> &Arc<Shard> {
        &self.shard
    }

    /// The Raft group.
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// Whether this replica leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.status.borrow().leader == Some(self.replica)
    }
}

/// The open shard replicas of this node.
///
/// A shard can have two replicas here for a while: a replica that is leaving, and its successor. The leaving replica
/// has the lower id, and serves reads and writes until it has left. Meanwhile, the successor catches up.
#[derive(Default)]
pub struct Shards {
    open: RwLock<BTreeMap<(u32, ReplicaId), Arc<ShardReplica>>>,
    pub(crate) cleanings: Cleanings,
    /// Wakes the task that flushes and compacts.
    pub(crate) requests: Notify,
}

impl Shards {
    /// Adds a replica.
    pub fn insert(&self, replica: Arc<ShardReplica>) {
        let key = (replica.id(), replica.replica());
        self.open.write().insert(key, replica);
    }

    /// Takes a replica out.
    pub fn remove(&self, shard: u32, replica: ReplicaId) {
        self.open.write().remove(&(shard, replica));
    }

    /// Returns the local replica of a shard. If there are two, this is the one that is leaving.
    pub fn get(&self, shard: u32) -> Option<Arc<ShardReplica>> {
        let open = self.open.read();
        let mut replicas = open.range((shard, ReplicaId::MIN)..=(shard, ReplicaId::MAX));
        replicas.next().map(|(_, replica)| replica.clone())
    }

    /// The local replica with this id.
    pub fn replica(&self, shard: u32, replica: ReplicaId) -> Option<Arc<ShardReplica>> {
        self.open.read().get(&(shard, replica)).cloned()
    }

    /// Returns one local replica of each shard, sorted by shard. Successors are left out.
    pub fn all(&self) -> Vec<Arc<ShardReplica>> {
        let mut all = self.with_successors();
        all.dedup_by_key(|replica| replica.id());
        all
    }

    /// Returns every open replica, including successors, sorted by shard and id.
    pub fn with_successors(&self) -> Vec<Arc<ShardReplica>> {
        self.open.read().values().cloned().collect()
    }

    /// Requests that a replica be flushed soon. The caller must not flush the replica itself, because its flush could
    /// collide with a compaction, whose work would then be lost.
    pub fn request_flush(&self, replica: &ShardReplica) {
        replica.is_flush_requested.store(true, Ordering::Relaxed);
        self.requests.notify_one();
    }

    /// Requests that a compaction that has become due begin without delay.
    pub fn request_compaction(&self) {
        self.requests.notify_one();
    }

    /// Removes samples from the disk at full speed: those that have been deleted from any replica so far, and those
    /// that tenants' retentions hide. The work continues if the caller gives up.
    pub async fn clean(&self) -> Result<(), CleaningError> {
        self.cleanings.request().await
    }
}
