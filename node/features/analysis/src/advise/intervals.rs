//! Finds scrape jobs whose series would look the same if every second sample were left out.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use futures_util::TryStreamExt as _;
use quorate_analysis_api::advise::{Advice, Kind};
use quorate_api::{ApiError, RawParams, RawScope};
use quorate_proto::ErrorCode;
use quorate_proto::v1::{ScrapeJob, ScrapeTarget};
use quorate_query::ast::{Expr, VectorSelector};
use quorate_query::parse::{DurationContext, format_duration, parse_duration};
use quorate_query::parse_selector;
use quorate_read::Read;
use quorate_runtime::off_worker;
use quorate_series::SampleColumns;
use quorate_sorting::Order as _;

use super::inventory::Inventory;
use super::rules::ParsedRule;
use super::run::{AdviceRun, COMPLETE, DAY_MS, HOUR_MS, NAME, quoted, selector};
use super::snippets;
use super::uses::COUNTING;

/// The longest scrape interval that is proposed. A job is examined only if its interval is at most half of this. With a
/// longer interval, the usual ranges of dashboards would have too few samples.
const MAX_INTERVAL_MS: i64 = 60_000;
/// The number of scrape intervals that a range, and the lookback, must span to survive a failed scrape.
const INTERVALS_PER_RANGE: i64 = 4;
/// The maximum number of jobs that are examined, starting with those that have the most samples.
const MAX_JOBS: usize = 20;
const TARGETS_PER_JOB: usize = 3;
const MAX_SAMPLES_PER_TARGET: usize = 2_000_000;
/// The minimum time that a series' samples in the last hour must span for the series to be judged.
const MIN_SPAN_MS: i64 = HOUR_MS * 3 / 4;
/// The largest error that is tolerated when a sample is interpolated from its neighbours, as a share of the range of a
/// series' values.
const MAX_ERROR: f64 = 0.01;
const MIN_SMOOTH_PERCENT: usize = 95;

pub(super) async fn check(run: &mut AdviceRun<'_>, inventory: &Inventory<'_>) -> Result<(), ApiError> {
    let Inventory {
        rules, sources, uses, ..
    } = inventory;
    let longest_ms = MAX_INTERVAL_MS.min(run.lookback_ms() / INTERVALS_PER_RANGE);
    let mut jobs: Vec<Job<'_>> = sources.jobs.iter().filter_map(Job::of).collect();
    jobs.retain(|job| 2 * job.interval_ms <= longest_ms);
    jobs.order_by_key(|job| Reverse(job.saved_per_day()));
    let mut too_new = Vec::new();
    let left_out = jobs.len().saturating_sub(MAX_JOBS);
    for job in jobs.into_iter().take(MAX_JOBS) {
        if run.is_full(Kind::ScrapeInterval) {
            break;
        }
        let Some((smooth, compared)) = job.compare(run).await? else {
            too_new.push(quoted(job.name));
            continue;
        };
        if smooth * 100 < compared * MIN_SMOOTH_PERCENT {
            continue;
        }
        let name = quoted(job.name);
        let longer_ms = 2 * job.interval_ms;
        let interval = format_duration(job.interval_ms);
        let longer = format_duration(longer_ms);
        let labels: BTreeSet<&str> = job.targets.iter().map(|target| label(target, "job")).collect();
        let selectors = labels.iter().map(|label| selector(&[("job", label)])).collect();
        let metrics = run.values(NAME, selectors, run.now_ms - DAY_MS).await?;
        let broken = off_worker(true, || {
            let reads_job = |rule: &&ParsedRule| {
                rule.expr
                    .selectors()
                    .any(|one| may_select(one, &labels, &metrics))
            };
            rules
                .all
                .iter()
                .filter(reads_job)
                .find(|rule| !tolerates(rule, longer_ms))
        });
        let range_ms = INTERVALS_PER_RANGE * longer_ms;
        let of_dashboard = || {
            metrics
                .iter()
                .find_map(|metric| uses.user_of_shorter_range(metric, range_ms))
        };
        if let Some(user) = broken
            .map(ParsedRule::in_words)
            .or_else(|| of_dashboard().map(str::to_owned))
        {
            run.warn(format!(
                "The job {name} changes slowly enough for an interval of {longer}, but {user} needs more samples."
            ));
            continue;
        }
        run.add(Advice {
            kind: Kind::ScrapeInterval,
            subject: job.name.to_owned(),
            evidence: format!(
                "It is scraped every {interval}. In the last hour, {smooth} of {compared} sampled series only rose, or \
                 every second sample gave the others to within 1 % of their range. No rule or stored dashboard needs more \
                 samples."
            ),
            saving: format!("{} samples a day", job.saved_per_day()),
            amount: job.saved_per_day(),
            action: snippets::interval(sources, job.name, &longer, &format_duration(range_ms)),
        });
    }
    let what = "These jobs have too little history under their own labels to judge their scrape interval";
    run.warn_of(what, &too_new);
    if left_out > 0 && !run.is_full(Kind::ScrapeInterval) {
        run.warn(format!(
            "Only the intervals of the {MAX_JOBS} largest jobs were examined."
        ));
    }
    Ok(())
}

