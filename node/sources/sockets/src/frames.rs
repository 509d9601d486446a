//! Protocols whose messages begin with their length: Graphite's pickles, and Zabbix.

use std::io::{self, Read as _};
use std::time::Instant;

use flate2::bufread::ZlibDecoder;
use quorate_api::{ApiError, Charge, hold};
use quorate_config::SocketProtocol::{self, GraphitePickle, Zabbix};
use quorate_ingest::push::Format;
use quorate_ingest::push::zabbix::{Request, item_id};
use quorate_proto::ErrorCode;
use quorate_runtime::{LARGE_BODY_BYTES, off_worker};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::intake::{Intake, LastWrite};

/// The maximum size of a pickle, as in Graphite.
const MAX_PICKLE_BYTES: u64 = 1 << 20;
const MAX_ZABBIX_BYTES: u64 = 64 << 20;
/// Flags of Zabbix's header.
const COMPRESSED: u8 = 2;
const LONG_LENGTHS: u8 = 4;

pub(crate) async fn pickles(intake: &Intake, mut stream: TcpStream) -> io::Result<()> {
    // Limit the size to what fits into the memory budget together with the parsed tree. A larger pickle would wait for
    // memory forever.
    let fitting_bytes =
        intake.metrics.bytes_in_flight().limit() / (1 + Format::GraphitePickle.tree_bytes(1) as u64);
    let mut last = LastWrite::default();
    while begins(intake, &stream).await? {
        let length = timeout(intake.config.write.read_body_timeout, stream.read_u32()).await??;
        let _charge = room(
            intake,
            GraphitePickle,
            length.into(),
            MAX_PICKLE_BYTES.min(fitting_bytes),
        )
        .await?;
        let pickle = read(intake, &mut stream, length.into()).await?;
        let _logged = intake
            .receive(GraphitePickle, &pickle, intake.clock.now_ms(), &mut last)
            .await;
    }
    Ok(())
}

/// Serves a Zabbix connection, which carries a single request.
pub(crate) async fn zabbix(intake: &Intake, mut stream: TcpStream) -> io::Result<()> {
    if !begins(intake, &stream).await? {
        return Ok(());
    }
    let max_wait = intake.config.write.read_body_timeout;
    let (length, unpacked) = timeout(max_wait, zabbix_header(&mut stream)).await??;
    let _charge = room(
        intake,
        Zabbix,
        length.saturating_add(unpacked.unwrap_or(0)),
        MAX_ZABBIX_BYTES,
    )
    .await?;
    let mut message = read(intake, &mut stream, length).await?;
    let request = off_worker(unpacked.unwrap_or(length) > LARGE_BODY_BYTES as u64, || {
        if let Some(length) = unpacked {
            let packed = std::mem::replace(&mut message, vec![0; length as usize]);
            ZlibDecoder::new(&packed[..]).read_exact(&mut message)?;
        }
        io::Result::Ok(Request::of(&message))
    })?;
    let response = match request {
        Ok(Request::Heartbeat) => return Ok(()),
        Ok(Request::ActiveChecks) => Ok(active_checks(intake)),
        Ok(Request::Data) => values(intake, &message).await,
        Err(error) => {
            intake
                .socket_metrics
                .dropped(Zabbix, ErrorCode::BadData.name(), &error);
            Err(error.into())
        }
    };
    let response = match response {
        Ok(response) => response.to_string(),
        Err(error) if !error.code.retryable() => {
            json!({"response": "failed", "info": error.message}).to_string()
        }
        // Reset the connection instead of responding. After any response, even `failed`, old agents discard their
        // values, whereas after a reset they send them again (ACK-5).
        Err(_) => return stream.set_zero_linger(),
    };
    let framed = [
        b"ZBXD\x01",
        &(response.len() as u64).to_le_bytes()[..],
        response.as_bytes(),
    ]
    .concat();
    timeout(max_wait, stream.write_all(&framed)).await?
}

/// Reads a header. Returns the length of the message and, if the message is compressed, its uncompressed length.
async fn zabbix_header(stream: &mut TcpStream) -> io::Result<(u64, Option<u64>)> {
    let mut start = [0; 5];
    stream.read_exact(&mut start).await?;
    let [b'Z', b'B', b'X', b'D', flags] = start else {
        return Err(io::Error::other(
            "expected ZBXD; encrypted connections are not taken",
        ));
    };
    let (length, unpacked) = match flags & LONG_LENGTHS {
        0 => (
            stream.read_u32_le().await?.into(),
            stream.read_u32_le().await?.into(),
        ),
        _ => (stream.read_u64_le().await?, stream.read_u64_le().await?),
    };
    Ok((length, (flags & COMPRESSED != 0).then_some(unpacked)))
}

fn active_checks(intake: &Intake) -> Value {
    let sockets = &intake.config.sockets;
    let delay = sockets.zabbix_interval.as_secs().to_string();
    let item = |key: &String| json!({"key": key, "itemid": item_id(key), "delay": delay, "timeout": "3s", "lastlogsize": 0, "mtime": 0});
    json!({"response": "success", "data": sockets.zabbix_items.0.iter().map(item).collect::<Vec<_>>()})
}

async fn values(intake: &Intake, message: &[u8]) -> Result<Value, ApiError> {
    let began = Instant::now();
    let (report, decoded) = intake
        .receive(Zabbix, message, intake.clock.now_ms(), &mut LastWrite::default())
        .await?;
    let processed = report.stored + report.duplicates;
    let failed = report.refused_samples() + decoded.skipped;
    let total = processed + failed;
    let seconds = began.elapsed().as_secs_f64();
    // Clients parse exactly this text.
    let info =
        format!("processed: {processed}; failed: {failed}; total: {total}; seconds spent: {seconds:.6}");
    Ok(json!({"response": "success", "info": info}))
}

/// Waits for the next message to begin. Returns `false` if the sender closes the connection or stays idle for too long,
/// or if the node stops.
async fn begins(intake: &Intake, stream: &TcpStream) -> io::Result<bool> {
    Ok(intake.unless_idle(stream.peek(&mut [0])).await.transpose()? == Some(1))
}

/// Waits until there is memory for a message of `length` bytes, and reserves it. Fails if `length` exceeds `max`, or if
/// the wait times out.
async fn room(intake: &Intake, protocol: SocketProtocol, length: u64, max: u64) -> io::Result<Charge> {
    if length > max {
        return Err(io::Error::other(format!(
            "expected a message of at most {max} bytes, found {length}"
        )));
    }
    let charge = || std::future::ready(intake.metrics.bytes_in_flight().charge(length));
    hold(intake.hold_until(protocol), charge)
        .await
        .map_err(io::Error::other)
}

async fn read(intake: &Intake, stream: &mut TcpStream, length: u64) -> io::Result<Vec<u8>> {
    let mut message = vec![0; length as usize];
    timeout(
        intake.config.write.read_body_timeout,
        stream.read_exact(&mut message),
    )
    .await??;
    Ok(message)
}
