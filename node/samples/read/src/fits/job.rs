//! Serves one request for fits: validates the cached fits, and computes the missing fits in batches.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Instant;

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_query::source::FitRequest;
use quorate_query::steps::Reach;
use quorate_query::value::EvalError;
use quorate_series::Labels;
use quorate_statistics::fit::Fit;
use quorate_statistics::history::{DAY, HISTORY, HOUR, POINT_MS};

use super::batch::Splitter;
use super::history::{self, Histories, Stored};
use super::store::{Block, Doubted, Entry, Key, bytes_of};
use super::{FitCache, PERIOD_POINTS, Requester, is_timeout, refusal};

/// The approximate number of stored samples that one batch reads. Reading them takes some tens of milliseconds.
const BATCH_SAMPLES: u64 = 3_000_000;
/// The maximum number of values in the histories of one batch, which then take 8 MiB. A batch exceeds it only if its
/// series can't be split.
const BATCH_VALUES: usize = 1 << 20;
/// If a query spans more periods than this, its fits are cached only if they take at most `1 / MAX_QUERY_PARTS` of the
/// cache. Caching them is still useful, because the query cache can't keep steps whose history reaches the end of the
/// retention.
const MAX_QUERY_PERIODS: usize = 2;
const MAX_QUERY_PARTS: u64 = 8;
/// A rule begins to fit the next period this long after that period's history has ended. The delay lets late samples
/// arrive.
const AHEAD_FROM_MS: i64 = 3 * 60_000;
/// The time over which a rule spreads the fits for the next period. They are done some minutes before they are needed.
const AHEAD_OVER_MS: i64 = 37 * 60_000;
/// If the retention cuts into a history, the history's length is rounded down to a multiple of this number of points.
/// So if the retention is a whole number of days, a fit that is made ahead of time has the same history as a fit that
/// is made at any time during its period.
const SHORTENING: i64 = DAY as i64 / 2;

/// The fits of a request for one period.
pub(super) struct Period {
    key: Key,
    pub(super) first_asked_ms: i64,
    blocks: Vec<(Arc<Block>, Doubted)>,
    /// For each series: `None` if it wasn't fitted yet, `Some(None)` if it has too little history, and otherwise its
    /// fit.
    pub(super) fits: Vec<Option<Option<Arc<Fit>>>>,
}

impl Period {
    pub(super) fn known(&self) -> usize {
        self.fits.iter().flatten().count()
    }
}

/// The work on one request.
pub(super) struct Job<'a> {
    cache: &'a FitCache,
    stored: &'a dyn Stored,
    requester: Requester<'a>,
    request: &'a FitRequest<'a>,
    text: Arc<str>,
    shards: Vec<u32>,
    reach: Reach,
    /// The first point whose samples are all still within the retention.
    retained: i64,
    is_cached: bool,
}