/// A job in which no target overrides the job's scrape interval.
struct Job<'a> {
    name: &'a str,
    interval_ms: i64,
    targets: &'a [ScrapeTarget],
}

fn label<'a>(target: &'a ScrapeTarget, name: &str) -> &'a str {
    target.labels.get(name).map_or("", String::as_str)
}

fn samples(target: &ScrapeTarget) -> u64 {
    target
        .last
        .as_ref()
        .filter(|last| last.up)
        .map_or(0, |last| last.samples)
}

impl<'a> Job<'a> {
    fn of(job: &'a ScrapeJob) -> Option<Job<'a>> {
        let interval_ms = job.targets.first()?.interval_ms;
        // Check that no target's interval is overridden by relabeling. Changing the interval in the job's configuration
        // would have no effect on such a target.
        let is_usual = |target: &ScrapeTarget| {
            let configured = target.discovered_labels.get("__scrape_interval__");
            target.interval_ms == interval_ms
                && configured.is_none_or(|text| parse_duration(text) == Ok(interval_ms))
        };
        let is_known = (1..=MAX_INTERVAL_MS).contains(&interval_ms) && job.targets.iter().all(is_usual);
        (is_known && job.targets.iter().any(|target| samples(target) > 0)).then_some(Job {
            name: &job.name,
            interval_ms,
            targets: &job.targets,
        })
    }

    fn saved_per_day(&self) -> u64 {
        self.targets.iter().map(samples).sum::<u64>() * (DAY_MS / self.interval_ms / 2) as u64
    }

    /// Tests the series of a few targets with `is_smooth`. Returns how many series are smooth and how many were tested,
    /// or `None` if at least half of the series are too new to be tested.
    async fn compare(&self, run: &AdviceRun<'_>) -> Result<Option<(usize, usize)>, ApiError> {
        let working: Vec<&ScrapeTarget> = self.targets.iter().filter(|target| samples(target) > 0).collect();
        let mut smooth = 0;
        let mut compared = 0;
        let mut expected = 0;
        for at in (0..working.len()).step_by(working.len().div_ceil(TARGETS_PER_JOB)) {
            let target = working[at];
            let job = quoted(label(target, "job"));
            let instance = quoted(label(target, "instance"));
            let text = format!("{{job={job},instance={instance},{NAME}!~\"up|scrape_.*\",{NAME}!=\"\"}}");
            let matchers = parse_selector(&text)
                .map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
            let params = RawParams {
                matchers: vec![matchers],
                start_ms: run.now_ms - HOUR_MS,
                end_ms: run.now_ms,
                scope: RawScope::All,
                read: COMPLETE,
            };
            let mut parts = run.context.query.raw_stream(run.caller.clone(), params);
            let mut read = 0;
            let mut seen = 0;
            while read < MAX_SAMPLES_PER_TARGET
                && let Some(part) = parts.try_next().await?
            {
                for series in &part.series {
                    read += series.samples.len();
                    seen += 1;
                    if let Some(is_smooth) = is_smooth(&series.samples) {
                        smooth += usize::from(is_smooth);
                        compared += 1;
                    }
                }
            }
            expected += if read < MAX_SAMPLES_PER_TARGET {
                samples(target)
            } else {
                seen
            };
        }
        Ok((2 * compared as u64 > expected).then_some((smooth, compared)))
    }
}

/// Whether a series is *smooth*, which means that every second sample would be enough. Returns `None` if the series is
/// too short to tell.
fn is_smooth(samples: &SampleColumns) -> Option<bool> {
    let points: Vec<(i64, f64)> = samples.iter().filter(|(_, value)| value.is_finite()).collect();
    if points.last()?.0 - points.first()?.0 < MIN_SPAN_MS || points.len() < 3 {
        return None;
    }
    // A series that never falls, like a counter, counts as smooth, because leaving out samples loses none of its
    // increase.
    if points.is_sorted_by(|before, after| before.1 <= after.1) {
        return Some(true);
    }
    let values = points.iter().map(|(_, value)| *value);
    let range = values.clone().fold(f64::MIN, f64::max) - values.fold(f64::MAX, f64::min);
    Some(points.windows(3).all(|three| {
        let (before_ms, before) = three[0];
        let (time_ms, value) = three[1];
        let (after_ms, after) = three[2];
        let share = (time_ms - before_ms) as f64 / (after_ms - before_ms) as f64;
        (before + (after - before) * share - value).abs() <= MAX_ERROR * range
    }))
}

/// Whether a selector may match series whose `job` label is in `jobs` and whose name is in `metrics`.
fn may_select(selector: &VectorSelector, jobs: &BTreeSet<&str>, metrics: &BTreeSet<String>) -> bool {
    let mut of_job = selector.matchers.iter().filter(|matcher| matcher.name() == "job");
    let is_other = |read: &Read| matches!(read, Read::Metric(name) if !metrics.contains(name));
    of_job.all(|matcher| jobs.iter().any(|job| matcher.matches(job)))
        && !Read::of_selector(&selector.matchers).iter().all(is_other)
}

/// Whether a rule keeps its meaning if its series are scraped at this interval.
fn tolerates(rule: &ParsedRule, interval_ms: i64) -> bool {
    let instant = DurationContext {
        step_ms: 0,
        range_ms: 0,
    };
    let has_enough_samples = |expr: &Expr| {
        let range = match expr {
            Expr::MatrixSelector(matrix) => &matrix.range,
            Expr::Subquery(subquery) => &subquery.range,
            Expr::Call(call) => return !COUNTING.contains(&call.func.name),
            _ => return true,
        };
        range
            .resolve_ms(instant)
            .is_ok_and(|range_ms| range_ms >= INTERVALS_PER_RANGE * interval_ms)
    };
    // `for` must span at least two intervals, so that a single bad scrape can't make the alert fire.
    let waits_long_enough = rule.rule.for_ms == 0 || rule.rule.for_ms >= 2 * interval_ms;
    waits_long_enough && rule.expr.descendants().all(has_enough_samples)
}

#[cfg(test)]
mod tests {
    use quorate_alerting::rules::Rule;

