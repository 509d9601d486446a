//! Tests writing log lines through Loki's push API, through OTLP/HTTP, and as JSON lines.

use flate2::Compression;
use flate2::read::{DeflateEncoder, ZlibEncoder};
use quorate_fakes::stored_lines::StoredLines;
use quorate_ingest::DecodeLimits;

use super::spans::gzip;
use super::*;

const PUSH: &str = "/loki/api/v1/push";
const IMPORT: &str = "/api/v1/import/logs";
const PROTOBUF: (&str, &str) = ("content-type", MEDIA);
const JSON: (&str, &str) = ("content-type", "application/json; charset=utf-8");
/// A request in Loki's protobuf. Like the constants after it, it has one line with the text `a`.
const LOKI: &[u8] = b"\x0a\x09\x0a\x02{}\x12\x03\x12\x01a";
const LOKI_JSON: &[u8] = br#"{"streams":[{"stream":{},"values":[["1","a"]]}]}"#;
const OTLP: &[u8] = b"\x0a\x09\x12\x07\x12\x05\x2a\x03\x0a\x01a";

fn otlp_json(text: &str) -> Vec<u8> {
    let record = serde_json::json!({"body": {"stringValue": text}});
    serde_json::json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [record]}]}]})
        .to_string()
        .into()
}

fn snappy(body: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(body).unwrap()
}

fn packed(mut packer: impl Read) -> Vec<u8> {
    let mut packed = Vec::new();
    packer.read_to_end(&mut packed).unwrap();
    packed
}

pub(super) fn storing(max_decompressed_bytes: usize) -> (Server, Arc<StoredLines>) {
    let server = server_behind(Backend::new(), |_| {});
    let stored = Arc::new(StoredLines::default());
    let fake = Arc::new(Fake {
        decode_limits: Some(DecodeLimits {
            max_decompressed_bytes,
            ..DecodeLimits::DEFAULT
        }),
        ..Fake::default()
    });
    let mut apis = fake.apis();
    apis.lines = stored.clone();
    server.backend.open(apis);
    (server, stored)
}

#[test]
fn lines_are_stored_from_each_path_format_and_compression() {
    let (server, stored) = storing(1 << 20);
    let loki = [PUSH, "/logs/loki/api/v1/push"];
    let otlp = ["/v1/logs", "/otlp/v1/logs", "/logs/v1/logs", "/logs/otlp/v1/logs"];
    for (paths, media, body, status, protocol) in [
        (&loki[..], PROTOBUF, snappy(LOKI), 204, "loki"),
        (&loki, JSON, LOKI_JSON.into(), 204, "loki"),
        (&otlp, PROTOBUF, OTLP.into(), 200, "otlp"),
        (&otlp, JSON, otlp_json("a"), 200, "otlp"),
        (&[IMPORT], JSON, "a\n".into(), 204, "jsonl"),
    ] {
        for (encoding, body) in [
            ("gzip", gzip(&body)),
            ("deflate", packed(ZlibEncoder::new(&*body, Compression::fast()))),
            (
                "deflate",
                packed(DeflateEncoder::new(&*body, Compression::fast())),
            ),
            (
                "deflate",
                packed(DeflateEncoder::new(&*body, Compression::none())),
            ),
            ("zlib", packed(ZlibEncoder::new(&*body, Compression::fast()))),
            ("x-snappy-framed", packed(snap::read::FrameEncoder::new(&*body))),
            // Loki's format is already compressed with snappy, so for Loki this header means no further compression.
            (
                "snappy",
                if protocol == "loki" {
                    body.clone()
                } else {
                    snappy(&body)
                },
            ),
        ] {
            for path in paths {
                let reply = server.post(path, &[media, ("content-encoding", encoding)], &body);
                assert_eq!(reply.status, status, "{path} {encoding}: {}", reply.text());
                assert_eq!(stored.take(), [(protocol, "a".into())]);
            }
        }
    }
    assert_eq!(server.post(PUSH, &[], &snappy(LOKI)).status, 204);
    assert_eq!(server.metrics.span_bytes_in_flight().used(), 0);
}

#[test]
fn the_decoder_gets_the_tenant_the_parameters_and_the_nodes_time() {
    let (server, stored) = storing(1 << 20);
    let path = format!("{IMPORT}?message=msg&extra_label=job%3Dcron");
    let reply = server.post(
        &path,
        &[(quorate_proto::TENANT_HEADER, "a")],
        br#"{"msg":"done"}"#,
    );
    assert_eq!(reply.status, 204);
    let (_, tenant, decoded) = stored.requests.lock().remove(0);
    let line = &decoded.lines[0];
    assert_eq!(
        (&*tenant, &*line.text, line.time_ns),
        ("a", "done", NOW_MS as u64 * 1_000_000)
    );
    assert_eq!(line.stream.labels()[1], ("service_name".into(), "cron".into()));
}

