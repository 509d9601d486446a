//! How votes are persisted, so that elections finish on a slow disk too.
//!
//! openraft waits one election timeout for a vote, and then begins the next election. A replica whose sync takes longer
//! would be late in every election. So from the second consecutive election on, a replica stores a vote for a future
//! term instead of its real vote. It can then vote in all terms before the future term without a sync. After a crash it
//! starts in the stored term, and refuses to vote in an earlier one. So it never votes twice in a term, and preventing
//! that is the only purpose of a stored vote (RFT-2).
//!
//! The vote in the first election is stored unchanged, because a replica that restarts in a future term would unseat
//! its leader.

use quorate_fault::mutant;

use super::device::StoredVote;
use crate::position::ReplicaId;

/// The number of terms by which a stored future term is ahead of the vote.
const TERMS_AHEAD: u64 = 16;

/// What has to be written before a vote may take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Saving {
    /// The given vote has to be written and synced.
    Sync(StoredVote),
    /// The given vote is queued for the next sync. The stored vote is sufficient until then.
    Order(StoredVote),
    /// The stored vote is sufficient.
    Nothing,
}

/// Tracks the terms in which a replica may vote without a sync.
pub(super) struct Votes {
    replica: ReplicaId,
    /// The stored future term, or 0 if there is none.
    ahead: u64,
}

impl Votes {
    pub(super) fn of(replica: ReplicaId) -> Votes {
        Votes { replica, ahead: 0 }
    }

    /// Decides how to save `vote`, which follows `last`.
    pub(super) fn save(&mut self, last: Option<StoredVote>, vote: StoredVote) -> Saving {
        let is_covered = vote.term < self.ahead;
        if vote.committed {
            // A committed vote, which names an elected leader, ends the use of the future term. The leader's entries
            // will follow, and openraft takes a saved vote as proof that all earlier writes are synced. So the next
            // vote, which comes after those entries, must not skip its sync.
            self.ahead = 0;
            return if is_covered {
                Saving::Order(vote)
            } else {
                Saving::Sync(vote)
            };
        }
        if is_covered {
            return Saving::Nothing;
        }
        if last.is_none_or(|last| last.committed) {
            return Saving::Sync(vote);
        }
        self.ahead = vote.term.saturating_add(TERMS_AHEAD);
        if mutant!("term_ahead_not_stored") {
            return Saving::Sync(vote);
        }
        Saving::Sync(StoredVote {
            term: self.ahead,
            // The future vote names this replica instead of the candidate. Suppose that it named the candidate, and
            // that the candidate became leader and then learned of this vote for itself in a later term. That leader
            // would never step down, and would commit nothing more.
            voted_for: self.replica,
            committed: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn vote(term: u64, committed: bool) -> StoredVote {
        StoredVote {
            term,
            voted_for: 7,
            committed,
        }
    }

    #[test]
    fn only_elections_in_a_row_store_a_term_ahead() {
        let own = |term| StoredVote {
            voted_for: 1,
            ..vote(term, false)
        };
        let steps = [
            (vote(1, false), Saving::Sync(vote(1, false))),
            (vote(1, true), Saving::Sync(vote(1, true))),
            (vote(2, false), Saving::Sync(vote(2, false))),
            (vote(3, false), Saving::Sync(own(19))),
            (vote(18, false), Saving::Nothing),
            (vote(19, false), Saving::Sync(own(35))),
            (vote(19, true), Saving::Order(vote(19, true))),
            (vote(20, false), Saving::Sync(vote(20, false))),
        ];
        let mut votes = Votes::of(1);
        let mut last = None;
        for (vote, saving) in steps {
            assert_eq!(votes.save(last.replace(vote), vote), saving, "{vote:?}");
        }
    }

    proptest! {
        #[test]
        fn no_crash_leaves_less_than_the_last_vote(
            steps in prop::collection::vec((0..12u64, 0..3u64, any::<bool>()), 1..40),
        ) {
            let mut votes = Votes::of(1);
            let mut last = None;
            let mut term = 1;
            // The votes that may survive a crash: the last synced vote, and those that were queued after it.
            let mut may_survive = Vec::new();
            for (later, voted_for, committed) in steps {
                term += later;
                let vote = StoredVote { term, voted_for, committed };
                match votes.save(last.replace(vote), vote) {
                    Saving::Sync(stored) => may_survive = vec![stored],
                    Saving::Order(stored) => may_survive.push(stored),
                    Saving::Nothing => {}
                }
                prop_assert!(!may_survive.is_empty());
                for stored in &may_survive {
                    prop_assert!(*stored == vote || stored.term > vote.term, "{stored:?} for {vote:?}");
                }
            }
        }
    }
}
