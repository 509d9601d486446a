//! The series store of one node: label index, in-memory head, codecs, flush to RocksDB, snapshots.
//!
//! A shard is a deterministic, synchronous state machine. What it stores and answers depends on the
//! entries of its log alone: never on a clock, on randomness or on what this replica has flushed.
//! The crate knows nothing of Raft, networks or async runtimes.

pub mod codec;
mod damage;
mod disk;
mod error;
mod head;
mod index;
mod read;
mod shard;
mod snapshot;
mod stats;
mod store;

#[cfg(test)]
use quorate_golden as golden;
#[cfg(test)]
quorate_histogram_strategies::define!();

pub use quorate_archive::ArchiveError;
pub use quorate_shard_format::entry;
use quorate_shard_format::{exemplar_rows, exemplars, frame, limits};

pub use codec::histograms::MAX_HISTOGRAM_CELLS;
pub use disk::rows::{CF_CHUNKS, CF_SERIES, CF_SHARD_META};
pub use entry::{
    Deletion, Delta, DeltaSeries, EntryError, MAX_DELETION_MATCHERS, PartBuilder, PartInfo, PartOutcome,
    RejectReason, Rejection, check_part, encode_deletion_entry, encode_limits_entry, encode_quota_entry,
    encode_quota_return_entry, encode_retentions_entry, encode_time_entry, encode_write_entry,
};
pub use error::StorageError;
pub use exemplars::MAX_EXEMPLAR_LABELS_BYTES;
pub use index::activity::ACTIVITY_SPAN_MS;
pub use limits::Limits;
pub use limits::clock::RETENTION_GRACE_MS;
pub use limits::quota::{HeldQuota, Quota};
pub use limits::retention::TenantRetentions;
pub use quorate_shard_format::counts::ExemplarAndMetadataCounts;
pub use quorate_shard_format::metadata::MAX_METADATA_BYTES;
pub use read::select::{SelectLimits, SelectedSeries};
pub use read::starts::{
    DELTA_LABEL, START_TIMESTAMP_LABEL, hidden_delta_labels, hidden_start_labels, labels_for_placement,
};
pub use shard::apply::ApplyOutcome;
pub use shard::changes::{CHANGE_SPAN_MS, Changed};
pub use shard::compact::{CompactedBlock, Compaction, Rewrites, UpcomingBackup, Urgency};
pub use shard::flush::{PendingFlush, RiderRow};
pub use shard::{DurableState, LogPosition, Shard, ShardStats};
pub use snapshot::ShardSnapshot;
pub use snapshot::install::SnapshotInstall;
pub use snapshot::sections::{SampleSummary, Section};
pub use snapshot::seed::{Needed, Seed};
pub use snapshot::split::{Child, Split};
pub use snapshot::staging::StagedRows;
pub use stats::cardinality::{Cardinality, SeriesMemory};
pub use stats::checksum::LogicalChecksum;
pub use stats::chunk_stats::{ChunkStats, CodecStats, Sizes};
pub use stats::churn::{Churn, SpanChurn};
pub use stats::inspect;
pub use stats::scrub::Scrub;
pub use store::{Store, StoreOptions};
