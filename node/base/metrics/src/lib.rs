//! The metrics of this process, served at `/metrics`.
//!
//! Figures that change with each request are counted here when the request is handled. Figures that are already kept
//! elsewhere, such as a group's term or the memory of the process, are collected at each scrape.

mod process;
mod queues;
mod source;
mod text;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use quorate_api::{BytesInFlight, ResponseBudget, WriteObserver, WriteReport, limit_behind};

pub use source::{
    CoreMetrics, GroupMetrics, HistogramMetrics, LinkMetrics, MetricSource, Reasons, TenantMetrics,
};

use quorate_config::Config;
use quorate_runtime::FairQueue;

/// A counter for each protocol.
pub type ByProtocol = Family<[(&'static str, &'static str); 1], Counter>;

/// Concurrent requests with spans or log lines share `1 / BUDGET_PER_SPAN_BYTE_IN_FLIGHT` of the memory budget, so that
/// they never make the node refuse samples.
const BUDGET_PER_SPAN_BYTE_IN_FLIGHT: u64 = 5;

/// The version of this program.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LimitLabels {
    limit: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ProtocolLabels {
    protocol: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    handler: &'static str,
    code: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct HandlerLabels {
    handler: &'static str,
}

/// The node's counters, gauges and histograms, and the collectors that run at each scrape.
pub struct Metrics {
    registry: RwLock<Registry>,
    rejected: Family<ReasonLabels, Counter>,
    received: Family<ProtocolLabels, Counter>,
    skipped: Family<ProtocolLabels, Counter>,
    duplicates: Counter,
    limited: Family<LimitLabels, Counter>,
    shed: Counter,
    requests: Family<RequestLabels, Counter>,
    latency: Family<HandlerLabels, Histogram>,
    connections: Gauge,
    inflight: BytesInFlight,
    span_inflight: BytesInFlight,
    read_inflight: BytesInFlight,
    responses: ResponseBudget,
    queues: queues::Queues,
}

impl Metrics {
    /// The metrics of a process with this configuration.
    pub fn new(config: &Config) -> Arc<Metrics> {
        let mut registry = Registry::default();
        let metrics = Metrics {
            rejected: Family::default(),
            received: Family::default(),
            skipped: Family::default(),
            duplicates: Counter::default(),
            limited: Family::default(),
            shed: Counter::default(),
            requests: Family::default(),
            latency: Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.000_5, 2.0, 17))),
            connections: Gauge::default(),
            inflight: BytesInFlight::new(config.write.max_bytes_in_flight.0),
            span_inflight: BytesInFlight::shared_up_to(
                config.write.max_bytes_in_flight.0,
                match config.memory.budget_bytes.0 {
                    0 => u64::MAX,
                    budget => budget / BUDGET_PER_SPAN_BYTE_IN_FLIGHT,
                },
            ),
            read_inflight: BytesInFlight::with_reserve(config.read.max_bytes_in_flight.0),
            responses: ResponseBudget::new(config.memory.budget_bytes.0),
            queues: queues::Queues::default(),
            registry: RwLock::default(),
        };
        registry.register(
            "quorate_rejected_samples",
            "Samples that were rejected permanently, by reason",
            metrics.rejected.clone(),
        );
        registry.register(
            "quorate_received_samples",
            "Samples that this node received and that were stored, duplicates or rejected, by protocol",
            metrics.received.clone(),
        );
        registry.register(
            "quorate_skipped_values",
            "Received values that were skipped because they are not numbers, by protocol",
            metrics.skipped.clone(),
        );
        registry.register(
            "quorate_duplicate_samples",
            "Received samples that were already stored with the same timestamp and value",
            metrics.duplicates.clone(),
        );
        registry.register(
            "quorate_limited_samples",
            "Samples refused because of a limit of a tenant or of this node, by limit",
            metrics.limited.clone(),
        );
        registry.register(
            "quorate_shed_writes",
            "Write requests refused because the memory budget was used up",
            metrics.shed.clone(),
        );
        registry.register(
            "quorate_http_requests",
            "HTTP requests answered, by handler and status code",
            metrics.requests.clone(),
        );
        registry.register(
            "quorate_http_request_duration_seconds",
            "Time from a request's headers to its response's headers, by handler",
            metrics.latency.clone(),
        );
        registry.register(
            "quorate_http_connections",
            "Open HTTP connections",
            metrics.connections.clone(),
        );
        registry.register_collector(Box::new(Fixed::new(config, &metrics)));
        registry.register_collector(Box::new(process::ProcessCollector::default()));
        registry.register_collector(Box::new(metrics.queues.clone()));
        *metrics.registry.write() = registry;
        Arc::new(metrics)
    }

    /// Registers more metrics, such as a crate's own counters.
    pub fn register(&self, add: impl FnOnce(&mut Registry)) {
        add(&mut self.registry.write());
    }

    /// Reports the running, waiting and refused requests of these queues.
    pub fn observe_queues<'a>(&self, queues: impl IntoIterator<Item = &'a FairQueue>) {
        queues.into_iter().for_each(|queue| self.queues.add(queue));
    }

    /// Adds the metrics that `source` gives at each scrape: those of the node and of its groups.
    pub fn collect_from(&self, source: Arc<dyn MetricSource>) {
        self.register(|registry| registry.register_collector(Box::new(source::MetricCollector(source))));
    }

    /// The budget of bytes in flight that all receivers of samples share.
    pub fn bytes_in_flight(&self) -> &BytesInFlight {
        &self.inflight
    }

    /// Returns the budget of bytes in flight for spans and log lines. It is separate from the budget for samples, so
    /// that a flood of spans or lines never causes samples to be refused.
    pub fn span_bytes_in_flight(&self) -> &BytesInFlight {
        &self.span_inflight
    }

    /// Returns the budget for the bytes that read requests hold until they are answered: their form-encoded bodies and
    /// long URLs.
    pub fn read_bytes_in_flight(&self) -> &BytesInFlight {
        &self.read_inflight
    }

    /// The budget of the responses that are being sent, which all frontends share.
    pub fn responses(&self) -> &ResponseBudget {
        &self.responses
    }

    /// Counts values that a protocol allows but that can't be samples, such as strings.
    pub fn count_skipped(&self, protocol: &'static str, values: u64) {
        self.skipped
            .get_or_create(&ProtocolLabels { protocol })
            .inc_by(values);
    }

    /// Counts an answered HTTP request.
    pub fn count_request(&self, handler: &'static str, code: u16, took: Duration) {
        self.requests
            .get_or_create(&RequestLabels { handler, code })
            .inc();
        self.latency
            .get_or_create(&HandlerLabels { handler })
            .observe(took.as_secs_f64());
    }

    /// The number of open HTTP connections.
    pub fn connections(&self) -> &Gauge {
        &self.connections
    }

    /// Renders all metrics in the OpenMetrics text format.
    pub fn render(&self) -> Result<String, fmt::Error> {
        let mut out = String::new();
        encode(&mut out, &self.registry.read())?;
        Ok(out)
    }

    /// Renders all metrics in Prometheus's text format.
    pub fn render_text(&self) -> Result<String, fmt::Error> {
        self.render().map(|text| text::from_open_metrics(&text))
    }
}

