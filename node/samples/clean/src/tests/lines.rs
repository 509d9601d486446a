use quorate_ingest::lines::{DecodedLines, LineContext, LineFormat, LineLimits};
use quorate_line::{Label, Line};
use serde_json::{Value, json};

use super::world::World;
use crate::Cleaning;
use crate::lines::Cleaned;

fn stored(rules: &str, stream: &str, text: &str) -> Option<String> {
    let cleaning = Cleaning::read(&format!("lines:\n  {rules}")).unwrap();
    cleaning.explain_line(stream, text).unwrap()
}

fn cleaned(rules: &str, stream: Value, values: Value) -> (DecodedLines, Cleaned) {
    let context = LineContext {
        limits: LineLimits {
            fields: 5,
            ..LineLimits::DEFAULT
        },
        max_memory_bytes: usize::MAX,
        now_ns: 0,
        parameters: &[],
    };
    let push = json!({"streams": [{"stream": stream, "values": values}]}).to_string();
    let sent = LineFormat::LokiJson.decode(push.as_bytes(), &context).unwrap();
    let cleaning = Cleaning::read(&format!("lines:\n  {rules}")).unwrap();
    let rules = cleaning.lines.unwrap();
    assert!(rules.apply(&sent, Some(std::time::Instant::now())).is_none());
    let cleaned = rules.apply(&sent, None).unwrap();
    (sent, cleaned)
}

fn value<'a>(labels: &'a [Label], name: &str) -> &'a str {
    &labels.iter().find(|label| *label.0 == *name).unwrap().1
}

#[test]
fn errors_are_named() {
    let many = format!("drop: [{}]", "'{a=\"b\"}',".repeat(65));
    let long = format!("redact: [{{regex: a, replacement: {}}}]", "x".repeat(257));
    for (rules, expected) in [
        ("drop: []", "needs rules"),
        ("keep: [a]", "unknown key `keep`"),
        ("drop: [healthz]", "2:10: `drop`"),
        ("drop: ['rate({a=\"b\"}[1m])']", "this is a metric query"),
        (&many, "up to 64 rules"),
        ("redact: [{}]", "either `regex` or `fields`"),
        ("redact: [{regex: a, fields: b}]", "either `regex` or `fields`"),
        ("redact: [{regex: '(a'}]", "missing closing )"),
        ("redact: [{regex: '\\d*'}]", "matches the empty text"),
        ("redact: [{fields: '*'}]", "without letters"),
        ("redact: [{fields: a, replacement: b}]", "belongs to `regex`"),
        (&long, "up to 256 bytes"),
    ] {
        let diagnostics = Cleaning::read(&format!("lines:\n  {rules}")).unwrap_err();
        let is_it = |diagnostic: &_| ToString::to_string(diagnostic).contains(expected);
        assert!(diagnostics.iter().any(is_it), "{rules}: {diagnostics:?}");
    }
}

