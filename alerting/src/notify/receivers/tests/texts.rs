//! Tests broken templates, large groups and the length limits of services.

use serde_json::json;

use super::*;
use crate::notify::message::MAX_TEMPLATE_ALERTS;

#[test]
fn a_broken_template_still_wakes_somebody() {
    let broken = r#"'{{ template "none" . }}'"#;
    let sent = send(
        &usual_file("slack", &format!("text: {broken}, color: {broken}")),
        &of_team("db"),
    );
    assert!(
        sent.text("/attachments/0/text")
            .starts_with("[FIRING:1] alertname=Disk team=db (the template")
    );
    assert_eq!(sent.text("/attachments/0/color"), "danger");
    assert!(
        sent.warning().contains("`text` is a plain text")
            && sent.warning().contains("`color` has its default")
    );

    let html = send(
        &usual_file("telegram", &format!("message: {broken}")),
        &of_team("<b>"),
    )
    .text("/text");
    assert!(html.contains("team=&lt;b&gt;") && !html.contains('<'), "{html}");
    let page = send(
        &usual_file("pagerduty", &format!("severity: {broken}")),
        &of_team("db"),
    );
    assert_eq!(page.text("/payload/severity"), "error");
}

#[test]
fn a_notification_is_sent_when_the_time_for_templates_is_over() {
    let service = Service {
        is_out_of_time: true,
        ..Service::default()
    };
    let sent = service.attempt(&read(&usual_file("discord", "")), &of_team("db"));
    assert!(
        sent.text("/embeds/0/description").contains("alertname=Disk")
            && sent.warning().contains("used up their time")
    );
}

#[test]
fn a_long_text_says_how_many_alerts_it_leaves_out() {
    let notification = storm(300, &"Диск \"почти\" <полон>.\n".repeat(8));
    for (kind, pointer, max_body_bytes) in [
        ("msteams", "/text", 28_000),
        ("msteamsv2", "/attachments/0/content/body/1/text", 28_000),
        ("dingtalk", "/markdown/text", 20_000),
        ("feishu", "/content/text", 20_000),
        ("wecom_robot", "/markdown/content", 4_500),
        ("wechat", "/text/content", 2_500),
        ("telegram", "/text", 6_000),
        ("opsgenie", "/description", 25_000),
    ] {
        let sent = send(&usual_file(kind, ""), &notification);
        let text = sent.text(pointer);
        let bytes = sent.last().body.len();
        let shown = text.matches("pod-").count();
        assert!(
            (max_body_bytes * 2 / 3..=max_body_bytes).contains(&bytes),
            "{kind}: {bytes}"
        );
        assert!(
            text.ends_with(&format!("\n\nand {} more alerts", 300 - shown)),
            "{kind}: {text}"
        );
        assert!(
            sent.warning().contains(&format!("only {shown} of 300 alerts")),
            "{kind}"
        );
    }
}

#[test]
fn chat_bots_link_to_the_acknowledgement_while_an_alert_fires() {
    let firing = of_team("db");
    let link = format!(
        "http://q/acknowledge?fingerprint={:016x}",
        firing.alerts[0].fingerprint()
    );
    for (kind, pointer) in [
        ("dingtalk", "/markdown/text"),
        ("feishu", "/content/text"),
        ("wecom_robot", "/markdown/content"),
    ] {
        let config = usual_file(kind, "");
        let text = send(&config, &firing).text(pointer);
        assert!(text.contains(&link), "{kind}: {text}");
        let text = send(&config, &resolved()).text(pointer);
        assert!(!text.contains("Acknowledge"), "{kind}: {text}");
    }
}

#[test]
fn texts_are_cut_where_alertmanager_cuts_them() {
    let message = |kind, text: String, pointer| {
        let sent = send(
            &usual_file(kind, "message: '{{ .CommonAnnotations.summary }}'"),
            &storm(1, &text),
        );
        (sent.text(pointer), sent.outcome.warning.is_some())
    };
    assert_eq!(
        message("opsgenie", "я".repeat(130), "/message"),
        ("я".repeat(130), false)
    );
    assert_eq!(
        message("opsgenie", "я".repeat(131), "/message"),
        ("я".repeat(129) + "…", true)
    );
    assert_eq!(
        message("webex", "x".repeat(7_439), "/markdown"),
        ("x".repeat(7_439), false)
    );
    assert_eq!(
        message("webex", "я".repeat(3_720), "/markdown"),
        ("я".repeat(3_718) + "…", true)
    );
}

