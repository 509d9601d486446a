//! A reference model of what a shard must hold and return at every index of its log. It is written as plainly as
//! possible.

mod cuts;
mod deltas;
mod lives;

use std::collections::{BTreeMap, BTreeSet};

use quorate_storage::entry::UNREGISTERED;
use quorate_storage::{ACTIVITY_SPAN_MS, Limits, PartOutcome, RejectReason};

use crate::content::{Content, Erasure, Named, Order, Part};
use crate::extras::{Exemplar, Extras, Kept};
use crate::series::{Series, TENANTS, sum_of, tenant_of};
use crate::value::Value;
use cuts::Cut;
use lives::SinceEnding;

/// The outcome of a written part, without its error messages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expected {
    stored: u64,
    duplicates: u64,
    rejected: BTreeMap<RejectReason, u64>,
    new_ids: Vec<u64>,
    unknown_ids: BTreeSet<u64>,
}

impl Expected {
    fn count(&mut self, is_new: Result<bool, RejectReason>) {
        match is_new {
            Ok(true) => self.stored += 1,
            Ok(false) => self.duplicates += 1,
            Err(reason) => *self.rejected.entry(reason).or_default() += 1,
        }
    }

    /// Whether every sample is stored, by this part or an earlier one.
    pub fn is_stored(&self) -> bool {
        self.rejected.is_empty() && self.unknown_ids.is_empty()
    }

    /// The id of each series that came with labels.
    pub fn new_ids(&self) -> &[u64] {
        &self.new_ids
    }

    /// Returns the series ids that the part used and the shard reported as unknown, so that the client has to resend
    /// the labels.
    pub fn unknown_ids(&self) -> &BTreeSet<u64> {
        &self.unknown_ids
    }
}

impl From<&PartOutcome> for Expected {
    fn from(outcome: &PartOutcome) -> Self {
        let rejected = outcome.rejections.iter().map(|r| (r.reason, r.samples));
        Self {
            stored: outcome.stored,
            duplicates: outcome.duplicates,
            rejected: rejected.collect(),
            new_ids: outcome.new_ids.clone(),
            unknown_ids: outcome.unknown_ids.iter().copied().collect(),
        }
    }
}

/// The samples of each series in time order, as a read returns them. Series without samples are left out.
pub type Samples = BTreeMap<Series, Vec<(i64, Value)>>;

/// The state of a series while it is registered.
struct Live {
    id: u64,
    /// The oldest and the newest timestamp that the series has had since all its samples were last deleted.
    ends_ms: Option<(i64, i64)>,
    /// The last activity span in which the series was registered or got a sample.
    last_span: i64,
}

/// A stored sample. It was stored at the log index that is part of its key in `History::samples`, and deleted at the
/// index `until`.
struct Stored {
    value: Value,
    until: u64,
}

#[derive(Default)]
struct History {
    live: Option<Live>,
    /// The oldest and the newest timestamp of each ended series that had these labels.
    ended_ms: Vec<(i64, i64)>,
    /// The samples, keyed by timestamp and by the log index that stored them.
    samples: BTreeMap<(i64, u64), Stored>,
}

/// A tenant's quota.
#[derive(Clone, Copy)]
struct Share {
    granted: u64,
    returned: u64,
    /// Whether the quota only covers the series that already existed, because the tenant was never granted more than
    /// that. Such a quota admits no new series.
    is_inherited: bool,
}

impl Share {
    fn of(granted: u64, is_inherited: bool) -> Self {
        Self {
            granted,
            returned: 0,
            is_inherited,
        }
    }

    fn max(self) -> u64 {
        if self.is_inherited {
            0
        } else {
            self.granted - self.returned
        }
    }
}

struct Tenant {
    own: Cut,
    quota: Option<Share>,
    /// Samples before this time are neither read nor accepted.
    cut_ms: i64,
    /// Each value that `cut_ms` has had, with the log index from which it applies.
    cuts: Vec<(u64, i64)>,
}

