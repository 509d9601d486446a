//! Keeps a node that doesn't know of added groups from writing and reading without them (TRC-7).
//!
//! A node relies on its copy of the placement for [`LEASE`] after the meta group has confirmed it. That period is its
//! lease. Leases may still be running when groups are added, so those groups take no write until all such leases have
//! ended.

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
    /// The number of groups that are known to take writes. It is remembered so that they stay open even if the clock
    /// goes back.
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

    /// Begins a new lease, once the view has all that the meta group has committed. It may wait for ever.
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
