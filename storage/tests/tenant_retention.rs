//! Tests that a tenant with a shorter retention sees no older samples on any replica, and that merges drop those
//! samples.

use std::collections::BTreeMap;

use crate::support::{BASE_MS, Disk, Replica, labels};
use proptest::prelude::*;
use quorate_series::{MatchOp, Matcher, SampleColumns};
use quorate_storage::{
    ACTIVITY_SPAN_MS, Limits, PartBuilder, RejectReason, SelectLimits, TenantRetentions, encode_limits_entry,
    encode_retentions_entry, encode_write_entry, inspect,
};

const MINUTE_MS: i64 = 60_000;
const TENANTS: [&str; 3] = ["long", "other", "short"];
const RETENTION_MS: i64 = 40 * 60 * MINUTE_MS;

#[derive(Clone, Debug)]
enum Op {
    /// Lets time pass, then writes a sample of a series to each tenant, with the given age.
    Write(i64, usize, i64),
    /// Sets the tenants' own retentions, in minutes.
    Retentions(BTreeMap<usize, i64>),
    Flush,
    Compact,
    Crash,
    Move,
}

fn op() -> impl Strategy<Value = Op> {
    let span = ACTIVITY_SPAN_MS / MINUTE_MS;
    let write = (0..span, 0usize..4, prop_oneof![3 => 0i64..10, 1 => 0..4 * span]);
    prop_oneof![
        10 => write.prop_map(|(pause, series, age)| Op::Write(pause, series, age)),
        2 => proptest::collection::btree_map(0usize..3, 60i64..3600, 0..3).prop_map(Op::Retentions),
        3 => Just(Op::Flush),
        2 => Just(Op::Compact),
        1 => Just(Op::Crash),
        1 => Just(Op::Move),
    ]
}

