//! The decoders of log lines.

mod bulk;
mod guessed_times;
mod json_lines;
mod levels;
mod limits;
mod loki;
mod otlp;
mod syslog;

use proptest::prelude::*;
use proptest::sample::Index;
use quorate_ingest::DecodeError;
use quorate_ingest::lines::{DecodedLines, LineContext, LineFormat, LineLimits};
use quorate_line::{Label, Line};
use serde_json::{Value, json};

const NOW_NS: u64 = 1_800_000_000_000_000_000;
const CONTEXT: LineContext<'static> = LineContext {
    limits: LineLimits::DEFAULT,
    max_memory_bytes: 128 << 20,
    now_ns: NOW_NS,
    parameters: &[],
};

const LOKI: &[u8] = include_bytes!("../../fuzz/seeds/loki/push.pb");
/// The request in `LOKI`, as JSON.
const LOKI_JSON: &[u8] = include_bytes!("../../fuzz/seeds/loki_json/push.json");
const OTLP_JSON: &[u8] = include_bytes!("../push/samples/logs.json");
/// The request in `OTLP_JSON`, as protobuf written by OpenTelemetry's package for Python.
const OTLP: &[u8] = include_bytes!("../push/samples/logs.pb");
const SAMPLES: [(LineFormat, &[u8]); 6] = [
    (LineFormat::Loki, LOKI),
    (LineFormat::LokiJson, LOKI_JSON),
    (LineFormat::Otlp, OTLP),
    (LineFormat::OtlpJson, OTLP_JSON),
    (
        LineFormat::JsonLines,
        include_bytes!("../../fuzz/seeds/log_lines/lines.jsonl"),
    ),
    (LineFormat::Bulk, bulk::SHIPPERS),
];

fn decode(format: LineFormat, body: impl AsRef<[u8]>) -> DecodedLines {
    format.decode(body.as_ref(), &CONTEXT).unwrap()
}

/// A push of one stream, in Loki's JSON.
fn push(labels: Value, values: Value) -> String {
    json!({"streams": [{"stream": labels, "values": values}]}).to_string()
}

/// Decodes a push of one entry, and returns its only line.
fn pushed(labels: Value, entry: Value) -> Line {
    decode(LineFormat::LokiJson, push(labels, json!([entry])))
        .lines
        .remove(0)
}

/// Encodes a length-delimited protobuf field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    prost::encoding::encode_varint(content.len() as u64, &mut bytes);
    [&bytes, content].concat()
}

/// A stream of Loki's protobuf, with lines that have no time.
fn stream(labels: &str, texts: &[&[u8]]) -> Vec<u8> {
    let entries = texts.iter().flat_map(|text| field(2, &field(2, text)));
    field(1, &[field(1, labels.as_bytes()), entries.collect()].concat())
}

fn shown(fields: &[Label]) -> String {
    let mut pairs = Vec::from_iter(fields.iter().map(|(name, value)| format!("{name}={value}")));
    pairs.sort();
    pairs.join(" ")
}

fn find<'a>(fields: &'a [Label], wanted: &str) -> Option<&'a str> {
    fields
        .iter()
        .find(|(name, _)| **name == *wanted)
        .map(|(_, value)| &**value)
}

#[test]
fn only_a_request_that_can_not_be_true_twice_has_a_fingerprint() {
    let of = |times: &[&str]| {
        let values = Value::from_iter(times.iter().map(|time| json!([time, "a"])));
        decode(LineFormat::LokiJson, push(json!({}), values)).fingerprint
    };
    for times in [
        &[][..],
        &["1000000"],
        &["1000000", "1000000"],
        &["1", "2", "0"],
        &["1", "2", "-1"],
    ] {
        assert_eq!(of(times), None, "{times:?}");
    }
    for times in [&["1000001"][..], &["1000000", "2000000"]] {
        assert!(of(times).is_some() && of(times) == of(times), "{times:?}");
    }
    assert_ne!(of(&["1"]), of(&["2"]));
    // A resend may reach a node with a different clock and different limits, so these must not affect the fingerprint.
    let other = LineContext {
        limits: LineLimits {
            line_bytes: 1,
            fields: 1,
        },
        now_ns: 1,
        ..CONTEXT
    };
    let fingerprints =
        [CONTEXT, other].map(|context| LineFormat::Loki.decode(LOKI, &context).unwrap().fingerprint);
    assert_eq!(
        fingerprints,
        [Some(xxhash_rust::xxh3::xxh3_64_with_seed(LOKI, 1)); 2]
    );
}

#[test]
fn a_request_that_is_cut_short_is_refused() {
    for (format, body) in &SAMPLES[..4] {
        let all = decode(*format, body).lines;
        let ends = 1..body.trim_ascii_end().len();
        let accepted = Vec::from_iter(ends.filter_map(|end| format.decode(&body[..end], &CONTEXT).ok()));
        // A protobuf body that is cut between its two streams is still valid, so the cut can't be detected.
        let is_protobuf = matches!(format, LineFormat::Loki | LineFormat::Otlp);
        assert_eq!(accepted.len(), usize::from(is_protobuf), "{format:?}");
        assert!(accepted.iter().all(|part| part.lines == all[..2]));
    }
}

#[test]
fn protobuf_of_another_signal_is_refused() {
    for (format, body) in [
        (LineFormat::Otlp, &include_bytes!("../push/samples/spans.pb")[..]),
        (LineFormat::Otlp, include_bytes!("../push/samples/otlp.pb")),
        (
            LineFormat::Loki,
            include_bytes!("../../fuzz/seeds/remote_write/request.pb"),
        ),
    ] {
        assert!(matches!(
            format.decode(body, &CONTEXT),
            Err(DecodeError::Unreadable(_))
        ));
    }
}

proptest! {
    #[test]
    fn damage_is_survived(edits in prop::collection::vec(any::<(Index, Index, u8, u8)>(), 1..4), line_bytes in 0..40_usize, fields in 1..12_usize) {
        let parameters = [("message".into(), "msg".into()), ("labels".into(), "host,host.name".into())];
        let context = LineContext { limits: LineLimits { line_bytes, fields }, parameters: &parameters, ..CONTEXT };
        for (format, body) in SAMPLES {
            let decoded = format.decode(&crate::push::damage::damaged(body, &edits), &context);
            prop_assert!(decoded.is_ok() || format != LineFormat::JsonLines);
            for line in decoded.unwrap_or_default().lines {
                prop_assert!(line.text.len() <= line_bytes && line.metadata.len() <= fields);
                prop_assert!(find(line.stream.labels(), "service_name").is_some());
            }
        }
    }
}
