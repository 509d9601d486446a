//! The *history* of a data directory: its incarnations, one for each start. This module also decides whether a reported
//! history continues the history that was reported before.

use quorate_raft_log::ReplicaId;
use serde::{Deserialize, Serialize};

/// The number of incarnations that are remembered while all peers know the latest incarnation.
const KEPT_INCARNATIONS: usize = 16;
/// The maximum number of incarnations that are remembered while a peer is away. When the peer returns, the list must
/// still contain the last incarnation that it knows.
const MAX_INCARNATIONS: usize = 4_096;

/// One run of a node in which it worked with other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Incarnation {
    /// The number of this start, counting from 1.
    count: u64,
    /// Tells apart starts with the same `count`, because a restored directory counts the same numbers again.
    id: u64,
    /// The time of the start by the node's clock, in ms since the Unix epoch.
    at_ms: i64,
    /// A counter that is incremented about once per second while the log grows. It reveals a rollback to a disk image
    /// that was taken while the node was running.
    ticks: u64,
}

/// The last starts of a data directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct History {
    /// The id of the directory's replica of the meta group, which identifies the directory. A node's next directory has
    /// a higher id.
    pub(super) directory: ReplicaId,
    /// The starts, the oldest first.
    incarnations: Vec<Incarnation>,
    /// Whether the operator has accepted that the directory was rolled back. The flag stays set until the directory's
    /// next start is counted.
    pub(super) accepts_rollback: bool,
}

/// How a directory's history compares with the history that was known of it before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// The directory has everything that was known of it.
    Current,
    /// The directory was rolled back to an earlier state, and hasn't worked with another node since.
    Behind,
    /// The directory was rolled back, and has continued from there.
    Forked,
}

impl History {
    /// The history of a directory that has never run.
    pub(super) fn of(directory: ReplicaId) -> History {
        History {
            directory,
            ..History::default()
        }
    }

    /// Appends an incarnation for a new start.
    pub(super) fn start(&mut self, id: u64, at_ms: i64) {
        let count = self.count().saturating_add(1);
        self.incarnations.push(Incarnation {
            count,
            id,
            at_ms,
            ticks: 0,
        });
        self.incarnations
            .drain(..self.incarnations.len().saturating_sub(MAX_INCARNATIONS));
        self.accepts_rollback = false;
    }

    /// Forgets old starts. Call this only when every peer has stored the latest start.
    pub(super) fn trim(&mut self) {
        self.incarnations
            .drain(..self.incarnations.len().saturating_sub(KEPT_INCARNATIONS));
    }

    /// Returns the number of the last start, or 0 if there was none.
    pub(super) fn count(&self) -> u64 {
        self.incarnations.last().map_or(0, |last| last.count)
    }

    /// The ids of the last starts.
    pub(super) fn last_ids(&self) -> impl Iterator<Item = u64> {
        self.incarnations
            .iter()
            .rev()
            .take(KEPT_INCARNATIONS)
            .map(|start| start.id)
    }

    /// Whether this history and `other` end with the same start.
    pub(super) fn is_same_start(&self, other: &History) -> bool {
        let last = |history: &History| history.incarnations.last().map(|last| last.id);
        last(self) == last(other)
    }

    /// Records that the log has grown.
    pub(super) fn tick(&mut self) {
        if let Some(last) = self.incarnations.last_mut() {
            last.ticks = last.ticks.saturating_add(1);
        }
    }

    /// Whether this history has forked from `other` and was abandoned. When two histories have forked, the abandoned
    /// one is the one whose last start is earlier.
    pub(super) fn is_lost_to(&self, other: &History) -> bool {
        let last = |history: &History| history.incarnations.last().map(|last| (last.at_ms, last.id));
        self.standing(other) == Standing::Forked && last(self) < last(other)
    }

    /// Compares this history with one that the same node has reported before.
    pub(super) fn standing(&self, known: &History) -> Standing {
        if self.reaches(known) {
            Standing::Current
        } else if known.reaches(self) {
            Standing::Behind
        } else {
            Standing::Forked
        }
    }

    /// Whether this history includes the last start of `other`. It is also assumed to include that start in two cases:
    /// the start is too old to be remembered here, or this history belongs to a later directory.
    fn reaches(&self, other: &History) -> bool {
        if self.directory != other.directory {
            return self.directory > other.directory;
        }
        let Some(end) = other.incarnations.last() else {
            return true;
        };
        match self.incarnations.iter().find(|start| start.count == end.count) {
            Some(same) => same.id == end.id && same.ticks >= end.ticks,
            None => self
                .incarnations
                .first()
                .is_some_and(|first| first.count > end.count),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Returns `history` after `steps`, in which `true` is a start and `false` a tick.
    fn after(mut history: History, steps: &[bool], first_id: u64) -> History {
        for (is_start, id) in steps.iter().zip(first_id..) {
            if *is_start {
                history.start(id, id.cast_signed());
            } else {
                history.tick();
            }
        }
        history
    }

    proptest! {
        #[test]
        fn a_directory_that_only_goes_on_is_current(steps in prop::collection::vec(any::<bool>(), 0..90), seen in 0usize..90) {
            let known = after(History::of(1), &steps[..seen.min(steps.len())], 0);
            let mut now = after(History::of(1), &steps, 0);
            now.trim();
            prop_assert_eq!(now.standing(&known), Standing::Current);
            prop_assert!(now.incarnations.len() <= KEPT_INCARNATIONS);
        }

        #[test]
        fn an_image_is_behind_until_it_starts_again(
            before in prop::collection::vec(any::<bool>(), 0..40),
            lost in prop::collection::vec(any::<bool>(), 1..90),
            since in prop::collection::vec(any::<bool>(), 0..90),
        ) {
            let image = after(after(History::of(1), &[true], 0), &before, 1);
            let known = after(image.clone(), &lost, 100);
            prop_assert_eq!(image.standing(&known), Standing::Behind);
            let went_on = after(after(image, &[true], 200), &since, 201);
            prop_assert_eq!(went_on.standing(&known), Standing::Forked);
            prop_assert!(known.is_lost_to(&went_on) && !went_on.is_lost_to(&known));
        }
    }

    #[test]
    fn a_new_directory_replaces_the_old_one_for_good() {
        let old = after(History::of(2), &[true, false], 0);
        let new = History::of(1_009);
        assert_eq!(new.standing(&old), Standing::Current);
        assert_eq!(old.standing(&new), Standing::Behind);
    }

    #[test]
    fn an_image_from_before_all_remembered_starts_is_behind() {
        let image = after(History::of(1), &[true], 0);
        let mut known = after(image.clone(), &[true; 2 * KEPT_INCARNATIONS], 1);
        known.trim();
        assert_eq!(image.standing(&known), Standing::Behind);
        assert_eq!(History::of(1).standing(&known), Standing::Behind);
    }
}
