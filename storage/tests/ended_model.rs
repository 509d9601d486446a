//! Tests random histories of short-lived series at format level 6 against a map. One replica never flushes. Another
//! flushes, merges, crashes and moves to other disks at random. Both must make the same decisions, and hold the same
//! samples as the map.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::{BASE_MS, Replica, labels};
use bytes::Bytes;
use proptest::prelude::*;
use quorate_series::{Histogram, Labels, MatchOp, Matcher, Needs, SampleColumns};
use quorate_storage::{
    ACTIVITY_SPAN_MS, Deletion, Limits, PartBuilder, PartOutcome, RETENTION_GRACE_MS, RejectReason,
    SelectLimits, Shard, encode_deletion_entry, encode_limits_entry, encode_retentions_entry,
    encode_write_entry, inspect,
};

const TENANTS: [&str; 2] = ["acme", "zoo"];
const SERIES: usize = 5;
const MAX_SERIES: u64 = 3;
/// All times are multiples of this step, so that samples collide.
const STEP_MS: i64 = 3_000_000;

#[derive(Clone, Debug)]
struct Write {
    tenant: usize,
    series: usize,
    steps_ago: i64,
    /// The value of the sample. The highest possible value stands for a native histogram.
    value: u8,
    by_id: bool,
}

#[derive(Clone, Debug)]
enum Op {
    Write(Write),
    Wait(i64),
    /// Deletes samples of one series of a tenant, or of all its series, from this many steps ago and for this many
    /// steps.
    Delete(usize, Option<usize>, i64, i64),
    Retention(i64),
    /// Sets or removes the first tenant's own retention.
    OwnRetention(Option<i64>),
    /// Begins a flush, or commits the one that was begun.
    FlushStep,
    Flush,
    Compact,
    Crash,
    Move,
}

fn op() -> impl Strategy<Value = Op> {
    let tenant = || prop_oneof![4 => Just(0usize), 1 => Just(1usize)];
    let write = (
        tenant(),
        0..SERIES,
        prop_oneof![0i64..3, 0i64..14, 0i64..60],
        0u8..3,
        any::<bool>(),
    );
    let steps = || proptest::sample::select(&[2i64, 10, 30, 200][..]);
    let window = prop_oneof![(0i64..40, 0i64..12), Just((1000, 2000))];
    prop_oneof![
        30 => write.prop_map(|(tenant, series, steps_ago, value, by_id)| {
            Op::Write(Write { tenant, series, steps_ago, value, by_id })
        }),
        6 => proptest::sample::select(&[1i64, 1, 3, 7][..]).prop_map(Op::Wait),
        3 => (tenant(), proptest::option::weighted(0.8, 0..SERIES), window)
            .prop_map(|(tenant, series, (ago, length))| Op::Delete(tenant, series, ago, length)),
        2 => steps().prop_map(Op::Retention),
        2 => proptest::option::of(steps()).prop_map(Op::OwnRetention),
        4 => Just(Op::FlushStep),
        4 => Just(Op::Flush),
        2 => Just(Op::Compact),
        1 => Just(Op::Crash),
        1 => Just(Op::Move),
    ]
}

/// A retention, and the time until which it removes nothing because it was shortened.
#[derive(Clone, Copy)]
struct Retention {
    ms: i64,
    held_until_ms: i64,
}

impl Retention {
    const NONE: Self = Self {
        ms: BASE_MS,
        held_until_ms: 0,
    };

    fn set(&mut self, ms: i64, now_ms: i64) {
        if ms < self.ms {
            self.held_until_ms = now_ms + RETENTION_GRACE_MS;
        }
        self.ms = ms;
    }
}

type Samples = BTreeMap<i64, u8>;

struct World {
    plain: Replica,
    busy: Replica,
    now_ms: i64,
    of_all: Retention,
    own: Retention,
    /// All samples that are kept, keyed by tenant and series.
    kept: BTreeMap<(usize, usize), Samples>,
    ids: BTreeMap<(usize, usize), u64>,
}