    use super::*;

    fn rule(expr: &str, for_ms: i64) -> ParsedRule {
        ParsedRule::of(Rule {
            expr: expr.into(),
            for_ms,
            ..Rule::default()
        })
    }

    #[test]
    fn slow_series_and_counters_are_smooth_but_one_spike_is_not() {
        let checked = |count: i64, value: fn(f64) -> f64| {
            let mut samples = SampleColumns::new();
            (0..count).for_each(|step| samples.push(step * 15_000, value(step as f64)));
            is_smooth(&samples)
        };
        assert_eq!(checked(240, |_| 7.0), Some(true));
        assert_eq!(checked(240, |step| (step / 50.0).floor()), Some(true));
        assert_eq!(checked(240, |step| (step / 30.0).sin()), Some(true));
        assert_eq!(checked(240, f64::sin), Some(false));
        assert_eq!(checked(240, |step| f64::from(step == 100.0)), Some(false));
        assert_eq!(checked(100, |_| 7.0), None);
        assert_eq!(checked(240, |_| f64::NAN), None);
    }

    #[test]
    fn a_longer_interval_must_leave_each_rule_enough_samples() {
        for (expr, for_ms, expected) in [
            ("rate(a[2m]) > 1", 60_000, true),
            ("up == 0", 0, true),
            ("up == 0", 59_000, false),
            ("rate(a[5m]) / rate(a[119s])", 0, false),
            ("max_over_time(a[1m:5s])", 0, false),
            ("count_over_time(a[1h]) < 200", 0, false),
            ("time() - timestamp(a) > 20", 0, false),
        ] {
            assert_eq!(tolerates(&rule(expr, for_ms), 30_000), expected, "{expr}");
        }
    }

    #[test]
    fn only_rules_that_may_read_the_job_count() {
        let jobs = ["api"].into();
        let metrics = ["a".to_owned()].into();
        for (expr, expected) in [
            ("a", true),
            ("{x='1'}", true),
            ("b", false),
            ("a{job='db'}", false),
        ] {
            let selects = rule(expr, 0)
                .expr
                .selectors()
                .any(|one| may_select(one, &jobs, &metrics));
            assert_eq!(selects, expected, "{expr}");
        }
    }
}
