//! Line-based protocols over TCP. Lines are collected for a moment, since a write costs the same for many lines as for
//! one line.

use std::io;

use quorate_config::SocketProtocol;
use quorate_metrics::VERSION;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::batch::{BATCH_BYTES, LINGER};
use crate::intake::{Intake, LastWrite, NO_HTTP, Outcome};

/// Serves a connection. A line that is longer than `BATCH_BYTES` is dropped.
pub(crate) async fn connection(
    intake: &Intake,
    protocol: SocketProtocol,
    mut stream: TcpStream,
) -> io::Result<()> {
    let mut buffer = Vec::new();
    let mut in_long_line = false;
    let mut last = LastWrite::default();
    loop {
        let goes_on = fill(intake, &mut stream, &mut buffer).await;
        if buffer.starts_with(b"POST /") {
            return Err(io::Error::other(NO_HTTP));
        }
        if in_long_line {
            let end = buffer.iter().position(|byte| *byte == b'\n');
            buffer.drain(..end.unwrap_or(buffer.len()));
            in_long_line = end.is_none();
        }
        let is_full = buffer.len() == BATCH_BYTES;
        if let Some(end) = buffer.iter().rposition(|byte| *byte == b'\n') {
            let lines = &buffer[..end];
            let outcome = intake
                .receive(protocol, lines, intake.clock.now_ms(), &mut last)
                .await;
            if protocol == SocketProtocol::OpenTsdb {
                respond_opentsdb(&stream, lines, outcome);
            }
            buffer.drain(..=end);
        } else if is_full {
            intake
                .socket_metrics
                .dropped(protocol, "too_large", "a line has more than 256 KiB");
            in_long_line = true;
            buffer.clear();
        }
        if !goes_on? {
            // A last line without a newline is left out, because it may have been cut off in the middle of a number.
            return match buffer.trim_ascii() {
                [] => Ok(()),
                _ => Err(io::Error::other("the last line has no newline and is left out")),
            };
        }
        if !is_full {
            // Free the buffer's spare capacity, because most connections are idle from this point on.
            buffer.shrink_to_fit();
        }
    }
}

/// Reads a batch. Returns whether the connection may have more data.
async fn fill(intake: &Intake, stream: &mut TcpStream, buffer: &mut Vec<u8>) -> io::Result<bool> {
    let mut stream = stream.take((BATCH_BYTES - buffer.len()) as u64);
    if matches!(
        intake.unless_idle(stream.read_buf(buffer)).await.transpose()?,
        None | Some(0)
    ) {
        return Ok(false);
    }
    match tokio::time::timeout(LINGER, stream.read_to_end(buffer)).await {
        Ok(ended) => ended.map(|_| stream.limit() == 0),
        Err(_lingered) => Ok(true),
    }
}

/// Responds to OpenTSDB's commands. The protocol sends no response to a `put` that succeeds.
fn respond_opentsdb(stream: &TcpStream, lines: &[u8], outcome: Outcome) {
    let trouble = outcome.map_or_else(|error| Some(error.to_string()), |(report, _)| report.refusals());
    let mut response = trouble.map(|why| format!("put: {why}\n")).unwrap_or_default();
    if lines
        .split(|byte| *byte == b'\n')
        .any(|line| line.trim_ascii() == b"version")
    {
        response.push_str(&format!("quorate {VERSION}\n"));
    }
    if !response.is_empty() {
        // Many clients never read, so don't wait if the socket's buffer is full.
        let _unheard = stream.try_write(response.as_bytes());
    }
}
