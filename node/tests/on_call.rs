//! Schedules and previews on real nodes (ALR-9).

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::alerts::Hook;
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, get, post, wait_for, wait_until};

#[test]
fn an_override_outlives_its_leader_and_is_in_the_calendar() {
    let [ann, bob] = [Hook::start(), Hook::start()];
    let mut nodes = Nodes::bootstrap(3);
    let config = format!(
        "route: {{receiver: db, group_by: [alertname], group_wait: 0s}}\n\
         people: [{{name: ann, receiver: a}}, {{name: bob, receiver: b}}]\nreceivers:\n\
         - {{name: db, on_call: {{fallback: a, layers: [{{people: [ann], start: 2020-01-01 00:00, shift: 1w}}]}}}}\n\
         - {{name: a, webhook_configs: [{{url: 'http://{}/'}}]}}\n\
         - {{name: b, webhook_configs: [{{url: 'http://{}/'}}]}}\n",
        ann.address, bob.address
    );
    nodes.apply("alerts config apply", &format!("# managed-by: web-ui\n{config}"));
    nodes.apply("alerts config apply --replace", &config);
    let leads = |id: &u64| {
        get(nodes.http(*id), "/metrics", &[])
            .1
            .contains("quorate_rules_evaluating 1")
    };
    let leader = wait_for("the leader", || (1..=3).find(leads));
    let other = nodes.http(leader % 3 + 1).to_owned();
    let fire = |name: &str| {
        let body = json!([{"labels": {"alertname": name}, "endsAt": "2999-01-01T00:00:00Z"}]);
        assert_eq!(
            post(&other, "/alertmanager/api/v2/alerts", &[], body.to_string()).0,
            200
        );
    };
    let names = |hook: &Hook| BTreeSet::from_iter(hook.received().into_iter().map(|(.., name)| name));
    fire("Before");
    wait_until("Ann's notification", || !ann.received().is_empty());

    nodes.assert_refused("on-call override db cy --duration 1h", "there is no person");
    let id = nodes.run("on-call override db bob --duration 1h");
    nodes.kill(leader);
    fire("After");
    wait_until("Bob's notifications", || names(&bob).len() == 2);
    assert_eq!(names(&ann), ["Before".to_owned()].into());
    assert_contains!(nodes.run("alerts route Any"), "on call   bob (b)");
    assert_contains!(nodes.run("on-call"), "bob (b)", "ann (a)", id.trim());

    let (status, link) = post(
        &other,
        "/api/v1/on_call/calendar_links",
        &[],
        r#"{"person": "bob"}"#,
    );
    assert_eq!(status, 200, "{link}");
    let link: Value = serde_json::from_str(&link).unwrap();
    let path = format!(
        "/calendars/{}",
        link["data"]["url"]
            .as_str()
            .unwrap()
            .split_once("/calendars/")
            .unwrap()
            .1
    );
    assert_eq!(get(&other, &path, &[]).1.matches("BEGIN:VEVENT").count(), 1);
    assert_eq!(get(&other, &path.replace("default", "other"), &[]).0, 404);

    let warnings = |config: String| {
        let body = json!({"alertmanager_config": config}).to_string();
        post(&other, "/api/v1/notification_check", &[], body).1
    };
    assert_contains!(
        warnings(config.replace("bob", "bo")),
        "puts bob on call",
        "link of bob is revoked"
    );
    assert_contains!(warnings(config.replace("[ann]", "[bob]")), r#""warnings":[]"#);

    nodes.run("alerts ack Before --duration 1h");
    let summary = data(&other, "/api/v1/alert_summary", &[("filter", "alertname=Before")]);
    assert!(
        summary["alerts"][0]["acknowledgement"]["expiresAt"].is_string(),
        "{summary}"
    );
    nodes.run(&format!("on-call end {}", id.trim()));
    wait_until("Ann's second alert", || names(&ann).len() == 2);
    assert_contains!(
        warnings(config.replace("[ann]", "[bob]")),
        "at once, in place of ann"
    );
    assert_contains!(nodes.run("audit"), "put bob on call for db", "end override");

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, config.replace("[ann]", "[bob]")).unwrap();
    let applied = nodes.try_run(&format!("alerts config apply {}", file.path().display()));
    assert!(applied.is_success, "{}", applied.stderr);
    assert_contains!(applied.stderr, "at once, in place of ann");
}

#[test]
fn an_export_with_masks_is_checked_and_does_not_replace_what_the_web_ui_maintains() {
    let nodes = Nodes::bootstrap(1);
    let config = "# managed-by: web-ui\nroute: {receiver: a, group_wait: 1s}\n\
                  receivers: [{name: a, slack_configs: [{api_url: 'http://127.0.0.1:1/key'}]}]\n";
    nodes.apply("alerts config apply", config);
    let export = nodes.run("alerts config show");
    assert!(!export.contains("/key"), "{export}");
    let send = |path: &str, text: &str| {
        let body = json!({"alertmanager_config": text}).to_string();
        post(nodes.http(1), path, &[], body)
    };
    let check = |text: &str| {
        let (_, body) = send("/api/v1/notification_check", text);
        serde_json::from_str::<Value>(&body).unwrap()["data"].take()
    };
    let checked = check(&export);
    assert_eq!(
        (&checked["errors"], &checked["warnings"]),
        (&json!([]), &json!([]))
    );
    assert_contains!(checked["draft"].as_str().unwrap(), "<secret>");
    let renamed = check(
        &export
            .replace("slack_configs", "discord_configs")
            .replace("api_url", "webhook_url"),
    );
    assert_eq!(renamed["errors"].as_array().unwrap().len(), 1, "{renamed}");

    let stale = export.replace("# managed-by: web-ui", "").replace("1s", "2s");
    let (status, body) = send("/alertmanager/api/v1/alerts", &stale);
    assert_eq!(status, 412, "{body}");
    assert_contains!(body, "maintained in the web UI");
    assert_eq!(nodes.run("alerts config show"), export);
}

