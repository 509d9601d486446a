//! `quorate advise` on a real cluster. The configuration snippets that it prints are applied unchanged.

use std::sync::atomic::{AtomicU32, Ordering};

use quorate_analysis_api::advise::{Advice, Kind, Report};
use quorate_mocks::{MockServer, Response};
use quorate_proto::v1::TimeSeries;

use crate::support::commands::output;
use crate::support::nodes::Nodes;
use crate::support::{
    agent, assert_contains, data, float_series, get, instant_value, now_ms, remote_write, status_and_text,
    store, wait_for, wait_until,
};

const MINUTE_MS: i64 = 60_000;
const RULES: &str = "
groups:
  - name: all
    interval: 1s
    rules:
      - {alert: Watchdog, expr: vector(1)}
      - {alert: Noisy, expr: ruled_total >= 0}
      - {alert: Typo, expr: no_such_metric > 0}
      - {record: 'nobody:reads', expr: sum(ruled_total)}
";

/// Starts a scrape target with two gauges, and returns its address.
fn target() -> String {
    let page = "scraped_used 1\nscraped_unused 1\n";
    MockServer::start(move |_| Response::new(200, page).header("content-type", "text/plain; version=0.0.4"))
        .address()
}

/// Returns a series that has the value 1 at each of these times, which are given in minutes before now.
fn ones(labels: &[(&str, &str)], minutes_ago: impl IntoIterator<Item = i64>) -> TimeSeries {
    let sample = |ago: i64| (now_ms() - ago * MINUTE_MS, 1.0);
    float_series(labels, minutes_ago.into_iter().map(sample))
}

/// Series of a metric that differ in one label.
fn many(metric: &str, label: &str, values: std::ops::Range<u32>, minutes_ago: i64) -> Vec<TimeSeries> {
    let one = |value: u32| {
        ones(
            &[("__name__", metric), (label, &value.to_string())],
            [minutes_ago],
        )
    };
    values.map(one).collect()
}

fn value(nodes: &Nodes, node: u64, query: &str) -> Option<f64> {
    instant_value(nodes.http(node), query)
}

/// Asks node 1 for advice. Before that, node 2 queries a metric name that it has never read. A new name makes a node
/// store its record of reads within seconds, instead of after ten minutes.
fn advise(nodes: &Nodes, history: &str) -> Option<Report> {
    static ROUND: AtomicU32 = AtomicU32::new(0);
    value(
        nodes,
        2,
        &format!("new_{}", ROUND.fetch_add(1, Ordering::Relaxed)),
    );
    let (status, text) = get(nodes.http(1), "/api/v1/analysis/advise", &[("history", history)]);
    assert!([200, 503].contains(&status), "{status} {text}");
    let mut answer: serde_json::Value = serde_json::from_str(&text).unwrap();
    serde_json::from_value(answer["data"].take()).ok()
}

pub(crate) fn subjects(report: &Report, kind: Kind) -> Vec<&str> {
    let of_kind = report.advice.iter().filter(|line| line.kind == kind);
    let mut subjects: Vec<&str> = of_kind.map(|line| line.subject.as_str()).collect();
    subjects.sort_unstable();
    subjects
}

pub(crate) fn line<'a>(report: &'a Report, subject: &str) -> &'a Advice {
    report.advice.iter().find(|line| line.subject == subject).unwrap()
}

/// Returns the time since which all reads have been recorded. The time is taken from the warning that the observed
/// period is too short.
fn observed_since(nodes: &Nodes) -> String {
    wait_for("the period of observation", || {
        let report = advise(nodes, "7d")?;
        let judged = [Kind::UnusedMetric, Kind::AlwaysFiring, Kind::NeverFiring];
        assert!(
            report.advice.iter().all(|line| !judged.contains(&line.kind)),
            "{report:#?}"
        );
        let since = report
            .warnings
            .iter()
            .find_map(|warning| warning.split_once("known only since "));
        Some(since?.1.split_once(',')?.0.to_owned())
    })
}

