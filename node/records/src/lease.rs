//! Prevents a node that doesn't know of added groups from writing and reading without those groups (TRC-7).
//!
//! A node relies on its copy of the placement for the duration [`LEASE`] after the meta group has confirmed the copy.
//! That period is the node's lease. Leases may still be running when groups are added, so the added groups take no
//! writes until all such leases have ended.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_api::settings::GROUP_SWITCH_MINUTES;
use quorate_cluster::{CurrentView, DocumentStore, Gate, View};
use quorate_fault::mutant;

use crate::placement::{OPEN_MINUTES, Placement};

const LEASE_MINUTES: u64 = 5;
const LEASE: Duration = Duration::from_secs(LEASE_MINUTES * 60);
/// The margin for the difference between two nodes' clocks, which is at most two minutes, and for the commit of a
/// switch.
const MARGIN_MINUTES: u64 = 5;
const _: () = assert!(LEASE_MINUTES + MARGIN_MINUTES + OPEN_MINUTES <= GROUP_SWITCH_MINUTES);

#[derive(Clone, Copy)]
struct Confirmed {
    at: Instant,
    /// The wall-clock time, which is needed because the monotonic clock stands still while a machine is suspended.
    wall_ms: Option<i64>,
}

#[derive(Default)]
pub(crate) struct Lease {
    confirmed: Mutex<Option<Confirmed>>,
    /// The number of groups that are known to take writes. It is remembered so that these groups keep taking writes
    /// even if the clock goes back.
    open_count: AtomicU32,
}

impl Lease {
    /// Whether the lease is still valid. If so, the node's view includes every switch whose groups may take writes now.
    pub(crate) fn holds(&self, gate: &Gate) -> bool {
        let Some(Confirmed { at, wall_ms }) = *self.confirmed.lock() else {
            return false;
        };
        let by_wall = wall_ms.zip(gate.stamp().ok());
        let by_wall = by_wall.map(|(then_ms, now_ms)| Duration::from_millis(now_ms.abs_diff(then_ms)));
        at.elapsed().max(by_wall.unwrap_or_default()) < LEASE || mutant!("placement_lease_never_ends")
    }

    /// Begins a new lease, as soon as the view has caught up with everything that the meta group has committed. This
    /// call has no timeout.
    pub(crate) async fn renew(
        &self,
        gate: &Gate,
        documents: &DocumentStore,
        view: &CurrentView,
    ) -> Result<(), ApiError> {
        let began = Confirmed {
            at: Instant::now(),
            wall_ms: gate.stamp().ok(),
        };
        let revision = documents.latest().await?.revision();
        view.until(|view: &View| view.documents.revision() >= revision)
            .await;
        *self.confirmed.lock() = Some(began);
        Ok(())
    }

    /// Returns the placement without the groups that take no writes yet.
    pub(crate) fn open(&self, placement: Placement, gate: &Gate) -> Result<Placement, ApiError> {
        let open_count = self.open_count.load(Ordering::Relaxed);
        if placement.count() <= open_count.max(placement.first_count())
            || mutant!("added_groups_open_at_once")
        {
            return Ok(placement);
        }
        let open = placement.open_at(gate.stamp()?, open_count);
        self.open_count.fetch_max(open.count(), Ordering::Relaxed);
        Ok(open)
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::ErrorCode;

    use super::*;
    use crate::testing::{MINUTE_MS, NOTE_GROUPS, distrusted_gate, gate_at};

    const NOW_MS: i64 = 1_000 * MINUTE_MS;
    const LEASE_MS: i64 = LEASE_MINUTES.cast_signed() * MINUTE_MS;
    /// When the groups that were added at `NOW_MS` begin to take writes.
    const OPEN_MS: i64 = NOW_MS + (GROUP_SWITCH_MINUTES - OPEN_MINUTES).cast_signed() * MINUTE_MS;

    /// Returns a lease that began when the wall clock read `NOW_MS`, and `age` ago by the monotonic clock.
    fn lease_of_age(age: Duration) -> Lease {
        let lease = Lease::default();
        *lease.confirmed.lock() = Some(Confirmed {
            at: Instant::now().checked_sub(age).unwrap(),
            wall_ms: Some(NOW_MS),
        });
        lease
    }

    fn grown_from_two_to_four() -> Placement {
        Placement::new(&NOTE_GROUPS, 2).grown(4, NOW_MS)
    }

    fn open_count(lease: &Lease, placement: Placement, gate: &Gate) -> Result<u32, ErrorCode> {
        let open = lease.open(placement, gate).map_err(|error| error.code)?;
        Ok(open.count())
    }

    #[test]
    fn a_node_has_no_lease_before_the_first_confirmation() {
        assert!(!Lease::default().holds(&gate_at(NOW_MS)));
    }

    /// TRC-7
    #[test]
    fn a_lease_ends_when_the_wall_clock_has_moved_by_its_length_in_either_direction() {
        let lease = lease_of_age(Duration::ZERO);
        for direction in [1, -1] {
            assert!(lease.holds(&gate_at(NOW_MS + direction * (LEASE_MS - 1))));
            assert!(!lease.holds(&gate_at(NOW_MS + direction * LEASE_MS)));
        }
    }

    /// TRC-7
    #[test]
    fn a_lease_ends_by_the_monotonic_clock_if_the_wall_clock_stands_still_or_is_distrusted() {
        for gate in [gate_at(NOW_MS), distrusted_gate()] {
            assert!(lease_of_age(LEASE / 2).holds(&gate));
            assert!(!lease_of_age(LEASE).holds(&gate));
        }
    }

    /// TRC-7
    #[test]
    fn added_groups_open_shortly_before_their_switch_and_stay_open_if_the_clock_goes_back() {
        let lease = Lease::default();
        let count_at = |now_ms| open_count(&lease, grown_from_two_to_four(), &gate_at(now_ms));
        assert_eq!(count_at(OPEN_MS - 1), Ok(2));
        assert_eq!(count_at(OPEN_MS), Ok(4));
        assert_eq!(count_at(NOW_MS), Ok(4));

        let grown_again = grown_from_two_to_four().grown(8, OPEN_MS);
        assert_eq!(open_count(&lease, grown_again, &gate_at(NOW_MS)), Ok(4));
    }

    #[test]
    fn a_distrusted_clock_fails_a_write_only_while_added_groups_are_not_known_to_be_open() {
        let lease = Lease::default();
        let gate = distrusted_gate();
        assert_eq!(open_count(&lease, Placement::new(&NOTE_GROUPS, 2), &gate), Ok(2));
        assert_eq!(
            open_count(&lease, grown_from_two_to_four(), &gate),
            Err(ErrorCode::ClockSkew)
        );

        assert_eq!(
            open_count(&lease, grown_from_two_to_four(), &gate_at(OPEN_MS)),
            Ok(4)
        );
        assert_eq!(open_count(&lease, grown_from_two_to_four(), &gate), Ok(4));
    }
}
