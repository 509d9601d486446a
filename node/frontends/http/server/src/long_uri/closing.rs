//! Closes a connection on which hyper has left the last request unanswered or partly unread.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

/// How long the client has to read the last response.
const LINGER: Duration = Duration::from_secs(1);

/// Returns the response to a request whose head (its request line and headers) didn't arrive in time.
pub(super) fn timed_out(timeout: Duration) -> Vec<u8> {
    let text = format!(
        "the request's headers took more than the {} ms that http_header_timeout allows; they end with an empty line\n",
        timeout.as_millis()
    );
    let head = "HTTP/1.1 408 Request Timeout\r\ncontent-type: text/plain; charset=utf-8\r\nconnection: close";
    format!("{head}\r\ncontent-length: {}\r\n\r\n{text}", text.len()).into_bytes()
}

/// The response to a client that begins with HTTP/2, in the frames of RFC 9113: empty SETTINGS, then GOAWAY.
pub(super) fn no_http2() -> Vec<u8> {
    const WHY: &[u8] = b"this port speaks HTTP/1.1, not HTTP/2; gRPC has another port (grpc_listen)";
    const SETTINGS: u8 = 0x4;
    const GOAWAY: u8 = 0x7;
    const HTTP_1_1_REQUIRED: u8 = 0xd;
    let header = |length: usize, kind: u8| [0, 0, length as u8, kind, 0, 0, 0, 0, 0];
    let last_stream_and_code = [0, 0, 0, 0, 0, 0, 0, HTTP_1_1_REQUIRED];
    [
        &header(0, SETTINGS)[..],
        &header(last_stream_and_code.len() + WHY.len(), GOAWAY),
        &last_stream_and_code,
        WHY,
    ]
    .concat()
}

/// Sends `response`, and keeps reading for a moment before closing. Closing with unread bytes would reset the
/// connection, and the client could lose the response.
pub(super) async fn close(mut stream: impl AsyncRead + AsyncWrite + Unpin, response: &[u8]) {
    let closed = async {
        if !response.is_empty() {
            stream.write_all(response).await?;
            stream.shutdown().await?;
        }
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    // Errors and the timeout are ignored, because the connection ends in any case.
    let _outcome: Result<io::Result<u64>, _> = tokio::time::timeout(LINGER, closed).await;
}
