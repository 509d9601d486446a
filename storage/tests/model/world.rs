//! The store under test, together with the model of the rules.

use std::collections::{BTreeMap, BTreeSet};

use quorate_series::{Histogram, Labels, MatchOp, Matcher, Needs, STALE_NAN_BITS, SampleColumns};
use quorate_storage::{
    ApplyOutcome, LogPosition, PartBuilder, SelectLimits, Shard, encode_limits_entry, encode_quota_entry,
    encode_write_entry,
};

use super::TENANTS;
use super::ops::{Op, Write};
use super::rules::{Counts, Model};
use super::value::{Row, Value, histogram, row};
use crate::support::{BASE_MS, Disk, Node, labels};

/// What the log holds.
#[derive(Clone)]
pub enum Logged {
    Entry(bytes::Bytes),
    Blank,
    Membership(bytes::Bytes),
}

pub fn apply(shard: &Shard, index: u64, logged: &Logged) -> ApplyOutcome {
    let position = LogPosition { term: 1, index };
    match logged {
        Logged::Entry(entry) => return shard.apply(position, entry).unwrap(),
        Logged::Blank => shard.apply_blank(position).unwrap(),
        Logged::Membership(bytes) => shard.apply_membership(position, bytes.clone()).unwrap(),
    }
    ApplyOutcome::default()
}

/// A store under test with its log.
pub struct World {
    disk: Disk,
    pub node: Node,
    merged: Option<quorate_storage::CompactedBlock>,
    pub log: Vec<(Logged, ApplyOutcome)>,
    writes: Vec<Write>,
    pub model: Model,
    /// How much simulated time has passed.
    paused_ms: i64,
}

impl World {
    pub fn new() -> Self {
        let disk = Disk::new();
        let node = disk.open();
        Self {
            disk,
            node,
            merged: None,
            log: Vec::new(),
            writes: Vec::new(),
            model: Model::new(),
            paused_ms: 0,
        }
    }

    fn append(&mut self, logged: Logged) -> ApplyOutcome {
        let outcome = apply(&self.node.shard, self.log.len() as u64 + 1, &logged);
        self.log.push((logged, outcome.clone()));
        outcome
    }

    fn write(&mut self, write: &Write) {
        // Advance the time first, as the shard does. That may retire a series that the entry writes to.
        self.model.advance(write.now_ms);
        let mut part = PartBuilder::new(TENANTS[write.tenant], 1);
        let mut ordinals = BTreeMap::new();
        let stale = write.samples.iter().map(|(series, ..)| *series);
        let stale: BTreeSet<u64> = stale
            .filter(|series| self.model.is_stale(write, *series))
            .map(|series| self.model.retired[&(write.tenant, series)])
            .collect();
        for &(series, t, value) in &write.samples {
            let key = (write.tenant, series);
            let known = self.model.known_id(key).filter(|_| write.by_id);
            if let Some(id) = known {
                match value {
                    Value::Float(bits) => part.known(id, t, f64::from_bits(bits)),
                    Value::Histogram(bits) => part.known_histogram(id, t, &histogram(bits)),
                }
            } else {
                let ordinal = *ordinals
                    .entry(series)
                    .or_insert_with(|| part.series(labels(series).as_bytes()));
                match value {
                    Value::Float(bits) => part.sample(ordinal, t, f64::from_bits(bits)),
                    Value::Histogram(bits) => part.histogram(ordinal, t, &histogram(bits)),
                }
            }
        }
        let outcome = self.append(Logged::Entry(encode_write_entry(write.now_ms, &[part.finish()])));
        let expected = self.model.write(write);
        let part = &outcome.parts[0];
        let rejected = part.rejections.iter().map(|r| (r.reason, r.samples)).collect();
        let counts = Counts {
            stored: part.stored,
            duplicates: part.duplicates,
            rejected,
        };
        assert_eq!(counts, expected);
        assert_eq!(part.unknown_ids, stale.into_iter().collect::<Vec<_>>());
        let shard = &self.node.shard;
        assert_eq!(shard.stats().series, self.model.ids.len() as u64);
        for (key, id) in &self.model.ids {
            let found = shard.find_series(TENANTS[key.0], labels(key.1).as_bytes());
            assert_eq!(found, Some(*id));
        }
    }

