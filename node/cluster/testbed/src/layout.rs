//! The options with which a test starts its testbed.

use std::time::Duration;

/// The shape of a testbed.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    /// The number of nodes. All of them begin as voters of the meta group.
    pub nodes: u64,
    /// The number of replicas of each group of the kind under test.
    pub replication_factor: u32,
    /// Whether memberships change only by [`Testbed::step`](crate::Testbed::step), so that a test can act between two steps.
    pub is_stepped: bool,
    /// The time between two flushes of the replicas.
    pub flush_interval: Duration,
}

impl Default for Layout {
    /// Returns a layout in which one node holds no replica of a group, so that a replica can move there.
    fn default() -> Layout {
        Layout {
            nodes: 3,
            replication_factor: 2,
            is_stepped: false,
            flush_interval: Duration::from_millis(200),
        }
    }
}
