//! Replicas with an archive answer like a shard without one, whenever they flush, compact, crash and move. Entries are
//! also applied in the middle of a flush or a compaction.

use proptest::prelude::*;
use quorate_archive::Prepared;
use quorate_storage::CompactedBlock;

use crate::archive::{DAY, Group, HOUR, START};
use crate::support::Node;

#[derive(Clone, Debug)]
enum Op {
    /// The series, the first hour, the number of hours and the value.
    Import(usize, i64, i64, u8),
    Delete(usize, i64, i64),
    Pass(i64),
    Open,
    Prepare(usize),
    List,
    BackUp,
    Flush(usize),
    Compact(usize),
    Crash(usize),
    Move(usize),
    /// The second replica begins a flush, or commits the flush or the swap that it has begun.
    HalfFlush,
    /// The second replica compacts, or begins to swap in what it has compacted.
    HalfCompact,
}

/// Compacts, or begins to swap in what was compacted.
fn continue_compaction(node: &mut Node, compacted: &mut Option<CompactedBlock>) {
    let Some(block) = compacted.take() else {
        *compacted = node.compact();
        return;
    };
    if let Some(swap) = node.shard.begin_swap(block).unwrap() {
        node.pending = Some(swap);
    }
}

fn op() -> impl Strategy<Value = Op> {
    let series = 0..3_usize;
    let replica = 0..2_usize;
    let hours = (0..100_i64, 1..30_i64);
    prop_oneof![
        6 => (series.clone(), hours.clone(), 0..3_u8).prop_map(|(s, (from, n), value)| Op::Import(s, from, n, value)),
        2 => (series, hours).prop_map(|(s, (from, n))| Op::Delete(s, from, n)),
        2 => prop_oneof![Just(6 * HOUR), Just(DAY), Just(8 * DAY)].prop_map(Op::Pass),
        1 => Just(Op::Open),
        2 => replica.clone().prop_map(Op::Prepare),
        2 => Just(Op::List),
        2 => Just(Op::BackUp),
        1 => replica.clone().prop_map(Op::Flush),
        1 => replica.clone().prop_map(Op::Compact),
        1 => replica.clone().prop_map(Op::Crash),
        1 => replica.prop_map(Op::Move),
        4 => Just(Op::HalfFlush),
        2 => Just(Op::HalfCompact),
    ]
}

fn run(ops: &[Op]) {
    let mut group = Group::new(2);
    let mut plain = Group::new(1);
    let mut prepared: Vec<Prepared> = Vec::new();
    let mut compacted = None;
    for op in ops {
        if matches!(op, Op::Crash(1) | Op::Move(1)) {
            compacted = None;
        }
        for one in [&mut group, &mut plain] {
            match *op {
                Op::Import(series, from, hours, value) => {
                    drop(one.import(series, from..from + hours, value.into()))
                }
                Op::Delete(series, from, hours) => one.delete(series, from..from + hours),
                Op::Pass(time_ms) => one.pass(time_ms),
                _ => {}
            }
        }
        match *op {
            Op::Open => group.open(),
            Op::Prepare(replica) => prepared = group.prepare(replica),
            // `prepared` is kept, so it may be listed twice, or after later items.
            Op::List => group.list(&prepared),
            Op::BackUp => drop(group.back_up()),
            Op::Flush(replica) => group.replicas[replica].node.flush(),
            Op::Compact(replica) => drop(group.replicas[replica].node.compact_and_swap()),
            Op::Crash(replica) => group.replicas[replica].crash(),
            Op::Move(replica) => group.replicas[replica].move_to_another_disk(),
            Op::HalfFlush => group.replicas[1].node.continue_flush(),
            Op::HalfCompact => continue_compaction(&mut group.replicas[1].node, &mut compacted),
            Op::Import(..) | Op::Delete(..) | Op::Pass(_) => {}
        }
        for window_ms in [(i64::MIN, i64::MAX), (START + 20 * HOUR, START + 50 * HOUR)] {
            let expected = plain.try_read(0, window_ms).unwrap();
            for replica in 0..2 {
                assert_eq!(
                    group.try_read(replica, window_ms).unwrap(),
                    expected,
                    "after {op:?}"
                );
            }
        }
        assert_eq!(
            group.shard(0).checksum().unwrap(),
            group.shard(1).checksum().unwrap(),
            "after {op:?}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn answers_are_those_of_a_shard_without_an_archive(ops in prop::collection::vec(op(), 5..50)) {
        run(&ops);
    }
}
