//! Decides whether there is *room* for more data, on disk and in memory. Refusals, readiness and the health check all
//! rely on this module (FUL-4).
//!
//! A group accepts data while a majority of its voters has room. A node without any room stops storing the entries of
//! the groups that work without it, as if it were down. If a group needs that node for a majority, the group's leader
//! accepts no new data. The node then still stores the other kinds of entries: deletions, limits and the time by which
//! data expires (FUL-1, FUL-2). The node also catches up with a group whose other replicas have become smaller through
//! a deletion or an expiry, because catching up frees its own space too.

mod disk;
mod shortage;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorate_api::{ApiError, Shortage};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_replica::{DiskClaim, NoSpaceToFlush, Resources};

pub use self::disk::{DiskSpace, monitor_disk};
use self::shortage::Shortfall;
pub use self::shortage::{shortage_from_proto, shortage_to_proto};
use crate::groups::kind::KindSpec;
use crate::memory::MemoryBudget;
use crate::meta::{MoveStep, is_record_group};
use crate::peers::Peers;
use crate::view::CurrentView;

/// The bytes of commands that a node still stores after it has run out of disk or memory (see `Room::is_exhausted`).
/// This allowance covers the entries that were in flight, and those that arrive until the other nodes learn of the
/// shortage.
const GRACE_BYTES: u64 = 4 << 20;

/// What [`Room`] needs to know of its node, once that has started.
pub struct RoomContext {
    /// The memory of this node.
    pub memory: Arc<MemoryBudget>,
    /// The source of the other nodes' shortages.
    pub peers: Arc<Peers>,
    /// The source of each group's voters.
    pub view: Arc<CurrentView>,
    /// The kinds of groups.
    pub kinds: Vec<KindSpec>,
}

/// Decides which data this node accepts, based on its own shortages and those of its peers.
#[derive(Default)]
pub struct Room {
    disk: DiskSpace,
    context: OnceLock<RoomContext>,
    /// How much of [`GRACE_BYTES`] is spent.
    grace_spent_bytes: AtomicU64,
    /// The groups in which the leader's replica is much smaller than this node's replica.
    shrunk_groups: Mutex<BTreeSet<GroupId>>,
}

impl Room {
    /// Provides the context, so that memory and the other nodes count from now on. Only the first call has an effect.
    pub fn attach(&self, context: RoomContext) {
        self.context.get_or_init(|| context);
    }

    /// The disk of this node.
    pub fn disk(&self) -> &DiskSpace {
        &self.disk
    }

    fn memory(&self) -> Option<&MemoryBudget> {
        Some(&self.context.get()?.memory)
    }

    /// The worst shortage of this node, if it has one.
    pub fn own_shortage(&self) -> Option<Shortage> {
        if self.disk.is_below_reserve() {
            return Some(Shortage::Disk);
        }
        let memory = self.memory()?;
        if memory.sheds() {
            return Some(Shortage::Memory);
        }
        memory.is_tight().then_some(Shortage::MemoryForRecords)
    }

    /// Whether this node is so short of disk or memory that it can't even store the entries of groups whose other nodes
    /// have room. Such a node leads only groups that no other node can lead.
    pub fn is_exhausted(&self) -> bool {
        self.disk.is_below_reserve() || self.memory().is_some_and(MemoryBudget::is_exhausted)
    }

    /// If shortages keep `group` from having a majority of voters with room, returns the error with which the group
    /// refuses data.
    pub fn refusal(&self, group: GroupId) -> Option<ApiError> {
        let shortfall = self.shortfall(group)?;
        Some(shortfall.refusal(&self.describe(group)))
    }

    /// Returns the error for a stalled group, whose leader says that it commits nothing at all. Returns `None` if
    /// shortages aren't a cause.
    pub fn stall(&self, group: GroupId) -> Option<ApiError> {
        let shortfall = self.shortfall(group)?;
        Some(shortfall.stall(&self.describe(group)))
    }

    /// Fails if this node is over its memory budget and some shard would refuse a write anyway. The request is then
    /// refused before decoding it takes more memory.
    pub fn admit_request(&self) -> Result<(), ApiError> {
        if !self.memory().is_some_and(MemoryBudget::sheds) {
            return Ok(());
        }
        self.refusal_of_shards().map_or(Ok(()), Err)
    }

