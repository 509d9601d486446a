//! Each drop that `quorate advise` proposes is applied to a real node, which must then stop storing the metric.

use std::collections::BTreeMap;

use quorate_analysis_api::advise::{Kind, Report};
use quorate_mocks::{MockServer, Response};
use serde_json::json;

use crate::advice::{line, subjects};
use crate::support::nodes::Nodes;
use crate::support::{
    assert_contains, float_series, get, instant_value, now_ms, post, remote_write, store, wait_for,
};

/// One metric for each way in which samples reach the node, by the name under which the metric is stored.
const UNUSED: [&str; 13] = [
    "batch_done",
    "disk_used",
    "honored",
    "imported",
    "lines:count",
    "odd+name (é)",
    "push_failure_time_seconds",
    "push_time_seconds",
    "queue_size_bytes",
    "recorded:and_pushed",
    "recorded:only",
    "scraped",
    "scraped_and_pushed",
];
/// Metrics that no query reads either, but for which no drop may be advised, because they are used in another way or a
/// drop would have no effect.
const SPARED: [&str; 8] = [
    "replica_lag_seconds",
    "of_rule_that_has_not_run",
    "of_template_bytes",
    "node_load1",
    "target_info",
    "traces_spanmetrics_calls_total",
    "aggregated",
    "dropped_already",
];
const RECORDING: &str = "
  - name: metrics
    interval: 1s
    rules:
      - {record: 'recorded:only', expr: vector(1)}
      - {record: 'recorded:and_pushed', expr: vector(1)}
  - name: lines
    interval: 1s
    language: logql
    query_offset: 300ms
    rules:
      - {record: 'lines:count', expr: vector(1)}
";
const ALERTING: &str = r#"groups:
  - name: rare
    interval: 1d
    rules:
      - alert: Rare
        expr: of_rule_that_has_not_run > 1
        annotations: {size: '{{ printf "of_%s_bytes" $labels.kind | query }}'}
"#;
const AGGREGATION: &str = "aggregation:
  delay: 1s
  rules:
    - match: aggregated
      interval: 1s
      outputs: [last]
      output_relabel_configs: [{target_label: __name__, replacement: renamed_result}]
";
const DROP: &str = "  - {action: drop_metrics, regex: dropped_already}\n";

fn target(page: &'static str) -> String {
    MockServer::start(move |_| Response::new(200, page).header("content-type", "text/plain; version=0.0.4"))
        .address()
}

/// Sends one sample of every pushed metric.
fn send(http: &str, web: &str) {
    // Use an odd timestamp, which can't be the end of a window of aggregation.
    let now_ms = now_ms() | 1;
    let of = |labels: &[(&str, &str)]| float_series(labels, [(now_ms, 1.0)]);
    let names = SPARED.into_iter().chain(["odd+name (é)", "recorded:and_pushed"]);
    let mut all: Vec<_> = names
        .map(|name| of(&[("__name__", name), ("job", "sender")]))
        .collect();
    all.push(of(&[
        ("__name__", "scraped_and_pushed"),
        ("instance", web),
        ("job", "web"),
    ]));
    for name in ["by_user_total", "summed_total"] {
        all.extend((0..120).map(|user| of(&[("__name__", name), ("user", &user.to_string())])));
    }
    remote_write(http, all);
    let point = json!({"timeUnixNano": format!("{now_ms}000000"), "asDouble": 1});
    let gauge = json!({"name": "queue.size", "unit": "By", "gauge": {"dataPoints": [point]}});
    let otlp = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [gauge]}]}]});
    for (path, kind, body) in [
        ("/v1/metrics", "application/json", otlp.to_string()),
        ("/write", "text/plain", format!("disk used=1 {now_ms}000000\n")),
        (
            "/api/v1/import/prometheus",
            "text/plain",
            format!("imported 1 {now_ms}\n"),
        ),
        ("/metrics/job/nightly", "text/plain", "batch_done 1\n".to_owned()),
    ] {
        let (status, text) = post(http, path, &[("content-type", kind)], body);
        assert!(status < 300 || status == 503, "{path}: {status} {text}");
    }
}

fn store_dashboard(http: &str) {
    let queries = [
        "max(${kind}_lag_seconds) + scraped_and_shown",
        "sum by (user) (rate(by_user_total[$__rate_interval]))",
        "sum(rate(summed_total[$__rate_interval]))",
    ];
    let targets = queries.map(|query| json!({"expr": query, "hide": true}));
    let dashboard = json!({
        "uid": "incident",
        "title": "Incident",
        "templating": {"list": [{"name": "kind", "type": "custom", "query": "primary,replica"}]},
        "panels": [{"type": "row", "collapsed": true, "panels": [{"type": "timeseries", "targets": targets}]}],
    });
    wait_for("the dashboard", || {
        let (status, _) = post(
            http,
            "/api/v1/dashboards",
            &[("content-type", "application/json")],
            dashboard.to_string(),
        );
        (status < 300).then_some(())
    });
}

