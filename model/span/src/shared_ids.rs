//! Separates spans that share an id. Zipkin's tracers give the client and the server of a call the same span id.

use std::collections::{HashMap, HashSet};

use crate::ids::SpanId;
use crate::span::{Kind, Span};

/// If a server span has the same id as a client span, makes the server span a child of that client span. The server
/// span gets the lowest unused id, and becomes the parent of the spans whose parent was the shared id. Jaeger and Tempo
/// do the same before they show a trace.
pub fn separate_shared_ids(trace: &mut [Span]) {
    let clients = trace.iter().filter(|span| span.kind == Kind::Client);
    let clients: HashSet<SpanId> = clients.map(|span| span.span_id).collect();
    let is_shared = |span: &Span| span.kind == Kind::Server && clients.contains(&span.span_id);
    if !trace.iter().any(is_shared) {
        return;
    }
    // An id that occurs only as a parent id counts as used too. Reusing it would give the missing span's children a
    // false parent.
    let used = trace.iter().flat_map(|span| [Some(span.span_id), span.parent_id]);
    let used: HashSet<SpanId> = used.flatten().collect();
    let unused = (1..=u64::MAX).map(SpanId).filter(|id| !used.contains(id));
    let (servers, others): (Vec<&mut Span>, Vec<_>) = trace.iter_mut().partition(|span| is_shared(span));
    let mut new_ids = HashMap::new();
    for (server, new_id) in servers.into_iter().zip(unused) {
        new_ids.insert(server.span_id, new_id);
        server.parent_id = Some(server.span_id);
        server.span_id = new_id;
    }
    for span in others {
        span.parent_id = span.parent_id.map(|id| new_ids.get(&id).copied().unwrap_or(id));
    }
}

#[cfg(test)]
mod tests {
    use super::Kind::{Client, Internal, Server};
    use super::*;

    /// Runs `separate_shared_ids` on spans that are given as (kind, id, parent id). A parent id of 0 means no parent.
    /// Returns each span's resulting id and parent id.
    fn separated<const N: usize>(spans: [(Kind, u64, u64); N]) -> [(u64, u64); N] {
        let mut spans = spans.map(|(kind, id, parent)| Span {
            kind,
            span_id: SpanId(id),
            parent_id: (parent > 0).then_some(SpanId(parent)),
            ..Span::default()
        });
        separate_shared_ids(&mut spans);
        spans.map(|span| (span.span_id.0, span.parent_id.map_or(0, |id| id.0)))
    }

    #[test]
    fn a_server_comes_between_its_client_and_their_children() {
        let calls = [
            (Server, 7, 0),
            (Client, 7, 0),
            (Client, 8, 7),
            (Server, 8, 7),
            (Internal, 9, 8),
        ];
        assert_eq!(separated(calls), [(1, 7), (7, 0), (8, 1), (2, 8), (9, 2)]);
    }

    #[test]
    fn new_ids_are_neither_those_of_spans_nor_of_missing_parents() {
        let retried = [(Client, 1, 2), (Server, 1, 2), (Server, 1, 2), (Internal, 4, 1)];
        assert_eq!(separated(retried), [(1, 2), (3, 1), (5, 1), (4, 5)]);
    }

    #[test]
    fn other_spans_with_one_id_stay_as_they_are() {
        let spans = [(Server, 1, 0), (Internal, 1, 0), (Client, 2, 1), (Server, 3, 2)];
        assert_eq!(separated(spans), [(1, 0), (1, 0), (2, 1), (3, 2)]);
    }
}
