//! Tests of notifications to a mock of Jira, which stores issues.

use std::sync::Arc;

use quorate_alerting::notify::{Notification, Verdict};
use quorate_series::Labels;
use serde_json::{Value as Json, json};

use super::mocks::{GROUP_HASH, Mocks, firing, resolved};

fn receiver(more: &str) -> String {
    format!(
        "jira_configs: [{{api_url: 'http://%HTTP%/jira/rest/api/2/', project: OPS, issue_type: Bug, {more}}}]"
    )
}

/// Delivers a notification. Returns the requests, and a summary of their methods and paths.
async fn deliver(mocks: &Mocks, receiver: &str, notification: &Notification) -> (Vec<Json>, String) {
    let (outcome, requests) = mocks.send(receiver, notification).await;
    assert_eq!(outcome.verdict, Verdict::Delivered);
    let line = |it: &Json| {
        format!("{} {}", it["method"], it["path"])
            .replace('"', "")
            .replace("/jira/rest/api/", "")
    };
    let lines = requests.iter().map(line).collect::<Vec<_>>().join(", ");
    (requests, lines)
}

#[tokio::test]
async fn an_issue_is_created_updated_resolved_and_reopened() {
    let Some(mocks) = Mocks::start() else { return };
    let receiver = receiver(
        r#"resolve_transition: Close, reopen_transition: Reopen, reopen_duration: 1h, wont_fix_resolution: 'Won''t "Do"',
        labels: ['{{ .CommonLabels.namespace }} team', '{{ .CommonLabels.none }}'], summary: "{{ .Status }}\nnow",
        description: {template: Look, enable_update: false}, http_config: {authorization: {credentials: token}},
        fields: {customfield_1: [{value: '{{ .CommonLabels.container }}'}], customfield_2: '{{ len .Alerts }}'}"#,
    );
    assert_eq!(deliver(&mocks, &receiver, &resolved(2)).await.1, "POST 2/search");

    let (requests, lines) = deliver(&mocks, &receiver, &firing(2)).await;
    assert_eq!(lines, "POST 2/search, POST 2/issue");
    let label = format!("ALERT{{{GROUP_HASH}}}");
    let jql = format!(
        r#"(resolution is EMPTY or resolution != "Won't \"Do\"") and (resolutiondate is EMPTY OR resolutiondate >= -60m) and project="OPS" and labels="{label}" order by status ASC,resolutiondate DESC"#
    );
    assert_eq!(
        requests[0]["body"],
        json!({"jql": jql, "maxResults": 2, "fields": ["status"]})
    );
    let mut fields = json!({
        "project": {"key": "OPS"}, "issuetype": {"name": "Bug"}, "summary": "firing now", "description": "Look",
        "labels": [label, "shop_team"], "priority": {"name": "Medium"},
        "customfield_1": [{"value": "checkout"}], "customfield_2": 2,
    });
    assert_eq!(requests[1]["body"], json!({"fields": fields}));
    assert_eq!(requests[1]["authorization"], "Bearer token");

    let (requests, lines) = deliver(&mocks, &receiver, &firing(2)).await;
    assert_eq!(lines, "POST 2/search, PUT 2/issue/OPS-1");
    fields.as_object_mut().unwrap().remove("description");
    assert_eq!(requests[1]["body"], json!({"fields": fields}));

    for (notification, id) in [(resolved(2), "31"), (firing(1), "11")] {
        let (requests, lines) = deliver(&mocks, &receiver, &notification).await;
        let transitions = "2/issue/OPS-1/transitions";
        assert_eq!(
            lines,
            format!("POST 2/search, PUT 2/issue/OPS-1, GET {transitions}, POST {transitions}")
        );
        assert_eq!(requests[3]["body"], json!({"transition": {"id": id}}));
    }
}

#[tokio::test]
async fn cloud_and_data_center_search_at_their_own_addresses() {
    let Some(mocks) = Mocks::start() else { return };
    let hosted = |more| receiver(more).replace("http://%HTTP%", "https://shop.atlassian.net");
    for (receiver, expected) in [
        (receiver("api_type: cloud"), "POST 3/search/jql"),
        (hosted("http_config: %PROXY%"), "POST 3/search/jql"),
        (
            hosted("http_config: %PROXY%, api_type: datacenter"),
            "POST 2/search",
        ),
    ] {
        assert_eq!(deliver(&mocks, &receiver, &resolved(1)).await.1, expected);
    }
    let document = |text| json!({"type": "doc", "version": 1, "content": [{"type": "paragraph", "content": [{"type": "text", "text": text}]}]});
    for (description, expected) in [
        (document("own").to_string(), document("own")),
        ("plain".to_owned(), document("plain")),
    ] {
        let receiver = receiver(&format!("description: '{description}'")).replace("api/2", "api/3");
        let (requests, _) = deliver(&mocks, &receiver, &firing(1)).await;
        assert_eq!(requests[1]["body"]["fields"]["description"], expected);
    }
}

#[tokio::test]
async fn the_priority_follows_the_highest_severity() {
    let Some(mocks) = Mocks::start() else { return };
    for (severities, priority) in [
        (["info", "critical", "warning"], json!({"name": "High"})),
        (["info", "other", "critical"], json!({"name": "Low"})),
        (["other", "other", "warning"], json!({"name": "Medium"})),
        (["none", "other", "other"], Json::Null),
    ] {
        let mut notification = firing(2);
        notification.alerts.extend(resolved(1).alerts);
        for (alert, severity) in notification.alerts.iter_mut().zip(severities) {
            Arc::make_mut(alert).labels = Labels::from_pairs([("severity", severity)]).unwrap();
        }
        let (requests, _) = deliver(&mocks, &receiver(""), &notification).await;
        assert_eq!(
            requests[1]["body"]["fields"]["priority"], priority,
            "{severities:?}"
        );
    }
}

#[tokio::test]
async fn an_error_names_the_step_and_what_would_be_right() {
    let Some(mocks) = Mocks::start() else { return };
    let (outcome, _) = mocks.send(&receiver("").replace("OPS", "NONE"), &firing(1)).await;
    assert!(
        matches!(&outcome.verdict, Verdict::Never(why) if why.starts_with("creating the issue: status 400")),
        "{outcome:?}"
    );
    deliver(&mocks, &receiver(""), &firing(1)).await;
    let (outcome, _) = mocks
        .send(&receiver("resolve_transition: Done"), &resolved(1))
        .await;
    let why = r#"OPS-1 has no transition "Done", only ["Reopen", "Close"]"#;
    assert_eq!(outcome.verdict, Verdict::Never(why.to_owned()));
    let (outcome, requests) = mocks
        .send(&receiver("").replace("/jira/", "/other/"), &firing(1))
        .await;
    assert!(
        matches!(&outcome.verdict, Verdict::Later(why) if why.contains("not Jira's")) && requests.len() == 1
    );
}