    /// Returns the error of the first shard that refuses data, if any. One such shard is enough to fail a write,
    /// because most writes have samples for every shard.
    pub fn refusal_of_shards(&self) -> Option<ApiError> {
        let context = self.context.get()?;
        if !self.is_any_node_short(context) {
            return None;
        }
        let view = context.view.get()?;
        view.shards().find_map(|shard| self.refusal(shard))
    }

    /// Fails if this node, as the leader of `group`, must not propose data.
    pub fn admit(&self, group: GroupId) -> Result<(), ApiError> {
        if let Some(refusal) = self.refusal(group) {
            return Err(refusal);
        }
        if self.is_exhausted() {
            // The other voters have room, and one of them is about to take over. `NoLeader` makes the request wait for
            // the new leader.
            let refused = self.refuse_here(group);
            return refused.map_err(|refusal| ApiError::new(ErrorCode::NoLeader, refusal.message));
        }
        Ok(())
    }

    /// Fails if this node's disk is at the floor, so that it must not even propose the metrics that nodes store about
    /// themselves. Those metrics are accepted in any other shortage, so that the alerts about the shortage can fire.
    pub fn admit_own_metrics(&self, group: GroupId) -> Result<(), ApiError> {
        if self.disk.is_at_floor() {
            return self.refuse_here(group);
        }
        Ok(())
    }

    fn refuse_here(&self, group: GroupId) -> Result<(), ApiError> {
        let (Some(context), Some(shortage)) = (self.context.get(), self.own_shortage()) else {
            return Ok(());
        };
        let shortfall = Shortfall {
            short: vec![(context.peers.own(), shortage)],
            absent: Vec::new(),
        };
        Err(shortfall.refusal(&self.describe(group)))
    }

    /// Whether this node stores all entries that the leader of `group` sends.
    pub fn follows(&self, group: GroupId) -> bool {
        if !self.is_exhausted() || self.ignores_shortages(group) {
            return true;
        }
        if self.is_needed(group) {
            return !self.disk.is_at_floor();
        }
        self.may_fetch_removal(group)
    }

    /// Notes the groups in which this node has missed a deletion or an expiry.
    pub(crate) fn set_shrunk_groups(&self, groups: BTreeSet<GroupId>) {
        *self.shrunk_groups.lock() = groups;
    }

    /// Whether this node may catch up with `group` in order to apply a deletion or an expiry that frees disk space. The
    /// entries that precede that removal may not fit on the disk. So the node stops catching up when only half of the
    /// reserve is left, which keeps space for a snapshot.
    fn may_fetch_removal(&self, group: GroupId) -> bool {
        let has_memory = !self.memory().is_some_and(MemoryBudget::is_exhausted);
        has_memory && self.disk.has_half_of_reserve() && self.shrunk_groups.lock().contains(&group)
    }

    /// Whether this node stores `bytes` of commands that the leader of `group` has sent. If the node doesn't follow the
    /// group, the bytes are charged to `GRACE_BYTES`.
    pub fn takes_entries(&self, group: GroupId, bytes: usize) -> bool {
        if !self.is_exhausted() {
            self.renew_grace();
            return true;
        }
        self.follows(group) || self.spend_grace(bytes as u64)
    }

    fn renew_grace(&self) {
        // Every entry runs this, so the counter is read first: an unconditional write would make the threads contend.
        if self.grace_spent_bytes.load(Ordering::Relaxed) > 0 {
            self.grace_spent_bytes.store(0, Ordering::Relaxed);
        }
    }

    fn spend_grace(&self, bytes: u64) -> bool {
        let add = |spent: u64| Some(spent.saturating_add(bytes)).filter(|sum| *sum <= GRACE_BYTES);
        let spent = &self.grace_spent_bytes;
        spent
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .is_ok()
    }

    /// Returns the disk space that a snapshot of `group` may take, if it replaces a replica of `replaced_bytes`.
    /// Returns `None` while the free space is unknown.
    ///
    /// A snapshot may use the reserve if the group needs this node, or if the snapshot is at most half as large as the
    /// replica. The second case lets a node that has missed a deletion get its space back.
    pub fn snapshot_bytes(&self, group: GroupId, replaced_bytes: u64) -> Option<u64> {
        let above_floor_bytes = self.disk.above_floor_bytes()?;
        if self.is_needed(group) {
            return Some(above_floor_bytes);
        }
        let shrinking_bytes = above_floor_bytes.min(replaced_bytes / 2);
        if self.is_exhausted() {
            return Some(shrinking_bytes);
        }
        Some(shrinking_bytes.max(self.disk.headroom_bytes()?))
    }