impl WriteObserver for Metrics {
    fn count_write(&self, protocol: &'static str, report: &WriteReport) {
        let received = report
            .stored
            .saturating_add(report.duplicates)
            .saturating_add(report.refused_samples());
        self.received
            .get_or_create(&ProtocolLabels { protocol })
            .inc_by(received);
        self.duplicates.inc_by(report.duplicates);
        for refused in &report.rejections {
            if let Some(limit) = limit_behind(refused.reason) {
                self.count_limited(limit, refused.samples);
            }
            self.rejected
                .get_or_create(&ReasonLabels {
                    reason: refused.reason,
                })
                .inc_by(refused.samples);
        }
    }

    fn count_limited(&self, limit: &'static str, samples: u64) {
        self.limited.get_or_create(&LimitLabels { limit }).inc_by(samples);
    }

    fn count_shed(&self) {
        self.shed.inc();
    }
}

/// Collects the limits that the configuration sets, and the current bytes in flight.
#[derive(Debug)]
struct Fixed {
    inflight: BytesInFlight,
    span_inflight: BytesInFlight,
    read_inflight: BytesInFlight,
    limits: Vec<(&'static str, f64)>,
}

impl Fixed {
    fn new(config: &Config, metrics: &Metrics) -> Fixed {
        let write = &config.write;
        let read = &config.read;
        let limits = vec![
            ("write_bytes_in_flight", write.max_bytes_in_flight.0 as f64),
            ("write_request_bytes", write.max_request_bytes.0 as f64),
            ("write_decompressed_bytes", write.max_decompressed_bytes.0 as f64),
            ("write_request_seconds", write.request_timeout.as_secs_f64()),
            ("read_samples", read.max_samples as f64),
            ("read_request_bytes", read.max_request_bytes.0 as f64),
            ("read_bytes_in_flight", read.max_bytes_in_flight.0 as f64),
            (
                "read_memory_bytes_per_query",
                read.max_memory_bytes_per_query.0 as f64,
            ),
            ("read_concurrent", f64::from(read.max_concurrent)),
            ("read_seconds", read.timeout.as_secs_f64()),
            ("http_connections", f64::from(config.http_max_connections)),
            ("http_header_bytes", config.http_max_header_bytes.0 as f64),
            ("disk_reserve_bytes", config.disk_reserve_bytes.0 as f64),
        ];
        Fixed {
            inflight: metrics.inflight.clone(),
            span_inflight: metrics.span_inflight.clone(),
            read_inflight: metrics.read_inflight.clone(),
            limits,
        }
    }
}

impl Collector for Fixed {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let kind = prometheus_client::metrics::MetricType::Gauge;
        for (name, help, budget) in [
            (
                "quorate_bytes_in_flight",
                "Memory held by write requests that are being received and decoded",
                &self.inflight,
            ),
            (
                "quorate_span_bytes_in_flight",
                "Memory held by requests with spans or log lines that are being received, decoded and stored",
                &self.span_inflight,
            ),
            (
                "quorate_read_bytes_in_flight",
                "Memory held by the bodies and long URLs of read requests that are not answered yet",
                &self.read_inflight,
            ),
        ] {
            let used = ConstGauge::<u64>::new(budget.used());
            used.encode(encoder.encode_descriptor(name, help, None, kind)?)?;
        }

