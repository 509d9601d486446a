//! Tests of individual guarantees of the store, and of its limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quorate_attribute::{Attribute, Stream, Window};
use quorate_records::{Arrival, Command, Options, PartOutcome, Store, StoreError};
use quorate_span::{Event, Field, Filter, Scope, Span, Status, TraceId};
use quorate_span_store::{Arrivals, MAX_FURTHER_FAILED_SPANS, Reader, SPANS, SpanProjection, Spans};

use crate::replica::{Replica, TENANT, at, part, reader, small, span};

const HOUR_MS: i64 = 3_600_000;

#[test]
fn a_repeated_part_is_stored_once() {
    let mut replica = Replica::new(small());
    assert_eq!(replica.write(&[span(1, 1)]), PartOutcome::Stored);
    assert_eq!(replica.write(&[span(1, 1)]), PartOutcome::Repeated);
    replica.flush();
    replica = replica.reopen();
    replica.now_ms += HOUR_MS;
    assert_eq!(replica.write(&[span(1, 1)]), PartOutcome::Repeated);
    assert_eq!(replica.store.stats().records, 1);
    replica.now_ms += 1;
    assert_eq!(replica.write(&[span(1, 1)]), PartOutcome::Stored);
    assert_eq!(replica.trace(1), [span(1, 1)]);
}

#[test]
fn the_index_knows_the_attributes_of_events() {
    let replica = Replica::new(small());
    let mut failed = span(1, 1);
    failed.events.push(Event {
        attributes: vec![Attribute::new("exception.type", "Timeout")],
        ..Event::default()
    });
    replica.write(&[failed, span(2, 2)]);
    replica.flush();
    let field = Field::Attribute(Scope::Event, "exception.type".into());
    assert_eq!(replica.find(&Filter::equal(field, "Timeout")), [1]);
}

#[test]
fn a_deletion_survives_a_restart_and_is_then_erased() {
    let mut replica = Replica::new(small());
    let mut secret = span(1, 1);
    secret.name = "a secret".into();
    replica.write(&[secret, span(2, 2)]);
    replica.flush();
    replica.delete(Filter::equal(Field::Name, "a secret"));
    assert!(
        !replica.store.compact(&|| false).unwrap(),
        "the deletion isn't durable yet"
    );
    replica.flush();
    replica = replica.reopen();
    assert_eq!(replica.find(&Filter::EVERY_RECORD), [2]);
    let is_in_manifest = |replica: &Replica| {
        let manifest = std::fs::read(&replica.files("QRMF")[0]).unwrap();
        manifest.windows(8).any(|bytes| bytes == b"a secret")
    };
    let before = replica.files("QRGN");
    assert!(is_in_manifest(&replica));
    assert!(!replica.store.compact(&|| true).unwrap());
    replica.settle();
    assert!(!is_in_manifest(&replica) && !before[0].exists());
    assert_eq!(
        (replica.store.stats().records, replica.store.pending_deletions()),
        (1, 0)
    );
}

#[test]
fn a_flush_makes_every_applied_entry_durable() {
    let replica = Replica::new(small());
    assert_eq!(replica.store.flush().unwrap(), None);
    replica.store.apply_membership(at(1), Bytes::from("voters"));
    replica.write(&[span(1, 1)]);
    replica.write(&[span(1, 2)]);
    assert_eq!(replica.store.flush().unwrap(), Some(3));
    assert_eq!(
        (replica.store.flush().unwrap(), replica.store.stats().head_bytes),
        (None, 0)
    );
    replica.write(&[span(1, 3)]);
    let replica = replica.reopen();
    assert_eq!(
        replica.store.durable(),
        (Some(at(3)), Some(Bytes::from("voters")))
    );
    assert_eq!(replica.trace(1), [span(1, 1), span(1, 2)]);
}

#[test]
fn a_huge_trace_gives_its_first_spans_and_failed_ones() {
    let replica = Replica::new(Options::default());
    let status = |id: u64| {
        if id.is_multiple_of(2) {
            Status::Error
        } else {
            Status::Ok
        }
    };
    let spans: Vec<Span> = (1..=3_000)
        .map(|id| Span {
            status: status(id),
            ..span(1, id)
        })
        .collect();
    replica.write(&spans[1_500..]);
    replica.flush();
    replica.write(&spans[..1_500]);
    let further = spans[11..].iter().step_by(2).take(MAX_FURTHER_FAILED_SPANS);
    let expected: Vec<Span> = spans[..10].iter().chain(further).cloned().collect();
    for (max_spans, max_bytes) in [
        (10, usize::MAX),
        (
            usize::MAX,
            10 * spans[0].memory_bytes() + spans[0].stream.memory_bytes(),
        ),
    ] {
        let found = reader(&replica.store, TENANT)
            .trace(TraceId(1), max_spans, max_bytes)
            .unwrap();
        assert!(found == (expected.clone(), 1_990));
    }
}

