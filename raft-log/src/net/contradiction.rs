//! Keeps a replica from following a leader whose log contradicts what the replica has committed (RFT-15).
//!
//! Raft rules this out, unless a disk has lost what it had synced. openraft assumes that logs match up to the committed
//! index, so it would append the rest of the leader's log to a different history.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use openraft::AsyncRuntime;
use openraft::raft::AppendEntriesRequest;
use quorate_fault::mutant;
use tokio::sync::watch;

use super::NetworkError;
use crate::log::LogView;
use crate::position::{GroupId, LogPosition, ReplicaId};
use crate::type_config::{TypeConfig, position};

/// Called once if a leader's log contradicts a replica's committed entries. The text describes the difference.
pub(crate) type OnContradiction = Arc<dyn Fn(GroupId, ReplicaId, &str) + Send + Sync>;

/// Compares what leaders send with what one replica has committed.
pub(crate) struct Contradictions {
    view: Arc<LogView>,
    /// The last applied position. After a crash, the state machine may know of more commits than the log.
    applied: watch::Receiver<Option<LogPosition>>,
    report: OnContradiction,
    found: AtomicBool,
}

impl Contradictions {
    pub(crate) fn new(
        view: Arc<LogView>,
        applied: watch::Receiver<Option<LogPosition>>,
        report: OnContradiction,
    ) -> Self {
        Self {
            view,
            applied,
            report,
            found: AtomicBool::new(false),
        }
    }

    /// Refuses entries or a heartbeat from a leader whose log contradicts this replica's committed entries.
    pub(crate) fn check_append<R: AsyncRuntime>(
        &self,
        request: &AppendEntriesRequest<TypeConfig<R>>,
    ) -> Result<(), NetworkError> {
        let entries = request.entries.iter().map(|entry| &entry.log_id);
        let named = entries.chain(&request.prev_log_id).chain(&request.leader_commit);
        self.check(request.vote.leader_id.term, named.map(position))
    }

    /// Refuses a leader of `term` if its log can't contain this replica's committed entries. `named` are positions that
    /// are known to be in the leader's log.
    ///
    /// After one leader has been refused, all later ones are refused too. That is because the next leader might send a
    /// snapshot, which names too few positions for this check.
    pub(super) fn check(
        &self,
        term: u64,
        named: impl IntoIterator<Item = LogPosition>,
    ) -> Result<(), NetworkError> {
        // Read the committed position before the vote, so that the vote's term is at least the term of the leader that
        // committed the entry. Leaders of older terms aren't checked, because they may legitimately lack that entry.
        let committed = self.view.committed().max(*self.applied.borrow());
        let is_current = self.view.vote().is_none_or(|vote| vote.term <= term);
        if let Some(committed) = committed.filter(|_| is_current)
            && let Some(other) = named.into_iter().find(|at| !fit_in_one_log(*at, committed))
            && !is_ignored()
            && !self.found.swap(true, Relaxed)
        {
            let what = format!(
                "it has committed entry {} in term {}, and the leader has entry {} of term {}",
                committed.index, committed.term, other.index, other.term
            );
            (self.report)(self.view.log.group, self.view.log.replica, &what);
        }
        if self.found.load(Relaxed) {
            let what = format!("{} has committed entries that its leader lacks", self.view.log);
            return Err(NetworkError::Refused(what));
        }
        Ok(())
    }
}

/// Whether both positions can be in the same log. Terms never decrease along a log, and an index has only one term.
fn fit_in_one_log(one: LogPosition, other: LogPosition) -> bool {
    one.term == other.term || one.term.cmp(&other.term) == one.index.cmp(&other.index)
}

/// Whether a planted bug switches the check off. `vote_not_fsynced` does so too, because the check would stop the nodes
/// before the forgotten vote could show as lost writes.
fn is_ignored() -> bool {
    [mutant!("contradiction_ignored"), mutant!("vote_not_fsynced")].contains(&true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_fit_if_their_terms_rise_with_their_indexes() {
        let fits = |term, index| fit_in_one_log(LogPosition::new(term, index), LogPosition::new(5, 30));
        assert!(fits(5, 30) && fits(5, 2) && fits(5, 99) && fits(4, 29) && fits(6, 31));
        assert!(!fits(6, 30) && !fits(4, 30) && !fits(6, 29) && !fits(4, 31));
    }
}
