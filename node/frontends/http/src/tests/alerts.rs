//! Tests the routes about alerts, with a fake backend that returns the responses that the test has given it.

use std::collections::BTreeMap;

use quorate_alerting::notify::{
    Acknowledgement, Alert, Delivery, DeliveryState, Event, EventKind, Silence, SilenceMatcher,
};
use quorate_alerting::rules::{ActiveAlert, AlertState, Rule, RuleGroup, RuleKind};
use quorate_ruler_api::on_call::OnCallState;
use quorate_ruler_api::{DispatchedAlert, LoadedGroup, LoadedRule, NotifySource, RulerResponse};
use quorate_series::Labels;
use serde_json::{Value, json};

use super::*;

const V2: &str = "/alertmanager/api/v2";

fn answering(answers: impl IntoIterator<Item = RulerResponse>) -> Server {
    let server = server();
    server.fake.watch_answers.lock().extend(answers);
    server
}

impl Server {
    fn json(&self, path: &str) -> Value {
        let reply = self.get(path);
        assert_eq!(reply.status, 200, "{path}: {}", reply.text());
        serde_json::from_slice(&reply.body).unwrap()
    }
}

/// The texts at `pointer` in the items of a list.
fn each<'a>(list: &'a Value, pointer: &str) -> Vec<&'a str> {
    let items = list.as_array().unwrap().iter();
    items
        .map(|item| item.pointer(pointer).unwrap().as_str().unwrap())
        .collect()
}

fn routed(labels: &[(&str, &str)], deliveries: &[(&str, DeliveryState)]) -> DispatchedAlert {
    let delivery = |&(receiver, state): &(&str, DeliveryState)| Delivery {
        receiver: receiver.into(),
        integration: "webhook".into(),
        state,
        detail: if state == DeliveryState::Retrying {
            "503"
        } else {
            ""
        }
        .into(),
        at_ms: 0,
        muted_by: (state == DeliveryState::Muted)
            .then(|| "nights".into())
            .into_iter()
            .collect(),
    };
    DispatchedAlert {
        escalations: Vec::new(),
        alert: Alert {
            labels: Labels::from_pairs(labels.iter().copied()).unwrap(),
            annotations: Arc::default(),
            starts_at_ms: NOW_MS,
            ends_at_ms: 0,
            updated_at_ms: NOW_MS,
            generator_url: "".into(),
        },
        receivers: deliveries
            .iter()
            .map(|(name, _)| ((*name).into(), BTreeMap::new()))
            .collect(),
        silenced_by: Vec::new(),
        inhibited_by: None,
        acknowledgement: None,
        next_escalation: None,
        deliveries: deliveries.iter().map(delivery).collect(),
    }
}

fn two_teams() -> Server {
    use DeliveryState::{Delivered, Muted, Retrying};
    let text = "route: {receiver: team-a}\nreceivers:\n- {name: team-b, labels: {owner: b}}\n\
                - {name: team-a, webhook_configs: [{url: 'http://127.0.0.1/key'}]}\n";
    answering([
        RulerResponse::Alerts(vec![
            routed(
                &[("alertname", "Both")],
                &[("team-a", Retrying), ("team-b", Muted)],
            ),
            routed(&[("alertname", "Other")], &[("my-team-a", Delivered)]),
        ]),
        RulerResponse::Config(Some(NotifySource {
            text: text.into(),
            templates: Vec::new(),
        })),
        RulerResponse::OnCall(OnCallState {
            config: Some(text.into()),
            ..OnCallState::default()
        }),
    ])
}