fn histogram() -> Histogram {
    Histogram {
        sum: 2.0,
        ..Histogram::default()
    }
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            plain: Replica::new(),
            busy: Replica::new(),
            now_ms: BASE_MS,
            of_all: Retention {
                ms: 30 * STEP_MS,
                held_until_ms: 0,
            },
            own: Retention::NONE,
            kept: BTreeMap::new(),
            ids: BTreeMap::new(),
        };
        world.set_limits();
        world
    }

    fn append(&mut self, entry: Bytes) -> Option<PartOutcome> {
        let mut outcome = self.plain.append(entry.clone());
        assert_eq!(self.busy.append(entry), outcome);
        for ((tenant, _), samples) in &mut self.kept {
            let retentions = [self.of_all, self.own].into_iter().take(2 - tenant);
            for retention in retentions.filter(|retention| self.now_ms >= retention.held_until_ms) {
                samples.retain(|t, _| *t >= self.now_ms - retention.ms);
            }
        }
        outcome.parts.pop()
    }

    fn set_limits(&mut self) {
        let limits = Limits {
            retention_ms: self.of_all.ms as u64,
            max_series_per_shard: MAX_SERIES,
            active_series: true,
            ..Limits::default()
        };
        self.append(encode_limits_entry(self.now_ms, &limits));
    }

    fn watermark_ms(&self, tenant: usize) -> i64 {
        self.now_ms - self.of_all.ms.min([self.own.ms, BASE_MS][tenant])
    }

    fn send(&mut self, write: &Write, id: Option<u64>) -> PartOutcome {
        let timestamp_ms = self.now_ms - write.steps_ago * STEP_MS;
        let mut part = PartBuilder::new(TENANTS[write.tenant], 1);
        part.backfill();
        match (
            id.ok_or_else(|| part.series(labels(write.series).as_bytes())),
            write.value,
        ) {
            (Ok(id), 2) => part.known_histogram(id, timestamp_ms, &histogram()),
            (Ok(id), value) => part.known(id, timestamp_ms, value.into()),
            (Err(ordinal), 2) => part.histogram(ordinal, timestamp_ms, &histogram()),
            (Err(ordinal), value) => part.sample(ordinal, timestamp_ms, value.into()),
        }
        self.append(encode_write_entry(self.now_ms, &[part.finish()]))
            .unwrap()
    }

    fn write(&mut self, write: &Write) {
        let series = (write.tenant, write.series);
        let id = self.ids.get(&series).copied().filter(|_| write.by_id);
        let mut outcome = self.send(write, id);
        if !outcome.unknown_ids.is_empty() {
            outcome = self.send(write, None);
        }
        let reason = outcome.rejections.first().map(|rejection| rejection.reason);
        if reason == Some(RejectReason::SeriesLimit) {
            return assert_eq!(self.plain.node.shard.stats().active_series, MAX_SERIES);
        }
        self.ids.extend(outcome.new_ids.first().map(|id| (series, *id)));
        let timestamp_ms = self.now_ms - write.steps_ago * STEP_MS;
        let watermark_ms = self.watermark_ms(write.tenant);
        let samples = self.kept.entry(series).or_default();
        let expected = match samples.get(&timestamp_ms) {
            _ if timestamp_ms < watermark_ms => (0, 0, Some(RejectReason::TooOld)),
            Some(value) if *value == write.value => (0, 1, None),
            Some(_) => (0, 0, Some(RejectReason::DuplicateTimestamp)),
            None => {
                samples.insert(timestamp_ms, write.value);
                (1, 0, None)
            }
        };
        assert_eq!((outcome.stored, outcome.duplicates, reason), expected);
    }

    fn delete(&mut self, tenant: usize, series: Option<usize>, (start_ms, end_ms): (i64, i64)) {
        let value = series.map_or(".+".to_owned(), |series| format!("v{series}"));
        let deletion = Deletion {
            tenant: TENANTS[tenant].to_owned(),
            matcher_sets: vec![vec![Matcher::new(MatchOp::Re, "s", &value).unwrap()]],
            start_ms,
            end_ms,
        };
        self.append(encode_deletion_entry(self.now_ms, &deletion));
        for ((of, one), samples) in &mut self.kept {
            if *of == tenant && series.is_none_or(|series| series == *one) {
                samples.retain(|t, _| !(start_ms..=end_ms).contains(t));
            }
        }
    }

    fn step(&mut self, op: Op) {
        match op {
            Op::Write(write) => self.write(&write),
            Op::Wait(steps) => {
                self.now_ms += steps * STEP_MS;
                self.append(encode_write_entry(self.now_ms, &[]));
            }
            Op::Delete(tenant, series, ago, length) => {
                let start_ms = self.now_ms - ago * STEP_MS;
                self.delete(tenant, series, (start_ms, start_ms + length * STEP_MS));
            }
            Op::Retention(steps) => {
                self.of_all.set(steps * STEP_MS, self.now_ms);
                self.set_limits();
            }
            Op::OwnRetention(steps) => {
                self.own
                    .set(steps.map_or(BASE_MS, |steps| steps * STEP_MS), self.now_ms);
                let own = steps.map(|steps| (TENANTS[0].to_owned(), (steps * STEP_MS) as u64));
                self.append(encode_retentions_entry(self.now_ms, &own.into_iter().collect()));
            }
            Op::FlushStep => self.busy.node.continue_flush(),
            Op::Flush => {
                self.busy.node.commit_pending();
                self.busy.node.flush();
            }
            Op::Compact => _ = self.busy.node.compact_and_swap(),
            Op::Crash => self.busy.crash(),
            Op::Move => self.busy.move_to_another_disk(),
        }
    }

    fn check(&self) {
        let plain = &self.plain.node.shard;
        let busy = &self.busy.node.shard;
        assert_eq!(plain.checksum().unwrap(), busy.checksum().unwrap());
        let counts = |shard: &Shard| (shard.stats().series, shard.stats().active_series);
        assert_eq!(counts(plain), counts(busy));
        let current_ms = (self.now_ms / ACTIVITY_SPAN_MS - 1) * ACTIVITY_SPAN_MS;
        let mut active = 0;
        for (tenant, name) in TENANTS.into_iter().enumerate() {
            for start_ms in [
                self.watermark_ms(tenant),
                self.watermark_ms(tenant).max(self.now_ms - 8 * STEP_MS),
            ] {
                let of_tenant = self.kept.iter().filter(|((of, _), _)| *of == tenant);
                let mut expected: Vec<(Labels, Samples)> = of_tenant
                    .map(|((_, series), samples)| (labels(*series), samples.clone().split_off(&start_ms)))
                    .collect();
                expected.retain(|(_, samples)| !samples.is_empty());
                for shard in [plain, busy] {
                    check_reads(shard, name, start_ms, &expected);
                }
                let is_active =
                    |(_, samples): &&(Labels, Samples)| samples.range(current_ms..).next().is_some();
                active += expected.iter().filter(is_active).count() as u64;
            }
        }
        let counted = plain.stats().active_series;
        assert!(
            active / 2 <= counted && counted <= MAX_SERIES,
            "{active} {counted}"
        );
    }
}

