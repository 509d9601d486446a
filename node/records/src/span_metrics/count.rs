//! Counts the spans that arrived in one range of a log: by operation, and by edge of the service graph.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use quorate_span::{Kind, SERVICE_NAME, Span, SpanId, Status, Text, TraceId, Value, find};

/// The upper bounds of Tempo's buckets for the latency of operations, in seconds. Edges use them too, because its own for
/// those begin at 100 ms.
pub(super) const BOUNDS: [f64; 14] = [
    0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192, 16.384,
];
/// What stands for names beyond the limit.
const OTHER: &str = "other";
/// The attributes that are read: the service, and then those that name a database, the best first.
pub(super) const KEYS: [&str; 7] = [
    SERVICE_NAME,
    "peer.service",
    "server.address",
    "db.namespace",
    "db.name",
    "db.system.name",
    "db.system",
];
/// The attributes that make a client span a call of a database.
const DATABASE_KEYS: [&str; 2] = ["db.system.name", "db.system"];

/// What one set of series describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Subject {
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
    /// The client sends no spans.
    Virtual,
}

impl Subject {
    /// What it is counted as beyond the limit: an operation first loses its name, and then its service too.
    pub(super) fn fallbacks(&self) -> [Subject; 2] {
        [false, true].map(|is_last| match self {
            Subject::Operation {
                service,
                kind,
                status,
                ..
            } => Subject::Operation {
                service: if is_last { OTHER.into() } else { service.clone() },
                name: OTHER.into(),
                kind: *kind,
                status: *status,
            },
            Subject::Edge { connection, .. } => Subject::Edge {
                client: OTHER.into(),
                server: OTHER.into(),
                connection: *connection,
            },
        })
    }
}

/// A histogram of durations.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Latency {
    /// Not cumulative. The last bucket has no bound.
    pub(super) buckets: [u64; BOUNDS.len() + 1],
    /// An integer, so that the order of the spans doesn't change it.
    pub(super) sum_ns: u128,
    /// The duration and the trace of the slowest span.
    pub(super) slowest: Option<(u64, TraceId)>,
}

pub(super) fn seconds(ns: u128) -> f64 {
    ns as f64 / 1e9
}

pub(super) fn bucket_of(duration_ns: u64) -> usize {
    BOUNDS.partition_point(|bound| *bound < seconds(duration_ns.into()))
}

impl Latency {
    fn observe(&mut self, span: &Span) {
        self.buckets[bucket_of(span.duration_ns)] += 1;
        self.sum_ns += u128::from(span.duration_ns);
        self.slowest = self.slowest.max(Some((span.duration_ns, span.trace_id)));
    }