/// The state of the shard after each log index that has been applied so far.
pub struct Model {
    limits: Limits,
    /// Whether an entry has set the limits.
    has_limits: bool,
    now_ms: i64,
    cut: Cut,
    since: SinceEnding,
    /// How many series have ended.
    ended: u64,
    /// Whether the part that is being applied is a backfill.
    is_backfill: bool,
    tenants: Vec<Tenant>,
    series: BTreeMap<Series, History>,
    /// Series by id; the first id is 1.
    ids: Vec<Series>,
    /// The log index at which a series ended or was retired, by series id.
    retired: BTreeMap<u64, u64>,
    deletions: Vec<(u64, Erasure)>,
    /// How often a limit kept a series from being registered.
    refused: u64,
    /// Exemplars and metadata after each index that changed them.
    extras: Vec<(u64, Kept)>,
}

impl Default for Model {
    fn default() -> Self {
        let tenant = |_| Tenant {
            own: Cut::new(None),
            quota: None,
            cut_ms: i64::MIN,
            cuts: Vec::new(),
        };
        Self {
            limits: Limits::default(),
            has_limits: false,
            now_ms: i64::MIN,
            cut: Cut::new(Some(Limits::default().retention_ms)),
            since: SinceEnding::default(),
            ended: 0,
            is_backfill: false,
            tenants: (0..TENANTS.len()).map(tenant).collect(),
            series: BTreeMap::new(),
            ids: Vec::new(),
            retired: BTreeMap::new(),
            deletions: Vec::new(),
            refused: 0,
            extras: Vec::new(),
        }
    }
}

impl Model {
    /// Applies an entry and returns the outcome that it must have.
    pub fn apply(&mut self, index: u64, content: &Content) -> Vec<Expected> {
        self.advance(index, content.now_ms);
        match &content.order {
            Order::Write(parts) => return parts.iter().map(|part| self.part(index, part)).collect(),
            Order::Limits(limits) => {
                if limits.quota_epoch != self.limits.quota_epoch {
                    self.tenants.iter_mut().for_each(|tenant| tenant.quota = None);
                }
                let active_series = limits.active_series || self.limits.active_series;
                self.limits = Limits {
                    active_series,
                    ..*limits
                };
                self.change_extras(index, |kept| kept.trim(limits.max_exemplars_per_shard));
                if !std::mem::replace(&mut self.has_limits, true) {
                    self.forget_default_retention();
                }
                self.change_cuts(index, &self.own_retentions());
            }
            Order::Retentions(own) => {
                let own: Vec<_> = (0..TENANTS.len())
                    .map(|tenant| own.get(&tenant).copied())
                    .collect();
                self.change_cuts(index, &own);
            }
            Order::Quota(tenant, quota) if self.is_epoch(quota.epoch) => {
                // A tenant's first quota covers at least its existing series. Within an epoch, a grant only grows.
                let first = Share::of(self.registered()[*tenant], false);
                let share = self.tenants[*tenant].quota.get_or_insert(first);
                share.is_inherited &= quota.series <= share.granted;
                share.granted = share.granted.max(quota.series);
            }
            Order::Return(tenant, epoch) if self.is_epoch(*epoch) => {
                let active = self.registered()[*tenant];
                let share = self.tenants[*tenant].quota.get_or_insert(Share::of(active, true));
                share.returned = share.returned.max(share.granted.saturating_sub(active));
            }
            Order::Quota(..) | Order::Return(..) | Order::Records(_) => {}
            Order::Delete(erasure) => self.delete(index, erasure),
        }
        self.advance(index, content.now_ms);
        Vec::new()
    }

    fn is_epoch(&self, epoch: u64) -> bool {
        epoch > 0 && epoch == self.limits.quota_epoch
    }

    fn advance(&mut self, index: u64, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
        self.advance_cuts(index);
        self.retire_expired(index);
        self.end_inactive(index);
    }

