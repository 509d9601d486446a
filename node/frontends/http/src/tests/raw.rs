//! Requests as people type them, and those that no client library would send.

use super::*;

/// Sends raw bytes, reads until the server closes the connection, and returns all responses.
fn answers(server: &Server, sent: &[u8]) -> String {
    let mut stream = server.raw("");
    stream.write_all(sent).unwrap();
    let mut read = Vec::new();
    stream.read_to_end(&mut read).unwrap();
    String::from_utf8_lossy(&read).into_owned()
}

#[test]
fn addresses_need_no_escapes_on_any_request_of_a_connection() {
    let server = server();
    let form = "query=up{job=\"<form>\"}";
    let post = "POST /api/v1/query HTTP/1.1\r\ncontent-type: application/x-www-form-urlencoded";
    let sent = [
        "GET /api/v1/query?query=up{job=\"node\"}>0 HTTP/1.1\r\n\r\n",
        &format!("{post}\r\ncontent-length: {}\r\n\r\n{form}", form.len()),
        "GET /api/v1/series?match[]={a=~`ü#|^\\d`} HTTP/1.1\r\n\r\n",
        &format!(
            "{post}\r\ntransfer-encoding: chunked\r\n\r\n{:x}\r\n{form}\r\n0\r\n\r\n",
            form.len()
        ),
        "GET http://x/api/v1/label/<ü>/values HTTP/1.1\r\n\r\n",
        "GET /api/v1/query?query=up > 0 HTTP/1.1\r\n\r\n",
        "GET /api/v1/query?query=never HTTP/1.1\r\n\r\n",
    ];
    let text = answers(&server, sent.concat().as_bytes());
    let statuses: Vec<&str> = text
        .split("HTTP/1.1 ")
        .skip(1)
        .map(|answer| &answer[..3])
        .collect();
    assert_eq!(statuses, ["200", "200", "200", "200", "200", "400"], "{text}");
    let asked = server.fake.asked.lock().clone();
    assert_eq!(asked.len(), 5, "{asked:?}");
    for (asked, part) in asked.iter().zip(["node", "<form>", "ü#|^", "<form>", "<ü>"]) {
        assert!(asked.contains(part), "{asked}");
    }
}

#[test]
fn every_byte_that_go_takes_in_an_address_is_taken() {
    let server = server();
    for byte in (0..=u8::MAX).filter(|byte| *byte != b'\n') {
        let is_taken = byte != b' ' && !byte.is_ascii_control();
        for (start, status) in [("GET /-/healthy?a", "200"), ("GET /nothing", "404")] {
            let end = b"b HTTP/1.1\r\nconnection: close\r\n\r\n";
            let text = answers(&server, &[start.as_bytes(), &[byte], end].concat());
            assert_eq!(&text[9..12], if is_taken { status } else { "400" }, "{byte}");
            assert_eq!(
                text.contains("a blank or a control character"),
                !is_taken,
                "{byte}"
            );
        }
    }
}

#[test]
fn the_error_of_a_malformed_request_says_what_is_wrong() {
    let server = server();
    let with = |headers: &str| format!("POST /api/v1/write HTTP/1.1\r\n{headers}\r\n\r\n");
    let many = |count: usize| format!("GET /-/healthy HTTP/1.0\r\n{}\r\n", "a: b\r\n".repeat(count));
    let path = |bytes: usize| format!("GET /{} HTTP/1.0\r\n\r\n", "a".repeat(bytes - 1));
    for (sent, status, words) in [
        ("\x16\x03\x01\x02".into(), "400", "use http://"),
        (
            "servers.a.load 1 1700000000\n".into(),
            "400",
            "this port speaks HTTP;",
        ),
        ("GET /\r\n".into(), "400", "this port speaks HTTP;"),
        ("GET / HTTP/3.0\r\n\r\n".into(), "505", "HTTP/1.1 and HTTP/1.0"),
        ("GET api/v1 HTTP/1.1\r\n\r\n".into(), "400", "begins with /"),
        ("GET  HTTP/1.1\r\n\r\n".into(), "400", "begins with /"),
        (path(65_534), "404", "not found"),
        (path(65_535), "414", "more than 65534 bytes"),
        (many(100), "200", "healthy"),
        (many(101), "431", "more than 100 headers"),
        (with("a b: c"), "400", "a header is malformed"),
        (with("authorization: Bearer ab\ncd"), "400", "line break"),
        (with("a: b\r\n c"), "400", "on one line"),
        (
            with(&format!("{}: b", "a".repeat(70_000))),
            "400",
            "a header is malformed",
        ),
        (with("content-length: +1"), "400", "Content-Length"),
        (
            with("content-length: 18446744073709551615"),
            "400",
            "Content-Length",
        ),
        (
            with("content-length: 1\r\ncontent-length: 2"),
            "400",
            "Content-Length",
        ),
        (with("transfer-encoding: gzip"), "400", "Transfer-Encoding"),
        (
            with("transfer-encoding: chunked").replace("1.1", "1.0"),
            "400",
            "Transfer-Encoding",
        ),
        (
            with("transfer-encoding: chunked") + "zz\r\n",
            "400",
            "isn't valid HTTP",
        ),
        // The client is still sending when the response is ready.
        (
            with("a b: c") + &"x".repeat(4 << 20),
            "400",
            "a header is malformed",
        ),
    ] {
        let text = answers(&server, sent.as_bytes());
        assert!(
            &text[9..12] == status && text.contains(words),
            "{sent:.80?}: {text}"
        );
    }
}

#[test]
fn http2_is_refused_in_its_own_frames() {
    let text = answers(&server(), b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0");
    let frames = "\0\0\0\x04\0\0\0\0\0\0\0\x52\x07\0\0\0\0\0\0\0\0\0\0\0\0\x0d";
    let why = text.strip_prefix(frames).unwrap();
    assert!(
        why.starts_with("this port speaks HTTP/1.1") && why.len() == 0x52 - 8,
        "{why}"
    );
}

#[test]
fn no_route_refuses_with_an_empty_body() {
    let server = server();
    let mut paths = access::paths(&server.app.routes(sections()));
    paths.sort();
    paths.dedup();
    for path in paths {
        for method in ["GET", "POST", "PUT", "DELETE", "PATCH"] {
            for encoding in ["identity", "br"] {
                let request = http::Request::builder()
                    .method(method)
                    .uri(server.url(&path))
                    .header("content-encoding", encoding)
                    // Don't reuse the connection, because the server closes it if the route didn't read the body.
                    .header("connection", "close");
                let body = if method.starts_with('P') { "{" } else { "" };
                let reply = Server::read(server.agent.run(request.body(body).unwrap()));
                assert!(
                    reply.status < 400 || reply.body.len() > 10,
                    "{method} {path}: {}",
                    reply.status
                );
            }
        }
    }
}