impl<'a> Job<'a> {
    pub(super) fn new(
        cache: &'a FitCache,
        stored: &'a dyn Stored,
        requester: Requester<'a>,
        request: &'a FitRequest<'a>,
    ) -> Result<Job<'a>, EvalError> {
        let shards = stored.shards(request.expr);
        let reach = history::reach(request.expr, request.options.lookback_ms);
        let from_start: Vec<(u32, u64)> = shards.iter().map(|shard| (*shard, 0)).collect();
        let cuts = stored
            .changes(&from_start, (1, 0))?
            .into_iter()
            .map(|changed| changed.cut_ms);
        let oldest_ms = cuts.max().unwrap_or(i64::MIN).saturating_sub(reach.oldest_ms);
        Ok(Job {
            cache,
            stored,
            requester,
            request,
            text: request.expr.to_string().into(),
            shards,
            reach,
            retained: oldest_ms.div_euclid(POINT_MS) + 1,
            is_cached: requester.is_rule
                || request.ends.len() <= MAX_QUERY_PERIODS
                || bytes_of(request.series).saturating_mul(request.ends.len() as u64)
                    <= cache.max_bytes / MAX_QUERY_PARTS,
        })
    }

    fn key(&self, end: i64) -> Key {
        let available = end.saturating_sub(self.retained).clamp(0, HISTORY as i64);
        Key {
            tenant: self.requester.tenant.clone(),
            expr: self.text.clone(),
            model: self.request.model,
            lookback_ms: self.request.options.lookback_ms,
            ring_epoch: self.requester.ring_epoch,
            first: end - available / SHORTENING * SHORTENING,
            end,
        }
    }

    pub(super) fn after_share_of_time(&self, share: f64) -> Instant {
        let now = Instant::now();
        now + self
            .requester
            .deadline
            .saturating_duration_since(now)
            .mul_f64(share)
    }

    /// Reserves room in the cache for a rule's fits, and for the fits of the `next` period. This is called before any
    /// work is done, and fails if there is no room.
    pub(super) fn pin(&self, next: i64) -> Result<(), EvalError> {
        let ends = self.request.ends;
        let keys: Vec<Key> = ends.iter().chain([&next]).map(|end| self.key(*end)).collect();
        let bytes = bytes_of(self.request.series);
        let has_room = self.cache.change(|store| {
            store.unpin(&self.key(ends[0] - PERIOD_POINTS));
            // The retention may have shortened these histories since they were pinned, so unpin the keys with the
            // longer history.
            for key in &keys {
                store.unpin(&Key {
                    first: key.first - SHORTENING,
                    ..key.clone()
                });
            }
            store.pin(&keys, bytes, Instant::now())
        });
        has_room
            .then_some(())
            .ok_or_else(|| self.no_room(bytes * keys.len() as u64))
    }

    fn no_room(&self, bytes: u64) -> EvalError {
        refusal(ApiError::new(
            ErrorCode::QueryLimit,
            format!(
                "the fits of {} series need {bytes} bytes, for which this tenant has no room in \
             read.fit_cache_bytes={}; raise that limit, or watch fewer series",
                self.request.series.len(),
                self.cache.max_bytes
            ),
        ))
    }

    pub(super) fn out_of_time(&self, known: usize, periods: &[Period]) -> ApiError {
        let advice = if periods.iter().any(|period| !period.blocks.is_empty()) {
            "the next evaluations continue with the others, if read.fit_cache_bytes has room for them, so a rule \
             needs an interval well below two hours"
        } else {
            "ask for fewer series or a shorter range, or store the argument with a recording rule"
        };
        ApiError::new(
            ErrorCode::QueryLimit,
            format!(
                "only {known} of {} series were fitted to their history in the time that read.timeout or the rule's \
             interval allows; {advice}",
                self.request.series.len()
            ),
        )
    }

    /// Loads a period's cached fits that are still valid. Fits that can't be checked before `until` stay cached, but
    /// are not used.
    pub(super) fn load(&self, end: i64, until: Instant) -> Result<Period, EvalError> {
        let mut period = Period {
            key: self.key(end),
            first_asked_ms: self.request.last_ms,
            blocks: Vec::new(),
            fits: vec![None; self.request.series.len()],
        };
        let entry = self
            .is_cached
            .then(|| self.cache.store.lock().get(&period.key))
            .flatten();
        let Some(entry) = entry.filter(|entry| entry.applied.iter().map(|(shard, _)| shard).eq(&self.shards))
        else {
            return Ok(period);
        };
        if !entry.blocks.is_empty() {
            period.first_asked_ms = entry.first_asked_ms;
        }
        let changed = self.changed(&entry, &period.key)?;
        for (block, mut doubted) in entry.blocks {
            doubted
                .iter_mut()
                .zip(changed)
                .for_each(|(is_doubted, is_changed)| *is_doubted |= is_changed);
            match self.differs(&block, period.key.first, &mut doubted, until) {
                Ok(true) => _ = self.cache.invalidated.inc_by(block.series.len() as u64),
                Err(error) if !is_timeout(&error) => return Err(error),
                _ => period.blocks.push((block, doubted)),
            }
        }
        let valid = period
            .blocks
            .iter()
            .filter(|(_, doubted)| !doubted.contains(&true));
        let cached = valid.flat_map(|(block, _)| block.series.iter().zip(&block.fits));
        let cached: HashMap<&Labels, &Option<Arc<Fit>>> = cached.collect();
        for (fit, labels) in period.fits.iter_mut().zip(self.request.series) {
            *fit = cached.get(labels).map(|fit| (*fit).clone());
        }
        self.keep(&period)?;
        Ok(period)
    }

    /// The hours of an entry's history whose values may have changed.
    fn changed(&self, entry: &Entry, key: &Key) -> Result<Doubted, EvalError> {
        let Reach { oldest_ms, newest_ms } = self.reach;
        let window_ms = (
            key.first.saturating_mul(POINT_MS).saturating_add(oldest_ms),
            ((key.end - 1) * POINT_MS).saturating_add(newest_ms),
        );
        let hour_of = |time_ms: i64| {
            let point = time_ms.div_euclid(POINT_MS).clamp(key.first, key.end - 1);
            (point - key.first) as usize / HOUR
        };
        let mut changed_hours = [false; HISTORY / HOUR];
        if key.first == key.end {
            return Ok(changed_hours);
        }
        for ((_, applied), mut changed) in entry
            .applied
            .iter()
            .zip(self.stored.changes(&entry.applied, window_ms)?)
        {
            // A replica that is behind can't tell what has changed, so the whole window counts as changed.
            if changed.applied < *applied {
                changed.stretches = vec![window_ms];
            }
            for (first_ms, last_ms) in changed.stretches {
                let touched =
                    hour_of(first_ms.saturating_sub(newest_ms))..=hour_of(last_ms.saturating_sub(oldest_ms));
                changed_hours[touched].fill(true);
            }
        }
        Ok(changed_hours)
    }

    /// Reads the hours of a block that may have changed (`doubted`) again, and compares them with their digests. Clears
    /// the flag of each unchanged hour, and stops at `until`. Returns whether the values of any hour have changed.
    fn differs(
        &self,
        block: &Block,
        first_point: i64,
        doubted: &mut Doubted,
        until: Instant,
    ) -> Result<bool, EvalError> {
        let point = |hour: usize| first_point + (hour * HOUR) as i64;
        while let Some(first) = doubted.iter().position(|is_doubted| *is_doubted)
            && Instant::now() < until
        {
            let run = first
                ..first
                    + doubted[first..]
                        .iter()
                        .take_while(|is_doubted| **is_doubted)
                        .count();
            let points = point(run.start)..point(run.end);
            let read = Histories::read(self.stored, self.request, &block.series, points.clone())?;
            if read.digests(0..block.series.len(), points) != block.digests[run.clone()] {
                return Ok(true);
            }
            doubted[run].fill(false);
        }
        Ok(false)
    }

    /// Caches the fits of a period, unless a shard was missing from their histories. Fails if they belong to a rule and
    /// the cache has no room for them.
    fn keep(&self, period: &Period) -> Result<(), EvalError> {
        let Some(applied) = self.stored.applied(&self.shards) else {
            return Ok(());
        };
        let blocks = period.blocks.clone();
        let is_rule = self.requester.is_rule;
        let bytes = blocks.iter().map(|(block, _)| block.bytes).sum();
        let entry = Entry {
            applied,
            blocks,
            first_asked_ms: period.first_asked_ms,
        };
        if !self
            .cache
            .change(|store| store.put(&period.key, entry, bytes, is_rule, Instant::now()))
            && is_rule
        {
            Err(self.no_room(bytes))
        } else {
            Ok(())
        }
    }

    /// Fits the period whose history ends at the point `end` ahead of time. The work is spread over time, so this
    /// computes only the share that is due by now.
    pub(super) fn fit_ahead(&self, end: i64) -> Result<(), EvalError> {
        let since_ms = self.request.last_ms - end * POINT_MS - AHEAD_FROM_MS;
        if since_ms <= 0 {
            return Ok(());
        }
        let until = self.after_share_of_time(0.25);
        let share = (since_ms as f64 / AHEAD_OVER_MS as f64).min(1.0);
        self.fit(&mut [self.load(end, until)?], share, until)
    }

    /// Fits missing series in batches, until the fraction `share` of all series is fitted or `until` has passed.
    pub(super) fn fit(&self, periods: &mut [Period], share: f64, until: Instant) -> Result<(), EvalError> {
        let series = self.request.series;
        let is_missing = |number: &usize| periods.iter().any(|period| period.fits[*number].is_none());
        let missing: Vec<usize> = (0..series.len()).filter(is_missing).collect();
        let mut due = share * series.len() as f64 - (series.len() - missing.len()) as f64;
        // If a block still has doubted hours, the time ran out while it was being checked, so there is no time to fit
        // either.
        let mut blocks = periods.iter().flat_map(|period| &period.blocks);
        if due <= 0.0 || blocks.any(|(_, doubted)| doubted.contains(&true)) {
            return Ok(());
        }
        let splitter = Splitter::new(self.request.expr, missing.iter().map(|number| &series[*number]));
        let mut groups = splitter
            .groups(series, missing.into_iter())
            .into_iter()
            .peekable();
        // A group is fitted as soon as the number of fits that are due reaches the fraction `turn` of the group's size.
        // The fraction differs between rules, so that many rules with a single group each don't all fit at the same
        // time.
        let turn =
            BuildHasherDefault::<DefaultHasher>::default().hash_one(&self.text) as f64 / u64::MAX as f64;
        let points = (periods[periods.len() - 1].key.end - periods[0].key.end) as usize + HISTORY;
        let mut size = 1;
        while Instant::now() < until {
            let mut batch: Vec<usize> = Vec::new();
            let names = |number: usize| splitter.names_of(&series[number]);
            while let Some(group) = groups.next_if(|group| {
                let is_alike = batch.first().is_none_or(|first| names(*first) == names(group[0]));
                batch.len() < size && is_alike && group.len() as f64 * turn <= due
            }) {
                due -= group.len() as f64;
                batch.extend(group);
            }
            if batch.is_empty() {
                break;
            }
            batch.sort_unstable();
            let samples = self.fit_batch(&batch, periods)?;
            let affordable = (BATCH_SAMPLES * batch.len() as u64 / samples.max(1)) as usize;
            size = affordable.min(4 * batch.len()).min(BATCH_VALUES / points).max(1);
        }
        Ok(())
    }

    /// Fits the series with the numbers in `batch` for the periods that lack them. Returns how many samples were read.
    fn fit_batch(&self, batch: &[usize], periods: &mut [Period]) -> Result<u64, EvalError> {
        let series: Vec<Labels> = batch
            .iter()
            .map(|number| self.request.series[*number].clone())
            .collect();
        let lacks = |period: &&mut Period| batch.iter().any(|number| period.fits[*number].is_none());
        let periods: Vec<&mut Period> = periods.iter_mut().filter(lacks).collect();
        let end = periods[periods.len() - 1].key.end;
        let points = periods.iter().map(|period| period.key.first).fold(end, i64::min)..end;
        let read = Histories::read(self.stored, self.request, &series, points)?;
        for period in periods {
            let history = period.key.first..period.key.end;
            let missing: Vec<usize> = (0..batch.len())
                .filter(|at| period.fits[batch[*at]].is_none())
                .collect();
            let mut fits = Vec::with_capacity(missing.len());
            for at in &missing {
                if let Some(abort) = (self.request.options.abort)() {
                    return Err(EvalError::Aborted(abort));
                }
                let fit =
                    Fit::new(self.request.model, read.of(*at, history.clone()), history.end).map(Arc::new);
                period.fits[batch[*at]] = Some(fit.clone());
                fits.push(fit);
            }
            self.cache.fitted.inc_by(fits.len() as u64);
            if self.is_cached {
                let series = Vec::from_iter(missing.iter().map(|at| series[*at].clone()));
                let block = Block {
                    bytes: bytes_of(&series),
                    series,
                    fits,
                    digests: read.digests(missing.into_iter(), history),
                };
                period.blocks.push((Arc::new(block), [false; HISTORY / HOUR]));
                self.keep(period)?;
            }
        }
        Ok(read.samples_read)
    }
}