    fn part(&mut self, index: u64, part: &Part) -> Expected {
        let mut expected = Expected::default();
        self.is_backfill = part.backfill;
        for ordinal in 0..part.series.len() {
            expected.new_ids.push(self.register(part, ordinal));
        }
        // Within a part, floats count as sent before histograms.
        let of_kind = |histograms: bool| {
            let samples = part.samples.iter();
            samples.filter(move |(_, _, value)| value.is_histogram() == histograms)
        };
        for (named, t, value) in of_kind(false).chain(of_kind(true)) {
            if let Some(series) = self.series_of(part, *named, *t, &mut expected) {
                // Don't pass a float to `note_written` if it is appended after the series' newest sample in the same
                // activity span, because such a float doesn't affect when series end.
                let follows = self
                    .newest_ms(series)
                    .is_some_and(|ms| ms < *t && span_of(ms) == span_of(*t));
                let is_new = self.sample(index, series, *t, *value);
                if is_new == Ok(true) && (value.is_histogram() || !follows) {
                    self.note_written(span_of(*t));
                }
                expected.count(is_new);
            }
        }
        self.part_deltas(index, part, &mut expected);
        self.part_extras(index, part, &mut expected);
        expected
    }

    /// Returns the series that a sample is for. Returns `None` if the series is unknown, was refused by a limit or must
    /// be registered again, and records that reason in `expected`.
    fn series_of(&self, part: &Part, named: Named, t: i64, expected: &mut Expected) -> Option<Series> {
        match self.id_of(part, named, expected)? {
            UNREGISTERED if self.is_full() => expected.count(Err(RejectReason::SeriesLimit)),
            UNREGISTERED => expected.count(Err(RejectReason::TenantSeriesLimit)),
            id => {
                let series = self.ids[id as usize - 1];
                let live = self.series[&series].live.as_ref();
                if !self.counts(span_of(t)) || live.is_some_and(|live| self.counts(live.last_span)) {
                    return Some(series);
                }
                // The series is inactive, and this sample would make it active again. Report its id as unknown, so that
                // the client resends the labels and the series limits are checked.
                expected.unknown_ids.insert(id);
            }
        }
        None
    }

    /// Returns the newest timestamp of the series that is now registered with these labels.
    fn newest_ms(&self, series: Series) -> Option<i64> {
        let (_, newest_ms) = self.series.get(&series)?.live.as_ref()?.ends_ms?;
        Some(newest_ms)
    }

    /// Returns the series id that `named` stands for, which may be `UNREGISTERED`. If the tenant has no series with
    /// that id, records it as unknown and returns `None`.
    fn id_of(&self, part: &Part, named: Named, expected: &mut Expected) -> Option<u64> {
        let id = match named {
            Named::Labels(ordinal) => return Some(expected.new_ids[ordinal]),
            Named::Id(id) => id,
        };
        let series = self.ids.get((id as usize).wrapping_sub(1));
        let known = series.is_some_and(|series| {
            let live = self.series.get(series).and_then(|history| history.live.as_ref());
            tenant_of(*series) == part.tenant && live.is_some_and(|live| live.id == id)
        });
        if !known {
            expected.unknown_ids.insert(id);
        }
        known.then_some(id)
    }

    fn part_extras(&mut self, index: u64, part: &Part, expected: &mut Expected) {
        if part.exemplars.is_empty() && part.families.is_empty() {
            return;
        }
        let ahead_ms = self.now_ms.saturating_add_unsigned(self.limits.max_ahead_ms);
        let time = self.tenants[part.tenant].cut_ms..=ahead_ms;
        let mut taken = Vec::new();
        for (named, t, number) in &part.exemplars {
            let id = self
                .id_of(part, *named, expected)
                .filter(|id| *id != UNREGISTERED);
            if let Some(id) = id.filter(|_| time.contains(t)) {
                let series = self.ids[id as usize - 1];
                let t = *t;
                let number = *number;
                taken.push(Exemplar {
                    id,
                    series,
                    t,
                    number,
                });
            }
        }
        let limits = self.limits;
        self.change_extras(index, |kept| {
            for exemplar in taken {
                kept.push(part.tenant, exemplar, limits.max_exemplars_per_shard);
            }
            for (family, revision) in &part.families {
                // A backfill doesn't replace the metadata of a known family.
                if !(part.backfill && kept.has_family(part.tenant, *family)) {
                    kept.describe(part.tenant, *family, *revision, limits.max_metadata_per_shard);
                }
            }
        });
    }

