//! What the series on a node look like: how many there are by metric and label, and where memory and disk go.

use schemars::JsonSchema;
use serde::Serialize;

/// Names and how often each occurs, the largest counts first.
pub type Counts = Vec<(String, u64)>;

/// What the series of a tenant on this node look like.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeadStats {
    /// Series that got a sample lately.
    pub active_series: u64,
    /// Their distinct pairs of label and value.
    pub label_pairs: u64,
    /// Unflushed chunks, of all tenants.
    pub chunks: u64,
    /// Bounds of their newest samples, Unix milliseconds; `None` without active series.
    pub newest_ms: Option<(i64, i64)>,
    /// Series by metric.
    pub series_by_metric: Counts,
    /// Distinct values by label.
    pub values_by_label: Counts,
    /// Length of the values by label, summed over series.
    pub value_bytes_by_label: Counts,
    /// Series by pair, `name=value`.
    pub series_by_pair: Counts,
}

/// All that is known of the series on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cardinality {
    /// The replicas looked at.
    pub shards: u32,
    /// Series of the tenant that have samples lately.
    pub head: HeadStats,
    /// Every series of the tenant.
    pub registered_series: u64,
    /// Series of the tenant that came and went.
    pub churn: Churn,
    /// Every series of all tenants.
    pub all_series: u64,
    /// Estimated bytes of memory, of all tenants.
    pub memory: SeriesMemory,
    /// Samples that are not flushed, of all tenants.
    pub head_samples: u64,
    /// Flushed chunks, of all tenants.
    pub flushed_chunks: u64,
    /// Flushed samples, of all tenants.
    pub flushed_samples: u64,
    /// Bytes of flushed chunks, of all tenants.
    pub flushed_bytes: u64,
    /// The newest flushed chunks of all tenants, as many as were looked at.
    pub chunks: ChunkStats,
}

impl Cardinality {
    /// Zeroes the figures that cover all tenants, unless the reader may read all tenants or there is no other tenant.
    /// Returns whether those figures were kept.
    pub fn restrict(&mut self, reads_all: bool) -> bool {
        if reads_all || self.all_series <= self.registered_series {
            return true;
        }
        let whole = std::mem::take(self);
        *self = Cardinality {
            shards: whole.shards,
            head: HeadStats {
                chunks: 0,
                ..whole.head
            },
            registered_series: whole.registered_series,
            churn: whole.churn,
            ..Cardinality::default()
        };
        false
    }
}

/// Series that began or ended lately.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Churn {
    /// The number of such series.
    pub series: u64,
    /// The counts for each span of time, oldest first.
    pub spans: Vec<SpanChurn>,
    /// Such series by metric.
    pub series_by_metric: Counts,
    /// Such series by pair, `name=value`.
    pub series_by_pair: Counts,
    /// Values by label that only such series have.
    pub values_by_label: Counts,
}

/// What series did in a span of time, which lasts until the next one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct SpanChurn {
    /// Unix milliseconds.
    #[serde(rename = "startTime")]
    pub start_ms: i64,
    /// Series with samples.
    pub active: u64,
    /// Those of them that had none before.
    pub began: u64,
    /// Series whose newest sample is in it, if that is long ago.
    pub ended: u64,
}

/// What series take of the memory, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct SeriesMemory {
    /// The series themselves.
    pub series: u64,
    /// Their labels.
    pub labels: u64,
    /// The texts that labels refer to.
    pub symbols: u64,
    /// The index from labels to series.
    pub postings: u64,
    /// Samples.
    pub chunks: u64,
}

/// Flushed chunks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChunkStats {
    /// The number of chunks.
    pub chunks: u64,
    /// Samples of a chunk.
    pub samples: Percentiles,
    /// Bytes of a chunk, without timestamps, which chunks share.
    pub bytes: Percentiles,
    /// What they are encoded with, most bytes first.
    pub codecs: Vec<CodecStats>,
}

/// How a number is distributed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Percentiles {
    /// The 10th percentile.
    pub p10: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The largest.
    pub max: u64,
}

/// The chunks of one codec.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CodecStats {
    /// The name of the codec.
    pub codec: String,
    /// Chunks.
    pub chunks: u64,
    /// Samples in them.
    pub samples: u64,
    /// Their size before RocksDB's compression.
    pub bytes: u64,
}
