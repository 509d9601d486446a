//! Counts a tenant's spans of one step: by operation, and by edge of the service graph.

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use quorate_attribute::{SERVICE_NAME, Text, Value, find};
use quorate_ingest::spans::{TRUNCATION_MARK, ZIPKIN_SHARED};
use quorate_records::Arrival;
use quorate_span::{Kind, Span, SpanId, Status, TraceId};

use super::copies::{Bounds, Chosen, Turn};
use super::settings::Settings;

/// The client span and the server span of a request are paired into an edge if they arrive within this time of each
/// other.
pub(super) const PAIRING_MS: i64 = 60_000;
/// The attribute that names the other end of a request.
pub(super) const PEER: &str = "peer.service";
/// The attributes by which a client names its server, in order of preference. Before format level 8, only the first is
/// used.
pub(super) const SERVER_KEYS: [&str; 3] = [PEER, "service.peer.name", "server.service.name"];
/// Like `SERVER_KEYS`, for a server that names its client.
const CLIENT_KEYS: [&str; 3] = [PEER, "service.peer.name", "client.service.name"];
/// The maximum length of the value of a tenant's custom label. It is low because dozens of series repeat the value.
const MAX_LABEL_BYTES: usize = 128;
/// The placeholder for names beyond the limit on subjects.
const OTHER: &str = "other";
/// The attributes that name a database if no peer attribute does, in order of preference.
const DATABASE_NAMES: [&str; 5] = [
    "server.address",
    "db.namespace",
    "db.name",
    "db.system.name",
    "db.system",
];
/// The attributes that mark a client span as a database call. Before format level 7, only the first two are used.
const DATABASE_KEYS: [&str; 4] = ["db.system.name", "db.system", "db.namespace", "db.name"];

/// Returns the keys of the attributes that have to be read from a tenant's spans in order to count them.
pub(super) fn keys(settings: &Settings) -> Vec<&str> {
    let mut keys = [
        &[SERVICE_NAME, ZIPKIN_SHARED][..],
        &SERVER_KEYS,
        &CLIENT_KEYS,
        &DATABASE_NAMES,
    ]
    .concat();
    keys.extend(settings.labels.iter().map(String::as_str));
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// What one set of series describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Subject {
    pub(super) topic: Topic,
    /// The values of the tenant's custom labels. A missing attribute gives an empty value.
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
    /// One end of the edge has sent no span.
    Virtual,
}

impl Subject {
    /// Returns three increasingly general subjects under which this subject can be counted if the limit on subjects is
    /// reached. They replace values with `OTHER`. The first replaces the values of the custom labels. For an operation,
    /// the second also replaces the name, and the third also the service. For an edge, the second and the third both
    /// replace the client and the server.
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
    /// The count of each bucket, not cumulative. The list ends with the last bucket that is not empty.
    pub(super) buckets: Vec<u64>,
    /// The sum of the durations. It is an integer, so that it doesn't depend on the order of the spans.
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
    /// The latency of an operation, or of the server side of an edge.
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
    /// The counts by subject, in an order that is the same on all replicas.
    pub(super) counts: BTreeMap<Subject, Counts>,
    pub(super) old_spans: u64,
}

/// Counts the spans of one tenant.
#[derive(Debug)]
pub(super) struct Counter<'a> {
    bounds: Bounds,
    settings: &'a Settings,
    counts: HashMap<Subject, Counts>,
    old_spans: u64,
    /// The calls (client or producer spans) that were first sent unfinished. `count_trace` decides whether they were
    /// answered, because it sees their finished copies, so `count_unanswered` skips them afterwards.
    judged_calls: HashSet<(TraceId, SpanId)>,
}

