//! Snapshots that are interrupted and resumed (STO-24).

use std::ops::ControlFlow;

use proptest::prelude::*;
use quorate_series::{MatchOp, Matcher};
use quorate_storage::{
    CF_CHUNKS, CF_SHARD_META, Deletion, Limits, PartBuilder, ShardSnapshot, StagedRows, StorageError,
    encode_deletion_entry, encode_limits_entry, encode_write_entry, inspect,
};

use crate::support::{BASE_MS, Disk, Node, Replica, labels};

const DAY_MS: i64 = 86_400_000;
const START_MS: i64 = BASE_MS / DAY_MS * DAY_MS;
const NOW_MS: i64 = START_MS + 5 * DAY_MS;

fn at_level_6() -> Replica {
    let mut replica = Replica::new();
    let limits = Limits {
        active_series: true,
        ooo_window_ms: 10 * DAY_MS as u64,
        ..Limits::default()
    };
    replica.append(encode_limits_entry(NOW_MS, &limits));
    replica
}

/// Gives a series a sample in each of the first milliseconds of a day.
pub(crate) fn write(replica: &mut Replica, series: usize, day: i64, values: impl IntoIterator<Item = f64>) {
    let mut part = PartBuilder::new("a", 1);
    let ordinal = part.series(labels(series).as_bytes());
    for (timestamp_ms, value) in (START_MS + day * DAY_MS..).zip(values) {
        part.sample(ordinal, timestamp_ms, value);
    }
    replica.append(encode_write_entry(NOW_MS, &[part.finish()]));
}

/// Values that can't be compressed.
pub(crate) fn noise(seed: u64, count: u64) -> impl Iterator<Item = f64> {
    let bits = move |at: u64| xxhash_rust::xxh3::xxh3_64_with_seed(&at.to_le_bytes(), seed);
    (0..count).map(move |at| f64::from_bits(bits(at) >> 2))
}

/// One block of about 4 MB, which takes eight frames.
fn one_large_block() -> Replica {
    let mut source = at_level_6();
    for series in 0..10 {
        write(&mut source, series, 0, noise(series as u64, 50_000));
    }
    source.node.flush();
    assert_eq!(source.node.shard.stats().generations, 1);
    source
}

/// Three blocks of one series with a constant value.
pub(crate) fn three_days(value: f64) -> Replica {
    let mut source = at_level_6();
    for day in 0..3 {
        write(&mut source, 0, day, [value; 100]);
    }
    source.node.flush();
    source
}

fn resumed(from: &Node, to: &Node) -> ShardSnapshot {
    let mut snapshot = from.shard.snapshot().unwrap();
    assert!(snapshot.resume(&to.shard.staged_rows().unwrap().description));
    snapshot
}

/// Sends at most `chunks` chunks, and installs the snapshot if the transfer is then complete. Returns the bytes sent
/// and skipped.
fn try_send(from: &Node, to: &Node, chunks: usize) -> Result<(u64, u64), StorageError> {
    let mut snapshot = resumed(from, to);
    let mut install = to.shard.begin_install()?;
    let mut sent = 0;
    for _ in 0..chunks {
        let Some(chunk) = snapshot.next_chunk()? else {
            install.finish(snapshot.position, snapshot.membership.clone())?;
            break;
        };
        sent += chunk.len() as u64;
        install.write(&chunk)?;
        assert!(
            (snapshot.skipped_bytes()..=snapshot.skipped_bytes() + sent).contains(&to.shard.received_bytes())
        );
    }
    Ok((sent, snapshot.skipped_bytes()))
}

fn send(from: &Node, to: &Node, chunks: usize) -> (u64, u64) {
    try_send(from, to, chunks).unwrap()
}

/// Asserts that `copy` has the content of `source` and no other rows, also after a restart.
pub(crate) fn assert_copy(source: &Replica, copy: &mut Replica) {
    for _ in 0..2 {
        assert_eq!(
            copy.node.shard.checksum().unwrap(),
            source.node.shard.checksum().unwrap()
        );
        assert_eq!(copy.node.shard.staged_rows().unwrap(), StagedRows::default());
        let stored = inspect::replicas(&copy.node.db).unwrap();
        let report = inspect::verify(&copy.node.db, &stored[0]).unwrap();
        assert!(
            report.problems.is_empty() && report.leftovers.is_empty(),
            "{report:?}"
        );
        copy.crash();
    }
}

