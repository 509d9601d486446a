//! Elasticsearch's `_bulk`.

use quorate_ingest::lines::{BulkAction, DecodedBulk, decode_bulk};

use super::*;

pub(super) const SHIPPERS: &[u8] = include_bytes!("../../fuzz/seeds/bulk/shippers.ndjson");

fn bulk(query: &str, body: impl AsRef<[u8]>) -> Result<DecodedBulk, DecodeError> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let parameters = Vec::from_iter(pairs.map(|(name, value)| (name.into(), value.into())));
    let context = LineContext {
        parameters: &parameters,
        ..CONTEXT
    };
    decode_bulk(body.as_ref(), &context)
}

fn indexed(query: &str, document: Value) -> Line {
    let mut decoded = bulk(query, format!("{{\"index\":{{}}}}\n{document}")).unwrap();
    decoded.lines.lines.remove(0)
}

fn described(line: &Line) -> String {
    let labels = shown(line.stream.labels());
    let metadata = shown(&line.metadata);
    format!("{labels} | {metadata} | {}", line.text)
}

#[test]
fn a_document_with_nan_keeps_its_time_and_its_fields() {
    let document = r#"{"@timestamp":"2023-11-14T22:13:20Z","message":"m","v":NaN}"#;
    let decoded = bulk("", format!("{{\"index\":{{}}}}\n{document}")).unwrap();
    let line = &decoded.lines.lines[0];
    assert_eq!((line.time_ns, &*line.text), (1_700_000_000_000_000_000, "m"));
    assert_eq!(find(&line.metadata, "v"), Some("NaN"));
}

#[test]
fn fields_whose_names_become_equal_all_stay() {
    let document = r#"{"message":"m","a-b":1,"a":{"b":2},"a_b_2":3,"a_b":4}"#;
    let decoded = bulk("", format!("{{\"index\":{{}}}}\n{document}")).unwrap();
    assert_eq!(
        shown(&decoded.lines.lines[0].metadata),
        "a_b=1 a_b_2=3 a_b_3=2 a_b_4=4 detected_level=unknown"
    );
}

#[test]
fn a_duration_is_not_taken_for_the_time() {
    let line = indexed(
        "",
        json!({"time": 0.023, "timestamp": "1999-01-01T00:00:00Z", "message": "m"}),
    );
    assert_eq!(
        (line.time_ns / 1_000_000_000, find(&line.metadata, "time")),
        (915_148_800, Some("0.023"))
    );
    let line = indexed("", json!({"time": 250, "message": "m"}));
    assert_eq!(
        (line.time_ns, find(&line.metadata, "time")),
        (NOW_NS, Some("250"))
    );
    assert_eq!(
        indexed("time=time", json!({"time": 250})).time_ns,
        250_000_000_000
    );
}

#[test]
fn the_documents_of_shippers_are_mapped() {
    let decoded = bulk("_index=fallback", SHIPPERS).unwrap();
    let lines = &decoded.lines.lines;
    assert_eq!(
        Vec::from_iter(lines.iter().map(described)),
        [
            "host=web-1 index=filebeat-8.19.0 service_name=shop | detected_level=warn ignored_pipeline=nginx \
             log_level=WARN log_offset=7 span_id=00f0 trace_id=4bf9 | paid",
            "container=cart host=node-2 index=logstash namespace=prod pod=cart-0 service_name=cart | _id=a\"1 \
             detected_level=unknown stream=stdout | ready\n",
            r#"index=app service_name=app | detected_level=error trace_id=77 | {"time":1772359202,"level":50,"traceId":"77","took":[1,2]}"#,
            r#"index=fallback service_name=fallback | detected_level=unknown | not "JSON""#,
        ]
    );
    assert_eq!(
        Vec::from_iter(lines.iter().map(|line| line.time_ns / 1_000_000)),
        [
            1_772_359_200_123,
            1_772_359_201_000,
            1_772_359_202_000,
            NOW_NS / 1_000_000
        ]
    );
    use BulkAction::*;
    let actions = decoded.items.iter().map(|item| item.action);
    assert!(actions.eq([Create, Index, Delete, Update, Index, Index]));
    assert!(decoded.names_pipeline);
}

#[test]
fn the_stream_has_the_index_without_its_date() {
    for (names, label) in [
        (
            "app app-2026.03.01 app-2026-03-01 app_20260301 app.2026.03 app-2026 app-2026.03.01.14 app-000007 \
             app-2026.03.01-000001 <app-{now/d}-000001>",
            Some("app"),
        ),
        ("filebeat-8.19.0-2026.03.01", Some("filebeat-8.19.0")),
        ("shard-12 shard-12-2026.03.01", Some("shard-12")),
        ("win2019", Some("win2019")),
        ("größe-2026.03.01", Some("größe")),
        ("2026.03.01", None),
    ] {
        for name in names.split(' ') {
            let line = indexed(&format!("_index={name}"), json!({}));
            assert_eq!(find(line.stream.labels(), "index"), label, "{name}");
        }
    }
}

