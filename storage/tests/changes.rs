//! Tests that the samples of a time range stay the same unless the shard reports the range as changed, regardless of
//! what was written, deleted, expired or moved in the meantime.

use std::collections::BTreeMap;

use crate::support::{BASE_MS, Replica, labels};
use proptest::prelude::*;
use quorate_series::{Labels, MatchOp, Matcher, SampleColumns};
use quorate_storage::{
    CHANGE_SPAN_MS, Deletion, Limits, PartBuilder, SelectLimits, encode_deletion_entry, encode_limits_entry,
    encode_retentions_entry, encode_write_entry,
};

const MINUTE_MS: i64 = 60_000;
const RETENTION_MS: i64 = 10 * 60 * MINUTE_MS;
const ALL: (i64, i64) = (i64::MIN, i64::MAX);

#[derive(Clone, Debug)]
enum Op {
    /// Lets minutes pass, then writes a sample of a series, this many minutes before now.
    Write {
        pause: i64,
        series: usize,
        age: i64,
        value: u8,
    },
    /// Deletes samples of a series, from this many minutes ago and for this many minutes.
    Delete(usize, i64, i64),
    /// Sets the retention, in minutes.
    Retention(i64),
    Flush,
    Compact,
    Crash,
    Move,
}

fn op() -> impl Strategy<Value = Op> {
    let write = (
        0i64..15,
        0usize..3,
        prop_oneof![3 => Just(0), 1 => 0i64..300],
        0u8..3,
    );
    prop_oneof![
        12 => write.prop_map(|(pause, series, age, value)| Op::Write { pause, series, age, value }),
        2 => (0usize..3, 0i64..300, 0i64..100).prop_map(|(series, from, length)| Op::Delete(series, from, length)),
        1 => (60i64..600).prop_map(Op::Retention),
        2 => Just(Op::Flush),
        1 => Just(Op::Compact),
        1 => Just(Op::Crash),
        1 => Just(Op::Move),
    ]
}

/// The value bits of samples, by time.
type Samples = BTreeMap<i64, u64>;

struct World {
    replica: Replica,
    now_ms: i64,
}

impl World {
    fn new() -> World {
        let mut replica = Replica::new();
        let limits = Limits {
            retention_ms: RETENTION_MS as u64,
            ooo_window_ms: RETENTION_MS as u64,
            ..Limits::default()
        };
        replica.append(encode_limits_entry(BASE_MS, &limits));
        World {
            replica,
            now_ms: BASE_MS,
        }
    }

    fn write(&mut self, series: usize, timestamp_ms: i64, value: f64) {
        let mut part = PartBuilder::new("t", 1);
        let ordinal = part.series(labels(series).as_bytes());
        part.sample(ordinal, timestamp_ms, value);
        self.replica
            .append(encode_write_entry(self.now_ms, &[part.finish()]));
    }

    fn step(&mut self, op: &Op) {
        match *op {
            Op::Write {
                pause,
                series,
                age,
                value,
            } => {
                self.now_ms += pause * MINUTE_MS;
                self.write(series, self.now_ms - age * MINUTE_MS, f64::from(value));
            }
            Op::Delete(series, from, length) => {
                let start_ms = self.now_ms - from * MINUTE_MS;
                let matcher = Matcher::new(MatchOp::Eq, "s", &format!("v{series}")).unwrap();
                let deletion = Deletion {
                    tenant: "t".to_owned(),
                    matcher_sets: vec![vec![matcher]],
                    start_ms,
                    end_ms: start_ms + length * MINUTE_MS,
                };
                self.replica.append(encode_deletion_entry(self.now_ms, &deletion));
            }
            Op::Retention(minutes) => {
                let own = BTreeMap::from([("t".to_owned(), (minutes * MINUTE_MS) as u64)]);
                self.replica.append(encode_retentions_entry(self.now_ms, &own));
            }
            Op::Flush => self.replica.node.flush(),
            Op::Compact => {
                self.replica.node.compact_and_swap();
            }
            Op::Crash => self.replica.crash(),
            Op::Move => self.replica.move_to_another_disk(),
        }
    }

    fn applied(&self) -> u64 {
        self.replica.node.shard.applied().unwrap().index
    }

    fn read(&self) -> BTreeMap<Labels, Samples> {
        let everything = [Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()];
        let limits = SelectLimits::default();
        let selected = self
            .replica
            .node
            .shard
            .select("t", &everything, ALL.0, ALL.1, &limits);
        let mut columns = SampleColumns::new();
        let samples = selected.unwrap().into_iter().map(|series| {
            series.samples(&mut columns).unwrap();
            let samples = columns.iter().map(|(t, value)| (t, value.to_bits())).collect();
            (series.labels.clone(), samples)
        });
        samples.collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn what_is_not_called_changed_reads_as_before(ops in proptest::collection::vec(op(), 1..50)) {
        let mut world = World::new();
        let mut answers = Vec::new();
        for op in &ops {
            answers.push((world.applied(), world.read()));
            world.step(op);
            let now = world.read();
            for (entry, then) in &answers {
                let changed = world.replica.node.shard.changed_since("t", *entry, ALL).unwrap();
                prop_assert_eq!(changed.applied, world.replica.log.len() as u64);
                let same = |all: &BTreeMap<Labels, Samples>| -> BTreeMap<Labels, Samples> {
                    let is_same = |t: i64| {
                        t >= changed.cut_ms && !changed.stretches.iter().any(|(first, last)| (*first..=*last).contains(&t))
                    };
                    let kept = all.iter().map(|(labels, samples)| {
                        let samples = samples.iter().filter(|(t, _)| is_same(**t));
                        (labels.clone(), samples.map(|(t, bits)| (*t, *bits)).collect::<Samples>())
                    });
                    kept.filter(|(_, samples)| !samples.is_empty()).collect()
                };
                prop_assert_eq!(same(then), same(&now), "since {}: {:?}", entry, changed);
            }
        }
    }
}

#[test]
fn samples_that_come_in_time_leave_the_others_unchanged() {
    let mut world = World::new();
    for minute in 0..60 {
        world.now_ms = BASE_MS + minute * MINUTE_MS;
        world.write(0, world.now_ms, 1.0);
    }
    let shard = world.replica.node.shard.clone();
    let stretches = |entry| shard.changed_since("t", entry, ALL).unwrap().stretches;
    let before = world.applied();
    world.write(1, world.now_ms, 1.0);
    let newest = stretches(before);
    assert_eq!(newest.len(), 1);
    assert!((newest[0].0..=newest[0].1).contains(&world.now_ms));
    assert_eq!(newest[0].1 - newest[0].0, CHANGE_SPAN_MS - 1);
    // Neither a resend nor another value at the same time stores anything.
    let before = world.applied();
    world.write(1, world.now_ms, 1.0);
    world.write(1, world.now_ms, 2.0);
    assert_eq!(stretches(before), []);
    world.write(1, BASE_MS, 1.0);
    assert!((stretches(before)[0].0..=stretches(before)[0].1).contains(&BASE_MS));
}
