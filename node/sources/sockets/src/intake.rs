//! What all ports share: checking a client's address, and storing its data with retries.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_access::Tls;
use quorate_api::{ApiError, Caller, WriteApi, WriteReport, hold};
use quorate_config::{Config, SocketProtocol};
use quorate_ingest::lines::syslog::Zone;
use quorate_ingest::push::statsd::Gathered;
use quorate_ingest::push::{Context, Decoded, Format, Naming};
use quorate_ingest::{Batch, Pace};
use quorate_intake::{Options, Received, Request};
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_records_api::LineApi;
use quorate_runtime::Clock;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::metrics::{SocketMetrics, name};

/// The pause after a socket has failed, for example because there are too many open files.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// The maximum number of bytes of syslog that are decoded and stored at once. After an outage, all senders send at the
/// same time. Their batches then wait in turn, so that Raft and other tenants get the CPU too.
pub(crate) const SYSLOG_BYTES_AT_ONCE: usize = 2 << 20;

/// The error for a connection that speaks HTTP. Any web page can make a browser send lines to a port as the body of a
/// request, so such a connection is refused.
pub(crate) const NO_HTTP: &str = "this port speaks no HTTP; send that to http_listen";

/// The result of storing what a client has sent.
pub(crate) type Outcome = Result<(WriteReport, Decoded), ApiError>;

/// When a reader's previous write ended, if it has made one.
#[derive(Default)]
pub(crate) struct LastWrite(Option<Instant>);

/// What the ports need of their node.
pub struct Services {
    /// Stores samples.
    pub write: Arc<dyn WriteApi>,
    /// Stores log lines.
    pub lines: Arc<dyn LineApi>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// The node's metrics.
    pub metrics: Arc<Metrics>,
}

pub(crate) struct Intake {
    pub(crate) config: Arc<Config>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) socket_metrics: SocketMetrics,
    /// Each open connection holds one permit.
    pub(crate) connection_permits: Arc<Semaphore>,
    /// One permit for each byte of syslog that may be decoded and stored at once.
    pub(crate) syslog_permits: Semaphore,
    pub(crate) statsd: Mutex<Gathered>,
    pub(crate) stop: CancellationToken,
    pub(crate) lines: Arc<dyn LineApi>,
    pub(crate) tls: Arc<Tls>,
    pub(crate) syslog_zone: Zone,
    write: Arc<dyn WriteApi>,
    naming: Naming,
}

impl Intake {
    pub(crate) fn new(
        config: Arc<Config>,
        tls: Arc<Tls>,
        syslog_zone: Zone,
        services: Services,
        stop: CancellationToken,
    ) -> Intake {
        let Services {
            write,
            lines,
            clock,
            metrics,
        } = services;
        Intake {
            socket_metrics: SocketMetrics::new(&metrics),
            connection_permits: Arc::new(Semaphore::new(config.sockets.max_connections as usize)),
            syslog_permits: Semaphore::new(SYSLOG_BYTES_AT_ONCE),
            statsd: Mutex::new(Gathered::new(config.sockets.statsd_max_bytes.bytes())),
            naming: config.naming(),
            config,
            clock,
            metrics,
            stop,
            lines,
            tls,
            syslog_zone,
            write,
        }
    }

    /// Returns a connection or a datagram if its source address is allowed. If receiving it has failed, logs the error
    /// and pauses before returning `None`.
    pub(crate) async fn admit<T>(
        &self,
        protocol: SocketProtocol,
        came: io::Result<(T, SocketAddr)>,
    ) -> Option<(T, SocketAddr)> {
        match came {
            Ok((what, from)) if self.config.sockets.allows(from.ip()) => return Some((what, from)),
            Ok((_, from)) => self.socket_metrics.dropped(
                protocol,
                "forbidden",
                format_args!("{from} is not in sockets.allow_from"),
            ),
            Err(error) => {
                self.socket_metrics.log(protocol, "socket", error);
                tokio::time::sleep(FAILURE_PAUSE).await;
            }
        }
        None
    }