        let help = "The configured limits of this node";
        let mut limits = encoder.encode_descriptor("quorate_limit", help, None, kind)?;
        for (name, value) in &self.limits {
            let labels = [("limit", *name)];
            ConstGauge::<f64>::new(*value).encode(limits.encode_family(&labels)?)?;
        }

        let help = "Always 1, labelled with the version of this program";
        let mut build = encoder.encode_descriptor("quorate_build_info", help, None, kind)?;
        let labels = [("version", VERSION)];
        ConstGauge::<u64>::new(1).encode(build.encode_family(&labels)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_api::Refused;

    #[test]
    fn metrics_are_rendered() {
        let metrics = Metrics::new(&Config::default());
        let refused = Refused {
            reason: "too_old",
            samples: 3,
            first: String::new(),
        };
        metrics.count_write(
            "remote_write",
            &WriteReport {
                stored: 5,
                duplicates: 2,
                rejections: vec![refused],
                ..WriteReport::default()
            },
        );
        metrics.count_request("query", 200, Duration::from_millis(3));
        let charge = metrics.bytes_in_flight().charge(77).unwrap();
        let text = metrics.render().unwrap();
        for line in [
            "quorate_rejected_samples_total{reason=\"too_old\"} 3",
            "quorate_received_samples_total{protocol=\"remote_write\"} 10",
            "quorate_duplicate_samples_total 2",
            "quorate_http_requests_total{handler=\"query\",code=\"200\"} 1",
            "quorate_http_request_duration_seconds_count{handler=\"query\"} 1",
            "quorate_http_request_duration_seconds_bucket{le=\"0.004\",handler=\"query\"} 1",
            "quorate_bytes_in_flight 77",
            "quorate_limit{limit=\"write_bytes_in_flight\"} 268435456.0",
            concat!(
                "quorate_build_info{version=\"",
                env!("CARGO_PKG_VERSION"),
                "\"} 1"
            ),
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
        for name in [
            "process_cpu_seconds_total",
            "process_resident_memory_bytes",
            "process_open_fds",
            "process_start_time_seconds",
        ] {
            let value = text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
            assert!(value.is_some_and(|value| value >= 0.0), "{name}\n{text}");
        }
        assert!(text.ends_with("# EOF\n"));
        drop(charge);
    }
}
