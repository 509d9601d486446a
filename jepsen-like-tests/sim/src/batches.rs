//! Generates what clients write. A sample is in order, late, or at a timestamp that already has a sample, and belongs
//! to an existing or a new series. Batches contain floats, native histograms, exemplars, metadata and deltas. Now and
//! then a batch is repeated.

use std::collections::{BTreeMap, VecDeque};

use quorate_series::STALE_NAN_BITS;
use quorate_storage::entry::UNREGISTERED;

use crate::content::{Named, Part};
use crate::model::Expected;
use crate::plan::Plan;
use crate::random::Random;
use crate::series::{MAX_SERIES, SUMS, Series, TENANTS, hidden_of, tenant_of};
use crate::value::Value;

/// How many batches are remembered, so that they can be sent again later.
const REMEMBERED: usize = 20;
/// The number of metric families that get metadata.
const FAMILIES: u64 = 7;

/// Where the timestamps of a part lie.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Times {
    /// Later than all previous timestamps.
    InOrder,
    /// A little in the past.
    Late,
    /// Far in the past, in the future, or at a whole second, where they may collide with the samples of other clients.
    Anywhere,
    /// At timestamps that already have a sample.
    Taken,
}

/// Generates the batches of one client.
pub struct Batches {
    random: Random,
    /// The random generator for deltas, or `None` in a run without deltas. A third of all runs have deltas.
    deltas: Option<Random>,
    /// The random numbers that decide whether a part is a backfill.
    backfills: Random,
    client: u64,
    /// The number of series in the fixed set that all clients write to. New series are added beyond this set.
    series: u32,
    /// Milliseconds on the nodes' clocks per millisecond of virtual time.
    pace: i64,
    /// The series ids that the outcomes of writes have assigned. `by_id` is the reverse map.
    ids: BTreeMap<Series, u64>,
    by_id: BTreeMap<u64, Series>,
    sent: VecDeque<Vec<Part>>,
    /// Samples that were acknowledged.
    acked: Vec<(Series, i64)>,
    new_series: u32,
    newest_ms: i64,
    exemplars: u32,
}

impl Batches {
    /// Creates the generator of a client that has written nothing yet.
    pub fn new(plan: &Plan, client: u64) -> Self {
        Self {
            random: Random::new(plan.seed).fork("batches", client),
            deltas: (plan.seed % 3 == 2).then(|| Random::new(plan.seed).fork("deltas", client)),
            backfills: Random::new(plan.seed).fork("backfills", client),
            client,
            series: plan.series,
            pace: plan.pace,
            ids: BTreeMap::new(),
            by_id: BTreeMap::new(),
            sent: VecDeque::new(),
            acked: Vec::new(),
            new_series: 0,
            newest_ms: i64::MIN,
            exemplars: 0,
        }
    }

    /// Returns a new batch, or sometimes repeats an earlier one.
    pub fn next(&mut self, now_ms: i64) -> Vec<Part> {
        if !self.sent.is_empty() && self.random.permille(120) {
            return self.random.pick(self.sent.make_contiguous()).clone();
        }
        let count = if self.random.permille(200) { 2 } else { 1 };
        let parts: Vec<Part> = (0..count).map(|_| self.part(now_ms)).collect();
        if self.sent.len() == REMEMBERED {
            self.sent.pop_front();
        }
        self.sent.push_back(parts.clone());
        parts
    }

    /// Returns the series, timestamp and value of each sample in `parts`. Samples with an unknown series id are left
    /// out.
    pub fn samples(&self, parts: &[Part]) -> Vec<(Series, i64, Value)> {
        let mut all = Vec::new();
        for part in parts {
            for (named, t, value) in &part.samples {
                let series = match named {
                    Named::Labels(ordinal) => Some(part.series[*ordinal]),
                    Named::Id(id) => self.by_id.get(id).copied(),
                };
                all.extend(series.map(|series| (series, *t, *value)));
            }
        }
        all
    }

    /// Records the outcome of a batch.
    pub fn learn(&mut self, parts: &[Part], outcomes: &[Expected], samples: &[(Series, i64, Value)]) {
        for (part, outcome) in parts.iter().zip(outcomes) {
            for (series, id) in part.series.iter().zip(outcome.new_ids()) {
                if *id != UNREGISTERED {
                    self.ids.insert(*series, *id);
                    self.by_id.insert(*id, *series);
                }
            }
            // Forget the ids that the shard no longer knows, so that a retired series is sent with its labels again.
            self.ids.retain(|_, id| !outcome.unknown_ids().contains(id));
        }
        if outcomes.iter().all(Expected::is_stored) {
            self.acked
                .extend(samples.iter().map(|(series, t, _)| (*series, *t)));
        }
    }

