//! From format level 6 on, limits count active series, and ended series leave memory.

use std::ops::Range;

use crate::support::{BASE_MS, Replica, labels};
use quorate_series::{Labels, MatchOp, Matcher, SampleColumns};
use quorate_storage::{
    ACTIVITY_SPAN_MS, CF_SERIES, Churn, Deletion, Delta, DeltaSeries, Limits, PartBuilder, PartOutcome,
    RejectReason, SelectLimits, StorageError, encode_deletion_entry, encode_limits_entry, encode_write_entry,
    hidden_delta_labels, hidden_start_labels,
};

const DAY: i64 = 86_400_000;
const TENANT: &str = "acme";

fn limits(max_series_per_shard: u64) -> Limits {
    Limits {
        retention_ms: 400 * DAY as u64,
        max_series_per_shard,
        active_series: true,
        ..Limits::default()
    }
}

fn replica(max_series: u64) -> Replica {
    let mut replica = Replica::new();
    replica.append(encode_limits_entry(BASE_MS, &limits(max_series)));
    replica
}

fn send(replica: &mut Replica, now_ms: i64, fill: impl FnOnce(&mut PartBuilder)) -> PartOutcome {
    let mut part = PartBuilder::new(TENANT, 1);
    fill(&mut part);
    replica
        .append(encode_write_entry(now_ms, &[part.finish()]))
        .parts
        .remove(0)
}

fn write(replica: &mut Replica, now_ms: i64, series: Range<usize>, timestamp_ms: i64) -> PartOutcome {
    send(replica, now_ms, |part| {
        for series in series {
            let ordinal = part.series(labels(series).as_bytes());
            part.sample(ordinal, timestamp_ms, 1.0);
        }
    })
}

/// Lets the log's time pass, and flushes.
fn wait_until(replica: &mut Replica, now_ms: i64) {
    replica.append(encode_write_entry(now_ms, &[]));
    replica.node.flush();
}

fn matcher(value: &str) -> Vec<Matcher> {
    vec![Matcher::new(MatchOp::Re, "s", value).unwrap()]
}

fn delete(replica: &mut Replica, now_ms: i64, value: &str) {
    let deletion = Deletion {
        tenant: TENANT.to_owned(),
        matcher_sets: vec![matcher(value)],
        start_ms: i64::MIN,
        end_ms: i64::MAX,
    };
    replica.append(encode_deletion_entry(now_ms, &deletion));
}

fn read(replica: &Replica, value: &str) -> Vec<SampleColumns> {
    let selected = replica
        .node
        .shard
        .select(TENANT, &matcher(value), 0, i64::MAX, &SelectLimits::default());
    let samples = selected.unwrap().into_iter().map(|series| {
        let mut columns = SampleColumns::new();
        series.samples(&mut columns).unwrap();
        columns
    });
    samples.collect()
}

#[test]
fn series_that_are_replaced_daily_never_reach_the_limit_and_leave_memory() {
    let mut replica = replica(100);
    for day in 0..40 {
        let now_ms = BASE_MS + day as i64 * DAY;
        assert_eq!(
            write(&mut replica, now_ms, day * 100..day * 100 + 100, now_ms).stored,
            100
        );
        let refused = write(&mut replica, now_ms, 9_999..10_000, now_ms);
        assert_eq!(refused.rejections[0].reason, RejectReason::SeriesLimit);
        assert!(
            refused.rejections[0]
                .first
                .ends_with("maximum of 100 active series")
        );
        replica.node.flush();
    }
    replica.crash();
    let stats = replica.node.shard.stats();
    assert_eq!(
        (stats.series, stats.ended_series, stats.indexed_series),
        (100, 0, 3_900)
    );
    assert!(stats.index_blocks <= 5, "small blocks are merged: {stats:?}");
    assert_eq!(read(&replica, ".+").len(), 4_000);
    let limits = SelectLimits {
        max_series: 3_999,
        ..SelectLimits::default()
    };
    let refused = replica.node.shard.select(TENANT, &[], 0, i64::MAX, &limits);
    assert!(matches!(refused, Err(StorageError::TooMuch { max: 3_999, .. })));
    let churn = Churn::of(std::slice::from_ref(&replica.node.shard), TENANT, DAY, 3_600_000).unwrap();
    assert_eq!(churn.spans().map(|(_, span)| span.ended).sum::<u64>(), 100);
}

