//! A replicated log of opaque bytes. All Raft groups of a node share one log writer and its syncs.
//!
//! A node opens a [`RaftLog`] over a [`LogDevice`] and a [`Network`]. In that log, it opens a [`Group`] for each of its
//! replicas, each with its own [`StateMachine`]. Commands are submitted with [`Group::propose`], and committed commands
//! are applied on every replica. Consensus is implemented by openraft, on which no other production crate depends.
//!
//! `docs/reference/formats.md` describes the formats, and `docs/internals/invariants.md` lists the invariants (RFT-n).

mod activity;
mod beats;
mod bucket;
mod config;
mod confirmations;
mod contact;
mod force;
mod group;
mod liveness;
mod log;
mod machine;
mod membership;
mod net;
mod offload;
mod position;
mod raft_log;
mod runtime;
mod type_config;

// The unit tests use the state machine from `tests/`, which refers to this crate by its external name.
#[cfg(test)]
extern crate self as quorate_raft_log;
#[cfg(test)]
#[allow(dead_code, unreachable_pub)]
#[path = "../tests/it/support/machine.rs"]
mod test_machine;

pub use bucket::TokenBucket;
pub use config::{Bootstrap, ConfigError, GroupConfig, LogOptions, MAX_ROUND_TRIP, WriterMode};
pub use force::seed_of;
pub use group::{
    Committed, Group, GroupMembership, GroupStatus, LastVote, Leadership, MaxLag, MemberProgress,
    MembershipChange, MembershipChangeError, OpenError, ProposeError, PurgeError, ReadError, Role,
    TransferError, WaitError,
};
pub use log::{
    DatabaseError, DeviceOp, ENTRIES_CF, EntryKind, Histogram, JournalDevice, LogDamage, LogDevice,
    LogReport, MemDevice, MemDisk, Record, RecoveredLog, RiderRow, RocksDevice, STATE_CF, StoredVote,
    TornTail, WriterStats, check_synced, column_families, inspect_logs, open_database, torn_tail,
    tune_database,
};
pub use machine::{
    Durable, Payload, SnapshotOut, SnapshotReader, SnapshotSection, SnapshotWriter, StagedSnapshot,
    StateMachine,
};
pub use membership::{MembershipError, describe as describe_membership};
pub use net::{Network, NetworkError, Room, Target, TransferStats};
pub use offload::{run_blocking, run_in_lane};
pub use openraft::AsyncRuntime;
pub use position::{GroupId, LogKey, LogPosition, ReplicaId};
pub use quorate_lanes::Lane;
pub use raft_log::{Hooks, RaftLog};
pub use runtime::TokioRuntime;