#[test]
fn alerts_are_filtered_by_receiver_and_say_how_their_delivery_stands() {
    let server = two_teams();
    for query in [
        "receiver=team-.*",
        "receiver_matchers=owner%3Db",
        "filter=alertname!%3DOther",
    ] {
        let alerts = server.json(&format!("{V2}/alerts?{query}"));
        assert_eq!(each(&alerts, "/labels/alertname"), ["Both"], "{query}");
        assert_eq!(each(&alerts[0]["deliveries"], "/state"), ["retrying", "muted"]);
        assert_eq!(alerts[0]["deliveries"][0]["detail"], "503");
    }
    assert_eq!(server.json(&format!("{V2}/alerts?active=0")), json!([]));
    for query in [
        "receiver=(",
        "silenced=perhaps",
        "filter=a",
        "receiver_matchers=a",
    ] {
        let reply = server.get(&format!("{V2}/alerts?{query}"));
        let (name, _) = query.split_once('=').unwrap();
        assert!(
            reply.status == 400 && reply.text().contains(name),
            "{}",
            reply.text()
        );
    }
}

#[test]
fn groups_are_those_of_the_wanted_receivers_and_name_what_mutes_them() {
    let server = two_teams();
    let groups = server.json(&format!("{V2}/alerts/groups?receiver=team-b"));
    assert_eq!(each(&groups, "/receiver/name"), ["team-b"]);
    assert_eq!(
        groups[0]["alerts"][0]["status"],
        json!({"state": "suppressed", "silencedBy": [], "inhibitedBy": [], "mutedBy": ["nights"]})
    );
    let open = server.json(&format!("{V2}/alerts/groups?muted=false"));
    assert_eq!(each(&open, "/receiver/name"), ["my-team-a", "team-a"]);
}

#[test]
fn receivers_have_their_labels_and_the_status_no_secret() {
    let server = two_teams();
    assert_eq!(
        each(&server.json(&format!("{V2}/receivers")), "/name"),
        ["team-b", "team-a"]
    );
    assert_eq!(
        server.json(&format!("{V2}/receivers?receiver_matchers=owner%3Db")),
        json!([{"name": "team-b", "labels": {"name": "team-b", "owner": "b"}}])
    );
    let status = server.json(&format!("{V2}/status"));
    let config = status["config"]["original"].as_str().unwrap();
    assert!(
        config.contains("url: \"https://<secret>\"") && !config.contains("/key"),
        "{config}"
    );
}

#[test]
fn the_valid_alerts_of_a_refused_batch_are_taken() {
    let server = server();
    let body = br#"[{"labels": {}}, {"labels": {"alertname": "Good"}, "endsAt": null}]"#;
    let reply = server.post(&format!("{V2}/alerts"), &[], body);
    assert_eq!(
        (reply.status, reply.text()),
        (
            400,
            "\"1 of 2 alerts were taken; alert 1: at least one label pair required\""
        )
    );
    let asked = server.fake.asked.lock().join("\n");
    assert!(asked.contains("PutAlerts") && asked.contains("Good"), "{asked}");
}

#[test]
fn silences_are_filtered_by_their_very_matchers_and_by_state() {
    let silence = |id: &str, is_equal, starts_in_ms: i64, ends_in_ms: i64| {
        let matcher = SilenceMatcher {
            name: "team".into(),
            value: "a".into(),
            is_regex: false,
            is_equal,
        };
        let silence = Silence {
            matchers: vec![matcher],
            starts_at_ms: NOW_MS + starts_in_ms,
            ends_at_ms: NOW_MS + ends_in_ms,
            updated_at_ms: NOW_MS,
            created_by: String::new(),
            comment: String::new(),
        };
        (id.to_owned(), silence)
    };
    let server = answering([RulerResponse::Silences(BTreeMap::from([
        silence("long over", true, -9, -8),
        silence("over", true, -9, -1),
        silence("later", true, 1, 2),
        silence("now", false, -1, 9),
    ]))]);
    for (query, expected) in [
        ("", &["now", "later", "over", "long over"][..]),
        ("filter=team!%3Da", &["now"]),
        ("filter=team%3Da&expired=false", &["later"]),
        ("filter=team%3D~a", &[]),
        ("active=false&pending=false", &["over", "long over"]),
    ] {
        assert_eq!(
            each(&server.json(&format!("{V2}/silences?{query}")), "/id"),
            expected,
            "{query}"
        );
    }
}