const GROUP: &str = "name: g
interval: 1m
rules:
- {alert: Plain, expr: load > 5}
- {alert: Held, expr: load > 5, for: 3m, labels: {severity: '{{ if gt $value 7.0 }}critical{{ else }}warning{{ end }}'}}
- {alert: Kept, expr: load > 5, for: 1m, keep_firing_for: 2m}
- {alert: Gone, expr: 'absent(load{host=\"b\"})', for: 2m}
- {alert: Rising, expr: 'delta(load[5m] @ end()) > 3'}
";
const LOAD: [(&str, &str); 2] = [
    ("a", "1 6 6 6 6 8 8 8 8 8 1 6 1 1 1 6 6 1 1 1"),
    ("b", "6 6 1 1 6 6 6 6 6 6"),
];
const MINUTES: i64 = 20;

#[test]
fn a_preview_agrees_with_a_rule_test_at_each_minute() {
    let nodes = Nodes::bootstrap(1);
    let node = nodes.http(1);
    let first_s = (crate::support::now_ms() / 60_000 - MINUTES - 1) * 60;
    let samples = LOAD.iter().flat_map(|(host, values)| {
        let values = values.split(' ').zip(0..);
        values.map(move |(value, minute)| {
            format!(
                "load{{host=\"{host}\"}} {value} {}\n",
                (first_s + minute * 60) * 1_000
            )
        })
    });
    assert!(post(node, "/api/v1/import/prometheus", &[], String::from_iter(samples)).0 < 300);
    let preview = |group: &str| {
        let path = format!(
            "/api/v1/rule_preview?start={first_s}&end={}",
            first_s + (MINUTES - 1) * 60
        );
        let (status, body) = post(node, &path, &[], group);
        (status, serde_json::from_str::<Value>(&body).unwrap())
    };
    let (status, body) = preview(GROUP);
    assert_eq!(status, 200, "{body}");
    let alerts = body["data"]["alerts"].as_array().unwrap();
    let minute_of =
        |time: &Value| Some((time.as_str()?.parse::<jiff::Timestamp>().unwrap().as_second() - first_s) / 60);
    let names = ["Plain", "Held", "Kept", "Gone", "Rising"];
    let cases = names
        .iter()
        .flat_map(|name| (0..MINUTES).map(move |minute| (name, minute)));
    let cases = cases.map(|(name, minute)| {
        let firing = alerts.iter().filter(|alert| {
            alert["labels"]["alertname"] == *name
                && minute_of(&alert["firedAt"]).is_some_and(|fired| fired <= minute)
                && minute_of(&alert["endedAt"]).is_none_or(|ended| minute < ended)
        });
        let expected = Vec::from_iter(firing.map(|alert| json!({"exp_labels": alert["labels"]})));
        json!({"eval_time": format!("{minute}m"), "alertname": name, "exp_alerts": expected})
    });
    let series =
        LOAD.map(|(host, values)| json!({"series": format!("load{{host=\"{host}\"}}"), "values": values}));
    let folder = tempfile::tempdir().unwrap();
    let rules = folder.path().join("rules.yml");
    std::fs::write(&rules, format!("groups:\n- {}", GROUP.replace('\n', "\n  "))).unwrap();
    let test = json!({"rule_files": [rules], "tests": [{"input_series": series, "alert_rule_test": Vec::from_iter(cases)}]});
    let file = folder.path().join("test.yml");
    std::fs::write(&file, test.to_string()).unwrap();
    crate::support::commands::output(crate::support::quorate().args(["rules", "test"]).arg(file));
    let fired = alerts.iter().filter(|alert| alert["firedAt"].is_string());
    let fired = BTreeSet::from_iter(fired.map(|alert| alert["labels"]["alertname"].as_str()));
    assert_eq!(fired.len(), names.len());

    let (status, body) = preview(&GROUP.replace("interval: 1m", "interval: 10ms"));
    assert_eq!(status, 422);
    assert_contains!(body["error"].as_str().unwrap(), "at most 100000 evaluations");
    let (_, body) = preview("{name: g, rules: [{alert: Twice, expr: 'load > on () load'}]}");
    assert_contains!(
        body["warnings"][0].as_str().unwrap(),
        "Twice would have failed at"
    );
}

#[test]
fn a_configuration_that_is_applied_as_it_was_shown_keeps_its_secrets() {
    let hook = Hook::start();
    let nodes = Nodes::bootstrap(1);
    let config = format!(
        "route: {{receiver: a, group_wait: 1s}}\nreceivers: [{{name: a, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        hook.address
    );
    nodes.apply("alerts config apply", &config);
    let shown = nodes.run("alerts config show");
    assert_contains!(shown, "<secret>");
    nodes.apply("alerts config apply", &shown.replace("1s", "2s"));
    assert_contains!(nodes.run("alerts config show"), "2s");
    assert_contains!(nodes.run("alerts test a"), "webhook: delivered");
}
