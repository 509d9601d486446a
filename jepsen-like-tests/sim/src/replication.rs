//! Checks that every acknowledged entry is on a majority of the current voters (RFT-16).

use std::collections::BTreeMap;

use quorate_raft_log::{DeviceOp, LogPosition, RecoveredLog, ReplicaId};

/// How much of the log a replica has on its disk.
#[derive(Debug, Clone, Copy, Default)]
struct Extent {
    /// The newest entry of its log.
    last: Option<LogPosition>,
    /// The index up to which the replica's flushed data or a snapshot covers the entries, so that its log needn't have
    /// them.
    covered: Option<u64>,
}

impl Extent {
    /// Whether the replica has `entry`, which must be committed. By Raft's log matching, it does if its last entry has
    /// at least the same index and at least the same term.
    fn has(&self, entry: LogPosition) -> bool {
        let reaches = |last: LogPosition| last.index >= entry.index && last.term >= entry.term;
        self.covered >= Some(entry.index) || self.last.is_some_and(reaches)
    }
}

/// Tracks what each replica has on its disk, and which replicas vote. A replica whose disk was replaced still counts as
/// having its entries, because that loss is due to the injected fault and not to the group.
#[derive(Debug, Default)]
pub struct Replication {
    extents: BTreeMap<ReplicaId, Extent>,
    /// The voters of the newest applied membership, with its index.
    voters: Option<(u64, Vec<ReplicaId>)>,
    /// The newest acknowledged entry. A replica that has it also has all earlier entries.
    acknowledged: Option<LogPosition>,
}

impl Replication {
    /// Records that a replica has applied a membership. In a joint membership only the new voters count. The reason is
    /// that the leader leaves the joint membership as soon as it is committed, and from then on no longer needs the old
    /// voters.
    pub fn membership(&mut self, index: u64, mut voter_sets: Vec<Vec<ReplicaId>>) {
        if self.voters.as_ref().is_none_or(|(known, _)| *known < index) {
            self.voters = voter_sets.pop().map(|voters| (index, voters));
        }
    }

    /// Records that a client has got the acknowledgement of `entry`.
    pub fn acknowledged(&mut self, entry: LogPosition) {
        if self.acknowledged.is_none_or(|known| known.index < entry.index) {
            self.acknowledged = Some(entry);
        }
    }

    /// Records a change of a replica's log.
    pub fn writing(&mut self, op: &DeviceOp) {
        match op {
            DeviceOp::Append(log, records) => {
                let extent = self.extents.entry(log.replica).or_default();
                extent.last = records.last().map(|record| record.position).or(extent.last);
            }
            DeviceOp::Truncate(log, from) => {
                let extent = self.extents.entry(log.replica).or_default();
                // After a truncation, the term of the new last entry is unknown until the next append. Keep the old
                // term, which is at least as high.
                let cut = |last: LogPosition| {
                    let index = last.index.min(from.checked_sub(1)?);
                    Some(LogPosition { index, ..last })
                };
                extent.last = extent.last.and_then(cut);
            }
            _ => {}
        }
    }

    /// Records that a replica has durably installed a snapshot up to `index`.
    pub fn installed(&mut self, replica: ReplicaId, index: u64) {
        let extent = self.extents.entry(replica).or_default();
        extent.covered = extent.covered.max(Some(index));
    }

    /// Records that a replica has started with `log`, and with flushed data up to `durable`.
    pub fn recovered(&mut self, replica: ReplicaId, log: &RecoveredLog, durable: Option<u64>) {
        let extent = Extent {
            last: log.last,
            covered: durable,
        };
        self.extents.insert(replica, extent);
    }

    /// Records that a replica is about to be erased.
    pub fn erasing(&mut self, replica: ReplicaId) {
        self.extents.remove(&replica);
    }

    /// Returns an error message if too few voters have the newest acknowledged entry.
    pub fn shortfall(&self) -> Option<String> {
        let entry = self.acknowledged?;
        let (_, voters) = self.voters.as_ref()?;
        let has_it = |voter: &&ReplicaId| self.extents.get(*voter).is_some_and(|extent| extent.has(entry));
        let holders: Vec<&ReplicaId> = voters.iter().filter(has_it).collect();
        (holders.len() * 2 <= voters.len()).then(|| {
            format!("{entry} was acknowledged, but of the voters {voters:?} only {holders:?} have it")
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft_log::LogKey;

    use super::*;

    const ENTRY: LogPosition = LogPosition { term: 2, index: 10 };

    fn ending_at(term: u64, index: u64) -> RecoveredLog {
        RecoveredLog {
            last: Some(LogPosition { term, index }),
            ..RecoveredLog::default()
        }
    }

    /// Returns a state in which replicas 1 and 2 of three have the acknowledged entry.
    fn acknowledged() -> Replication {
        let mut replication = Replication::default();
        replication.membership(0, vec![vec![1, 2, 3]]);
        for (replica, index) in [(1, 10), (2, 11), (3, 9)] {
            replication.recovered(replica, &ending_at(2, index), None);
        }
        replication.acknowledged(ENTRY);
        assert_eq!(replication.shortfall(), None);
        replication
    }

    #[test]
    fn a_copy_that_is_lost_cut_off_or_erased_is_missed() {
        let log = LogKey { group: 1, replica: 2 };
        let losses: [&dyn Fn(&mut Replication); 4] = [
            &|replication| replication.recovered(2, &ending_at(2, 9), Some(9)),
            &|replication| replication.recovered(2, &ending_at(1, 12), None),
            &|replication| replication.writing(&DeviceOp::Truncate(log, 10)),
            &|replication| replication.erasing(2),
        ];
        for lose in losses {
            let mut replication = acknowledged();
            lose(&mut replication);
            assert!(replication.shortfall().is_some());
            replication.installed(3, 10);
            assert_eq!(replication.shortfall(), None);
        }
    }

    #[test]
    fn new_voters_must_have_what_the_old_ones_acknowledged() {
        let mut replication = acknowledged();
        replication.membership(11, vec![vec![1, 2, 3], vec![2, 3, 4]]);
        replication.membership(0, vec![vec![1, 2, 3]]);
        assert!(replication.shortfall().is_some());
        replication.recovered(4, &ending_at(2, 11), None);
        replication.erasing(1);
        assert_eq!(replication.shortfall(), None);
    }
}
