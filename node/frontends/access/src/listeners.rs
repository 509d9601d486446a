//! Binds all ports at the very start, so that a port conflict is found at once and not after minutes of replaying the
//! log.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, ensure};
use prometheus_client::metrics::gauge::Gauge;
use quorate_config::{Config, flag};
use quorate_metrics::Metrics;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::{Connection, Connections, Descriptors, ListenAddrs, Tls};

/// The listen backlog, which the kernel caps at `net.core.somaxconn`. A client that doesn't fit into the backlog
/// retries only after a second. Tokio's default of 128 is too small when the agents of a dead node all connect at once.
const BACKLOG: u32 = 4_096;

/// The bound ports.
#[derive(Debug)]
pub struct Listeners {
    /// The listeners for HTTP.
    pub http: ListenAddrs,
    /// The listeners for gRPC.
    pub grpc: ListenAddrs,
    /// Where `http` listens.
    pub http_address: SocketAddr,
    /// Where `grpc` listens.
    pub grpc_address: SocketAddr,
}

impl Listeners {
    /// Binds all ports.
    ///
    /// # Errors
    /// The error names every address that can't be bound, with the key that configures it.
    pub async fn bind(config: &Config) -> anyhow::Result<Listeners> {
        let mut problems = Vec::new();
        let mut bound = Vec::new();
        let first = [
            ("http_listen", config.http_listen),
            ("grpc_listen", config.grpc_listen),
        ];
        let own = config
            .http_also_listen
            .0
            .iter()
            .filter(|address| Some(**address) != config.shared_opentsdb_address());
        let http = own.map(|address| ("http_also_listen", *address));
        let grpc = config
            .grpc_also_listen
            .0
            .iter()
            .map(|address| ("grpc_also_listen", *address));
        for (key, address) in first.into_iter().chain(http).chain(grpc) {
            match listen(address) {
                Ok(listener) => bound.push((key, listener)),
                Err(error) => problems.push(format!(
                    "can't listen on {address} ({key}, {}): {error}",
                    flag(key)
                )),
            }
        }
        ensure!(problems.is_empty(), problems.join("\n"));
        let mut bound = bound.into_iter();
        let ((_, http), (_, grpc)) = bound.next().zip(bound.next()).context("two ports were bound")?;
        let http_address = http.local_addr()?;
        let grpc_address = grpc.local_addr()?;
        let mut http = ListenAddrs::from(http);
        let mut grpc = ListenAddrs::from(grpc);
        for (key, listener) in bound {
            let address = listener.local_addr()?;
            tracing::info!(key, %address, "listening");
            match key {
                "http_also_listen" => http.add(listener),
                _ => grpc.add(listener),
            }
        }
        Ok(Listeners {
            http,
            grpc,
            http_address,
            grpc_address,
        })
    }
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // With `SO_REUSEADDR`, a restart needn't wait until the old connections have left `TIME_WAIT`.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// The port of gRPC with its connections.
pub struct GrpcPort {
    listen_addrs: ListenAddrs,
    connections: Arc<Connections>,
    tls: Arc<Tls>,
}

impl GrpcPort {
    /// Limits the connections as the configuration says.
    pub fn new(
        listen_addrs: impl Into<ListenAddrs>,
        tls: Arc<Tls>,
        config: &Config,
        metrics: &Metrics,
    ) -> GrpcPort {
        let open = Gauge::default();
        metrics.register(|registry| {
            registry.register("quorate_grpc_connections", "Open gRPC connections", open.clone());
        });
        let max = Descriptors::of(config).grpc;
        GrpcPort {
            listen_addrs: listen_addrs.into(),
            connections: Connections::new("grpc", "grpc_max_connections", max, open, metrics),
            tls,
        }
    }

    /// Returns how the port's connections are secured.
    pub fn tls(&self) -> &Arc<Tls> {
        &self.tls
    }

    /// The next connection.
    pub async fn accept(&self) -> (TcpStream, Connection) {
        self.connections.accept(&self.listen_addrs).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_taken_port_is_named() {
        let any = "127.0.0.1:0".parse().unwrap();
        let mut config = Config {
            http_listen: any,
            grpc_listen: any,
            ..Config::default()
        };
        let first = Listeners::bind(&config).await.unwrap();
        config.http_listen = first.http_address;
        config.grpc_listen = first.grpc_address;
        let error = Listeners::bind(&config).await.unwrap_err().to_string();
        assert!(
            error.contains(&format!("{} (http_listen", first.http_address)),
            "{error}"
        );
        assert!(
            error.contains(&format!("{} (grpc_listen", first.grpc_address)),
            "{error}"
        );
    }
}
