//! Rules, alerts and notifications, used as people use them: through files, commands and amtool.

use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use crate::support::commands::{output, succeeded, write_text};
use crate::support::{Cluster, assert_contains, data, is_missing, wait_for, wait_until};
use quorate_mocks::{MockServer, Response};
use serde_json::Value;

/// A webhook receiver that records the notifications that are posted to it.
pub(crate) struct Hook {
    pub(crate) address: String,
    pub(crate) received: Arc<Mutex<Vec<Value>>>,
    /// How many requests the server refuses before it accepts any.
    refuses: Arc<Mutex<u32>>,
}

impl Hook {
    pub(crate) fn start() -> Hook {
        let received = Arc::<Mutex<Vec<Value>>>::default();
        let refuses = Arc::<Mutex<u32>>::default();
        let bodies = received.clone();
        let left = refuses.clone();
        let server = MockServer::start(move |request| {
            let mut left = left.lock().unwrap();
            if *left > 0 {
                *left -= 1;
                return Response::new(503, "");
            }
            bodies
                .lock()
                .unwrap()
                .push(serde_json::from_slice(&request.body).unwrap());
            Response::ok()
        });
        Hook {
            address: server.address(),
            received,
            refuses,
        }
    }

    /// Returns the status, the number of alerts and the alert name of each notification.
    pub(crate) fn received(&self) -> Vec<(String, usize, String)> {
        let received = self.received.lock().unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        received
            .iter()
            .map(|message| {
                let alerts = message["alerts"].as_array().unwrap().len();
                (
                    text(&message["status"]),
                    alerts,
                    text(&message["groupLabels"]["alertname"]),
                )
            })
            .collect()
    }
}

/// Rules that evaluate a series of this test every second.
const RULES: &str = "groups:\n- name: disks\n  interval: 1s\n  rules:\n  - record: disk:free:least\n    \
                     expr: min(disk_free)\n  - alert: DiskFull\n    expr: disk_free < 10\n    labels: {severity: page}\n    \
                     annotations: {summary: '{{ $labels.disk }} has {{ $value }} left'}\n";

/// Writes `text` to the file `name` in `dir`. Then runs the command `line` with that file as its last argument, and
/// retries until it succeeds.
pub(crate) fn apply(cluster: &Cluster, dir: &Path, name: &str, text: &str, line: &str) -> String {
    let file = dir.join(name);
    std::fs::write(&file, text).unwrap();
    // Retry, because the rules group is added only a moment after the start.
    wait_for("the change", || succeeded(cluster.command(line).arg(&file)))
}

#[test]
fn an_alert_is_notified_once_and_its_end_too() {
    let tmp = tempfile::tempdir().unwrap();
    let hook = Hook::start();
    let cluster = Cluster::start(tmp.path(), 3);
    *hook.refuses.lock().unwrap() = 1;
    let config = format!(
        "route: {{receiver: hook, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\nreceivers:\n- name: hook\n  \
         webhook_configs: [{{url: 'http://{}/'}}]\n",
        hook.address
    );
    apply(
        &cluster,
        tmp.path(),
        "alertmanager.yml",
        &config,
        "alerts config apply",
    );
    let applied = apply(&cluster, tmp.path(), "disks.yml", RULES, "rules apply");
    assert_eq!(applied, "disks.yml: 2 rules in 1 group\n");

    write_text(&mut cluster.command("write"), "disk_free{disk=\"a\"} 5\n");
    wait_until("the notification", || hook.received().len() == 1);
    assert_eq!(hook.received(), [("firing".to_owned(), 1, "DiskFull".to_owned())]);
    let summary = hook.received.lock().unwrap()[0]["commonAnnotations"]["summary"].clone();
    assert_eq!(summary, "a has 5 left");
    let shown = cluster.run("alerts --json");
    assert_eq!(
        serde_json::from_str::<Value>(&shown).unwrap()[0]["receivers"][0],
        "hook"
    );
    for node in 0..3 {
        let rules = data(cluster.http(node), "/api/v1/rules", &[]);
        assert_eq!(rules["groups"][0]["rules"][1]["state"], "firing", "{rules}");
        let alerts = data(cluster.http(node), "/api/v1/alerts", &[]);
        assert_eq!(alerts["alerts"][0]["value"], "5e+00", "{alerts}");
    }
    let recorded = data(cluster.http(1), "/api/v1/query", &[("query", "disk:free:least")]);
    assert_eq!(recorded["result"][0]["value"][1], "5");

    write_text(&mut cluster.command("write"), "disk_free{disk=\"a\"} 50\n");
    wait_until("the end", || hook.received().len() == 2);
    assert_eq!(hook.received()[1].0, "resolved");
    let events = wait_for("its record", || {
        Some(cluster.run("alerts history --json")).filter(|events| events.lines().count() >= 4)
    });
    let kinds: Vec<String> = events
        .lines()
        .map(|line| {
            serde_json::from_str::<Value>(line).unwrap()["kind"]
                .as_str()
                .unwrap()
                .to_owned()
        })
        .collect();
    assert_eq!(kinds, ["fired", "failed", "notified", "resolved", "notified"]);
    assert_contains!(events, "after 2 tries");
    // `ALERTS` ended with the alert.
    let alerts = data(cluster.http(1), "/api/v1/query", &[("query", "ALERTS")]);
    assert_eq!(alerts["result"].as_array().unwrap().len(), 0);
    cluster.stop();
}