    /// Waits for something from a sender. Returns `None` if the sender is idle for too long, or the node stops.
    pub(crate) async fn unless_idle<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        let wait = tokio::time::timeout(self.config.sockets.idle_timeout, wait);
        self.stop.run_until_cancelled(wait).await?.ok()
    }

    /// Returns the deadline for retrying the write of data that arrives now.
    pub(crate) fn hold_until(&self, protocol: SocketProtocol) -> Instant {
        let max_wait = match protocol {
            // Zabbix agents wait for only a few seconds, and then retry by themselves.
            SocketProtocol::Zabbix => self.config.write.request_timeout,
            _ => self.config.sockets.hold_timeout,
        };
        Instant::now() + max_wait
    }

    /// Stores whole lines, or one message, that arrived at `now_ms`.
    pub(crate) async fn receive(
        &self,
        protocol: SocketProtocol,
        bytes: &[u8],
        now_ms: i64,
        last: &mut LastWrite,
    ) -> Outcome {
        let decode = |context: &Context<'_>, batch: &mut Batch| {
            let format = match protocol {
                SocketProtocol::Graphite => Format::Graphite,
                SocketProtocol::GraphitePickle => Format::GraphitePickle,
                SocketProtocol::Influx => Format::Influx,
                SocketProtocol::OpenTsdb => Format::OpenTsdb,
                SocketProtocol::Zabbix => Format::Zabbix,
                SocketProtocol::Statsd => return Ok(self.statsd.lock().add(bytes, context, batch)?),
                SocketProtocol::Syslog | SocketProtocol::SyslogTls => {
                    return Err(ApiError::new(ErrorCode::Internal, "syslog has no samples"));
                }
            };
            let _tree = self
                .metrics
                .bytes_in_flight()
                .charge(format.tree_bytes(bytes.len()) as u64)?;
            Ok(format.decode(bytes, context, batch)?)
        };
        let pace = last
            .0
            .map_or(Pace::Prompt, |ended| Pace::AfterIdle(ended.elapsed()));
        let outcome = self.store(protocol, now_ms, bytes.len(), pace, decode).await;
        last.0 = Some(Instant::now());
        outcome
    }

    /// Stores the samples that `decode` puts into a batch, with retries. `encoded_bytes` is the size of the input. Data
    /// that isn't stored is logged and counted.
    pub(crate) async fn store(
        &self,
        protocol: SocketProtocol,
        now_ms: i64,
        encoded_bytes: usize,
        pace: Pace,
        decode: impl Fn(&Context<'_>, &mut Batch) -> Result<Decoded, ApiError>,
    ) -> Outcome {
        // Each attempt decodes again, so that only the encoded bytes are held between attempts. Every attempt gets the
        // same samples with the same timestamps.
        let attempt = || async {
            let caller = Caller {
                tenant: self.config.sockets.tenant.as_str().into(),
                deadline: Instant::now() + self.config.write.request_timeout,
            };
            let request = Request {
                protocol: name(protocol),
                caller: &caller,
                charge: self.metrics.bytes_in_flight().charge(0)?,
                // An empty batch must succeed: decoding StatsD has aggregated its lines already, and a retry would
                // count them twice.
                options: Options {
                    encoded_bytes,
                    empty_batch_succeeds: true,
                    pace,
                    ..Options::default()
                },
            };
            let received =
                quorate_intake::receive(&*self.write, &self.metrics, request, |limits, batch, _| {
                    let context = Context {
                        now_ms,
                        limits,
                        naming: &self.naming,
                        parameters: &[],
                    };
                    decode(&context, batch).map(Some)
                });
            let Received { outcome, decoded } = received.await?;
            outcome.failure.map_or(Ok((outcome.report, decoded)), Err)
        };
        let outcome = hold(self.hold_until(protocol), attempt).await;
        match &outcome {
            Ok((report, _)) => {
                if let Some(why) = report.refusals() {
                    self.socket_metrics.log(protocol, "rejected", why);
                }
            }
            Err(error) => self.socket_metrics.dropped(protocol, error.code.name(), error),
        }
        outcome
    }
}
