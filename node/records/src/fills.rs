//! Tracks how full the record groups are that this node leads.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_raft_log::GroupId;

/// The minimum number of blocks in a full group, since the disk limit frees about one block at a time.
pub(crate) const MIN_BLOCKS: u64 = 8;

/// The disk usage of a group that this node leads, as of the last check of its disk limit. It decides which writes are
/// refused.
pub(crate) struct Fill {
    pub(crate) max_bytes: u64,
    pub(crate) refused: BTreeSet<String>,
    pub(crate) bytes_by_tenant: BTreeMap<String, u64>,
    /// The arrival time of the records that would be deleted next.
    pub(crate) next_cut_arrival_ms: Option<i64>,
}

/// The last [`Fill`] of each group.
#[derive(Default)]
pub(crate) struct Fills(Mutex<HashMap<GroupId, Arc<Fill>>>);

impl Fills {
    pub(crate) fn get(&self, group: GroupId) -> Option<Arc<Fill>> {
        self.0.lock().get(&group).cloned()
    }

    pub(crate) fn set(&self, group: GroupId, fill: Fill) {
        self.0.lock().insert(group, Arc::new(fill));
    }
}