#[test]
fn a_line_is_dropped_if_a_query_would_return_it_without_an_error() {
    let rules = r#"drop: ['{service_name="web"} |= "/healthz"', '{} | detected_level="debug"', '{app="api"} | json | ms < 5']"#;
    for (stream, text, is_dropped) in [
        ("{app='web'}", "GET /healthz", true),
        ("{app='web'}", "GET /cart", false),
        ("{app='shop'}", "GET /healthz", false),
        ("{app='shop'}", "level=debug", true),
        ("{app='api'}", r#"{"ms":4}"#, true),
        ("{app='api'}", r#"{"ms":5}"#, false),
        ("{app='api'}", "panic: no JSON", false),
    ] {
        assert_eq!(
            stored(rules, stream, text).is_none(),
            is_dropped,
            "{stream} {text}"
        );
    }
}

#[test]
fn the_last_of_the_most_rules_applies_too() {
    let rule = |number| format!("{{regex: 'x{number};', if: '{{app=\"a\"}} |= \"x{number};\"'}}");
    let rules = format!("redact: [{}]", Vec::from_iter((0..64).map(rule)).join(","));
    assert_eq!(
        stored(&rules, "{app='a'}", "x0; x63; x64;").unwrap(),
        "[redacted] [redacted] x64;"
    );
    assert_eq!(stored(&rules, "{app='b'}", "x63;").unwrap(), "x63;");
}

#[test]
fn the_values_of_fields_are_hidden_in_each_syntax_which_stays_valid() {
    let rules = "redact: [{fields: [password, X-Api-Key]}]";
    for (sent, expected) in [
        (
            r#"{"Password": "a \" b", "n":1}"#,
            r#"{"Password": "[redacted]", "n":1}"#,
        ),
        (r#"{"db.password":1234}"#, r#"{"db.password":"[redacted]"}"#),
        (
            r#"{"x-api-key":["a]","b"],"n":1}"#,
            r#"{"x-api-key":"[redacted]","n":1}"#,
        ),
        (
            r#"{"password":{"old":"a"},"n":1}"#,
            r#"{"password":"[redacted]","n":1}"#,
        ),
        (r#"{"password":"cut off"#, r#"{"password":"[redacted]""#),
        (
            r#"{"body":"{\"password\":\"a\\\"b\"}"}"#,
            r#"{"body":"{\"password\":\"[redacted]\"}"}"#,
        ),
        (
            r#"{"url":"/?password=a&n=1"}"#,
            r#"{"url":"/?password=[redacted]&n=1"}"#,
        ),
        (
            r#"{"url":"/?a=1\u0026password=b"}"#,
            r#"{"url":"/?a=1\u0026password=[redacted]"}"#,
        ),
        (
            r#"{"msg":"form:\npassword=b"}"#,
            r#"{"msg":"form:\npassword=[redacted]"}"#,
        ),
        (
            r#"{"a":"{\"X-Api-Key\":[\"b\"],\"password\":12}"}"#,
            r#"{"a":"{\"X-Api-Key\":\"[redacted]\",\"password\":\"[redacted]\"}"}"#,
        ),
        (r#"{"msg":"password=a"}"#, r#"{"msg":"password=[redacted]"}"#),
        (
            r#"{"msg":"password=\"a b\" n=1"}"#,
            r#"{"msg":"password=[redacted] n=1"}"#,
        ),
        (
            r#"DB_PASSWORD="a b" x_api_key='c d' n=1"#,
            "DB_PASSWORD=[redacted] x_api_key=[redacted] n=1",
        ),
        ("password=Bearer a n=1", "password=[redacted] n=1"),
        ("X-Api-Key: Basic a\nHost: b", "X-Api-Key: [redacted]\nHost: b"),
        ("password = a&b&c n=1", "password = [redacted] n=1"),
        (r#"{"a":1} password="x y""#, r#"{"a":1} password=[redacted]"#),
        ("password= n=1", "password= n=1"),
        ("{'password': 'a b', 'n': 1}", "{'password': [redacted], 'n': 1}"),
        (
            r#"{"password"=>"a", "n"=>1}"#,
            r#"{"password"=>"[redacted]", "n"=>1}"#,
        ),
        (r#"{:password=>"a b"}"#, "{:password=>[redacted]}"),
        (
            r#"{"newPassword":"a","xApiKey":"b"}"#,
            r#"{"newPassword":"[redacted]","xApiKey":"[redacted]"}"#,
        ),
        (r#"{"msg":"password: ","n":1}"#, r#"{"msg":"password: ","n":1}"#),
        (
            "passwords=2 nopassword=1 password is wrong",
            "passwords=2 nopassword=1 password is wrong",
        ),
    ] {
        assert_eq!(stored(rules, "{app='a'}", sent).unwrap(), expected);
        assert_eq!(stored(rules, "{app='a'}", expected).unwrap(), expected);
    }
}

#[test]
fn no_part_of_a_line_keeps_a_secret() {
    let rules = r"redact: [{fields: token}, {regex: '\d{12}(\d{4})', replacement: '…$1'}]";
    let stream = json!({"app": "a", "card": "0000111122223333"});
    let fields = json!({"a": "card 0000111122223333", "auth.token": "0000", "token.id": "0000", "c": "", "d": "", "token": "0000"});
    let values = json!([["1", "0000111122223333 paid", fields], ["2", "other"]]);
    let (sent, Cleaned { request, redacted }) = cleaned(rules, stream, values);
    let [line, other]: &[Line; 2] = request.lines[..].try_into().unwrap();
    assert!(
        !format!("{line:?}")
            .replace(&line.stream.key().to_string(), "")
            .contains("0000"),
        "{line:?}"
    );
    assert_eq!(
        (&*line.text, value(line.stream.labels(), "card")),
        ("…3333 paid", "…3333")
    );
    assert_eq!(value(&line.metadata, "other_fields"), "[redacted]");
    assert!(std::sync::Arc::ptr_eq(&line.stream, &other.stream));
    assert_eq!((redacted, request.fingerprint), (2, sent.fingerprint));
}

#[test]
fn metadata_is_hidden_by_the_words_of_its_name() {
    let fields = json!({"dbApiKey": "a", "API_KEY_ID": "a", "rapi_key": "a", "api_keys": "a"});
    let (_, Cleaned { request, .. }) = cleaned(
        "redact: [{fields: api-key}]",
        json!({}),
        json!([["1", "", fields]]),
    );
    let values = ["dbApiKey", "API_KEY_ID", "rapi_key", "api_keys"]
        .map(|name| value(&request.lines[0].metadata, name));
    assert_eq!(values, ["[redacted]", "[redacted]", "a", "a"]);
}

#[test]
fn replacements_make_a_line_only_a_little_longer() {
    let values = json!([["1", "ä".repeat(1_000), {"more": "ä"}], ["2", "ä"]]);
    let (_, Cleaned { request, .. }) = cleaned("redact: [{regex: ä}]", json!({"app": "a"}), values);
    let line = &request.lines[0];
    assert_eq!(
        line.text.len() + value(&line.metadata, "more").len(),
        2_002 + 4_096
    );
    assert!(!format!("{line:?}").contains('ä'));
    assert_eq!((&*request.lines[1].text, request.truncated), ("[redacted]", 1));
}

#[test]
fn a_value_with_too_many_matches_ends_before_the_first_that_is_not_replaced() {
    let text = |matches: usize| "1".repeat(matches) + &".".repeat((256 << 10) - matches);
    let values = json!([["1", text(1_024)], ["2", text(1_025)]]);
    let (_, Cleaned { request, .. }) = cleaned(r"redact: [{regex: '\d', replacement: x}]", json!({}), values);
    assert!(request.lines[0].text == text(1_024).replace('1', "x"));
    assert_eq!(
        (&request.lines[1].text, request.truncated),
        (&"x".repeat(1_024), 1)
    );
}

#[tokio::test]
async fn rules_for_lines_wait_for_the_end_of_the_upgrade() {
    let world = World::with("relabel_configs: [{action: labeldrop, regex: pod}]").await;
    let refused = world.apply("lines: {redact: [{fields: a}]}").await.unwrap_err();
    assert!(refused.message.contains("cluster finalize"), "{refused}");
}
