//! Days that are over are rewritten without deleted and expired samples, and no more often than necessary.

use std::ops::{ControlFlow, Range};

use crate::support::{BASE_MS, Replica, labels};
use quorate_series::{MatchOp, Matcher};
use quorate_storage::{
    CompactedBlock, Compaction, Deletion, PartBuilder, Urgency, encode_deletion_entry,
    encode_retentions_entry, encode_write_entry,
};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const FIRST_DAY: i64 = BASE_MS / DAY_MS;
const START_MS: i64 = FIRST_DAY * DAY_MS;
/// Noon of the day after the four that have samples.
const NOW_MS: i64 = START_MS + 4 * DAY_MS + 12 * HOUR_MS;

/// Gives a series a sample for each of these hours.
fn write(replica: &mut Replica, tenant: &str, series: usize, hours: Range<i64>) {
    let mut part = PartBuilder::new(tenant, 1);
    let ordinal = part.series(labels(series).as_bytes());
    for hour in hours {
        part.sample(ordinal, START_MS + hour * HOUR_MS, hour as f64);
    }
    replica.append(encode_write_entry(NOW_MS, &[part.finish()]));
}

/// Returns a replica with four days of one block each. Tenant `a` has series 0 on all days, and series 1 on the second
/// day. Tenant `b` has one series from the second day on.
fn four_days() -> Replica {
    let mut replica = Replica::new();
    write(&mut replica, "a", 0, 0..96);
    write(&mut replica, "a", 1, 24..48);
    write(&mut replica, "b", 0, 24..96);
    replica.node.flush();
    replica
}

fn delete(replica: &mut Replica, series: usize, start_ms: i64, end_ms: i64) {
    let deletion = Deletion {
        tenant: "a".into(),
        matcher_sets: vec![vec![
            Matcher::new(MatchOp::Eq, "s", &format!("v{series}")).unwrap(),
        ]],
        start_ms,
        end_ms,
    };
    replica.append(encode_deletion_entry(NOW_MS, &deletion));
}

fn merge(replica: &Replica, day: i64) -> Option<CompactedBlock> {
    let mut pace = |_| ControlFlow::Continue(());
    replica
        .node
        .shard
        .compact(Compaction::Hidden(day), &mut pace)
        .unwrap()
}

/// Flushes, and compacts the days that are waiting for a rewrite. Returns the days that were rewritten, counted from
/// the first day.
fn round(replica: &Replica, urgency: Urgency) -> Vec<i64> {
    let node = &replica.node;
    node.flush();
    let content = node.shard.checksum().unwrap();
    let mut rewritten = Vec::new();
    for day in node.shard.rewrites(urgency).days {
        if let Some(merged) = merge(replica, day) {
            rewritten.extend((merged.inputs() > 0).then_some(day - FIRST_DAY));
            node.commit(node.shard.begin_swap(merged).unwrap().unwrap());
        }
    }
    assert_eq!(node.shard.checksum().unwrap(), content);
    assert_eq!(node.shard.rewrites(Urgency::Background).bytes, 0);
    assert_eq!(node.shard.stats().tombstones, 0);
    rewritten
}

#[test]
fn only_the_day_with_deleted_samples_is_rewritten() {
    let mut replica = four_days();
    delete(&mut replica, 1, i64::MIN, i64::MAX);
    assert!(replica.node.shard.rewrites(Urgency::Background).bytes > 0);
    assert_eq!(round(&replica, Urgency::Background), [1]);
    assert_eq!(replica.node.shard.stats().flushed_samples, 96 + 72);
    replica.crash();
    assert_eq!(replica.node.shard.stats().tombstones, 0, "they stay gone");
    assert_eq!(replica.node.shard.checksum().unwrap().samples, 96 + 72);
}

#[test]
fn a_deletion_between_two_samples_rewrites_nothing() {
    let mut replica = four_days();
    delete(&mut replica, 0, START_MS + 1, START_MS + HOUR_MS - 1);
    assert_eq!(round(&replica, Urgency::Background), [0; 0]);
    // The first round found no deleted sample in the day, but a later deletion must still cause a rewrite.
    delete(&mut replica, 0, START_MS + 1, START_MS + HOUR_MS);
    assert_eq!(round(&replica, Urgency::Background), [0]);
}

#[test]
fn a_merge_takes_effect_only_when_its_deletions_are_durable() {
    let mut replica = four_days();
    delete(&mut replica, 0, START_MS, START_MS);
    let merged = merge(&replica, FIRST_DAY).unwrap();
    assert!(merged.needs_flush());
    assert!(replica.node.shard.begin_swap(merged).unwrap().is_none());
    // Deletions that keep arriving don't block the compaction, and they apply to its result.
    let merged = merge(&replica, FIRST_DAY).unwrap();
    replica.node.flush();
    delete(&mut replica, 0, START_MS + HOUR_MS, START_MS + HOUR_MS);
    assert!(!merged.needs_flush());
    let pending = replica.node.shard.begin_swap(merged).unwrap().unwrap();
    replica.node.commit(pending);
    replica.crash();
    assert_eq!(replica.node.shard.stats().flushed_samples, 192 - 1);
    assert_eq!(replica.node.shard.checksum().unwrap().samples, 192 - 2);
}

#[test]
fn a_day_is_rewritten_once_when_a_tenant_s_watermark_has_passed_it() {
    let mut replica = four_days();
    let retentions = [("b".to_owned(), 2 * DAY_MS as u64)].into();
    replica.append(encode_retentions_entry(NOW_MS, &retentions));
    let pass =
        |replica: &mut Replica, hours| replica.append(encode_write_entry(NOW_MS + hours * HOUR_MS, &[]));
    // The tenant's watermark lies in the third day, and the first day has no samples of the tenant. So only the second
    // day is rewritten.
    pass(&mut replica, 2);
    assert_eq!(round(&replica, Urgency::Background), [1]);
    pass(&mut replica, 6);
    replica.node.flush();
    assert_eq!(replica.node.shard.rewrites(Urgency::Background).bytes, 0);
    replica.crash();
    assert_eq!(round(&replica, Urgency::Background), [0; 0]);
    assert_eq!(round(&replica, Urgency::Now), [2]);
    assert_eq!(replica.node.shard.stats().flushed_samples, 96 + 24 + 6 + 24);
    pass(&mut replica, 12);
    assert_eq!(round(&replica, Urgency::Background), [2]);
    assert_eq!(replica.node.shard.stats().flushed_samples, 96 + 24 + 24);
}