#[test]
fn history_in_fast_motion_leaves_memory_while_a_sender_that_catches_up_keeps_its_series() {
    let mut replica = replica(1_000_000);
    // This large request must not make the shard's later passes that end inactive series less frequent.
    write(&mut replica, BASE_MS, 200_000..260_000, BASE_MS - 30 * DAY);
    for day in 0..8 {
        write(
            &mut replica,
            BASE_MS,
            day * 10_000..(day + 1) * 10_000,
            BASE_MS - (20 - day as i64) * DAY,
        );
    }
    let stats = replica.node.shard.stats();
    assert!(stats.series <= 40_000 && stats.active_series == 0, "{stats:?}");
    // Each round writes the same 60,000 series, 10,000 at a time.
    let mut round = |at: i64| -> Vec<u64> {
        let parts = (10..16).map(|part| write(&mut replica, BASE_MS, part * 10_000..(part + 1) * 10_000, at));
        parts.flat_map(|outcome| outcome.new_ids).collect()
    };
    assert_eq!(round(BASE_MS - DAY), round(BASE_MS - DAY + ACTIVITY_SPAN_MS));
}

#[test]
fn an_inactive_series_needs_room_for_a_current_sample() {
    let mut replica = replica(3);
    let old = write(&mut replica, BASE_MS, 0..1, BASE_MS - DAY).new_ids[0];
    write(&mut replica, BASE_MS, 1..4, BASE_MS);
    let by_id = send(&mut replica, BASE_MS, |part| part.known(old, BASE_MS, 1.0));
    assert_eq!((by_id.stored, by_id.unknown_ids), (0, vec![old]));
    assert_eq!(write(&mut replica, BASE_MS, 0..1, BASE_MS).stored, 0);
    delete(&mut replica, BASE_MS, "v2");
    assert_eq!(
        write(&mut replica, BASE_MS, 0..1, BASE_MS).new_ids,
        [old],
        "a deletion gives room at once"
    );
    assert_eq!(replica.node.shard.tenant_series(TENANT).0, 3);
}

#[test]
fn deleted_and_expired_series_leave_the_index() {
    let mut replica = replica(1_000);
    write(&mut replica, BASE_MS, 0..20, BASE_MS);
    wait_until(&mut replica, BASE_MS + DAY);
    delete(&mut replica, BASE_MS + DAY, "v.");
    let values = |replica: &Replica| {
        replica
            .node
            .shard
            .label_values(TENANT, "s", &[], 0, i64::MAX)
            .unwrap()
            .len()
    };
    assert_eq!(values(&replica), 10);
    assert!(replica.node.shard.index_rewrite_due());
    replica.node.flush();
    assert!(!replica.node.shard.index_rewrite_due());
    assert_eq!(
        (values(&replica), replica.node.shard.stats().indexed_series),
        (10, 10)
    );
    wait_until(&mut replica, BASE_MS + 401 * DAY);
    assert_eq!(replica.node.shard.stats().index_blocks, 0);
    assert!(replica.disk.is_empty(&replica.node, CF_SERIES));
}

#[test]
fn a_sum_of_deltas_goes_on_after_its_series_has_ended() {
    let mut replica = replica(1_000);
    let add_two = |part: &mut PartBuilder, timestamp_ms: i64| {
        let series = part.series(labels(1).as_bytes());
        let hidden_series = part.series(hidden_delta_labels(labels(1).as_bytes()).as_bytes());
        part.delta(
            DeltaSeries::New([series, hidden_series]),
            timestamp_ms,
            Delta::Float(2.0),
        );
    };
    let mut add = |now_ms: i64, timestamp_ms: i64| {
        let outcome = send(&mut replica, now_ms, |part| add_two(part, timestamp_ms));
        wait_until(&mut replica, now_ms + DAY / 2);
        outcome.duplicates
    };
    add(BASE_MS, BASE_MS);
    add(BASE_MS + DAY, BASE_MS + DAY);
    assert_eq!(add(BASE_MS + 2 * DAY, BASE_MS), 1, "a resend adds nothing");
    add(BASE_MS + 3 * DAY, BASE_MS + 5);
    // The sum doesn't continue from history that is imported meanwhile.
    let now_ms = BASE_MS + 4 * DAY;
    write(&mut replica, now_ms, 1..2, BASE_MS - DAY);
    send(&mut replica, now_ms, |part| add_two(part, now_ms));
    let sums: Vec<(i64, f64)> = read(&replica, "v1")[0].iter().collect();
    assert_eq!(
        sums[1..],
        [
            (BASE_MS, 2.0),
            (BASE_MS + DAY, 4.0),
            (BASE_MS + DAY + 1, 6.0),
            (now_ms, 8.0)
        ]
    );
}

