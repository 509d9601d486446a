//! The life cycle of every Raft group, whatever it stores.
//!
//! A [`GroupKind`] says which group ids are its own and how their replicas are stored. The rest is the same for all kinds:
//!
//! | step | done by |
//! |---|---|
//! | add a group to the placement | [`bootstrap_groups`] |
//! | open, close and erase a replica | [`GroupHost`], as the [`Supervisor`](crate::Supervisor) decides |
//! | flush a replica and purge its log | [`Replica::flush`], [`run_flushes`] |
//! | find and repair damage | `quorate_controllers::scrub` |
//! | find the leader | [`Leaders`] |
//! | send a request to the leader | [`GroupClient`], [`GroupServer`] |
//! | know whether all shards can be reached | [`Availability`] |
//! | put many proposals into one entry | [`Batchers`] |
//! | read linearizably | [`Replica::catch_up`], or [`ReadIndexes`] for many groups at once |

pub(crate) mod availability;
pub(crate) mod batcher;
pub(crate) mod bootstrap;
pub(crate) mod client;
pub(crate) mod flushes;
pub(crate) mod host;
pub(crate) mod integrity;
pub(crate) mod kind;
mod lagging;
pub(crate) mod leaders;
mod missed_removals;
pub(crate) mod read_index;
pub(crate) mod replica;
pub(crate) mod replicas;
pub(crate) mod server;
mod stalls;

pub use crate::leader_call::CallError;
pub use availability::{Availability, Unavailable};
pub use batcher::{BatchLimits, Batchers, Proposer};
pub use bootstrap::bootstrap_groups;
pub use client::{GroupClient, GroupNetwork, GroupRequest};
pub use flushes::{FLUSH_INTERVAL, run_flushes};
pub use host::{GroupHost, OpenReplicaError};
pub use integrity::{Checksum, Scrub, evict, is_damage, storage_error};
pub use kind::{GroupKind, InUse, KindSpec, Loaded, ReplicaState, Usage, flush_blocking};
pub use lagging::LaggingReplicas;
pub use leaders::{Leader, Leaders};
pub use missed_removals::fetch_missed_removals;
pub use read_index::ReadIndexes;
pub use replica::{Replica, catch_up};
pub use replicas::Replicas;
pub use server::{GroupHandler, GroupServer};