    fn crash(&mut self, durable: bool) {
        if let Some(pending) = self.node.pending.take() {
            if durable {
                self.node.write_rows(&pending);
            }
            drop(pending);
        }
        self.merged = None;
        // Close the old node first, because two nodes must not have the database open at once.
        let empty = Disk::new();
        self.node = empty.open();
        self.node = self.disk.open();
        self.replay();
    }

    /// Applies the log after the durable position, and checks that every decision is the same as before.
    fn replay(&self) {
        let from = self
            .node
            .shard
            .durable()
            .position
            .map_or(0, |position| position.index);
        for (index, (logged, outcome)) in self.log.iter().enumerate().skip(from as usize) {
            assert_eq!(&apply(&self.node.shard, index as u64 + 1, logged), outcome);
        }
    }

    fn take_snapshot_elsewhere(&mut self) {
        if self.node.shard.durable().position.is_none() {
            return;
        }
        self.node.commit_pending();
        self.merged = None;
        let disk = Disk::new();
        let node = disk.open();
        let mut snapshot = self.node.shard.snapshot().unwrap();
        let mut install = node.shard.begin_install().unwrap();
        while let Some(chunk) = snapshot.next_chunk().unwrap() {
            for piece in chunk.chunks(1 + chunk.len() / 3) {
                install.write(piece).unwrap();
            }
        }
        install
            .finish(snapshot.position, snapshot.membership.clone())
            .unwrap();
        assert_eq!(node.shard.durable(), self.node.shard.durable());
        drop(snapshot);
        self.node = node;
        self.disk = disk;
        self.replay();
    }

    pub fn step(&mut self, op: Op) {
        match op {
            Op::Pause(ms) => self.paused_ms += ms,
            Op::Write(mut write) => {
                write.now_ms += self.paused_ms;
                write
                    .samples
                    .iter_mut()
                    .for_each(|(_, t, _)| *t += self.paused_ms);
                self.write(&write);
                self.writes.push(write);
            }
            Op::Resend(which, by_id) => {
                if let Some(write) = self.writes.get(which % self.writes.len().max(1)).cloned() {
                    self.write(&Write { by_id, ..write });
                }
            }
            Op::Limits(now_ms, limits) => {
                let now_ms = now_ms + self.paused_ms;
                self.append(Logged::Entry(encode_limits_entry(now_ms, &limits)));
                self.model.advance(now_ms);
                if limits.quota_epoch != self.model.limits.quota_epoch {
                    self.model.quotas.clear();
                }
                self.model.limits = limits;
                self.model.advance(now_ms);
            }
            Op::Quota(tenant, quota) => {
                let now_ms = self.model.now_ms.max(0);
                self.append(Logged::Entry(encode_quota_entry(now_ms, TENANTS[tenant], quota)));
                self.model.advance(now_ms);
                self.model.quota(tenant, quota);
            }
            Op::Delete(mut delete) => {
                delete.now_ms += self.paused_ms;
                delete.start_ms = delete.start_ms.saturating_add(self.paused_ms);
                delete.end_ms = delete.end_ms.saturating_add(self.paused_ms);
                self.append(Logged::Entry(delete.entry()));
                self.model.delete(&delete);
            }
            Op::Blank => {
                self.append(Logged::Blank);
            }
            Op::Membership => {
                let bytes = bytes::Bytes::from(format!("members at {}", self.log.len()));
                self.append(Logged::Membership(bytes));
            }
            Op::Begin => {
                let begun = self.node.shard.begin_flush().unwrap();
                assert!(
                    begun.is_none() || self.node.pending.is_none(),
                    "two flushes at once"
                );
                self.node.pending = self.node.pending.take().or(begun);
            }
            Op::Commit => {
                self.node.commit_pending();
            }
            Op::Flush => {
                if self.node.pending.is_none() {
                    self.node.flush();
                }
            }
            Op::CompactAndSwap => {
                self.node.compact_and_swap();
            }
            Op::Compact => {
                self.merged = self.node.compact().or(self.merged.take());
            }
            Op::Swap => {
                if let Some(merged) = self.merged.take() {
                    let begun = self.node.shard.begin_swap(merged).unwrap();
                    assert!(
                        begun.is_none() || self.node.pending.is_none(),
                        "two changes at once"
                    );
                    self.node.pending = self.node.pending.take().or(begun);
                }
            }
            Op::Crash(durable) => self.crash(durable),
            Op::Move => self.take_snapshot_elsewhere(),
        }
    }

