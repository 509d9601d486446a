//! Which writes a record group refuses at its disk limit (FUL-3).

use quorate_api::ApiError;
use quorate_cluster::groups::Replica;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_records::{Store, latest_time_of_part, tenant_of_part};
use quorate_runtime::off_worker;

use crate::fills::{Fill, MIN_BLOCKS};
use crate::node::Node;

/// Records younger than this are never refused for being too old, even if a flood of writes has displaced everything
/// older from the group.
const MIN_HISTORY_AGE_MS: i64 = 3_600_000;
/// A tenant counts as small if the largest tenant has at least this many times its bytes. A small tenant may still send
/// late records, because its senders would drop them after a refusal.
const LARGEST_PER_SMALL_BYTE: u64 = 16;
/// Unpacking a part above this size takes long enough to delay other tasks.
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
    // The space of one block is reserved for current records.
    let stats = store.stats();
    let has_room = stats.disk_bytes + stats.head_bytes + part.len() as u64
        <= fill.max_bytes - fill.max_bytes / MIN_BLOCKS;
    if has_room || mutant!("history_displaces_newer_records") || !is_history(node, store, &fill, part) {
        return Ok(());
    }
    if is_of_small_tenant(node, store, &fill, part) {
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

/// Whether the tenant of `part`, including that part, is far smaller than the group's largest tenant.
fn is_of_small_tenant(node: &Node, store: &Store, fill: &Fill, part: &[u8]) -> bool {
    let tenant = tenant_of_part(node.spec.signal, part);
    let flushed_bytes = tenant.and_then(|tenant| fill.bytes_by_tenant.get(tenant).copied());
    let own_bytes = flushed_bytes.unwrap_or_default() + store.head_bytes_of_sender(part) + part.len() as u64;
    let largest_bytes = fill.bytes_by_tenant.values().copied().max().unwrap_or_default();
    own_bytes <= largest_bytes / LARGEST_PER_SMALL_BYTE
}

/// Whether all records of `part` are older than the arrival time of the records that they would displace.
fn is_history(node: &Node, store: &Store, fill: &Fill, part: &[u8]) -> bool {
    let Some(oldest_ms) = fill.next_cut_arrival_ms.or_else(|| store.next_cut_arrival_ms()) else {
        return false;
    };
    let before_ms = oldest_ms.min(store.now_ms().saturating_sub(MIN_HISTORY_AGE_MS));
    let latest_ns = off_worker(part.len() > LONG_PART_BYTES, || {
        latest_time_of_part(node.spec.signal, part)
    });
    latest_ns.is_some_and(|latest_ns| (latest_ns / NANOS_PER_MILLI).cast_signed() < before_ms)
}
