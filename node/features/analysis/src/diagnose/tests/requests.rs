//! How alerts and expressions become a subject, and what a request may ask for.

use std::time::Duration;

use quorate_analysis_api::diagnose::{DiagnoseParams, Subject};
use quorate_proto::ErrorCode;
use quorate_ruler_api::AlertDiagnoser as _;
use quorate_series::STALE_NAN_BITS;

use super::world::{ONSET_MS, World, caller, labels, params, query, step};
use crate::diagnose::histograms::{Families, Piece};

const NONE: f64 = f64::NAN;

fn alert(text: &str) -> Subject {
    Subject::Alert(text.to_owned())
}

fn world() -> World {
    let mut world = World::new(15, -200..20);
    world.gauge("lag{pod=\"a\"}", 0.05, step(1.0, 9.0));
    world.gauge("lag{pod=\"b\"}", 0.05, step(1.0, 90.0));
    world.gauge("limit{pod=\"a\"}", 0.0, |_| 5.0);
    world.gauge("calm{pod=\"a\"}", 0.1, |_| 5.0);
    world.gauge("up{pod=\"a\"}", 0.0, step(1.0, 0.0));
    world.gauge("gone{pod=\"a\"}", 0.0, step(1.0, NONE));
    world.counter("new_total{pod=\"a\"}", 0.1, step(NONE, 2.0));
    world.gauge("pool_used{job=\"db\"}", 0.0, step(3.0, 50.0));
    world
}

#[tokio::test]
async fn the_subject_is_the_series_of_the_alert_without_its_threshold() {
    let lag = "lag{pod=\"a\"}";
    for (expr, subject) in [
        ("lag > 5", lag),
        ("5 < (lag) < 100", lag),
        ("limit < lag", lag),
        ("lag > on (pod) limit", lag),
        ("(lag > 5 and calm > 1) unless on () hour() < 6", lag),
        ("calm > 100 or lag > 5", lag),
        ("(lag > bool 5) == 1", lag),
        ("max by (pod) (lag) > 5", "max by (pod) (lag{pod=\"a\"})"),
        ("anomaly_score(lag) > 1", lag),
        ("abs(anomaly_score(lag)) > 1", lag),
        ("outlier_score(lag[1h]) > 1", lag),
        ("outlier_score(lag[1h:1m]) > 1", lag),
        ("up == 0", "up"),
        ("count(up == 0) > 0", "sum(count(up == 0)) or vector(0)"),
        ("rate(new_total[1m]) > 0", "sum(rate(new_total[1m])) or vector(0)"),
        ("absent(gone)", "count(gone) or vector(0)"),
        ("absent_over_time(gone[1m]) == 1", "count(gone) or vector(0)"),
    ] {
        let mut world = world();
        world.rule("Behind", expr, &["pod=\"a\""]);
        let diagnosis = world.diagnose(alert("Behind")).await;
        let found = diagnosis.subject.unwrap_or_else(|| panic!("{expr}"));
        assert_eq!(found.query, subject, "{expr}");
        assert!(
            (found.onset - ONSET_MS as f64 / 1e3).abs() <= 30.0,
            "{expr}: {found:?}"
        );
        assert!(
            diagnosis
                .changes
                .iter()
                .any(|change| change.query == "pool_used{job=\"db\"}"),
            "{expr}"
        );
        assert_eq!(
            (diagnosis.time, diagnosis.warnings),
            (world.time_ms(2) as f64 / 1e3, vec![])
        );
    }
}

#[tokio::test]
async fn an_ambiguous_name_takes_the_first_alert_and_says_how_to_get_the_others() {
    let mut world = world();
    world.rule("Behind", "lag > 5", &["pod=\"a\"", "pod=\"b\""]);
    let first = world.diagnose(alert("Behind")).await;
    assert_eq!(first.subject.unwrap().metric["pod"], "a");
    let (said, other) = first.warnings[0].split_once("such as ").unwrap();
    assert!(said.starts_with("2 alerts match"), "{said}");
    let second = world.diagnose(alert(other)).await;
    assert_eq!(
        (&*second.subject.unwrap().metric["pod"], second.warnings),
        ("b", vec![])
    );

    let unknown = world.ask(params(alert("Behnid"))).await.unwrap_err();
    assert_eq!(unknown.code, ErrorCode::NotFound);
    assert!(
        unknown
            .message
            .ends_with("among the active alerts are \"Behind\""),
        "{unknown}"
    );
}