/// Returns the items of all drops, keyed by the job or the file that each drop's comment names.
fn items_by_location(report: &Report) -> BTreeMap<&'static str, String> {
    let mut items: BTreeMap<&str, String> = BTreeMap::new();
    for advice in report
        .advice
        .iter()
        .filter(|line| line.kind == Kind::UnusedMetric)
    {
        let mut locations = Vec::new();
        for text in advice.action.lines() {
            if text.starts_with("# In ") {
                locations = vec!["job \"web\"", "job \"gateway\"", "cleaning file"];
                locations.retain(|location| text.contains(location));
            }
            for location in locations.iter().filter(|_| text.starts_with("  ")) {
                *items.entry(location).or_default() += &format!("{text}\n");
            }
        }
    }
    items
}

#[test]
fn every_proposed_drop_stops_its_metric_and_spares_what_is_used() {
    let settings = ["--own-metrics-interval=1h", "--alerting-rule-files="].map(str::to_owned);
    let nodes = Nodes::new(&settings).bootstrapped(1, 1);
    let http = nodes.http(1);
    let web = target("scraped 1\nscraped_and_pushed 1\nscraped_and_shown 1\n");
    let gateway = target("honored{job=\"batch\",instance=\"elsewhere\"} 1\n");
    let scrape = |of_web: &str, of_gateway: &str| {
        let job = |name: &str, address: &str, items: &str| {
            let honors = name == "gateway";
            format!(
                "- job_name: {name}\n  scrape_interval: 1s\n  honor_labels: {honors}\n  \
                 static_configs: [{{targets: ['{address}']}}]\n  metric_relabel_configs:\n{items}"
            )
        };
        let jobs = job("web", &web, of_web) + &job("gateway", &gateway, of_gateway);
        nodes.apply("scrape apply", &format!("scrape_configs:\n{jobs}"));
    };
    store(
        http,
        vec![float_series(
            &[("__name__", "ended")],
            [(now_ms() - 20 * 60_000, 1.0)],
        )],
    );
    send(http, &web);
    scrape("", "");
    nodes.apply(
        "cleaning apply",
        &format!("{AGGREGATION}relabel_configs:\n{DROP}"),
    );
    nodes.apply("rules apply --all-languages", &format!("{ALERTING}{RECORDING}"));
    store_dashboard(http);

    let advise = || {
        send(http, &web);
        let (_, text) = get(
            http,
            "/api/v1/analysis/advise",
            &[("history", "1s"), ("limit", "100")],
        );
        let mut response: serde_json::Value = serde_json::from_str(&text).unwrap();
        serde_json::from_value::<Report>(response["data"].take()).ok()
    };
    let report = wait_for("the advice", || {
        let report = advise()?;
        let listed = subjects(&report, Kind::UnusedMetric);
        let is_spared = |metric: &&str| !UNUSED.contains(metric);
        assert!(!listed.iter().any(is_spared), "{report:#?}");
        let has_result = report
            .warnings
            .iter()
            .any(|warning| warning.contains("renamed_result"));
        // A series that is both scraped and pushed is recognized as such only after a scrape and a later push.
        let is_settled = || {
            line(&report, "scraped_and_pushed")
                .action
                .contains("cleaning file")
                && ["scraped", "recorded:only", "lines:count"]
                    .iter()
                    .all(|metric| !line(&report, metric).action.contains("cleaning file"))
        };
        (listed == UNUSED && has_result && is_settled()).then_some(report)
    });
    assert_eq!(subjects(&report, Kind::CostlyLabel), ["user of summed_total"]);
    let warnings = report.warnings.join("\n");
    assert_contains!(
        warnings,
        "without user, but the dashboard \"Incident\" (incident) depends on it"
    );
    let ended = report
        .warnings
        .iter()
        .find(|warning| warning.contains("no longer arrive"));
    assert_contains!(ended.unwrap(), "ended", "dropped_already");

    for metric in ["lines:count", "recorded:and_pushed", "recorded:only"] {
        assert_contains!(line(&report, metric).action, "Delete the recording rule");
    }
    nodes.apply("rules apply --all-languages", ALERTING);
    let items = items_by_location(&report);
    scrape(&items["job \"web\""], &items["job \"gateway\""]);
    let dropping = &items["cleaning file"];
    nodes.apply(
        "cleaning apply",
        &format!("{AGGREGATION}relabel_configs:\n{DROP}{dropping}"),
    );
    wait_for("a report without these drops", || {
        let report = advise()?;
        let says_so = report
            .warnings
            .iter()
            .any(|warning| warning.contains("no longer arrive"));
        (says_so && subjects(&report, Kind::UnusedMetric).is_empty()).then_some(())
    });

    let since_s = now_ms() as f64 / 1e3;
    let has_sample_after = |metric: &str, time_s: f64| {
        instant_value(http, &format!("timestamp({{\"{metric}\"}}) > {time_s}")).is_some()
    };
    wait_for("further samples of the other metrics", || {
        send(http, &web);
        let others = ["scraped_and_shown", "replica_lag_seconds"];
        others
            .iter()
            .all(|metric| has_sample_after(metric, since_s + 1.5))
            .then_some(())
    });
    for metric in UNUSED {
        assert!(!has_sample_after(metric, since_s), "{metric} is still stored");
    }
}
