//! Decides when each rule group is evaluated, and which groups are evaluated together, as a *bundle*. A *tick* is a
//! time for which a group's evaluation is scheduled.
//!
//! Enforces ALR-6.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_alerting::rules::{ActiveAlert, Language, RuleGroup, next_tick, offset_ms};
use quorate_api::RuleQueries;
use quorate_fault::mutant;

use crate::Ruler;
use crate::job::{Job, RuleOutcome, Version, Written};
use crate::plan::may_fit;
use crate::tenant::{GroupName, Tenant};

/// How far back missed ticks are still evaluated.
const MAX_BEHIND_MS: i64 = 30 * 60_000;
/// If a group is further behind than this, such as after a jump of the clock, only its newest tick is evaluated. The
/// older ticks are skipped even if they are within `MAX_BEHIND_MS`, because they would only delay the newest one.
const MAX_GAP_MS: i64 = 24 * 3_600_000;
/// The number of intervals by which slow evaluations may delay a group before it skips ticks. Each evaluation adds at
/// most one interval to that delay, so a single failover causes no skipping.
const MAX_LOST_INTERVALS: i64 = 3;
/// The shortest time between two attempts at a tick that the cluster couldn't evaluate.
const RETRY_MS: i64 = 250;
/// The maximum total duration of the groups in one bundle, judging by their last evaluations. A group that takes longer
/// than this is evaluated alone, so that it delays no other group.
const BUNDLE_US: u64 = 250_000;
/// A group whose last tick took longer than this counts as slow. A slow LogQL group needs an additional slot (see
/// `slots.rs`).
const SLOW_US: u64 = 1_000_000;

/// A rule group at the leader.
struct Scheduled {
    version: Arc<Version>,
    phase_ms: i64,
    next_tick_ms: i64,
    /// The series that each rule wrote last.
    written: Vec<Option<Written>>,
    is_busy: bool,
    /// When the group's last evaluation began.
    began_ms: i64,
    /// The accumulated time by which recent evaluations, including their reads and writes, have exceeded the interval.
    lost_ms: i64,
    /// When the tick is retried, if the cluster couldn't respond.
    retry_at_ms: Option<i64>,
    /// When the first attempt at this tick failed because the cluster couldn't respond.
    postponed_since_ms: Option<i64>,
    is_suspended: bool,
    /// Whether this leader has completed an evaluation of the group.
    has_counted: bool,
    /// Whether the group may fit baselines to the history of series. That is slow whenever the fits aren't cached,
    /// however fast the last tick was.
    may_fit: bool,
}

impl Scheduled {
    fn due_ms(&self) -> Option<i64> {
        (!self.is_busy && !self.is_suspended).then_some(self.retry_at_ms.unwrap_or(self.next_tick_ms))
    }

    /// Skips the ticks up to a time, and returns how many were skipped.
    fn skip_to(&mut self, time_ms: i64) -> u64 {
        let before_ms = self.next_tick_ms;
        let interval_ms = self.version.interval_ms;
        self.next_tick_ms = before_ms.max(next_tick(time_ms, interval_ms, self.phase_ms));
        ((self.next_tick_ms - before_ms) / interval_ms).unsigned_abs()
    }

    fn job(&self, tenant: &Tenant, queries: &dyn RuleQueries) -> Job {
        let name = &self.version.name;
        let mut before: Vec<Arc<[ActiveAlert]>> = vec![Arc::default(); self.written.len()];
        for ((_, at), alerts) in tenant.active.range((name.clone(), 0)..(name.clone(), u32::MAX)) {
            if let Some(before) = before.get_mut(*at as usize) {
                before.clone_from(alerts);
            }
        }
        let progress = tenant
            .progress
            .get(name)
            .filter(|progress| !progress.rules.is_empty());
        let last = progress.into_iter().flat_map(|progress| &progress.rules);
        let may_be_slow = progress.is_none() || last.map(|(_, took_us)| took_us).sum::<u64>() > SLOW_US;
        let rules = before.into_iter().zip(self.written.clone());
        let rules = rules.map(|(alerts, written)| RuleOutcome {
            error: String::new(),
            took: Duration::ZERO,
            alerts,
            changes: Vec::new(),
            deferred: Vec::new(),
            reservation: None,
            written,
        });
        Job {
            version: self.version.clone(),
            tick_ms: self.next_tick_ms,
            last_tick_ms: progress.map(|progress| progress.last_tick_ms),
            may_be_repeat: !self.has_counted || self.retry_at_ms.is_some(),
            may_be_slow,
            may_fit: self.may_fit,
            reads_archive: self.version.reads_archive(queries, self.next_tick_ms),
            rules: rules.collect(),
        }
    }
}

