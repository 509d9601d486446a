//! Followers that a majority doesn't need: *spares*.
//!
//! A message and its sync cost the same for one entry as for ten. So each entry is sent at once only to as many
//! followers as a majority needs, and the other followers get several entries together. No guarantee depends on this,
//! because Raft has to tolerate late messages anyway.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::beats::Beats;
use crate::position::ReplicaId;

/// The spares of a group that this node leads.
pub(crate) struct Spares<R: AsyncRuntime> {
    replicas: Mutex<Vec<ReplicaId>>,
    lag: Duration,
    /// The node's shared clock, which makes the pauses of all its groups end together.
    beats: Beats<R::Instant>,
    hurry: watch::Sender<()>,
}

impl<R: AsyncRuntime> Spares<R> {
    /// Creates the state for spares that get entries up to `lag` later. With a `lag` of zero, there are no spares.
    pub(crate) fn new(lag: Duration, beats: Beats<R::Instant>) -> Self {
        Self {
            replicas: Mutex::default(),
            lag,
            beats,
            hurry: watch::Sender::new(()),
        }
    }

    /// Chooses the spares. The followers are ordered by `rank`; the first ones make up the majority, and the rest are
    /// spares.
    ///
    /// As an exception, a follower doesn't become a spare if it has more entries than one of the followers in the
    /// majority, because the one in the majority must then be slow or dead. Learners are spares too. A joint
    /// configuration has no spares at all.
    pub(crate) fn choose(
        &self,
        voters: &[Vec<ReplicaId>],
        matched: &BTreeMap<ReplicaId, Option<u64>>,
        rank: impl Fn(ReplicaId) -> u64,
    ) {
        let mut spares = Vec::new();
        if let ([voters], false) = (voters, self.lag.is_zero()) {
            let mut followers: Vec<_> = matched.iter().filter(|(id, _)| voters.contains(id)).collect();
            followers.sort_by_key(|(id, _)| rank(**id));
            let (needed, rest) = followers.split_at_checked(voters.len() / 2).unwrap_or_default();
            let behind = rest
                .iter()
                .filter(|(_, own)| needed.iter().all(|(_, other)| own <= other));
            spares.extend(behind.map(|(id, _)| **id));
            spares.extend(matched.keys().filter(|id| !voters.contains(id)));
        }
        *self.replicas.lock() = spares;
    }

    /// Returns the time until which `follower` gets no further messages, or `None` if it isn't a spare or should get no
    /// pause.
    ///
    /// `idle` is how long the leader had to wait for the entries that it has just sent to this follower. If that is at
    /// least the lag, entries are so rare that a pause would collect nothing and only cost a wake-up.
    pub(super) fn pause_of(&self, follower: ReplicaId, idle: Duration) -> Option<R::Instant> {
        let pauses = idle < self.lag && self.replicas.lock().contains(&follower);
        pauses.then(|| self.beats.next(R::Instant::now(), self.lag))
    }

    /// Makes the leader send at once the entries for spares and the commit indexes that it is holding back.
    pub(crate) fn hurry(&self) {
        self.hurry.send_replace(());
    }

    pub(crate) fn hurries(&self) -> watch::Receiver<()> {
        self.hurry.subscribe()
    }

    /// Waits for a commit. If the commit takes long, the entries that are held back for spares are sent at once.
    pub(crate) async fn hurry_if_slow<T>(&self, commit: impl Future<Output = T> + Send) -> T {
        let mut commit = std::pin::pin!(commit);
        if !self.lag.is_zero() {
            match R::timeout(self.lag / 6, &mut commit).await {
                Ok(outcome) => return outcome,
                Err(_) if self.replicas.lock().is_empty() => {}
                Err(_) => self.hurry(),
            }
        }
        commit.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TokioRuntime;

    /// Returns the spares when replica 1 leads, and replicas 2, 3 and so on have the indexes `matched`.
    fn chosen(voters: &[&[u64]], matched: &[u64]) -> Vec<u64> {
        let spares = Spares::<TokioRuntime>::new(Duration::from_millis(60), Beats::new(Duration::ZERO));
        let voters: Vec<_> = voters.iter().map(|set| set.to_vec()).collect();
        let matched = (2..).zip(matched.iter().copied().map(Some)).collect();
        spares.choose(&voters, &matched, |id| id);
        (1..9)
            .filter(|id| spares.pause_of(*id, Duration::ZERO).is_some())
            .collect()
    }

    #[test]
    fn a_majority_is_left_without_the_spares() {
        assert_eq!(chosen(&[&[1, 2, 3]], &[7, 7]), [3]);
        assert_eq!(chosen(&[&[1, 2, 3, 4]], &[7, 7, 5]), [4]);
        assert_eq!(chosen(&[&[1, 2, 3, 4, 5]], &[7, 7, 5, 7]), [4, 5]);
        assert_eq!(chosen(&[&[1, 2]], &[5, 7]), [3], "3 is a learner");
        assert!(chosen(&[&[1, 2, 3]], &[6, 7]).is_empty(), "2 is behind");
        assert!(chosen(&[&[1, 2, 3], &[1, 3, 4]], &[7, 7, 7]).is_empty());
    }
}
