//! Tests the merging of blocks: which samples are kept and dropped, and the state after a crash at each step.

use std::ops::ControlFlow;

use crate::support::{BASE_MS, Disk, Node, labels};
use quorate_series::{Histogram, MatchOp, Matcher, SampleColumns};
use quorate_storage::{
    CF_CHUNKS, Compaction, LogPosition, PartBuilder, SelectLimits, SelectedSeries, encode_write_entry,
};

const DAY_MS: i64 = 24 * 3600 * 1000;
/// One hour after midnight, so that the samples of a test lie in one bucket.
const MORNING_MS: i64 = BASE_MS - BASE_MS % DAY_MS + 3600 * 1000;

/// Applies samples of a few series at `times`, which may be out of order.
fn write(node: &Node, times: impl Iterator<Item = i64>) {
    let mut part = PartBuilder::new("acme", 1);
    let ordinals: Vec<_> = (0..5)
        .map(|series| part.series(labels(series).as_bytes()))
        .collect();
    let mut newest_ms = 0;
    for t in times {
        newest_ms = newest_ms.max(t);
        // The last series has histograms.
        for ordinal in &ordinals[..4] {
            part.sample(*ordinal, t, (t % 1000) as f64);
        }
        let count = (t % 1000) as f64;
        let histogram = Histogram {
            count,
            zero_count: count,
            sum: count / 4.0,
            ..Histogram::default()
        };
        part.histogram(ordinals[4], t, &histogram);
    }
    let index = node.shard.applied().map_or(1, |applied| applied.index + 1);
    let entry = encode_write_entry(newest_ms, &[part.finish()]);
    node.shard.apply(LogPosition { term: 1, index }, &entry).unwrap();
}

/// Makes flushes of a few minutes each. Every second flush also has late samples.
fn fill(node: &Node, flushes: i64) {
    for flush in 0..flushes {
        let from = MORNING_MS + flush * 600_000;
        write(node, (0..40).map(|step| from + step * 15_000));
        if flush % 2 == 1 {
            write(node, (0..20).map(|step| from - 600_000 + 7 + step * 15_000));
        }
        node.flush();
    }
}

fn select(node: &Node) -> Vec<SelectedSeries> {
    let everything = [Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()];
    node.shard
        .select("acme", &everything, i64::MIN, i64::MAX, &SelectLimits::default())
        .unwrap()
}

fn read(selected: &[SelectedSeries]) -> Vec<(i64, u64)> {
    let mut columns = SampleColumns::new();
    selected[0].samples(&mut columns).unwrap();
    columns.iter().map(|(t, value)| (t, value.to_bits())).collect()
}

/// Numbers of the blocks that have rows.
fn blocks_on_disk(node: &Node) -> Vec<u64> {
    let cf = node.db.cf_handle(CF_CHUNKS).unwrap();
    let mut rows = node.db.raw_iterator_cf(&cf);
    rows.seek_to_first();
    let mut found = Vec::new();
    while let Some(key) = rows.key() {
        found.push(u64::from_be_bytes(key[12..20].try_into().unwrap()));
        rows.next();
    }
    found.dedup();
    found
}

#[test]
fn a_merge_keeps_every_sample_and_its_inputs_go() {
    let disk = Disk::new();
    let node = disk.open();
    fill(&node, 6);
    let before = read(&select(&node));
    let content = node.shard.checksum().unwrap();
    assert_eq!(node.shard.stats().generations, 6);
    assert!(node.compact_and_swap());
    let stats = node.shard.stats();
    assert_eq!((stats.generations, stats.flushed_samples), (1, content.samples));
    assert_eq!(read(&select(&node)), before);
    assert_eq!(node.shard.checksum().unwrap(), content);
    assert_eq!(blocks_on_disk(&node).len(), 1, "the inputs are gone");
    assert!(node.compact().is_none(), "nothing is left to merge");
    drop(node);
    let node = disk.open();
    assert_eq!(node.shard.checksum().unwrap(), content);
}

