//! Rules in LogQL on real nodes: Loki's files and API, a notification with lines, a recorded series, and a killed leader.

use serde_json::{Value, json};

use crate::alerts::Hook;
use crate::logs::push;
use crate::support::nodes::Nodes;
use crate::support::{
    agent, assert_contains, data, get, now_ms, post, status_and_text, wait_for, wait_until,
};

const OF_LOKI: &str = r#"
groups:
  - name: shop
    interval: 1s
    query_offset: 0s
    rules:
      - alert: Errors
        labels: {team: shop}
        expr: sum by (pod) (count_over_time({app="shop"} |= "error" | logfmt [1h])) > 0
        annotations:
          lines: '{{ range lines }}{{ .Text }};{{ end }}'
          all: '{{ query "sum(count_over_time({app=\"shop\"}[1h]))" | first | value }}'
  - name: volume
    interval: 1s
    query_offset: 0s
    rules:
      - record: shop:lines
        expr: sum(count_over_time({app="shop"}[1h]))
"#;
const OF_PROMETHEUS: &str = "groups: [{name: hosts, rules: [{alert: Down, expr: up == 7}]}]";

/// Stores lines that end now, a millisecond apart.
fn write(nodes: &Nodes, node: u64, texts: &[&str]) {
    let times_ms = now_ms() - texts.len() as i64..;
    let values = times_ms
        .zip(texts)
        .map(|(time_ms, text)| json!([format!("{time_ms}000000"), text]));
    let stream = json!({"stream": {"app": "shop"}, "values": Vec::from_iter(values)});
    push(nodes, node, &json!({"streams": [stream]}).to_string());
}

/// Waits for a notification about a pod, and returns its first alert.
fn notified(hook: &Hook, pod: &str) -> Value {
    wait_for("a notification", || {
        let received = hook.received.lock().unwrap();
        let mut alerts = received.iter().map(|message| &message["alerts"][0]);
        alerts.find(|alert| alert["labels"]["pod"] == pod).cloned()
    })
}

/// The names and languages of the groups that a route lists.
fn listed(address: &str, path: &str, parameters: &[(&str, &str)]) -> Vec<String> {
    let groups = data(address, path, parameters)["groups"].take();
    let groups = groups.as_array().unwrap().iter();
    groups
        .map(|group| format!("{} {}", group["name"], group["language"]).replace('"', ""))
        .collect()
}

fn each_api_sees_its_own_language(nodes: &Nodes, node: u64) {
    let address = nodes.http(node);
    assert_eq!(listed(address, "/api/v1/rules", &[]), ["hosts promql"]);
    assert_eq!(
        listed(address, "/logs/prometheus/api/v1/rules", &[]),
        ["shop logql", "volume logql"]
    );
    assert_eq!(listed(address, "/api/v1/rules", &[("language", "all")]).len(), 3);
    assert_eq!(
        data(address, "/logs/prometheus/api/v1/alerts", &[])["alerts"][0]["language"],
        "logql"
    );
    let rule = data(address, "/api/v1/alert_summary", &[])["alerts"][0]["rule"].take();
    assert_eq!(rule["language"], "logql");
    assert_eq!(
        Vec::from_iter(rule["series"].as_object().unwrap().keys()),
        ["pod"]
    );
    assert_eq!(get(address, "/config/v1/rules/applied.yml/shop", &[]).0, 404);

    let group = |expr: &str| format!("name: posted\nrules: [{{record: r, expr: '{expr}'}}]");
    let put = |path: &str, expr: &str| post(address, path, &[], group(expr));
    assert_contains!(put("/loki/api/v1/rules/applied.yml", "up").1, "/config/v1/rules");
    assert_contains!(
        put("/config/v1/rules/applied.yml", r#"rate({a="b"} | json [1m])"#).1,
        "/loki/api/v1/rules"
    );
    assert_eq!(
        put("/logs/api/prom/rules/applied.yml", r#"rate({a="b"}[1m])"#).0,
        202
    );
    assert_contains!(put("/config/v1/rules/applied.yml", "up").1, "in LogQL already");
    assert_contains!(
        get(address, "/api/prom/rules/applied.yml/posted", &[]).1,
        "language: logql"
    );

    // Applying the export changes nothing.
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, nodes.run("rules show")).unwrap();
    let again = format!(
        "rules apply {} --namespace applied.yml --dry-run",
        file.path().display()
    );
    assert_eq!(nodes.run(&again), "nothing would change\n");
    nodes.assert_refused(&format!("{again} --prune"), "would delete rules of both");

    nodes.assert_refused("rules delete applied.yml", "choose with --language");
    let deleted = agent().delete(format!("http://{address}/loki/api/v1/rules/applied.yml"));
    assert_eq!(status_and_text(deleted.call()).0, 202);
    assert_eq!(
        listed(address, "/api/v1/rules", &[("language", "all")]),
        ["hosts promql"]
    );
}

#[test]
fn a_rule_file_of_loki_alerts_with_its_lines_and_records_through_a_failover() {
    let hook = Hook::start();
    let mut nodes = Nodes::bootstrap(3);
    let config = format!(
        "route: {{receiver: hook, group_by: [alertname, pod], group_wait: 0s}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        hook.address
    );
    nodes.apply("alerts config apply", &config);
    let errors = ["pod=a error=1", "pod=a error=2", "pod=a error=3", "pod=a error=4"];
    write(
        &nodes,
        1,
        &[&errors[..], &["pod=b error=5", "pod=a fine"]].concat(),
    );
    nodes.apply("rules apply", OF_LOKI);
    nodes.apply("rules apply --prune", OF_PROMETHEUS);

    let alert = notified(&hook, "a");
    let lines = "pod=a error=4;pod=a error=3;pod=a error=2;";
    assert_eq!(alert["annotations"], json!({"lines": lines, "all": "6"}));
    assert_contains!(alert["generatorURL"].as_str().unwrap(), "/logs?query=sum+by");
    let recorded = |nodes: &Nodes, node, lines| {
        wait_until("the recorded series", || {
            let (status, text) = get(nodes.http(node), "/api/v1/query", &[("query", "shop:lines")]);
            status == 200 && text.contains(&format!(r#","{lines}"]"#))
        });
    };
    recorded(&nodes, 1, 6);

    let leads = |id: &u64| {
        get(nodes.http(*id), "/metrics", &[])
            .1
            .contains("quorate_rules_evaluating 1")
    };
    let leader = wait_for("the leader", || (1..=3).find(leads));
    let other = leader % 3 + 1;
    nodes.kill(leader);
    write(&nodes, other, &["pod=c error=<b>"]);
    assert_eq!(
        notified(&hook, "c")["annotations"]["lines"],
        "pod=c error=<\u{200b}b>;"
    );
    recorded(&nodes, other, 7);
    assert!(hook.received().iter().all(|(status, ..)| status == "firing"));
    each_api_sees_its_own_language(&nodes, other);
}
