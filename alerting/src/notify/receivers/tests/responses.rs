//! Tests how the responses of services are interpreted.

use std::time::Duration;

use super::*;

fn verdict(text: &str, status: u16, body: &str) -> Verdict {
    Service::responding(&[(status, body)])
        .attempt(&read(text), &of_team("db"))
        .outcome
        .verdict
}

#[test]
fn answers_are_classified_by_service() {
    let teams = |status| {
        format!(
            "Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error {status}"
        )
    };
    for (kind, status, body, expected) in [
        ("webhook", 204, "", "Delivered"),
        ("webhook", 503, "", "Later"),
        ("webhook", 429, "", "Later"),
        ("webhook", 403, "", "Never"),
        ("pagerduty", 403, "", "Never"),
        ("slack", 200, "ok", "Delivered"),
        ("slack", 200, "no_text", "Never"),
        ("slack", 200, r#"{"ok":false,"error":"invalid_auth"}"#, "Never"),
        ("slack", 200, r#"{"ok":false,"error":"ratelimited"}"#, "Later"),
        ("telegram", 400, r#"{"ok":false}"#, "Later"),
        (
            "telegram",
            429,
            r#"{"ok":false,"parameters":{"retry_after":7}}"#,
            "RetryAfter",
        ),
        ("msteams", 200, "1", "Delivered"),
        ("msteams", 200, &teams(429), "Later"),
        ("msteamsv2", 200, &teams(413), "Never"),
        ("rocketchat", 200, r#"{"success":false}"#, "Never"),
        ("rocketchat", 200, "<html>", "Later"),
        ("wechat", 200, r#"{"errcode":40001}"#, "Never"),
        ("wecom_robot", 200, r#"{"errcode":45009}"#, "Later"),
        ("dingtalk", 200, r#"{"errcode":310000}"#, "Never"),
        ("feishu", 200, r#"{"code":11232}"#, "Later"),
        ("aliyun_sms", 400, r#"{"Code":"Throttling.User"}"#, "Later"),
        (
            "aliyun_sms",
            200,
            r#"{"Code":"isv.MOBILE_NUMBER_ILLEGAL"}"#,
            "Never",
        ),
    ] {
        let verdict = format!("{:?}", verdict(&usual_file(kind, ""), status, body));
        assert!(
            verdict.starts_with(expected),
            "{kind}, {status} {body}: {verdict}"
        );
    }
    assert!(matches!(
        verdict(&file("pagerduty", "service_key: k"), 403, ""),
        Verdict::Later(_)
    ));
}

#[test]
fn an_answer_that_is_cut_counts_by_its_status() {
    for (kind, _) in KINDS.iter().filter(|(kind, _)| *kind != "wechat") {
        let service = Service::default();
        service.answers.lock().unwrap().push_back(ServiceResponse {
            is_cut: true,
            ..response_of(200, r#"{"ok":true,"mess"#)
        });
        let sent = service.attempt(&read(&usual_file(kind, "")), &of_team("db"));
        assert_eq!(sent.outcome.verdict, Verdict::Delivered, "{kind}");
    }
}

#[test]
fn an_error_is_short_and_quotes_no_secret() {
    for (kind, _) in KINDS {
        let text = usual_file(kind, "");
        let url = send(&text, &of_team("db")).requests[0].url.clone();
        let verdict = verdict(&text, 404, &format!("no\n{url} {}", "x".repeat(9_000)));
        let shown = format!("{verdict:?}");
        assert!(
            shown.contains("status 404: no ") && shown.len() < 500 && !shown.contains("hush"),
            "{kind}: {shown}"
        );
    }
}

#[test]
fn wechat_replaces_an_old_token_within_the_attempt() {
    let config = read(&usual_file("wechat", "api_url: 'http://h'"));
    let service = Service::default();
    let ask = "http://h/gettoken?corpid=c&corpsecret=hush-hush";
    let with = |token| format!("http://h/message/send?access_token={token}");
    assert_eq!(service.attempt(&config, &of_team("db")).urls(), [ask, &with("T")]);
    assert_eq!(service.attempt(&config, &of_team("db")).urls(), [with("T")]);
    service.line_up(&[(200, r#"{"errcode":42001}"#), (200, r#"{"access_token":"U"}"#)]);
    let sent = service.attempt(&config, &of_team("db"));
    assert_eq!(sent.urls(), [&with("T"), ask, &with("U")]);
    assert_eq!(sent.outcome.verdict, Verdict::Delivered);
}

#[test]
fn telegram_gets_plain_text_if_it_refuses_the_markup() {
    let service = Service::responding(&[(
        400,
        r#"{"ok":false,"description":"Bad Request: can't parse entities"}"#,
    )]);
    let sent = service.attempt(
        &read(&usual_file("telegram", "parse_mode: MarkdownV2")),
        &of_team("db"),
    );
    assert_eq!(
        (&sent.outcome.verdict, sent.requests.len()),
        (&Verdict::Delivered, 2)
    );
    assert!(sent.json().get("parse_mode").is_none() && sent.warning().contains("as plain text"));
}

#[test]
fn retry_after_is_seconds_or_a_date() {
    let later = || Verdict::Later("busy".into());
    let after = |seconds| Verdict::RetryAfter("busy".into(), Duration::from_secs(seconds));
    assert_eq!(later().retry_after("7", START), after(7));
    assert_eq!(
        later().retry_after("Tue, 14 Nov 2023 22:14:00 GMT", START),
        after(40)
    );
    for useless in ["", "-1", "NaN", "1e99", "soon", "Tue, 14 Nov 2023 22:00:00 GMT"] {
        assert_eq!(later().retry_after(useless, START), later(), "{useless}");
    }
    assert_eq!(Verdict::Delivered.retry_after("7", START), Verdict::Delivered);
}

#[test]
fn an_answer_that_quotes_the_login_is_shown_without_it() {
    for (login, quoted) in [
        ("bearer_token: hush-hush", "hush-hush"),
        ("bearer_token_file: hush-hush", "hush-hush"),
        ("authorization: {credentials: 'hush/\"hush'}", r#"hush\/\"hush"#),
        ("authorization: {credentials_file: hush-hush}", "hush-hush"),
        (
            "basic_auth: {username: me, password_file: hush-hush}",
            "hush-hush",
        ),
        ("basic_auth: {username: me, password: abc}", "bWU6YWJj"),
        ("http_headers: {X-Key: {secrets: [Token hush-hush]}}", "hush-hush"),
        ("http_headers: {X-Key: {files: [hush-hush]}}", "hush-hush"),
        ("proxy_url: 'http://me:abc@proxy'", "bWU6YWJj"),
        (
            "oauth2: {client_id: a, client_secret: b, token_url: 'http://h'}",
            "given-token",
        ),
    ] {
        let text = usual_file("webhook", &format!("http_config: {{{login}}}"));
        let expected = Verdict::Never("status 401: Bearer <secret> is wrong".to_owned());
        assert_eq!(
            verdict(&text, 401, &format!("Bearer {quoted} is wrong")),
            expected,
            "{login}"
        );
    }
}
