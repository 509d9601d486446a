//! Finds the groups whose leader commits nothing, although a majority answers its heartbeats (FUL-2).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_raft_log::{GroupId, GroupStatus};
use tokio::time::Instant;

/// A group is stalled once entries have waited this long without any commit. Even a group with a slow disk commits more
/// often than this.
const STALLED_AFTER: Duration = Duration::from_secs(4);

/// How far a leader has come: its term, and the index of the last entry that it has committed.
type Progress = (u64, Option<u64>);

/// For each group that this node leads, the time since which entries have been waiting for a commit.
#[derive(Default)]
pub(super) struct Stalls {
    waiting: BTreeMap<GroupId, (Progress, Instant)>,
}

impl Stalls {
    /// Records the status of each group that this node leads with a quorum, and returns the groups that are stalled.
    pub(super) fn observe(&mut self, led: &[GroupStatus]) -> Vec<GroupId> {
        let before = std::mem::take(&mut self.waiting);
        let mut stalled = Vec::new();
        for status in led {
            let committed = status.committed.map(|position| position.index);
            if status.last_log <= committed {
                continue;
            }
            let progress = (status.term, committed);
            let since = match before.get(&status.group) {
                Some((earlier, since)) if *earlier == progress => *since,
                _ => Instant::now(),
            };
            self.waiting.insert(status.group, (progress, since));
            if since.elapsed() >= STALLED_AFTER {
                stalled.push(status.group);
            }
        }
        stalled
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft_log::{LogPosition, Role};

    use super::*;

    fn status(term: u64, committed: u64, last_log: u64) -> GroupStatus {
        GroupStatus {
            group: 1,
            replica: 1,
            role: Role::Leader,
            term,
            leader: Some(1),
            last_log: Some(last_log),
            committed: Some(LogPosition::new(1, committed)),
            applied: None,
            snapshot: None,
            purged: None,
            voters: Vec::new(),
            learners: Vec::new(),
            matched: BTreeMap::new(),
            fatal: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_entries_that_wait_without_any_commit_stall_a_group() {
        let mut stalls = Stalls::default();
        let steps = [
            ("idle", status(1, 5, 5), false),
            ("idle for long", status(1, 5, 5), false),
            ("the first entry after a rest", status(1, 5, 6), false),
            ("behind, but committing", status(1, 6, 90), false),
            ("more entries, and no commit", status(1, 6, 99), true),
            ("a new term", status(2, 6, 100), false),
            ("no commit in that term", status(2, 6, 100), true),
            ("a commit", status(2, 100, 101), false),
        ];
        for (step, status, is_stalled) in steps {
            assert_eq!(stalls.observe(&[status]) == [1], is_stalled, "{step}");
            tokio::time::advance(STALLED_AFTER).await;
        }
        // A group without a quorum isn't passed to `observe`, so its waiting time starts anew afterwards.
        assert!(stalls.observe(&[]).is_empty());
        assert!(stalls.observe(&[status(2, 100, 101)]).is_empty());
    }
}
