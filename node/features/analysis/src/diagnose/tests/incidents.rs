//! Checks which change ranks first in each kind of incident.

use std::sync::Arc;

use quorate_analysis_api::diagnose::{Diagnosis, Kind, Presence, Subject};
use quorate_api::RawSeries;
use quorate_series::histogram::Span;
use quorate_series::{Histogram, Metadata, MetricType, SampleColumns};

use super::world::{ONSET_MS, World, labels, params, query, step};

const NONE: f64 = f64::NAN;

fn queries(diagnosis: &Diagnosis) -> Vec<&str> {
    diagnosis
        .changes
        .iter()
        .map(|change| change.query.as_str())
        .collect()
}

fn is_near(value: f64, expected: f64) -> bool {
    (value - expected).abs() <= 0.15 * expected
}

#[tokio::test]
async fn the_culprit_leads_its_callers_at_any_interval() {
    for (interval_s, samples) in [(1, -540..60), (15, -480..20), (300, -24..3)] {
        let mut world = World::new(interval_s, samples);
        for (job, before) in [("front", 0.2), ("api", 0.1), ("db", 0.01)] {
            for (statistic, factor) in [("mean", 1.0), ("p90", 2.0), ("p99", 3.0)] {
                let selector = format!("latency_seconds{{job={job:?}, statistic={statistic:?}}}");
                world.gauge(&selector, 0.05, step(before * factor, before * factor + 0.4));
            }
            world.counter(&format!("requests_total{{job={job:?}}}"), 0.05, step(100.0, 40.0));
        }
        world.gauge("job:latency:mean{job=\"front\"}", 0.05, step(0.2, 0.6));
        world.gauge("uptime_seconds{job=\"db\"}", 0.0, |nth| {
            1e4 + (nth * interval_s) as f64
        });
        world.gauge("last_gc_seconds{job=\"db\"}", 0.0, |nth| {
            1.8e9 + (nth.div_euclid(5) * 5 * interval_s) as f64
        });
        world.gauge("ALERTS{alertname=\"Slow\"}", 0.0, step(NONE, 1.0));
        world.gauge("slo:current_burn_rate:ratio{job=\"slo\"}", 0.0, step(0.1, 30.0));
        world.bystanders(200);
        let diagnosis = world
            .diagnose(query("latency_seconds{job=\"front\", statistic=\"mean\"} > 0.5"))
            .await;

        let jobs: Vec<&str> = diagnosis
            .changes
            .iter()
            .map(|change| &*change.metric["job"])
            .collect();
        assert_eq!(
            jobs[..2],
            ["db", "api"],
            "{interval_s} s: {:#?}",
            queries(&diagnosis)
        );
        let first = &diagnosis.changes[0];
        let subject = diagnosis.subject.as_ref().unwrap();
        assert!(
            first.correlation > 0.95 && first.before < 0.04 && is_near(first.after, 0.42),
            "{first:?}"
        );
        assert!((first.onset - ONSET_MS as f64 / 1e3).abs() < diagnosis.step);
        assert_eq!(first.similar_count, 2);
        assert_eq!(subject.similar, ["job:latency:mean{job=\"front\"}"]);
        let is_excluded = |query: &&str| {
            ["uptime", "last_gc", "ALERTS", "slo:"]
                .iter()
                .any(|name| query.contains(name))
        };
        assert!(
            !queries(&diagnosis).iter().any(is_excluded),
            "{:#?}",
            queries(&diagnosis)
        );
    }
}

/// A diagnosis of a bare time is what the Changes view asks for.
#[tokio::test]
async fn a_bare_time_finds_an_error_rate_among_thousands_of_series() {
    for (interval_s, samples, bystanders) in [(15, -200..12, 3_000), (1, -540..60, 200), (300, -24..3, 200)] {
        let mut world = World::new(interval_s, samples);
        world.counter(
            "http_requests_total{job=\"shop\", code=\"500\"}",
            0.5,
            step(0.2, 25.0),
        );
        world.counter(
            "http_requests_total{job=\"shop\", code=\"200\"}",
            0.1,
            step(99.8, 75.0),
        );
        world.gauge("go_threads{job=\"cache\"}", 0.0, step(10.0, 11.0));
        world.bystanders(bystanders);
        for time_ms in [ONSET_MS, world.time_ms(world.samples.end - 1)] {
            let diagnosis = world.diagnose(Subject::Time(time_ms)).await;
            let first = &diagnosis.changes[0];
            assert!(
                first.query.starts_with("rate(http_requests_total{code=\"500\""),
                "{interval_s} s: {:#?}",
                queries(&diagnosis)
            );
            assert!(first.before < 1.0 && first.after > 15.0, "{first:?}");
            assert!(diagnosis.changes.iter().all(|change| change.presence.is_none()));
            assert_eq!(diagnosis.compared, bystanders + 3);
        }
    }
}

