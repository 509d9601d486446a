//! The frontend for protocols with ports of their own: Graphite, Influx, OpenTSDB, StatsD, Zabbix and syslog.
//!
//! These protocols have no credentials, so the sender's address decides whether it may send. Except for Zabbix, they
//! have no acknowledgement either. So while the cluster can't store data, the node holds what it has received, and
//! stops reading the connections.

mod batch;
mod datagrams;
mod frames;
mod intake;
mod lines;
mod metrics;
mod statsd;
mod syslog;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_access::Tls;
use quorate_config::{Config, SocketProtocol};
use quorate_ingest::lines::syslog::Zone;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::intake::Intake;
pub use self::intake::Services;

/// How long a stopping node tries to store what it has read.
const LAST_WRITES: Duration = Duration::from_secs(3);

/// The bound ports of the section `sockets`.
pub struct Sockets {
    config: Arc<Config>,
    tls: Arc<Tls>,
    syslog_zone: Zone,
    ports: Vec<Port>,
}

struct Port {
    protocol: SocketProtocol,
    address: SocketAddr,
    tcp: TcpListener,
    udp: Option<UdpSocket>,
    /// The channel to which the port hands connections that speak HTTP.
    http: Option<mpsc::Sender<TcpStream>>,
}

impl Sockets {
    /// Binds all ports. Data that arrives before [`Sockets::serve`] is called waits in the kernel.
    ///
    /// # Errors
    /// If an address can't be bound. The error names the address and its configuration key.
    pub async fn bind(config: Arc<Config>, tls: Arc<Tls>) -> io::Result<Sockets> {
        if config.sockets.syslog_tls_listen.is_some() && !tls.has_certificate() {
            return Err(io::Error::other(
                "sockets.syslog_tls_listen needs certificates_dir, or tls_server_config in web_config_file",
            ));
        }
        let syslog_zone = Zone::named(&config.sockets.syslog_time_zone).map_err(io::Error::other)?;
        let mut ports = Vec::new();
        for (protocol, key, address) in config.sockets.listeners() {
            let named = |error| io::Error::other(format!("can't listen on {address} ({key}): {error}"));
            let port = Port::bind(protocol, address).await.map_err(named)?;
            tracing::info!(key, address = %port.address, "listening");
            ports.push(port);
        }
        Ok(Sockets {
            config,
            tls,
            syslog_zone,
            ports,
        })
    }

    /// Makes OpenTSDB's port pass the connections that speak HTTP to `server`.
    pub fn pass_http_to(&mut self, server: mpsc::Sender<TcpStream>) {
        if let Some(port) = self
            .ports
            .iter_mut()
            .find(|port| port.protocol == SocketProtocol::OpenTsdb)
        {
            port.http = Some(server);
        }
    }

    /// Stores what arrives, until `stop` is cancelled.
    pub fn serve(self, services: Services, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let intake = Arc::new(Intake::new(
                self.config,
                self.tls,
                self.syslog_zone,
                services,
                stop.clone(),
            ));
            let mut readers = JoinSet::new();
            for port in self.ports {
                intake.socket_metrics.listening(port.protocol, port.address);
                readers.spawn(accept(intake.clone(), port.protocol, port.tcp, port.http));
                if let Some(udp) = port.udp {
                    readers.spawn(datagrams::serve(intake.clone(), port.protocol, udp));
                }
            }
            let out_of_time = async {
                stop.cancelled().await;
                tokio::time::sleep(LAST_WRITES).await;
            };
            tokio::select! {
                () = statsd::flush_until(&intake, readers.join_all()) => {}
                () = out_of_time => tracing::warn!("not all that came by sockets was stored before the node stopped"),
            }
        })
    }
}

impl Port {
    async fn bind(protocol: SocketProtocol, wanted: SocketAddr) -> io::Result<Port> {
        loop {
            let tcp = TcpListener::bind(wanted).await?;
            let address = tcp.local_addr()?;
            let udp = match protocol {
                SocketProtocol::GraphitePickle | SocketProtocol::Zabbix | SocketProtocol::SyslogTls => None,
                _ => match UdpSocket::bind(address).await {
                    // The kernel has chosen a port that is free for TCP but not for UDP, so try again.
                    Err(error) if wanted.port() == 0 && error.kind() == io::ErrorKind::AddrInUse => continue,
                    bound => Some(bound?),
                },
            };
            return Ok(Port {
                protocol,
                address,
                tcp,
                udp,
                http: None,
            });
        }
    }
}

/// Serves the connections of a port. Unlike HTTP connections, idle connections aren't closed to make room, because
/// their senders would notice the closing only after they have lost samples.
async fn accept(
    intake: Arc<Intake>,
    protocol: SocketProtocol,
    listener: TcpListener,
    http: Option<mpsc::Sender<TcpStream>>,
) {
    let mut connections = JoinSet::new();
    while let Some(accepted) = intake.stop.run_until_cancelled(listener.accept()).await {
        while connections.try_join_next().is_some() {}
        let Some((stream, from)) = intake.admit(protocol, accepted).await else {
            continue;
        };
        let Ok(permit) = intake.connection_permits.clone().try_acquire_owned() else {
            intake.socket_metrics.dropped(
                protocol,
                "too_many_connections",
                format_args!("{from} is beyond sockets.max_connections"),
            );
            continue;
        };
        let intake = intake.clone();
        let http = http.clone();
        connections.spawn(async move {
            if let Some(http) = http {
                let mut first = [0];
                if intake.unless_idle(stream.peek(&mut first)).await.is_none() {
                    return;
                }
                // OpenTSDB's commands are in lower case. So a capital letter begins an HTTP method, and 0x16 begins a
                // TLS handshake.
                if matches!(first, [b'A'..=b'Z' | 0x16]) {
                    let _stopped = http.send(stream).await;
                    return;
                }
            }
            intake.socket_metrics.connections.inc();
            let ended = match protocol {
                SocketProtocol::GraphitePickle => frames::pickles(&intake, stream).await,
                SocketProtocol::Zabbix => frames::zabbix(&intake, stream).await,
                SocketProtocol::Syslog => syslog::connection(&intake, protocol, stream, from.ip()).await,
                SocketProtocol::SyslogTls => syslog::encrypted(&intake, stream, from.ip()).await,
                _ => lines::connection(&intake, protocol, stream).await,
            };
            if let Err(error) = ended {
                intake
                    .socket_metrics
                    .dropped(protocol, "broken_connection", format_args!("{from}: {error}"));
            }
            drop(permit);
            intake.socket_metrics.connections.dec();
        });
    }
    drop(listener);
    connections.join_all().await;
}