    fn change_extras(&mut self, index: u64, change: impl FnOnce(&mut Kept)) {
        let mut kept = self
            .extras
            .last()
            .map(|(_, kept)| kept.clone())
            .unwrap_or_default();
        change(&mut kept);
        self.extras.push((index, kept));
    }

    /// Stores a sample. Returns whether it is new, or why it is rejected.
    fn sample(&mut self, index: u64, series: Series, t: i64, value: Value) -> Result<bool, RejectReason> {
        if t < self.tenants[tenant_of(series)].cut_ms {
            return Err(RejectReason::TooOld);
        }
        let history = self.series.entry(series).or_default();
        let there = history.samples.range((t, 0)..=(t, u64::MAX)).next_back();
        match there.filter(|(_, stored)| stored.until == u64::MAX) {
            Some((_, there)) if there.value == value => return Ok(false),
            Some(_) => return Err(RejectReason::DuplicateTimestamp),
            None => {}
        }
        let Some(live) = &mut history.live else {
            return Err(RejectReason::SeriesLimit);
        };
        let newest_ms = live.ends_ms.map_or(i64::MIN, |(_, newest_ms)| newest_ms);
        if !self.is_backfill && t < newest_ms.saturating_sub_unsigned(self.limits.ooo_window_ms) {
            return Err(RejectReason::OutOfOrder);
        }
        if t > self.now_ms.saturating_add_unsigned(self.limits.max_ahead_ms) {
            return Err(RejectReason::TooFarAhead);
        }
        let (oldest_ms, newest_ms) = live.ends_ms.unwrap_or((t, t));
        live.ends_ms = Some((oldest_ms.min(t), newest_ms.max(t)));
        live.last_span = live.last_span.max(span_of(t));
        let until = u64::MAX;
        history.samples.insert((t, index), Stored { value, until });
        Ok(true)
    }

    fn delete(&mut self, index: u64, erasure: &Erasure) {
        let start_ms = erasure.start_ms;
        let end_ms = erasure.end_ms;
        if start_ms > end_ms {
            return;
        }
        let cut_ms = self.gone_ms(erasure.selector.tenant);
        let now_ms = self.now_ms;
        let takes_all = |(oldest_ms, newest_ms): (i64, i64)| {
            start_ms <= cut_ms.max(oldest_ms) && (start_ms..=end_ms).contains(&newest_ms)
        };
        let mut meant = BTreeSet::new();
        for (_, history) in self
            .series
            .iter_mut()
            .filter(|(series, _)| erasure.selector.takes(**series))
        {
            for (_, stored) in history.samples.range_mut((start_ms, 0)..=(end_ms, u64::MAX)) {
                stored.until = stored.until.min(index);
            }
            history.ended_ms.retain(|ends_ms| !takes_all(*ends_ms));
            let Some(live) = &mut history.live else {
                continue;
            };
            meant.insert(live.id);
            // Remove the series itself if the deletion covers all its samples. A series without samples is removed if
            // the deletion covers the whole time from the retention cut until now.
            if self.limits.active_series && takes_all(live.ends_ms.unwrap_or((cut_ms, now_ms))) {
                self.retired.insert(live.id, index);
                history.live = None;
            } else {
                live.ends_ms.take_if(|ends_ms| takes_all(*ends_ms));
            }
        }
        self.change_extras(index, |kept| {
            kept.remove(erasure.selector.tenant, |exemplar| {
                meant.contains(&exemplar.id) && (start_ms..=end_ms).contains(&exemplar.t)
            });
        });
        self.deletions.push((index, erasure.clone()));
    }