/// Writes the series that trigger each kind of advice, and returns the scrape configuration.
fn fill(nodes: &Nodes) -> String {
    let target = target();
    let mut all = many("jobs_total", "pod", 0..150, 100);
    for name in ["scraped_used", "scraped_unused"] {
        all.push(ones(
            &[("__name__", name), ("instance", &target), ("job", "web")],
            (1..60).rev(),
        ));
    }
    store(nodes.http(1), all);
    let mut all = many("jobs_total", "pod", 150..152, 1);
    all.extend(many("requests_total", "user", 0..150, 1));
    all.extend(many("ruled_total", "user", 0..120, 1));
    all.extend(many("queue_length", "user", 0..130, 1));
    for name in ["pushed.unused", "by_pattern", "listed", "read_before_a_stop"] {
        all.push(ones(&[("__name__", name)], [1]));
    }
    all.push(ones(&[("__name__", "federated"), ("job", "edge")], [1]));
    store(nodes.http(1), all);
    let config = format!(
        "scrape_configs:\n  - job_name: web\n    static_configs: [{{targets: ['{target}']}}]\n    scrape_timeout: 1s\n"
    );
    nodes.apply("scrape apply", &format!("{config}    scrape_interval: 1s\n"));
    nodes.apply("rules apply", RULES);
    config
}

/// Makes every kind of read on node 2.
fn read(nodes: &Nodes) {
    let query = "count(jobs_total or requests_total or queue_length or scraped_used or {__name__=~'by_.*'})";
    assert!(value(nodes, 2, query).is_some());
    assert_eq!(
        get(nodes.http(2), "/federate", &[("match[]", "{job='edge'}")]).0,
        200
    );
    data(nodes.http(2), "/api/v1/labels", &[("match[]", "listed")]);
    nodes.run("export --openmetrics - --start now-5m");
}

fn follow(nodes: &Nodes, report: &Report, scrape_config: &str) {
    let snippets = ["web", "scraped_unused"].map(|subject| &line(report, subject).action);
    let lines = snippets.iter().flat_map(|snippet| snippet.lines());
    let indented: String = lines.map(|line| format!("    {line}\n")).collect();
    nodes.apply("scrape apply", &format!("{scrape_config}{indented}"));
    wait_for("the drop of a scraped metric", || {
        value(nodes, 1, "absent(scraped_unused)")
    });
    assert_eq!(value(nodes, 1, "scraped_used"), Some(1.0));
    let targets = data(nodes.http(1), "/api/v1/targets", &[]);
    assert_eq!(targets["activeTargets"][0]["scrapeInterval"], "2s");

    let [dropping, summing] =
        ["pushed.unused", "user of requests_total"].map(|subject| &line(report, subject).action);
    // The snippet is changed only to shorten the window and `delay`, which saves the test two minutes of waiting.
    let summing = summing.replace("interval: 1m", "interval: 1s");
    nodes.apply("cleaning apply", &format!("{dropping}\n{summing}\n  delay: 2s\n"));
    let mut count = 0.0;
    wait_for("the sum of the pushed counters", || {
        count += 1.0;
        let sample = [(now_ms(), count)];
        let of = |name, user| float_series(&[("__name__", name), ("user", user)], sample);
        let all = vec![
            of("pushed.unused", "a"),
            of("requests_total", "a"),
            of("requests_total", "b"),
        ];
        remote_write(nodes.http(1), all);
        value(nodes, 1, "requests_total{user=''} > 0")
    });
    let newest = "timestamp({__name__=~'pushed.unused|requests_total', user='a'}) > time() - 2";
    assert_eq!(value(nodes, 1, newest), None);
}

