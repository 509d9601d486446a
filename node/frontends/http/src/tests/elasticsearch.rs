//! Elasticsearch's `_bulk`, and the calls that its senders make first.

use quorate_access::Tokens;
use serde_json::{Value, json};

use super::access::token;
use super::line_writes::storing;
use super::spans::gzip;
use super::*;

const BULK: &str = "/elasticsearch/_bulk";
const ONE: &str = "{\"create\":{}}\n{\"message\":\"a\",\"team\":\"t\"}\n";
const MIXED: &str = "{\"index\":{\"_index\":\"i\",\"_id\":\"\\\"\"}}\n{}\n{\"delete\":{\"_id\":\"2\"}}\n";

/// Sends a request. Asserts that the response has the header that clients look for, and that an error is plain text.
fn send(server: &Server, (method, path): (&str, &str), headers: &[(&str, &str)], body: &[u8]) -> Reply {
    let mut request = http::Request::builder().method(method).uri(server.url(path));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let reply = Server::read(match method {
        "POST" | "PUT" => server.agent.run(request.body(body).unwrap()),
        _ => server.agent.run(request.body(()).unwrap()),
    });
    assert_eq!(reply.header("x-elastic-product"), "Elasticsearch", "{path}");
    assert!(reply.status == 200 || reply.header("content-type").starts_with("text/plain"));
    reply
}

fn post(server: &Server, path: &str, body: &str) -> Reply {
    send(server, ("POST", path), &[], body.as_bytes())
}

fn parsed(reply: &Reply) -> Value {
    serde_json::from_slice(&reply.body).unwrap()
}

#[test]
fn documents_are_stored_with_the_index_of_the_path_and_the_fields_of_headers() {
    let (server, stored) = storing(1 << 20);
    let headers = [
        (
            "content-type",
            "application/vnd.elasticsearch+x-ndjson; compatible-with=9",
        ),
        ("content-encoding", "gzip"),
        ("quorate-label-fields", "other, team"),
        ("quorate-extra-labels", "a=1,b=2"),
    ];
    for (method, pipeline, is_warned) in [("POST", "_none", false), ("PUT", "nginx", true)] {
        let path = format!("/elasticsearch/app-2026.03.01/_bulk?pipeline={pipeline}");
        let reply = send(&server, (method, &path), &headers, &gzip(ONE.as_bytes()));
        let end = r#","errors":false,"items":[{"create":{"_index":"app-2026.03.01","status":201}}]}"#;
        assert!(reply.text().ends_with(end), "{}", reply.text());
        assert_eq!(reply.header("warning").contains("no ingest pipelines"), is_warned);
        let (protocol, _, decoded) = stored.requests.lock().remove(0);
        let labels = decoded.lines[0].stream.labels().iter();
        assert_eq!(
            Vec::from_iter(labels.map(|(name, value)| format!("{name}={value}"))),
            ["a=1", "b=2", "index=app", "service_name=app", "team=t"]
        );
        assert_eq!(protocol, "elasticsearch");
    }
    assert_eq!(server.metrics.span_bytes_in_flight().used(), 0);
}

#[test]
fn a_gzip_stream_that_is_only_flushed_must_end_with_a_whole_line() {
    use std::io::Write as _;

    let (server, stored) = storing(1 << 20);
    let flushed = |text: &str| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.flush().unwrap();
        encoder.get_ref().clone()
    };
    let status = |body: &[u8]| send(&server, ("POST", BULK), &[("content-encoding", "gzip")], body).status;
    let whole = flushed(&ONE.repeat(5_000));
    assert_eq!((status(&whole), stored.take().len()), (200, 5_000));
    assert_eq!(status(&flushed(&ONE[..ONE.len() - 3])), 400);
    assert_eq!(status(&whole[..whole.len() - 1]), 400);
    assert_eq!(stored.take(), []);
}

#[test]
fn each_item_has_its_status_within_filter_path() {
    let (server, stored) = storing(1 << 20);
    let all = parsed(&post(&server, BULK, MIXED));
    assert_eq!(stored.take(), [("elasticsearch", "{}".into())]);
    assert_eq!(
        all["items"][0],
        json!({"index": {"_index": "i", "_id": "\"", "status": 201}})
    );
    let error = &all["items"][1]["delete"]["error"];
    assert!(error["reason"].as_str().unwrap().contains("quorate logs delete"));
    let statuses = json!([{"index": {"status": 201}}, {"delete": {"status": 400}}]);
    for (filter, expected) in [
        (
            "errors,items.*.status",
            json!({"errors": true, "items": statuses}),
        ),
        ("**.stat*", json!({"items": statuses})),
        ("items.*.error", json!({"items": [{"delete": {"error": error}}]})),
        ("-took,-items", json!({"errors": true})),
        (&"x".repeat(1_024), json!({})),
    ] {
        let reply = post(&server, &format!("{BULK}?filter_path={filter}"), MIXED);
        assert_eq!(parsed(&reply), expected, "{filter}");
    }
    let too_long = format!("{BULK}?filter_path={}", "x".repeat(1_025));
    assert_eq!(post(&server, &too_long, MIXED).status, 400);
    assert_eq!(parsed(&post(&server, BULK, ""))["items"], json!([]));
    let many = parsed(&post(&server, BULK, &ONE.repeat(3_000)));
    assert_eq!(many["items"].as_array().unwrap().len(), 3_000);
}