/// Flips a bit in the first row of samples.
fn damage(node: &Node) {
    let family = node.db.cf_handle(CF_CHUNKS).unwrap();
    let mut rows = node.db.raw_iterator_cf(&family);
    rows.seek_to_first();
    let mut value = rows.value().unwrap().to_vec();
    value[5] ^= 1;
    node.db.put_cf(&family, rows.key().unwrap(), value).unwrap();
}

#[test]
fn one_large_block_is_resumed_within_itself_after_a_restart() {
    let source = one_large_block();
    let mut copy = Replica::new();
    let size = source.node.shard.stats().flushed_bytes;
    let announced = source.node.shard.snapshot().unwrap().disk_bytes().unwrap();
    assert!(announced.abs_diff(size) < size / 10, "{announced} for {size}");
    let (first, _) = send(&source.node, &copy.node, 5);
    assert!(
        (size * 4 / 10..size * 7 / 10).contains(&first),
        "{first} of {size}"
    );
    assert_eq!(copy.node.shard.received_bytes(), 0);
    copy.crash();
    assert_eq!(copy.node.shard.durable().position, None);
    assert!(copy.node.shard.staged_rows().unwrap().disk_bytes > first * 8 / 10);
    let (second, skipped) = send(&source.node, &copy.node, usize::MAX);
    assert!(
        first + second < size * 105 / 100,
        "{first} and {second} of {size}"
    );
    assert!(skipped > first * 9 / 10, "{skipped} of {first}");
    assert_copy(&source, &mut copy);
}

#[test]
fn a_piece_that_the_staging_row_does_not_describe_is_deleted_at_a_restart() {
    let source = one_large_block();
    let mut copy = Replica::new();
    send(&source.node, &copy.node, 3);
    let described = copy.node.shard.staged_rows().unwrap().description;
    send(&source.node, &copy.node, 4);
    {
        // Put the earlier staging row back. This simulates a crash between the ingestion of pieces and the write of the
        // staging row.
        let family = copy.node.db.cf_handle(CF_SHARD_META).unwrap();
        let mut rows = copy.node.db.raw_iterator_cf(&family);
        rows.seek_to_first();
        assert_ne!(rows.value().unwrap(), described);
        copy.node
            .db
            .put_cf(&family, rows.key().unwrap(), described)
            .unwrap();
    }
    copy.crash();
    assert!(send(&source.node, &copy.node, usize::MAX).1 > 1_000_000);
    assert_copy(&source, &mut copy);
}

#[test]
fn another_leader_skips_the_blocks_that_it_has_too() {
    let source = three_days(1.5);
    let mut other = Replica::new();
    let mut copy = Replica::new();
    // The other source flushes after every entry, so its blocks have other numbers.
    for entry in source.log.clone() {
        other.append(entry);
        other.node.flush();
    }
    send(&source.node, &copy.node, 4);
    assert!(send(&other.node, &copy.node, usize::MAX).1 > 0);
    assert_copy(&other, &mut copy);
}

#[test]
fn a_block_that_only_looks_the_same_is_sent_again() {
    let first = three_days(2.0);
    let second = three_days(3.0);
    let mut copy = Replica::new();
    assert_eq!(first.node.shard.stats(), second.node.shard.stats());
    send(&first.node, &copy.node, 4);
    assert!(
        send(&first.node, &copy.node, 4).1 > 0,
        "the first source skips them"
    );
    let (_, skipped) = send(&second.node, &copy.node, usize::MAX);
    assert_copy(&second, &mut copy);
    assert_eq!(skipped, 0);
}

#[test]
fn staged_rows_that_were_damaged_are_sent_again() {
    let source = three_days(1.5);
    let mut copy = Replica::new();
    send(&source.node, &copy.node, 4);
    damage(&copy.node);
    let error = try_send(&source.node, &copy.node, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("staged rows have changed"), "{error}");
    assert!(
        send(&source.node, &copy.node, usize::MAX).1 > 0,
        "the others are still skipped"
    );
    assert_copy(&source, &mut copy);
}

