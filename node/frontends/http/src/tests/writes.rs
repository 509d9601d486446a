//! Remote write: what is accepted, and how the rest is refused.

use prost::Message as _;
use quorate_proto::v1::{Label, Sample, TimeSeries};

use super::*;

/// `prometheus.WriteRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    timeseries: Vec<TimeSeries>,
}

/// One series with one sample, as Prometheus sends it.
fn one_sample(timestamp: i64, value: f64) -> Vec<u8> {
    let label = |name: &str, value: &str| Label {
        name: name.into(),
        value: value.into(),
    };
    let series = TimeSeries {
        labels: vec![label("__name__", "up"), label("job", "node")],
        samples: vec![Sample { value, timestamp }],
        ..TimeSeries::default()
    };
    let request = WriteRequest {
        timeseries: vec![series],
    };
    compressed(&request.encode_to_vec())
}

fn compressed(message: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(message).unwrap()
}

#[test]
fn a_write_is_204_and_reaches_the_node_decoded() {
    let server = server();
    let reply = server.write(&one_sample(NOW_MS, 1.5));
    assert_eq!((reply.status, reply.text()), (204, ""));
    let headers = [
        ("content-type", MEDIA),
        ("content-encoding", "snappy"),
        ("X-Scope-OrgID", "team-a"),
    ];
    assert_eq!(server.post("/api/v1/push", &headers, NOTHING).status, 204);
    let want = [
        ("remote_write_1", "default".to_string(), vec![(NOW_MS, 1.5)]),
        ("remote_write_1", "team-a".to_string(), vec![]),
    ];
    assert_eq!(*server.fake.writes.lock(), want);
    assert_eq!(server.metrics.bytes_in_flight().used(), 0);
}

#[test]
fn what_cant_be_read_is_refused_by_its_kind() {
    let server = server();
    let of_2 = compressed(&[0x22, 0]);
    // This snappy header declares a decompressed size of 4 GiB.
    let bomb = [0xff, 0xff, 0xff, 0xff, 0x0f, 0];
    for (body, status, name) in [
        (&b"junk"[..], 400, "bad_data: "),
        (&of_2[..], 415, "unsupported_media: "),
        (&bomb[..], 413, "too_large: "),
    ] {
        let reply = server.write(body);
        assert_eq!(reply.status, status, "{}", reply.text());
        assert!(reply.text().starts_with(name), "{}", reply.text());
    }
    assert!(server.fake.writes.lock().is_empty());
    assert_eq!(server.metrics.bytes_in_flight().used(), 0);
}

#[test]
fn other_media_is_415_before_the_body_is_judged() {
    let server = server();
    for (media, encoding) in [
        ("application/json", "snappy"),
        (
            "application/x-protobuf;proto=io.prometheus.write.v3.Request",
            "snappy",
        ),
        (MEDIA, "gzip"),
    ] {
        let reply = server.post(
            "/api/v1/write",
            &[("content-type", media), ("content-encoding", encoding)],
            b"junk",
        );
        assert_eq!(reply.status, 415, "{media} {encoding}");
        assert!(reply.text().contains("expected"), "{}", reply.text());
        assert_eq!(reply.header("retry-after"), "");
    }
    assert_eq!(server.get("/api/v1/write").status, 405);
    assert!(server.fake.writes.lock().is_empty());
}

fn resolved(report: WriteReport) -> WriteOutcome {
    WriteOutcome {
        report,
        ..WriteOutcome::default()
    }
}

fn failed(error: ApiError) -> WriteOutcome {
    WriteOutcome {
        failure: Some(error),
        ..WriteOutcome::default()
    }
}

#[test]
fn refused_samples_are_400_and_named() {
    let server = server();
    let refused = |reason, samples| Refused {
        reason,
        samples,
        first: format!("first {reason}"),
    };
    let report = WriteReport {
        stored: 5,
        duplicates: 1,
        rejections: vec![
            refused("too_old", 3),
            refused("series_limit", 1),
            refused("no_samples", 0),
        ],
        ..WriteReport::default()
    };
    *server.fake.write_outcome.lock() = resolved(report);
    let reply = server.write(NOTHING);
    assert_eq!(reply.status, 400);
    assert_eq!(
        reply.text(),
        "4 of 10 samples were refused, the others are stored; 3 too_old, first: first too_old; 1 series_limit, first: first series_limit; no_samples, first: first no_samples\n"
    );
    let metrics = server.get("/metrics");
    assert!(
        metrics
            .text()
            .contains("quorate_http_requests_total{handler=\"write\",code=\"400\"} 1\n")
    );
}

#[test]
fn every_response_to_remote_write_2_says_what_was_written() {
    let server = server();
    let written = |reply: &Reply| {
        ["samples", "histograms", "exemplars"].map(|what| {
            let name = format!("x-prometheus-remote-write-{what}-written");
            reply.header(&name).to_owned()
        })
    };
    let media = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
    let send = |encoding: &str| {
        let headers = [("content-type", media), ("content-encoding", encoding)];
        server.post("/api/v1/write", &headers, NOTHING)
    };
    let report = WriteReport {
        stored: 5,
        duplicates: 2,
        histograms: 3,
        exemplars: 9,
        ..WriteReport::default()
    };
    let refused = Refused {
        reason: "too_old",
        samples: 1,
        first: String::new(),
    };
    let partial = WriteReport {
        rejections: vec![refused],
        ..report.clone()
    };
    let error = ApiError::new(ErrorCode::NoQuorum, "gone");
    for (outcome, status, expected) in [
        (resolved(report.clone()), 204, ["4", "3", "9"]),
        (resolved(partial), 400, ["4", "3", "9"]),
        (failed(error), 503, ["0", "0", "0"]),
    ] {
        *server.fake.write_outcome.lock() = outcome;
        let reply = send("snappy");
        assert_eq!(
            (reply.status, written(&reply)),
            (status, expected.map(String::from))
        );
    }
    let reply = send("gzip");
    assert_eq!((reply.status, written(&reply)), (415, ["0"; 3].map(String::from)));
    *server.fake.write_outcome.lock() = resolved(report);
    assert_eq!(
        written(&server.write(NOTHING)),
        [""; 3],
        "1.0 has no such headers"
    );
    let writes = server.fake.writes.lock();
    let protocols: Vec<&str> = writes.iter().map(|(protocol, ..)| *protocol).collect();
    let of_2 = "remote_write_2";
    assert_eq!(protocols, [of_2, of_2, of_2, "remote_write_1"]);
}

