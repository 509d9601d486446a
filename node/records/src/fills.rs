//! How full the record groups are that this node leads.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_raft_log::GroupId;

/// The disk limit frees about a block at a time, so a group has at least this many when it is full.
pub(crate) const MIN_BLOCKS: u64 = 8;

/// What writes have to know of a group that is led here, as of the last check of its disk limit.
pub(crate) struct Fill {
    pub(crate) max_bytes: u64,
    pub(crate) refused: BTreeSet<String>,
    pub(crate) bytes_by_tenant: BTreeMap<String, u64>,
    /// When the records arrived that would be deleted next.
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
