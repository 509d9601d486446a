//! The series of a subject, under Tempo's names. Their samples are deltas, which shards add up.

use quorate_ingest::{Batch, DecodeError, DecodeLimits, METRIC_NAME_LABEL, MetadataRef};

use super::count::{Connection, Counts, Latency, Subject, Topic};
use super::settings::{Settings, label_name};

const CALLS: &str = "traces_spanmetrics_calls_total";
const LATENCY: &str = "traces_spanmetrics_latency";
const REQUESTS: &str = "traces_service_graph_request_total";
const FAILED: &str = "traces_service_graph_request_failed_total";
const SERVER: &str = "traces_service_graph_request_server_seconds";
const CLIENT: &str = "traces_service_graph_request_client_seconds";
/// The values of the metric types in the metadata of remote write.
const COUNTER: i32 = 1;
const HISTOGRAM: i32 = 3;
const FAMILIES: [(&str, i32, &str); 6] = [
    (CALLS, COUNTER, "Spans of an operation"),
    (
        LATENCY,
        HISTOGRAM,
        "Duration of the spans of an operation, in seconds",
    ),
    (REQUESTS, COUNTER, "Requests between two services"),
    (FAILED, COUNTER, "Failed requests between two services"),
    (
        SERVER,
        HISTOGRAM,
        "Duration of requests between two services, as the server measured it",
    ),
    (
        CLIENT,
        HISTOGRAM,
        "Duration of requests between two services, as the client measured it",
    ),
];

/// Adds samples of one time to a batch.
pub(super) struct Deltas<'a> {
    pub(super) batch: &'a mut Batch,
    pub(super) limits: &'a DecodeLimits,
    pub(super) settings: &'a Settings,
    pub(super) time_ms: i64,
}

type Labels<'a> = [(&'a str, &'a str)];

fn seconds(ns: u128) -> f64 {
    ns as f64 / 1e9
}

impl Deltas<'_> {
    pub(super) fn describe(&mut self) -> Result<(), DecodeError> {
        FAMILIES.into_iter().try_for_each(|(family, kind, help)| {
            let family = family.as_bytes();
            let help = help.as_bytes();
            self.batch.push_metadata(
                &MetadataRef {
                    kind,
                    family,
                    help,
                    unit: b"",
                },
                self.limits,
            )
        })
    }

    pub(super) fn push(&mut self, subject: &Subject, counts: &Counts) -> Result<(), DecodeError> {
        let names: Vec<String> = self.settings.labels.iter().map(|key| label_name(key)).collect();
        let chosen = names.iter().zip(&subject.labels);
        let chosen: Vec<(&str, &str)> = chosen.map(|(name, value)| (&**name, &**value)).collect();
        match &subject.topic {
            Topic::Operation {
                service,
                name,
                kind,
                status,
            } => {
                let kind = format!("SPAN_KIND_{}", kind.name().to_uppercase());
                let status = format!("STATUS_CODE_{}", status.name().to_uppercase());
                let labels = [
                    ("service", &**service),
                    ("span_name", name),
                    ("span_kind", &kind),
                    ("status_code", &status),
                ];
                let labels = [&labels[..], &chosen].concat();
                self.delta(CALLS, &labels, counts.total as f64)?;
                self.histogram(LATENCY, &labels, &counts.latency)
            }
            Topic::Edge {
                client,
                server,
                connection,
            } => {
                let connection = match connection {
                    Connection::Direct => "",
                    Connection::Messaging => "messaging_system",
                    Connection::Database => "database",
                    Connection::Virtual => "virtual_node",
                };
                let labels = [
                    ("client", &**client),
                    ("server", server),
                    ("connection_type", connection),
                ];
                let labels = [&labels[..], &chosen].concat();
                self.delta(REQUESTS, &labels, counts.total as f64)?;
                self.delta(FAILED, &labels, counts.failed as f64)?;
                self.histogram(SERVER, &labels, &counts.latency)?;
                self.histogram(CLIENT, &labels, &counts.client_latency)
            }
        }
    }

    fn histogram(&mut self, family: &str, labels: &Labels<'_>, latency: &Latency) -> Result<(), DecodeError> {
        let name = format!("{family}_bucket");
        let mut count = 0;
        let settings = self.settings;
        for bucket in 0..=settings.buckets_ns.len() {
            count += latency.buckets.get(bucket).unwrap_or(&0);
            let bound = settings.buckets_ns.get(bucket);
            let bound = bound.map_or_else(|| "+Inf".to_owned(), |ns| seconds((*ns).into()).to_string());
            self.delta(&name, &[labels, &[("le", &bound)]].concat(), count as f64)?;
            if let Some((duration_ns, trace)) = latency
                .slowest
                .filter(|(ns, _)| settings.bucket_of(*ns) == bucket)
            {
                let sample = (self.time_ms, seconds(duration_ns.into()));
                self.batch
                    .push_exemplar([("trace_id", &*trace.to_string())], sample, self.limits)?;
            }
        }
        self.delta(&format!("{family}_count"), labels, count as f64)?;
        self.delta(&format!("{family}_sum"), labels, seconds(latency.sum_ns))
    }

    fn delta(&mut self, name: &str, labels: &Labels<'_>, value: f64) -> Result<(), DecodeError> {
        let labels = labels.iter().copied().filter(|(_, value)| !value.is_empty());
        self.batch.push_series(
            [(METRIC_NAME_LABEL, name)].into_iter().chain(labels),
            [(self.time_ms, value)],
            self.limits,
        )?;
        self.batch.mark_deltas();
        Ok(())
    }
}