#[test]
fn the_sender_reports_its_own_damage() {
    let source = three_days(1.5);
    damage(&source.node);
    let mut snapshot = source.node.shard.snapshot().unwrap();
    let mut chunks = std::iter::from_fn(|| snapshot.next_chunk().transpose());
    let error = chunks.find_map(Result::err).unwrap();
    assert!(
        matches!(&error, StorageError::Corrupt { what, .. } if what.contains("a row of block")),
        "{error}"
    );
}

#[test]
fn one_snapshot_is_staged_at_a_time() {
    let source = three_days(1.5);
    let copy = Replica::new();
    let mut install = copy.node.shard.begin_install().unwrap();
    let first_frame = resumed(&source.node, &copy.node).next_chunk().unwrap().unwrap();
    install.write(&first_frame).unwrap();
    let error = try_send(&source.node, &copy.node, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("still being staged"), "{error}");
    drop(install);
    send(&source.node, &copy.node, usize::MAX);
}

#[test]
fn staged_rows_go_with_their_replica() {
    let source = three_days(1.5);
    let disk = Disk::new();
    let node = disk.open();
    send(&source.node, &node, 4);
    assert_eq!(node.store.stored_replicas().unwrap(), [(1, 5)]);
    assert!(
        node.store
            .drop_shard(1, 5, &mut || ControlFlow::Continue(()))
            .unwrap()
    );
    assert_eq!(node.store.stored_replicas().unwrap(), []);
}

#[test]
fn staged_rows_go_when_the_replica_has_caught_up_by_its_log() {
    let source = three_days(1.5);
    let mut copy = Replica::new();
    send(&source.node, &copy.node, 4);
    copy.crash();
    for entry in source.log.clone() {
        assert!(!copy.node.shard.staged_rows().unwrap().description.is_empty());
        copy.append(entry);
        copy.node.flush();
    }
    assert_copy(&source, &mut copy);
}

#[test]
fn nothing_is_staged_below_level_6() {
    let mut source = Replica::new();
    write(&mut source, 0, 0, [1.5; 100]);
    source.node.flush();
    assert!(!source.node.shard.snapshot().unwrap().resume(&[]));
}

#[derive(Clone, Debug)]
enum Step {
    /// Writes a new series to a day on both sources.
    Write(i64),
    /// Deletes a part of a day on both sources.
    Delete(i64),
    Flush(usize),
    Compact(usize),
    /// The source with the first number sends at most the second number of chunks.
    Send(usize, usize),
    RestartReceiver,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (0i64..4).prop_map(Step::Write),
        1 => (0i64..4).prop_map(Step::Delete),
        2 => (0usize..2).prop_map(Step::Flush),
        1 => (0usize..2).prop_map(Step::Compact),
        5 => (0usize..2, 1usize..10).prop_map(|(source, chunks)| Step::Send(source, chunks)),
        1 => Just(Step::RestartReceiver),
    ]
}

pub(crate) fn delete(replica: &mut Replica, day: i64) {
    let deletion = Deletion {
        tenant: "a".into(),
        matcher_sets: vec![vec![Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()]],
        start_ms: START_MS + day * DAY_MS,
        end_ms: START_MS + day * DAY_MS + 9,
    };
    replica.append(encode_deletion_entry(NOW_MS, &deletion));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// Two replicas of one log flush and compact at different times, and take turns as the sender.
    #[test]
    fn a_snapshot_that_is_interrupted_anywhere_ends_as_its_source(
        steps in prop::collection::vec(step(), 1..24),
        last in 0usize..2,
    ) {
        let mut sources = [three_days(1.5), three_days(1.5)];
        let mut copy = Replica::new();
        for (series, step) in (1..).zip(steps) {
            match step {
                Step::Write(day) => {
                    for source in &mut sources {
                        write(source, series, day, noise(series as u64, 50));
                    }
                }
                Step::Delete(day) => sources.iter_mut().for_each(|source| delete(source, day)),
                Step::Flush(source) => sources[source].node.flush(),
                Step::Compact(source) => _ = sources[source].node.compact_and_swap(),
                Step::Send(source, chunks) => {
                    let source = &sources[source].node;
                    if source.shard.durable().position > copy.node.shard.applied() {
                        send(source, &copy.node, chunks);
                    }
                }
                Step::RestartReceiver => copy.crash(),
            }
        }
        sources[last].node.flush();
        send(&sources[last].node, &copy.node, usize::MAX);
        assert_copy(&sources[last], &mut copy);
    }
}
