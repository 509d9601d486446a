//! One replica of a shard: storage as the state machine of a Raft group, and what keeps both small: flushes,
//! merges and purges; and its end. The simulation runs the same code.

mod cleanings;
mod erase;
mod flush;
mod machine;
mod merge;
mod outcome;
mod pace;
mod rounds;
mod schedule;
mod shards;

use std::sync::Arc;

pub use cleanings::CleaningError;
pub use erase::erase;
pub use flush::{KEEP_ENTRIES, flush, flush_and_purge, swap};
pub use machine::{Observer, ShardMachine, Unflushed};
pub use merge::{CompactionStats, LogSpace};
pub use outcome::{decode_outcome, encode_outcome};
pub use rounds::MAX_TOMBSTONE_BYTES;
pub use schedule::{FlushPolicy, run_flushes};
pub use shards::{ShardReplica, Shards};

/// The log of all groups of a node.
pub type RaftLog = Arc<quorate_raft_log::RaftLog>;
/// One replica of one group.
pub type Group = quorate_raft_log::Group;
