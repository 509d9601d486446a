//! Deltas: each is added once, in whatever order it comes and wherever the samples lie (STO-21).

quorate_histogram_strategies::define!();

use std::collections::BTreeSet;

use crate::support::{BASE_MS, Disk, Node, Replica, labels};
use proptest::prelude::*;
use quorate_series::histogram::Span;
use quorate_series::{Histogram, MatchOp, Matcher, Needs, SampleColumns};
use quorate_storage::{
    DELTA_LABEL, Deletion, Delta, DeltaSeries, Limits, PartBuilder, PartOutcome, RejectReason, SelectLimits,
    encode_deletion_entry, encode_limits_entry, encode_write_entry, hidden_delta_labels,
};

fn send(replica: &mut Replica, series: usize, after_ms: i64, delta: Delta<'_>) -> PartOutcome {
    let mut part = PartBuilder::new("acme", 1);
    let both = [labels(series), hidden_delta_labels(labels(series).as_bytes())];
    let ordinals = both.map(|labels| part.series(labels.as_bytes()));
    part.delta(DeltaSeries::New(ordinals), BASE_MS + after_ms, delta);
    apply(replica, part)
}

fn apply(replica: &mut Replica, part: PartBuilder) -> PartOutcome {
    replica
        .append(encode_write_entry(BASE_MS, &[part.finish()]))
        .parts
        .remove(0)
}

fn read(node: &Node, matchers: &[Matcher]) -> Vec<SampleColumns> {
    let limits = SelectLimits::default();
    let selected = node
        .shard
        .select_needed("acme", matchers, (0, i64::MAX), Needs::default(), &limits);
    let samples = |series: quorate_storage::SelectedSeries| {
        let mut columns = SampleColumns::new();
        series.samples(&mut columns).unwrap();
        columns
    };
    selected.unwrap().into_iter().map(samples).collect()
}

/// Returns the samples that a replica reads if it has only applied the log and never flushed.
fn without_disk(replica: &Replica) -> Vec<SampleColumns> {
    let disk = Disk::new();
    let node = disk.open();
    node.catch_up(&replica.log);
    read(&node, &[])
}

#[test]
fn a_new_sum_begins_with_a_zero_at_its_start() {
    const HOUR_MS: u32 = 3_600_000;
    let mut replica = Replica::new();
    let histogram = Histogram {
        count: 2.0,
        zero_count: 2.0,
        schema: 3,
        ..Histogram::default()
    };
    let deltas = [
        (0, 0, 2 * HOUR_MS, Delta::Float(1.0)),
        // Neither a retry nor a later delta adds another zero sample.
        (0, 0, 2 * HOUR_MS, Delta::Float(1.0)),
        (0, 10, 5, Delta::Float(2.0)),
        (1, 0, 60_000, Delta::Histogram(&histogram)),
        (2, 0, u32::MAX, Delta::Float(1.0)),
        (3, 0, 60_000, Delta::Float(0.0)),
    ];
    for (series, after_ms, interval_ms, delta) in deltas {
        let mut part = PartBuilder::new("acme", 1);
        let both = [labels(series), hidden_delta_labels(labels(series).as_bytes())];
        let ordinals = both.map(|labels| part.series(labels.as_bytes()));
        part.delta_over(DeltaSeries::New(ordinals), BASE_MS + after_ms, interval_ms, delta);
        let outcome = apply(&mut replica, part);
        assert_eq!(
            (outcome.stored + outcome.duplicates, outcome.rejections),
            (1, vec![])
        );
    }
    replica.node.flush();
    let sums = read(&replica.node, &[]);
    assert_eq!(
        sums[0].timestamps,
        [BASE_MS - 2 * i64::from(HOUR_MS), BASE_MS, BASE_MS + 10]
    );
    assert_eq!(sums[0].values, [0.0, 1.0, 3.0]);
    assert_eq!(sums[1].timestamps, [BASE_MS - 60_000, BASE_MS]);
    assert!(
        sums[1]
            .histograms
            .iter()
            .map(|(_, one)| (one.count, one.schema))
            .eq([(0.0, 3), (2.0, 3)])
    );
    assert_eq!(
        sums[2].timestamps,
        [replica.node.shard.stats().watermark_ms, BASE_MS]
    );
    assert_eq!(sums[3].timestamps, [BASE_MS]);
    assert_eq!(format!("{sums:?}"), format!("{:?}", without_disk(&replica)));
}

#[test]
fn a_late_delta_counts_from_after_the_newest_sample() {
    let mut replica = Replica::new();
    for (after_ms, delta) in [(100, 1.0), (300, 2.0), (200, 4.0), (301, 8.0)] {
        assert_eq!(send(&mut replica, 0, after_ms, Delta::Float(delta)).stored, 1);
    }
    let other = send(&mut replica, 0, 200, Delta::Float(5.0));
    assert_eq!(other.rejections[0].reason, RejectReason::DuplicateTimestamp);
    let [sums] = &read(&replica.node, &[])[..] else {
        panic!("the hidden series shows")
    };
    assert_eq!(sums.timestamps, [100, 300, 301, 302].map(|ms| BASE_MS + ms));
    assert_eq!(sums.values, [1.0, 3.0, 7.0, 15.0]);
    let raw = Matcher::new(MatchOp::Eq, DELTA_LABEL.0, DELTA_LABEL.1).unwrap();
    assert_eq!(read(&replica.node, &[raw])[0].values, [1.0, 4.0, 2.0, 8.0]);
}

