//! Spans as a signal of record groups.

use std::sync::Arc;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_api::limits::{MAX_SPANS_PER_SECOND, SPAN_LOCAL_RETENTION, SPAN_RETENTION};
use quorate_attribute::Window;
use quorate_cluster::level;
use quorate_config::Config;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_record_groups::{GroupSignal, SignalConfig, SignalSpec};
use quorate_records::{Reader, Store, StoreError, TableBuilder, field};
use quorate_records_api::Deletion;
use quorate_routing::ReadKind;
use quorate_runtime::{Bound, QueueOptions};
use quorate_span::{Field, Filter, Span, TraceId};
use quorate_span_store::{SPANS, Spans, decode_spans, span_table, stored_filter};

use crate::execute::execute;
use crate::message::{ReadQuery, Response};

/// The groups that store spans.
pub static SPAN_GROUPS: SignalSpec = SignalSpec {
    signal: &SPANS,
    record: "span",
    group_name: "span group",
    groups: 0x2_0000..=0x2_003f,
    level: level::SPANS,
    retention: &SPAN_RETENTION,
    local_retention: Some(&SPAN_LOCAL_RETENTION),
    rate: &MAX_SPANS_PER_SECOND,
    disk_key: "traces.max_disk_bytes",
    config,
};

fn config(config: &Config) -> SignalConfig {
    let permits = config.traces.max_concurrent_reads as usize;
    SignalConfig {
        groups: config.traces.groups,
        max_disk_bytes: config.traces.max_disk_bytes.0,
        requests: QueueOptions::new("trace_requests", "requests for traces"),
        replica_reads: QueueOptions {
            max_running: Bound::set_by("traces.max_concurrent_reads", permits),
            max_running_per_tenant: Bound::set_by("half of traces.max_concurrent_reads", permits.div_ceil(2)),
            ..QueueOptions::new("span_reads", "reads of spans")
        },
        // Reads of the archive mostly wait, so more of them may run at once.
        archive_reads: QueueOptions {
            max_running: Bound::set_by("twice traces.max_concurrent_reads", 2 * permits),
            max_running_per_tenant: Bound::set_by("traces.max_concurrent_reads", permits),
            ..QueueOptions::new("archive_span_reads", "reads of archived spans")
        },
    }
}

pub(crate) struct SpanSignal;

impl GroupSignal for SpanSignal {
    const SPEC: &'static SignalSpec = &SPAN_GROUPS;

    type Record = Span;
    type Query = ReadQuery;
    type Response = Response;
    type Deletion = Deletion;

    /// Places a span by its trace id, so that a trace is in one group.
    fn placement_key(span: &Span) -> u128 {
        span.trace_id.0
    }

    fn time_ns(span: &Span) -> u64 {
        span.start_ns
    }

    fn memory_bytes(span: &Span, previous: Option<&Span>) -> usize {
        let is_shared = previous.is_some_and(|previous| Arc::ptr_eq(&previous.stream, &span.stream));
        span.memory_bytes() + if is_shared { 0 } else { span.stream.memory_bytes() }
    }

    fn table(spans: &[&Span]) -> TableBuilder {
        span_table(spans)
    }

    fn read_kind(query: &ReadQuery) -> ReadKind {
        match query {
            ReadQuery::Trace(_) | ReadQuery::TracePage(..) | ReadQuery::SmallTraces(..) => ReadKind::Trace,
            _ => ReadKind::Search,
        }
    }

    fn execute(reader: Reader, query: &ReadQuery, query_bytes: u64) -> Result<Response, ApiError> {
        execute(reader, query, query_bytes)
    }

    fn condition(deletion: &Deletion, level: u32) -> Result<(field::Filter, Window), ApiError> {
        condition(deletion, level).map(|(filter, window)| (stored_filter(&filter), window))
    }

    fn missing(store: &Store, tenant: &str, message: &[u8]) -> Result<(u64, Bytes), StoreError> {
        let stored = Spans::of(store);
        let spans = decode_spans(message)?;
        let mut missing = stored.missing(tenant, &spans)?;
        if mutant!("restored_spans_duplicated") {
            missing = spans.iter().collect();
        }
        Ok((missing.len() as u64, stored.restored_part(tenant, &missing)))
    }
}

