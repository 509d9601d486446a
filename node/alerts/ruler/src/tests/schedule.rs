use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, ParsedQuery, RuleQueries, RuleQuery, RuleQueryResult};
use quorate_promql::Features;
use tokio::time::{Instant, advance};

use super::world::{VirtualClock, new_ruler};
use crate::job::Job;
use crate::plan::plan;
use crate::schedule::{Carried, Schedule};
use crate::slots::Slots;
use crate::tenant::{GroupName, Progress, Tenant};

/// A mock of the stored series. If `has_archive` is set, the metric `old` is in the archive.
struct Stored {
    has_archive: bool,
}

const LOCAL: Stored = Stored { has_archive: false };

impl RuleQueries for Stored {
    fn features(&self) -> Features {
        Features::NONE
    }

    fn has_archive(&self) -> bool {
        self.has_archive
    }

    fn reads_archive(&self, query: &ParsedQuery, _: i64) -> bool {
        self.has_archive && query.text == "old"
    }

    fn evaluate_all(
        &self,
        _: Arc<str>,
        _: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleQueryResult>, ApiError>> {
        unreachable!("a schedule evaluates nothing")
    }
}

/// Checks ALR-6.
#[tokio::test(start_paused = true)]
async fn a_group_that_reads_the_archive_shares_neither_a_bundle_nor_a_slot() {
    let ruler = new_ruler(1, VirtualClock(Instant::now()));
    let mut tenant = Tenant::default();
    let mut schedule = Schedule::default();
    for (name, expr) in [("a", "up"), ("b", "old"), ("c", "up")] {
        let group = super::group(&format!(
            "{{name: g, interval: 1s, rules: [{{record: r, expr: {expr}}}]}}"
        ));
        let name = GroupName {
            namespace: String::new(),
            group: name.into(),
        };
        let progress = Progress {
            last_tick_ms: ruler.clock.now_ms(),
            rules: vec![(String::new(), 100)],
        };
        tenant.progress.put(name.clone(), progress);
        schedule.add(
            &ruler,
            ("t", &tenant),
            (&name, &group),
            vec!["r".into()],
            Carried::default(),
        );
    }
    let stored = Stored { has_archive: true };
    let shown = |bundles: &[Vec<Job>]| -> Vec<String> {
        let names = |jobs: &Vec<Job>| jobs.iter().map(|job| job.version.name.group.as_str()).collect();
        bundles.iter().map(names).collect()
    };
    advance(Duration::from_secs(5)).await;
    let unplanned = schedule.take_due(&ruler, &tenant, &stored);
    assert_eq!(shown(&unplanned), ["a", "b", "c"]);
    for job in unplanned.iter().flatten() {
        job.version
            .plan
            .get_or_init(|| plan(&job.version.group, Features::NONE));
        assert!(schedule.done(&ruler, job));
    }
    let bundles = schedule.take_due(&ruler, &tenant, &stored);
    assert_eq!(shown(&bundles), ["b", "ac"]);
    // Without shared slots, the tenant has just one evaluation slot of each kind.
    let slots = Slots::new(0, 0);
    let _hanging = slots.acquire("t", &bundles[0]).await.unwrap();
    let others = tokio::time::timeout(Duration::from_secs(1), slots.acquire("t", &bundles[1]));
    assert!(others.await.is_ok());
}

/// Checks ALR-6.
#[tokio::test(start_paused = true)]
async fn slow_and_failing_groups_hold_up_no_others() {
    let ruler = new_ruler(1, VirtualClock(Instant::now()));
    let mut tenant = Tenant::default();
    let mut schedule = Schedule::default();
    let begin_ms = ruler.clock.now_ms();
    let group = super::group("{name: g, interval: 1s, rules: [{record: a, expr: up}]}");
    for (name, took_us) in [("a", 100), ("b", 2_000_000), ("c", 100), ("d", 100)] {
        let name = GroupName {
            namespace: String::new(),
            group: name.into(),
        };
        let progress = Progress {
            last_tick_ms: begin_ms,
            rules: vec![(String::new(), took_us)],
        };
        tenant.progress.put(name.clone(), progress);
        schedule.add(
            &ruler,
            ("t", &tenant),
            (&name, &group),
            vec!["a".into()],
            Carried::default(),
        );
    }
    // Formats each job as its group's name, followed by the time of its tick in seconds.
    let shown = |bundles: &[Vec<Job>]| -> Vec<String> {
        let job = |job: &Job| format!("{}{}", job.version.name.group, (job.tick_ms - begin_ms) / 1_000);
        bundles
            .iter()
            .map(|jobs| jobs.iter().map(job).collect())
            .collect()
    };
    advance(Duration::from_secs(5)).await;
    let mut bundles = schedule.take_due(&ruler, &tenant, &LOCAL);
    assert_eq!(shown(&bundles), ["b1", "a1c1d1"]);
    assert_eq!(schedule.next_ms(), None, "all are busy");

    bundles[0][0].rules[0].took = Duration::from_secs(2);
    for job in [&bundles[0][0], &bundles[1][0], &bundles[1][1]] {
        assert!(schedule.done(&ruler, job));
    }
    schedule.postpone(&ruler, &bundles[1][2]);
    advance(Duration::from_millis(500)).await;
    assert_eq!(
        shown(&schedule.take_due(&ruler, &tenant, &LOCAL)),
        ["b5", "d1", "a2c2"]
    );
    assert_eq!(ruler.metrics.missed_ticks.get(), 3);
}

/// Checks ALR-6.
#[tokio::test(start_paused = true)]
async fn a_group_that_fits_series_is_evaluated_alone() {
    let ruler = new_ruler(1, VirtualClock(Instant::now()));
    let mut tenant = Tenant::default();
    let mut schedule = Schedule::default();
    for expr in ["a", "anomaly_score (a)", "forecast(a, 1)", "forecast_total"] {
        let group = super::group(&format!(
            "{{name: g, interval: 1s, rules: [{{record: r, expr: '{expr}'}}]}}"
        ));
        let name = GroupName {
            namespace: String::new(),
            group: expr.into(),
        };
        let progress = Progress {
            last_tick_ms: ruler.clock.now_ms(),
            rules: vec![(String::new(), 100)],
        };
        tenant.progress.put(name.clone(), progress);
        schedule.add(
            &ruler,
            ("t", &tenant),
            (&name, &group),
            vec!["r".into()],
            Carried::default(),
        );
    }
    advance(Duration::from_secs(5)).await;
    let bundles = schedule.take_due(&ruler, &tenant, &LOCAL);
    let names = bundles
        .iter()
        .map(|jobs| Vec::from_iter(jobs.iter().map(|job| job.version.name.group.as_str())));
    let expected = [
        vec!["anomaly_score (a)"],
        vec!["forecast(a, 1)"],
        vec!["a", "forecast_total"],
    ];
    assert_eq!(Vec::from_iter(names), expected);
}

/// Evaluates a group with an interval of 1 s once for each of `durations_ms`. Each evaluation lasts that long, but its
/// rule reports a duration of zero. Returns how many ticks the group has missed, and the longest delay of an
/// evaluation's start.
async fn evaluate_for(durations_ms: impl IntoIterator<Item = u64>) -> (u64, i64) {
    let ruler = new_ruler(1, VirtualClock(Instant::now()));
    let tenant = Tenant::default();
    let mut schedule = Schedule::default();
    let group = super::group("{name: g, interval: 1s, rules: [{record: a, expr: up}]}");
    let name = GroupName {
        namespace: String::new(),
        group: "g".into(),
    };
    schedule.add(
        &ruler,
        ("t", &tenant),
        (&name, &group),
        vec!["a".into()],
        Carried::default(),
    );
    let mut max_late_ms = 0;
    for duration_ms in durations_ms {
        let wait_ms = (schedule.next_ms().unwrap() - ruler.clock.now_ms()).max(0);
        advance(Duration::from_millis(wait_ms.unsigned_abs())).await;
        let job = schedule.take_due(&ruler, &tenant, &LOCAL).remove(0).remove(0);
        max_late_ms = max_late_ms.max(ruler.clock.now_ms() - job.tick_ms);
        advance(Duration::from_millis(duration_ms)).await;
        assert!(schedule.done(&ruler, &job));
    }
    (ruler.metrics.missed_ticks.get(), max_late_ms)
}

#[tokio::test(start_paused = true)]
async fn a_group_whose_reads_and_writes_are_slow_does_not_fall_behind() {
    for pattern in [[1_100, 1_100], [2_000, 2_000], [1_600, 900]] {
        let (missed, max_late_ms) = evaluate_for(pattern.repeat(100)).await;
        assert!(
            missed > 0 && max_late_ms <= 3_000,
            "{pattern:?}: {missed}, {max_late_ms}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn evaluations_that_wait_for_a_failover_skip_no_tick() {
    let failover = [vec![9_000, 3_000], vec![10; 20]].concat();
    assert_eq!(evaluate_for(failover.repeat(5)).await, (0, 10_000));
}

#[tokio::test(start_paused = true)]
async fn a_group_that_is_edited_during_a_tick_repeats_it_a_millisecond_later() {
    let ruler = new_ruler(1, VirtualClock(Instant::now()));
    let mut tenant = Tenant::default();
    let mut schedule = Schedule::default();
    let group = super::group("{name: g, interval: 1s, rules: [{record: a, expr: up}]}");
    let name = GroupName {
        namespace: String::new(),
        group: "g".into(),
    };
    let progress = Progress {
        last_tick_ms: ruler.clock.now_ms(),
        rules: Vec::new(),
    };
    tenant.progress.put(name.clone(), progress);
    let replace = |schedule: &mut Schedule| {
        let carried = schedule.remove(&name);
        schedule.add(&ruler, ("t", &tenant), (&name, &group), vec!["a".into()], carried);
    };
    replace(&mut schedule);
    advance(Duration::from_millis(1_001)).await;
    let begun = schedule.take_due(&ruler, &tenant, &LOCAL).remove(0).remove(0);

    replace(&mut schedule);
    let repeat = schedule.take_due(&ruler, &tenant, &LOCAL).remove(0).remove(0);
    assert_eq!(repeat.tick_ms, begun.tick_ms + 1);
    assert!(schedule.done(&ruler, &repeat));
    assert_eq!(schedule.next_ms(), Some(begun.tick_ms + 1_000));
    assert_eq!(ruler.metrics.missed_ticks.get(), 0);
}

/// Checks ALR-6.
#[tokio::test(start_paused = true)]
async fn a_group_that_fits_series_takes_no_slot_of_other_groups() {
    let ruler = new_ruler(1, VirtualClock(Instant::now()));
    let tenant = Tenant::default();
    let mut schedule = Schedule::default();
    for (name, expr) in [("a", "anomaly_score(a)"), ("b", "a")] {
        let group = super::group(&format!(
            "{{name: g, interval: 1s, rules: [{{record: r, expr: '{expr}'}}]}}"
        ));
        let name = GroupName {
            namespace: String::new(),
            group: name.into(),
        };
        schedule.add(
            &ruler,
            ("t", &tenant),
            (&name, &group),
            vec!["r".into()],
            Carried::default(),
        );
    }
    advance(Duration::from_secs(5)).await;
    let bundles = schedule.take_due(&ruler, &tenant, &Stored { has_archive: false });
    let slots = Slots::new(0, 0);
    let _fitting = slots.acquire("t", &bundles[0]).await.unwrap();
    let other = tokio::time::timeout(Duration::from_secs(1), slots.acquire("t", &bundles[1]));
    assert!(other.await.is_ok());
}
