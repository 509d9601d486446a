//! What makes nodes a cluster: identity, formation, the meta group, peers, the Raft transport, and the
//! loops that keep groups as the meta state wants them.

mod announce;
mod append_links;
mod callers;
mod catch_up;
mod clock_anchor;
mod control_links;
mod document_store;
mod errors;
mod exchange;
mod finalize;
mod formation;
pub mod framed;
mod gather;
mod health;
mod identity;
mod leaders;
pub mod level;
mod links;
pub mod memory;
pub mod meta;
mod meta_replica;
mod others;
mod peers;
mod reconcile;
mod starts;
mod supervisor;
mod transport;
mod view;

pub use announce::announce;
pub use callers::Callers;
pub use catch_up::await_replicas;
pub use document_store::DocumentStore;
pub use errors::propose_error;
pub use exchange::{Exchange, Exchanges};
pub use finalize::LevelKeeper;
pub use formation::{Binding, bind_peers, form, hello, say_goodbye};
pub use gather::{Frames, Gather};
pub use health::{Gate, watch_disk, watch_peers};
pub use identity::{DataDir, Identity, IdentityError, REJOIN};
pub use leaders::{Leader, Leaders};
pub use meta::{ClusterLimits, MetaMachine, NodeInfo};
pub use meta_replica::{MetaReplica, flush_meta, run_meta_flushes};
pub use others::{GroupKind, OtherGroups};
pub use peers::{
    CONNECTION_WINDOW_BYTES, Connect, MAX_FRAME_BYTES, MAX_MESSAGE_BYTES, Peers, Purpose, Release,
    STREAM_WINDOW_BYTES, answer_within,
};
pub use reconcile::{Reconciler, missing_limits};
pub use starts::{Conflict, StartError, Starts, accept_rollback};
pub use supervisor::{Supervisor, SupervisorParts, open_meta, report_leader};
pub use transport::Transport;
pub use view::{CurrentView, View};

/// The one database of a node.
pub type Db = rocksdb::DBWithThreadMode<rocksdb::MultiThreaded>;
