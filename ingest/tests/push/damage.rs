//! Tests that damaged input never makes a decoder panic or exceed its limits. `make fuzz` does a longer search for such
//! input.

use proptest::prelude::*;
use proptest::sample::Index;
use quorate_ingest::DecodeError;
use quorate_ingest::push::otlp::Translation;
use quorate_ingest::push::statsd::Gathered;

use super::*;

const LIMITS: DecodeLimits = DecodeLimits {
    max_decompressed_bytes: 16 << 10,
    max_series_per_request: 40,
    max_samples_per_request: 700,
    ..DecodeLimits::DEFAULT
};

/// Byte strings that have a meaning in one of the formats, or are edge cases of numbers.
const PIECES: [&[u8]; 14] = [
    b"\n",
    b"\\",
    b"\"",
    b"-",
    b" ",
    b"null",
    b"e308",
    b"9223372036854775807",
    b"2147483647",
    b"\\ud800",
    b"\xff\xff\xff\xff\xff\xff\xff\x7f",
    b"\0",
    b"\xc3\xa4",
    b"</metrics>",
];

fn samples() -> impl Iterator<Item = (Format, &'static [u8])> {
    formats::SAMPLES
        .iter()
        .map(|(format, body, _)| (*format, *body))
        .chain(otlp::SAMPLES)
}

fn decode(format: Format, body: &[u8], options: bool) -> Result<Vec<String>, DecodeError> {
    let otlp = Translation {
        keep_utf8: options,
        promote_all: options,
        promote_scope: options,
        custom_buckets: options,
        ..Translation::default()
    };
    let naming = Naming {
        otlp,
        escape_names: options,
        ..Naming::default()
    };
    let mut batch = Batch::new();
    let decoded = format.decode(
        body,
        &Context {
            limits: &LIMITS,
            ..context(&naming)
        },
        &mut batch,
    );
    assert!(decoded.is_ok() || (batch.is_empty() && !batch.has_deltas()));
    assert!(batch.len() <= LIMITS.max_series_per_request && batch.retained_bytes() <= 64 << 10);
    decoded.map(|decoded| show(&batch, decoded))
}

pub(crate) fn damaged(body: &[u8], edits: &[(Index, Index, u8, u8)]) -> Vec<u8> {
    let mut damaged = body.to_vec();
    for (position, other, byte, how) in edits {
        let at = position.index(damaged.len() + 1);
        let piece = *other.get(&PIECES);
        let copied = &body[other.index(body.len())..];
        let (removed, added) = match how % 5 {
            0 => (1, std::slice::from_ref(byte)),
            1 => (usize::from(byte % 16), &[][..]),
            2 => (0, piece),
            3 => (piece.len(), piece),
            _ => (0, &copied[..copied.len().min(usize::from(*byte))]),
        };
        damaged.splice(at..damaged.len().min(at + removed), added.iter().copied());
    }
    damaged
}

proptest! {
    #[test]
    fn damage_is_survived(edits in prop::collection::vec(any::<(Index, Index, u8, u8)>(), 1..4), options: bool) {
        for (format, body) in samples() {
            let _checked = decode(format, &damaged(body, &edits), options);
        }
        csv::table(damaged(csv::SAMPLE, &edits), "");
        let mut gathered = Gathered::new(1 << 20);
        statsd::add(&mut gathered, &damaged(statsd::SAMPLE, &edits));
        statsd::add(&mut gathered, &damaged(b"a.[k=v]b,l=w;m=x#n:1|ms|@0.5:2|c|#o:p|T5", &edits));
        statsd::flush(&mut gathered, 0);
    }
}

#[test]
fn a_message_that_is_cut_short_gives_nothing() {
    for (format, body) in samples() {
        let has_lines = matches!(
            format,
            Format::Influx | Format::Graphite | Format::OpenTsdb | Format::JsonLines | Format::Text
        );
        for length in 1..body.trim_ascii_end().len() {
            let found = decode(format, &body[..length], false).unwrap_or_default();
            assert!(has_lines || found.is_empty(), "{format:?} cut at {length}");
        }
    }
}

#[test]
fn what_is_said_once_and_used_often_counts_each_time() {
    let long = "x".repeat(1_000);
    for (format, body) in [
        (Format::Influx, format!("a,b={long} {}c=1", "c=1,".repeat(30))),
        (
            Format::GraphitePickle,
            format!("((V{long}\n(I1\nNttp0\n{}l.", "g0\n".repeat(30)),
        ),
        (
            Format::Events,
            format!("{{\"{long}\":{{{}\"a\":1}}}}", "\"a\":null,".repeat(30)),
        ),
    ] {
        assert!(
            matches!(
                decode(format, body.as_bytes(), false),
                Err(DecodeError::TooLarge { .. })
            ),
            "{body}"
        );
    }
}

#[test]
fn depth_is_bounded() {
    let nested = |open: &str, close: &str| format!("{}{{}}{}", open.repeat(5_000), close.repeat(5_000));
    let value = nested(r#"{"arrayValue":{"values":["#, "]}}");
    let request = format!(r#"{{"resourceMetrics":[{{"resource":{{"attributes":[{{"value":{value}}}]}}}}]}}"#);
    let keys = [0x0a, 0x2a]
        .repeat(1_000)
        .into_iter()
        .chain([0x12, 0x0a, 0x0a, 0x0a]);
    let message = keys.fold(Vec::new(), |inner, key| {
        [
            &[key, inner.len() as u8 | 0x80, (inner.len() >> 7) as u8],
            &inner[..],
        ]
        .concat()
    });
    for found in [
        read(Format::Events, nested(r#"{"a":"#, "}")),
        read(Format::OtlpJson, request),
        read(Format::Otlp, message),
    ] {
        assert!(found[0].contains("too deeply"), "{found:?}");
    }
}

#[test]
fn a_pickle_takes_no_more_memory_than_it_is_charged() {
    for instructions in [&b"]"[..], b"(", b"\x85", b"\x94", b"]\x94", b"]Na", b"Va\n"] {
        // With these counts, a table or a list has just doubled in size, which is the worst case for memory.
        for times in [7_169, 8_193] {
            let body = [b"]", &instructions.repeat(times)[..]].concat();
            let (_, bytes) = quorate_allocations::peak_of(|| decode(Format::GraphitePickle, &body, false));
            let charged = Format::GraphitePickle.tree_bytes(body.len());
            assert!(
                (body.len()..=charged).contains(&bytes),
                "{instructions:?}: {bytes}"
            );
        }
    }
}
