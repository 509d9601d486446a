//! A diagnosis explains the time that was asked for, whatever else happened to its series.

use quorate_analysis_api::diagnose::{Change, Diagnosis, Presence, Subject};

use super::world::{ONSET_MS, World, params, query, since, step};

const NONE: f64 = f64::NAN;
const CAUSE: &str = "queue_length{job=\"broker\"}";

/// Returns a tenant with a noisy series as the cause, and with unrelated series.
fn world() -> World {
    let mut world = World::new(15, -300..16);
    world.gauge(CAUSE, 0.25, step(20.0, 40.0));
    world.bystanders(40);
    world
}

/// Checks that the diagnosis has no doubts, is about the onset, and ranks the change `first` highest. Returns its
/// subject.
#[track_caller]
fn assert_explained(diagnosis: Diagnosis, first: &str) -> Change {
    let queries = Vec::from_iter(diagnosis.changes.iter().map(|change| &change.query));
    let subject = diagnosis
        .subject
        .clone()
        .unwrap_or_else(|| panic!("{:?}", diagnosis.warnings));
    let what = format!("{} {queries:#?}", subject.query);
    assert_eq!(diagnosis.doubts, [], "{what}");
    let late = subject.onset - ONSET_MS as f64 / 1e3;
    assert!((-30.0..=90.0).contains(&late), "{late} s late: {what}");
    assert_eq!(queries[0], first, "{what}");
    subject
}

#[tokio::test]
async fn the_step_of_a_young_series_is_explained_and_not_its_beginning() {
    for born in [-44, -68, -200] {
        let mut world = world();
        world.pod("api", "new", born..99);
        world.gauge("heap_percent", 0.1, since(born, step(60.0, 70.0)));
        world.counter("jobs_total", 0.1, since(born, step(60.0, 90.0)));
        for (le, before, after) in [("0.1", 9.0, 4.0), ("1", 10.0, 10.0), ("+Inf", 10.0, 10.0)] {
            let selector = format!("rpc_bucket{{le={le:?}}}");
            world.counter(&selector, 0.02, since(born, step(before, after)));
        }
        for (expr, before) in [
            ("heap_percent", 60.0),
            ("rate(jobs_total[1m])", 60.0),
            ("rate(jobs_total[5m])", 60.0),
            ("histogram_quantile(0.5, rate(rpc_bucket[1m]))", 0.056),
        ] {
            let mut asked = params(query(expr));
            asked.matches = vec!["{job!=\"\"}".to_owned()];
            let subject = assert_explained(world.ask(asked).await.unwrap(), CAUSE);
            assert_eq!(subject.query, expr);
            assert!((subject.before / before - 1.0).abs() < 0.1, "{born}: {subject:?}");
        }
    }
}

#[tokio::test]
async fn the_start_of_a_young_gauge_does_not_hide_its_step() {
    let mut world = world();
    let filling = |nth: i64| (6 * (nth + 61)).min(60) as f64 + step(0.0, 9.0)(nth);
    world.gauge("heap_percent", 0.05, since(-60, filling));
    assert_explained(world.diagnose(query("heap_percent")).await, CAUSE);
}

#[tokio::test]
async fn a_rollout_does_not_hide_the_step_of_a_sum_or_of_one_pod() {
    let mut world = world();
    for (nth, replaced) in [-60, -50, -40].into_iter().enumerate() {
        let old = format!("old{nth}");
        let new = format!("new{nth}");
        world.pod("api", &old, -999..replaced + 4);
        world.pod("api", &new, replaced..99);
        let until_replaced = |at| if at < replaced + 4 { 50.0 } else { NONE };
        world.gauge(&format!("load{{pod={old:?}}}"), 0.03, until_replaced);
        let after = if nth == 0 { 65.0 } else { 50.0 };
        world.gauge(
            &format!("load{{pod={new:?}}}"),
            0.03,
            since(replaced, step(50.0, after)),
        );
    }
    let of_jobs = |expr| {
        let mut asked = params(query(expr));
        asked.matches = vec!["{job!=\"\"}".to_owned()];
        asked
    };
    let sum = assert_explained(world.ask(of_jobs("sum(load)")).await.unwrap(), CAUSE);
    assert_eq!(
        [sum.before, sum.after].map(|mean| (mean / 5.0).round() * 5.0),
        [150.0, 165.0]
    );

    world.gauge("load{pod=\"added\"}", 0.03, step(NONE, 50.0));
    let one = assert_explained(world.ask(of_jobs("load")).await.unwrap(), CAUSE);
    assert_eq!(one.query, "load{pod=\"new0\"}");
}

