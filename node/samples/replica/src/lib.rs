//! One replica of a shard: storage as the state machine of a Raft group, and the flushes, merges and purges that keep
//! the storage and the log small. The simulation runs the same code.

mod cleanings;
mod fake_disk;
mod flush;
mod log;
mod machine;
mod merge;
mod outcome;
mod pace;
mod passes;
mod resources;
mod schedule;
mod shards;

pub use cleanings::CleaningError;
pub use fake_disk::FakeDisk;
pub use flush::{KEEP_ENTRIES, flush, flush_replica, purge_after_flush, purge_through, swap};
pub use log::{Group, RaftLog, open_log};
pub use machine::{Observer, ShardMachine, Unflushed};
pub use merge::{CompactionStats, LogSpace};
pub use outcome::{decode_outcome, encode_outcome};
pub use passes::MAX_TOMBSTONE_BYTES;
pub use resources::{DiskClaim, NoSpaceToFlush, Resources};
pub use schedule::{FlushPolicy, run_flushes};
pub use shards::{ShardReplica, Shards};
