//! Reading a tenant's spans for a restore, and storing them again.

use quorate_records::{Arrival, Command, Omitted, PartOutcome, StoreError};
use quorate_span::{Field, Filter, Kind, Span};
use quorate_span_store::{Arrivals, SpanProjection, Spans};

use crate::replica::{Replica, TENANT, part, small, span};

fn restore(replica: &Replica, spans: &[Span]) -> PartOutcome {
    let missing = Spans::of(&replica.store).missing(TENANT, spans).unwrap();
    replica.apply(&Command::Write(vec![
        Spans::of(&replica.store).restored_part(TENANT, &missing),
    ]))[0]
}

/// The ids of the spans that metrics count.
fn counted(replica: &Replica) -> Vec<u64> {
    let mut ids = Vec::new();
    let mut visit =
        |_: &str, spans: &[(Arrival, Span)]| ids.extend(spans.iter().map(|(_, span)| span.span_id.0));
    Spans::of(&replica.store)
        .visit_arrivals(
            &Arrivals::new(0, u64::MAX, 0),
            &|_| SpanProjection::Everything,
            &mut visit,
        )
        .unwrap();
    ids
}

#[test]
fn restored_spans_are_read_like_others_and_never_counted() {
    let mut replica = Replica::new(small());
    let [sent, restored] = [1, 2].map(|id| Span {
        flags: u32::MAX,
        ..span(1, id)
    });
    replica.write(std::slice::from_ref(&sent));
    restore(&replica, &[sent.clone(), restored.clone()]);
    for _ in ["in memory", "in files"] {
        assert_eq!(replica.store.stats().records, 2);
        assert_eq!(replica.trace(1), [sent.clone(), restored.clone()]);
        assert_eq!(counted(&replica), [1]);
        replica.settle();
        replica = replica.reopen();
    }
}

#[test]
fn a_span_is_missing_unless_the_tenant_can_read_it() {
    let replica = Replica::new(small());
    let mut deleted = span(2, 2);
    deleted.name = "deleted".into();
    replica.write(&[span(1, 1), deleted.clone()]);
    replica.flush();
    replica.write(&[span(1, 3)]);
    replica.apply(&Command::Write(vec![part("other", &[span(4, 4)])]));
    replica.delete(Filter::equal(Field::Name, "deleted"));
    let other_kind = Span {
        kind: Kind::Consumer,
        ..span(1, 1)
    };
    let offered = [
        span(1, 1),
        span(4, 4),
        span(1, 3),
        deleted.clone(),
        span(4, 4),
        other_kind.clone(),
    ];
    let missing = Spans::of(&replica.store).missing(TENANT, &offered).unwrap();
    assert_eq!(missing, [&span(4, 4), &deleted, &other_kind]);
    let copies = [0, 2, 1].map(|duration_ns| Span {
        duration_ns,
        ..span(1, 1)
    });
    assert_eq!(
        Spans::of(&replica.store).missing(TENANT, &copies).unwrap(),
        [&copies[1]]
    );
}

#[test]
fn restored_spans_that_expired_can_be_restored_again_at_once() {
    let replica = Replica::new(small());
    assert_eq!(restore(&replica, &[span(1, 1)]), PartOutcome::Stored);
    replica.expire(1);
    assert_eq!(restore(&replica, &[span(1, 1)]), PartOutcome::Stored);
    assert_eq!(replica.trace(1), [span(1, 1)]);
}

#[test]
fn every_span_of_a_tenant_is_visited_or_counted_as_omitted() {
    let mut replica = Replica::new(small());
    let mut deleted = span(3, 3);
    deleted.name = "deleted".into();
    replica.write(&[span(1, 1)]);
    replica.expire(1);
    replica.write(&[span(2, 2)]);
    replica.now_ms += 1;
    replica.write(&[deleted, span(4, 4)]);
    replica.apply(&Command::Write(vec![part("other", &[span(5, 5)])]));
    let mut visited = Vec::new();
    replica.delete(Filter::equal(Field::Name, "deleted"));
    let omitted = Spans::of(&replica.store).visit_tenant(TENANT, replica.now_ms, &mut |span| {
        visited.push(span);
        true
    });
    assert_eq!(
        omitted.unwrap(),
        Omitted {
            hidden: 2,
            too_old: 1
        }
    );
    assert_eq!(visited, [span(4, 4)]);
    let stopped = Spans::of(&replica.store).visit_tenant(TENANT, 0, &mut |_| false);
    assert!(matches!(stopped, Err(StoreError::Stopped)));
}