impl Drop for Scheduled {
    fn drop(&mut self) {
        self.version.is_obsolete.store(true, Ordering::Relaxed);
    }
}

/// The state that a new version of a rule group takes over from the previous version.
#[derive(Default)]
pub(crate) struct Carried {
    /// The series that each rule wrote last, if they are known.
    pub(crate) written: Vec<Option<Written>>,
    /// The tick that was being evaluated or was postponed. Some of its samples may be stored.
    pub(crate) begun_tick_ms: Option<i64>,
}

/// The rule groups of a tenant.
#[derive(Default)]
pub(crate) struct Schedule(BTreeMap<GroupName, Scheduled>);

impl Schedule {
    pub(crate) fn add(
        &mut self,
        ruler: &Ruler,
        (tenant_name, tenant): (&str, &Tenant),
        (name, group): (&GroupName, &RuleGroup),
        identities: Vec<Arc<str>>,
        carried: Carried,
    ) {
        let interval_ms = ruler.interval_ms(group).max(1);
        let phase_ms = offset_ms(
            &format!("{tenant_name}/{}/{}", name.namespace, name.group),
            interval_ms,
        );
        let last_ms = tenant.progress.get(name).map(|progress| progress.last_tick_ms);
        let version = Version {
            name: name.clone(),
            group: group.clone(),
            identities,
            problems: group.rules.iter().map(|_| Arc::default()).collect(),
            interval_ms,
            offset_ms: ruler.query_offset_ms(group),
            plan: OnceLock::new(),
            is_obsolete: AtomicBool::new(false),
        };
        let mut written = carried.written;
        written.resize(group.rules.len(), None);
        let due_ms = next_tick(last_ms.unwrap_or(ruler.clock.now_ms()), interval_ms, phase_ms);
        // Don't reuse the timestamp of a tick that has already begun: the shards would refuse the new samples and stale
        // markers as duplicates.
        let earliest_ms = carried.begun_tick_ms.map_or(due_ms, |tick_ms| tick_ms + 1);
        let scheduled = Scheduled {
            version: Arc::new(version),
            phase_ms,
            next_tick_ms: due_ms.max(earliest_ms),
            written,
            is_busy: false,
            began_ms: 0,
            lost_ms: 0,
            retry_at_ms: None,
            postponed_since_ms: None,
            is_suspended: false,
            has_counted: false,
            may_fit: may_fit(group),
        };
        self.0.insert(name.clone(), scheduled);
    }

    pub(crate) fn remove(&mut self, name: &GroupName) -> Carried {
        let Some(mut group) = self.0.remove(name) else {
            return Carried::default();
        };
        let has_begun = group.is_busy || group.retry_at_ms.is_some();
        Carried {
            written: std::mem::take(&mut group.written),
            begun_tick_ms: has_begun.then_some(group.next_tick_ms),
        }
    }

    /// Returns when the next group is due, in Unix milliseconds.
    pub(crate) fn next_ms(&self) -> Option<i64> {
        self.0.values().filter_map(Scheduled::due_ms).min()
    }

    /// Whether a group still has to evaluate a tick that is at or before `time_ms`.
    pub(crate) fn is_behind(&self, name: &GroupName, time_ms: i64) -> bool {
        let group = self.0.get(name);
        group.is_some_and(|group| !group.is_suspended && group.next_tick_ms <= time_ms)
    }

