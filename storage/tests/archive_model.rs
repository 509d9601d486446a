//! Replicas with an archive answer like a shard without one, whenever they flush, compact, crash and move.

use proptest::prelude::*;
use quorate_archive::Prepared;

use crate::archive::{DAY, Group, HOUR, START};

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
}

fn op() -> impl Strategy<Value = Op> {
    let (series, replica, hours) = (0..3_usize, 0..2_usize, (0..100_i64, 1..30_i64));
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
    ]
}

fn run(ops: &[Op]) {
    let (mut group, mut plain) = (Group::new(2), Group::new(1));
    let mut prepared: Vec<Prepared> = Vec::new();
    for op in ops {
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
            // It is kept, so it may come twice, or after later ones.
            Op::List => group.list(&prepared),
            Op::BackUp => drop(group.back_up()),
            Op::Flush(replica) => group.replicas[replica].node.flush(),
            Op::Compact(replica) => drop(group.replicas[replica].node.compact_and_swap()),
            Op::Crash(replica) => group.replicas[replica].crash(),
            Op::Move(replica) => group.replicas[replica].move_to_another_disk(),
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
    fn answers_are_those_of_a_shard_without_an_archive(ops in prop::collection::vec(op(), 5..40)) {
        run(&ops);
    }
}