#[test]
fn parameters_name_other_fields() {
    let document =
        json!({"at": 5, "@timestamp": 6, "say": "a", "message": "b", "host": "c", "team": {"id": 1}});
    let line = indexed(
        "_index=i&time=at&message=say&labels=team.id&extra_label=job=j",
        document,
    );
    assert_eq!(
        described(&line),
        "index=i job=j service_name=j team_id=1 | detected_level=unknown host=c key_timestamp=6 message=b | a"
    );
    assert_eq!(line.time_ns, 5_000_000_000);
}

#[test]
fn no_document_is_refused_and_its_id_outlasts_too_many_fields() {
    for document in [
        "",
        "null",
        "[1]",
        "{",
        r#"{"message":{"a":1},"host":[],"log":null}"#,
    ] {
        let decoded = bulk("", format!("{{\"create\":{{}}}}\r\n{document}\r\n")).unwrap();
        assert_eq!(decoded.lines.lines[0].text, document);
    }
    let mut wide = Value::from_iter((0..2_000).map(|number| (format!("f{number}"), number)));
    wide["message"] = "a".into();
    let decoded = bulk("", format!("{{\"index\":{{\"_id\":7}}}}\n{wide}")).unwrap();
    assert_eq!(find(&decoded.lines.lines[0].metadata, "_id"), Some("7"));
}

/// After a failure, rsyslog 8.2302 sends a request that has its items twice.
#[test]
fn an_item_with_an_id_that_a_request_repeats_is_one_line() {
    let item = |action: &str, text: &str| format!("{{\"index\":{action}}}\n{{\"message\":\"{text}\"}}\n");
    let one = r#"{"_id":"1"}"#;
    let two = r#"{"_id":"2"}"#;
    let items = [
        (one, "a"),
        (two, "a"),
        (one, "a"),
        (one, "b"),
        ("{}", "c"),
        ("{}", "c"),
    ];
    let decoded = bulk("", items.map(|(action, text)| item(action, text)).concat()).unwrap();
    assert_eq!(decoded.items.len(), 6);
    let texts = Vec::from_iter(decoded.lines.lines.iter().map(|line| line.text.to_string()));
    assert_eq!(texts, ["a", "a", "b", "c", "c"]);
}

#[test]
fn only_documents_with_an_id_and_a_time_are_compared_with_stored_lines() {
    let whole = "{\"index\":{\"_id\":\"1\"}}\n{\"time\":1700000001}\n";
    for (other, only_missing) in [
        (whole, true),
        ("{\"delete\":{}}\n", true),
        ("{\"index\":{}}\n{\"time\":1700000002}\n", false),
        ("{\"index\":{\"_id\":\"\"}}\n{\"time\":1700000002}\n", false),
        ("{\"index\":{\"_id\":\"2\"}}\n{\"time\":\"noon\"}\n", false),
    ] {
        let decoded = bulk("", [whole, other].concat()).unwrap();
        assert_eq!(decoded.lines.only_missing, only_missing, "{other}");
    }
    let fingerprint = |query| {
        let decoded = bulk(query, "{\"index\":{}}\n{\"time\":1700000001.0000001}").unwrap();
        decoded.lines.fingerprint.unwrap()
    };
    assert_eq!(fingerprint("_index=a"), fingerprint("_index=a&timeout=1m"));
    assert_ne!(fingerprint("_index=a"), fingerprint("_index=b"));
}

#[test]
fn further_keys_of_an_action_are_ignored() {
    let decoded = bulk("", "{\"index\":{\"_index\":\"a\"},\"attempts\":0}\n{}\n").unwrap();
    assert_eq!((&*decoded.items[0].index, decoded.lines.lines.len()), ("a", 1));
}

#[test]
fn a_body_without_its_actions_is_refused_with_the_line() {
    for wrong in [
        r#"{"message":"a"}"#,
        r#"{"index":{},"create":{}}"#,
        r#"{"attempts":0,"index":{}}"#,
        r#"{"index":1}"#,
        "null",
        "text",
        r#"{"index":{}}"#,
    ] {
        let error = bulk("", format!("{{\"index\":{{}}}}\n{{}}\n{wrong}\n")).unwrap_err();
        assert!(error.to_string().starts_with("line 3: expected a"), "{error}");
    }
}

#[test]
fn a_body_that_is_cut_in_its_last_document_is_refused() {
    let error = bulk("", "{\"index\":{}}\n{\"message\":\"a").unwrap_err();
    assert!(
        error.to_string().starts_with("line 1: the body ends within"),
        "{error}"
    );
}

#[test]
fn items_without_a_line_count_towards_the_memory_of_a_request() {
    let context = LineContext {
        max_memory_bytes: 10_000,
        ..CONTEXT
    };
    let outcome = decode_bulk(&b"{\"delete\":{}}\n".repeat(1_000), &context);
    assert!(matches!(outcome, Err(DecodeError::TooLarge { .. })));
}
