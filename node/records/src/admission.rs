//! Manages the permit under which a replica is read.
//!
//! A search for the newest records usually ends before it reaches the archive, so only the running read can find out
//! whether it needs the archive. If it does, it exchanges its permit for one of the archive's queue. That way, an
//! object store that hangs blocks no reads of recent records.

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use quorate_records::Need;
use quorate_runtime::{FairQueue, Permit};

#[derive(Default)]
struct State {
    permit: Option<Permit>,
    /// The archive's queue, and the tenant for which to acquire a permit from it. `None` once the read may access the
    /// archive.
    gate: Option<(FairQueue, String)>,
    has_read_archive: bool,
    refused: Option<Need>,
}

pub(crate) struct Admission(Mutex<State>);

impl Admission {
    /// Returns the admission of a read that holds a permit for local records.
    pub(crate) fn local(permit: Permit, archive_reads: &FairQueue, tenant: &str) -> Admission {
        Admission(Mutex::new(State {
            permit: Some(permit),
            gate: Some((archive_reads.clone(), tenant.to_owned())),
            ..State::default()
        }))
    }

    /// Returns the admission of a read that holds a permit for the archive, or of a rule's read, which needs no permit.
    pub(crate) fn unrestricted(permit: Option<Permit>) -> Admission {
        Admission(Mutex::new(State {
            permit,
            ..State::default()
        }))
    }

    /// Whether the read may continue into the archive. This never waits for a permit, because the read holds a thread,
    /// memory and its current permit.
    ///
    /// If the archive is optional for the read, and the read has no permit for the archive yet, it is refused. It then
    /// finishes with the local records, so that there is a response even if the object store hangs.
    pub(crate) fn admit(&self, need: Need) -> bool {
        let mut state = self.0.lock();
        if let Some((queue, tenant)) = &state.gate {
            let free = (need == Need::Required).then(|| queue.acquire(tenant, None).now_or_never());
            let Some(Ok(permit)) = free.flatten() else {
                state.refused = Some(need);
                return false;
            };
            state.permit = Some(permit);
            state.gate = None;
        }
        state.has_read_archive = true;
        true
    }

    pub(crate) fn has_read_archive(&self) -> bool {
        self.0.lock().has_read_archive
    }

    /// Frees the permit.
    pub(crate) fn end(&self) {
        self.0.lock().permit = None;
    }

    /// Returns the need that `admit` refused, if any. The read then has to run again with a permit for the archive.
    pub(crate) fn refused(&self) -> Option<Need> {
        self.0.lock().refused
    }
}

#[cfg(test)]
mod tests {
    use quorate_runtime::{Bound, QueueOptions};

    use super::*;

    fn queue_of_one(name: &'static str) -> FairQueue {
        FairQueue::new(QueueOptions {
            max_running: Bound::fixed(1),
            ..QueueOptions::new(name, name)
        })
    }

    fn free_permit(queue: &FairQueue) -> Option<Permit> {
        queue.acquire("t", None).now_or_never()?.ok()
    }

    #[test]
    fn a_read_of_the_archive_holds_no_permit_for_local_records() {
        let local = queue_of_one("local");
        let archive = queue_of_one("archive");
        let begin = || Admission::local(free_permit(&local).unwrap(), &archive, "t");
        let optional = begin();
        assert!(!optional.admit(Need::Wanted) && free_permit(&local).is_none());
        assert_eq!(optional.refused(), Some(Need::Wanted));
        optional.end();

        let hanging = begin();
        assert!(hanging.admit(Need::Required) && hanging.admit(Need::Wanted) && hanging.has_read_archive());
        let next = begin();
        assert!(!next.admit(Need::Required) && !next.has_read_archive());
        assert_eq!((hanging.refused(), next.refused()), (None, Some(Need::Required)));
        hanging.end();
        assert!(free_permit(&archive).is_some());
    }

    #[test]
    fn an_unrestricted_read_enters_the_archive_and_keeps_its_permit_until_it_ends() {
        let archive = queue_of_one("archive");
        let admission = Admission::unrestricted(free_permit(&archive));
        assert!(!admission.has_read_archive());
        assert!(admission.admit(Need::Wanted));
        assert!(admission.has_read_archive());
        assert!(free_permit(&archive).is_none());
        admission.end();
        assert!(free_permit(&archive).is_some());
    }

    #[test]
    fn the_read_of_a_rule_enters_the_archive_without_a_permit() {
        let admission = Admission::unrestricted(None);
        assert!(admission.admit(Need::Required));
        assert_eq!(admission.refused(), None);
    }
}
