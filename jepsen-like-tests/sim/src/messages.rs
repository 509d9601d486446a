//! The kinds of messages between simulated nodes, and how many of each were sent.

use std::collections::BTreeMap;

// The kinds of control messages. An AppendEntries that is sent in a stream is counted as `APPEND`.
pub(crate) const APPEND: u32 = 0;
pub(crate) const HEARTBEAT: u32 = 1;
pub(crate) const VOTE: u32 = 2;
pub(crate) const PRE_VOTE: u32 = 3;
pub(crate) const TRANSFER_LEADER: u32 = 4;
pub(crate) const NODE_HEARTBEAT: u32 = 11;
/// The size of a node heartbeat that names no group. It consists only of a version and the length of its empty list.
const EMPTY_LIST_BYTES: usize = 2;

#[derive(Default)]
pub(crate) struct Messages {
    sent: BTreeMap<u32, u64>,
    /// The number of node heartbeats that named at least one group. The other node heartbeats only serve to detect
    /// whether a node is down.
    pub(crate) naming_heartbeats: u64,
    /// Control messages of this kind are lost.
    pub(crate) lost_kind: Option<u32>,
}

impl Messages {
    /// Counts a message. Returns `false` if messages of its kind are being dropped.
    pub(crate) fn admit(&mut self, kind: u32, payload: &[u8]) -> bool {
        *self.sent.entry(kind).or_default() += 1;
        self.naming_heartbeats += u64::from(kind == NODE_HEARTBEAT && payload.len() > EMPTY_LIST_BYTES);
        self.lost_kind != Some(kind)
    }

    /// How many messages of the chosen kinds were sent so far.
    pub(crate) fn sent(&self, is_chosen: impl Fn(u32) -> bool) -> u64 {
        let chosen = self.sent.iter().filter(|(kind, _)| is_chosen(**kind));
        chosen.map(|(_, count)| count).sum()
    }
}
