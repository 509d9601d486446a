//! Tests the requests that each service gets.

use serde_json::json;

use super::*;
use crate::notify::Method;

/// SHA-256 of the group's key.
fn group() -> String {
    crate::notify::receivers::signature::sha256_hex(b"{}:{}")
}

const SUBJECT: &str = "[FIRING:1] Disk (db)";
const LINK: &str = "http://q/alerts?receiver=r";
const LIST: &str = "Labels:\n - alertname = Disk\n - team = db\nAnnotations:\n - summary = free < 10%\nSource: http://q/graph\n";
const MARKDOWN: &str = "\n\n# Alerts Firing:\n\nLabels:\n  - alertname = Disk\n  - team = db\n\nAnnotations:\n  \
                        - summary = free < 10%\n\nSource: http://q/graph\n\n\n\n\n";

fn usual(kind: &str, more: &str) -> Sent {
    send(&usual_file(kind, more), &of_team("db"))
}

#[test]
fn every_kind_delivers_with_its_defaults() {
    for (kind, _) in KINDS {
        for notification in [of_team("db"), resolved()] {
            let outcome = send(&usual_file(kind, ""), &notification).outcome;
            assert_eq!(
                (outcome.verdict, outcome.warning),
                (Verdict::Delivered, None),
                "{kind}"
            );
        }
    }
}

#[test]
fn a_webhook_gets_version_4() {
    let mut notification = storm(3, "full");
    notification.reason = Reason::NewAlerts;
    let text = usual_file("webhook", "max_alerts: 1").replace(
        "{receiver: r}",
        "{receiver: r, labels: {size: '{{ len .Alerts }}'}}",
    );
    let sent = send(&text, &notification);
    let labels = json!({"alertname": "Disk", "pod": "pod-0"});
    let alert = json!({
        "status": "firing", "labels": labels, "annotations": {"summary": "full"},
        "startsAt": "2023-11-14T22:12:19.5Z", "endsAt": "0001-01-01T00:00:00Z", "generatorURL": "http://q/graph",
        "fingerprint": format!("{:016x}", notification.alerts[0].fingerprint()),
    });
    let expected = json!({
        "receiver": "r", "status": "firing", "alerts": [alert], "notification_reason": "new alerts added",
        "groupLabels": {"alertname": "Disk"}, "commonLabels": labels, "commonAnnotations": {"summary": "full"},
        "routeLabels": {"size": "3"}, "externalURL": "http://q", "version": "4", "groupKey": "{}:{}",
        "truncatedAlerts": 2,
    });
    assert_eq!(sent.json(), expected);
    assert_eq!(sent.header("Idempotency-Key"), "n1");
}

#[test]
fn a_payload_keeps_its_types() {
    let payload = "payload: {rank: 4, loud: true, none: null, room: '#ops', zip: '007', count: '{{ len .Alerts }}', \
                   tags: '{{ toJson .CommonLabels }}', yaml: '[a, \"1\", 2]', '{{ .Status }}': [x, '{{ .CommonLabels.team }}']}";
    let expected = json!({
        "rank": 4, "loud": true, "none": null, "room": "#ops", "zip": "007", "count": 1,
        "tags": {"alertname": "Disk", "team": "db"}, "yaml": ["a", "1", 2], "firing": ["x", "db"],
    });
    assert_eq!(usual("webhook", payload).json(), expected);
    let deep = "[".repeat(50_000);
    let sent = send(
        &usual_file("webhook", "payload: ['{{ .CommonAnnotations.summary }}']"),
        &storm(1, &deep),
    );
    assert_eq!(sent.json(), json!([deep]));
}

