//! Tests what all requests have in common: their connections, and a node that starts and stops.

use std::time::Instant;

use quorate_ingest::Pace;
use quorate_promql::value::{Value, VectorSample};
use quorate_series::Labels;

use super::*;

#[test]
fn slow_headers_and_idle_connections_are_cut_off() {
    let server = server_with(|config| config.http_header_timeout = Duration::from_millis(200));
    for start in ["GET /-/healthy HTTP/1.1\r\nhost", ""] {
        let began = Instant::now();
        let text = read_all(server.raw(start));
        let says_why = text.starts_with("HTTP/1.1 408") && text.contains("200 ms that http_header_timeout");
        assert!(
            if start.is_empty() {
                text.is_empty()
            } else {
                says_why
            },
            "{text}"
        );
        assert!(began.elapsed() >= Duration::from_millis(190));
    }
}

/// Sends a `GET` over a raw connection, for a path that is too long for the client that other tests use.
fn get_long(server: &Server, path: &str) -> String {
    let head = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    read_all(server.raw(&head))
}

#[test]
fn long_addresses_are_understood() {
    let server = server();
    let pods: Vec<String> = (0..20_000).map(|pod| format!("shop-{pod:05}")).collect();
    let selector = format!("up%7Bpod%3D~%22{}%22%7D", pods.join("%7C"));
    assert!(selector.len() > 200_000);
    for path in ["/api/v1/label/job/values", "//api/v1/labels", "/api/v1/series"] {
        let text = get_long(&server, &format!("{path}?match[]={selector}"));
        assert!(text.starts_with("HTTP/1.1 200 OK"), "{path}: {text}");
        let asked = server.fake.asked.lock().pop().unwrap();
        assert!(
            asked.contains("shop-00000|shop-00001|") && asked.contains("shop-19999"),
            "{path}"
        );
    }
}

#[test]
fn a_head_that_is_too_large_is_refused_by_name() {
    let server = server_with(|config| config.http_max_header_bytes = ByteSize(100_000));
    let ask = |bytes: usize| {
        get_long(
            &server,
            &format!("/api/v1/query?query=%22{}%22", "a".repeat(bytes)),
        )
    };
    assert!(ask(90_000).starts_with("HTTP/1.1 200 OK"));
    let refused = |text: &str| {
        text.starts_with("HTTP/1.1 431 ")
            && text.contains("more than the 100000 bytes that http_max_header_bytes allows")
    };
    let text = ask(150_000);
    assert!(refused(&text), "{text}");
    let header = "x".repeat(150_000);
    let head =
        format!("POST /api/v1/write HTTP/1.1\r\nhost: x\r\nx-y: {header}\r\ncontent-length: 3\r\n\r\nabc");
    let text = read_all(server.raw(&head));
    assert!(refused(&text), "{text}");
}

#[test]
fn what_readers_send_is_bounded_in_all() {
    let server = server_with(|config| {
        config.read.max_request_bytes = ByteSize(100_000);
        config.read.max_bytes_in_flight = ByteSize(150_000);
    });
    let form = [("content-type", "application/x-www-form-urlencoded")];
    let ask = |bytes: usize| {
        server.post(
            "/api/v1/query",
            &form,
            format!("query=%22{}%22", "a".repeat(bytes)).as_bytes(),
        )
    };
    assert_eq!(ask(90_000).status, 200);
    assert_eq!(ask(100_000).status, 413);
    // A query keeps its request's memory until it is answered.
    let hold = CancellationToken::new();
    *server.fake.hold.lock() = Some(hold.clone());
    std::thread::scope(|scope| {
        let first = scope.spawn(|| ask(90_000));
        while server.metrics.read_bytes_in_flight().used() < 90_000 {
            std::thread::yield_now();
        }
        let reply = ask(90_000);
        assert_eq!(
            (reply.status, reply.header("retry-after")),
            (503, "1"),
            "{}",
            reply.text()
        );
        hold.cancel();
        assert_eq!(first.join().unwrap().status, 200);
    });
    assert_eq!(ask(90_000).status, 200);
}

/// Asks whether the node is healthy, on a connection that stays open.
fn is_healthy(mut stream: &TcpStream) -> bool {
    stream
        .write_all(b"GET /-/healthy HTTP/1.1\r\nhost: x\r\n\r\n")
        .unwrap();
    let mut answer = Vec::new();
    let mut byte = [0];
    while !answer.ends_with(b"healthy.\n") && stream.read(&mut byte).unwrap() > 0 {
        answer.extend(byte);
    }
    answer.starts_with(b"HTTP/1.1 200")
}

#[test]
fn a_write_says_for_how_long_its_connection_was_idle() {
    let server = server();
    let write = "POST /write HTTP/1.1\r\nhost: x\r\ncontent-length: 7\r\nconnection: close\r\n\r\ncpu v=1";
    assert!(read_all(server.raw(write)).starts_with("HTTP/1.1 204"));

    let mut used = server.raw("");
    let began = Instant::now();
    assert!(is_healthy(&used));
    used.write_all(write.as_bytes()).unwrap();
    assert!(read_all(used).starts_with("HTTP/1.1 204"));
    let paces = server.fake.paces.lock().clone();
    assert!(
        matches!(paces[..], [Pace::Prompt, Pace::AfterIdle(idle)] if idle < began.elapsed()),
        "{paces:?}"
    );
}