impl<'a> Counter<'a> {
    pub(super) fn new(bounds: Bounds, settings: &'a Settings) -> Counter<'a> {
        Counter {
            bounds,
            settings,
            counts: HashMap::new(),
            old_spans: 0,
            judged_calls: HashSet::new(),
        }
    }

    /// Counts the spans and edges of one trace that belong to this step. `spans` also has the trace's spans from
    /// earlier steps.
    pub(super) fn count_trace(&mut self, spans: &[(Arrival, Span)]) {
        let spans = self.bounds.choose(spans);
        let callers = spans.iter().filter(|chosen| is_caller(chosen.span));
        let callers: HashMap<SpanId, &Chosen<'_>> =
            callers.map(|caller| (caller.span.span_id, caller)).collect();
        let mut answered = HashSet::new();
        for chosen @ &Chosen { span, .. } in &spans {
            // In Zipkin's model, a server span shares the id of its client span. Its parent is then the client's
            // parent, and not its caller.
            let is_shared = self.is_extended() && find(&span.attributes, ZIPKIN_SHARED).is_some();
            let caller = callers
                .get(&span.span_id)
                .or_else(|| callers.get(&span.parent_id.filter(|_| !is_shared)?));
            let caller = caller.filter(|_| matches!(span.kind, Kind::Server | Kind::Consumer));
            if let Some(caller) = caller {
                self.count_pair(caller, chosen);
                if self.is_answer_in_time(caller, chosen) {
                    answered.insert(caller.span.span_id);
                }
            }
            if chosen.turn == Turn::Now {
                let is_root = caller.is_none() && span.parent_id.is_none() && !is_shared;
                self.count_span(chosen, is_root);
            }
        }
        for call in callers.values() {
            if call.end_of_wait == Some(Turn::Now) || call.counts_again() {
                if !answered.contains(&call.span.span_id) {
                    self.count_unanswered(call.first, call.span);
                }
                self.judged_calls.insert((call.span.trace_id, call.span.span_id));
            }
        }
    }

    /// Whether `callee` arrived in time to answer `caller`. The store's search for unanswered calls uses the same rule,
    /// so that each call counts either as answered or as unanswered.
    fn is_answer_in_time(&self, caller: &Chosen<'_>, callee: &Chosen<'_>) -> bool {
        let called = caller.first;
        let is_judged = self
            .bounds
            .extension
            .is_some_and(|extension| called.index <= extension.delayed_after_index);
        let is_in_time = |answered: Arrival| {
            let has_waited_in_vain = is_judged && answered.index > self.bounds.after_index;
            !has_waited_in_vain && called.time_ms.abs_diff(answered.time_ms) <= PAIRING_MS.unsigned_abs()
        };
        is_in_time(callee.first) || is_in_time(callee.arrival)
    }

    /// Counts the span's operation, unless the span is too old. Also counts an edge if the span alone defines one, as a
    /// root server span or a database call does.
    fn count_span(&mut self, chosen: &Chosen<'_>, is_root: bool) {
        let span = chosen.span;
        if self.is_old(chosen.arrival, span) {
            self.old_spans += 1;
            return;
        }
        let operation = Topic::Operation {
            service: service_of(span),
            name: span.name.clone(),
            kind: span.kind,
            status: span.status,
        };
        self.count(operation, None, Some(span));
        let handles = span.kind == Kind::Server || span.kind == Kind::Consumer && self.is_extended();
        if handles && is_root {
            let named = self.peer_of(chosen.first, span).filter(|_| self.is_extended());
            let edge = edge(
                named.unwrap_or("user").into(),
                service_of(span),
                Connection::Virtual,
            );
            self.count(edge, None, Some(span));
        } else if let Some(database) = self.database_of(chosen.first, span) {
            let edge = edge(service_of(span), database.into(), Connection::Database);
            self.count(edge, Some(span), Some(span));
        }
    }

    /// Counts the edge between two spans, if this is the step in which the later of them is counted.
    fn count_pair(&mut self, caller: &Chosen<'_>, callee: &Chosen<'_>) {
        let turns = [caller.turn, callee.turn];
        if turns.contains(&Turn::Later) || !turns.contains(&Turn::Now) {
            return;
        }
        // An edge that was already counted with an unfinished span is counted again only once both spans have ended.
        if caller.counts_again() && callee.waits || callee.counts_again() && caller.waits {
            return;
        }
        if self.is_extended() {
            let called = caller.first;
            let is_late = !self.is_answer_in_time(caller, callee);
            // Don't count the pair if the call is already counted from the client's span alone. That is the case for
            // database calls, and for calls of a named peer that answered late.
            let counts_alone = self.database_of(called, caller.span).is_some()
                || is_late && self.peer_of(called, caller.span).is_some();
            let are_old =
                self.is_old(caller.arrival, caller.span) && self.is_old(callee.arrival, callee.span);
            if counts_alone || are_old {
                return;
            }
        }
        let connection = if callee.span.kind == Kind::Server {
            Connection::Direct
        } else {
            Connection::Messaging
        };
        let edge = edge(service_of(caller.span), service_of(callee.span), connection);
        self.count(edge, Some(caller.span), Some(callee.span));
    }

    /// Counts a call that got no answer in time as a virtual edge, if the call names its peer. Database calls and old
    /// spans are skipped. Must be called after [`Counter::count_trace`].
    pub(super) fn count_unanswered(&mut self, arrival: Arrival, call: &Span) {
        if let Some(peer) = self.peer_of(arrival, call)
            && !self.judged_calls.contains(&(call.trace_id, call.span_id))
            && self.database_of(arrival, call).is_none()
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
        let settings = self.settings;
        let spans = || client.into_iter().chain(server);
        // The client's attributes take precedence, so that an edge keeps its labels when the server stops answering.
        let label = |key: &String| spans().find_map(|span| label_of(span, key)).unwrap_or_default();
        let labels = settings.labels.iter().map(label).collect();
        let counts = self.counts.entry(Subject { topic, labels }).or_default();
        counts.total += 1;
        counts.failed += u64::from(spans().any(|span| span.status == Status::Error));
        client.inspect(|span| counts.client_latency.observe(span, settings));
        server.inspect(|span| counts.latency.observe(span, settings));
    }

    fn is_extended(&self) -> bool {
        self.bounds.extension.is_some()
    }

    /// Whether a span arrived too long after its end to be counted. Both times are in the log, so every leader reaches
    /// the same decision.
    fn is_old(&self, arrival: Arrival, span: &Span) -> bool {
        // Cap the arrival time at the step's time. After the clock was set back, arrival times stay ahead for a day,
        // but the times of steps don't.
        let arrived_ms = u64::try_from(arrival.time_ms.min(self.bounds.time_ms)).unwrap_or(0);
        let age_ms = arrived_ms.saturating_sub(span.end_ns() / 1_000_000);
        self.is_extended() && self.settings.max_age_ms > 0 && age_ms > self.settings.max_age_ms
    }

    /// The service at the other end of a request, if the span names it.
    fn peer_of<'s>(&self, arrival: Arrival, span: &'s Span) -> Option<&'s str> {
        let keys: &[&str] = match self.bounds.is_of_level_8(arrival) {
            true if is_caller(span) => &SERVER_KEYS,
            true => &CLIENT_KEYS,
            false => &[PEER],
        };
        first_text_of(span, keys)
    }

    fn database_of<'s>(&self, arrival: Arrival, span: &'s Span) -> Option<&'s str> {
        let markers = &DATABASE_KEYS[..if self.is_extended() { 4 } else { 2 }];
        if span.kind != Kind::Client || first_text_of(span, markers).is_none() {
            return None;
        }
        self.peer_of(arrival, span)
            .or_else(|| first_text_of(span, &DATABASE_NAMES))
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

fn is_caller(span: &Span) -> bool {
    matches!(span.kind, Kind::Client | Kind::Producer)
}

/// Returns the value of the first of these attributes that is a non-empty string.
fn first_text_of<'a>(span: &'a Span, keys: &[&str]) -> Option<&'a str> {
    let mut texts = keys
        .iter()
        .filter_map(|key| find(&span.attributes, key)?.as_text());
    texts.find(|text| !text.is_empty())
}

/// Returns the label value for the attribute `key`, truncated if necessary. As in Tempo, the resource takes precedence
/// over the span.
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