#[test]
fn keys_come_from_labels() {
    let team = "'{{ .CommonLabels.team }}'";
    let of = |kind, keys: String| send(&file(kind, &keys), &of_team("db"));
    assert_eq!(
        of("pagerduty", format!("routing_key: {team}")).json()["routing_key"],
        "db"
    );
    assert_eq!(
        of("pagerduty", format!("routing_key_file: {team}")).json()["routing_key"],
        "db"
    );
    assert_eq!(
        of("pagerduty", format!("service_key: {team}")).json()["service_key"],
        "db"
    );
    assert_eq!(
        of("opsgenie", format!("api_key: {team}")).header("Authorization"),
        "GenieKey db"
    );
    assert!(
        of("victorops", format!("api_key: k, routing_key: {team}"))
            .last()
            .url
            .ends_with("/alert/k/db")
    );
    assert_eq!(
        of(
            "webex",
            format!("room_id: {team}, http_config: {{bearer_token: t}}")
        )
        .json()["roomId"],
        "db"
    );
    assert!(
        of("pushover", format!("token: {team}, user_key: {team}"))
            .last()
            .body
            .starts_with(b"token=db&user=db&")
    );
    assert!(
        of("wechat", format!("api_secret: {team}, corp_id: {team}")).urls()[0]
            .ends_with("corpid=db&corpsecret=db")
    );
}

#[test]
fn labels_add_no_header_path_or_host() {
    let url = |template: &str, team| {
        let template = template.replace("TEAM", ".CommonLabels.team");
        send(&file("webhook", &format!("url: '{template}'")), &of_team(team))
    };
    for (template, team, expected) in [
        ("http://h/job/{{ TEAM }}", "db", "http://h/job/db"),
        (
            "http://h/job/{{ TEAM }}",
            "../a b?c#é%",
            "http://h/job/..%2Fa%20b%3Fc%23%C3%A9%25",
        ),
        (
            "http://h/?t={{ TEAM | urlquery }}&u={{ TEAM }}",
            "a&b",
            "http://h/?t=a%26b&u=a%26b",
        ),
        ("http://{{ TEAM }}.example/", "other/", "http://other%2F.example/"),
        ("http://h/{{ TEAM | safeUrl }}", "a/b", "http://h/a/b"),
        ("{{ TEAM }}", "https://h/a?b=c&d", "https://h/a?b=c&d"),
    ] {
        assert_eq!(url(template, team).urls(), [expected]);
    }
    let key = |team| {
        send(
            &file("opsgenie", "api_key: '{{ .CommonLabels.team }}'"),
            &of_team(team),
        )
    };
    for refused in [
        url("http://h/job/{{ TEAM }}/x", ".."),
        url("http://h/job/{{ TEAM }}/x", "%2E%2e"),
        url("{{ TEAM }}", "ftp://h"),
        key("a\r\nX-Other: b"),
        key(" "),
    ] {
        assert!(refused.requests.is_empty() && matches!(refused.outcome.verdict, Verdict::Never(_)));
    }
    let route = |team| {
        send(
            &file("victorops", "api_key: k, routing_key: '{{ .CommonLabels.team }}'"),
            &of_team(team),
        )
    };
    assert!(route("../x").last().url.ends_with("/k/..%2Fx"));
    assert!(route("..").last().url.ends_with("/k/"));
}

#[test]
fn slack() {
    let sent = usual(
        "slack",
        "channel: '#a', short_fields: true, fields: [{title: t, value: 1.10}, {title: u, value: v, short: false}], \
         actions: [{type: button, text: go, name: n, confirm: {text: sure}}]",
    );
    let attachment = json!({
        "title": SUBJECT, "title_link": LINK, "text": "", "fallback": format!("{SUBJECT} | {LINK}"),
        "callback_id": "", "footer": "", "color": "danger", "mrkdwn_in": ["fallback", "pretext", "text"],
        "fields": [{"title": "t", "value": "1.10", "short": true}, {"title": "u", "value": "v", "short": false}],
        "actions": [{"type": "button", "text": "go", "name": "n", "confirm": {"text": "sure"}}],
    });
    assert_eq!(
        sent.json(),
        json!({"channel": "#a", "username": "Quorate", "attachments": [attachment]})
    );
}

