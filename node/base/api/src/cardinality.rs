//! Statistics of the series on a node: their number by metric and label, and the memory and disk space that they use.

use schemars::JsonSchema;
use serde::Serialize;

/// Names and how often each occurs, the largest counts first.
pub type Counts = Vec<(String, u64)>;

/// Statistics of a tenant's active series on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeadStats {
    /// The number of series that have recently received a sample.
    pub active_series: u64,
    /// The number of distinct pairs of label name and value in the active series.
    pub label_pairs: u64,
    /// Unflushed chunks, of all tenants.
    pub chunks: u64,
    /// The earliest and the latest of the active series' newest timestamps, in Unix milliseconds. `None` if there are
    /// no active series.
    pub newest_ms: Option<(i64, i64)>,
    /// Series by metric.
    pub series_by_metric: Counts,
    /// Distinct values by label.
    pub values_by_label: Counts,
    /// The total length of each label's values, summed over all series.
    pub value_bytes_by_label: Counts,
    /// Series by pair, `name=value`.
    pub series_by_pair: Counts,
}

/// All statistics of the series on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cardinality {
    /// The number of replicas that were examined.
    pub shards: u32,
    /// Statistics of the tenant's series that have recent samples.
    pub head: HeadStats,
    /// The number of all series of the tenant, active or not.
    pub registered_series: u64,
    /// Statistics of the tenant's series that began or ended recently.
    pub churn: Churn,
    /// The number of series of all tenants.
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
    /// Statistics of a sample of the newest flushed chunks of all tenants.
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

/// Statistics of churn: the series that began or ended recently.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Churn {
    /// The number of series that began or ended.
    pub series: u64,
    /// The counts for each span of time, oldest first.
    pub spans: Vec<SpanChurn>,
    /// The number of these series by metric.
    pub series_by_metric: Counts,
    /// The number of these series by label pair, `name=value`.
    pub series_by_pair: Counts,
    /// For each label, the number of values that occur only in these series.
    pub values_by_label: Counts,
}

/// The churn in one span of time. A span lasts until the next span starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct SpanChurn {
    /// The start of the span, in Unix milliseconds.
    #[serde(rename = "startTime")]
    pub start_ms: i64,
    /// The number of series with samples in the span.
    pub active: u64,
    /// The number of these series that had no samples before the span.
    pub began: u64,
    /// The number of series whose newest sample is in the span, and is old enough for the series to count as ended.
    pub ended: u64,
}

/// The memory that series use, in bytes.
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
    /// The distribution of the number of samples per chunk.
    pub samples: Percentiles,
    /// The distribution of the bytes per chunk. Timestamps are not counted, because chunks share them.
    pub bytes: Percentiles,
    /// The codecs of the chunks. The codec with the most bytes is first.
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
    /// The largest value.
    pub max: u64,
}

/// The chunks of one codec.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CodecStats {
    /// The name of the codec.
    pub codec: String,
    /// The number of chunks.
    pub chunks: u64,
    /// The number of samples in these chunks.
    pub samples: u64,
    /// The size of these chunks before RocksDB's compression.
    pub bytes: u64,
}
