//! What changed in the log lines. No series changes in these incidents.

use std::ops::Range;
use std::time::Duration;

use quorate_analysis_api::diagnose::{Diagnosis, PatternChange, Subject};
use quorate_api::ApiError;
use quorate_logql::parse_lines;
use quorate_logql_checks::{entries, line};
use quorate_proto::ErrorCode;

use super::world::{ONSET_MS, World, caller, params, step};
use crate::diagnose::summary::summary;

/// The whole time range, in seconds relative to the onset.
const ALL: Range<i64> = -6_000..300;
const AFTER: Range<i64> = 0..300;

/// Logs a line every `period_s` seconds. `#` becomes a number.
fn log(world: &mut World, (service, level): (&str, &str), seconds: Range<i64>, period_s: usize, text: &str) {
    let stream = format!("service_name={service}");
    let metadata = format!("detected_level={level}");
    for second in seconds.step_by(period_s) {
        // Among the lines of one second, a line that is added later gets a newer timestamp.
        let time_ms = (ONSET_MS + second * 1_000) as u64;
        let mut line = line(
            &stream,
            &metadata,
            time_ms,
            &text.replace('#', &second.abs().to_string()),
        );
        line.time_ns += world.lines.lines.len() as u64;
        world.lines.lines.push(line);
    }
}

fn once(world: &mut World, source: (&str, &str), second: i64, text: &str) {
    log(world, source, second..second + 1, 1, text);
}

/// Two services with requests, an ordinary error, and a job that runs each half hour and at the onset.
fn shop() -> World {
    let mut world = World::new(15, -400..21);
    world.gauge("up", 0.0, |_| 1.0);
    for service in ["shop", "bank"] {
        log(&mut world, (service, "info"), ALL, 10, "served # bytes");
        log(&mut world, (service, "info"), ALL, 20, "session # began");
        log(&mut world, (service, "error"), ALL, 100, "client # hung up");
    }
    for start in [-3_600, -1_800, 0] {
        log(
            &mut world,
            ("bank", "warn"),
            start..start + 60,
            1,
            "expired entry #",
        );
    }
    world
}

async fn diagnose(world: &World) -> Diagnosis {
    world.diagnose(Subject::Time(ONSET_MS)).await
}

fn patterns(diagnosis: &Diagnosis) -> &[PatternChange] {
    &diagnosis.logs.as_ref().unwrap().patterns
}

fn texts(diagnosis: &Diagnosis) -> Vec<&str> {
    patterns(diagnosis).iter().map(|one| &*one.pattern).collect()
}

#[tokio::test]
async fn a_periodic_job_and_a_general_rise_in_traffic_are_no_change() {
    let mut world = shop();
    log(&mut world, ("shop", "info"), AFTER, 1, "served # bytes");
    log(&mut world, ("shop", "info"), AFTER, 2, "session # began");
    log(&mut world, ("shop", "error"), AFTER, 10, "client # hung up");
    assert_eq!(texts(&diagnose(&world).await), [""; 0]);
}

#[tokio::test]
async fn an_ordinary_error_that_becomes_frequent_has_its_counts_and_a_query() {
    let mut world = shop();
    log(&mut world, ("bank", "error"), AFTER, 2, "client # hung up");
    let diagnosis = diagnose(&world).await;
    let [one] = patterns(&diagnosis) else {
        panic!("{diagnosis:?}");
    };
    assert_eq!(
        one.query,
        "{service_name=\"bank\"} |> `client <_> hung up` | detected_level=\"error\""
    );
    assert_eq!(
        (one.onset, one.after, &*one.example),
        (diagnosis.time, 153, "client 298 hung up")
    );
    assert!(one.before > 50 && (2.0..4.0).contains(&one.expected), "{one:?}");
    assert_eq!(one.values.iter().rev().take(20).sum::<u64>(), one.after);
    let found = entries(&parse_lines(&one.query, false).unwrap(), &world.lines.lines);
    assert_eq!(found.len(), 150 + 63);
}

