//! Decides which replica a node scrubs next. It does no I/O.

use quorate_api::settings::SCRUB_INTERVAL;
use quorate_cluster::meta::{GroupInfo, Members, ReplicaInfo};
use quorate_raft_log::GroupId;

/// A replica that was never scrubbed waits until its node has run for this long, because a node has other work to do at
/// startup.
const FIRST_SCRUB_AFTER_MS: u64 = 60 * 60_000;

/// The reasons to scrub a replica, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// The repair of another replica needs an intact source.
    ForRepair,
    /// An operator has requested a scrub.
    Requested,
    /// The replica's turn in the scrub interval has come.
    Scheduled,
}

/// The time on a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    /// The Unix time in milliseconds.
    pub wall_ms: i64,
    /// The milliseconds since the node started.
    pub uptime_ms: u64,
}

/// Returns why a replica has to be scrubbed now, or `None` if it isn't due.
pub(super) fn due(
    members: &Members,
    (group, info): (GroupId, &GroupInfo),
    held: ReplicaInfo,
    now: Now,
) -> Option<Due> {
    let scrubs = &members.scrubs;
    let interval_ms = members.settings.get(&SCRUB_INTERVAL);
    if scrubs.is_awaited(group, info, held.replica) {
        return Some(Due::ForRepair);
    }
    if scrubs.is_requested(group, held.replica) {
        return Some(Due::Requested);
    }
    let period = |ms| period(group, held.node, interval_ms, ms);
    let is_due = interval_ms > 0
        && match scrubs.pass(group, held.replica) {
            // The replica is due whenever the current period differs from the period of its last scrub, even if the
            // current one is earlier. Otherwise a clock that was once ahead would stop all scrubs.
            Some(last) => period(last.finished_ms) != period(now.wall_ms),
            None => now.uptime_ms >= interval_ms.min(FIRST_SCRUB_AFTER_MS),
        };
    is_due.then_some(Due::Scheduled)
}

/// Returns the number of the *period* that contains the time `ms`. Periods are `interval_ms` long, and each replica's
/// periods begin at a different offset.
fn period(group: GroupId, node: u64, interval_ms: u64, ms: i64) -> i128 {
    // The constants are irrational fractions of 2^64. Their multiples spread the offsets evenly, however many shards
    // and nodes there are.
    let of_shard = u64::from(group).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let fraction = of_shard.wrapping_add(node.wrapping_mul(0x6a09_e667_f3bc_c908));
    let offset_ms = (u128::from(fraction) * u128::from(interval_ms)) >> 64;
    (i128::from(ms) + offset_ms.cast_signed()).div_euclid(interval_ms.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_cluster::meta::{Damage, ScrubPass};

    const HOUR_MS: i64 = 3_600_000;
    const HELD: ReplicaInfo = ReplicaInfo { replica: 1, node: 1 };

    fn due_at(members: &Members, group: GroupId, wall_ms: i64, uptime_ms: i64) -> Option<Due> {
        let info = GroupInfo::bootstrapped(vec![HELD, ReplicaInfo { replica: 2, node: 2 }], 1);
        let uptime_ms = uptime_ms.unsigned_abs();
        due(members, (group, &info), HELD, Now { wall_ms, uptime_ms })
    }

    fn finish(members: &mut Members, group: GroupId, finished_ms: i64) {
        let pass = ScrubPass {
            epoch: members.scrubs.epoch,
            finished_ms,
            bytes: 0,
        };
        members.scrubs.replicas.entry((group, 1)).or_default().pass = Some(pass);
    }

    #[test]
    fn a_node_that_restarts_daily_scrubs_each_shard_weekly_at_another_hour() {
        let mut members = Members::default();
        let mut scrubbed = Vec::new();
        for hour in 0..5 * 168 {
            for group in 1..=8 {
                if due_at(&members, group, hour * HOUR_MS, hour % 24 * HOUR_MS).is_some() {
                    finish(&mut members, group, hour * HOUR_MS);
                    scrubbed.push((hour, group));
                }
            }
        }
        let (first, later) = scrubbed.split_at(8);
        assert!(first.iter().all(|(hour, _)| *hour == 1), "{first:?}");
        assert!(
            later.len() >= 4 * 8 && later.windows(2).all(|two| two[1].0 - two[0].0 >= 10),
            "{later:?}"
        );
        assert!(
            later
                .windows(9)
                .all(|nine| nine[8] == (nine[0].0 + 168, nine[0].1)),
            "{later:?}"
        );
    }

    #[test]
    fn requests_and_repairs_need_no_interval() {
        let mut members = Members::default();
        finish(&mut members, 1, 1_000 * HOUR_MS);
        assert_eq!(
            due_at(&members, 1, 0, 0),
            Some(Due::Scheduled),
            "the clock was ahead"
        );
        members.settings.set(&SCRUB_INTERVAL, 0);
        assert_eq!(due_at(&members, 1, 0, HOUR_MS), None);
        members.scrubs.epoch = 2;
        members.scrubs.requested = 1;
        assert_eq!(due_at(&members, 1, 0, 0), Some(Due::Requested));
        members.scrubs.replicas.entry((1, 2)).or_default().damage = Some(Damage {
            epoch: 2,
            what: String::new(),
        });
        assert_eq!(due_at(&members, 1, 0, 0), Some(Due::ForRepair));
        finish(&mut members, 1, 0);
        assert_eq!(due_at(&members, 1, 0, 0), None);
    }
}