#[test]
fn idle_connections_make_room_the_longest_idle_first() {
    let server = server_with(|config| config.http_max_connections = 3);
    // Open a connection and use it. Then open a silent connection, and a connection with half a request. Then use the
    // first connection again.
    let used = server.raw("");
    assert!(is_healthy(&used));
    let silent = server.raw("");
    let half = server.raw("GET /-/healthy HTTP/1.1\r\nho");
    while server.metrics.connections().get() < 3 {
        std::thread::yield_now();
    }
    assert!(is_healthy(&used));
    let newer = [silent, half].map(|closed| {
        let newer = server.raw("");
        assert!(is_healthy(&newer));
        assert_eq!(read_all(closed), "");
        newer
    });
    assert!(is_healthy(&used) && newer.iter().all(is_healthy));
    let metrics = server.get("/metrics");
    let line = "quorate_http_connections_closed_idle_total ";
    let closed = metrics.text().lines().find_map(|found| found.strip_prefix(line));
    // The request for the metrics needs a connection too, and so closes one more idle connection.
    assert_eq!(closed, Some("3"), "{}", metrics.text());
}

#[test]
fn while_all_connections_are_busy_others_get_an_error() {
    let server = server_with(|config| config.http_max_connections = 1);
    let hold = CancellationToken::new();
    *server.fake.hold.lock() = Some(hold.clone());
    let busy = server.raw("GET /api/v1/query?query=1 HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    while server.backend.still_running().is_empty() {
        std::thread::yield_now();
    }
    let reply = server.write(&[7; 100_000]);
    assert_eq!((reply.status, reply.header("retry-after")), (503, "1"));
    assert!(
        reply.text().starts_with("overloaded: all 1 connections"),
        "{}",
        reply.text()
    );
    assert!(reply.text().contains("http_max_connections"), "{}", reply.text());
    let reply = server.get("/api/v1/query?query=1");
    assert_eq!(reply.status, 503);
    assert!(
        reply.text().starts_with("{\"status\":\"error\""),
        "{}",
        reply.text()
    );
    // Probes and scrapes still work, because they are needed most when the node is overloaded.
    assert_eq!(server.get("/-/healthy").status, 200);
    let metrics = server.get("/metrics");
    assert!(
        metrics
            .text()
            .contains("quorate_http_connections_refused_total 2\n"),
        "{}",
        metrics.text()
    );
    hold.cancel();
    assert!(read_all(busy).starts_with("HTTP/1.1 200"));
    assert_eq!(server.write(NOTHING).status, 204);
}

#[test]
fn a_client_that_leaves_cancels_its_query() {
    let server = server();
    let hold = CancellationToken::new();
    *server.fake.hold.lock() = Some(hold);
    let stream = server.raw("GET /api/v1/query?query=1 HTTP/1.1\r\nhost: x\r\n\r\n");
    while server.backend.still_running().is_empty() {
        std::thread::yield_now();
    }
    drop(stream);
    let (sender, gone) = std::sync::mpsc::channel();
    let backend = server.backend.clone();
    server.runtime.spawn(async move {
        backend.drained().await;
        let _receiver_waits = sender.send(());
    });
    gone.recv_timeout(Duration::from_secs(20)).unwrap();
}

#[test]
fn a_node_that_starts_or_stops_says_so() {
    let server = server();
    *server.fake.pending.lock() = vec!["group 2: no leader".into()];
    let reply = server.get("/-/ready");
    assert_eq!(
        (reply.status, reply.text()),
        (503, "quorate is not ready:\ngroup 2: no leader\n")
    );
    server.fake.pending.lock().clear();
    assert_eq!(server.get("/-/ready").status, 200);
    server.backend.stop();
    assert_eq!(server.get("/-/ready").status, 503);
    assert_eq!(server.get("/-/healthy").status, 200);
    let reply = server.write(NOTHING);
    assert_eq!((reply.status, reply.header("retry-after")), (503, "1"));
    assert!(reply.text().starts_with("shutting_down: "));
    assert_eq!(server.get("/api/v1/query?query=1").status, 503);
}

#[test]
fn answers_are_compressed_when_asked() {
    let server = server();
    let sample = VectorSample {
        labels: Labels::from_pairs([("a", "b".repeat(5_000).as_str())]).unwrap(),
        timestamp_ms: 0,
        value: 1.0,
        histogram: None,
    };
    *server.fake.query_outcome.lock() = Some(Ok(Value::Vector(vec![sample])));
    let request = "GET /api/v1/query?query=up HTTP/1.1\r\nhost: x\r\nconnection: close\r\naccept-encoding: gzip\r\n\r\n";
    let mut bytes = Vec::new();
    server.raw(request).read_to_end(&mut bytes).unwrap();
    let text = String::from_utf8_lossy(&bytes);
    assert!(text.contains("content-encoding: gzip"), "{text}");
    assert!(bytes.len() < 2_000, "{}", bytes.len());
}