#[test]
fn a_push_can_ask_that_only_its_missing_lines_are_stored() {
    let (server, stored) = storing(1 << 20);
    let push = |query: &str| server.post(&format!("{PUSH}{query}"), &[JSON], LOKI_JSON).status;
    let queries = [
        "",
        "?only_missing=true",
        "?only_missing=false",
        "?only_missing=yes",
    ];
    assert_eq!(queries.map(push), [204, 204, 204, 400]);
    let requests = stored.requests.lock();
    let asked = Vec::from_iter(requests.iter().map(|(_, _, decoded)| decoded.only_missing));
    assert_eq!(asked, [false, true, false]);
}

#[test]
fn a_line_of_ten_megabytes_is_truncated_with_a_warning() {
    let (server, stored) = storing(64 << 20);
    let reply = server.post("/v1/logs", &[JSON], &otlp_json(&"x".repeat(10_000_000)));
    let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
    let warning = body["partialSuccess"]["errorMessage"].as_str().unwrap();
    assert!(
        warning.starts_with("1 of 1 stored lines were truncated to max_line_bytes=256,"),
        "{warning}"
    );
    assert_eq!(
        (reply.status, &body["partialSuccess"]["rejectedLogRecords"]),
        (200, &"0".into())
    );
    assert_eq!(stored.take(), [("otlp", "x".repeat(256))]);
}

#[test]
fn senders_resend_exactly_what_could_still_be_stored() {
    let (server, stored) = storing(1 << 20);
    let cut_short = packed(DeflateEncoder::new(&b"one\ntwo\n"[..], Compression::none()));
    let deflate = ("content-encoding", "deflate");
    for (path, header, body, status, why) in [
        (PUSH, PROTOBUF, LOKI, 400, "snappy"),
        (PUSH, PROTOBUF, &snappy(&LOKI[..9]), 400, "invalid protobuf"),
        (
            PUSH,
            JSON,
            &LOKI_JSON[..LOKI_JSON.len() - 1],
            400,
            "not Loki's push",
        ),
        (PUSH, ("content-encoding", "br"), LOKI, 415, "Content-Encoding"),
        (
            IMPORT,
            deflate,
            &cut_short[..cut_short.len() - 2],
            400,
            "not valid",
        ),
        ("/api/v1/import/logs?extra_label=a", JSON, b"a", 400, "NAME=VALUE"),
        (
            "/v1/logs",
            JSON,
            br#"{"resourceSpans":[]}"#,
            400,
            "only log records",
        ),
        (
            "/v1/logs",
            ("content-type", "text/plain"),
            OTLP,
            415,
            "Content-Type",
        ),
    ] {
        let reply = server.post(path, &[header], body);
        assert!(
            reply.status == status && reply.text().contains(why),
            "{} {}",
            reply.status,
            reply.text()
        );
    }
    assert_eq!(stored.take(), []);
    for code in ErrorCode::ALL.iter().filter(|code| code.retryable()) {
        *stored.failure.lock() = Some(ApiError::new(*code, "later").retry_after(2_500));
        for (path, body) in [(PUSH, &*snappy(LOKI)), ("/v1/logs", OTLP), (IMPORT, b"a")] {
            let reply = server.post(path, &[PROTOBUF], body);
            assert_eq!(
                (reply.status, reply.header("retry-after")),
                (503, "3"),
                "{code:?}"
            );
        }
    }
    let starting = server_behind(Backend::new(), |_| {});
    assert_eq!(starting.post(PUSH, &[JSON], LOKI_JSON).status, 503);
    assert_eq!(
        [&starting, &server].map(|node| node.get("/logs/ready").status),
        [503, 200]
    );
}

#[test]
fn a_request_is_bounded_and_charged_as_unpacked_and_decoded() {
    let (server, stored) = storing(2_000);
    assert_eq!(
        [2_000, 2_001].map(|bytes| server.post(PUSH, &[], &body_of(bytes + 5)).status),
        [204, 413]
    );
    let reply = server.post(IMPORT, &[], &b"a\n".repeat(100));
    assert!(reply.status == 413 && reply.text().contains("send fewer lines"));
    // The memory budget has room for the body, but not for its decoded lines.
    let budget = server.metrics.span_bytes_in_flight();
    let _most = budget
        .charge(budget.limit() - 3 * LOKI_JSON.len() as u64)
        .unwrap();
    assert_eq!(server.post(PUSH, &[JSON], LOKI_JSON).status, 503);
    assert_eq!(stored.take(), []);
}