/// What a deletion matches.
fn condition(deletion: &Deletion, level: u32) -> Result<(Filter, Window), ApiError> {
    let refused = |what: String| ApiError::new(ErrorCode::BadData, what);
    match deletion {
        Deletion::Traces(ids) => {
            let has_id = |id: &TraceId| Filter::equal(Field::TraceId, id.to_string().as_str());
            Ok((Filter::Any(ids.iter().map(has_id).collect()), Window::ALL))
        }
        Deletion::Matching(query, window) => {
            let filter = quorate_traceql::span_filter(query).map_err(|error| refused(error.to_string()))?;
            if filter.has_negation() && level < level::NEGATED_DELETIONS {
                let what = "a deletion with `.key`, `!`, `= nil`, or `!=` or `!~` on an attribute needs the newest formats; \
                            run `quorate cluster finalize` first, or write `span.key =` or `resource.key =`";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            Ok((filter, *window))
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_attribute::Attribute;
    use quorate_cluster::meta::{DocumentBody, DocumentChange, Documents};
    use quorate_record_groups::{Placement, split};

    use super::*;

    const MINUTE_NS: u64 = 60_000_000_000;

    fn three() -> Placement {
        Placement::new(&SPAN_GROUPS, 3)
    }

    /// Returns a placement that has 4 groups from minute 16 on, and 12 from minute 25 on.
    fn grown() -> Placement {
        three().grown(4, 1).grown(12, 600_000)
    }

    fn stored(body: &[u8]) -> Result<Option<Placement>, ApiError> {
        let mut documents = Documents::default();
        documents.change(DocumentChange {
            body: Some(DocumentBody(body.into())),
            ..three().change(0)
        });
        Placement::read(&SPAN_GROUPS, &documents)
    }

    /// Stored traces can be found only as long as the encoding and the hash stay the same.
    #[test]
    fn the_document_and_the_groups_of_traces_are_stable() {
        let document = three().change(0);
        assert_eq!(document.name, "spans");
        assert_eq!(*document.body.unwrap().0, *b"QSPG\x01\xa5\xa0\x2d\x41\x03");
        let groups = (1..=8).map(|id| three().group_of("default", id, u64::MAX) - 0x2_0000);
        assert_eq!(groups.collect::<Vec<_>>(), [0, 1, 0, 0, 2, 1, 1, 2]);

        let body = grown().change(0).body.unwrap().0;
        assert_eq!(*body, *b"QSPG\x02\xb1\x18\x3e\x98\x03\x02\x10\x04\x19\x0c");
        let read = stored(&body).unwrap().unwrap();
        let at = |time_ns| Vec::from_iter((1..=8).map(|id| read.group_of("default", id, time_ns) - 0x2_0000));
        let expected = [
            [0, 1, 0, 0, 2, 1, 1, 2],
            [0, 1, 0, 3, 2, 3, 3, 2],
            [10, 10, 4, 10, 2, 3, 9, 5],
        ];
        assert_eq!(
            [16 * MINUTE_NS - 1, 16 * MINUTE_NS, 25 * MINUTE_NS].map(at),
            expected
        );
    }

    #[test]
    fn a_damaged_or_impossible_placement_is_refused() {
        let body = grown().change(0).body.unwrap().0;
        for bit in 0..body.len() * 8 {
            let mut damaged = body.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(stored(&damaged).is_err(), "bit {bit}");
            assert!(stored(&body[..bit / 8]).is_err(), "{} bytes", bit / 8);
        }
        for impossible in [
            Placement::new(&SPAN_GROUPS, 0),
            three().grown(3, 0),
            three().grown(65, 0),
        ] {
            assert!(stored(&impossible.change(0).body.unwrap().0).is_err());
        }
        let most = (2..=64).fold(Placement::new(&SPAN_GROUPS, 1), |placement, count| {
            placement.grown(count, i64::MAX)
        });
        assert_eq!(most.change(0).check_size(), Ok(()));
        assert_eq!(
            stored(&most.change(0).body.unwrap().0).unwrap().unwrap().count(),
            64
        );
    }

    #[test]
    fn a_switch_moves_traces_only_to_added_groups_and_leaves_all_equal_shares() {
        let placement = grown();
        let mut traces = [0; 12];
        for id in 0..12_000 {
            let [first, second, third] =
                [0, 16, 25].map(|minute| placement.group_of("t", id, minute * MINUTE_NS));
            assert_eq!(first, three().group_of("t", id, 0));
            assert!((second == first || second == 0x2_0003) && (third == second || third > 0x2_0003));
            let mut expected = vec![first, second, third];
            expected.dedup();
            assert_eq!(Vec::from_iter(placement.groups_of("t", id)), expected);
            traces[third as usize - 0x2_0000] += 1;
        }
        assert!(
            traces.iter().all(|count| (880..1_120).contains(count)),
            "{traces:?}"
        );
    }

    #[test]
    fn a_deletion_that_needs_a_negation_waits_for_its_format_level() {
        for (query, is_older) in [
            ("{ span.a = 1 && name != `x` }", true),
            ("{ .a = 1 }", false),
            ("{ span.a != 1 }", false),
        ] {
            let deletion = Deletion::Matching(query.into(), Window::ALL);
            let refusal = condition(&deletion, level::NEGATED_DELETIONS - 1)
                .err()
                .map(|error| error.code);
            assert_eq!(refusal, (!is_older).then_some(ErrorCode::Disabled), "{query}");
            assert!(condition(&deletion, level::NEGATED_DELETIONS).is_ok(), "{query}");
        }
    }

    #[test]
    fn every_span_is_in_one_bounded_part_of_the_group_of_its_trace() {
        let attributes = vec![Attribute::new("text", "x".repeat(2_000).as_str())];
        let span = |number: u64| Span {
            trace_id: TraceId(u128::from(number % 50 + 1)),
            start_ns: number,
            attributes: attributes.clone(),
            ..Span::default()
        };
        let spans = (0..3_000).map(span).collect::<Vec<_>>();
        let placement = three();
        let mut starts = Vec::new();
        for (group, part) in split::<SpanSignal>(&placement, "t", &spans) {
            let bytes = part[1..].iter().map(|span| span.memory_bytes()).sum::<usize>();
            assert!(bytes < 1 << 20, "{bytes}");
            assert!(
                part.iter()
                    .all(|span| placement.group_of("t", span.trace_id.0, span.start_ns) == group)
            );
            starts.extend(part.iter().map(|span| span.start_ns));
        }
        starts.sort_unstable();
        assert_eq!(starts, Vec::from_iter(0..3_000));
    }
}