#[test]
fn what_may_pass_is_a_503_for_the_whole_request() {
    let (server, stored) = storing(2_000);
    assert_eq!(post(&server, BULK, "{\"message\":1}\n").status, 400);
    assert_eq!(post(&server, BULK, &ONE.repeat(45)).status, 413);
    let cbor = [("content-type", "application/cbor")];
    assert_eq!(send(&server, ("POST", BULK), &cbor, b"").status, 415);
    let responses = [1 << 40; 2].map(|bytes| server.app.metrics.responses().charge("default", bytes));
    let rest = std::iter::from_fn(|| server.app.metrics.responses().charge("default", 16 << 10).ok())
        .collect::<Vec<_>>();
    assert_eq!(post(&server, BULK, ONE).status, 503);
    assert_eq!(stored.take(), []);
    drop((responses, rest));
    for code in ErrorCode::ALL.iter().filter(|code| code.retryable()) {
        *stored.failure.lock() = Some(ApiError::new(*code, "later"));
        let reply = post(&server, BULK, ONE);
        assert_eq!((reply.status, reply.header("retry-after")), (503, "1"));
        assert!(reply.text().contains("later"));
    }
    let starting = server_behind(Backend::new(), |_| {});
    assert_eq!(post(&starting, BULK, ONE).status, 503);
    assert_eq!(
        send(&starting, ("GET", "/elasticsearch/_cat/health"), &[], b"").status,
        503
    );
}

/// rsyslog could lose lines after a complete 503, because it then keeps them only in a buffer that the next failed
/// connection empties.
#[test]
fn rsyslog_gets_no_complete_503() {
    use std::io::{Read as _, Write as _};
    let (server, stored) = storing(1 << 20);
    let response = || {
        let url = server.url("");
        let mut stream = std::net::TcpStream::connect(url.trim_start_matches("http://")).unwrap();
        let head = "Host: localhost\r\nConnection: close\r\nContent-Type: application/json; charset=utf-8";
        let length = ONE.len();
        write!(
            stream,
            "POST {BULK} HTTP/1.1\r\n{head}\r\nContent-Length: {length}\r\n\r\n{ONE}"
        )
        .unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        text
    };
    assert!(response().contains(r#""status":201"#));
    *stored.failure.lock() = Some(ApiError::new(ErrorCode::Overloaded, "later"));
    let began = std::time::Instant::now();
    let broken = response();
    // The failure is delayed, because rsyslog would otherwise retry at once.
    assert!(began.elapsed() >= std::time::Duration::from_secs(1));
    let lacks_its_end = broken.contains("chunked") && !broken.ends_with("\r\n0\r\n\r\n");
    assert!(broken.is_empty() || lacks_its_end, "{broken}");
}

#[test]
fn the_first_calls_need_only_the_role_write_in_any_scheme() {
    let (server, _) = storing(1 << 20);
    let mut tokens = Tokens::new();
    let secret = token(&mut tokens, "write@a", NOW_MS + 1);
    server.access.set_tokens(tokens);
    let pair = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, format!("id:{secret}"));
    for (method, path, status) in [
        ("HEAD", "", 200),
        ("GET", "/", 200),
        ("GET", "/_license", 200),
        ("GET", "/_xpack", 200),
        ("GET", "/_cluster/health", 200),
        ("GET", "/_ilm/policy/filebeat", 200),
        ("HEAD", "/_index_template/ecs-logstash", 200),
        ("PUT", "/_template/logstash", 200),
        ("GET", "/_data_stream/filebeat-8.19.0", 200),
        ("PUT", "/_ingest/pipeline/nginx", 200),
        ("HEAD", "/logstash", 200),
        ("PUT", "/%3Clogstash-%7Bnow%2Fd%7D-000001%3E", 200),
        ("POST", "/_bulk", 200),
        ("GET", "/_nodes/http", 400),
        ("GET", "/_search", 400),
        ("POST", "/app/_search", 400),
        ("POST", "/app/_doc/1", 400),
        ("GET", "/_cat/indices", 400),
        ("DELETE", "/app", 400),
    ] {
        let url = format!("/elasticsearch{path}");
        assert_eq!(send(&server, (method, &url), &[], b"").status, 401, "{path}");
        for (scheme, credential, status) in [
            ("Basic", &*pair, status),
            ("Bearer", &secret, status),
            ("ApiKey", &pair, status),
            ("apikey", &secret, status),
            ("ApiKey", "wrong", 503),
        ] {
            let header = [("authorization", &*format!("{scheme} {credential}"))];
            let reply = send(&server, (method, &url), &header, b"");
            assert_eq!(reply.status, status, "{path} {scheme}: {}", reply.text());
            let advice = if path == "/_nodes/http" {
                "sniffing"
            } else {
                "LogQL"
            };
            assert!(status != 400 || reply.text().contains(advice), "{path}");
        }
    }
}