#[test]
fn grafana_learns_that_it_may_write_the_first_configuration() {
    let server = server();
    let info = server.json("/alertmanager/api/v1/status/buildinfo");
    assert_eq!(info["data"]["application"], "Grafana Mimir");
    let reply = server.get("/alertmanager/api/v1/alerts");
    assert_eq!(reply.status, 404);
    assert!(reply.text().contains("alertmanager storage object not found"));
}

#[test]
fn an_applied_configuration_is_answered_with_its_warnings() {
    let server = server();
    let apply = |more: &str| {
        let text = format!("route: {{receiver: a}}\nreceivers: [{{name: a}}]\n{more}");
        let body = json!({"alertmanager_config": text}).to_string();
        let reply = server.post("/alertmanager/api/v1/alerts", &[], body.as_bytes());
        assert_eq!(reply.status, 201, "{}", reply.text());
        serde_json::from_slice::<Value>(&reply.body).unwrap()
    };
    assert_eq!(apply(""), json!({"status": "success", "data": null}));
    let warned = apply("tracing: {endpoint: a}");
    assert!(
        each(&warned["warnings"], "")[0].contains("`tracing` has no effect"),
        "{warned}"
    );
}

#[test]
fn events_are_filtered() {
    let event = |at_ms, kind, subject: &str, receiver: &str| Event {
        at_ms,
        kind,
        subject: subject.into(),
        receiver: receiver.into(),
        detail: String::new(),
    };
    let server = answering([RulerResponse::Events(vec![
        event(1_000, EventKind::Fired, "DiskFull{host=\"a\"}", ""),
        event(2_000, EventKind::Failed, "{}:{}", "ops"),
        event(3_000, EventKind::Notified, "{}:{}", "ops"),
    ])]);
    for (query, expected) in [
        ("limit=2", &["notified", "failed"][..]),
        ("start=2&end=2", &["failed"]),
        ("kind=fired&kind=failed", &["failed", "fired"]),
        ("receiver=o.*&limit=1", &["notified"]),
        ("search=HOST%3Da", &["fired"]),
    ] {
        let events = server.json(&format!("/api/v1/alert_events?{query}"));
        assert_eq!(each(&events["data"], "/kind"), expected, "{query}");
    }
    assert_eq!(server.get("/api/v1/alert_events?kind=fried").status, 400);
}

/// Returns a server with two rules. One has a pending alert and 2,000 critical alerts, which are routed with an
/// external label. The other is suspended. There are also three younger alerts that were posted to the API.
fn storm() -> Server {
    let mut active = Vec::new();
    let mut all = Vec::new();
    for number in 0..=2_000 {
        let pod = number.to_string();
        let labels = [
            ("alertname", "Storm"),
            ("severity", "critical"),
            ("pod", &pod),
            ("site", "a"),
        ];
        active.push(ActiveAlert {
            labels: Labels::from_pairs(labels[..3].iter().copied()).unwrap(),
            annotations: Arc::default(),
            value: 1.0,
            state: if number == 0 {
                AlertState::Pending
            } else {
                AlertState::Firing
            },
            active_at_ms: 1,
            fired_at_ms: 1,
            keep_firing_since_ms: 0,
        });
        all.extend((number > 0).then(|| routed(&labels, &[("ops", DeliveryState::Delivered)])));
    }
    for (name, severity) in [
        ("Note", "info"),
        ("Watchdog", "none"),
        ("DatabaseDown", "critical"),
    ] {
        let labels = [("alertname", name), ("severity", severity)];
        all.push(routed(&labels, &[("db", DeliveryState::Retrying)]));
    }
    let rule = |name: &str| Rule {
        name: name.into(),
        kind: RuleKind::Alerting,
        expr: "up".into(),
        ..Rule::default()
    };
    let group = LoadedGroup {
        namespace: "file".into(),
        group: RuleGroup {
            rules: vec![rule("Storm"), rule("Broken")],
            ..RuleGroup::default()
        },
        interval_ms: 1_000,
        last_tick_ms: 0,
        rules: vec![
            LoadedRule {
                alerts: active,
                ..LoadedRule::default()
            },
            LoadedRule {
                last_error: "suspended".into(),
                ..LoadedRule::default()
            },
        ],
    };
    answering([RulerResponse::Rules(vec![group]), RulerResponse::Alerts(all)])
}