struct World {
    replica: Replica,
    now_ms: i64,
    /// Each tenant's own retention. `watermarks` has each tenant's watermark, which never goes back.
    retentions: BTreeMap<usize, i64>,
    watermarks: [i64; 3],
    samples: BTreeMap<(usize, usize), BTreeMap<i64, u64>>,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            replica: Replica::new(),
            now_ms: BASE_MS,
            retentions: BTreeMap::new(),
            watermarks: [i64::MIN; 3],
            samples: BTreeMap::new(),
        };
        let limits = Limits {
            retention_ms: RETENTION_MS as u64,
            ooo_window_ms: RETENTION_MS as u64,
            ..Limits::default()
        };
        world.replica.append(encode_limits_entry(BASE_MS, &limits));
        world.pass(0);
        world
    }

    fn pass(&mut self, ms: i64) {
        self.now_ms += ms;
        for (tenant, watermark_ms) in self.watermarks.iter_mut().enumerate() {
            let own = self.retentions.get(&tenant).copied().unwrap_or(RETENTION_MS);
            *watermark_ms = (*watermark_ms).max(self.now_ms - own.min(RETENTION_MS));
        }
        for ((tenant, _), samples) in &mut self.samples {
            *samples = samples.split_off(&self.watermarks[*tenant]);
        }
    }

    fn step(&mut self, op: &Op) {
        match op {
            Op::Write(pause, series, age) => {
                self.pass(pause * MINUTE_MS);
                for tenant in 0..3 {
                    self.write(tenant, *series, self.now_ms - age * MINUTE_MS);
                }
            }
            Op::Retentions(minutes) => {
                let own = minutes.iter();
                self.retentions = own
                    .map(|(tenant, minutes)| (*tenant, minutes * MINUTE_MS))
                    .collect();
                let own = self.retentions.iter();
                let own: TenantRetentions = own
                    .map(|(tenant, ms)| (TENANTS[*tenant].to_owned(), *ms as u64))
                    .collect();
                self.replica.append(encode_retentions_entry(self.now_ms, &own));
                assert!(self.replica.node.shard.has_retentions(&own));
                self.pass(0);
            }
            Op::Flush => self.replica.node.flush(),
            Op::Compact => {
                self.replica.node.compact_and_swap();
            }
            Op::Crash => self.replica.crash(),
            Op::Move => self.replica.move_to_another_disk(),
        }
    }

    fn write(&mut self, tenant: usize, series: usize, t: i64) {
        let mut part = PartBuilder::new(TENANTS[tenant], 1);
        let ordinal = part.series(labels(series).as_bytes());
        part.sample(ordinal, t, series as f64);
        let outcome = self
            .replica
            .append(encode_write_entry(self.now_ms, &[part.finish()]));
        let samples = self.samples.entry((tenant, series)).or_default();
        let part = &outcome.parts[0];
        if t < self.watermarks[tenant] {
            assert_eq!(part.rejections[0].reason, RejectReason::TooOld);
        } else {
            let known = u64::from(samples.insert(t, (series as f64).to_bits()).is_some());
            assert_eq!(
                (part.stored, part.duplicates),
                (1 - known, known),
                "{:?}",
                part.rejections
            );
        }
    }

    fn check(&self) {
        let everything = [Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()];
        let mut columns = SampleColumns::new();
        for (tenant, name) in TENANTS.iter().enumerate() {
            let shard = &self.replica.node.shard;
            let mut found = BTreeMap::new();
            for series in shard
                .select(name, &everything, i64::MIN, i64::MAX, &SelectLimits::default())
                .unwrap()
            {
                series.samples(&mut columns).unwrap();
                let samples: Vec<_> = columns.iter().map(|(t, value)| (t, value.to_bits())).collect();
                if !samples.is_empty() {
                    found.insert(series.labels.clone(), samples);
                }
            }
            let own = self
                .samples
                .iter()
                .filter(|((of, _), samples)| *of == tenant && !samples.is_empty());
            let expected: BTreeMap<_, Vec<_>> = own
                .map(|((_, series), samples)| {
                    (labels(*series), samples.iter().map(|(t, v)| (*t, *v)).collect())
                })
                .collect();
            assert_eq!(found, expected, "{name}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

    #[test]
    fn each_tenant_sees_what_it_keeps(ops in proptest::collection::vec(op(), 1..50)) {
        let mut world = World::new();
        for op in &ops {
            world.step(op);
            world.check();
        }
        world.replica.node.flush();
        for replica in inspect::replicas(&world.replica.node.db).unwrap() {
            let report = inspect::verify(&world.replica.node.db, &replica).unwrap();
            prop_assert_eq!(report.problems, Vec::<String>::new());
        }
        let disk = Disk::new();
        let fresh = disk.open();
        fresh.catch_up(&world.replica.log);
        let checksum = fresh.shard.checksum().unwrap();
        prop_assert_eq!(world.replica.node.shard.checksum().unwrap(), checksum);
        prop_assert_eq!(world.replica.node.shard.stats().series, fresh.shard.stats().series);
        let samples: usize = world.samples.values().map(BTreeMap::len).sum();
        prop_assert_eq!(checksum.samples, samples as u64);
    }
}

/// Samples that a tenant's retention hides are removed from the disk when their blocks are merged, and their series are
/// retired.
#[test]
fn merges_drop_what_a_tenant_does_not_keep() {
    let mut world = World::new();
    for step in 0..4 {
        world.step(&Op::Write(5, step, 0));
        world.step(&Op::Flush);
    }
    assert_eq!(
        (
            world.replica.node.shard.stats().series,
            world.replica.node.shard.stats().flushed_samples
        ),
        (12, 12)
    );
    world.step(&Op::Retentions([(2, 60)].into()));
    world.step(&Op::Write(6 * 60, 0, 0));
    world.step(&Op::Flush);
    let stats = world.replica.node.shard.stats();
    // The tenant with the short retention has one series left, which was registered again.
    assert_eq!(
        (stats.series, stats.retired_series, stats.flushed_samples),
        (9, 4, 15)
    );
    world.check();
    // Compact twice, because the samples may lie in two buckets.
    world.step(&Op::Compact);
    world.step(&Op::Compact);
    assert_eq!(world.replica.node.shard.stats().flushed_samples, 11);
    world.check();
}
