//! Receives syslog over TCP and TLS, and stores syslog messages.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use quorate_api::{ApiError, Caller, hold};
use quorate_config::SocketProtocol;
use quorate_ingest::lines::LineContext;
use quorate_ingest::lines::syslog::{self, Framer};
use quorate_intake::records;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use crate::batch::{LINGER, Messages};
use crate::intake::{Intake, NO_HTTP, SYSLOG_BYTES_AT_ONCE};

const READ_BYTES: usize = 16 << 10;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// After a stopping node has closed its side of a connection, it keeps reading for at most this long.
const LAST_READS: Duration = Duration::from_millis(1_500);
/// A stopping node ends its last reads sooner if nothing arrives for this long.
const LAST_SILENCE: Duration = Duration::from_millis(250);
/// How long storing a message is retried: in effect, until it succeeds. Giving up wouldn't help: the node would then
/// read the next messages, fail to store them as well, and lose those too.
const HOLD: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Serves a connection on the TLS port.
pub(crate) async fn encrypted(intake: &Intake, stream: TcpStream, sender: IpAddr) -> io::Result<()> {
    let protocol = SocketProtocol::SyslogTls;
    let config = &intake.config.sockets;
    let handshake = async {
        // A connection that sends nothing is no error, because load balancers connect only to see whether the port is
        // open.
        if stream.peek(&mut [0]).await? == 0 {
            return Ok(None);
        }
        let writes_to = config.syslog_client_certificates.then_some(&*config.tenant);
        intake.tls.accept_syslog(stream, writes_to).await.map(Some)
    };
    let ended = intake
        .stop
        .run_until_cancelled(timeout(HANDSHAKE_TIMEOUT, handshake))
        .await;
    match ended
        .unwrap_or(Ok(Ok(None)))
        .unwrap_or_else(|late| Err(late.into()))
    {
        Ok(Some(socket)) => return connection(intake, protocol, socket, sender).await,
        Ok(None) => {}
        Err(error) => intake
            .socket_metrics
            .dropped(protocol, "handshake", format_args!("{sender}: {error}")),
    }
    Ok(())
}

/// Serves a connection, and stores all that was read, however the connection ends. Nothing is read while a batch waits
/// for the cluster.
pub(crate) async fn connection(
    intake: &Intake,
    protocol: SocketProtocol,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    sender: IpAddr,
) -> io::Result<()> {
    let mut connection = Connection {
        stream,
        sender,
        buffer: Vec::with_capacity(READ_BYTES),
        framer: Framer::default(),
        messages: Messages::default(),
        has_begun: false,
        closing_until: None,
    };
    loop {
        let goes_on = connection.fill(intake).await;
        let mut messages = std::mem::take(&mut connection.messages);
        if !matches!(goes_on, Ok(true)) {
            connection
                .framer
                .finish(|message, cut_bytes| messages.push(message, cut_bytes, sender));
        }
        if !messages.is_empty() {
            store(intake, protocol, &messages, intake.clock.now_ms()).await;
        }
        if !goes_on? {
            return Ok(());
        }
    }
}

struct Connection<S> {
    stream: S,
    sender: IpAddr,
    buffer: Vec<u8>,
    framer: Framer,
    messages: Messages,
    has_begun: bool,
    /// The deadline for reading. It is set when the node has closed its side of the connection.
    closing_until: Option<Instant>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Reads a batch. Returns whether the connection may have more data.
    async fn fill(&mut self, intake: &Intake) -> io::Result<bool> {
        let mut due = None;
        while !self.messages.is_full() {
            self.buffer.clear();
            let read = self.stream.read_buf(&mut self.buffer);
            let read = match (self.closing_until, due) {
                (Some(until), _) if Instant::now() >= until && intake.stop.is_cancelled() => {
                    return Err(io::Error::other(
                        "the sender goes on after the node has closed the connection",
                    ));
                }
                (Some(_), _) => timeout(LAST_SILENCE, read).await.unwrap_or(Ok(0)),
                (None, Some(due)) => match timeout_at(due, read).await {
                    Ok(read) => read,
                    Err(_lingered) => break,
                },
                (None, None) => match intake.unless_idle(read).await {
                    Some(read) => read,
                    None => {
                        // Senders consider everything that they have written as delivered. So close only this node's
                        // writing side: that makes them stop, and data in transit can still be read.
                        let _closed = timeout(LAST_SILENCE, self.stream.shutdown()).await;
                        self.closing_until = Some(Instant::now() + LAST_READS);
                        continue;
                    }
                },
            };
            match read {
                Ok(0) => return Ok(false),
                // Treat this as a normal end, because most senders close the connection without ending TLS first.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
                Err(error) => return Err(error),
                Ok(_) => self.split()?,
            }
            due.get_or_insert_with(|| Instant::now() + LINGER);
        }
        Ok(true)
    }