#[test]
fn reads_end_at_their_limit_and_when_they_are_stopped() {
    let replica = Replica::new(small());
    replica.write(&[span(1, 1), span(2, 2), span(3, 3)]);
    let ids = |reader: &Reader, limit| {
        let (ids, is_partial) = reader
            .values(&[Field::SpanId], &Filter::EVERY_RECORD, Window::ALL, limit)
            .unwrap();
        (ids.len(), is_partial)
    };
    let running = reader(&replica.store, TENANT);
    let stopped = Reader::new(replica.store.reader(TENANT, Arc::new(|| true)));
    assert_eq!(
        [ids(&running, 3), ids(&running, 2), ids(&stopped, 3)],
        [(3, false), (2, true), (0, true)]
    );
    assert!(matches!(
        stopped.trace(TraceId(1), 1, 1),
        Err(StoreError::Stopped)
    ));
    let found: Vec<_> = stopped.candidates(&Filter::EVERY_RECORD, Window::ALL).collect();
    assert!(matches!(found[..], [Err(StoreError::Stopped)]));
}

#[test]
fn services_are_listed_beyond_what_a_summary_holds() {
    let replica = Replica::new(Options::default());
    let of_service = |id: u64| Span {
        stream: Arc::new(Stream {
            resource: vec![Attribute::new("service.name", &*format!("s{id}"))],
            ..Stream::default()
        }),
        ..span(1, id)
    };
    replica.write(&(1..=1_001).map(of_service).collect::<Vec<_>>());
    replica.flush();
    let found =
        reader(&replica.store, TENANT).values(&[Field::Service], &Filter::EVERY_RECORD, Window::ALL, 2_000);
    assert_eq!(found.unwrap().0.len(), 1_001);
}

#[test]
fn spans_expire_in_time_after_the_clock_was_set_back() {
    let mut replica = Replica::new(small());
    for (id, now_ms) in [(1, HOUR_MS), (2, 50_000 * HOUR_MS)] {
        replica.now_ms = now_ms;
        replica.write(&[span(id, 1)]);
    }
    replica.now_ms = 2 * HOUR_MS;
    replica.apply(&Command::SetBack);
    replica.write(&[span(3, 1)]);
    replica.settle();
    let replica = replica.reopen();
    let watermarks = [1, 2, 3].map(|hours| replica.store.watermark_for_age(None, hours * HOUR_MS));
    assert_eq!(watermarks, [None, Some(1), Some(4)]);
}

#[test]
fn spans_that_a_slow_clock_has_stamped_take_no_earlier_ones_with_them() {
    let mut replica = Replica::new(small());
    for (id, now_ms) in [(1, 50_000 * HOUR_MS), (2, HOUR_MS), (3, 50_030 * HOUR_MS)] {
        replica.now_ms = now_ms;
        replica.apply(&Command::SetBack);
        replica.write(&[span(id, 1)]);
    }
    replica.settle();
    assert_eq!(replica.store.watermark_for_age(None, 49_000 * HOUR_MS), None);
}

/// Returns the index of the watermark that the disk limit requires, if any. Panics if the limit requires other
/// commands.
fn watermark_for_bytes(store: &Store, max_disk_bytes: u64) -> Option<u64> {
    match &store.disk_usage(max_disk_bytes).relief.commands[..] {
        [] => None,
        [Command::Watermark { through_index, .. }] => Some(*through_index),
        other => panic!("{other:?}"),
    }
}

#[test]
fn watermarks_follow_age_and_disk_bytes() {
    let mut replica = Replica::new(small());
    for id in 1..=4 {
        replica.now_ms = id * 25 * HOUR_MS;
        replica.write(&[span(id as u128, 1)]);
    }
    replica.settle();
    let store = &replica.store;
    let stats = replica.store.stats();
    assert_eq!(stats.blocks, 4, "a block holds at most a day");
    assert_eq!(store.watermark_for_age(None, 25 * HOUR_MS), None);
    assert_eq!(store.watermark_for_age(Some(TENANT), 51 * HOUR_MS), Some(2));
    assert_eq!(store.watermark_for_age(Some("other"), 51 * HOUR_MS), None);
    assert_eq!(watermark_for_bytes(store, stats.disk_bytes), None);
    assert_eq!(watermark_for_bytes(store, stats.disk_bytes - 1), Some(1));
    replica.expire(2);
    assert_eq!(
        (
            watermark_for_bytes(store, stats.disk_bytes - 1),
            store.watermark_for_age(None, 51 * HOUR_MS)
        ),
        (None, None)
    );
    assert_eq!(
        (replica.find(&Filter::EVERY_RECORD), store.tenants()),
        (vec![4, 3], vec![TENANT.to_owned()])
    );
    replica.expire(watermark_for_bytes(store, 0).unwrap());
    replica.settle();
    assert_eq!((store.stats().blocks, store.tenants().len()), (0, 0));
}

