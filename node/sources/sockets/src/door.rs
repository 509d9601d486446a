//! What all ports share: who may send, and the way from bytes to stored samples.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_api::{ApiError, Caller, WriteApi, WriteReport, hold};
use quorate_config::{Config, SocketProtocol};
use quorate_ingest::Batch;
use quorate_ingest::push::statsd::Gathered;
use quorate_ingest::push::{Context, Decoded, Format, Naming};
use quorate_metrics::Metrics;
use quorate_runtime::{Clock, off_worker};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::metrics::{SocketMetrics, name};

/// More bytes than these are decoded where nobody waits.
pub(crate) const LARGE_BYTES: usize = 256 << 10;
/// Pause after a socket has failed, for want of files perhaps.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// What became of bytes that were sent.
pub(crate) type Taken = Result<(WriteReport, Decoded), ApiError>;

pub(crate) struct Door {
    pub(crate) config: Arc<Config>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) socket_metrics: SocketMetrics,
    /// One for each connection.
    pub(crate) places: Arc<Semaphore>,
    pub(crate) statsd: Mutex<Gathered>,
    pub(crate) stop: CancellationToken,
    write: Arc<dyn WriteApi>,
    naming: Naming,
}

impl Door {
    pub(crate) fn new(
        config: Arc<Config>,
        write: Arc<dyn WriteApi>,
        clock: Arc<dyn Clock>,
        metrics: Arc<Metrics>,
        stop: CancellationToken,
    ) -> Door {
        Door {
            socket_metrics: SocketMetrics::new(&metrics),
            places: Arc::new(Semaphore::new(config.sockets.max_connections as usize)),
            statsd: Mutex::new(Gathered::new(config.sockets.statsd_max_bytes.bytes())),
            naming: config.naming(),
            config,
            clock,
            metrics,
            stop,
            write,
        }
    }

    /// A connection or a datagram, if there is one and its sender may send.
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

    /// Waits for something from a sender. `None` if that is idle for too long, or the node stops.
    pub(crate) async fn unless_idle<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        let wait = tokio::time::timeout(self.config.sockets.idle_timeout, wait);
        self.stop.run_until_cancelled(wait).await?.ok()
    }

    /// Until when what comes now is tried again.
    pub(crate) fn hold_until(&self, protocol: SocketProtocol) -> Instant {
        let patience = match protocol {
            // Agents wait for seconds only, and send again themselves.
            SocketProtocol::Zabbix => self.config.write.request_timeout,
            _ => self.config.sockets.hold_timeout,
        };
        Instant::now() + patience
    }

    /// Takes whole lines, or one message, that came at `now_ms`.
    pub(crate) async fn take(&self, protocol: SocketProtocol, bytes: &[u8], now_ms: i64) -> Taken {
        let decode = |context: &Context<'_>, batch: &mut Batch| {
            let format = match protocol {
                SocketProtocol::Graphite => Format::Graphite,
                SocketProtocol::GraphitePickle => Format::GraphitePickle,
                SocketProtocol::Influx => Format::Influx,
                SocketProtocol::OpenTsdb => Format::OpenTsdb,
                SocketProtocol::Zabbix => Format::Zabbix,
                SocketProtocol::Statsd => return Ok(self.statsd.lock().add(bytes, context, batch)?),
            };
            let _tree = self
                .metrics
                .bytes_in_flight()
                .charge(format.tree_bytes(bytes.len()) as u64)?;
            Ok(off_worker(bytes.len() > LARGE_BYTES, || {
                format.decode(bytes, context, batch)
            })?)
        };
        self.store(protocol, now_ms, decode).await
    }

    /// Stores what `decode` puts into a batch, and tells the operator of what is not stored.
    pub(crate) async fn store(
        &self,
        protocol: SocketProtocol,
        now_ms: i64,
        decode: impl Fn(&Context<'_>, &mut Batch) -> Result<Decoded, ApiError>,
    ) -> Taken {
        let tenant = self.config.sockets.tenant.as_str();
        // Each try decodes again, so that only the bytes wait. They give the same samples at the same times.
        let attempt = || async {
            let mut batch = self.write.batch()?;
            let limits = &self.write.decode_limits(tenant);
            let decoded = decode(
                &Context {
                    now_ms,
                    limits,
                    naming: &self.naming,
                    parameters: &[],
                },
                &mut batch,
            )?;
            let caller = Caller {
                tenant: tenant.into(),
                deadline: Instant::now() + self.config.write.request_timeout,
            };
            if batch.is_empty() {
                // Only refusals are counted. This must not fail: lines of StatsD would be gathered twice.
                return Ok((
                    self.write.store(name(protocol), &caller, &batch).await.report,
                    decoded,
                ));
            }
            let mut charge = self.metrics.bytes_in_flight().charge(0)?;
            charge.grow_by_held(batch.retained_bytes())?;
            let outcome = self.write.store(name(protocol), &caller, &batch).await;
            outcome.failure.map_or(Ok((outcome.report, decoded)), Err)
        };
        let taken = hold(self.hold_until(protocol), attempt).await;
        match &taken {
            Ok((report, decoded)) => {
                self.metrics.count_skipped(name(protocol), decoded.skipped);
                if let Some(why) = report.refusals() {
                    self.socket_metrics.log(protocol, "rejected", why);
                }
            }
            Err(error) => self.socket_metrics.dropped(protocol, error.code.name(), error),
        }
        taken
    }
}
