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

/// The minimum time between two log lines about the same protocol and reason.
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
                "Connections, datagrams, syslog messages and batches of samples that were dropped, by reason",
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
        // These series start at 0, so that an alert sees their first increment.
        for reason in ["overloaded", "kernel_buffer", "too_many_connections"] {
            drop(
                self.drops
                    .get_or_create(&[("protocol", name(protocol)), ("reason", reason)]),
            );
        }
    }

    pub(crate) fn dropped(&self, protocol: SocketProtocol, reason: &'static str, what: impl Display) {
        self.dropped_many(protocol, reason, 1, what);
    }

    pub(crate) fn dropped_many(
        &self,
        protocol: SocketProtocol,
        reason: &'static str,
        count: u64,
        what: impl Display,
    ) {
        self.drops
            .get_or_create(&[("protocol", name(protocol)), ("reason", reason)])
            .inc_by(count);
        self.log(protocol, reason, what);
    }

    pub(crate) fn log(&self, protocol: SocketProtocol, reason: &'static str, what: impl Display) {
        let protocol = name(protocol);
        if self.is_due([protocol, reason]) {
            tracing::warn!(protocol, reason, %what, "not all that came by a socket is stored");
        }
    }

    /// Logs why messages can't be stored yet and are being retried.
    pub(crate) fn waiting(&self, protocol: SocketProtocol, why: impl Display) {
        let protocol = name(protocol);
        if self.is_due([protocol, "waiting"]) {
            tracing::warn!(protocol, %why, "messages that came by a socket have to wait");
        }
    }

    fn is_due(&self, key: [&'static str; 2]) -> bool {
        let mut logged = self.logged.lock();
        let is_due = logged.get(&key).is_none_or(|then| then.elapsed() >= LOG_PAUSE);
        if is_due {
            logged.insert(key, Instant::now());
        }
        is_due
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
        SocketProtocol::Syslog => "syslog",
        SocketProtocol::SyslogTls => "syslog_tls",
    }
}
