//! This node's part in the meta group: its commands and its flushes.

mod flush;
mod remote;

use quorate_raft_log::ReplicaId;
use quorate_replica::Group;

use crate::meta::MetaMachine;

pub use flush::{flush_meta, run_meta_flushes};
pub(crate) use remote::propose_remote;

/// This node's replica of the meta group.
#[derive(Clone)]
pub struct MetaReplica {
    /// Its id.
    pub replica: ReplicaId,
    /// Its Raft group.
    pub group: Group,
    /// Its state.
    pub machine: MetaMachine,
}