#[tokio::test]
async fn a_label_that_the_rule_passes_on_distinguishes_the_series() {
    let mut world = World::new(15, -200..20);
    world.gauge("lag{job=\"x\", service=\"a\"}", 0.05, step(1.0, 90.0));
    world.gauge("lag{job=\"x\", service=\"b\"}", 0.05, step(1.0, 9.0));
    // The rule also replaces `job`. In the second alert, the template for `service` has produced a value that no series
    // has.
    world.rule("Behind", "lag > 5", &["service=\"b\"", "service=\"B\""]);
    let rule = &mut world.groups[0].group.rules[0];
    rule.labels
        .insert("service".to_owned(), "{{ $labels.service }}".to_owned());
    let passed = world.diagnose(alert("Behind{service=\"b\"}")).await;
    assert_eq!(
        (&*passed.subject.unwrap().metric["service"], passed.warnings),
        ("b", vec![])
    );
    let replaced = world.diagnose(alert("Behind{service=\"B\"}")).await;
    assert_eq!(replaced.subject.unwrap().metric["service"], "a");
    assert!(replaced.warnings[0].contains("2 series that fit the alert's labels"));
}

#[tokio::test]
async fn an_alert_from_elsewhere_is_a_bare_time_while_it_fires() {
    let mut world = world();
    world.receive("{alertname=\"Remote\", pod=\"a\"}", ONSET_MS, 0);
    world.receive("{alertname=\"Remote\", pod=\"b\"}", ONSET_MS - 60_000, ONSET_MS);
    let diagnosis = world.diagnose(alert("Remote")).await;
    assert!(diagnosis.subject.is_none() && diagnosis.warnings.len() == 1);
    assert_eq!(diagnosis.time, ONSET_MS as f64 / 1e3);
    assert!(
        diagnosis
            .changes
            .iter()
            .any(|change| change.query == "pool_used{job=\"db\"}")
    );
    let ended = world.ask(params(alert("Remote{pod=\"b\"}"))).await;
    assert_eq!(ended.unwrap_err().code, ErrorCode::NotFound);
}

#[tokio::test]
async fn a_resolved_alert_is_found_in_its_history() {
    let mut world = World::new(15, -200..200);
    let during = |inside: f64, outside: f64| move |nth| if (0..20).contains(&nth) { inside } else { outside };
    world.gauge("lag{pod=\"a\"}", 0.05, during(9.0, 1.0));
    world.gauge("pool_used{job=\"db\"}", 0.05, during(50.0, 3.0));
    world.gauge(
        "ALERTS_FOR_STATE{alertname=\"Behind\", job=\"of the rule\", pod=\"a\"}",
        0.0,
        during(1.8e9, NONE),
    );
    world.rule("Behind", "lag > 5", &[]);
    let diagnosis = world.diagnose(alert("Behind")).await;
    assert_eq!(
        (diagnosis.time, &*diagnosis.subject.unwrap().query),
        (1.8e9, "lag")
    );
    assert_eq!(diagnosis.changes[0].after.round(), 50.0);
    assert!(diagnosis.warnings[0].contains("has resolved"));
}

#[tokio::test]
async fn the_resolved_alert_that_began_last_is_found_among_more_than_are_examined() {
    let mut world = World::new(15, 0..2);
    for pod in 0..10_100 {
        let state = format!("ALERTS_FOR_STATE{{alertname=\"Behind\", pod=\"{pod:05}\"}}");
        world.gauge(&state, 0.0, move |_| 1.8e9 - f64::from(10_099 - pod));
    }
    let diagnosis = world.diagnose(alert("Behind{pod=~\"\\\\d+\"}")).await;
    let warnings = diagnosis.warnings.join("\n");
    let expected = "10000 alerts match, and this is Behind{pod=\"10099\"}";
    assert!(warnings.contains(expected), "{warnings}");
}

#[tokio::test]
async fn a_subject_without_a_change_is_a_bare_time() {
    let unchanged = "the subject has no series that changed";
    for (expr, why) in [
        ("limit", unchanged),
        ("unknown", "no series matches"),
        ("unknown or limit", unchanged),
        ("vector(1)", unchanged),
        ("1", unchanged),
    ] {
        let diagnosis = world().diagnose(query(expr)).await;
        assert!(
            diagnosis.subject.is_none() && !diagnosis.changes.is_empty(),
            "{expr}"
        );
        assert!(diagnosis.warnings[0].starts_with(why), "{expr}");
    }
}

#[tokio::test]
async fn noise_is_no_clear_change() {
    let mut world = World::new(15, -200..40);
    for nth in 0..20 {
        world.gauge(&format!("noise{nth}"), 0.2, |_| 100.0);
    }
    world.gauge("shifted", 0.2, step(100.0, 135.0));
    for nth in 0..20 {
        let warnings = world
            .ask(params(query(&format!("noise{nth}"))))
            .await
            .unwrap()
            .warnings;
        assert!(
            warnings[0].starts_with("the subject didn't change clearly"),
            "{warnings:?}"
        );
    }
    assert_eq!(world.diagnose(query("shifted")).await.warnings, [""; 0]);
}