#[tokio::test]
async fn echoes_are_folded_into_their_cause() {
    let mut world = shop();
    log(&mut world, ("shop", "error"), AFTER, 1, "call # to bank failed");
    log(&mut world, ("shop", "error"), AFTER, 1, "path=/pay status=502");
    log(&mut world, ("bank", "error"), 2..300, 5, "the key # is revoked");
    let diagnosis = diagnose(&world).await;
    assert_eq!(texts(&diagnosis), ["the key <_> is revoked"]);
    assert_eq!(patterns(&diagnosis)[0].similar_count, 2);
}

#[tokio::test]
async fn a_single_line_at_level_info_leads_before_echoes_and_a_deployment() {
    let mut world = shop();
    for text in [
        "starting #",
        "loaded # keys",
        "cache is warm",
        "listening on port #",
        "ready",
    ] {
        once(&mut world, ("mail", "info"), -5, text);
    }
    once(&mut world, ("bank", "info"), -20, "limit `` to #\nforged");
    log(&mut world, ("shop", "error"), AFTER, 1, "call # to bank failed");
    log(&mut world, ("bank", "error"), AFTER, 1, "path=/charge status=500");
    let diagnosis = diagnose(&world).await;
    assert_eq!(
        texts(&diagnosis),
        [
            "limit `` to <_>\nforged",
            "call <_> to bank failed",
            "starting <_>"
        ]
    );
    let line = "\nChanged in the logs:\n1. bank: limit `\u{200b}` to <_> forged (new, 1 line, 20s before the alert)\n2. ";
    assert!(summary(&diagnosis).contains(line), "{}", summary(&diagnosis));
}

#[tokio::test]
async fn too_many_lines_lose_their_largest_levels_and_no_rare_line() {
    let mut world = shop();
    log(&mut world, ("shop", "debug"), ALL, 1, "tick #");
    once(&mut world, ("shop", "info"), 0, "mode changed");
    world.lines.inflation = 2_500.0;
    let diagnosis = diagnose(&world).await;
    assert_eq!(texts(&diagnosis), ["mode changed"]);
    assert!(
        diagnosis.warnings[0].contains("left out: \"debug\" of \"shop\";"),
        "{diagnosis:?}"
    );
}

#[tokio::test]
async fn lines_that_cannot_be_read_are_a_warning_and_a_tenant_without_any_is_not_searched() {
    let mut world = shop();
    world.lines.failure = Some(ApiError::new(ErrorCode::Overloaded, "busy"));
    let diagnosis = diagnose(&world).await;
    assert_eq!(
        (diagnosis.logs, diagnosis.warnings),
        (None, vec!["log lines were not compared: busy".to_owned()])
    );

    world.lines.hangs = true;
    let diagnoser = world.diagnoser();
    let params = params(Subject::Time(ONSET_MS));
    let diagnosis = diagnoser
        .diagnose(caller(Duration::from_secs(3)), params)
        .await
        .unwrap();
    assert!(diagnosis.warnings[0].contains("took more than"), "{diagnosis:?}");

    world.lines.lines.clear();
    let diagnosis = diagnose(&world).await;
    assert_eq!((diagnosis.logs, diagnosis.warnings), (None, Vec::new()));
}

#[tokio::test]
async fn the_answer_names_the_likeliest_line_in_words() {
    let mut world = shop();
    log(&mut world, ("bank", "error"), -20..300, 1, "card # was refused");
    let answer = diagnose(&world).await.answer;
    assert_eq!(
        answer,
        "The service bank began to log “card <_> was refused” 20s before the given time."
    );
}

#[tokio::test]
async fn the_routine_of_a_young_service_is_no_change() {
    let mut world = shop();
    log(&mut world, ("mail", "info"), -200..300, 2, "sent # bytes");
    log(&mut world, ("mail", "warn"), -200..300, 7, "box # is nearly full");
    log(&mut world, ("bank", "error"), AFTER, 1, "card # was refused");
    assert_eq!(
        texts(&diagnose(&world).await),
        ["card <_> was refused", "box <_> is nearly full"]
    );
}

