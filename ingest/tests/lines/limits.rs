//! Tests that anything beyond a limit is truncated and marked, and that a request takes bounded memory.

use super::*;

const MARK: &str = "…[truncated]";

fn object(count: usize, value: &str) -> Value {
    Value::Object((0..count).map(|at| (format!("f{at:04}"), value.into())).collect())
}

fn one_line(labels: Value, text: &str, metadata: Value) -> (Line, u64) {
    let mut decoded = decode(LineFormat::LokiJson, push(labels, json!([["1", text, metadata]])));
    (decoded.lines.remove(0), decoded.truncated)
}

#[test]
fn a_text_is_cut_between_characters_and_marked() {
    let context = LineContext {
        limits: LineLimits {
            line_bytes: 4,
            fields: 8,
        },
        ..CONTEXT
    };
    for (sent, text, cut) in [
        (&b"abcd"[..], "abcd", None),
        (b"abcde", "abcd", Some("1")),
        ("abc€€".as_bytes(), "abc", Some("6")),
        (b"a\xff", "a\u{fffd}", None),
        (b"\xffab", "\u{fffd}a", Some("1")),
        (b"ab\xff", "ab", Some("1")),
    ] {
        let decoded = LineFormat::Loki
            .decode(&stream("{}", &[sent, b""]), &context)
            .unwrap();
        let line = &decoded.lines[0];
        assert_eq!(
            (&*line.text, find(&line.metadata, "truncated_bytes")),
            (text, cut)
        );
        assert_eq!(decoded.truncated, u64::from(cut.is_some()));
    }
    let decoded = decode(LineFormat::Loki, stream("{}", &[&vec![b'x'; 10_000_000]]));
    assert_eq!(
        find(&decoded.lines[0].metadata, "truncated_bytes"),
        Some("9737856")
    );
    assert!(decoded.memory_bytes < 257 << 10 && decoded.lines[0].text.capacity() == 256 << 10);
}

#[test]
fn further_fields_are_joined_into_one() {
    let (line, truncated) = one_line(json!({}), "", object(999, "v"));
    assert_eq!((line.metadata.len(), truncated), (1_000, 0));
    let (line, truncated) = one_line(json!({}), "", object(1_000, "v"));
    assert_eq!((line.metadata.len(), truncated), (1_000, 1));
    assert_eq!(
        find(&line.metadata, "other_fields"),
        Some(r#"{"f0998":"v","f0999":"v"}"#)
    );
    assert_eq!(find(&line.metadata, "detected_level"), Some("unknown"));
}

#[test]
fn further_labels_become_shared_metadata() {
    let (line, truncated) = one_line(object(63, "v"), "", json!({}));
    assert_eq!((line.stream.labels().len(), truncated), (64, 0));
    let (line, truncated) = one_line(object(65, "v"), "", json!({}));
    assert_eq!((line.stream.labels().len(), truncated), (64, 1));
    assert_eq!(shown(line.stream.metadata()), "f0063=v f0064=v moved_labels=2");
    assert!(find(line.stream.labels(), "service_name").is_some());
}

#[test]
fn long_names_and_values_are_truncated() {
    for more in [0, 1] {
        let long = |bytes: usize| "x".repeat(bytes + more);
        let (line, truncated) = one_line(json!({"a": long(4_096)}), "", json!({}));
        let value = find(line.stream.labels(), "a").unwrap();
        assert_eq!(
            (value.len(), value.ends_with(MARK), truncated),
            (4_096, more == 1, more as u64)
        );
        let (line, truncated) = one_line(json!({}), "", json!({"a": long(64 << 10)}));
        let value = find(&line.metadata, "a").unwrap();
        assert_eq!(
            (value.len(), value.ends_with(MARK), truncated),
            (64 << 10, more == 1, more as u64)
        );
        let (line, truncated) = one_line(
            json!({}),
            "",
            json!({long(1_023) + "a": "", long(1_023) + "b": ""}),
        );
        assert_eq!(
            (line.metadata.len(), line.metadata[0].0.len(), truncated),
            (3, 1_024, more as u64)
        );
    }
}

#[test]
fn a_line_that_exceeds_every_limit_fits_into_an_entry() {
    let mut metadata = object(40, &"y".repeat(30_000));
    metadata["level"] = "z".repeat(100_000).into();
    metadata["other_fields"] = "sent".into();
    let (line, _) = one_line(object(100, &"x".repeat(5_000)), &"t".repeat(300_000), metadata);
    assert_eq!(
        line.memory_bytes() + line.stream.memory_bytes(),
        LineLimits::MEMORY_BYTES
    );
    assert!(
        find(&line.metadata, "truncated_bytes").is_some() && find(&line.metadata, "detected_level").is_some()
    );
    assert!(find(&line.metadata, "other_fields").unwrap().ends_with(MARK));
    assert!(find(line.stream.metadata(), "moved_labels").is_some());
}

#[test]
fn a_hundred_thousand_streams_are_charged_for_what_they_take() {
    let streams = (0..100_000).flat_map(|pod| stream(&format!(r#"{{app="a",pod="{pod}"}}"#), &[b"a"]));
    let body = Vec::from_iter(streams);
    let (decoded, peak_bytes) = quorate_allocations::peak_of(|| decode(LineFormat::Loki, &body));
    assert_eq!(decoded.lines.len(), 100_000);
    assert!(
        (peak_bytes..2 * peak_bytes).contains(&decoded.memory_bytes),
        "{peak_bytes} {}",
        decoded.memory_bytes
    );
}

#[test]
fn a_small_body_does_not_expand_without_limit() {
    let long = "x".repeat(1_000);
    let pair = |key: &[u8], value: &[u8]| field(1, &[field(1, key), field(2, value)].concat());
    let resource = field(1, &pair(b"a", &field(1, long.as_bytes())));
    let wide_map = field(6, &pair(b"b", b"").repeat(2_000));
    for (format, body) in [
        (LineFormat::Loki, stream("{}", &[&b""[..]; 10_000])),
        (LineFormat::Loki, field(1, b"").repeat(10_000)),
        (
            LineFormat::Loki,
            stream(&format!(r#"{{level="{long}"}}"#), &[&b""[..]; 2_000]),
        ),
        (
            LineFormat::Loki,
            field(1, &field(2, &field(3, b"").repeat(40_000))),
        ),
        (
            LineFormat::Otlp,
            field(1, &[resource, field(2, &field(2, b"")).repeat(1_000)].concat()),
        ),
        (
            LineFormat::Otlp,
            field(1, &field(1, &pair(long.as_bytes(), &wide_map))),
        ),
        (LineFormat::JsonLines, b"a\n".repeat(10_000)),
        (LineFormat::JsonLines, vec![0xff; 400_000]),
    ] {
        let context = LineContext {
            max_memory_bytes: 1 << 20,
            ..CONTEXT
        };
        let (outcome, peak_bytes) = quorate_allocations::peak_of(|| format.decode(&body, &context));
        let error = outcome.map(|decoded| decoded.memory_bytes).unwrap_err();
        assert!(
            matches!(error, DecodeError::TooLarge { .. }) && peak_bytes < 2 << 20,
            "{error} {peak_bytes}"
        );
    }
}
