//! The types of `raft-log` as a node uses them, on tokio.

use std::io;
use std::sync::Arc;

use quorate_raft_log::{Hooks, LogDevice, LogOptions, Network};

/// The log of all groups of a node.
pub type RaftLog = Arc<quorate_raft_log::RaftLog>;
/// One replica of one group.
pub type Group = quorate_raft_log::Group;

/// Opens the log of a node. The log is generic, so its tasks are compiled here, with optimisation, and not by the caller.
#[inline(never)]
pub fn open_log(
    device: Arc<dyn LogDevice>,
    network: Arc<dyn Network>,
    options: LogOptions,
    hooks: Hooks,
) -> io::Result<RaftLog> {
    quorate_raft_log::RaftLog::open(device, network, options, hooks).map(Arc::new)
}