    fn part(&mut self, now_ms: i64) -> Part {
        let tenant = self.random.below(TENANTS.len() as u64) as usize;
        let mut part = Part {
            tenant,
            backfill: self.backfills.permille(300),
            ..Part::default()
        };
        let kind = match self.random.below(100) {
            0..70 => Times::InOrder,
            70..85 => Times::Late,
            85..92 => Times::Anywhere,
            _ if self.acked.is_empty() => Times::InOrder,
            _ => Times::Taken,
        };
        for _ in 0..self.random.between(1, 8) {
            if kind == Times::Taken {
                let (series, t) = *self.random.pick(&self.acked);
                if tenant_of(series) == tenant {
                    self.add(&mut part, series, t);
                }
                continue;
            }
            let series = self.some_series(tenant);
            for _ in 0..self.random.between(1, 4) {
                let t = self.time(kind, now_ms);
                self.add(&mut part, series, t);
            }
        }
        if self.random.permille(100) {
            let family = self.random.below(FAMILIES) as u32;
            part.families.push((family, self.random.below(5) as u32));
        }
        self.add_deltas(&mut part, now_ms);
        part
    }

    /// Adds deltas to a part. All clients add to the same few sums, with timestamps that are current, late, in the
    /// future, or used by other clients too.
    fn add_deltas(&mut self, part: &mut Part, now_ms: i64) {
        let Some(random) = &mut self.deltas else { return };
        for sum in SUMS.filter(|sum| tenant_of(*sum) == part.tenant) {
            if random.permille(700) {
                continue;
            }
            let both = [sum, hidden_of(sum)];
            let named = match both.map(|series| self.ids.get(&series)) {
                [Some(sum), Some(hidden)] if random.permille(600) => [*sum, *hidden].map(Named::Id),
                _ => both.map(|series| {
                    part.series.push(series);
                    Named::Labels(part.series.len() - 1)
                }),
            };
            for _ in 0..random.between(1, 3) {
                let near_ms = now_ms + (500 - random.below(5_000) as i64) * self.pace;
                let t = *random.pick(&[now_ms, near_ms, now_ms / 1_000 * 1_000]);
                part.deltas.push((named, t, random.between(1, 3) as u32));
            }
        }
    }

    fn add(&mut self, part: &mut Part, series: Series, t: i64) {
        let by_id = self.ids.get(&series).copied();
        let named = match by_id.filter(|_| self.random.permille(600)) {
            Some(id) => Named::Id(id),
            None => {
                let there = part.series.iter().position(|s| *s == series);
                Named::Labels(there.unwrap_or_else(|| {
                    part.series.push(series);
                    part.series.len() - 1
                }))
            }
        };
        let value = self.value(series);
        part.samples.push((named, t, value));
        if self.random.permille(60) {
            self.exemplars += 1;
            // Put the client's number in the low four bits, so that clients use different exemplar numbers.
            let number = self.exemplars * 16 + self.client as u32 % 16;
            part.exemplars.push((named, t, number));
        }
    }

    /// Picks a series of the tenant. It is usually an existing series, and now and then a new one.
    fn some_series(&mut self, tenant: usize) -> Series {
        let tenants = TENANTS.len() as u32;
        let number = if self.random.permille(60) {
            // The client's number selects one of four separate ranges, from which the client takes its new series.
            // Reads are not limited to that range, so clients still read each other's series.
            self.new_series += 1;
            let first = 100 + self.client as u32 % 4 * 900;
            first + self.new_series % 900
        } else {
            self.random.below(u64::from(self.series)) as u32
        };
        (number / tenants * tenants + tenant as u32) % MAX_SERIES
    }

    fn time(&mut self, kind: Times, now_ms: i64) -> i64 {
        match kind {
            Times::InOrder => {
                // Choose a timestamp that is later than all previous ones, but never far ahead of the clock.
                self.newest_ms = now_ms.max(self.newest_ms + 1);
                self.newest_ms
            }
            Times::Late => now_ms - self.within(5_000),
            _ => match self.random.below(10) {
                0..6 => now_ms - self.within(100_000),
                6..8 => now_ms / 1_000 * 1_000,
                _ => now_ms + self.within(400_000),
            },
        }
    }

    /// Returns a random duration on the nodes' clocks that corresponds to at most `ms` milliseconds of virtual time.
    fn within(&mut self, ms: u64) -> i64 {
        self.random.below(ms) as i64 * self.pace
    }

    /// Returns a random value for `series`. Every fifth series holds histograms, with a float among them now and then.
    fn value(&mut self, series: Series) -> Value {
        if series % 5 == 3 && !self.random.permille(50) {
            let seed = match self.random.below(10) {
                0 => 0,
                1 => self.random.bits(),
                _ => (self.random.below(100_000) as f64 / 8.0).to_bits(),
            };
            return Value::Histogram(if seed == STALE_NAN_BITS { 0 } else { seed });
        }
        Value::Float(match self.random.below(10) {
            0 => STALE_NAN_BITS,
            1 => 0x7ff8_0000_0000_0000 | self.random.below(1 << 20),
            2 => (-0.0f64).to_bits(),
            3 => self.random.bits(),
            4..7 => (self.random.below(100_000) as f64 / 100.0).to_bits(),
            _ => (self.random.below(1_000) as f64).to_bits(),
        })
    }
}