#[test]
fn a_crash_at_any_step_leaves_the_old_or_the_new_blocks() {
    let disk = Disk::new();
    let node = disk.open();
    fill(&node, 3);
    let content = node.shard.checksum().unwrap();
    let mut left = Vec::new();
    // Simulate a crash after each series that the compaction writes, and after each later step.
    let merged = node.shard.compact(Compaction::All, &mut |_| {
        left.push(("writing", 3, disk.after_a_crash()));
        ControlFlow::Continue(())
    });
    let merged = merged.unwrap().unwrap();
    assert_eq!(blocks_on_disk(&node).len(), 4);
    left.push(("ingested", 3, disk.after_a_crash()));
    let pending = node.shard.begin_swap(merged).unwrap().unwrap();
    left.push(("proposed", 3, disk.after_a_crash()));
    node.write_rows(&pending);
    left.push(("durable", 1, disk.after_a_crash()));
    node.shard.commit_flush(pending).unwrap();
    left.push(("committed", 1, disk.after_a_crash()));
    for (step, blocks, disk) in left {
        let node = disk.open();
        assert_eq!(node.shard.checksum().unwrap(), content, "{step}");
        assert_eq!(node.shard.stats().generations, blocks, "{step}");
        assert_eq!(blocks_on_disk(&node).len() as u64, blocks, "{step}");
        // The shard keeps working after the crash.
        write(&node, (0..10).map(|t| MORNING_MS + 3 * 600_000 + t));
        node.flush();
        assert!(node.compact_and_swap());
        assert_eq!(node.shard.stats().flushed_samples, content.samples + 50, "{step}");
    }
}

#[test]
fn no_flush_begins_during_a_swap() {
    let disk = Disk::new();
    let node = disk.open();
    fill(&node, 3);
    let content = node.shard.checksum().unwrap();
    let pending = node.shard.begin_swap(node.compact().unwrap()).unwrap().unwrap();
    assert!(
        node.shard.begin_flush().unwrap().is_none(),
        "one change at a time"
    );
    node.commit(pending);
    assert_eq!(node.shard.checksum().unwrap(), content);
}

#[test]
fn a_merge_that_is_broken_off_leaves_nothing() {
    let disk = Disk::new();
    let node = disk.open();
    fill(&node, 3);
    let mut reported = 0;
    let broken = node.shard.compact(Compaction::All, &mut |bytes| {
        reported += bytes;
        ControlFlow::Break(())
    });
    assert!(broken.unwrap().is_none() && reported > 0);
    assert_eq!(blocks_on_disk(&node).len(), 3);
}

#[test]
fn a_reader_keeps_the_inputs_of_a_merge() {
    let disk = Disk::new();
    let node = disk.open();
    fill(&node, 4);
    let selected = select(&node);
    let before = read(&select(&node));
    assert!(node.compact_and_swap());
    assert_eq!(blocks_on_disk(&node).len(), 5);
    assert_eq!(read(&selected), before);
    drop(selected);
    write(&node, [MORNING_MS + 4 * 600_000].into_iter());
    node.flush();
    assert_eq!(blocks_on_disk(&node).len(), 2);
}

#[test]
fn what_is_written_during_a_merge_stays() {
    let disk = Disk::new();
    let node = disk.open();
    fill(&node, 4);
    let merged = node.compact().unwrap();
    // Flush during the merge, with some samples whose timestamps lie between those of the merged samples.
    write(
        &node,
        (0..40).map(|step| MORNING_MS + 4 * 600_000 + step * 15_000),
    );
    write(
        &node,
        (0..40).map(|step| MORNING_MS + 3 * 600_000 + 11 + step * 15_000),
    );
    node.flush();
    let content = node.shard.checksum().unwrap();
    let pending = node.shard.begin_swap(merged).unwrap().unwrap();
    node.write_rows(&pending);
    node.shard.commit_flush(pending).unwrap();
    assert_eq!(node.shard.stats().generations, 2);
    assert_eq!(node.shard.checksum().unwrap(), content);
    assert!(node.compact_and_swap());
    assert_eq!(node.shard.checksum().unwrap(), content);
}

#[test]
fn a_merge_of_what_a_snapshot_replaced_is_given_up() {
    let source_disk = Disk::new();
    let disk = Disk::new();
    let source = source_disk.open();
    let node = disk.open();
    fill(&source, 6);
    fill(&node, 3);
    let merged = node.compact().unwrap();
    node.install(&mut source.shard.snapshot().unwrap());
    assert!(node.shard.begin_swap(merged).unwrap().is_none());
    assert_eq!(node.shard.checksum().unwrap(), source.shard.checksum().unwrap());
    assert_eq!(blocks_on_disk(&node).len(), 6);
}

#[test]
fn blocks_end_with_their_day() {
    let disk = Disk::new();
    let node = disk.open();
    let midnight = MORNING_MS - 3600 * 1000 + DAY_MS;
    write(&node, (-100..100).map(|step| midnight + step * 15_000));
    node.flush();
    assert_eq!(node.shard.stats().generations, 2);
    write(&node, (100..120).map(|step| midnight + step * 15_000));
    node.flush();
    assert_eq!(node.shard.stats().generations, 3);
    assert!(node.compact_and_swap());
    assert_eq!(node.shard.stats().generations, 2);
    assert_eq!(read(&select(&node)).len(), 220);
}