#[test]
fn advice_rests_on_the_reads_of_all_nodes_and_its_snippets_work() {
    let settings = ["--own-metrics-interval=1h", "--alerting-rule-files="].map(str::to_owned);
    let mut nodes = Nodes::new(&settings).bootstrapped(3, 3);
    let scrape_config = fill(&nodes);
    let since = observed_since(&nodes);
    read(&nodes);
    value(&nodes, 2, "read_before_a_stop");
    nodes.stop(2);
    nodes.restart(2);
    value(&nodes, 3, "something_new");

    let unused = ["nobody:reads", "pushed.unused", "scraped_unused"];
    let report = wait_for("the advice", || {
        let report = advise(&nodes, "1s")?;
        let is_complete = subjects(&report, Kind::UnusedMetric) == unused
            && subjects(&report, Kind::AlwaysFiring) == ["Noisy"];
        is_complete.then_some(report)
    });
    assert!(
        line(&report, "pushed.unused").evidence.contains(&since),
        "{report:#?}"
    );
    assert!(
        line(&report, "nobody:reads")
            .action
            .contains("Delete the recording rule")
    );
    assert_eq!(
        subjects(&report, Kind::CostlyLabel),
        ["user of queue_length", "user of requests_total"]
    );
    assert_eq!(line(&report, "user of requests_total").amount, 149);
    assert!(
        !line(&report, "user of queue_length")
            .action
            .contains("aggregation:")
    );
    assert_eq!(subjects(&report, Kind::Churn), ["pod of jobs_total"]);
    assert_eq!(subjects(&report, Kind::ScrapeInterval), ["web"]);
    assert_eq!(subjects(&report, Kind::NeverFiring), ["Typo"]);
    let warnings = report.warnings.join("\n");
    assert_contains!(warnings, "ruled_total would have 1 instead of 120", "export");

    let shown = nodes.run("advise --history 1s");
    assert_contains!(shown, "Costly labels", "149 series");
    let of_other: Report =
        serde_json::from_str(&nodes.run("advise --history 1s --tenant other --json")).unwrap();
    assert_eq!(of_other.advice, []);
    nodes.assert_refused("advise --limit 101", "from 1 to 100");
    for line in report
        .advice
        .iter()
        .filter_map(|line| line.action.lines().last()?.strip_prefix("quorate "))
    {
        let script = format!("\"$0\" {line} --endpoint {}", nodes.grpc(1));
        let mut shell = std::process::Command::new("sh");
        output(shell.args(["-c", &script]).arg(crate::support::binary()));
    }

    follow(&nodes, &report, &scrape_config);
    assert_eq!(observed_since(&nodes), since);
    nodes.kill(2);
    nodes.restart(2);
    wait_until("a new period after the crash", || observed_since(&nodes) > since);
}

#[test]
fn reads_are_stored_beyond_the_limits_of_tenants_and_a_short_retention_is_named() {
    let settings = ["--own-metrics-interval=1h", "--alerting-rule-files="].map(str::to_owned);
    let nodes = Nodes::new(&settings).bootstrapped(1, 1);
    nodes.run("cluster limits set max_series=2");
    value(&nodes, 1, "a or b or c or d");
    let warns = |history: &str, text: &str| {
        let (_, answer) = get(nodes.http(1), "/api/v1/analysis/advise", &[("history", history)]);
        answer.contains(text).then_some(())
    };
    wait_for("the stored reads", || warns("7d", "known only since"));
    wait_for("the warning", || warns("30d", "retention of 15d"));
    assert!(!get(nodes.http(1), "/metrics", &[]).1.contains("\"/usage\""));
}

#[test]
fn only_a_reader_of_all_tenants_learns_of_a_hot_shard() {
    let mut nodes = Nodes::bootstrap(1);
    let one = |id: u32| {
        ones(
            &[
                ("__name__", "m"),
                ("id", &id.to_string()),
                ("instance", "big"),
                ("job", "j"),
            ],
            [0],
        )
    };
    store(nodes.http(1), (0..10_000).map(one).collect());
    let url = format!("http://{}/api/v1/analysis/advise", nodes.http(1));
    let hot = |token: &str, tenant: &str| {
        let request = agent()
            .get(&url)
            .header("authorization", format!("Bearer {token}"));
        let (_, text) = status_and_text(request.header("x-scope-orgid", tenant).call());
        let mut answer: serde_json::Value = serde_json::from_str(&text).unwrap();
        let report: Report = serde_json::from_value(answer["data"].take()).ok()?;
        Some(Vec::from_iter(
            report
                .advice
                .into_iter()
                .filter(|line| line.kind == Kind::HotShard),
        ))
    };
    let admin = nodes.run("access token add admin --role admin@*");
    let admin = admin.trim();
    nodes.token = Some(admin.to_owned());
    let reader = nodes.run("access token add reader --role read@default");
    let of_default = wait_for("the advice", || {
        hot(admin, "default").filter(|lines| !lines.is_empty())
    });
    assert_eq!((of_default.len(), of_default[0].amount), (1, 10_000));
    assert!(
        of_default[0]
            .evidence
            .contains(r#"{job="j",instance="big"} has 10000 series"#),
        "{of_default:?}"
    );
    assert!(!hot(admin, "other").unwrap()[0].evidence.contains("big"));
    assert_eq!(hot(reader.trim(), "default"), Some(Vec::new()));
}