    /// Returns the groups that are due, in bundles. Each of these groups counts as busy until [`Schedule::done`] is
    /// called for it, or until it is postponed or suspended.
    pub(crate) fn take_due(
        &mut self,
        ruler: &Ruler,
        tenant: &Tenant,
        queries: &dyn RuleQueries,
    ) -> Vec<Vec<Job>> {
        let now_ms = ruler.clock.now_ms();
        let mut bundles = Vec::new();
        let mut open = Vec::new();
        let mut open_us = 0;
        for (name, group) in &mut self.0 {
            if group.due_ms().is_none_or(|due_ms| due_ms > now_ms) {
                continue;
            }
            // Skip the ticks that are too old. The newest tick is never skipped, however long the interval is.
            let has_jumped = now_ms.saturating_sub(group.next_tick_ms) > MAX_GAP_MS;
            let behind_ms = if has_jumped { 0 } else { MAX_BEHIND_MS };
            let oldest_ms = now_ms - behind_ms.max(group.version.interval_ms);
            ruler.metrics.missed_ticks.inc_by(group.skip_to(oldest_ms));
            group.is_busy = true;
            group.began_ms = now_ms;
            let job = group.job(tenant, queries);
            let last = tenant
                .progress
                .get(name)
                .into_iter()
                .flat_map(|progress| &progress.rules);
            let took_us: u64 = last.map(|(_, took_us)| took_us).sum();
            // The following groups are evaluated alone, so that they can't hold up other groups:
            // * A new group, which may be slow.
            // * A group that is being retried, which may need a shard that the others don't need.
            // * A group that was slow at its last tick, or that may fit baselines.
            // * A group that may read the archive, which is slow whenever the store hangs.
            // * A LogQL group, whose scan is slow whenever many lines arrive.
            if job.last_tick_ms.is_none()
                || group.retry_at_ms.is_some()
                || took_us > BUNDLE_US
                || group.may_fit
                || job.reads_archive.unwrap_or_else(|| queries.has_archive())
                || group.version.group.language == Language::LogQl
            {
                bundles.push(vec![job]);
                continue;
            }
            if open_us + took_us > BUNDLE_US {
                bundles.push(std::mem::take(&mut open));
                open_us = 0;
            }
            open.push(job);
            open_us += took_us;
        }
        bundles.extend(Some(open).filter(|open| !open.is_empty()));
        bundles
    }

    /// Records a completed evaluation. Returns `false` if its result must be discarded, because the group was changed
    /// or deleted meanwhile.
    pub(crate) fn done(&mut self, ruler: &Ruler, job: &Job) -> bool {
        let Some(group) = self.release(job) else {
            return false;
        };
        let interval_ms = job.version.interval_ms;
        group.written = job.rules.iter().map(|rule| rule.written.clone()).collect();
        group.next_tick_ms = next_tick(job.tick_ms, interval_ms, group.phase_ms);
        group.retry_at_ms = None;
        group.postponed_since_ms = None;
        group.has_counted = true;
        let took: Duration = job.rules.iter().map(|rule| rule.took).sum();
        let now_ms = ruler.clock.now_ms();
        let max_lost_ms = MAX_LOST_INTERVALS * interval_ms;
        let lost_ms = (now_ms - group.began_ms - interval_ms).min(interval_ms);
        group.lost_ms = (group.lost_ms + lost_ms).clamp(0, max_lost_ms);
        let falls_behind = group.lost_ms == max_lost_ms && !mutant!("slow_ticks_never_skipped");
        // Skip ticks, because otherwise the group would never catch up, and its alerts would come later and later.
        if falls_behind || took >= Duration::from_millis(interval_ms.unsigned_abs()) {
            let missed = group.skip_to(now_ms - interval_ms);
            ruler.metrics.missed_ticks.inc_by(missed);
        }
        true
    }

    /// Schedules a retry of a tick for which the cluster couldn't respond. Returns for how many milliseconds the tick
    /// has been postponed so far, or `None` if the group was changed or deleted meanwhile.
    pub(crate) fn postpone(&mut self, ruler: &Ruler, job: &Job) -> Option<i64> {
        let group = self.release(job)?;
        let now_ms = ruler.clock.now_ms();
        group.retry_at_ms = Some(now_ms + RETRY_MS);
        Some(now_ms - *group.postponed_since_ms.get_or_insert(now_ms))
    }

    /// Suspends a group, so that it is not due again until it is resumed.
    pub(crate) fn suspend(&mut self, job: &Job) {
        if let Some(group) = self.release(job) {
            group.is_suspended = true;
        }
    }

    pub(crate) fn resume(&mut self, name: &GroupName) {
        if let Some(group) = self.0.get_mut(name) {
            group.is_suspended = false;
        }
    }

    pub(crate) fn suspended(&self) -> impl Iterator<Item = &GroupName> {
        self.0
            .iter()
            .filter(|(_, group)| group.is_suspended)
            .map(|(name, _)| name)
    }

    /// The groups that are being evaluated.
    pub(crate) fn busy(&self) -> impl Iterator<Item = &GroupName> {
        self.0
            .iter()
            .filter(|(_, group)| group.is_busy)
            .map(|(name, _)| name)
    }

    fn release(&mut self, job: &Job) -> Option<&mut Scheduled> {
        let group = self.0.get_mut(&job.version.name);
        let group = group.filter(|group| Arc::ptr_eq(&group.version, &job.version))?;
        group.is_busy = false;
        Some(group)
    }
}