#[test]
fn slack_updates_the_message_of_a_group() {
    let config = read(&file(
        "slack",
        "app_token: T, channel: '#a', update_message: true",
    ));
    let service = Service::responding(&[(200, r#"{"ok":true,"channel":"C1","ts":"1.5"}"#)]);
    let first = service.attempt(&config, &of_team("db"));
    assert_eq!(first.urls(), ["https://slack.com/api/chat.postMessage"]);
    assert_eq!(first.header("Authorization"), "Bearer T");

    let mut next = Notification {
        reason: Reason::AllResolved,
        receipt: first.outcome.receipt,
        ..resolved()
    };
    let update = service.attempt(&config, &next);
    assert_eq!(update.urls(), ["https://slack.com/api/chat.update"]);
    assert_eq!([update.text("/channel"), update.text("/ts")], ["C1", "1.5"]);
    assert_eq!(update.outcome.receipt, next.receipt);

    service.line_up(&[(200, r#"{"ok":false,"error":"message_not_found"}"#)]);
    let anew = service.attempt(&config, &next);
    assert_eq!((anew.requests.len(), anew.text("/channel").as_str()), (2, "#a"));

    next.reason = Reason::First;
    assert_eq!(
        service.attempt(&config, &next).urls(),
        ["https://slack.com/api/chat.postMessage"]
    );
}

#[test]
fn pagerduty() {
    let more = "client: me, details: {firing: many}, links: [{href: '{{ .CommonLabels.none }}', text: a}, {href: h}], images: [{alt: a}]";
    let details = json!({"firing": "many", "resolved": [], "num_firing": 1, "num_resolved": 0});
    let sent = usual("pagerduty", more);
    let expected = json!({
        "routing_key": "hush-hush", "dedup_key": group(), "event_action": "trigger", "client": "me", "client_url": LINK,
        "links": [{"href": "h", "text": ""}],
        "payload": {"summary": SUBJECT, "source": "me", "severity": "error", "custom_details": details},
    });
    assert_eq!(
        (sent.json(), sent.urls()),
        (expected, vec!["https://events.pagerduty.com/v2/enqueue"])
    );
    let old = send(&file("pagerduty", "service_key: k"), &resolved());
    assert!(old.last().url.ends_with("/generic/2010-04-15/create_event.json"));
    assert_eq!(
        [old.text("/event_type"), old.text("/incident_key")],
        ["resolve".to_owned(), group()]
    );
    assert!(old.json().get("client").is_none());
}

#[test]
fn opsgenie() {
    let text = usual_file(
        "opsgenie",
        "tags: 'a,,b', details: {country: NO}, update_alerts: true, responders: [{name: 'x,y', type: teams}, {id: 1, type: user}]",
    );
    let sent = send(&text, &of_team("db"));
    let description = format!("free < 10%\nAlerts Firing:\n{LIST}\n");
    let expected = json!({
        "alias": group(), "message": SUBJECT, "description": description, "source": LINK, "tags": ["a", "b"],
        "details": {"alertname": "Disk", "team": "db", "country": "NO"},
        "responders": [{"name": "x", "type": "team"}, {"name": "y", "type": "team"}, {"id": "1", "type": "user"}],
    });
    assert_eq!(
        serde_json::from_slice::<Json>(&sent.requests[0].body).unwrap(),
        expected
    );
    let url = |action| {
        format!(
            "https://api.opsgenie.com/v2/alerts/{}/{action}?identifierType=alias",
            group()
        )
    };
    assert_eq!(
        sent.urls(),
        [
            "https://api.opsgenie.com/v2/alerts",
            &url("message"),
            &url("description")
        ]
    );
    assert_eq!(
        (sent.last().method, sent.json()),
        (Method::Put, json!({"description": description}))
    );
    assert_eq!(send(&text, &resolved()).urls(), [url("close")]);
}

#[test]
fn telegram_escapes_html_only() {
    let text = format!("\n\nAlerts Firing:\n{LIST}\n\n\n");
    let sent = usual("telegram", "");
    assert_eq!(
        sent.urls(),
        ["https://api.telegram.org/bot1:hush-hush/sendMessage"]
    );
    let html = text.replace('<', "&lt;");
    assert_eq!(
        sent.json(),
        json!({"chat_id": "-5", "text": html, "parse_mode": "HTML", "disable_web_page_preview": "true"})
    );
    assert_eq!(
        usual("telegram", "parse_mode: ''").json(),
        json!({"chat_id": "-5", "text": text, "disable_web_page_preview": "true"})
    );
}

#[test]
fn chats() {
    let embed = json!({"title": SUBJECT, "description": format!("\n\nAlerts Firing:\n{LIST}\n\n\n"), "color": 0x0099_2d22});
    assert_eq!(
        usual("discord", "").json(),
        json!({"content": "", "embeds": [embed]})
    );
    assert_eq!(usual("msteams", "").text("/text"), MARKDOWN);
    assert_eq!(
        usual("msteamsv2", "").text("/attachments/0/content/body/0/color"),
        "Attention"
    );
    assert_eq!(
        usual("rocketchat", "").json(),
        json!({"attachments": [{"title": SUBJECT, "title_link": LINK, "color": "red"}]})
    );
    let attachment = json!({
        "text": MARKDOWN, "title": SUBJECT, "title_link": LINK, "color": "danger", "fallback": format!("{SUBJECT} | {LINK}"),
    });
    let priority = json!({"priority": "important", "requested_ack": true});
    assert_eq!(
        usual(
            "mattermost",
            "priority: {priority: Important, requested_ack: true, persistent_notifications: true}"
        )
        .json(),
        json!({"username": "Quorate", "attachments": [attachment], "priority": priority})
    );
    let own = usual("mattermost", "text: above, attachments: [{text: in}]").json();
    assert_eq!(
        (&own["text"], &own["attachments"]),
        (&json!("above"), &json!([{"text": "in"}]))
    );
}

#[test]
fn victorops_and_pushover() {
    for (given, sent) in [("INFO", "INFO"), ("page", "CRITICAL"), ("RECOVERY", "CRITICAL")] {
        assert_eq!(
            usual("victorops", &format!("message_type: {given}")).text("/message_type"),
            sent
        );
    }
    assert_eq!(
        send(&usual_file("victorops", ""), &resolved()).text("/message_type"),
        "RECOVERY"
    );
    let form = |more| String::from_utf8(usual("pushover", more).last().body.clone()).unwrap();
    assert!(form("message: ' ', ttl: 1.5h").contains("&message=%28no+details%29&"));
    assert!(form("ttl: 1.5h").ends_with("&priority=2&retry=60&expire=3600&device=&sound=&ttl=5400"));
    assert!(form("html: true").contains("free+%26lt%3B+10"));
}

#[test]
fn requests_are_signed_anew_in_each_attempt() {
    // The expected signature is from `openssl dgst -sha256 -hmac hush-hush`. Its input is the time, a line break and
    // the secret.
    assert_eq!(
        usual("dingtalk", "").urls(),
        [
            "http://h/send?access_token=hush-hush&timestamp=1700000000000&sign=%2B4iV1eJzD5GbFKxSyK6Vf5kl7hvIvbTzyJz2jLWqfrs%3D"
        ]
    );
    let config = read(&usual_file("aliyun_sms", ""));
    let service = Service::default();
    let [first, second] =
        [START, START + 1_000].map(|now_ms| service.attempt_at(&config, &of_team("db"), now_ms));
    assert_ne!(
        first.header("x-acs-signature-nonce"),
        second.header("x-acs-signature-nonce")
    );
    assert!(
        first
            .last()
            .url
            .ends_with("/?PhoneNumbers=1&SignName=s&TemplateCode=t&TemplateParam=%7B%7D")
    );
}
