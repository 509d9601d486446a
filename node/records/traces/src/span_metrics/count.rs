//! Counts a tenant's spans of one step: by operation, and by edge of the service graph.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use quorate_attribute::{SERVICE_NAME, Text, Value, find};
use quorate_ingest::spans::{TRUNCATION_MARK, ZIPKIN_SHARED};
use quorate_records::Arrival;
use quorate_span::{Kind, Span, SpanId, Status, TraceId};

use super::settings::Settings;

/// The two spans of an edge are paired if they arrive within this time.
pub(super) const PAIRING_MS: i64 = 60_000;
/// The attribute that names the other end of a request.
pub(super) const PEER: &str = "peer.service";
/// The longest value of a label that a tenant has chosen. Each of dozens of series repeats it.
const MAX_LABEL_BYTES: usize = 128;
/// What stands for names beyond the limit.
const OTHER: &str = "other";
/// The attributes that are always read: the service, and then those that name a database, the best first.
const KEYS: [&str; 8] = [
    SERVICE_NAME,
    PEER,
    ZIPKIN_SHARED,
    "server.address",
    "db.namespace",
    "db.name",
    "db.system.name",
    "db.system",
];
/// The attributes that make a client span a call of a database. Before format level 7, only the first two do.
const DATABASE_KEYS: [&str; 4] = ["db.system.name", "db.system", "db.namespace", "db.name"];

/// The attributes that are read of a tenant's spans.
pub(super) fn keys(settings: &Settings) -> Vec<&str> {
    KEYS.into_iter()
        .chain(settings.labels.iter().map(String::as_str))
        .collect()
}

/// What one set of series describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Subject {
    pub(super) topic: Topic,
    /// The values of the labels that the tenant has chosen. That of a missing attribute is empty.
    pub(super) labels: Vec<Text>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Topic {
    Operation {
        service: Text,
        name: Text,
        kind: Kind,
        status: Status,
    },
    Edge {
        client: Text,
        server: Text,
        connection: Connection,
    },
}

/// Tempo's `connection_type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Connection {
    Direct,
    Messaging,
    Database,
    /// One end has sent no span.
    Virtual,
}

impl Subject {
    /// What it is counted as beyond the limit: an operation first loses the values of its chosen labels, then its name, and
    /// then its service too.
    pub(super) fn fallbacks(&self) -> [Subject; 3] {
        let [unnamed, last] = [false, true].map(|is_last| match &self.topic {
            Topic::Operation {
                service,
                kind,
                status,
                ..
            } => Topic::Operation {
                service: if is_last { OTHER.into() } else { service.clone() },
                name: OTHER.into(),
                kind: *kind,
                status: *status,
            },
            Topic::Edge { connection, .. } => Topic::Edge {
                client: OTHER.into(),
                server: OTHER.into(),
                connection: *connection,
            },
        });
        [self.topic.clone(), unnamed, last].map(|topic| Subject {
            topic,
            labels: vec![OTHER.into(); self.labels.len()],
        })
    }
}

/// A histogram of durations.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Latency {
    /// Not cumulative. It ends with the last bucket that is not empty.
    pub(super) buckets: Vec<u64>,
    /// An integer, so that the order of the spans doesn't change it.
    pub(super) sum_ns: u128,
    /// The duration and the trace of the slowest span.
    pub(super) slowest: Option<(u64, TraceId)>,
}

impl Latency {
    fn observe(&mut self, span: &Span, settings: &Settings) {
        let bucket = settings.bucket_of(span.duration_ns);
        self.buckets.resize(self.buckets.len().max(bucket + 1), 0);
        self.buckets[bucket] += 1;
        self.sum_ns += u128::from(span.duration_ns);
        self.slowest = self.slowest.max(Some((span.duration_ns, span.trace_id)));
    }

    fn add(&mut self, other: &Latency) {
        self.buckets
            .resize(self.buckets.len().max(other.buckets.len()), 0);
        for (own, added) in self.buckets.iter_mut().zip(&other.buckets) {
            *own += added;
        }
        self.sum_ns += other.sum_ns;
        self.slowest = self.slowest.max(other.slowest);
    }
}