#[tokio::test]
async fn gaps_in_scraping_are_no_change() {
    for gap in [-60..-30, -14..-4, -3..2] {
        let mut world = World::new(15, -300..16);
        let scraped = |nth, value| if gap.contains(&nth) { NONE } else { value };
        world.gauge("lag", 0.1, |nth| scraped(nth, step(60.0, 75.0)(nth)));
        world.gauge(CAUSE, 0.25, |nth| scraped(nth, step(20.0, 40.0)(nth)));
        world.gauge("threads", 0.0, |nth| scraped(nth, 12.0));
        let subject = assert_explained(world.ask(params(query("lag"))).await.unwrap(), CAUSE);
        assert_eq!((&*subject.query, (subject.before / 5.0).round()), ("lag", 12.0));
    }
}

#[tokio::test]
async fn a_counter_that_appears_with_the_alert_is_the_incident() {
    for expr in [
        "rate(rpc_total{code=\"500\"}[5m])",
        "increase(declined_total[5m])",
        "sum(rate(rpc_total{code=~\"5..\"}[1m])) / sum(rate(rpc_total[1m]))",
    ] {
        let mut world = world();
        world.counter("rpc_total{code=\"200\"}", 0.1, |_| 50.0);
        let born = if expr.contains("rpc") {
            "rpc_total{code=\"500\"}"
        } else {
            "declined_total"
        };
        world.counter(born, 0.2, step(NONE, 5.0));
        world.rule("Failing", &format!("{expr} > 0.01"), &["team=\"a\""]);
        // The alert becomes active when the rate has risen for two minutes.
        world.groups[0].rules[0].alerts[0].active_at_ms = world.time_ms(8);
        let mut asked = params(Subject::Alert("Failing".to_owned()));
        asked.matches = vec!["{job!=\"\"}".to_owned()];
        let subject = assert_explained(world.ask(asked).await.unwrap(), CAUSE);
        assert!(subject.query.ends_with(" or vector(0)"), "{subject:?}");
        assert!(subject.before < subject.after / 100.0, "{subject:?}");
    }
}

#[tokio::test]
async fn a_gauge_that_ends_has_vanished_and_not_fallen_to_zero() {
    let mut world = world();
    world.gauge("lag{job=\"db\"}", 0.1, step(60.0, NONE));
    let subject = assert_explained(world.diagnose(query("lag")).await, CAUSE);
    assert_eq!(
        (&*subject.query, subject.presence),
        ("count(lag) or vector(0)", Some(Presence::Vanished))
    );
}

#[tokio::test]
async fn larger_changes_before_and_after_do_not_count() {
    for other in [-100..-80, -30..-20, -100..999, -24..999, 24..999] {
        let mut world = World::new(15, -300..50);
        let large = |nth: i64| if other.contains(&nth) { 300.0 } else { 0.0 };
        world.gauge(CAUSE, 0.25, step(20.0, 40.0));
        world.gauge("cache_misses{job=\"cache\"}", 0.05, |nth| 10.0 + large(nth));
        let noise = |nth: i64| (nth * nth % 7) as f64;
        world.gauge("lag", 0.0, |nth| step(60.0, 72.0)(nth) + large(nth) + noise(nth));
        let subject = assert_explained(world.diagnose(query("lag")).await, CAUSE);
        assert!(
            (subject.after - subject.before - 12.0).abs() < 2.0,
            "{other:?}: {subject:?}"
        );
    }
}

#[tokio::test]
async fn the_first_sample_of_a_change_goes_before_an_earlier_incident() {
    let mut world = World::new(15, -300..1);
    let earlier = |nth: i64| if (-19..-16).contains(&nth) { 30.0 } else { 0.0 };
    world.gauge("lag", 0.05, |nth| step(1.0, 9.0)(nth) + earlier(nth));
    world.gauge("cache_misses{job=\"cache\"}", 0.05, |nth| 1.0 + earlier(nth));
    world.gauge(CAUSE, 0.05, step(20.0, 40.0));
    assert_eq!(world.diagnose(query("lag")).await.changes[0].query, CAUSE);
}

#[tokio::test]
async fn a_leak_that_reaches_its_threshold_is_no_distant_change() {
    let mut world = World::new(15, -300..4);
    let leak = |nth: i64| 100.0 + 5.0 * (nth + 100).max(0) as f64;
    world.gauge("lag", 0.02, leak);
    world.gauge("open_fds{job=\"db\"}", 0.01, leak);
    let diagnosis = world.diagnose(query("lag")).await;
    assert_eq!(diagnosis.doubts, []);
    assert_eq!(diagnosis.changes[0].query, "open_fds{job=\"db\"}");
}

