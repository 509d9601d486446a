//! Tests of mail, as the server aiosmtpd receives it.

use std::sync::Arc;
use std::time::Duration;

use quorate_alerting::notify::Verdict;
use serde_json::{Value as Json, json};

use super::mocks::{Mocks, firing, read, resolved};

const LOGIN: &str = "auth_username: ann, auth_password: sesame";

fn receiver(server: &str, to: &str, more: &str) -> String {
    format!(
        "email_configs: [{{smarthost: '%{server}%', from: watch@example.test (Watch), to: {to:?}, {more}}}]"
    )
}

async fn delivered(mocks: &Mocks, server: &str, more: &str) -> Json {
    let (outcome, mut mails) = mocks
        .send(&receiver(server, "ops@example.test", more), &firing(1))
        .await;
    assert_eq!(
        (outcome.verdict, mails.len()),
        (Verdict::Delivered, 1),
        "{server}: {more}"
    );
    mails.remove(0)
}

async fn assert_refused(mocks: &Mocks, receiver: &str, expected: &str) {
    let (outcome, mails) = mocks.send(receiver, &firing(1)).await;
    assert!(
        matches!(&outcome.verdict, Verdict::Later(why) if why.contains(expected)),
        "{receiver}: {outcome:?}"
    );
    assert!(mails.is_empty());
}

#[tokio::test]
async fn each_login_works_and_a_relay_needs_none() {
    let Some(mocks) = Mocks::start() else { return };
    let long_secret = format!("auth_username: ann, auth_secret: {}", "hush".repeat(20));
    for (server, keys, login) in [
        ("PLAIN", LOGIN, json!("PLAIN")),
        (
            "PLAIN",
            &format!("{LOGIN}, auth_identity: boss"),
            json!("PLAIN boss"),
        ),
        ("LOGIN", LOGIN, json!("LOGIN")),
        ("CRAM", "auth_username: ann, auth_secret: hush", json!("CRAM-MD5")),
        ("CRAM", &long_secret, json!("CRAM-MD5")),
        ("RELAY", LOGIN, Json::Null),
        ("PLAIN", "", Json::Null),
        ("OLD", LOGIN, Json::Null),
        ("SLOW", "", Json::Null),
    ] {
        let mail = delivered(&mocks, server, &format!("require_tls: false, {keys}")).await;
        assert_eq!(mail["login"], login, "{server}: {keys}");
    }
    let wrong = "require_tls: false, auth_username: ann, auth_password: wrong";
    assert_refused(
        &mocks,
        &receiver("PLAIN", "a@b", wrong),
        "the login was answered with 535",
    )
    .await;
    assert_refused(
        &mocks,
        &receiver("CRAM", "a@b", wrong),
        "CRAM-MD5 needs auth_secret",
    )
    .await;
}

#[tokio::test]
async fn a_password_leaves_the_machine_unencrypted_only_as_with_alertmanager() {
    let Some(mocks) = Mocks::start() else { return };
    let keys = format!("require_tls: false, {LOGIN}, tls_config: {{ca_file: cert.pem}}");
    assert_refused(&mocks, &receiver("FAR_CLEAR", "a@b", &keys), "only to localhost").await;
    let mail = delivered(&mocks, "FAR_CLEAR", &format!("{keys}, auth_secret: hush")).await;
    assert_eq!(mail["login"], "CRAM-MD5");
    assert_eq!(delivered(&mocks, "FAR_LOGIN", &keys).await["login"], "LOGIN");
    let mail = delivered(&mocks, "FAR_TLS", &keys).await;
    assert_eq!(
        (&mail["login"], &mail["encrypted"]),
        (&json!("PLAIN"), &json!(true))
    );
}

#[tokio::test]
async fn certificates_count_as_for_webhooks() {
    let Some(mocks) = Mocks::start() else { return };
    let implicit = "force_implicit_tls: true, tls_config: {ca_file: cert.pem}";
    for (server, keys) in [
        (
            "STARTTLS",
            format!("{LOGIN}, tls_config: {{ca_file: cert.pem}}").as_str(),
        ),
        ("STARTTLS", "tls_config: {insecure_skip_verify: true}"),
        ("IMPLICIT", implicit),
        (
            "MUTUAL",
            "force_implicit_tls: true, tls_config: {ca_file: cert.pem, cert_file: cert.pem, key_file: key.pem}",
        ),
    ] {
        assert_eq!(delivered(&mocks, server, keys).await["encrypted"], true);
    }
    for (server, keys, why) in [
        ("STARTTLS", "", "tls_config.ca_file"),
        (
            "STARTTLS",
            "tls_config: {ca_file: cert.pem, server_name: other.test}",
            "the certificate isn't for",
        ),
        ("RELAY", "", "offers no STARTTLS"),
        ("RELAY", implicit, "can't begin TLS"),
        ("MUTUAL", implicit, "mail server 127.0.0.1"),
    ] {
        assert_refused(&mocks, &receiver(server, "a@b", keys), why).await;
    }
}