fn check_reads(shard: &Shard, tenant: &str, start_ms: i64, expected: &[(Labels, Samples)]) {
    let mut columns = SampleColumns::new();
    let mut read = |needs| {
        let selected =
            shard.select_needed(tenant, &[], (start_ms, i64::MAX), needs, &SelectLimits::default());
        let mut found = Vec::new();
        for series in selected.unwrap() {
            series.samples(&mut columns).unwrap();
            assert!(columns.timestamps.is_sorted_by(|a, b| a < b));
            let samples: Samples = columns.iter().map(|(t, value)| (t, value as u8)).collect();
            assert_eq!(
                columns.histograms.len(),
                samples.values().filter(|value| **value == 2).count()
            );
            found.extend((!samples.is_empty()).then_some((series.labels, samples)));
        }
        found
    };
    assert_eq!(read(Needs::default()), expected);
    let newest = Needs {
        newest_only: true,
        labels: Some(&[]),
        ..Needs::default()
    };
    let newest_of = |all: &[(Labels, Samples)]| {
        let mut newest: Vec<_> = all
            .iter()
            .map(|(_, samples)| samples.clone().pop_last())
            .collect();
        newest.sort();
        newest
    };
    assert_eq!(newest_of(&read(newest)), newest_of(expected));
    let values: BTreeSet<String> = shard
        .label_values(tenant, "s", &[], start_ms, i64::MAX)
        .unwrap()
        .into_iter()
        .collect();
    let listed = shard.series(tenant, &[], start_ms, i64::MAX).unwrap();
    assert_eq!(values.len(), listed.len());
    for limit in [1, 3, usize::MAX] {
        let limits = quorate_storage::SelectLimits::default();
        let first = shard.first_series(tenant, &[], (start_ms, i64::MAX), limit, &limits);
        assert_eq!(first.unwrap(), listed[..listed.len().min(limit)]);
    }
    assert!(
        expected
            .iter()
            .all(|(labels, _)| listed.contains(labels) && values.contains(labels.get("s").unwrap()))
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, max_shrink_iters: 300, ..ProptestConfig::default() })]

    #[test]
    fn replicas_hold_what_was_stored_whatever_has_ended(ops in proptest::collection::vec(op(), 20..160)) {
        let mut world = World::new();
        for op in ops {
            world.step(op);
            world.check();
        }
        world.step(Op::Flush);
        let db = &world.busy.node.db;
        for replica in inspect::replicas(db).unwrap() {
            let report = inspect::verify(db, &replica).unwrap();
            prop_assert_eq!(report.problems, Vec::<String>::new());
            prop_assert_eq!(report.samples, world.plain.node.shard.checksum().unwrap().samples);
        }
    }
}