#[tokio::test]
async fn unusable_values_are_named_and_never_shown_as_zero() {
    for (before, after, shown) in [
        (5.5, f64::INFINITY, "+Inf"),
        (5.5, f64::NAN, "NaN"),
        (5e200, 5e201, "5.000e200"),
    ] {
        let mut world = World::new(15, -200..20);
        world.gauge("pool_used", 0.0, step(3.0, 50.0));
        world.gauge("always_infinite", 0.0, |_| f64::INFINITY);
        world.gauge("ended", 0.0, step(1.0, 2.0));
        world.store.series[2].samples.values[219] = f64::from_bits(STALE_NAN_BITS);
        world.gauge("spike", if before < 10.0 { 0.05 } else { 0.0 }, |_| before);
        world.store.series[3].samples.values[200..].fill(after);
        let diagnosis = world.diagnose(query("spike")).await;
        assert!(diagnosis.subject.is_none(), "{diagnosis:?}");
        assert!(
            diagnosis
                .changes
                .iter()
                .all(|change| !change.query.contains("spike"))
        );
        let [of_subject, why, of_all] = &diagnosis.warnings[..] else {
            panic!("{:?}", diagnosis.warnings);
        };
        assert!(
            of_subject.contains(&format!("1 of the subject's series: spike is {shown} at")),
            "{of_subject}"
        );
        assert!(why.contains("values that can be compared"), "{why}");
        assert!(
            of_all.contains(&format!("1 of the compared series: spike is {shown} at")),
            "{of_all}"
        );
    }
}

#[tokio::test]
async fn the_series_about_alerts_are_a_subject_only_by_name() {
    let mut world = World::new(15, -200..20);
    world.gauge("lag{pod=\"a\"}", 0.05, step(1.0, 90.0));
    let state = "ALERTS_FOR_STATE{alertname=\"Behind\", job=\"of the rule\", pod=\"a\"}";
    world.gauge(state, 0.0, step(NONE, 1.8e9));
    world.rule("Behind", "{pod=~\"a|b\"} > 10", &["pod=\"a\""]);
    let diagnosis = world.diagnose(alert("Behind")).await;
    assert_eq!(
        (
            &*diagnosis.subject.unwrap().metric["__name__"],
            diagnosis.warnings
        ),
        ("lag", vec![])
    );
    assert!(world.diagnose(query("ALERTS_FOR_STATE")).await.subject.is_some());
}

#[tokio::test]
async fn a_change_that_rounding_hides_has_its_difference() {
    for (after, shown) in [
        (1e12 + 5e3, "1e12 → 1e12 (+5e3)"),
        (1e12 - 5e3, "1e12 → 1e12 (-5e3)"),
        (2e12, "1e12 → 2e12"),
    ] {
        let mut world = World::new(15, -200..20);
        world.gauge("large", 0.0, step(1e12, after));
        let subject = world.diagnose(query("large")).await.subject.unwrap();
        assert_eq!(subject.show_means(|value| format!("{value:.0e}")), shown);
    }
}

#[tokio::test]
async fn a_notification_gets_three_lines() {
    let mut world = World::new(15, -200..20);
    world.gauge("lag{pod=\"a\"}", 0.05, step(1.0, 9.0));
    for (job, after) in [("a", 4_567.0), ("b", 10.0), ("c", 6.0), ("d", 4.0)] {
        world.gauge(&format!("used{{job={job:?}}}"), 0.0, step(3.0, after));
    }
    world.rule("Behind", "lag > 5", &["pod=\"a\""]);
    let relabeled = labels("{alertname=\"Behind\", pod=\"a\", region=\"eu\"}");
    let text = world
        .diagnoser()
        .summarize(caller(Duration::from_secs(60)), relabeled)
        .await
        .unwrap();
    assert_eq!(
        text,
        "The metric used of a rose from 3 to 4570, 30s before the alert.\n\
         Changed with it:\n1. used{job=\"a\"}: 3 → 4570, 30s before the alert\n\
         2. used{job=\"b\"}: 3 → 10, 30s before the alert\n3. used{job=\"c\"}: 3 → 6, 30s before the alert"
    );
}