    /// Checks that a selection of only the newest samples returns the newest sample of each series in `all`, both with
    /// all labels and with only the metric name.
    fn check_newest(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        window_ms: (i64, i64),
        all: &BTreeMap<Labels, Vec<Row>>,
    ) {
        let name = ["__name__".to_owned()];
        for labels in [None, Some(&name[..])] {
            let needs = Needs {
                newest_only: true,
                labels,
                ..Needs::default()
            };
            let limits = SelectLimits::default();
            let shard = &self.node.shard;
            let selected = shard
                .select_needed(tenant, matchers, window_ms, needs, &limits)
                .unwrap();
            let mut columns = SampleColumns::new();
            let mut found = Vec::new();
            for series in &selected {
                series.samples(&mut columns).unwrap();
                if let Some((t, v)) = columns.iter().last() {
                    found.push((series.labels.clone(), t, v.to_bits()));
                }
            }
            let named = |series: &Labels| match labels {
                Some(_) => series.filter(|name| name == b"__name__"),
                None => series.clone(),
            };
            let newest = all.iter().filter_map(|(series, rows)| {
                let (t, bits, _) = rows.last()?;
                Some((named(series), *t, *bits))
            });
            let mut expected: Vec<_> = newest.collect();
            if labels.is_some() {
                expected.sort();
                found.sort();
            }
            assert_eq!(found, expected);

            let counted = Needs {
                count_only: true,
                ..needs
            };
            let mut found = Vec::new();
            for series in shard
                .select_needed(tenant, matchers, window_ms, counted, &limits)
                .unwrap()
            {
                series.samples(&mut columns).unwrap();
                if columns
                    .values
                    .last()
                    .is_some_and(|v| v.to_bits() != STALE_NAN_BITS)
                {
                    found.extend((0..series.stands_for()).map(|_| series.labels.clone()));
                }
            }
            found.sort();
            expected.retain(|(_, _, bits)| *bits != STALE_NAN_BITS);
            assert!(found.iter().eq(expected.iter().map(|(labels, ..)| labels)));
        }
    }

    pub fn check_reads(&self) {
        let everything = [Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()];
        for (tenant, name) in TENANTS.iter().enumerate() {
            let base_ms = BASE_MS + self.paused_ms;
            for (start_ms, end_ms) in [(i64::MIN, i64::MAX), (base_ms + 600_000, base_ms + 1_800_000)] {
                let limits = SelectLimits::default();
                let selected = self
                    .node
                    .shard
                    .select(name, &everything, start_ms, end_ms, &limits)
                    .unwrap();
                let mut columns = SampleColumns::new();
                let mut found = BTreeMap::new();
                for series in &selected {
                    series.samples(&mut columns).unwrap();
                    let rows: Vec<Row> = (0..)
                        .zip(columns.iter())
                        .map(|(at, (t, v))| {
                            (t, v.to_bits(), columns.histogram(at).map(|h| Histogram::clone(h)))
                        })
                        .collect();
                    if !rows.is_empty() {
                        found.insert(series.labels.clone(), rows);
                    }
                }
                self.check_newest(name, &everything, (start_ms, end_ms), &found);
                let expected: BTreeMap<Labels, Vec<Row>> = self
                    .model
                    .series
                    .iter()
                    .filter(|((t, _), _)| *t == tenant)
                    .map(|((_, s), rows)| {
                        (
                            labels(*s),
                            rows.range(start_ms..=end_ms).map(|(t, v)| row(*t, *v)).collect(),
                        )
                    })
                    .filter(|(_, rows): &(_, Vec<_>)| !rows.is_empty())
                    .collect();
                assert_eq!(found, expected);
            }
        }
    }
}