#[test]
fn amtool_and_prometheus_find_an_alertmanager() {
    if is_missing("rules with amtool", &["amtool"]) {
        return;
    }
    let tmp = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(tmp.path(), 1);
    apply(&cluster, tmp.path(), "disks.yml", RULES, "rules apply");
    let url = format!("--alertmanager.url=http://{}/alertmanager", cluster.http(0));
    let amtool = |arguments: &[&str]| output(Command::new("amtool").args(arguments).arg(&url));
    amtool(&["alert", "add", "Mine", "host=a", "--annotation=text=hello"]);
    let alerts = amtool(&["alert", "query", "host=a", "-o", "json"]);
    let alerts: Value = serde_json::from_str(&alerts).unwrap();
    assert_eq!(alerts[0]["labels"]["alertname"], "Mine");
    let id = amtool(&[
        "silence",
        "add",
        "alertname=Mine",
        "--comment=works",
        "--author=me",
    ]);
    let silences = cluster.run("silence list --json");
    let silences: Value = serde_json::from_str(&silences).unwrap();
    assert_eq!(silences[0]["id"], id.trim());
    assert_eq!(silences[0]["matchers"][0], "alertname=\"Mine\"");
    assert_eq!(amtool(&["alert", "query", "-o", "json"]).trim(), "[]");
    amtool(&["silence", "expire", id.trim()]);
    assert!(amtool(&["alert", "query"]).contains("Mine"));
    cluster.stop();
}

#[test]
fn rules_see_those_before_them_and_keep_their_alerts_when_they_move() {
    let tmp = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(tmp.path(), 1);
    let apply_rules = |rules: &str| {
        let other = "{name: other, interval: 1s, rules: [{record: ticks, expr: vector(time())}]}";
        let text = format!("groups: [{{name: g, interval: 1s, rules: [{rules}]}}, {other}]");
        apply(&cluster, tmp.path(), "rules.yml", &text, "rules apply");
    };
    let value = |query: &str| {
        data(cluster.http(0), "/api/v1/query", &[("query", query)])["result"][0]["value"][1].clone()
    };
    let alerts = || {
        data(
            cluster.http(0),
            "/api/v1/rules",
            &[("rule_name[]", "Stays"), ("rule_group[]", "g")],
        )["groups"][0]["rules"][0]["alerts"]
            .clone()
    };
    let alert = "{alert: Stays, expr: vector(1), annotations: {text: '{{ query \"gap\" | len }}'}}";
    apply_rules(&format!(
        "{{record: a, expr: vector(time())}}, {{record: gap, expr: time() - a}}, {{record: lag, expr: a - b}}, \
         {{record: b, expr: vector(time())}}, {{record: wrong, expr: '{{__name__=~\"a|b\"}}'}}, {alert}"
    ));
    wait_until("some ticks", || value("count_over_time(lag[1h]) > 2").is_string());
    assert_eq!(value("max_over_time(gap[1h])"), "0");
    assert_eq!(value("max_over_time(lag[1h]) > bool 0"), "1");
    let rules = data(cluster.http(0), "/api/v1/rules", &[("rule_group[]", "g")]);
    assert_eq!(rules["groups"][0]["rules"][4]["health"], "err", "{rules}");
    let before = alerts();
    assert_eq!(before[0]["annotations"]["text"], "1");

    apply_rules(alert);
    wait_until("the end of what is recorded no more", || {
        alerts()[0]["annotations"]["text"] == "0"
    });
    assert_eq!(alerts()[0]["activeAt"], before[0]["activeAt"]);
    cluster.stop();
}