/// Checks FUL-3.
#[test]
fn the_largest_tenant_pays_for_the_disk_limit() {
    let mut replica = Replica::new(small());
    for day in 1..=4 {
        replica.now_ms = day * 25 * HOUR_MS;
        let flood = Vec::from_iter((1..=200).map(|id| span(day as u128 * 1_000 + id, 1)));
        let mut parts = vec![part("flood", &flood)];
        // The quiet tenant writes only on the first day, so its records share the oldest block with those of the
        // flooding tenant.
        if day == 1 {
            parts.push(part(TENANT, &[span(1, 1)]));
        }
        replica.apply(&Command::Write(parts));
    }
    replica.settle();
    let max_bytes = replica.store.stats().disk_bytes * 2 / 3;
    let relief = replica.store.disk_usage(max_bytes).relief;
    assert!(relief.refused.is_empty());
    for command in &relief.commands {
        replica.apply(command);
    }
    replica.settle();
    assert!(replica.store.stats().disk_bytes <= max_bytes);
    assert_eq!(replica.find(&Filter::EVERY_RECORD), [1]);
    assert_eq!(replica.store.tenants().len(), 2);
    assert!(replica.store.next_cut_arrival_ms() > Some(25 * HOUR_MS));
}

#[test]
fn arrivals_are_taken_in_steps_with_a_bounded_lookback() {
    let replica = Replica::new(Options {
        row_group_records: 1,
        ..small()
    });
    replica.store.apply_blank(at(1));
    (2..=9).for_each(|id| _ = replica.write(&[span(1, id)]));
    replica.store.apply_blank(at(10));
    for _ in ["in the head", "flushed"] {
        assert_eq!(
            [(0, 0), (0, 3), (4, 2), (4, 100)].map(|(after, max)| replica.store.arrivals(after, max)),
            [2, 4, 6, 10]
        );
        let mut indexes = Vec::new();
        let mut visit = |_: &str, spans: &[(Arrival, Span)]| {
            indexes.extend(spans.iter().map(|(arrival, _)| arrival.index))
        };
        let spans = Spans {
            max_lookback_spans: 2,
            ..Spans::of(&replica.store)
        };
        spans
            .visit_arrivals(
                &Arrivals::new(8, 9, HOUR_MS),
                &|_| SpanProjection::Everything,
                &mut visit,
            )
            .unwrap();
        assert_eq!(indexes, [7, 8, 9]);
        replica.flush();
    }
}

#[test]
fn compaction_keeps_files_few_and_within_their_limit() {
    let replica = Replica::new(Options {
        row_group_records: 8,
        ..Options::default()
    });
    replica.store.set_max_block_bytes(4_000);
    for id in 1..=200 {
        replica.write(&[span(id.into(), id)]);
        replica.settle();
    }
    let sizes: Vec<u64> = replica
        .files("QRGN")
        .iter()
        .map(|path| path.metadata().unwrap().len())
        .collect();
    assert!(
        sizes.len() < 20 && sizes.iter().all(|bytes| *bytes <= 4_000),
        "{sizes:?}"
    );
    assert!(replica.files("QRFP").len() <= 8);
    assert_eq!(
        replica.find(&Filter::EVERY_RECORD),
        Vec::from_iter((1..=200).rev())
    );
}

#[test]
fn a_file_stays_until_its_last_reader_is_dropped() {
    let replica = Replica::new(small());
    replica.write(&[span(1, 1)]);
    replica.flush();
    let pinned = reader(&replica.store, TENANT);
    let snapshot = replica.store.snapshot().unwrap();
    replica.expire(1);
    replica.settle();
    assert_eq!(pinned.trace(TraceId(1), 9, usize::MAX).unwrap().0, [span(1, 1)]);
    drop(pinned);
    assert_eq!(replica.files("QRGN").len(), 1);
    drop(snapshot);
    assert_eq!(replica.files("QRGN").len(), 0);
}