/// What was counted of one subject.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Counts {
    pub(super) total: u64,
    pub(super) failed: u64,
    /// Of an operation, or of the server of an edge.
    pub(super) latency: Latency,
    pub(super) client_latency: Latency,
}

impl Counts {
    pub(super) fn add(&mut self, other: &Counts) {
        self.total += other.total;
        self.failed += other.failed;
        self.latency.add(&other.latency);
        self.client_latency.add(&other.client_latency);
    }
}

/// What a step has counted of one tenant.
#[derive(Debug, PartialEq)]
pub(super) struct Counted {
    pub(super) settings: Settings,
    /// In an order that all replicas share.
    pub(super) counts: BTreeMap<Subject, Counts>,
    pub(super) old_spans: u64,
}

/// What a [`Counter`] has to know of its step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    /// Earlier steps have counted the spans through this entry.
    pub(super) after_index: u64,
    /// The same for unanswered calls. It is `None` before format level 7: a node of an earlier release may repeat such a step,
    /// so it has to be counted as that release does.
    pub(super) calls_after_index: Option<u64>,
    pub(super) time_ms: i64,
}

type Arrived = (Arrival, Span);

/// Counts the spans of one tenant.
#[derive(Debug)]
pub(super) struct Counter<'a> {
    bounds: Bounds,
    settings: &'a Settings,
    counts: HashMap<Subject, Counts>,
    old_spans: u64,
}