#[test]
fn the_summary_counts_each_alert_once_and_a_storm_hides_no_other() {
    let server = storm();
    let summary = &server.json("/api/v1/alert_summary?limit_alerts=3")["data"];
    assert_eq!(
        summary["counts"],
        json!({"firing": 2_002, "critical": 2_001, "pending": 1, "retrying": 3, "rules": 2, "failingRules": 1})
    );
    assert_eq!(
        each(&summary["alerts"], "/labels/alertname"),
        ["Storm", "DatabaseDown", "Storm"]
    );
    let first = &summary["alerts"][0];
    assert_eq!(
        (&first["rule"]["query"], &first["labels"]["site"]),
        (&json!("up"), &json!("a"))
    );
    assert_eq!(each(&summary["failingRules"], "/lastError"), ["suspended"]);
    for (query, expected) in [
        ("receiver=db", &["critical", "firing", "expected"][..]),
        ("filter=pod%3D0", &["pending"]),
        ("search=alertname%3D%22note", &["firing"]),
    ] {
        let found = server.json(&format!("/api/v1/alert_summary?{query}"));
        assert_eq!(each(&found["data"]["alerts"], "/urgency"), expected, "{query}");
    }
    let status = |limit: usize| {
        server
            .get(&format!("/api/v1/alert_summary?limit_alerts={limit}"))
            .status
    };
    assert_eq!([1_000, 1_001].map(status), [200, 400]);
}

#[test]
fn a_large_summary_is_refused_while_its_tenant_is_being_sent_too_much() {
    for (limit, status) in [(3, 200), (1_000, 503)] {
        let server = storm();
        let budget = server.metrics.responses();
        let _large = [1 << 40; 2].map(|bytes| budget.charge("default", bytes));
        let _rest = Vec::from_iter(std::iter::from_fn(|| budget.charge("default", 16 << 10).ok()));
        let reply = server.get(&format!("/api/v1/alert_summary?limit_alerts={limit}"));
        assert_eq!(reply.status, status, "{} bytes", reply.body.len());
    }
}

#[test]
fn a_list_gives_up_while_four_others_of_its_tenant_are_being_built() {
    let server = storm();
    let acquire = || {
        server
            .runtime
            .block_on(server.app.alert_responses.acquire("default", None))
    };
    let mut permits = Vec::from([(); 4].map(|()| acquire().unwrap()));
    let refused = server.get("/api/v1/alert_summary");
    assert_eq!(refused.status, 503, "{}", refused.text());
    permits.pop();
    assert_eq!(server.get("/api/v1/alert_summary").status, 200);
}

