//! Acknowledgements and escalations on real nodes, whose leader is killed (ALR-7, ALR-8).

use std::process::Command;

use serde_json::{Value, json};

use crate::alerts::Hook;
use crate::support::commands::output;
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, get, is_missing, post, wait_for, wait_until};

/// The names of the alerts that a receiver got with this status, in alphabetical order.
fn got(hook: &Hook, status: &str) -> Vec<String> {
    let received = hook.received().into_iter().filter(|(found, ..)| found == status);
    let mut names: Vec<String> = received.map(|(.., name)| name).collect();
    names.sort();
    // Remove duplicates, because a notification is sent twice if the leader was killed before it had recorded the
    // delivery.
    names.dedup();
    names
}

#[test]
fn an_acknowledgement_and_the_wait_for_an_escalation_outlive_their_leader() {
    let team = Hook::start();
    let boss = Hook::start();
    let mut nodes = Nodes::bootstrap(3);
    let config = format!(
        "route:\n  {{receiver: team, group_by: [alertname], group_wait: 0s, group_interval: 1s, \
         escalations: [{{after: 15s, receiver: boss}}]}}\nreceivers:\n\
         - {{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}\n\
         - {{name: boss, webhook_configs: [{{url: 'http://{}/'}}]}}\n",
        team.address, boss.address
    );
    nodes.apply("alerts config apply", &config);
    assert_contains!(nodes.run("alerts route Any"), "escalates to boss after 15s");
    let leads = |id: &u64| {
        get(nodes.http(*id), "/metrics", &[])
            .1
            .contains("quorate_rules_evaluating 1")
    };
    let leader = wait_for("the leader", || (1..=3).find(leads));
    let other = nodes.http(leader % 3 + 1).to_owned();
    let send = |ends_at: &str| {
        let alerts = ["ByCommand", "ByHttp", "Ignored"]
            .map(|name| json!({"labels": {"alertname": name}, "endsAt": ends_at}));
        let body = json!(alerts).to_string();
        assert_eq!(post(&other, "/alertmanager/api/v2/alerts", &[], body).0, 200);
    };
    send("2999-01-01T00:00:00Z");
    wait_until("the first notifications", || got(&team, "firing").len() == 3);
    let summary = data(&other, "/api/v1/alert_summary", &[("filter", "alertname=ByHttp")]);
    let alert = &summary["alerts"][0];
    assert_eq!(alert["routing"]["nextEscalation"]["receiver"], "boss");
    let body = json!({"fingerprints": [alert["fingerprint"]], "by": "bo"});
    assert_eq!(
        post(&other, "/api/v1/alerts/acknowledge", &[], body.to_string()).0,
        200
    );
    assert_eq!(
        nodes.run("alerts ack ByCommand --author ana --comment mine"),
        "acknowledged 1 alert\n"
    );
    nodes.kill(leader);

    wait_until("the escalation", || !boss.received().is_empty());
    let listed = nodes.run("alerts");
    assert_contains!(listed, "acknowledged by ana", "acknowledged by bo");
    let counts = data(&other, "/api/v1/alert_counts", &[]);
    assert_eq!(
        [&counts["firing"], &counts["unhandled"], &counts["acknowledged"]],
        [3, 1, 2]
    );
    assert!(counts["stoppage"].is_null(), "{counts}");
    let history = data(
        &other,
        "/api/v1/alert_events",
        &[("alert", "alertname=ByCommand"), ("kind", "acknowledged")],
    );
    assert_eq!(history[0]["detail"], "by ana: mine");
    assert_contains!(nodes.run("audit"), "acknowledge the alerts");
    nodes.assert_refused("alerts ack Unknown", "no firing alert matches");
    if !is_missing("escalations with amtool", &["amtool"]) {
        let url = format!("--alertmanager.url=http://{other}/alertmanager");
        let routes = output(Command::new("amtool").args(["config", "routes", "show", &url]));
        assert!(routes.contains("receiver: team"));
    }

    assert_eq!(got(&boss, "firing"), ["Ignored"]);
    let response: Value = serde_json::from_str(&nodes.run("alerts unack ByHttp --json")).unwrap();
    assert_eq!(response, json!({"matched": 1, "changed": 1}));
    wait_until("the continued escalation", || got(&boss, "firing").len() == 2);
    send("2000-01-01T00:00:00Z");
    let all_know = || got(&team, "resolved").len() == 3 && got(&boss, "resolved").len() == 2;
    wait_until("the ends", all_know);
    assert_eq!(
        [got(&boss, "firing"), got(&boss, "resolved")],
        [["ByHttp", "Ignored"]; 2]
    );
}