#[test]
fn passing_failures_are_503_with_retry_after() {
    let server = server();
    let error = ApiError::new(ErrorCode::NoQuorum, "2 of 3 replicas are gone");
    for (error, seconds) in [
        (error.clone(), "1"),
        (error.clone().retry_after(2_001), "3"),
        (error.retry_after(10), "1"),
    ] {
        *server.fake.write_outcome.lock() = failed(error);
        let reply = server.write(NOTHING);
        assert_eq!((reply.status, reply.header("retry-after")), (503, seconds));
        assert_eq!(reply.text(), "no_quorum: 2 of 3 replicas are gone\n");
    }
}

#[test]
fn large_bodies_are_413_declared_or_not() {
    let server = server_with(|config| config.write.max_request_bytes = ByteSize(1_000));
    assert_eq!(server.write(&body_of(1_000)).status, 204);
    let reply = server.write(&body_of(1_001));
    assert_eq!(
        (reply.status, reply.text()),
        (
            413,
            "too_large: expected a body of at most 1000 bytes, found 1001 or more; send smaller requests, or raise \
             write.max_request_bytes (for queries, rules and silences: read.max_request_bytes)\n"
        )
    );
    let head =
        "POST /api/v1/write HTTP/1.1\r\nhost: x\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n";
    let chunk = format!("258\r\n{}\r\n", "x".repeat(0x258));
    let text = read_all(server.raw(&format!("{head}{chunk}{chunk}0\r\n\r\n")));
    assert!(text.starts_with("HTTP/1.1 413"), "{text}");
    assert_eq!(server.metrics.bytes_in_flight().used(), 0);
}

#[test]
fn bytes_in_flight_are_bounded() {
    let server = server_with(|config| config.write.max_bytes_in_flight = ByteSize(2_500));
    let hold = CancellationToken::new();
    *server.fake.hold.lock() = Some(hold.clone());
    let body = body_of(1_000);
    std::thread::scope(|scope| {
        let first = scope.spawn(|| server.write(&body).status);
        // Wait until the body and its decoded batch hold three quarters of the budget.
        while server.metrics.bytes_in_flight().used() < 1_875 {
            std::thread::yield_now();
        }
        let reply = server.write(&body);
        assert_eq!((reply.status, reply.header("retry-after")), (503, "1"));
        assert!(reply.text().starts_with("overloaded: "), "{}", reply.text());
        hold.cancel();
        assert_eq!(first.join().unwrap(), 204);
    });
    assert_eq!(server.write(&body).status, 204);
}

const CHUNKED: &str =
    "POST /api/v1/write HTTP/1.1\r\nhost: x\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n";

#[test]
fn a_body_that_does_not_arrive_is_503_so_that_it_is_sent_again() {
    let server = server_with(|config| config.write.read_body_timeout = Duration::from_millis(200));
    let head = "POST /api/v1/write HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 10\r\n\r\nabc";
    let text = read_all(server.raw(head));
    assert!(text.starts_with("HTTP/1.1 503"), "{text}");
    assert!(text.to_lowercase().contains("retry-after: 1\r\n"), "{text}");
    assert!(text.contains("took more than 200 ms"), "{text}");
    // The uplink breaks, and a middlebox closes its half of the connection.
    for start in [head, &format!("{CHUNKED}5\r\nab")] {
        let stream = server.raw(start);
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        let text = read_all(stream);
        assert!(text.is_empty() || text.starts_with("HTTP/1.1 503"), "{text}");
    }
    assert!(server.fake.writes.lock().is_empty());
    assert_eq!(server.metrics.bytes_in_flight().used(), 0);
}

#[test]
fn a_body_that_keeps_coming_has_its_time() {
    let server = server_with(|config| config.write.read_body_timeout = Duration::from_secs(2));
    let mut stream = server.raw(CHUNKED);
    // A slow client: each piece arrives well within the timeout, but the whole body takes longer.
    for piece in body_of(5 * 0x800).chunks(0x800) {
        write!(stream, "800\r\n").unwrap();
        stream.write_all(piece).unwrap();
        write!(stream, "\r\n").unwrap();
        std::thread::sleep(Duration::from_millis(500));
    }
    stream.write_all(b"0\r\n\r\n").unwrap();
    let text = read_all(stream);
    assert!(text.starts_with("HTTP/1.1 204"), "{text}");
    assert_eq!(server.fake.writes.lock().len(), 1);
}

#[test]
fn a_body_that_is_no_http_is_400() {
    let server = server();
    let text = read_all(server.raw(&format!("{CHUNKED}many\r\nx")));
    assert!(text.starts_with("HTTP/1.1 400"), "{text}");
    assert!(text.contains("isn't valid HTTP"), "{text}");
}
