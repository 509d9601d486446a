//! Tests when a diagnosis reports doubts, and how it words them.

use std::time::Duration;

use quorate_analysis_api::diagnose::{Diagnosis, DoubtKind, Presence, Subject};
use quorate_ruler_api::AlertDiagnoser as _;

use super::world::{ONSET_MS, World, caller, labels, params, query, since, step};

const NONE: f64 = f64::NAN;

fn world() -> World {
    let mut world = World::new(15, -300..16);
    world.gauge("queue_length{job=\"broker\"}", 0.1, step(20.0, 90.0));
    world
}

/// Checks the first doubt. Also checks that it is repeated as a warning, for clients that don't know doubts.
#[track_caller]
fn assert_doubt(diagnosis: &Diagnosis, kind: DoubtKind, words: &str) {
    let queries = Vec::from_iter(diagnosis.changes.iter().map(|change| &change.query));
    let doubt = diagnosis
        .doubts
        .first()
        .unwrap_or_else(|| panic!("{words}: {queries:#?}"));
    assert!(
        doubt.kind == kind && doubt.message.contains(words),
        "{words}: {doubt:?}"
    );
    assert!(diagnosis.warnings.contains(&doubt.message));
    assert_eq!(diagnosis.other_warnings(), [""; 0]);
}

#[tokio::test]
async fn without_a_change_of_the_subject_the_time_is_explained() {
    let mut world = world();
    world.gauge("old", 0.1, |_| 60.0);
    world.gauge("young", 0.1, since(-80, |_| 60.0));
    world.gauge("filled", 0.02, since(-32, |nth| (6 * (nth + 33)).min(60) as f64));
    world.counter("young_total", 0.1, since(-60, |_| 60.0));
    world.counter("newborn_total", 0.1, since(-16, |_| 60.0));
    world.gauge("newborn", 0.1, since(-9, |_| 60.0));
    world.gauge("ended", 0.1, |nth| step(60.0, NONE)(nth + 82));
    world.gauge("spiked", 0.1, |nth| {
        if (-120..-100).contains(&nth) { 500.0 } else { 60.0 }
    });
    for (expr, kind, words) in [
        (
            "old",
            DoubtKind::UnclearChange,
            "didn't change clearly at the given time",
        ),
        (
            "young",
            DoubtKind::UnclearChange,
            "began only 20m earlier (2027-01-15T07:40:00Z)",
        ),
        ("filled", DoubtKind::UnclearChange, "began only 8m earlier"),
        (
            "rate(young_total[5m])",
            DoubtKind::UnclearChange,
            "began only 14m 45s earlier",
        ),
        (
            "rate(newborn_total[5m])",
            DoubtKind::ShortHistory,
            "too little history",
        ),
        (
            "newborn",
            DoubtKind::ShortHistory,
            "too little history: it began 2m 15s earlier",
        ),
        ("ended", DoubtKind::UnclearChange, "it ended 20m 15s earlier"),
        (
            "spiked",
            DoubtKind::DistantChange,
            "but 30m earlier (2027-01-15T07:30:00Z)",
        ),
    ] {
        let diagnosis = world.ask(params(query(expr))).await.unwrap();
        assert_doubt(&diagnosis, kind, words);
        assert_eq!(diagnosis.subject, None);
        assert_eq!(diagnosis.changes[0].metric["job"], "broker", "{expr}");
    }
}

#[tokio::test]
async fn a_change_that_is_explained_for_want_of_a_better_one_is_named() {
    let mut world = world();
    world.gauge("risen", 0.1, |nth| step(60.0, 500.0)(nth + 80));
    world.gauge("born", 0.1, step(NONE, 60.0));
    world.gauge("interrupted", 0.1, |nth| {
        if (-2..8).contains(&nth) { NONE } else { 60.0 }
    });
    world.gauge("brief", 0.02, since(-8, step(60.0, 500.0)));
    for (expr, presence, kind, words) in [
        (
            "risen",
            None,
            DoubtKind::DistantChange,
            "explains its change 20m earlier",
        ),
        (
            "born",
            Some(Presence::Appeared),
            DoubtKind::ShortHistory,
            "explains its beginning then",
        ),
        (
            "interrupted",
            Some(Presence::Vanished),
            DoubtKind::UnclearChange,
            "the gap in its samples",
        ),
        (
            "brief",
            None,
            DoubtKind::ShortHistory,
            "only 2m of samples from before the change",
        ),
    ] {
        let diagnosis = world.ask(params(query(expr))).await.unwrap();
        assert_doubt(&diagnosis, kind, words);
        assert_eq!(diagnosis.subject.unwrap().presence, presence, "{expr}");
    }
}

#[tokio::test]
async fn a_wait_for_absence_is_no_distance() {
    let mut world = World::new(15, -300..62);
    world.gauge("beat", 0.0, step(1.0, NONE));
    world.rule("Silent", "absent_over_time(beat[15m])", &["team=\"a\""]);
    world.groups[0].rules[0].alerts[0].active_at_ms = world.time_ms(60);
    assert_eq!(
        world.diagnose(Subject::Alert("Silent".to_owned())).await.doubts,
        []
    );
}

#[tokio::test]
async fn chance_and_changes_of_other_times_do_not_stand_out() {
    let mut world = World::new(15, -300..16);
    world.bystanders(200);
    world.gauge("disk_bytes{job=\"backup\"}", 0.01, |nth| step(1.0, 9.0)(nth + 24));
    let of_time = world.diagnose(Subject::Time(ONSET_MS)).await;
    assert_doubt(
        &of_time,
        DoubtKind::NoClearMatch,
        "no series stands out from chance",
    );

    // The counter that the subject is computed from doesn't count as a match.
    world.counter("jobs_total{job=\"api\"}", 0.1, step(10.0, 50.0));
    let of_rate = world.diagnose(query("rate(jobs_total[5m])")).await;
    assert_doubt(
        &of_rate,
        DoubtKind::NoClearMatch,
        "no series stands out from chance",
    );
}

#[tokio::test]
async fn a_bare_time_needs_a_history_too() {
    let mut world = World::new(15, -6..16);
    world.gauge("queue_length", 0.01, step(20.0, 90.0));
    let diagnosis = world.diagnose(Subject::Time(ONSET_MS)).await;
    assert_doubt(&diagnosis, DoubtKind::ShortHistory, "only 1m 30s of samples");
}

#[tokio::test]
async fn a_notification_begins_with_its_doubts() {
    let mut world = world();
    world.gauge("lag{pod=\"a\"}", 0.1, since(-78, |_| 60.0));
    world.rule("Behind", "lag > 5", &["pod=\"a\""]);
    let diagnoser = world.diagnoser();
    let alert = labels("{alertname=\"Behind\"}");
    let text = diagnoser
        .summarize(caller(Duration::from_secs(60)), alert)
        .await
        .unwrap();
    let start = "Unsure: the subject didn't change clearly at the given time, and it began only 20m earlier \
                 (2027-01-15T07:40:30Z); the series are ranked by their own changes instead.\n\
                 This may be unrelated. The metric queue_length of broker rose from 19.9 to 90.2, 30s before the alert.\n\
                 Changed with it:\n1. queue_length";
    assert!(text.starts_with(start), "{text}");
}