#[tokio::test]
async fn a_target_that_died_is_one_line_and_a_new_error_counter_another() {
    let mut world = World::new(15, -200..20);
    world.gauge("up{job=\"db\", instance=\"a\"}", 0.0, step(1.0, 0.0));
    for nth in 0..30 {
        world.gauge(
            &format!("db_gauge_{nth}{{job=\"db\", instance=\"a\"}}"),
            0.1,
            step(5.0, NONE),
        );
    }
    world.gauge("pushed{job=\"batch\"}", 0.1, step(5.0, NONE));
    world.counter("failures_total{job=\"api\"}", 0.1, step(NONE, 3.0));
    world.counter("errors_total{job=\"front\"}", 0.1, step(0.1, 3.0));
    world.bystanders(200);
    // The subject is a rate over five minutes, so it rises gradually, while the other series change in one step.
    let diagnosis = world
        .diagnose(query("rate(errors_total{job=\"front\"}[5m])"))
        .await;
    let of = |job: &str| {
        diagnosis.changes[..4]
            .iter()
            .find(|change| change.metric["job"] == job)
            .unwrap_or_else(|| panic!("{:#?}", queries(&diagnosis)))
    };
    assert_eq!(
        (&*of("db").query, of("db").similar_count),
        ("up{instance=\"a\",job=\"db\"}", 30)
    );
    assert_eq!(of("batch").presence, Some(Presence::Vanished));
    assert_eq!(
        of("api").query,
        "sum(rate(failures_total{job=\"api\"}[38s])) or vector(0)"
    );
    assert!(of("api").before == 0.0 && is_near(of("api").after, 3.0));
}

#[tokio::test]
async fn an_earlier_incident_does_not_count() {
    let mut world = World::new(1, -600..40);
    let earlier = |nth: i64| (-100..-60).contains(&nth);
    world.gauge("latency{job=\"front\"}", 0.1, |nth| {
        if earlier(nth) { 50.0 } else { step(1.0, 5.0)(nth) }
    });
    world.gauge("latency{job=\"cache\"}", 0.1, |nth| {
        if earlier(nth) { 50.0 } else { 1.0 }
    });
    world.gauge("latency{job=\"db\"}", 0.1, step(1.0, 5.0));
    let diagnosis = world.diagnose(query("latency{job=\"front\"}")).await;
    assert_eq!(queries(&diagnosis), ["latency{job=\"db\"}"]);
}

#[tokio::test]
async fn replicas_are_folded_but_not_the_one_that_differs() {
    let mut world = World::new(15, -40..10);
    world.gauge("latency{job=\"front\"}", 0.05, step(1.0, 2.0));
    // There are more replicas than the ranking holds at once.
    for nth in 0..5_000 {
        world.gauge(
            &format!("latency{{job=\"api\", instance=\"{nth}\"}}"),
            0.01,
            step(0.5, 1.0),
        );
    }
    world.gauge("latency{job=\"api\", instance=\"bad\"}", 0.05, step(0.5, 9.0));
    let diagnosis = world.diagnose(query("latency{job=\"front\"}")).await;
    assert_eq!(diagnosis.changes[0].metric["instance"], "bad");
    let folded: Vec<_> = diagnosis
        .changes
        .iter()
        .map(|change| (change.similar_count, change.similar.len()))
        .collect();
    assert_eq!(folded, [(0, 0), (4_999, 10)]);
}

#[tokio::test]
async fn opposite_changes_are_not_folded() {
    let mut world = World::new(15, -100..20);
    world.gauge("latency{job=\"front\"}", 0.05, step(1.0, 2.0));
    for (disk, before, after) in [("a", 30e9, 5e9), ("b", 5e9, 35e9), ("c", 9e9, 90e9)] {
        world.gauge(
            &format!("disk_free_bytes{{job=\"db\", disk={disk:?}}}"),
            0.01,
            step(before, after),
        );
    }
    let changes = world.diagnose(query("latency")).await.changes;
    let mut lines = Vec::from_iter(
        changes
            .iter()
            .map(|change| (change.after > change.before, change.similar_count)),
    );
    lines.sort_unstable();
    assert_eq!(lines, [(false, 0), (true, 1)]);
}

