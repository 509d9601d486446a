//! Decides which replica a node scrubs next. It does no I/O.

use quorate_raft_log::GroupId;

use crate::meta::{GroupInfo, Members, ReplicaInfo};

/// A replica that was never scrubbed waits until its node has run for this long, because a start has other work.
const FIRST_SCRUB_AFTER_MS: u64 = 60 * 60_000;

/// Why a replica is scrubbed, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// The repair of another replica needs an intact source.
    ForRepair,
    /// An operator has asked.
    Requested,
    /// Its time in the interval has come.
    Scheduled,
}

/// The time on a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    /// Since 1970.
    pub wall_ms: i64,
    /// Since the node started.
    pub uptime_ms: u64,
}

/// Why a replica has to be scrubbed now, if it has to.
pub(super) fn due(
    members: &Members,
    (group, info): (GroupId, &GroupInfo),
    held: ReplicaInfo,
    now: Now,
) -> Option<Due> {
    let (scrubs, interval_ms) = (&members.scrubs, members.settings.scrub_interval_ms);
    if scrubs.is_awaited(group, info, held.replica) {
        return Some(Due::ForRepair);
    }
    if scrubs.is_requested(group, held.replica) {
        return Some(Due::Requested);
    }
    let period = |ms| period(group, held.node, interval_ms, ms);
    let is_due = interval_ms > 0
        && match scrubs.pass(group, held.replica) {
            // An earlier period counts too, or a clock that was once ahead would end all scrubs.
            Some(last) => period(last.finished_ms) != period(now.wall_ms),
            None => now.uptime_ms >= interval_ms.min(FIRST_SCRUB_AFTER_MS),
        };
    is_due.then_some(Due::Scheduled)
}

/// The number of the interval that `ms` is in. The intervals of each replica begin at a time of their own.
fn period(group: GroupId, node: u64, interval_ms: u64, ms: i64) -> i128 {
    // Multiples of an irrational fraction of 2^64 are spread evenly, however many shards and nodes there are.
    let of_shard = u64::from(group).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let fraction = of_shard.wrapping_add(node.wrapping_mul(0x6a09_e667_f3bc_c908));
    let offset_ms = (u128::from(fraction) * u128::from(interval_ms)) >> 64;
    (i128::from(ms) + offset_ms.cast_signed()).div_euclid(interval_ms.into())
}
