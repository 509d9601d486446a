//! Stored histograms survive the round trip through a chunk and a message of remote write.

use std::sync::Arc;

use proptest::prelude::*;
use quorate_api::histogram_message::{histogram, message};
use quorate_series::{CounterResetHint, Histogram, histogram::Span};
use quorate_tsdb_chunks::decode::histogram::decode as decode_histogram_chunk;
use quorate_tsdb_chunks::encode::histogram::{chunk_length, encode};

/// Encodes the histograms as chunks and decodes them again. Returns the decoded times and histograms, and the number of
/// chunks.
fn read_back(all: &[(i64, Arc<Histogram>)]) -> (Vec<(i64, Histogram)>, usize) {
    let mut found = Vec::new();
    let mut at = 0;
    let mut chunks = 0;
    while at < all.len() {
        let length = chunk_length(all[at..].iter().map(|(_, h)| h));
        let samples: Vec<_> = all[at..at + length].iter().map(|(t, h)| (*t, h)).collect();
        let mut sent = Vec::new();
        decode_histogram_chunk(3, &encode(&samples), &mut sent).unwrap();
        assert_eq!(sent.len(), length);
        found.extend(sent.iter().map(|h| (h.timestamp, histogram(h))));
        at += length;
        chunks += 1;
    }
    (found, chunks)
}

fn check(all: &[(i64, Arc<Histogram>)]) -> usize {
    let (found, chunks) = read_back(all);
    for ((t, read), (expected_ms, expected)) in found.iter().zip(all) {
        // The counter reset hint changes in the round trip, because a chunk has one hint for all its samples.
        let mut expected = Histogram::clone(expected);
        let is_gauge = |h: &Histogram| h.counter_reset_hint == CounterResetHint::Gauge;
        if !expected.is_stale() {
            assert_eq!(is_gauge(&expected), is_gauge(read));
        }
        expected.counter_reset_hint = read.counter_reset_hint;
        assert_eq!((t, read), (expected_ms, &expected));
    }
    assert_eq!(found.len(), all.len());
    chunks
}

fn growing(step: u32) -> Histogram {
    Histogram {
        schema: 3,
        zero_threshold: 2f64.powi(-128),
        zero_count: f64::from(step),
        count: f64::from(step * 7),
        sum: f64::from(step) * 0.3,
        positive_spans: vec![
            Span {
                offset: -4,
                length: 2,
            },
            Span { offset: 3, length: 1 },
        ],
        negative_spans: vec![Span {
            offset: 200,
            length: 1,
        }],
        positive_buckets: vec![f64::from(step), f64::from(step) + 0.5, f64::from(step * 2)],
        negative_buckets: vec![f64::from(step * 3)],
        ..Histogram::default()
    }
}

#[test]
fn a_growing_counter_goes_into_few_chunks_and_a_reset_begins_one() {
    let time = |step: u32| 1_700_000_000_000 + i64::from(step) * 15_000;
    let mut all: Vec<_> = (0..300)
        .map(|step| (time(step), Arc::new(growing(step))))
        .collect();
    assert_eq!(check(&all), 3);
    all.push((time(300), Arc::new(growing(5))));
    all.push((time(301), Arc::new(growing(6))));
    assert_eq!(check(&all), 4);
    // A histogram with the reset hint begins a new chunk, even though no count has decreased. A stale marker gets a
    // chunk of its own.
    let reset = Histogram {
        counter_reset_hint: CounterResetHint::Reset,
        ..growing(7)
    };
    all.push((time(302), Arc::new(reset)));
    all.push((time(303), Arc::new(Histogram::stale())));
    all.push((time(304), Arc::new(growing(8))));
    assert_eq!(check(&all), 7);
    let (found, _) = read_back(&all);
    let hints: Vec<_> = found[299..].iter().map(|(_, h)| h.counter_reset_hint).collect();
    use CounterResetHint::{NotReset, Reset, Unknown};
    assert_eq!(hints, [NotReset, Unknown, NotReset, Reset, Unknown, Unknown]);
}

#[test]
fn gauges_may_fall_and_custom_bounds_are_kept() {
    let gauge = |step: u32, first: f64| Histogram {
        counter_reset_hint: CounterResetHint::Gauge,
        schema: -53,
        count: f64::from(10 - step),
        positive_spans: vec![Span { offset: 0, length: 2 }],
        positive_buckets: vec![f64::from(9 - step), -0.0],
        custom_values: vec![first, 0.005, 1.0, 33_554.43, 33_554.431, 1e9],
        ..Histogram::default()
    };
    let all: Vec<_> = (0..9)
        .map(|step| (i64::from(step), Arc::new(gauge(step, -1.5))))
        .collect();
    assert_eq!(check(&all), 1);
    let other = (9, Arc::new(gauge(9, -1.25)));
    assert_eq!(check(&[all[0].clone(), other]), 2);
}

#[test]
fn zero_thresholds_are_kept() {
    for threshold in [
        0.0,
        1.0,
        0.5,
        2f64.powi(-243),
        2f64.powi(-244),
        1024.0,
        2048.0,
        0.001,
        5e-324,
    ] {
        let histogram = Histogram {
            zero_threshold: threshold,
            ..growing(1)
        };
        check(&[(-5, Arc::new(histogram))]);
    }
}

#[test]
fn what_is_cut_is_an_error() {
    let all = [Arc::new(growing(1)), Arc::new(growing(3))];
    let bytes = encode(&[(1, &all[0]), (900_000_000_000, &all[1])]);
    let mut whole = Vec::new();
    decode_histogram_chunk(3, &bytes, &mut whole).unwrap();
    assert_eq!(whole[1], {
        let mut expected = message(900_000_000_000, &all[1]);
        expected.reset_hint = 2;
        expected
    });
    for cut in 0..bytes.len() {
        for encoding in [2, 3] {
            let read = decode_histogram_chunk(encoding, &bytes[..cut], &mut Vec::new());
            assert!(read.is_err() || encoding == 2, "{cut}");
        }
    }
}

proptest! {
    #[test]
    fn any_histograms_are_read_back(
        start in -1_000_000_000_000i64..2_000_000_000_000,
        steps in proptest::collection::vec((1i64..1 << 40, 0..4u8, any::<[u64; 6]>()), 1..20),
    ) {
        let mut time_ms = start;
        let all: Vec<_> = steps
            .into_iter()
            .map(|(step, hint, bits)| {
                time_ms += step;
                let [count, zero_count, sum, a, b, c] = bits.map(f64::from_bits);
                let histogram = Histogram {
                    counter_reset_hint: CounterResetHint::of_code(hint).unwrap(),
                    count,
                    zero_count,
                    sum,
                    positive_buckets: vec![a, b, a],
                    negative_buckets: vec![c],
                    ..growing(0)
                };
                (time_ms, Arc::new(histogram))
            })
            .collect();
        prop_assume!(all.iter().all(|(_, h)| !h.is_stale()));
        check(&all);
    }

    #[test]
    fn any_bytes_are_an_error_or_histograms(
        encoding in 2..4u8,
        count in 0..50u8,
        bytes in proptest::collection::vec(any::<u8>(), 0..200),
    ) {
        let chunk: Vec<u8> = [0, count].into_iter().chain(bytes).collect();
        let _either = decode_histogram_chunk(encoding, &chunk, &mut Vec::new());
    }
}
