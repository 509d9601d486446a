//! Statistics about the series that this node stores, for `quorate tsdb analyze`.

use quorate_api::{Cardinality, ChunkStats, Churn, Counts, Percentiles};
use quorate_proto::v1;

/// The maximum number of entries in a list.
const LIMIT_MAX: u32 = 10_000;
const DEFAULT_LIMIT: u32 = 10;

/// Returns the number of entries per list for a request that asks for `wanted`. 0 selects the default.
pub(super) fn limit(wanted: u32) -> usize {
    match wanted {
        0 => DEFAULT_LIMIT as usize,
        limit => limit.min(LIMIT_MAX) as usize,
    }
}

pub(super) fn response(node: u64, mut found: Cardinality, reads_all: bool) -> v1::CardinalityResponse {
    let has_totals = found.restrict(reads_all);
    let head = found.head;
    let memory = found.memory;
    v1::CardinalityResponse {
        node,
        shards: found.shards,
        active_series: head.active_series,
        registered_series: found.registered_series,
        label_pairs: head.label_pairs,
        series_by_metric: named(head.series_by_metric),
        values_by_label: named(head.values_by_label),
        value_bytes_by_label: named(head.value_bytes_by_label),
        series_by_pair: named(head.series_by_pair),
        churn: Some(churn(found.churn)),
        all_series: found.all_series,
        memory: has_totals.then_some(v1::SeriesMemory {
            series: memory.series,
            labels: memory.labels,
            symbols: memory.symbols,
            postings: memory.postings,
            chunks: memory.chunks,
        }),
        head_chunks: head.chunks,
        head_samples: found.head_samples,
        flushed_chunks: found.flushed_chunks,
        flushed_samples: found.flushed_samples,
        flushed_bytes: found.flushed_bytes,
        chunks: has_totals.then(|| chunk_stats(found.chunks)),
    }
}

fn named(counts: Counts) -> Vec<v1::NamedCount> {
    let named = |(name, count)| v1::NamedCount { name, count };
    counts.into_iter().map(named).collect()
}

fn churn(churn: Churn) -> v1::Churn {
    let spans = churn.spans.into_iter().map(|span| v1::SpanChurn {
        start_ms: span.start_ms,
        active: span.active,
        began: span.began,
        ended: span.ended,
    });
    v1::Churn {
        series: churn.series,
        spans: spans.collect(),
        series_by_metric: named(churn.series_by_metric),
        series_by_pair: named(churn.series_by_pair),
        values_by_label: named(churn.values_by_label),
    }
}

fn chunk_stats(chunks: ChunkStats) -> v1::ChunkStats {
    let percentiles = |of: Percentiles| v1::Percentiles {
        p10: of.p10,
        p50: of.p50,
        p90: of.p90,
        max: of.max,
    };
    let codecs = chunks.codecs.into_iter().map(|stats| v1::CodecStats {
        codec: stats.codec,
        chunks: stats.chunks,
        samples: stats.samples,
        bytes: stats.bytes,
    });
    v1::ChunkStats {
        chunks: chunks.chunks,
        samples: Some(percentiles(chunks.samples)),
        bytes: Some(percentiles(chunks.bytes)),
        codecs: codecs.collect(),
    }
}
