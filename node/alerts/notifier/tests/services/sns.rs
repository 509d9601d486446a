//! Tests against mocks of SNS and STS, which verify each signature with their own, independent code.

use quorate_alerting::notify::{Verdict, file_key};
use serde_json::json;

use super::mocks::{Mocks, config_text, firing, read};

const KEYS: &str = "access_key: AKIDCONFIG, secret_key: config/secret+1";
const TOPIC: &str = "topic_arn: 'arn:aws:sns:eu-west-1:123456789012:alerts'";

fn receiver(sigv4: &str, more: &str) -> String {
    format!("sns_configs: [{{http_config: %PROXY%, sigv4: {{{sigv4}}}, {more}}}]")
}

#[tokio::test]
async fn a_role_is_assumed_in_the_region_of_the_topic() {
    let Some(mocks) = Mocks::start() else { return };
    let sigv4 = format!("{KEYS}, role_arn: 'arn:aws:iam::123456789012:role/alerts', external_id: shop");
    let (outcome, requests) = mocks.send(&receiver(&sigv4, TOPIC), &firing(1)).await;
    assert_eq!(outcome.verdict, Verdict::Delivered);
    let seen: Vec<_> = requests
        .iter()
        .map(|it| json!([it["way"], it["authorization"], it["body"]["Action"]]))
        .collect();
    let expected = [
        json!([
            "sts.eu-west-1.amazonaws.com",
            "AKIDCONFIG in eu-west-1",
            "AssumeRole"
        ]),
        json!(["sns.eu-west-1.amazonaws.com", "ASIAROLE in eu-west-1", "Publish"]),
    ];
    assert_eq!(seen, expected);
    assert_eq!(requests[0]["body"]["ExternalId"], "shop");
}

#[tokio::test]
async fn credentials_of_the_node_come_only_from_a_file_that_needs_the_right() {
    let Some(mocks) = Mocks::start() else { return };
    let file = "[default]\naws_access_key_id = A\n\n[ops]\naws_access_key_id = AKIDPROFILE\naws_secret_access_key=profile-secret\n";
    std::fs::write(mocks.folder.path().join("aws"), file).unwrap();
    let of_file = receiver("credentials_file: aws, profile: ops, region: cn-north-1", TOPIC);
    assert_eq!(
        file_key(&config_text(&mocks.fill(&of_file))).unwrap().unwrap(),
        "credentials_file"
    );
    let (outcome, requests) = mocks.send(&of_file, &firing(1)).await;
    assert_eq!(outcome.verdict, Verdict::Delivered);
    assert_eq!(requests[0]["way"], "sns.cn-north-1.amazonaws.com.cn");
    assert_eq!(requests[0]["authorization"], "AKIDPROFILE in cn-north-1");

    let without = receiver("profile: ops", TOPIC);
    assert!(
        read(&mocks.fill(&without)).unwrap().warnings[0]
            .what
            .contains("sigv4.access_key")
    );
    let (outcome, requests) = mocks.send(&without, &firing(1)).await;
    assert!(matches!(outcome.verdict, Verdict::Never(_)) && requests.is_empty());
}

#[tokio::test]
async fn refusals_are_distinguished_from_rate_limits() {
    let Some(mocks) = Mocks::start() else { return };
    let (outcome, _) = mocks
        .send(&receiver(&KEYS.replace("+1", "+2"), TOPIC), &firing(1))
        .await;
    assert_eq!(
        outcome.verdict,
        Verdict::Never("status 403: SignatureDoesNotMatch from SNS: No & no".to_owned())
    );
    let (outcome, _) = mocks
        .send(&receiver(KEYS, &TOPIC.replace("alerts", "busy")), &firing(1))
        .await;
    assert!(matches!(outcome.verdict, Verdict::Later(_)), "{outcome:?}");
    let (outcome, requests) = mocks
        .send(
            &receiver(KEYS, "topic_arn: 'arn:aws:sns:other.test/:1:a'"),
            &firing(1),
        )
        .await;
    assert!(matches!(outcome.verdict, Verdict::Never(_)) && requests.is_empty());
}

#[tokio::test]
async fn a_message_stays_within_the_limits_of_sns() {
    let Some(mocks) = Mocks::start() else { return };
    let keys = format!(
        r#"{TOPIC}, subject: "a\n{}", attributes: {{team: db, none: ""}}"#,
        "ü".repeat(200)
    );
    let (outcome, requests) = mocks.send(&receiver(KEYS, &keys), &firing(600)).await;
    assert_eq!(outcome.verdict, Verdict::Delivered);
    let form = &requests[0]["body"];
    assert_eq!(form["Subject"], format!("a {}…", "ü".repeat(96)));
    assert_eq!(
        form["attributes"],
        json!({"team": ["String", "db"], "truncated": ["String", "true"]})
    );
    assert_eq!(
        form["Message"].as_str().unwrap().len() + "teamStringdbtruncatedStringtrue".len(),
        256 << 10
    );
}