#[tokio::test]
async fn histograms_and_summaries_are_quantiles_and_means() {
    let mut world = World::new(15, -100..20);
    world.gauge("latency{job=\"front\"}", 0.05, step(1.0, 2.0));
    for (le, before, after) in [
        ("0.1", 9.0, 1.0),
        ("1", 10.0, 2.0),
        ("10", 10.0, 10.0),
        ("+Inf", 10.0, 10.0),
    ] {
        world.counter(
            &format!("rpc_duration_bucket{{job=\"classic\", le={le:?}}}"),
            0.0,
            step(before, after),
        );
    }
    world.counter("rpc_duration_sum{job=\"summary\"}", 0.05, step(1.0, 30.0));
    world.counter("rpc_duration_count{job=\"summary\"}", 0.0, |_| 10.0);
    let mut samples = SampleColumns::new();
    let mut counts = [0.0; 2];
    for nth in world.samples.clone() {
        counts[usize::from(nth >= 0)] += 10.0;
        let histogram = Histogram {
            count: counts[0] + counts[1],
            sum: counts[0] + 8.0 * counts[1],
            positive_spans: vec![Span { offset: 0, length: 1 }, Span { offset: 2, length: 1 }],
            positive_buckets: counts.to_vec(),
            ..Histogram::default()
        };
        samples.push_histogram(world.time_ms(nth), Arc::new(histogram));
    }
    let labels = labels("rpc_duration{job=\"native\"}");
    world.store.series.push(RawSeries { labels, samples });

    let diagnosis = world.diagnose(query("latency")).await;
    let mut all: Vec<&String> = diagnosis
        .changes
        .iter()
        .flat_map(|change| change.similar.iter().chain([&change.query]))
        .collect();
    all.sort();
    assert_eq!(
        all,
        [
            "histogram_avg(rate(rpc_duration{job=\"native\"}[38s]))",
            "histogram_quantile(0.5, rate(rpc_duration_bucket{job=\"classic\"}[38s]))",
            "histogram_quantile(0.5, rate(rpc_duration{job=\"native\"}[38s]))",
            "histogram_quantile(0.95, rate(rpc_duration_bucket{job=\"classic\"}[38s]))",
            "histogram_quantile(0.95, rate(rpc_duration{job=\"native\"}[38s]))",
            "rate(rpc_duration_sum{job=\"summary\"}[38s]) / rate(rpc_duration_count{job=\"summary\"}[38s])",
        ]
    );
    assert_eq!(diagnosis.changes.len(), 3);
}

#[tokio::test]
async fn counters_are_recognized_by_metadata_then_by_name_and_shape() {
    let mut world = World::new(15, -100..20);
    world.gauge("latency{job=\"front\"}", 0.05, step(1.0, 2.0));
    world.counter("declared{job=\"a\"}", 0.1, step(0.0, 5.0));
    world.counter("shaped{job=\"b\"}", 0.1, step(1.0, 5.0));
    world.gauge("threads_count{job=\"c\"}", 0.1, step(10.0, 50.0));
    world.gauge("workers_total{job=\"d\"}", 0.0, step(10.0, 50.0));
    // The rate of this counter stays the same, though it is reset at the onset.
    world.gauge("reset_total{job=\"e\"}", 0.0, |nth| {
        if nth < 0 {
            1e3 + nth as f64
        } else {
            1.0 + nth as f64
        }
    });
    for (name, kind) in [
        ("declared", MetricType::Counter),
        ("workers_total", MetricType::Gauge),
    ] {
        world.store.metadata.insert(
            name.to_owned(),
            Metadata {
                kind,
                ..Metadata::default()
            },
        );
    }
    let diagnosis = world.diagnose(query("latency")).await;
    let mut found = queries(&diagnosis);
    found.sort_unstable();
    assert_eq!(
        found,
        [
            "rate(declared{job=\"a\"}[38s])",
            "rate(shaped{job=\"b\"}[38s])",
            "threads_count{job=\"c\"}",
            "workers_total{job=\"d\"}"
        ]
    );
}

