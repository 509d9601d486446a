//! Which writes a record group refuses at its disk limit (FUL-3).

use quorate_api::ApiError;
use quorate_cluster::groups::Replica;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_records::{Store, latest_time_of_part, tenant_of_part};
use quorate_runtime::off_worker;

use crate::fills::{Fill, MIN_BLOCKS};
use crate::node::Node;

/// The minimum age at which a record can be refused as too old. Younger records are accepted even if a flood of writes
/// has displaced everything older from the group.
const MIN_HISTORY_AGE_MS: i64 = 3_600_000;
/// A tenant counts as small if the largest tenant has at least this many times as many bytes. Old records of a small
/// tenant are still accepted, because its senders would drop them after a refusal.
const LARGEST_PER_SMALL_BYTE: u64 = 16;
/// The size above which a part is unpacked off the async worker, because unpacking it would delay other tasks.
const LONG_PART_BYTES: usize = 16 << 10;
const NANOS_PER_MILLI: u64 = 1_000_000;
/// How long a tenant that is refused is asked to wait. Only the next backup frees space.
const RETRY_AFTER_MS: u64 = 10_000;

/// Fails if a group that this node leads must refuse `part` because of its disk limit.
pub(crate) fn admit(node: &Node, replica: &Replica, store: &Store, part: &[u8]) -> Result<(), ApiError> {
    let Some(fill) = node.fills.get(replica.id()) else {
        return Ok(());
    };
    let signal = node.spec.signal;
    let disk_key = node.spec.disk_key;
    let records = node.records();
    let mut refused = fill.refused.iter();
    if let Some(tenant) = refused.find(|tenant| tenant_of_part(signal, part) == Some(tenant)) {
        node.metrics.disk_limit_refusals.inc();
        let what = format!(
            "{} is at its share of {disk_key}, and tenant {tenant} takes more of it than others; its {records} are refused \
             until older ones have moved to the archive. To take them sooner, raise that key on all nodes",
            replica.describe()
        );
        return Err(ApiError::new(ErrorCode::Overloaded, what).retry_after(RETRY_AFTER_MS));
    }
    let stats = store.stats();
    let has_room = has_room_for_history(&fill, stats.disk_bytes + stats.head_bytes + part.len() as u64);
    if has_room || mutant!("history_displaces_newer_records") || !is_history(node, store, &fill, part) {
        return Ok(());
    }
    let unflushed_bytes = store.head_bytes_of_sender(part) + part.len() as u64;
    if is_small_tenant(&fill, tenant_of_part(signal, part), unflushed_bytes) {
        return Ok(());
    }
    node.metrics.disk_limit_refusals.inc();
    let what = format!(
        "{} is at its share of {disk_key}, and these {records} are older than those that they would replace; raise that key \
         on all nodes, or copy less history",
        replica.describe()
    );
    Err(ApiError::new(ErrorCode::TooLarge, what))
}

/// Whether old records may fill a group up to `total_bytes`. The space of one block is reserved for current records.
fn has_room_for_history(fill: &Fill, total_bytes: u64) -> bool {
    total_bytes <= fill.max_bytes - fill.max_bytes / MIN_BLOCKS
}

/// Whether a tenant, including its `unflushed_bytes`, is far smaller than the group's largest tenant.
fn is_small_tenant(fill: &Fill, tenant: Option<&str>, unflushed_bytes: u64) -> bool {
    let flushed_bytes = tenant.and_then(|tenant| fill.bytes_by_tenant.get(tenant).copied());
    let own_bytes = flushed_bytes.unwrap_or_default() + unflushed_bytes;
    let largest_bytes = fill.bytes_by_tenant.values().copied().max().unwrap_or_default();
    own_bytes <= largest_bytes / LARGEST_PER_SMALL_BYTE
}

/// Whether all records of `part` are too old to displace the records that the disk limit would delete next (see
/// `is_too_old`).
fn is_history(node: &Node, store: &Store, fill: &Fill, part: &[u8]) -> bool {
    let Some(oldest_ms) = fill.next_cut_arrival_ms.or_else(|| store.next_cut_arrival_ms()) else {
        return false;
    };
    let now_ms = store.now_ms();
    let latest_ns = off_worker(part.len() > LONG_PART_BYTES, || {
        latest_time_of_part(node.spec.signal, part)
    });
    latest_ns.is_some_and(|latest_ns| is_too_old(latest_ns, oldest_ms, now_ms))
}

/// Whether a record with the timestamp `time_ns` is too old to displace the records that arrived at `arrival_ms`. A
/// record is too old if `time_ns` is before `arrival_ms`, and also more than `MIN_HISTORY_AGE_MS` before `now_ms`.
fn is_too_old(time_ns: u64, arrival_ms: i64, now_ms: i64) -> bool {
    let before_ms = arrival_ms.min(now_ms.saturating_sub(MIN_HISTORY_AGE_MS));
    (time_ns / NANOS_PER_MILLI).cast_signed() < before_ms
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    const NOW_MS: i64 = 10 * MIN_HISTORY_AGE_MS;

    fn fill() -> Fill {
        Fill {
            max_bytes: 8_000,
            refused: BTreeSet::new(),
            bytes_by_tenant: BTreeMap::from([("large".to_owned(), 1_600), ("small".to_owned(), 60)]),
            next_cut_arrival_ms: None,
        }
    }

    fn nanoseconds(time_ms: i64) -> u64 {
        time_ms.cast_unsigned() * NANOS_PER_MILLI
    }

    /// FUL-3
    #[test]
    fn history_may_fill_a_group_except_for_its_last_block() {
        assert!(has_room_for_history(&fill(), 7_000));
        assert!(!has_room_for_history(&fill(), 7_001));
    }

    /// FUL-3
    #[test]
    fn a_tenant_is_small_up_to_a_sixteenth_of_the_largest_one() {
        let is_small = |tenant, unflushed_bytes| is_small_tenant(&fill(), Some(tenant), unflushed_bytes);
        assert!(is_small("small", 40));
        assert!(!is_small("small", 41));
        assert!(is_small("new", 100));
        assert!(!is_small("new", 101));
        assert!(!is_small("large", 0));
    }

    #[test]
    fn no_tenant_is_small_before_the_first_flush() {
        let mut unflushed = fill();
        unflushed.bytes_by_tenant.clear();
        assert!(!is_small_tenant(&unflushed, Some("new"), 1));
    }

    /// FUL-3
    #[test]
    fn a_record_may_displace_only_those_that_arrived_by_its_time() {
        let arrival_ms = NOW_MS / 2;
        assert!(!is_too_old(nanoseconds(arrival_ms), arrival_ms, NOW_MS));
        assert!(is_too_old(nanoseconds(arrival_ms) - 1, arrival_ms, NOW_MS));
    }

    #[test]
    fn a_record_of_the_last_hour_may_displace_even_those_that_have_just_arrived() {
        let hour_ago_ns = nanoseconds(NOW_MS - MIN_HISTORY_AGE_MS);
        assert!(!is_too_old(hour_ago_ns, NOW_MS, NOW_MS));
        assert!(is_too_old(hour_ago_ns - 1, NOW_MS, NOW_MS));
    }
}
