use quorate_ingest::push::{Context, Format, Naming};
use quorate_ingest::{Batch, BucketSpan, DecodeLimits, MetadataRef, WireCount};
use quorate_raft_log::GroupConfig;
use quorate_series::labels::MAX_LABELS_BYTES;
use quorate_storage::{MAX_METADATA_BYTES, check_part, encode_write_entry};

use super::*;
use crate::place::tests::Bench;
use crate::place::{Name, Placer};
use crate::series_cache::KnownSeries;

const LIMITS: DecodeLimits = DecodeLimits {
    max_label_value_bytes: 8 << 20,
    ..DecodeLimits::DEFAULT
};
const LABELS: [(&str, &str); 2] = [("__name__", "m"), ("job", "j")];

/// Returns timestamps and values that take the most space when they are encoded.
fn costly(count: u64) -> impl Iterator<Item = (i64, f64)> {
    (1..=count).map(|at| {
        (
            at.wrapping_mul(0x9e37_79b9_7f4a_7c15) as i64,
            (at as f64 + 0.1).sqrt(),
        )
    })
}

/// Checks that there are several parts, that each part fits into an entry, and that the pieces are consecutive. Returns
/// the number of samples in the parts.
fn samples_in(parts: Vec<ShardPart>) -> u64 {
    assert!(parts.len() > 1);
    let mut pieces: Vec<_> = parts
        .iter()
        .flat_map(|part| &part.series)
        .map(|one| (one.position, one.piece))
        .collect();
    // A delta and its companion share their piece.
    pieces.dedup();
    for pair in pieces.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
        assert_eq!(pair[0].1.to, pair[1].1.from);
    }
    let samples = |part: ShardPart| {
        let part = [part.builder.finish()];
        let bytes = encode_write_entry(i64::MAX, &part).len();
        assert!(bytes <= GroupConfig::default().max_command_bytes, "{bytes}");
        check_part(&part[0]).unwrap().samples
    };
    parts.into_iter().map(samples).sum()
}

/// Returns the number of samples in the parts of a batch for one shard. Checks that it is the same when the batch is
/// placed by labels, by ids, and by labels again.
fn samples_by_every_way(batch: &Batch) -> u64 {
    let bench = Bench::new();
    let placer = bench.placer("t");
    let first = placer.place(batch).parts;
    let shard = first[0].shard;
    let known = |id| KnownSeries { shard, id };
    let ids = first[0].series.iter().zip(1 << 31..).take(2);
    bench.cache.insert(ids.map(|(one, id)| (one.key, known(id))));
    let by_ids = placer.place(batch).parts;
    let asked: Vec<_> = by_ids.iter().flat_map(|part| part.series.clone()).collect();
    assert!(asked.iter().all(|one| matches!(one.name, Name::Known(_))));
    let again = placer.with_labels(batch, shard, &asked);
    let [first, by_ids, again] = [first, by_ids, again].map(samples_in);
    assert_eq!([by_ids, again], [first; 2]);
    first
}

#[test]
fn one_series_is_split_whatever_it_has_much_of() {
    let mut batch = Batch::new();
    let counts = vec![0.1; MAX_HISTOGRAM_CELLS - 1];
    batch.push_series(LABELS, costly(250_000), &LIMITS).unwrap();
    let spans = [BucketSpan {
        offset: 0,
        length: counts.len() as u32,
    }];
    // The histograms follow all numbers, so that the pieces are in the order of their items.
    for timestamp_ms in i64::MAX - 40..i64::MAX {
        let histogram = HistogramRef {
            timestamp_ms,
            count: WireCount::Float(2_000.0),
            sum: 1.0,
            schema: 8,
            zero_threshold: 0.0,
            zero_count: WireCount::Float(0.0),
            reset_hint: 0,
            negative_spans: &[],
            negative_deltas: &[],
            negative_counts: &[],
            positive_spans: &spans,
            positive_deltas: &[],
            positive_counts: &counts,
            custom_values: &[],
        };
        batch.push_histogram(&histogram, &LIMITS).unwrap();
    }
    let trace = "𝄞".repeat(120);
    for exemplar in costly(10_000) {
        batch
            .push_exemplar([("trace_id", &*trace)], exemplar, &LIMITS)
            .unwrap();
    }
    assert_eq!(samples_by_every_way(&batch), 250_040);
    assert_eq!(Bench::new().placer("t").place(&batch).exemplars, 10_000);
}

#[test]
fn single_samples_and_deltas_are_split() {
    let mut singles = Batch::new();
    for sample in costly(100_000) {
        singles.push_series(LABELS, [sample], &LIMITS).unwrap();
    }
    assert_eq!(samples_by_every_way(&singles), 100_000);

    let points = Vec::from_iter((1..=100_000).map(|at| format!("[{at},1]"))).join(",");
    let body = format!(r#"{{"series":[{{"metric":"a","host":"h","type":"count","points":[{points}]}}]}}"#);
    let context = Context {
        now_ms: 0,
        limits: &LIMITS,
        naming: &Naming::default(),
        parameters: &[],
    };
    let mut deltas = Batch::new();
    Format::DatadogJson
        .decode(body.as_bytes(), &context, &mut deltas)
        .unwrap();
    assert_eq!(samples_by_every_way(&deltas), 100_000);
}

#[test]
fn metadata_is_split() {
    let mut batch = Batch::new();
    let help = [b'h'; MAX_METADATA_BYTES];
    for family in (0..10_000).map(|at| format!("m{at}")) {
        let sent = MetadataRef {
            kind: 1,
            family: family.as_bytes(),
            help: &help[..3_000],
            unit: b"",
        };
        batch.push_metadata(&sent, &LIMITS).unwrap();
    }
    let parts = Bench::new().placer("t").place(&batch).parts;
    let sizes = parts.iter().map(|part| part.builder.size_estimate());
    assert!(sizes.clone().all(|size| size < PART_BYTES + MAX_METADATA_BYTES));
    assert!(sizes.sum::<usize>() > 10_000 * 3_000);
}

#[test]
fn labels_that_no_shard_can_store_are_refused_alone() {
    let bench = Bench::new();
    let mut batch = Batch::new();
    // The other labels and all lengths take 25 bytes.
    for bytes in [900 << 10, MAX_LABELS_BYTES - 25, MAX_LABELS_BYTES - 24] {
        let long = "x".repeat(bytes);
        let labels = [LABELS[0], LABELS[1], ("long", &long)];
        batch
            .push_series(labels, costly(PIECE_SAMPLES as u64), &LIMITS)
            .unwrap();
    }
    let placer = Placer {
        limits: &LIMITS,
        ..bench.placer("t")
    };
    let placed = placer.place(&batch);
    assert_eq!(samples_in(placed.parts), 2 * PIECE_SAMPLES as u64);
    let [refused] = &placed.refused[..] else {
        panic!("{:?}", placed.refused)
    };
    assert_eq!(
        (refused.reason, refused.samples),
        ("labels_too_large", PIECE_SAMPLES as u64)
    );
    assert!(refused.first.contains("1048576"), "{}", refused.first);
}
