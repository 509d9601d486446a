//! What makes nodes a cluster: identity, formation, the meta group, peers, the Raft transport, and the
//! life cycle of all Raft groups.

pub mod allocator;
mod announce;
mod append_links;
mod audit;
mod binding;
mod callers;
mod catch_up;
mod clock_anchor;
pub mod connectivity;
mod control_links;
mod db;
mod document_store;
mod errors;
mod exchange;
mod finalize;
pub mod formation;
pub mod framed;
mod gather;
pub mod groups;
mod health;
mod hello;
mod identity;
mod incarnations;
mod instance;
mod leader_call;
pub mod level;
mod link_monitor;
mod links;
mod member_list;
mod member_list_sync;
pub mod memory;
pub mod meta;
mod meta_replica;
mod ownership;
mod peer_discovery;
mod peers;
mod pending_join;
mod removal;
mod removal_task;
mod replacement;
mod shard_kind;
mod supervisor;
pub mod table;
#[cfg(test)]
mod test_network;
mod transport;
mod view;

pub use announce::announce;
pub use audit::Audit;
pub use binding::{Binding, Bootstrap};
pub use callers::Callers;
pub use catch_up::{await_replicas, list_groups};
pub use connectivity::{LinkState, LinkStatus};
pub use db::{BlockCache, Db};
pub use document_store::{DocumentStore, DocumentSubscription};
pub use errors::propose_error;
pub use exchange::{Exchange, Exchanges};
pub use finalize::LevelKeeper;
pub use formation::{bind_peers, form};
pub use gather::{Frames, Gather};
pub use groups::{Leader, Leaders};
pub use health::{Gate, monitor_disk, probe_peers};
pub use hello::{announce_shutdown, hello, note_greeting, serve_hello};
pub use identity::{DataDir, Identity, IdentityError, REJOIN};
pub use incarnations::{Conflict, Incarnations, StartError, accept_rollback};
pub use instance::{ClusterInstance, instance_name, is_recovered_from};
pub use link_monitor::monitor_links;
pub use member_list::MemberList;
pub use member_list_sync::{follow_members, store_members};
pub use meta::{ClusterLimits, MetaMachine, NodeInfo};
pub use meta_replica::{MetaKind, MetaReplica, flush_meta};
pub use ownership::{Ownership, WorkKey};
pub use peer_discovery::{CallerProof, PeerDiscovery};
pub use peers::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, Connect, Dial, LocalSetup, MAX_FRAME_BYTES, MAX_MESSAGE_BYTES,
    Peers, Purpose, RelayRoute, Release, STREAM_WINDOW_BYTES, Suspects, response_within,
};
pub use pending_join::PendingJoin;
pub use removal::{REMOVAL_HOLD_MS, RemovalClock};
pub use removal_task::store_removal_clock;
pub use replacement::{check_replacement, groups_at_stake};
pub use shard_kind::{ShardKind, missing_limits};
pub use supervisor::{Supervisor, SupervisorContext, open_meta};
pub use transport::Transport;
pub use view::{CurrentView, QUIET_DOCUMENT, View};