#[test]
fn the_summary_sorts_by_severity_and_groups_by_a_label() {
    let alert = |(age_ms, (name, severity)): (i64, (&str, &str))| {
        let host = age_ms.to_string();
        let mut dispatched = routed(
            &[("alertname", name), ("severity", severity), ("host", &host)],
            &[],
        );
        dispatched.alert.starts_at_ms -= age_ms;
        dispatched
    };
    let kinds = [
        ("Note", "info"),
        ("Down", "critical"),
        ("Slow", "warning"),
        ("Down", "PAGE"),
        ("Down", "critical"),
    ];
    let mut alerts: Vec<DispatchedAlert> = (0..).zip(kinds).map(alert).collect();
    let by = "ana".into();
    let comment = "mine".into();
    alerts[1].acknowledgement = Some(Arc::new(Acknowledgement {
        by,
        at_ms: NOW_MS,
        comment,
        expires_at_ms: None,
    }));
    alerts[2].silenced_by = vec!["s".into()];
    alerts[2].alert.annotations = Arc::new([("summary".into(), "Replies lag".into())].into());
    let by_fingerprint = format!("fingerprint={:016x}", alerts[4].alert.fingerprint());
    let server = answering([RulerResponse::Alerts(alerts)]);
    let summary = |query: &str| server.json(&format!("/api/v1/alert_summary?{query}"))["data"].take();
    for (query, expected) in [
        ("sort=severity", &["3", "4", "1", "2", "0"][..]),
        ("sort=severity&state=unhandled&limit_alerts=2", &["3", "4"]),
        ("sort=severity&state=silenced&state=acknowledged", &["1", "2"]),
        ("search=lag", &["2"]),
        (&by_fingerprint, &["4"]),
    ] {
        assert_eq!(
            each(&summary(query)["alerts"], "/labels/host"),
            expected,
            "{query}"
        );
    }
    assert_eq!(
        each(&summary("state=acknowledged")["alerts"], "/acknowledgement/by"),
        ["ana"]
    );
    let grouped = summary("group_by=alertname&limit_alerts=2&limit_per_group=1");
    let first = &grouped["groups"][0];
    assert_eq!(each(&grouped["groups"], "/value"), ["Down", "Slow"]);
    assert_eq!(each(&first["alerts"], "/labels/host"), ["3"]);
    assert_eq!(
        [
            &grouped["matchedGroups"],
            &first["matched"],
            &first["unhandled"],
            &first["critical"]
        ],
        [3, 3, 2, 3]
    );
    for query in [
        "alert_summary?sort=age",
        "alert_summary?state=calm",
        "alert_summary?fingerprint=1",
        "alert_events?alert=a%3D~b",
    ] {
        assert_eq!(server.get(&format!("/api/v1/{query}")).status, 400, "{query}");
    }
    let groups =
        storm().json("/api/v1/alert_summary?group_by=alertname&limit_per_group=5000")["data"]["groups"]
            .take();
    let listed = groups
        .as_array()
        .unwrap()
        .iter()
        .map(|group| group["alerts"].as_array().unwrap().len());
    assert_eq!(listed.sum::<usize>(), 1_000);
}

#[test]
fn an_acknowledgement_needs_a_selection_and_is_bounded() {
    let server = server();
    let status = |verb: &str, body: Value| {
        server
            .post(
                &format!("/api/v1/alerts/{verb}"),
                &[],
                body.to_string().as_bytes(),
            )
            .status
    };
    let prints = |count: usize| json!({"fingerprints": vec!["00000000000000ff"; count]});
    let filters = |count: usize| json!({"filter": vec!["a=b"; count]});
    let text = |key: &str, bytes: usize| json!({"filter": ["a=b"], key: "x".repeat(bytes)});
    for body in [
        prints(10_000),
        filters(100),
        text("by", 200),
        text("comment", 1_000),
    ] {
        assert_eq!(status("acknowledge", body), 200);
    }
    let unselective = [
        json!({}),
        json!({"filter": ["{}"]}),
        json!({"fingerprints": ["ff"]}),
        text("matchers", 1),
    ];
    for body in [
        prints(10_001),
        filters(101),
        text("by", 201),
        text("comment", 1_001),
    ]
    .into_iter()
    .chain(unselective)
    {
        assert_eq!(status("acknowledge", body), 400);
    }
    assert_eq!(
        [filters(1), text("comment", 1)].map(|body| status("unacknowledge", body)),
        [200, 400]
    );
    let careful = json!({"filter": ["a=b"], "ifUnacknowledged": true});
    assert_eq!(
        ["acknowledge", "unacknowledge"].map(|verb| status(verb, careful.clone())),
        [200, 400]
    );
}

