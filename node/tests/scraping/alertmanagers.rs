//! Tests the section `alerting` of a `prometheus.yml` on a real node.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::support::{Prometheus, is_missing, wait_until};

#[test]
fn alertmanagers_are_found_listed_and_deleted() {
    let node = Node::start(&[]);
    let list = || data(node.http(), "/api/v1/alertmanagers", &[]);
    let none = json!({"activeAlertmanagers": [], "droppedAlertmanagers": []});
    assert_eq!(list(), none);
    node.write("found.json", "not yet");
    node.apply(
        "
alerting:
  alertmanagers:
  - file_sd_configs: [{files: [found.json], refresh_interval: 100ms}]
    authorization: {credentials: hush}
    relabel_configs: [{source_labels: [spare], regex: 'yes', action: drop}]
",
    );
    wait_until("the failure of discovery", || {
        let (_, answer) = crate::support::get(node.http(), "/api/v1/alertmanagers", &[]);
        answer.contains(r#""warnings":["node 1: file_sd_configs: "#)
    });
    node.await_words(
        "scrape targets",
        "warning: alerting: node 1: `alertmanagers` has found no",
    );
    let shown = node.run("scrape show").unwrap();
    assert!(shown.contains("found.json") && !shown.contains("hush"), "{shown}");

    let own = serve(|_, _| (200, "text/plain", String::new()));
    let found = json!([{"targets": [own]}, {"targets": ["b.invalid:9093"], "labels": {"spare": "yes"}}]);
    node.write("found.json", &found.to_string());
    let expected = json!({
        "activeAlertmanagers": [{"url": format!("http://{own}/api/v2/alerts")}],
        "droppedAlertmanagers": [{"url": "http://b.invalid:9093/api/v2/alerts"}],
    });
    wait_until("the Alertmanagers", || list() == expected);
    let (_, metrics) = crate::support::get(node.http(), "/metrics", &[]);
    assert!(metrics.contains("quorate_alertmanagers_discovered{tenant=\"default\"} 1\n"));
    node.run("scrape delete").unwrap();
    wait_until("their end", || list() == none);
}

const RULES: &str = r#"
groups:
- name: ovens
  interval: 1s
  rules:
  - alert: OvenHot
    expr: oven_celsius > 200
    labels: {severity: page}
    annotations: {summary: '{{ $labels.oven }} in {{ $externalLabels.site }} has {{ $value }} °C & "smokes"'}
"#;

const BESIDE_PROMETHEUS: &str = "
global: {scrape_interval: 1s, external_labels: {site: north, replica: one, severity: none}}
rule_files: [rules.yml]
scrape_configs: [{job_name: ovens, static_configs: [{targets: ['TARGET']}]}]
alerting:
  alert_relabel_configs:
  - {action: labeldrop, regex: replica}
  - {source_labels: [oven], regex: spare, action: drop}
  - {source_labels: [site, oven], separator: /, target_label: place}
  alertmanagers:
  - path_prefix: am/
    basic_auth: {username: me, password: hush}
    static_configs: [{targets: ['RECORDER']}]
";

/// An alert as it was posted, with the request's first line and its headers in lower case.
#[derive(Clone, Debug)]
struct Posted {
    head: Vec<String>,
    alert: Value,
}

impl Posted {
    fn header(&self, name: &str) -> &str {
        let value = self
            .head
            .iter()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_default()
    }

    fn time_ms(&self, key: &str) -> i64 {
        self.alert[key]
            .as_str()
            .unwrap()
            .parse::<jiff::Timestamp>()
            .unwrap()
            .as_millisecond()
    }

    fn lasts_ms(&self) -> i64 {
        self.time_ms("endsAt") - self.time_ms("startsAt")
    }

    /// Returns the alert in a form that can be compared between Quorate and Prometheus. The digits of timestamps are
    /// replaced with zeros. `generatorURL` is reduced to whether it names the metric, because the servers' addresses
    /// differ.
    fn comparable(&self) -> Value {
        let mut alert = self.alert.clone();
        for key in ["startsAt", "endsAt"] {
            alert[key] = alert[key]
                .as_str()
                .unwrap()
                .replace(|letter: char| letter.is_ascii_digit(), "0")
                .into();
        }
        alert["generatorURL"] = alert["generatorURL"]
            .as_str()
            .unwrap()
            .contains("oven_celsius")
            .into();
        json!([
            self.head[0],
            self.header("content-type"),
            self.header("authorization"),
            alert
        ])
    }
}

/// Starts a server on loopback that appends the alerts it receives to `posted`. Returns the server's address.
fn record(posted: Arc<Mutex<Vec<Posted>>>) -> String {
    let server = MockServer::start(move |request| {
        let head = Vec::from_iter(request.head().lines().map(str::to_lowercase));
        let alerts: Vec<Value> = serde_json::from_slice(&request.body).unwrap();
        posted.lock().extend(alerts.into_iter().map(|alert| Posted {
            head: head.clone(),
            alert,
        }));
        Response::ok()
    });
    server.address()
}

#[test]
fn the_same_file_posts_the_same_alerts_as_prometheus() {
    if is_missing("alerts beside Prometheus", &["prometheus"]) {
        return;
    }
    static CELSIUS: AtomicU32 = AtomicU32::new(20);
    let target = serve(|_, _| {
        let line = |oven| {
            format!(
                "oven_celsius{{oven=\"{oven}\"}} {}\n",
                CELSIUS.load(Ordering::Relaxed)
            )
        };
        (200, "text/plain", line("left") + &line("spare"))
    });
    let posted = Arc::<Mutex<Vec<Posted>>>::default();
    let config = BESIDE_PROMETHEUS
        .replace("TARGET", &target)
        .replace("RECORDER", &record(posted.clone()));
    let node = Node::start(&[]);
    node.write("rules.yml", RULES);
    let prometheus = Prometheus::start(node.dir.path(), &config, &[]);
    node.apply(&config);
    node.run("rules apply rules.yml").unwrap();
    wait_until("the same Alertmanagers", || {
        let list = |address| data(address, "/api/v1/alertmanagers", &[]);
        list(node.http()) == list(&prometheus.address)
    });
    let next_from = |program: &str, is_resolved: bool| {
        wait_for(&format!("an alert from {program}"), || {
            let mut posted = posted.lock();
            let is_wanted = |it: &Posted| {
                it.header("user-agent").starts_with(program)
                    && it.alert["labels"]["alertname"] == "OvenHot"
                    && (it.time_ms("endsAt") <= crate::support::now_ms()) == is_resolved
            };
            posted.iter().position(is_wanted).map(|at| posted.remove(at))
        })
    };

    CELSIUS.store(250, Ordering::Relaxed);
    let [ours, theirs] = ["quorate", "prometheus"].map(|program| next_from(program, false));
    assert_eq!(ours.comparable(), theirs.comparable());
    assert_eq!((ours.lasts_ms(), theirs.lasts_ms()), (240_000, 240_000));
    assert_eq!(ours.alert["labels"]["place"], "north/left");

    // An alert that is sent by the very first evaluation after a restart must have the same labels too.
    let Node { cluster, dir } = node;
    cluster.stop();
    let _node = Node::start_in(dir, &[]);
    let again = next_from("quorate", false);
    assert_eq!(
        (again.comparable(), &again.alert["startsAt"]),
        (ours.comparable(), &ours.alert["startsAt"])
    );

    CELSIUS.store(20, Ordering::Relaxed);
    let [ours, theirs] = ["quorate", "prometheus"].map(|program| next_from(program, true));
    assert_eq!(ours.comparable(), theirs.comparable());
    assert_eq!(ours.alert["startsAt"], again.alert["startsAt"]);
}