#[test]
fn start_timestamps_and_exemplars_outlast_the_end_of_series() {
    let mut replica = replica(1_000);
    for day in 0..2 {
        let now_ms = BASE_MS + day * DAY;
        send(&mut replica, now_ms, |part| {
            for series in 0..2 {
                let ordinal = part.series(labels(series).as_bytes());
                part.sample(ordinal, now_ms, 1.0);
                let hidden_series = part.series(hidden_start_labels(&labels(series)).as_bytes());
                part.sample(hidden_series, now_ms, (now_ms - 7) as f64);
            }
            part.exemplar(0, now_ms, 1.0, &Labels::from_pairs([("trace_id", "t")]).unwrap());
        });
        // Let time pass. The series with the exemplar doesn't end, but the hidden series with its start timestamps
        // does.
        replica.append(encode_write_entry(now_ms + DAY / 2, &[]));
        assert_eq!(read(&replica, "v0")[0].starts.last(), Some(&(now_ms - 7)));
        replica.node.flush();
    }
    let found = read(&replica, ".+");
    assert_eq!(found.len(), 2);
    assert!(
        found
            .iter()
            .all(|series| series.starts == [BASE_MS - 7, BASE_MS + DAY - 7])
    );
    assert_eq!(
        replica.node.shard.label_names(TENANT, &[], 0, i64::MAX).unwrap(),
        ["__name__", "s"]
    );
    let exemplars = replica
        .node
        .shard
        .exemplars(TENANT, &[matcher("v0")], 0, i64::MAX)
        .unwrap();
    assert_eq!(exemplars[0].exemplars.len(), 2);
}

#[test]
fn series_and_watermarks_of_an_earlier_level_are_taken_over() {
    let mut replica = Replica::new();
    let earlier = |retention_days: i64| Limits {
        retention_ms: (retention_days * DAY) as u64,
        active_series: false,
        ..limits(1_000)
    };
    replica.append(encode_limits_entry(BASE_MS, &earlier(10)));
    write(&mut replica, BASE_MS, 0..5, BASE_MS - 9 * DAY);
    write(&mut replica, BASE_MS, 3..8, BASE_MS);
    wait_until(&mut replica, BASE_MS + 2 * DAY);
    let now_ms = BASE_MS + 2 * DAY;
    replica.append(encode_limits_entry(now_ms, &earlier(400)));
    assert_eq!(write(&mut replica, now_ms, 9..10, BASE_MS - 50 * DAY).stored, 0);
    replica.append(encode_limits_entry(now_ms, &limits(1_000)));
    assert_eq!(write(&mut replica, now_ms, 9..10, BASE_MS - 50 * DAY).stored, 1);
    replica.node.flush();
    replica.crash();
    let lengths: Vec<usize> = read(&replica, ".+").iter().map(SampleColumns::len).collect();
    assert_eq!(lengths, [1; 6], "what had expired stays away");
    assert_eq!(replica.node.shard.stats().indexed_series, 5);
}

/// The values of a few series are read from their rows, and those of many from the postings.
#[test]
fn label_values_of_few_and_of_many_ended_series() {
    let mut replica = replica(10_000);
    write(&mut replica, BASE_MS, 0..10_000, BASE_MS);
    wait_until(&mut replica, BASE_MS + DAY);
    delete(&mut replica, BASE_MS + DAY, "v4711");
    assert_eq!(replica.node.shard.stats().series, 0);
    for (pattern, series) in [("v7", 7..8), ("v471.", 4_710..4_720), ("v4...", 4_000..5_000)] {
        let shard = &replica.node.shard;
        let values = shard.label_values(TENANT, "s", &[matcher(pattern)], 0, i64::MAX);
        let expected = series
            .filter(|series| *series != 4_711)
            .map(|series| format!("v{series}"));
        assert_eq!(values.unwrap(), Vec::from_iter(expected), "{pattern}");
    }
}