#[tokio::test]
async fn pods_that_come_and_go_rank_below_the_cause() {
    for rollout in [-60, -8, 0] {
        let mut world = world();
        world.gauge("lag{job=\"front\"}", 0.1, step(60.0, 75.0));
        world.pod("mail", "old", -999..rollout + 2);
        world.pod("mail", "new", rollout..99);
        assert_explained(world.ask(params(query("lag"))).await.unwrap(), CAUSE);
        let of_time = world.ask(params(Subject::Time(ONSET_MS))).await.unwrap();
        let jobs = Vec::from_iter(of_time.changes.iter().map(|change| &*change.metric["job"]));
        assert_eq!(jobs[0], "broker", "{rollout}: {jobs:?}");
    }
}

#[tokio::test]
async fn a_new_pod_leads_if_it_fails_more_than_the_old_one_or_has_the_cause() {
    let mut world = world();
    world.gauge("lag{job=\"front\"}", 0.1, step(60.0, 75.0));
    world.pod("mail", "old", -999..99);
    let mut failing = world.clone();
    failing.gauge("up{job=\"mail\", pod=\"bad\"}", 0.0, step(NONE, 1.0));
    failing.counter("errors_total{job=\"mail\", pod=\"bad\"}", 0.1, step(NONE, 9.0));
    assert_eq!(
        failing.diagnose(query("lag")).await.changes[0].metric["pod"],
        "bad"
    );

    world.gauge(
        "threads{job=\"mail\", pod=\"young\"}",
        0.05,
        since(-30, step(10.0, 90.0)),
    );
    assert_eq!(
        world.diagnose(query("lag")).await.changes[0].metric["pod"],
        "young"
    );
}

#[tokio::test]
async fn a_young_series_that_ends_without_a_successor_has_vanished() {
    let mut world = World::new(15, -300..16);
    world.gauge("lag{job=\"front\"}", 0.1, step(60.0, 75.0));
    world.gauge("workers{job=\"mail\"}", 0.0, since(-60, step(3.0, NONE)));
    assert_explained(
        world.ask(params(query("lag"))).await.unwrap(),
        "count(workers{job=\"mail\"}) or vector(0)",
    );
}

#[tokio::test]
async fn a_bare_time_puts_its_own_change_before_those_of_minutes_earlier() {
    let mut world = world();
    for (job, earlier) in [("a", 12), ("b", 24), ("c", 60)] {
        let selector = format!("failures{{job={job:?}}}");
        world.gauge(&selector, 0.01, |nth| step(1.0, 50.0)(nth + earlier));
    }
    let hog = |nth: i64| {
        if (-40..-25).contains(&nth) {
            900.0
        } else {
            step(10.0, 40.0)(nth)
        }
    };
    world.gauge("memory_bytes{job=\"twice\"}", 0.05, hog);
    let diagnosis = world.diagnose(Subject::Time(ONSET_MS)).await;
    let jobs = Vec::from_iter(diagnosis.changes.iter().map(|change| &*change.metric["job"]));
    assert_eq!(jobs[..3], ["twice", "broker", "a"], "{jobs:?}");
    assert!(jobs.contains(&"c") && diagnosis.doubts.is_empty(), "{jobs:?}");
}

/// The web UI's Explore view asks for a diagnosis at the peak of a series, which may be anywhere in an incident.
#[test]
fn noise_on_the_level_of_an_incident_is_not_taken_for_its_change() {
    use crate::diagnose::incident::{Focus, Incident};

    let value = |at: usize| {
        let noise = (((300 - at) as f64 * 30.0 * 12.9898 + 21.0 * 78.233).sin() * 43_758.545_3) % 1.0;
        (if at > 260 { 4.4 } else { 0.25 }) * (1.0 + 0.1 * noise)
    };
    let values = Vec::from_iter((0..=300).map(value));
    let is_wrong = |anchor: &usize| {
        let focus = Focus {
            anchor: *anchor,
            exact: 3,
            near: 10,
            delay: 0,
            among: 1,
        };
        Incident::find(&values, focus).is_none_or(|found| found.shift.before > 1.0)
    };
    assert_eq!(Vec::from_iter((261..=300).filter(is_wrong)), [0; 0]);
}