#[test]
fn only_a_request_without_a_login_names_who_acknowledges() {
    use quorate_ruler_api::{AcknowledgeChange, AlertSelection};
    for (who, name, expected) in [
        ("anybody", "ana", "ana"),
        ("anybody", " ", "anybody"),
        ("user bo", "ana", "user bo"),
    ] {
        let grant = quorate_api::Grant {
            who: who.into(),
            is_admin: false,
            reads_all: false,
            from: None,
            tenant: "a".into(),
        };
        let alerts = AlertSelection::parse(&[], &["a=b".into()]).unwrap();
        assert_eq!(
            AcknowledgeChange::new(alerts, &grant, name, None).unwrap().by,
            expected
        );
    }
}

#[test]
fn lists_of_rules_and_alerts_can_be_cut_and_then_have_totals() {
    let server = storm();
    let totals = json!({"firing": 2_000, "pending": 1});
    let alerts = &server.json("/api/v1/alerts?limit_alerts=2")["data"];
    assert_eq!(
        (each(&alerts["alerts"], "/state"), &alerts["totals"]),
        (vec!["firing"; 2], &totals)
    );
    let rules = &server.json("/api/v1/rules?limit_alerts=0")["data"]["groups"][0]["rules"];
    assert_eq!((&rules[0]["alerts"], &rules[0]["totals"]), (&json!([]), &totals));
    assert_eq!(each(rules, "/health"), ["unknown", "err"]);
    let all = &server.json("/api/v1/alerts")["data"];
    assert_eq!(
        (all["alerts"].as_array().unwrap().len(), all.get("totals")),
        (2_001, None)
    );
}

/// Returns a server with a rule group for each name. Each group has its name in the label `team`, and has one alerting
/// rule that was never evaluated.
fn with_groups(names: &[&str]) -> Server {
    let group = |name: &&str| LoadedGroup {
        namespace: "file".into(),
        group: RuleGroup {
            name: name.to_string(),
            labels: [("team".to_owned(), name.to_string())].into(),
            rules: vec![Rule {
                kind: RuleKind::Alerting,
                ..Rule::default()
            }],
            ..RuleGroup::default()
        },
        interval_ms: 1_000,
        last_tick_ms: 0,
        rules: vec![LoadedRule::default()],
    };
    answering([RulerResponse::Rules(names.iter().map(group).collect())])
}

#[test]
fn a_rule_is_selected_by_the_labels_of_its_group_and_has_no_state_before_its_evaluation() {
    let listed = with_groups(&["a", "b"]).json("/api/v1/rules?type=Alert&match[]=%7Bteam%3D%22b%22%7D");
    assert_eq!(each(&listed["data"]["groups"], "/name"), ["b"]);
    assert_eq!(each(&listed["data"]["groups"], "/rules/0/state"), ["unknown"]);
}

#[test]
fn a_page_of_rule_groups_goes_on_with_the_group_that_was_next() {
    let first = &with_groups(&["a", "b", "c", "d"]).json("/api/v1/rules?group_limit=2")["data"];
    assert_eq!(each(&first["groups"], "/name"), ["a", "b"]);
    let token = format!("group_next_token={}", first["groupNextToken"].as_str().unwrap());
    let next = format!("/api/v1/rules?group_limit=2&{token}");
    let second = &with_groups(&["b", "c", "d"]).json(&next)["data"];
    assert_eq!(each(&second["groups"], "/name"), ["c", "d"]);
    assert_eq!(second.get("groupNextToken"), None);
    assert_eq!(with_groups(&["a", "b", "d"]).get(&next).status, 400);
    for query in [token.as_str(), "group_limit=0"] {
        assert_eq!(
            with_groups(&["c"]).get(&format!("/api/v1/rules?{query}")).status,
            400
        );
    }
}