#[test]
fn open_removes_orphans_and_finishes_an_erase() {
    let mut replica = Replica::new(small());
    replica.write(&[span(1, 1)]);
    replica.flush();
    let orphans = ["7.tmp", &"0".repeat(32)].map(|name| replica.dir.path().join(name));
    orphans
        .iter()
        .for_each(|path| std::fs::write(path, "left").unwrap());
    replica = replica.reopen();
    assert!(orphans.iter().all(|path| !path.exists()) && replica.trace(1).len() == 1);
    std::fs::remove_file(&replica.files("QRMF")[0]).unwrap();
    assert!(
        Store::open(&SPANS, replica.dir.path(), small())
            .err()
            .unwrap()
            .is_damage()
    );
    std::fs::write(replica.dir.path().join("ERASED"), "").unwrap();
    replica = replica.reopen();
    assert_eq!((replica.store.applied(), replica.files("QRGN").len()), (None, 0));
    let nested = replica.dir.path().join("x/y");
    drop(Store::open(&SPANS, &nested, small()).unwrap());
    for _ in ["present", "missing"] {
        Store::erase(&nested).unwrap();
        assert!(!nested.exists());
    }
}

#[test]
fn flushes_compactions_and_reads_run_beside_apply() {
    let replica = Replica::new(small());
    let plain = Replica::new(small());
    let is_done = AtomicBool::new(false);
    let is_running = || !is_done.load(Ordering::Relaxed);
    let mut counts = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::iter::repeat_with(|| replica.flush())
                .take_while(|()| is_running())
                .count()
        });
        scope.spawn(|| {
            std::iter::repeat_with(|| replica.store.compact(&|| false).unwrap())
                .take_while(|_| is_running())
                .count()
        });
        for id in 1..=150 {
            for replica in [&replica, &plain] {
                replica.apply(&Command::Write(vec![part(TENANT, &[span(1, id), span(2, id)])]));
                if id % 10 == 0 {
                    replica.delete(Filter::equal(Field::TraceId, &*TraceId(2).to_string()));
                }
            }
            let found = reader(&replica.store, TENANT).trace(TraceId(2), usize::MAX, usize::MAX);
            counts.push(found.map(|(spans, _)| spans.len() as u64).ok());
        }
        is_done.store(true, Ordering::Relaxed);
    });
    assert_eq!(counts, Vec::from_iter((1..=150).map(|id| Some(id % 10))));
    replica.flush();
    assert_eq!(
        replica.reopen().store.checksum().unwrap(),
        plain.store.checksum().unwrap()
    );
}

#[test]
fn large_resources_count_for_the_memory_of_a_trace_and_are_left_out_of_arrivals() {
    let replica = Replica::new(small());
    let large = |id: u64| {
        let text = format!("{id}{}", "x".repeat(10_000));
        let attributes = vec![Attribute::new("kept", 1), Attribute::new("large", &*text)];
        let stream = Arc::new(Stream {
            resource: attributes.clone(),
            ..Stream::default()
        });
        let events = vec![Event::default()];
        let attributes = attributes[..1].to_vec();
        Span {
            stream,
            events,
            attributes,
            ..span(1, id)
        }
    };
    replica.write(&Vec::from_iter((1..=20).map(large)));
    let (spans, omitted) = reader(&replica.store, TENANT)
        .trace(TraceId(1), 100, 60_000)
        .unwrap();
    assert_eq!((spans.len(), omitted), (5, 15));

    let mut visited = Vec::new();
    let mut visit =
        |_: &str, spans: &[(Arrival, Span)]| visited.extend(spans.iter().map(|(_, span)| span.clone()));
    Spans::of(&replica.store)
        .visit_arrivals(
            &Arrivals::new(0, u64::MAX, 0),
            &|_| SpanProjection::Attributes(&["kept"]),
            &mut visit,
        )
        .unwrap();
    let kept = [Attribute::new("kept", 1)];
    assert_eq!(visited.len(), 20);
    assert!(
        visited
            .iter()
            .all(|span| span.attributes == kept && span.stream.resource == kept && span.events.is_empty())
    );
}

#[test]
fn the_head_stays_packed_and_a_flush_with_little_memory_loses_nothing() {
    let replica = Replica::new(Options::default());
    let wordy = |id: u64| Span {
        attributes: vec![Attribute::new("text", &*format!("{id} ").repeat(500))],
        ..span(1, id)
    };
    let spans = Vec::from_iter((1..=40).map(wordy));
    spans.chunks(20).for_each(|spans| _ = replica.write(spans));
    let stats = replica.store.stats();
    let before = replica.store.checksum().unwrap();
    assert!(stats.head_bytes < stats.plain_head_bytes / 4, "{stats:?}");
    replica.store.set_sort_bytes(1);
    replica.flush();
    assert_eq!(
        (replica.trace(1), replica.store.checksum().unwrap()),
        (spans, before)
    );
}