impl<'a> Counter<'a> {
    pub(super) fn new(bounds: Bounds, settings: &'a Settings) -> Counter<'a> {
        Counter {
            bounds,
            settings,
            counts: HashMap::new(),
            old_spans: 0,
        }
    }

    /// Counts what the step adds to a trace.
    pub(super) fn count_trace(&mut self, spans: &[Arrived]) {
        let is_caller = |span: &Span| matches!(span.kind, Kind::Client | Kind::Producer);
        let callers = spans.iter().filter(|(_, span)| is_caller(span));
        let callers: HashMap<SpanId, &Arrived> = callers.map(|caller| (caller.1.span_id, caller)).collect();
        for arrived @ (arrival, span) in spans {
            // In Zipkin's model, a server shares the id of its client. Its parent is then that of its client.
            let is_shared = self.is_extended() && find(&span.attributes, ZIPKIN_SHARED).is_some();
            let caller = callers
                .get(&span.span_id)
                .or_else(|| callers.get(&span.parent_id.filter(|_| !is_shared)?));
            let caller = caller.filter(|_| matches!(span.kind, Kind::Server | Kind::Consumer));
            if let Some(caller) = caller {
                self.count_pair(caller, arrived);
            }
            if arrival.index <= self.bounds.after_index {
                continue;
            }
            if self.is_old(*arrival, span) {
                self.old_spans += 1;
                continue;
            }
            let operation = Topic::Operation {
                service: service_of(span),
                name: span.name.clone(),
                kind: span.kind,
                status: span.status,
            };
            self.count(operation, None, Some(span));
            let handles = span.kind == Kind::Server || span.kind == Kind::Consumer && self.is_extended();
            if handles && caller.is_none() && span.parent_id.is_none() && !is_shared {
                let client = peer_of(span).filter(|_| self.is_extended()).unwrap_or("user");
                let edge = edge(client.into(), service_of(span), Connection::Virtual);
                self.count(edge, None, Some(span));
            } else if let Some(database) = self.database_of(span) {
                let edge = edge(service_of(span), database.into(), Connection::Database);
                self.count(edge, Some(span), Some(span));
            }
        }
    }

    /// An edge counts when the later of its two spans arrives.
    fn count_pair(&mut self, (called, caller): &Arrived, (answered, callee): &Arrived) {
        if called.index.max(answered.index) <= self.bounds.after_index {
            return;
        }
        if let Some(calls_after_index) = self.bounds.calls_after_index {
            let is_late = called.index <= calls_after_index
                || called.time_ms.abs_diff(answered.time_ms) > PAIRING_MS.unsigned_abs();
            // These count by the client's span alone.
            let counts_alone = self.database_of(caller).is_some() || is_late && peer_of(caller).is_some();
            if counts_alone || self.is_old(*called, caller) && self.is_old(*answered, callee) {
                return;
            }
        }
        let connection = if callee.kind == Kind::Server {
            Connection::Direct
        } else {
            Connection::Messaging
        };
        let edge = edge(service_of(caller), service_of(callee), connection);
        self.count(edge, Some(caller), Some(callee));
    }

    /// Counts a call that has waited for its answer in vain.
    pub(super) fn count_unanswered(&mut self, arrival: Arrival, call: &Span) {
        if let Some(peer) = peer_of(call)
            && self.database_of(call).is_none()
            && !self.is_old(arrival, call)
        {
            self.count(
                edge(service_of(call), peer.into(), Connection::Virtual),
                Some(call),
                None,
            );
        }
    }

    fn count(&mut self, topic: Topic, client: Option<&Span>, server: Option<&Span>) {
        let (settings, spans) = (self.settings, || client.into_iter().chain(server));
        // The client goes first, so that an edge keeps its labels when the server stops answering.
        let label = |key: &String| spans().find_map(|span| label_of(span, key)).unwrap_or_default();
        let labels = settings.labels.iter().map(label).collect();
        let counts = self.counts.entry(Subject { topic, labels }).or_default();
        counts.total += 1;
        counts.failed += u64::from(spans().any(|span| span.status == Status::Error));
        client.inspect(|span| counts.client_latency.observe(span, settings));
        server.inspect(|span| counts.latency.observe(span, settings));
    }

    fn is_extended(&self) -> bool {
        self.bounds.calls_after_index.is_some()
    }

    /// Both times are in the log, so every leader decides alike.
    fn is_old(&self, arrival: Arrival, span: &Span) -> bool {
        // After the clock was set back, the time of arrivals stays ahead for a day, and that of steps doesn't.
        let arrived_ms = u64::try_from(arrival.time_ms.min(self.bounds.time_ms)).unwrap_or(0);
        let age_ms = arrived_ms.saturating_sub(span.end_ns() / 1_000_000);
        self.is_extended() && self.settings.max_age_ms > 0 && age_ms > self.settings.max_age_ms
    }

    fn database_of<'s>(&self, span: &'s Span) -> Option<&'s str> {
        let markers = &DATABASE_KEYS[..if self.is_extended() { 4 } else { 2 }];
        let is_query = span.kind == Kind::Client && markers.iter().any(|key| text_of(span, key).is_some());
        is_query.then(|| KEYS[1..].iter().find_map(|key| text_of(span, key)))?
    }

    pub(super) fn finish(self) -> Counted {
        Counted {
            settings: self.settings.clone(),
            counts: self.counts.into_iter().collect(),
            old_spans: self.old_spans,
        }
    }
}

fn edge(client: Text, server: Text, connection: Connection) -> Topic {
    Topic::Edge {
        client,
        server,
        connection,
    }
}

fn service_of(span: &Span) -> Text {
    match find(&span.stream.resource, SERVICE_NAME) {
        Some(Value::Text(name)) => name.clone(),
        _ => span.service().into(),
    }
}

fn text_of<'a>(span: &'a Span, key: &str) -> Option<&'a str> {
    find(&span.attributes, key)?
        .as_text()
        .filter(|text| !text.is_empty())
}

fn peer_of(span: &Span) -> Option<&str> {
    text_of(span, PEER)
}

/// As in Tempo, the resource goes before the span.
fn label_of(span: &Span, key: &str) -> Option<Text> {
    let text: Text = match find(&span.stream.resource, key).or_else(|| find(&span.attributes, key))? {
        Value::Text(text) => text.clone(),
        other => other.to_string().into(),
    };
    if text.len() <= MAX_LABEL_BYTES {
        return Some(text);
    }
    let end = text.floor_char_boundary(MAX_LABEL_BYTES - TRUNCATION_MARK.len());
    Some(format!("{}{TRUNCATION_MARK}", &text[..end]).into())
}
