//! Start timestamps are returned with the samples that have them, wherever those are stored, and are hidden from all
//! other reads.

use crate::support::{BASE_MS, Disk, Node, labels};
use quorate_series::{MatchOp, Matcher, Needs, SampleColumns};
use quorate_storage::{
    Deletion, LogPosition, PartBuilder, START_TIMESTAMP_LABEL, SelectLimits, encode_deletion_entry,
    encode_write_entry, hidden_start_labels,
};

fn apply(node: &Node, entry: &[u8]) {
    let index = node.shard.applied().map_or(1, |applied| applied.index + 1);
    node.shard.apply(LogPosition { term: 1, index }, entry).unwrap();
}

/// Writes samples a second apart to two series, of which only the first has start timestamps. The counter restarts
/// before the second sample.
fn write(node: &Node, samples: std::ops::Range<i64>) {
    let mut part = PartBuilder::new("acme", 1);
    let with = part.series(labels(0).as_bytes());
    let without = part.series(labels(1).as_bytes());
    let hidden_series = part.series(hidden_start_labels(&labels(0)).as_bytes());
    for sample in samples {
        let time_ms = BASE_MS + sample * 1_000;
        part.sample(with, time_ms, sample as f64);
        part.sample(without, time_ms, sample as f64);
        part.sample(hidden_series, time_ms, start_ms(sample) as f64);
    }
    apply(node, &encode_write_entry(BASE_MS, &[part.finish()]));
}

fn start_ms(sample: i64) -> i64 {
    BASE_MS + if sample == 0 { -5_000 } else { 100 }
}

fn select(node: &Node, matchers: &[Matcher], needs: Needs<'_>) -> Vec<SampleColumns> {
    let window = (BASE_MS, BASE_MS + 10_000);
    let limits = SelectLimits::default();
    let selected = node.shard.select_needed("acme", matchers, window, needs, &limits);
    let samples = |series: quorate_storage::SelectedSeries| {
        let mut columns = SampleColumns::new();
        series.samples(&mut columns).unwrap();
        columns
    };
    selected.unwrap().into_iter().map(samples).collect()
}

#[test]
fn they_come_with_their_samples_and_nobody_sees_the_hidden_series() {
    let disk = Disk::new();
    let node = disk.open();
    write(&node, 0..2);
    node.flush();
    write(&node, 2..4);

    let found = select(&node, &[], Needs::default());
    assert_eq!(found.len(), 2);
    assert_eq!(found[0].starts, [0, 1, 2, 3].map(start_ms));
    assert_eq!(
        [0, 1, 2, 3].map(|index| found[0].began_anew(index)),
        [false, true, false, false]
    );
    assert!(found[1].starts.is_empty());
    let without = Needs {
        without_starts: true,
        ..Needs::default()
    };
    assert!(select(&node, &[], without)[0].starts.is_empty());

    let all = (BASE_MS, BASE_MS + 10_000);
    assert_eq!(
        node.shard.series("acme", &[], all.0, all.1).unwrap(),
        [labels(0), labels(1)]
    );
    let names = node.shard.label_names("acme", &[], all.0, all.1).unwrap();
    let (name, value) = START_TIMESTAMP_LABEL;
    assert!(!names.iter().any(|found| found == name));
    let asked_for = Matcher::new(MatchOp::Eq, name, value).unwrap();
    assert_eq!(
        select(&node, &[asked_for], Needs::default())[0].values[0],
        start_ms(0) as f64
    );
}

#[test]
fn they_are_deleted_with_their_samples() {
    let disk = Disk::new();
    let node = disk.open();
    write(&node, 0..2);
    node.flush();
    write(&node, 2..4);
    let deletion = Deletion {
        tenant: "acme".into(),
        start_ms: BASE_MS,
        end_ms: BASE_MS + 2_000,
        matcher_sets: vec![vec![Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()]],
    };
    apply(&node, &encode_deletion_entry(BASE_MS, &deletion));
    let (name, value) = START_TIMESTAMP_LABEL;
    let hidden_series = Matcher::new(MatchOp::Eq, name, value).unwrap();
    assert_eq!(
        select(&node, &[hidden_series], Needs::default())[0].timestamps,
        [BASE_MS + 3_000]
    );
    assert_eq!(select(&node, &[], Needs::default())[0].starts, [start_ms(3)]);
}