#[tokio::test]
async fn the_range_and_the_candidates_can_be_chosen() {
    let asked = DiagnoseParams {
        before_ms: Some(600_000),
        after_ms: Some(60_000),
        matches: vec!["{job=\"db\"}".to_owned(), "up".to_owned()],
        limit: 1,
        ..params(query("lag"))
    };
    let diagnosis = world().ask(asked).await.unwrap();
    assert_eq!(
        (diagnosis.time - diagnosis.start, diagnosis.end - diagnosis.time),
        (600.0, 60.0)
    );
    assert_eq!((diagnosis.compared, diagnosis.changes.len()), (2, 1));
    assert_eq!(diagnosis.subject.unwrap().query, "lag{pod=\"b\"}");
    assert!(diagnosis.warnings[0].starts_with("the expression has 2 series"));
}

#[tokio::test]
async fn beyond_the_limit_the_nearest_series_are_compared() {
    let mut world = World::new(15, -100..20);
    world.bystanders(100);
    world.gauge("lag{job=\"z\", instance=\"1\"}", 0.05, step(1.0, 9.0));
    world.gauge("zombies{job=\"z\", instance=\"2\"}", 0.05, step(1.0, 9.0));
    world.max_series = 102;
    assert_eq!(world.diagnose(query("lag")).await.warnings, [""; 0]);
    world.max_series = 2;
    let diagnosis = world.diagnose(query("lag")).await;
    assert_eq!(diagnosis.changes[0].metric["__name__"], "zombies");
    assert!(
        diagnosis.warnings[0]
            .starts_with("only 2 series were compared, first those with instance=\"1\", then job=\"z\"")
    );
}

#[tokio::test]
async fn the_samples_are_limited_to_four_times_those_of_a_query() {
    let mut world = World::new(15, -80..20);
    world.bystanders(120);
    let asked = || params(Subject::Time(ONSET_MS));
    world.max_samples = 3_000;
    assert_eq!(world.ask(asked()).await.unwrap().other_warnings(), [""; 0]);
    world.max_samples = 2_999;
    let warning = world.ask(asked()).await.unwrap().warnings.remove(0);
    assert!(
        warning.starts_with("only 119 series") && warning.contains("4 times read.max_samples=2999"),
        "{warning}"
    );
    world.max_samples = 24;
    let error = world.ask(asked()).await.unwrap_err();
    assert!(
        error.code == ErrorCode::QueryLimit && error.message.contains("read.max_samples=24"),
        "{error}"
    );
}

#[test]
fn a_histogram_that_found_no_room_is_left_out_whole() {
    let rates = [1.0; 100];
    let mut families = Families::new(1_500);
    for selector in [
        "a_bucket{le=\"1\"}",
        "a_bucket{le=\"+Inf\"}",
        "b_bucket{le=\"+Inf\"}",
        "b_bucket{le=\"1\"}",
    ] {
        families.add(Piece::of(&labels(selector), 1, &rates).unwrap());
    }
    let kept: Vec<_> = families.take().into_iter().map(|(labels, _)| labels).collect();
    assert_eq!((kept, families.left_out), (vec![labels("a")], 1));
}

#[tokio::test]
async fn what_is_wrong_is_refused() {
    let valid = || params(query("lag"));
    let mut partial = valid();
    partial.read.partial_response = true;
    for (asked, word) in [
        (params(query("lag >")), "parse error"),
        (params(query("lag[5m]")), "instant vector"),
        (params(query(&vec!["lag"; 5_000].join(" + "))), "query"),
        (params(alert("Behind{pod=")), "selector"),
        (params(Subject::Time(i64::MAX)), "now"),
        (params(Subject::Time(i64::MIN)), "1970"),
        (
            DiagnoseParams {
                limit: 101,
                ..valid()
            },
            "limit",
        ),
        (
            DiagnoseParams {
                before_ms: Some(i64::MAX),
                ..valid()
            },
            "before",
        ),
        (
            DiagnoseParams {
                after_ms: Some(-1),
                ..valid()
            },
            "after",
        ),
        (
            DiagnoseParams {
                matches: vec!["{".to_owned()],
                ..valid()
            },
            "match[]",
        ),
        (
            DiagnoseParams {
                matches: vec!["up".to_owned(); 17],
                ..valid()
            },
            "match[]",
        ),
        (partial, "partial_response"),
    ] {
        let error = world().ask(asked).await.unwrap_err();
        assert!(
            error.code == ErrorCode::BadData && error.message.contains(word),
            "{error}"
        );
    }
    // The most deeply nested expression that the engine accepts must not overflow the stack here.
    assert!(
        world()
            .ask(params(query(&vec!["lag"; 380].join(" or "))))
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn the_deadline_ends_a_diagnosis_and_frees_its_turn() {
    let mut world = world();
    world.store.hangs = true;
    let diagnoser = world.diagnoser();
    for _ in 0..20 {
        let error = diagnoser
            .diagnose(caller(Duration::from_millis(1)), params(query("lag")))
            .await;
        assert_eq!(error.unwrap_err().code, ErrorCode::Timeout);
    }
}