#[tokio::test]
async fn no_metric_fills_the_list() {
    let mut world = World::new(15, -40..10);
    for nth in 0..1_100 {
        world.gauge(&format!("crowd{{n=\"{nth}\"}}"), 0.0, step(NONE, f64::from(nth)));
        world.gauge(
            &format!("errors{{m=\"{nth}\"}}"),
            0.05,
            step(1.0, 10.0 + f64::from(nth)),
        );
        world.gauge(&format!("failures{{job=\"{nth}\"}}"), 0.0, step(1.0, 10.0));
    }
    world.counter("cpu_seconds_total{host=\"web\"}", 0.05, step(0.2, 0.6));
    world.gauge("wait_seconds", 0.1, step(0.25, 4.4));
    let mut asked = params(Subject::Time(ONSET_MS));
    asked.limit = 15;
    let changes = world.ask(asked).await.unwrap().changes;
    let folded = |name: &str| -> Vec<usize> {
        let lines = changes.iter().filter(|change| change.metric["__name__"] == name);
        lines.map(|change| change.similar_count).collect()
    };
    assert_eq!(folded("crowd"), [1_099]);
    for name in ["cpu_seconds_total", "wait_seconds"] {
        assert_eq!(folded(name).len(), 1, "{name}");
    }
}

#[tokio::test]
async fn components_with_an_unknown_label_keep_their_lines() {
    let mut world = World::new(300, -24..3);
    for (part, before) in [("front", 0.2), ("api", 0.11), ("proxy", 0.105), ("db", 0.1)] {
        world.gauge(
            &format!("latency{{part={part:?}}}"),
            0.0,
            step(before, before + 0.2),
        );
    }
    world.gauge("latency{part=\"twin\"}", 0.0, step(0.1, 0.1 + 0.2));
    world.gauge("threads{part=\"other\"}", 0.0, step(1.0, 9.0));
    let diagnosis = world.diagnose(query("latency{part=\"front\"}")).await;
    let lines = diagnosis
        .changes
        .iter()
        .map(|change| (&*change.metric["part"], change.similar_count));
    assert_eq!(
        lines.collect::<Vec<_>>(),
        [("db", 1), ("proxy", 0), ("api", 0), ("other", 0)]
    );
}

#[tokio::test]
async fn what_is_merely_new_or_slight_ranks_below_a_noisy_change() {
    let mut world = World::new(15, -100..20);
    world.gauge("latency{job=\"front\"}", 0.05, step(1.0, 2.0));
    world.gauge("queue_length{job=\"real\"}", 0.8, step(1.0, 9.0));
    world.counter("failures_total{job=\"real_new\"}", 0.1, step(NONE, 3.0));
    world.gauge("workers{job=\"real_gone\"}", 0.0, step(3.0, NONE));
    world.counter("written_bytes_total{job=\"backup\"}", 0.0, step(NONE, 3.0));
    world.gauge("up{job=\"added\"}", 0.0, step(NONE, 1.0));
    world.gauge("memory_bytes{job=\"grown\"}", 0.0, step(1e7, 1e7 + 4_096.0));
    let diagnosis = world.diagnose(query("latency")).await;
    let is_real = diagnosis
        .changes
        .iter()
        .map(|change| change.metric["job"].starts_with("real"));
    assert_eq!(
        is_real.collect::<Vec<_>>(),
        [true, true, true, false, false, false],
        "{:#?}",
        queries(&diagnosis)
    );
}

#[tokio::test]
async fn rates_have_the_onset_of_their_step_and_durations_are_latencies() {
    let mut world = World::new(60, -60..20);
    for name in ["db_query_seconds", "render_seconds"] {
        world.counter(&format!("{name}_sum{{job={name:?}}}"), 0.02, step(0.5, 9.0));
        world.counter(&format!("{name}_count{{job={name:?}}}"), 0.0, |_| 10.0);
    }
    world.counter("db_query_seconds_count{job=\"busy\"}", 0.02, step(1.0, 9.0));
    // The counter first grows faster in the minute before sample 0.
    let stepped_ms = world.time_ms(-1);
    for later_ms in [1_000, 25_000, 59_000] {
        let mut asked = params(Subject::Time(stepped_ms + later_ms));
        // The range ends between two samples, so the points lie between them too.
        asked.after_ms = Some(600_000);
        let changes = world.ask(asked).await.unwrap().changes;
        let kinds: Vec<Kind> = changes.iter().map(|change| change.kind).collect();
        assert_eq!(kinds, [Kind::Latency, Kind::Latency, Kind::Load]);
        for change in changes {
            assert!(
                (change.onset - stepped_ms as f64 / 1e3).abs() < 60.0,
                "{change:?}"
            );
        }
    }
}
