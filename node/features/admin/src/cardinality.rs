//! Statistics about the series on this node. If the cluster has more nodes than its replication factor, a node holds
//! only some of the shards.

use std::sync::Arc;

use quorate_api::{
    Cardinality, ChunkStats, Churn, CodecStats, HeadStats, Percentiles, SeriesMemory, SpanChurn, USAGE_TENANT,
};
use quorate_storage::{self as storage, Shard, Sizes, StorageError};

/// For churn, a series counts as ended once its newest sample is this old, measured by the time of its shard's log.
const ENDED_MS: i64 = 60 * 60 * 1000;
/// How far back the search for churn goes.
const CHURN_MS: i64 = 24 * 60 * 60 * 1000;
/// The maximum bytes of chunks that are read from all shards together. The newest block of each shard is read even if
/// it exceeds this limit.
const CHUNK_BYTES_MAX: u64 = 256 << 20;

/// Counts the active series of a tenant. This blocks while it visits every series and label. A shard's writes wait
/// while one of its labels is being counted.
pub(super) fn head_stats(shards: &[Arc<Shard>], tenant: &str, limit: usize) -> HeadStats {
    head(&counted(shards, tenant), limit)
}

/// Like `head_stats`, but also reports churn, memory and disk usage, for which it reads chunks.
pub(super) fn cardinality(
    shards: &[Arc<Shard>],
    tenant: &str,
    limit: usize,
) -> Result<Cardinality, StorageError> {
    let mut chunks = storage::ChunkStats::default();
    for shard in shards {
        chunks.add(shard, CHUNK_BYTES_MAX / shards.len() as u64)?;
    }
    let series = counted(shards, tenant);
    let memory = series.memory;
    let mut response = Cardinality {
        head: head(&series, limit),
        registered_series: series.registered_series,
        churn: churn(&storage::Churn::of(shards, tenant, CHURN_MS, ENDED_MS)?, limit),
        memory: SeriesMemory {
            series: memory.series,
            labels: memory.labels,
            symbols: memory.symbols,
            postings: memory.postings,
            chunks: memory.chunks,
        },
        chunks: chunk_stats(&chunks),
        ..Cardinality::default()
    };
    for shard in shards {
        let stats = shard.stats();
        response.shards += 1;
        response.all_series += stats.series;
        response.head_samples += stats.head_samples;
        response.flushed_chunks += stats.flushed_chunks;
        response.flushed_samples += stats.flushed_samples;
        response.flushed_bytes += stats.flushed_bytes;
    }
    // The series of the internal usage tenant are left out, so that the only tenant of a cluster doesn't look like one
    // of several.
    let of_usage = counted(shards, USAGE_TENANT).registered_series;
    response.all_series = response.all_series.saturating_sub(of_usage);
    Ok(response)
}

fn counted(shards: &[Arc<Shard>], tenant: &str) -> storage::Cardinality {
    let mut sum = storage::Cardinality::default();
    for shard in shards {
        // The limits count a series as active if it has had a sample since the start of the previous span of activity.
        // This count uses the same rule.
        let span = shard.now_ms().div_euclid(storage::ACTIVITY_SPAN_MS);
        let since_ms = (span - 1).saturating_mul(storage::ACTIVITY_SPAN_MS);
        sum.add(shard, tenant, since_ms);
    }
    sum
}

fn head(series: &storage::Cardinality, limit: usize) -> HeadStats {
    HeadStats {
        active_series: series.active_series,
        label_pairs: series.label_pairs(),
        chunks: series.head_chunks,
        newest_ms: series.newest_ms,
        series_by_metric: series.series_by_metric(limit),
        values_by_label: series.values_by_label(limit),
        value_bytes_by_label: series.value_bytes_by_label(limit),
        series_by_pair: series.series_by_pair(limit),
    }
}

fn churn(churn: &storage::Churn, limit: usize) -> Churn {
    let spans = churn.spans().map(|(start_ms, span)| SpanChurn {
        start_ms,
        active: span.active,
        began: span.began,
        ended: span.ended,
    });
    Churn {
        series: churn.series,
        spans: spans.collect(),
        series_by_metric: churn.series_by_metric(limit),
        series_by_pair: churn.series_by_pair(limit),
        values_by_label: churn.values_by_label(limit),
    }
}

fn chunk_stats(chunks: &storage::ChunkStats) -> ChunkStats {
    let percentiles = |sizes: &Sizes| Percentiles {
        p10: sizes.percentile(10),
        p50: sizes.percentile(50),
        p90: sizes.percentile(90),
        max: sizes.percentile(100),
    };
    let codecs = chunks.by_codec().into_iter().map(|(codec, stats)| CodecStats {
        codec,
        chunks: stats.chunks,
        samples: stats.samples,
        bytes: stats.bytes,
    });
    ChunkStats {
        chunks: chunks.samples.count(),
        samples: percentiles(&chunks.samples),
        bytes: percentiles(&chunks.bytes),
        codecs: codecs.collect(),
    }
}
