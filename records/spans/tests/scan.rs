//! Tests scans and reads of many traces, at sizes that the model test doesn't reach.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_attribute::Window;
use quorate_records::{Options, StoreError};
use quorate_span::{Filter, Span, TraceId};
use quorate_span_store::Reader;

use crate::replica::{Replica, TENANT, reader, small, span};

#[test]
fn a_long_scan_counts_final_copies_once_and_forgets_those_behind_it() {
    let replica = Replica::new(Options {
        row_group_records: 500,
        ..Options::default()
    });
    let spans = |first: u64, duration_ns| {
        Vec::from_iter((first..first + 1_000).map(|id| Span {
            duration_ns,
            ..span(id.into(), id)
        }))
    };
    for first in (1..30_000).step_by(1_000) {
        replica.write(&spans(first, 1));
        replica.flush();
        replica.write(&spans(first + 250, 0));
    }
    let peak = Arc::new(AtomicU64::new(0));
    let mut durations = [0, 0];
    let noted = peak.clone();
    let of_tenant = || replica.store.reader(TENANT, Arc::new(|| false));
    let reader = Reader::new(of_tenant().reserving(move |bytes| {
        noted.fetch_max(bytes, Ordering::Relaxed);
        true
    }));
    let scanned = reader.scan(&Filter::EVERY_RECORD, Window::ALL, &[], &mut |batch| {
        batch
            .durations_ns
            .iter()
            .for_each(|duration_ns| durations[*duration_ns as usize] += 1);
        Ok(())
    });
    assert_eq!((scanned.is_ok(), durations), (true, [250, 30_000]));
    let peak = peak.load(Ordering::Relaxed);
    assert!((100_000..2_000_000).contains(&peak), "{peak}");
    let refused = Reader::new(of_tenant().reserving(|bytes| bytes < 100_000));
    let scanned = refused.scan(&Filter::EVERY_RECORD, Window::ALL, &[], &mut |_| Ok(()));
    assert!(matches!(scanned, Err(StoreError::Stopped)));
}

#[test]
fn few_traces_are_followed_through_history_and_many_only_around_their_time() {
    let replica = Replica::new(Options {
        row_group_records: 1,
        ..small()
    });
    for start_ns in [1, 1_000] {
        replica.write(&Vec::from_iter((1..=600).map(|trace| span(trace, start_ns))));
        replica.flush();
    }
    let first_start_ns = |traces: u128| {
        let ids = Vec::from_iter((1..=traces).map(TraceId));
        let around = Window {
            start_ns: 900,
            end_ns: 1_100,
        };
        let outlines = reader(&replica.store, TENANT).outlines(&ids, around, &[], false);
        outlines.unwrap().times[0].unwrap().start_ns
    };
    assert_eq!([20, 5_000].map(first_start_ns), [1, 1_000]);
}