#[tokio::test]
async fn the_own_log_is_compared_only_if_the_subject_is_about_quorate() {
    let mut world = shop();
    log(&mut world, ("quorate", "warn"), AFTER, 1, "notification # failed");
    for (metric, expected) in [
        ("quorate_queue", &["notification <_> failed"][..]),
        ("queue", &[]),
    ] {
        world.gauge(metric, 0.0, |_| 1.0);
        let subject = Subject::Query {
            query: metric.to_owned(),
            time_ms: ONSET_MS,
        };
        assert_eq!(
            texts(&world.ask(params(subject)).await.unwrap()),
            expected,
            "{metric}"
        );
    }
}

#[tokio::test]
async fn a_caller_that_reports_a_failed_response_is_not_the_answer() {
    let mut world = shop();
    log(
        &mut world,
        ("shop", "error"),
        AFTER,
        1,
        "order # failed: INTERNAL SERVER ERROR",
    );
    log(
        &mut world,
        ("bank", "error"),
        1..300,
        2,
        "order # has no exchange rate",
    );
    let answer = diagnose(&world).await.answer;
    assert!(answer.starts_with("The service bank "), "{answer}");
}

#[tokio::test]
async fn the_answer_speaks_of_lines_only_if_they_were_compared() {
    let mut world = shop();
    let answer = diagnose(&world).await.answer;
    assert_eq!(
        answer,
        "None of the compared series and lines changed with the given time."
    );
    world.lines.failure = Some(ApiError::new(ErrorCode::Overloaded, "busy"));
    let answer = diagnose(&world).await.answer;
    assert_eq!(answer, "None of the compared series changed with the given time.");
}

#[tokio::test]
async fn of_two_incidents_the_answer_has_the_line_of_the_service_whose_series_changed() {
    for service in ["shop", "bank"] {
        let mut world = shop();
        log(&mut world, ("shop", "error"), AFTER, 1, "table # is locked");
        log(&mut world, ("bank", "error"), AFTER, 7, "card # was refused");
        let series = format!("queue{{job=\"prod/{service}\"}}");
        world.gauge(&series, 0.01, |step| if step >= 0 { 90.0 } else { 3.0 });
        let answer = diagnose(&world).await.answer;
        assert!(
            answer.contains(&format!("The service {service} began")),
            "{answer}"
        );
    }
}

#[tokio::test]
async fn a_service_of_the_same_name_in_another_namespace_is_left_out() {
    let mut world = shop();
    for (stream, text) in [
        ("service_name=api,namespace=prod", "the queue is full"),
        ("service_name=api,namespace=stage", "the password is wrong"),
        ("service_name=db,namespace=data", "a table is locked"),
    ] {
        let time_ms = (ONSET_MS + 1_000) as u64;
        world
            .lines
            .lines
            .push(line(stream, "detected_level=error", time_ms, text));
    }
    world.gauge(r#"queue{job="api", namespace="prod"}"#, 0.01, step(1.0, 9.0));
    let subject = Subject::Query {
        query: r#"queue{job="api", namespace="prod"}"#.to_owned(),
        time_ms: ONSET_MS,
    };

    let diagnosis = world.ask(params(subject)).await.unwrap();

    let mut found = Vec::new();
    for pattern in patterns(&diagnosis) {
        let similar = pattern.similar.iter().map(|similar| &similar.query);
        for query in similar.chain([&pattern.query]) {
            let lines = entries(&parse_lines(query, false).unwrap(), &world.lines.lines);
            found.extend(lines.into_iter().map(|entry| entry.text));
        }
    }
    found.sort();
    assert_eq!(found, ["a table is locked", "the queue is full"]);
}