#[tokio::test]
async fn only_a_lost_answer_to_the_whole_mail_leaves_doubt() {
    let Some(mocks) = Mocks::start() else { return };
    let to = |server, to| receiver(server, to, "require_tls: false");
    assert_refused(
        &mocks,
        &to("RELAY", "a@b, unknown@b"),
        "RCPT TO:<unknown@b> was answered with 550",
    )
    .await;
    assert_refused(&mocks, &to("RELAY", "full@b"), "452 the disk is full").await;
    let (outcome, _) = mocks
        .send_within(Duration::from_millis(300), &to("SLOW", "a@b"), &firing(1))
        .await;
    assert!(matches!(outcome.verdict, Verdict::Later(_)), "{outcome:?}");
    for trouble in ["lost@b", "silent@b"] {
        let (outcome, mails) = mocks
            .send_within(Duration::from_secs(3), &to("RELAY", trouble), &firing(1))
            .await;
        assert!(matches!(outcome.verdict, Verdict::Unknown(_)), "{outcome:?}");
        assert_eq!(mails[0]["headers"]["Message-Id"], "<0123abcd@example.test>");
    }
}

#[tokio::test]
async fn headers_are_shown_and_add_no_recipient() {
    let Some(mocks) = Mocks::start() else { return };
    let subject = format!("Größe {}", "x".repeat(1_200));
    let keys = format!(
        r#"require_tls: false, threading: {{enabled: true, thread_by_date: daily}}, text: ".\r.\n..", html: "",
        headers: {{to: 'Jürgen <j@example.test>', FROM: Ops <ops@example.test>, cc: boss@example.test, Bcc: audit@example.test,
        subject: {subject}, X-Note: "one\r\nBcc: two"}}"#
    );
    let to = "ann@example.test, Audit <audit@example.test>, почта@example.test, ";
    let (outcome, mails) = mocks.send(&receiver("RELAY", to, &keys), &firing(1)).await;
    assert_eq!(outcome.verdict, Verdict::Delivered);
    assert_eq!(mails[0]["from"], "watch@example.test");
    assert_eq!(
        mails[0]["to"],
        json!(["ann@example.test", "audit@example.test", "почта@example.test"])
    );
    assert_eq!(mails[0]["parts"], json!({"text/plain": ".\n.\n.."}));
    let mut headers = mails[0]["headers"].clone();
    headers.as_object_mut().unwrap().remove("Content-Type");
    let root = format!("<alert-{:.16}-2026-01-02@alertmanager>", super::mocks::GROUP_HASH);
    let expected = json!({
        "To": "Jürgen <j@example.test>", "From": "Ops <ops@example.test>", "Cc": "boss@example.test",
        "Subject": subject, "X-Note": "one Bcc: two", "References": root, "In-Reply-To": root,
        "Date": "Fri, 02 Jan 2026 03:04:05 +0000", "Message-Id": "<0123abcd@example.test>", "MIME-Version": "1.0",
    });
    assert_eq!(headers, expected);
}

#[tokio::test]
async fn the_built_in_mail_holds_300_alerts_and_is_cut_between_alerts() {
    let Some(mocks) = Mocks::start() else { return };
    let receiver = receiver("RELAY", "a@b", "require_tls: false");
    let mut notification = firing(300);
    notification.alerts[299] = resolved(300).alerts.remove(299);
    let (outcome, mails) = mocks.send(&receiver, &notification).await;
    assert_eq!((outcome.verdict, outcome.warning), (Verdict::Delivered, None));
    for kind in ["text/plain", "text/html"] {
        let part = mails[0]["parts"][kind].as_str().unwrap();
        assert_eq!(part.matches("Pod is crash looping.").count(), 300, "{kind}");
        assert!(part.contains("299 firing, 1 resolved") && part.contains("to 2026-01-02 03:04 UTC"));
    }
    assert!(
        mails[0]["parts"]["text/html"]
            .as_str()
            .unwrap()
            .contains("&amp; has &lt; 1 replica")
    );

    let mut notification = firing(5);
    for alert in &mut notification.alerts {
        Arc::make_mut(&mut Arc::make_mut(alert).annotations).insert("log".to_owned(), "x".repeat(600_000));
    }
    let (outcome, mails) = mocks.send(&receiver, &notification).await;
    assert!(outcome.warning.unwrap().contains("3 of 5 alerts"));
    for (kind, end) in [
        ("text/plain", "and 2 more alerts"),
        ("text/html", "and 2 more alerts</p></body></html>"),
    ] {
        let part = mails[0]["parts"][kind].as_str().unwrap();
        assert_eq!(part.matches("Pod is crash looping.").count(), 3, "{kind}");
        assert!(part.contains("5 firing") && part.ends_with(end), "{kind}");
    }
}

#[test]
fn wrong_keys_are_refused() {
    for (keys, why) in [
        ("headers: {subject: a, SUBJECT: b}", "stands here twice"),
        ("headers: {'a b': c}", "can't be the name of a header"),
        (
            "threading: {enabled: true}, headers: {references: a}",
            "keep one of the two",
        ),
        (
            "threading: {enabled: true, thread_by_date: weekly}",
            "none or daily",
        ),
        (r#"hello: "a\r\nQUIT""#, "without a line break"),
    ] {
        let diagnostics =
            read(&receiver("RELAY", "a@b", keys).replace("%RELAY%", "localhost:25")).unwrap_err();
        assert!(diagnostics.contains(why), "{diagnostics}");
    }
}