    /// Whether `group` needs this node to store its entries despite the node's shortage, because it may have no
    /// majority without this node.
    fn is_needed(&self, group: GroupId) -> bool {
        let Some(context) = self.context.get() else {
            return false;
        };
        let view = context.view.get();
        let Some(info) = view.as_ref().and_then(|view| view.groups.get(&group)) else {
            return false;
        };
        let peers = &context.peers;
        let own = context.peers.own();
        // The node doesn't count as needed if a voter runs an earlier release. As leader, that voter would keep
        // proposing data despite the shortage.
        let may_get_data = info.serving().any(|voter| peers.ignores_shortages(voter.node));
        let votes = info.serving().any(|voter| voter.node == own);
        let is_short = self
            .own_shortage()
            .is_some_and(|shortage| concerns(shortage, group));
        if !votes || !is_short || may_get_data || mutant!("full_voter_refuses_deletions") {
            return false;
        }
        // While the voters change, Raft needs a majority of the former ones too.
        let is_switching = info
            .moving
            .as_ref()
            .is_some_and(|moving| matches!(moving.step, MoveStep::Switching { .. }));
        is_switching || self.shortfall(group).is_some()
    }

    fn is_any_node_short(&self, context: &RoomContext) -> bool {
        self.own_shortage().is_some() || context.peers.has_shortages()
    }

    /// Returns the voters that keep `group` from having a majority of voters with room. Returns `None` if the group has
    /// such a majority, or if no voter has a shortage.
    fn shortfall(&self, group: GroupId) -> Option<Shortfall> {
        let context = self.context.get()?;
        if !self.is_any_node_short(context) || self.ignores_shortages(group) {
            return None;
        }
        let view = context.view.get()?;
        let voters = &view.groups.get(&group)?.replicas;
        let mut shortfall = Shortfall::default();
        for node in voters.iter().map(|voter| voter.node) {
            let shortage = if node == context.peers.own() {
                self.own_shortage()
            } else {
                context.peers.shortage(node)
            };
            if !context.peers.reachable(node) {
                shortfall.absent.push(node);
            } else if let Some(shortage) = shortage.filter(|shortage| concerns(*shortage, group)) {
                shortfall.short.push((node, shortage));
            }
        }
        let with_room = voters.len() - shortfall.absent.len() - shortfall.short.len();
        let has_majority = 2 * with_room > voters.len();
        (!has_majority && !shortfall.short.is_empty()).then_some(shortfall)
    }

    fn kind_of(&self, group: GroupId) -> Option<&KindSpec> {
        let kinds = &self.context.get()?.kinds;
        kinds.iter().find(|kind| kind.ids.contains(&group))
    }

    fn ignores_shortages(&self, group: GroupId) -> bool {
        self.kind_of(group).is_some_and(|kind| kind.ignores_shortages)
    }

    fn describe(&self, group: GroupId) -> String {
        match self.kind_of(group) {
            Some(kind) => kind.describe(group),
            None => format!("group {group}"),
        }
    }
}

/// Whether a node with this shortage has no room for the data of `group`.
fn concerns(shortage: Shortage, group: GroupId) -> bool {
    shortage != Shortage::MemoryForRecords || is_record_group(group)
}

impl Resources for Room {
    fn is_memory_tight(&self) -> bool {
        self.memory().is_some_and(MemoryBudget::is_tight)
    }

    fn max_log_bytes(&self) -> u64 {
        self.disk.max_log_bytes()
    }

    fn claim_disk(&self, bytes: u64) -> Result<DiskClaim, NoSpaceToFlush> {
        self.disk.claim(bytes)
    }

    fn compaction_floor_bytes(&self) -> u64 {
        self.disk.compaction_floor_bytes()
    }

    fn has_less_disk_than(&self, bytes: u64) -> bool {
        self.disk.has_less_than(bytes)
    }
}
