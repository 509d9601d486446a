//! Checks that the responses to writes make each protocol's agents react correctly, for example by retrying.

use flate2::Compression;
use flate2::read::{GzEncoder, ZlibEncoder};
use quorate_access::Tokens;

use super::*;

/// A request of one protocol with a sample of value 7, and how the protocol's senders react to responses.
struct Sender {
    /// The suffix of the protocol's paths.
    path: &'static str,
    body: &'static str,
    /// The statuses after which every known client retries.
    resends_after: &'static [u16],
    stored: u16,
    /// The status of the response, and words in its body, when some samples are permanently refused.
    partly: (u16, &'static str),
}

const fn plain(path: &'static str, body: &'static str) -> Sender {
    // `resends_after` has the statuses after which Fluentd retries, because all other agents retry after these too.
    Sender {
        path,
        body,
        resends_after: &[503],
        stored: 204,
        partly: (400, "1 of 3 samples"),
    }
}

const SENDERS: &[Sender] = &[
    Sender {
        path: "/v1/metrics",
        body: r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"a","gauge":{"dataPoints":[{"timeUnixNano":1,"asInt":7}]}}]}]}]}"#,
        // The OTLP specification also asks for a retry after 429, but the SDK for Python doesn't retry then.
        resends_after: &[502, 503, 504],
        stored: 200,
        partly: (200, r#""rejectedDataPoints":"1""#),
    },
    Sender {
        resends_after: &[429, 500, 502, 503, 504],
        partly: (400, r#""message":"partial write"#),
        ..plain("/v2/write", "a b=7")
    },
    Sender {
        resends_after: &[500, 502, 503, 504],
        partly: (400, r#""error":"partial write"#),
        ..plain("/write", "a b=7")
    },
    Sender {
        partly: (400, r#""error":"partial write of line protocol occurred""#),
        ..plain("/write_lp", "a b=7")
    },
    Sender {
        stored: 200,
        ..plain("/YQ", "a 7")
    },
    plain("/csv?format=1:metric:a", "7"),
    Sender {
        stored: 202,
        partly: (202, r#""errors":["1 of 3"#),
        ..plain("/series", r#"{"series":[{"metric":"a","points":[[1,7]]}]}"#)
    },
    plain("/put", r#"{"metric":"a","timestamp":1,"value":7}"#),
    plain(
        "/import",
        r#"{"metric":{"__name__":"a"},"values":[7],"timestamps":[1]}"#,
    ),
    plain("/prometheus", "a 7"),
    plain("/graphite", "a 7"),
    plain("/events", r#"{"a":7}"#),
    plain(
        "/xml",
        r#"<metrics><series name="a"><sample value="7"/></series></metrics>"#,
    ),
    COLLECTD,
    Sender {
        resends_after: &[],
        stored: 200,
        ..plain(
            "/history",
            r#"{"host":{"host":"h","name":"h"},"name":"a","clock":1,"value":7,"type":3}"#,
        )
    },
];

const COLLECTD: Sender = Sender {
    stored: 200,
    resends_after: &[],
    ..plain(
        "/collectd",
        r#"[{"values":[7],"dstypes":["gauge"],"dsnames":["value"],"time":1,"plugin":"a","type":"b"}]"#,
    )
};
const JSON: (&str, &str) = ("content-type", "application/json");

/// Returns each path of the write protocols, with the `Sender` for that path.
fn routes() -> impl Iterator<Item = (String, &'static Sender)> {
    let section = sections()
        .into_iter()
        .find(|one| one.title == "Other write protocols");
    let routes = section.unwrap().routes.into_iter();
    routes.flat_map(|route| route.paths).map(|path| {
        let path = path
            .replace("{*key}", "YQ")
            .replace("/csv", "/csv?format=1:metric:a");
        let sender = SENDERS.iter().find(|sender| path.ends_with(sender.path));
        (path, sender.unwrap())
    })
}

fn partly_refused() -> WriteReport {
    let refused = Refused {
        reason: "too_old",
        samples: 1,
        first: "a".into(),
    };
    WriteReport {
        stored: 2,
        rejections: vec![refused],
        ..WriteReport::default()
    }
}

#[test]
fn no_sender_drops_what_could_still_be_stored() {
    let server = server();
    for (path, sender) in routes() {
        let send = || server.post(&path, &[JSON], sender.body.as_bytes());
        *server.fake.write_outcome.lock() = WriteOutcome::default();
        assert_eq!(send().status, sender.stored, "{path}");
        assert_eq!(
            std::mem::take(&mut *server.fake.writes.lock()).pop().unwrap().2[0].1,
            7.0,
            "{path}"
        );
        server.fake.write_outcome.lock().report = partly_refused();
        let reply = send();
        assert!(
            reply.status == sender.partly.0 && reply.text().contains(sender.partly.1),
            "{path}: {}",
            reply.text()
        );
        for code in ErrorCode::ALL
            .iter()
            .filter(|code| code.retryable() && !sender.resends_after.is_empty())
        {
            server.fake.write_outcome.lock().failure = Some(ApiError::new(*code, "later").retry_after(1_500));
            let reply = send();
            assert!(sender.resends_after.contains(&reply.status), "{path} {code:?}");
            assert_eq!(reply.header("retry-after"), "2", "{path} {code:?}");
            // The response must not say "partial write", because Telegraf then drops the batch whatever the status.
            assert!(reply.text().contains("later") && !reply.text().contains("partial write"));
        }
    }
}

#[test]
fn a_group_is_named_by_its_path_and_answered_as_by_a_pushgateway() {
    let server = server();
    let send = |path: &str| server.post(&format!("/metrics/{path}"), &[], b"a 7");
    for (path, key) in [
        ("job/a%20b/job/c/", r#"{"job": "a b"}"#),
        (
            "job@base64/YS9i/c@base64/=/d@base64/w6Q=",
            r#"{"c": "", "d": "ä", "job": "a/b"}"#,
        ),
    ] {
        assert_eq!(send(path).status, 200);
        assert_eq!(server.fake.asked.lock().pop().unwrap(), key);
    }
    for path in [
        "job/a/b",
        "job@base64/=",
        "job@base64/!",
        "job/%ff",
        "job/a/__name__/b",
        "job/a?ttl=soon",
    ] {
        assert_eq!(send(path).status, 400, "{path}");
    }
    assert!(server.fake.asked.lock().is_empty());
    server.fake.write_outcome.lock().report = partly_refused();
    assert_eq!(send("job/a").status, 400);
    for code in ErrorCode::ALL.iter().filter(|code| code.retryable()) {
        server.fake.write_outcome.lock().failure = Some(ApiError::new(*code, "later"));
        let reply = send("job/a");
        assert!(
            reply.status == 503 && reply.header("retry-after") == "1",
            "{code:?}"
        );
    }
}

#[test]
fn collectd_never_resends_so_its_request_is_held() {
    let server = server();
    server.fake.write_outcome.lock().failure =
        Some(ApiError::new(ErrorCode::NoQuorum, "later").retry_after(1));
    std::thread::scope(|scope| {
        let reply = scope.spawn(|| server.post("/api/v1/import/collectd", &[], COLLECTD.body.as_bytes()));
        while server.fake.writes.lock().len() < 3 && !reply.is_finished() {
            std::thread::yield_now();
        }
        server.fake.write_outcome.lock().failure = None;
        assert_eq!(reply.join().unwrap().status, 200);
    });
}

#[test]
fn every_route_needs_a_token_and_finds_it_where_its_clients_put_it() {
    let server = server();
    let mut tokens = Tokens::new();
    let [writer, reader] = ["write@a", "read@a"].map(|scope| access::token(&mut tokens, scope, NOW_MS + 1));
    server.access.set_tokens(tokens);
    for (path, sender) in routes() {
        let joint = if path.contains('?') { '&' } else { '?' };
        let status = |query: &str, header| {
            server
                .post(
                    &format!("{path}{joint}{query}"),
                    &[JSON, header],
                    sender.body.as_bytes(),
                )
                .status
        };
        assert_eq!(status("", ("a", "b")), 401, "{path}");
        assert_eq!(status("", ("dd-api-key", &reader)), 403, "{path}");
        assert_eq!(status("p=wrong", ("a", "b")), 503, "{path}");
        assert_eq!(
            status(&format!("u=me&p={writer}"), ("a", "b")),
            sender.stored,
            "{path}"
        );
    }
    assert_eq!(
        server
            .post(
                "/api/v2/write",
                &[("authorization", &format!("Token {writer}"))],
                b"a b=1"
            )
            .status,
        204
    );
    assert!(
        server
            .fake
            .writes
            .lock()
            .iter()
            .all(|(_, tenant, _)| tenant == "a")
    );
    let greetings = ["/ping", "/health", "/query", "/datadog/api/v1/validate"];
    assert_eq!(
        greetings.map(|path| server.get(path).status),
        [204, 200, 401, 401]
    );
    // Prometheus's GET and Datadog's POST share this path, but need different roles.
    let shared = |token: &str| format!("/api/v1/metadata?p={token}");
    assert_eq!(server.get(&shared(&reader)).status, 401);
    assert_eq!(server.post(&shared(&reader), &[], b"{}").status, 403);
    assert_eq!(server.post(&shared(&writer), &[], b"{}").status, 202);
}

fn packed(encoding: &str, plain: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    let length = match encoding {
        "gzip" => GzEncoder::new(plain, Compression::fast())
            .read_to_end(&mut packed)
            .unwrap(),
        "deflate" => ZlibEncoder::new(plain, Compression::fast())
            .read_to_end(&mut packed)
            .unwrap(),
        _ => {
            packed.resize(1 << 16, 0);
            zstd_safe::compress(&mut packed[..], plain, 1).unwrap()
        }
    };
    packed[..length].to_vec()
}

#[test]
fn bodies_are_unpacked_whole_and_within_bounds() {
    let server = server();
    let text = format!("# {}\na b=7", "x".repeat(300_000));
    let send = |server: &Server, encoding, body: &[u8]| {
        server
            .post("/write", &[("content-encoding", encoding)], body)
            .status
    };
    for encoding in ["gzip", "deflate", "zstd"] {
        let body = packed(encoding, text.as_bytes());
        assert_eq!(send(&server, encoding, &body), 204, "{encoding}");
        assert_eq!(server.fake.writes.lock().pop().unwrap().2, [(NOW_MS, 7.0)]);
        for wrong in [&body[..body.len() - 1], &body[..body.len() / 2], b"a b=7"] {
            assert_eq!(send(&server, encoding, wrong), 400, "{encoding}");
        }
    }
    assert_eq!(send(&server, "br", b""), 415);
    let bomb = packed("zstd", &vec![0; 1 << 20]).repeat(1_000);
    assert_eq!(send(&server, "zstd", &bomb), 413);
    let tight = server_with(|config| config.write.max_bytes_in_flight = ByteSize::mib(1));
    assert_eq!(send(&tight, "zstd", &bomb), 503);
    assert!(server.fake.writes.lock().is_empty());
    assert_eq!(server.metrics.bytes_in_flight().used(), 0);
}

#[test]
fn each_statement_of_influxql_is_answered() {
    let server = server();
    let query = b"q=CREATE+DATABASE+%22a;b%22;+SHOW+DATABASES;DROP+MEASUREMENT+cpu;";
    let answer: serde_json::Value = server.post("/query", &[], query).text().parse().unwrap();
    let results = answer["results"].as_array().unwrap();
    assert_eq!(results.len(), 3);
    assert_eq!(results[0], serde_json::json!({"statement_id": 0}));
    assert_eq!(results[1]["series"][0]["name"], "databases");
    assert!(results[2]["error"].is_string());
    for (count, status) in [(20, 200), (21, 400)] {
        let query = format!("q={}", "SHOW+DATABASES;".repeat(count));
        assert_eq!(server.post("/query", &[], query.as_bytes()).status, status);
    }
}

#[test]
fn answers_have_the_form_that_their_clients_read() {
    let server = server();
    let broken = server.post("/v1/metrics", &[("content-type", MEDIA)], b"\x0a\x05");
    assert_eq!(
        (broken.status, broken.header("content-type"), &broken.body[..3]),
        (400, MEDIA, &b"\x08\x03\x12"[..])
    );
    assert_eq!(server.post("/v1/metrics", &[JSON], b"{}").text(), "{}");
    assert_eq!(server.post("/v1/metrics", &[], b"{}").status, 415);
    assert_eq!(
        server
            .post("/query", &[], b"q=CREATE+DATABASE+%22telegraf%22")
            .text(),
        r#"{"results":[{"statement_id":0}]}"#
    );
    assert_eq!(server.get("/influx/query?q=SELECT+1").status, 400);
    for prefix in ["", "/datadog"] {
        let status = |path| server.post(&format!("{prefix}/{path}"), &[], b"{}").status;
        assert_eq!(
            ["intake/", "api/v1/metadata", "api/beta/sketches"].map(status),
            [202, 202, 400]
        );
    }
    assert_eq!(server.post("/write", &[], br#"a b="text""#).status, 204);
    assert!(
        server
            .get("/metrics")
            .text()
            .contains(r#"quorate_skipped_values_total{protocol="influx"} 1"#)
    );
    server.fake.write_outcome.lock().report = partly_refused();
    let counts: serde_json::Value = server
        .post("/api/put?details", &[], b"[]")
        .text()
        .parse()
        .unwrap();
    assert_eq!(
        counts,
        serde_json::json!({"success": 2, "failed": 1, "errors": [{"error": "a"}]})
    );
}

#[test]
fn influxdb_3_stores_the_sound_lines_unless_the_request_forbids_it() {
    let server = server();
    let send = |query: &str, body: &str| {
        server.post(&format!("/api/v3/write_lp?db=d&{query}"), &[], body.as_bytes())
    };
    let whole = send("accept_partial=false", "a b=7\na b=");
    let answer: serde_json::Value = whole.text().parse().unwrap();
    assert_eq!(
        (whole.status, answer["error"].as_str()),
        (400, Some("parsing failed for write_lp endpoint"))
    );
    assert!(
        answer["data"]["line_number"] == 2 && answer["data"]["original_line"] == "a b=",
        "{answer}"
    );
    assert_eq!(send("accept_partial=false", "a b=7\na,c=1,c=2 b=7").status, 400);
    assert_eq!(send("accept_partial=perhaps", "a b=7").status, 400);
    assert!(server.fake.writes.lock().is_empty());
    assert_eq!(
        send("accept_partial=false&precision=second", "a b=7 2").status,
        204
    );
    server.fake.write_outcome.lock().report = partly_refused();
    let answer: serde_json::Value = send("precision=second", "a b=\na b=7 3").text().parse().unwrap();
    assert_eq!(answer["data"][0]["line_number"], 1);
    let stored: Vec<_> = server.fake.writes.lock().iter().map(|write| write.2[0]).collect();
    assert_eq!(stored, [(2_000, 7.0), (3_000, 7.0)]);
}

#[test]
fn clients_of_influxdb_find_what_they_look_for() {
    let server = server_with(|config| config.write.influx_databases.0 = vec!["logs".into()]);
    let get = |path| server.get(path).text().parse::<serde_json::Value>().unwrap();
    assert_eq!(get("/api/v2/orgs?org=a%22b")["orgs"][0]["name"], "a\"b");
    assert_eq!(get("/api/v2/buckets?name=boat")["buckets"][0]["name"], "boat");
    assert_eq!(get("/influx/api/v2/buckets")["buckets"][0]["name"], "logs");
    assert_eq!(
        get("/query?q=show++databases;&db=own")["results"][0]["series"][0]["values"],
        serde_json::json!([["_internal"], ["logs"], ["own"]])
    );
    let create = |body: &[u8]| server.post("/api/v2/buckets", &[JSON], body).status;
    assert_eq!([create(br#"{"name":"boat"}"#), create(b"{}")], [201, 400]);
}

#[test]
fn an_import_takes_labels_from_its_path() {
    let server = server();
    let send = |key: &str, headers| {
        server
            .post(
                &format!("/api/v1/import/prometheus/metrics/{key}"),
                headers,
                b"a 7",
            )
            .status
    };
    assert_eq!(["job/a/b", "job/a/b=c/d"].map(|key| send(key, &[])), [400, 400]);
    assert_eq!(
        send("job/a", &[("content-type", "application/vnd.google.protobuf")]),
        415
    );
    assert_eq!(send("job/a/b/c?timestamp=5", &[]), 200);
    assert_eq!(server.fake.writes.lock().pop().unwrap().2, [(5, 7.0)]);
}