    fn split(&mut self) -> io::Result<()> {
        let mut rest = &self.buffer[..];
        if !std::mem::replace(&mut self.has_begun, true) {
            if rest.starts_with(b"POST /") {
                return Err(io::Error::other(NO_HTTP));
            }
            if rest.starts_with(b"\x16\x03") {
                return Err(io::Error::other(
                    "this port speaks no TLS; send that to sockets.syslog_tls_listen",
                ));
            }
        }
        while !rest.is_empty() {
            let found = |message: &[u8], cut_bytes| self.messages.push(message, cut_bytes, self.sender);
            rest = self.framer.read(rest, found);
        }
        Ok(())
    }
}

/// Stores messages that arrived at `now_ms`, and retries for as long as it takes. Messages that are refused permanently
/// are logged and counted.
pub(crate) async fn store(intake: &Intake, protocol: SocketProtocol, messages: &Messages, now_ms: i64) {
    let config = &intake.config;
    // Each attempt decodes again, so that only the encoded bytes are held between attempts. Every attempt uses the same
    // limits, time and fingerprint, so it makes the same request, and the store recognizes the parts that an earlier
    // attempt has stored.
    let limits = intake.lines.limits(&config.sockets.tenant);
    let fingerprint = rand::random::<u64>();
    let decoder = |_: &[u8], _| {
        let context = LineContext {
            limits,
            // The size of a batch already bounds the memory.
            max_memory_bytes: usize::MAX,
            now_ns: u64::try_from(now_ms).unwrap_or(0).saturating_mul(1_000_000),
            parameters: &[],
        };
        let labels = config.sockets.syslog_labels.0.iter().map(|label| &label.0);
        syslog::decode(&messages.frames(), &intake.syslog_zone, labels, &context)
    };
    let attempt = || async {
        let weight = messages.bytes.len().clamp(READ_BYTES, SYSLOG_BYTES_AT_ONCE);
        let _turn = intake.syslog_permits.acquire_many(weight as u32).await;
        let mut charge = intake.metrics.span_bytes_in_flight().charge(0)?;
        charge.grow_by_held(messages.bytes.len())?;
        let mut decoded = records::decode(&messages.bytes, usize::MAX, decoder)?;
        charge.grow_by_held(decoded.memory_bytes.saturating_sub(messages.bytes.len()))?;
        decoded.fingerprint = Some(fingerprint);
        let caller = Caller {
            tenant: config.sockets.tenant.as_str().into(),
            deadline: std::time::Instant::now() + config.write.request_timeout,
        };
        intake.lines.store("syslog", &caller, &decoded).await
    };
    let logged = || async {
        let outcome: Result<(), ApiError> = attempt().await;
        if let Some(error) = outcome.as_ref().err().filter(|error| error.code.retryable()) {
            intake.socket_metrics.waiting(protocol, error);
        }
        outcome
    };
    if let Err(error) = hold(std::time::Instant::now() + HOLD, logged).await {
        let count = messages.len() as u64;
        intake
            .socket_metrics
            .dropped_many(protocol, error.code.name(), count, error);
    }
}