    /// Returns a tenant's retention cut as it was after the entry at `index` was applied.
    fn cut_at(&self, tenant: usize, index: u64) -> i64 {
        let cuts = &self.tenants[tenant].cuts;
        let after = cuts.partition_point(|(from, _)| *from <= index);
        after.checked_sub(1).map_or(i64::MIN, |at| cuts[at].1)
    }

    /// Returns the samples that a read of these series must return after `index`. The time window includes both ends.
    pub fn read(
        &self,
        index: Option<u64>,
        wanted: impl Fn(Series) -> bool,
        start_ms: i64,
        end_ms: i64,
    ) -> Samples {
        let Some(index) = index else {
            return Samples::new();
        };
        let cuts: Vec<i64> = (0..TENANTS.len())
            .map(|tenant| self.cut_at(tenant, index))
            .collect();
        let mut all = Samples::new();
        for (series, history) in self.series.iter().filter(|(series, _)| wanted(**series)) {
            let start_ms = start_ms.max(cuts[tenant_of(*series)]);
            if start_ms > end_ms || sum_of(*series).is_some() {
                continue;
            }
            let window = history.samples.range((start_ms, 0)..=(end_ms, u64::MAX));
            let samples: Vec<(i64, Value)> = window
                .filter(|((_, from), stored)| (*from..stored.until).contains(&index))
                .map(|((t, _), stored)| (*t, stored.value))
                .collect();
            if !samples.is_empty() {
                all.insert(*series, samples);
            }
        }
        all
    }

    /// The exemplars and the metadata that a replica must have after `index`.
    pub fn extras(&self, index: Option<u64>) -> Extras {
        let Some(index) = index else {
            return Extras::default();
        };
        let after = self.extras.partition_point(|(from, _)| *from <= index);
        let Some((_, kept)) = after.checked_sub(1).map(|at| &self.extras[at]) else {
            return Extras::default();
        };
        kept.read(|tenant, exemplar| {
            let retired = self.retired.get(&exemplar.id).is_some_and(|at| *at <= index);
            !retired && exemplar.t >= self.cut_at(tenant, index)
        })
    }

    /// Returns the name of the violated rule, for a read after `index` that returned this sample although it shouldn't
    /// have.
    pub fn why_not(&self, index: Option<u64>, series: Series, t: i64, value: Value) -> &'static str {
        let index = index.unwrap_or(0);
        let history = self.series.get(&series).map(|history| &history.samples);
        let stored = history.into_iter().flat_map(|all| all.range((t, 0)..=(t, index)));
        let mut same = stored.filter(|(_, stored)| stored.value == value);
        match same.next_back() {
            Some((_, stored)) if stored.until <= index => "undeleted",
            Some(_) if t < self.cut_at(tenant_of(series), index) => "unexpired",
            _ => "invented",
        }
    }

    /// Returns the current retention cut of a series.
    pub fn cut_ms(&self, series: Series) -> i64 {
        self.tenants[tenant_of(series)].cut_ms
    }

    /// Whether the sample was deleted at an index above `after`, up to and including `upto`.
    pub fn deleted_between(&self, series: Series, t: i64, after: u64, upto: u64) -> bool {
        let later = self
            .deletions
            .iter()
            .rev()
            .take_while(|(index, _)| *index > after);
        later
            .filter(|(index, _)| *index <= upto)
            .any(|(_, erasure)| erasure.takes(series, t))
    }

    /// How often a limit kept a series from being registered.
    pub fn refused(&self) -> u64 {
        self.refused
    }

    /// How many series were retired.
    pub fn retired(&self) -> u64 {
        self.retired.len() as u64 - self.ended
    }

    /// How many series ended.
    pub fn ended(&self) -> u64 {
        self.ended
    }

    /// How many deletions there were.
    pub fn deletions(&self) -> u64 {
        self.deletions.len() as u64
    }
}

fn span_of(ms: i64) -> i64 {
    ms.div_euclid(ACTIVITY_SPAN_MS)
}