#[test]
fn a_delta_needs_both_series_and_can_be_sent_again() {
    let mut replica = Replica::new();
    let limit = |max_series_per_shard| {
        encode_limits_entry(
            BASE_MS,
            &Limits {
                max_series_per_shard,
                ..Limits::default()
            },
        )
    };
    replica.append(limit(1));
    let refused = send(&mut replica, 0, 1, Delta::Float(1.0));
    assert_eq!((refused.stored, refused.rejections[0].samples), (0, 1));
    replica.append(limit(2));
    send(&mut replica, 0, 1, Delta::Float(1.0));
    for (ids, unknown) in [([9, 2], vec![9]), ([1, 9], vec![9]), ([1, 2], vec![])] {
        let mut part = PartBuilder::new("acme", 1);
        part.delta(DeltaSeries::Known(ids), BASE_MS + 2, Delta::Float(2.0));
        assert_eq!(apply(&mut replica, part).unknown_ids, unknown);
    }
    assert_eq!(read(&replica.node, &[])[0].values, [1.0, 3.0]);
}

#[test]
fn a_sum_whose_newest_sample_was_deleted_begins_anew() {
    let mut replica = Replica::new();
    send(&mut replica, 0, 1, Delta::Float(1.0));
    send(&mut replica, 0, 2, Delta::Float(2.0));
    replica.node.flush();
    let deletion = Deletion {
        tenant: "acme".into(),
        matcher_sets: vec![vec![Matcher::new(MatchOp::Eq, "s", "v0").unwrap()]],
        start_ms: BASE_MS + 2,
        end_ms: i64::MAX,
    };
    replica.append(encode_deletion_entry(BASE_MS, &deletion));
    send(&mut replica, 0, 3, Delta::Float(4.0));
    send(&mut replica, 0, 4, Delta::Float(8.0));
    assert_eq!(read(&replica.node, &[])[0].values, [1.0, 4.0, 12.0]);
    assert_eq!(without_disk(&replica)[0].values, [1.0, 4.0, 12.0]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, max_shrink_iters: 32, ..ProptestConfig::default() })]

    #[test]
    fn every_delta_is_added_once(steps in prop::collection::vec((0..20i32, 0..16), 30)) {
        let mut replica = Replica::new();
        let mut sent = BTreeSet::new();
        for (number, event) in steps {
            // Each delta is a different power of two, so the bits of the sum show which deltas were added.
            let value = f64::from(1 << number);
            let histogram = Histogram {
                schema: number % 3,
                count: value,
                positive_spans: vec![Span { offset: number, length: 1 }],
                positive_buckets: vec![value],
                ..Histogram::default()
            };
            let is_new = u64::from(sent.insert(number));
            for (series, delta) in [(0, Delta::Float(value)), (1, Delta::Histogram(&histogram))] {
                let outcome = send(&mut replica, series, i64::from(number), delta);
                prop_assert_eq!((outcome.stored, outcome.duplicates), (is_new, 1 - is_new));
            }
            match event {
                0..=2 => replica.node.flush(),
                3 => replica.crash(),
                4 => replica.move_to_another_disk(),
                5 => _ = replica.node.compact_and_swap(),
                _ => {}
            }
        }
        let expected: f64 = sent.iter().map(|number| f64::from(1 << number)).sum();
        let found = read(&replica.node, &[]);
        let other = without_disk(&replica);
        prop_assert_eq!(found[0].values.last(), Some(&expected));
        prop_assert!(found[0].values.is_sorted());
        let (_, last) = found[1].histograms.last().unwrap();
        prop_assert_eq!((last.count, last.positive_buckets.iter().sum()), (expected, expected));
        prop_assert_eq!((&found[0].timestamps, &found[0].values), (&other[0].timestamps, &other[0].values));
        prop_assert_eq!(&found[1].histograms, &other[1].histograms);
    }

    #[test]
    fn histograms_of_any_layout_leave_replicas_alike(
        deltas in prop::collection::vec((strategies::histograms(), 0..8), 60),
    ) {
        let mut replica = Replica::new();
        for (after_ms, (mut delta, event)) in (0..).zip(deltas) {
            if let (Some(span), 0) = (delta.negative_spans.first_mut(), event % 2) {
                span.offset = if event < 4 { i32::MIN } else { i32::MAX - 100_000 };
            }
            prop_assert_eq!(send(&mut replica, 0, after_ms, Delta::Histogram(&delta)).stored, 1);
            if event == 1 {
                replica.node.flush();
            }
        }
        prop_assert_eq!(&read(&replica.node, &[])[0].histograms, &without_disk(&replica)[0].histograms);
    }
}
