//! Metrics and logs of the sockets. Clients get no response, so every failure is counted and logged.

use std::collections::HashMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate_config::SocketProtocol;
use quorate_metrics::Metrics;

/// Shortest time between two log lines about one protocol and reason.
const LOG_PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct SocketMetrics {
    pub(crate) connections: Gauge,
    listeners: Family<[(&'static str, String); 2], Gauge>,
    drops: Family<[(&'static str, &'static str); 2], Counter>,
    logged: Mutex<HashMap<[&'static str; 2], Instant>>,
}

impl SocketMetrics {
    pub(crate) fn new(of_node: &Metrics) -> SocketMetrics {
        let metrics = SocketMetrics::default();
        of_node.register(|registry| {
            registry.register(
                "quorate_socket_connections",
                "Open connections on the ports of the section sockets",
                metrics.connections.clone(),
            );
            registry.register(
                "quorate_socket_listeners",
                "1 for each configured port of the section sockets",
                metrics.listeners.clone(),
            );
            registry.register(
                "quorate_socket_drops",
                "Connections, datagrams and batches of lines that were dropped, by reason",
                metrics.drops.clone(),
            );
        });
        metrics
    }

    pub(crate) fn listening(&self, protocol: SocketProtocol, address: SocketAddr) {
        let labels = [
            ("protocol", name(protocol).into()),
            ("address", address.to_string()),
        ];
        self.listeners.get_or_create(&labels).set(1);
    }

    pub(crate) fn dropped(&self, protocol: SocketProtocol, reason: &'static str, what: impl Display) {
        self.drops
            .get_or_create(&[("protocol", name(protocol)), ("reason", reason)])
            .inc();
        self.log(protocol, reason, what);
    }

    pub(crate) fn log(&self, protocol: SocketProtocol, reason: &'static str, what: impl Display) {
        let (protocol, mut logged) = (name(protocol), self.logged.lock());
        if logged
            .get(&[protocol, reason])
            .is_none_or(|then| then.elapsed() >= LOG_PAUSE)
        {
            logged.insert([protocol, reason], Instant::now());
            tracing::warn!(protocol, reason, %what, "not all that came by a socket is stored");
        }
    }
}

/// The label `protocol`.
pub(crate) fn name(protocol: SocketProtocol) -> &'static str {
    match protocol {
        SocketProtocol::Graphite => "graphite",
        SocketProtocol::GraphitePickle => "graphite_pickle",
        SocketProtocol::Influx => "influx",
        SocketProtocol::OpenTsdb => "opentsdb",
        SocketProtocol::Statsd => "statsd",
        SocketProtocol::Zabbix => "zabbix",
    }
}
