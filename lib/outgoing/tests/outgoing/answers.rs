//! Tests with raw responses, and with connections that end abruptly.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::thread::JoinHandle;

use rustls::{ServerConnection, StreamOwned};

use crate::certificates::{Authority, tls};
use crate::server::{Server, answer, client, leads_to, send};

const CONFIG: &str = "{enable_http2: false, bearer_token: a, tls_config: {insecure_skip_verify: true}}";

/// Serves one response over TLS, omits the last `cut` bytes of its records, and closes without `close_notify`. The
/// thread returns the request.
fn serve(answer: String, cut: usize) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let connection = ServerConnection::new(tls(&Authority::new().issue("device"), None)).unwrap();
    let thread = std::thread::spawn(move || {
        let mut stream = StreamOwned::new(connection, listener.accept().unwrap().0);
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\nhello") {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            request.extend(byte);
        }
        let mut records = Vec::new();
        for line in answer.split_inclusive('\n') {
            stream.conn.writer().write_all(line.as_bytes()).unwrap();
            stream.conn.write_tls(&mut records).unwrap();
        }
        // The write may fail, because the client hangs up once it has read enough to refuse the response.
        let _written = stream.sock.write_all(&records[..records.len() - cut]);
        String::from_utf8(request).unwrap()
    });
    (url, thread)
}

/// Serves a response that consists of a status line and `rest`, without the last `cut` bytes of its TLS records.
/// Returns the body that the client reads, or the error.
async fn body_of(rest: &str, cut: usize) -> Result<String, String> {
    let (url, _) = serve(format!("HTTP/1.1 200 OK\r\n{rest}"), cut);
    let answer = send(&client(Path::new(""), CONFIG), &url).await;
    let body = answer.map_err(|error| error.to_string())?.body;
    Ok(String::from_utf8(body.into()).unwrap())
}

#[tokio::test]
async fn an_answer_may_end_by_closing_unless_it_is_known_to_be_cut_short() {
    assert_eq!(body_of("\r\na 1\nb 2\n", 0).await.unwrap(), "a 1\nb 2\n");
    for (rest, cut, words) in [
        ("\r\na 1\nb 2\n", 3, "middle of a TLS record"),
        ("Content-Length: 9\r\n\r\na 1\n", 0, "broke"),
        ("Transfer-Encoding: chunked\r\n\r\n4\r\na 1\n\r\n", 0, "broke"),
        ("Server: a\r\n", 0, "broke"),
    ] {
        let said = body_of(rest, cut).await.unwrap_err();
        assert!(said.contains(words), "{rest}: {said}");
    }
}

#[tokio::test]
async fn headers_may_be_loose_and_many() {
    let many = |count| "A: b\r\n".repeat(count);
    for headers in [
        "Server : a\r\n",
        "Server: a\r\n  b\r\n",
        "Serial Number: 1\r\n",
        "Server: a\n",
        &many(999),
    ] {
        let body = body_of(&format!("{headers}Content-Length: 2\r\n\r\nhi"), 0).await;
        assert_eq!(body.as_deref(), Ok("hi"), "{headers}");
    }
    let said = body_of(&format!("{}\r\n", many(1_001)), 0).await.unwrap_err();
    assert!(said.contains("more than 1000 headers"), "{said}");
}

#[tokio::test]
async fn what_is_wrong_with_an_answer_is_named() {
    let chunked =
        |version, body| format!("HTTP/{version} 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{body}");
    for (answer, words) in [
        ("HTTP/1.1  200 OK\r\n\r\n".into(), "exactly one blank"),
        ("HTTP/1.2 200 OK\r\n\r\n".into(), "neither HTTP/1.0 nor HTTP/1.1"),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n".into(),
            "content-length",
        ),
        (chunked("1.0", "hi"), "HTTP/1.0 doesn't allow"),
        (chunked("1.1", "2\nhi\r\n0\r\n\r\n"), "bare LF"),
        (chunked("1.1", "2;a\nhi\r\n0\r\n\r\n"), "bare LF"),
        (chunked("1.1", "2\r\nhi\n0\r\n\r\n"), "bare LF"),
    ] {
        let (url, _) = serve(answer, 0);
        let said = send(&client(Path::new(""), CONFIG), &url)
            .await
            .unwrap_err()
            .to_string();
        assert!(said.contains(words) && !said.contains("broke"), "{words}: {said}");
    }
}

#[tokio::test]
async fn headers_are_sent_with_capitals() {
    let (url, server) = serve("HTTP/1.1 204 No Content\r\n\r\n".into(), 0);
    send(&client(Path::new(""), CONFIG), &url).await.unwrap();
    let request = server.join().unwrap();
    for line in ["\nAuthorization: Bearer a\r", "\nUser-Agent: ", "\nHost: "] {
        assert!(request.contains(line), "{request}");
    }
}

#[tokio::test]
async fn a_location_may_have_blanks_and_a_port_without_tls_is_named() {
    let server = Server::plain(|asked| match &*asked.uri {
        "/" => leads_to(302, "/my page/%41ü?a=<b>"),
        uri => answer(200, uri),
    })
    .await;
    let client = client(Path::new(""), CONFIG);
    let url = server.url("/");
    assert_eq!(
        send(&client, &url).await.unwrap().body,
        "/my%20page/%41%C3%BC?a=%3Cb%3E"
    );
    let said = send(&client, &url.replace("http:", "https:"))
        .await
        .unwrap_err()
        .to_string();
    assert!(said.contains("answers without TLS"), "{said}");
}

#[tokio::test]
async fn a_header_may_have_letters_beyond_ascii() {
    let server =
        Server::plain(|asked| answer(200, str::from_utf8(asked.headers["x-team"].as_bytes()).unwrap())).await;
    let client = client(Path::new(""), "{http_headers: {x-team: {values: [Zürich]}}}");
    assert_eq!(send(&client, &server.url("/")).await.unwrap().body, "Zürich");
}