#[test]
fn html_is_never_cut_inside_a_tag_or_an_entity() {
    let text = usual_file(
        "telegram",
        "message: '<b>{{ range .Alerts }}{{ .Annotations.summary }}{{ end }}</b>'",
    );
    assert_eq!(
        send(&text, &storm(1, &"<".repeat(2_000))).text("/text"),
        "&lt;".repeat(1_023) + "…"
    );
    let two = send(&text, &storm(2, &"x".repeat(5_000))).text("/text");
    assert!(two.ends_with("x…\n\nand 1 more alert") && two.chars().count() == 4_096);
}

#[test]
fn firing_alerts_are_the_last_to_be_left_out() {
    let mut alerts: Vec<_> = (0..99).map(|_| resolved().alerts[0].clone()).collect();
    alerts.extend(of_team("last").alerts);
    assert!(
        send(&usual_file("telegram", ""), &notification(alerts))
            .text("/text")
            .contains("team = last")
    );
}

#[test]
fn pagerduty_gets_as_many_details_as_an_event_holds() {
    let sent = send(&usual_file("pagerduty", ""), &storm(700, &"x".repeat(1_000)));
    let details = &sent.json()["payload"]["custom_details"];
    assert!((400_000..=512_000).contains(&sent.last().body.len()));
    let shown = details["firing"].as_array().unwrap().len();
    assert_eq!(details["num_firing"], 700);
    assert!(
        sent.warning().contains(&format!("only {shown} of 700")),
        "{}",
        sent.warning()
    );
}

#[test]
fn a_storm_is_counted_in_full() {
    let count = MAX_TEMPLATE_ALERTS + 500;
    let notification = storm(count, "full");
    let hook = send(&usual_file("webhook", ""), &notification);
    assert_eq!(
        (hook.json()["alerts"].as_array().unwrap().len(), hook.warning()),
        (count, "")
    );

    let keys = "text: '{{ range .Alerts }}{{ if eq .Labels.pod \"pod-7\" }}seven{{ end }}{{ end }}'";
    let chat = send(&usual_file("slack", keys), &notification);
    assert_eq!(
        chat.text("/attachments/0/title"),
        format!("[FIRING:{count}] Disk ")
    );
    assert!(chat.text("/attachments/0/text").starts_with("seven\n\nand "));
    assert!(!chat.warning().contains("broken"), "{}", chat.warning());
}

#[test]
fn a_structure_that_would_fill_the_memory_stays_a_text() {
    let maps = format!("[{}1]", r#"{"a":1},"#.repeat(120_000));
    let sent = send(
        &usual_file("webhook", "payload: ['{{ .CommonAnnotations.summary }}']"),
        &storm(1, &maps),
    );
    assert!(sent.text("/0") == maps && sent.warning().contains("stays a text"));
}

#[test]
fn route_labels_are_inherited_and_may_use_each_other() {
    let route = r#"{receiver: r, labels: {a: 'because {{ routeLabels "why" }}', why: none, circle: '{{ routeLabels "circle" }}'},
        routes: [{labels: {why: '{{ .CommonLabels.team }} is {{ .NotificationReason }}'}}]}"#;
    let config = read(&usual_file("webhook", "").replace("{receiver: r}", route));
    let notification = Notification {
        route: 1,
        ..of_team("{{ 1 }}")
    };
    let sent = Service::default().attempt(&config, &notification);
    assert_eq!(
        sent.json()["routeLabels"],
        json!({"a": "because {{ 1 }} is unknown", "why": "{{ 1 }} is unknown"})
    );
    assert!(sent.warning().contains("\"circle\" depends on itself"));
    let rendered = config.render(
        r#"{{ .RouteLabels.a }}, {{ routeLabels "why" }}, {{ .NotificationReason }}"#,
        false,
        &of_team("db"),
    );
    assert_eq!(rendered.unwrap(), "because none, none, first notification");
}

#[test]
fn a_preview_shows_the_error_of_a_broken_template() {
    let config = read(&usual_file("webhook", ""));
    let render = |text, is_html| config.render(text, is_html, &of_team("db"));
    assert_eq!(
        render("{{ .CommonAnnotations.summary }}", true).unwrap(),
        "free &lt; 10%"
    );
    assert!(
        render("{{ .Nothing }}", false)
            .unwrap_err()
            .to_string()
            .contains("Nothing")
    );
    let dotted = Notification {
        receiver: "ops.eu".to_owned(),
        ..of_team("db")
    };
    assert_eq!(
        config.render("{{ .Receiver }}", false, &dotted).unwrap(),
        r"ops\.eu"
    );
}