    fn add(&mut self, other: &Latency) {
        for (own, added) in self.buckets.iter_mut().zip(other.buckets) {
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

/// The counts of one tenant.
#[derive(Debug, Default)]
pub(super) struct Counter {
    counts: HashMap<Subject, Counts>,
}

impl Counter {
    /// Counts what the entries after `after_index` add to a trace. `spans` has the index of each span's entry.
    pub(super) fn count_trace(&mut self, after_index: u64, spans: &[(u64, Span)]) {
        let is_caller = |span: &Span| matches!(span.kind, Kind::Client | Kind::Producer);
        let callers = spans.iter().filter(|(_, span)| is_caller(span));
        let callers: HashMap<SpanId, &(u64, Span)> =
            callers.map(|caller| (caller.1.span_id, caller)).collect();
        for (index, span) in spans {
            let is_new = *index > after_index;
            if is_new {
                let (service, name) = (service_of(span), span.name.clone());
                let (kind, status) = (span.kind, span.status);
                self.count(
                    Subject::Operation {
                        service,
                        name,
                        kind,
                        status,
                    },
                    None,
                    Some(span),
                );
            }
            let edge = |client: Text, server: Text, connection| Subject::Edge {
                client,
                server,
                connection,
            };
            // In Zipkin's model, a server shares the id of its client.
            let caller = callers
                .get(&span.span_id)
                .or_else(|| callers.get(&span.parent_id?));
            match (span.kind, caller) {
                // An edge counts when the later of its two spans arrives.
                (Kind::Server | Kind::Consumer, Some((caller_index, caller)))
                    if is_new || *caller_index > after_index =>
                {
                    let connection = if span.kind == Kind::Server {
                        Connection::Direct
                    } else {
                        Connection::Messaging
                    };
                    self.count(
                        edge(service_of(caller), service_of(span), connection),
                        Some(caller),
                        Some(span),
                    );
                }
                (Kind::Server, _) if is_new && span.parent_id.is_none() => {
                    self.count(
                        edge("user".into(), service_of(span), Connection::Virtual),
                        None,
                        Some(span),
                    );
                }
                (Kind::Client, _) if is_new => {
                    if let Some(database) = database_of(span) {
                        self.count(
                            edge(service_of(span), database, Connection::Database),
                            Some(span),
                            Some(span),
                        );
                    }
                }
                _ => {}
            }
        }
    }

    fn count(&mut self, subject: Subject, client: Option<&Span>, server: Option<&Span>) {
        let counts = self.counts.entry(subject).or_default();
        counts.total += 1;
        counts.failed += u64::from(
            client
                .into_iter()
                .chain(server)
                .any(|span| span.status == Status::Error),
        );
        client.inspect(|span| counts.client_latency.observe(span));
        server.inspect(|span| counts.latency.observe(span));
    }

    pub(super) fn subjects(&self) -> usize {
        self.counts.len()
    }

    /// In an order that all replicas share.
    pub(super) fn finish(self) -> BTreeMap<Subject, Counts> {
        self.counts.into_iter().collect()
    }
}

fn service_of(span: &Span) -> Text {
    match find(&span.stream.resource, SERVICE_NAME) {
        Some(Value::Text(name)) => name.clone(),
        _ => span.service().into(),
    }
}

fn database_of(span: &Span) -> Option<Text> {
    let text = |key: &&str| {
        find(&span.attributes, key)?
            .as_text()
            .filter(|text| !text.is_empty())
    };
    DATABASE_KEYS.iter().find_map(text)?;
    KEYS[1..].iter().find_map(text).map(Text::from)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_span::{Attribute, Stream};

    use super::*;

    fn span(service: &str, kind: Kind, id: u64, parent: Option<u64>) -> Span {
        let resource = vec![Attribute::new(SERVICE_NAME, service)];
        Span {
            stream: Arc::new(Stream {
                resource,
                ..Stream::default()
            }),
            span_id: SpanId(id),
            parent_id: parent.map(SpanId),
            kind,
            duration_ns: 2_000_000 * id,
            ..Span::default()
        }
    }

    fn edges(after_index: u64, spans: &[(u64, Span)]) -> Vec<String> {
        let mut counter = Counter::default();
        counter.count_trace(after_index, spans);
        let shown = counter
            .finish()
            .into_iter()
            .filter_map(|(subject, counts)| match subject {
                Subject::Edge { client, server, .. } => {
                    Some(format!("{client}>{server} {}/{}", counts.failed, counts.total))
                }
                Subject::Operation { .. } => None,
            });
        shown.collect()
    }

    #[test]
    fn an_edge_counts_once_whichever_of_its_spans_arrives_first() {
        let client = span("shop", Kind::Client, 2, Some(1));
        let server = Span {
            status: Status::Error,
            ..span("cart", Kind::Server, 3, Some(2))
        };
        for (first, second) in [(&client, &server), (&server, &client)] {
            let spans = [
                (5, first.clone()),
                (8, second.clone()),
                (9, span("shop", Kind::Internal, 4, None)),
            ];
            assert_eq!(edges(0, &spans[..1]), [""; 0]);
            assert_eq!(edges(5, &spans[..2]), ["shop>cart 1/1"]);
            assert_eq!(edges(8, &spans), [""; 0]);
        }
    }

    #[test]
    fn a_server_may_share_the_id_of_its_client() {
        let spans = [
            (1, span("shop", Kind::Client, 2, Some(1))),
            (1, span("cart", Kind::Server, 2, Some(1))),
        ];
        assert_eq!(edges(0, &spans), ["shop>cart 0/1"]);
    }

    #[test]
    fn users_and_databases_are_nodes_of_the_graph() {
        let attributes = vec![Attribute::new("db.system", "redis")];
        let query = Span {
            attributes,
            ..span("shop", Kind::Client, 2, Some(1))
        };
        let spans = [(1, span("shop", Kind::Server, 1, None)), (1, query)];
        assert_eq!(edges(0, &spans), ["shop>redis 0/1", "user>shop 0/1"]);
    }

    #[test]
    fn a_bucket_includes_its_bound() {
        assert_eq!(
            [0, 2_000_000, 2_000_001, u64::MAX].map(bucket_of),
            [0, 0, 1, BOUNDS.len()]
        );
    }
}
