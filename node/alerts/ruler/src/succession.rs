//! Tracks which nodes have recently led the rules group, and so may still be sending notifications.

use std::collections::HashMap;

use tokio::time::Instant;

use crate::backend::Election;
use crate::group::LEASE;

/// The elections that one replica has seen.
///
/// A leader's *lease* is the time for which it may go on sending notifications without confirming its leadership. A
/// term has at most one leader, and a leader can't renew its lease once a later leader is elected. So a leader's lease
/// ends at most [`LEASE`] after the election that replaced it, however many elections follow.
pub(crate) struct Succession {
    last: Option<Election>,
    /// The time at which the last term with an unknown leader ended. Until this time, any node may have been the
    /// leader.
    unknown_until: Instant,
    /// When each known leader was last replaced.
    replaced: HashMap<u64, Instant>,
}

impl Succession {
    pub(crate) fn new() -> Succession {
        Succession {
            last: None,
            unknown_until: Instant::now(),
            replaced: HashMap::new(),
        }
    }

    /// Notes an election that has taken place.
    pub(crate) fn saw(&mut self, election: Election) {
        let now = Instant::now();
        match self.last {
            Some(last) if last.term >= election.term => return,
            Some(last) if last.term + 1 == election.term => _ = self.replaced.insert(last.node, now),
            _ => self.unknown_until = now,
        }
        self.replaced.retain(|_, at| now < *at + LEASE);
        self.last = Some(election);
    }

    /// Returns the time by which a node has ended all attempts that it began before the last election.
    pub(crate) fn lease_end(&self, node: u64) -> Instant {
        let replaced = self.replaced.get(&node).copied();
        replaced.map_or(self.unknown_until, |at| at.max(self.unknown_until)) + LEASE
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lease_runs_from_the_next_election_and_anybody_may_have_led_in_an_unseen_term() {
        let began = Instant::now();
        let mut succession = Succession::new();
        let mut ends_s = async |term, node| {
            tokio::time::advance(Duration::from_secs(1)).await;
            succession.saw(Election { term, node });
            [1, 2, 3].map(|node| (succession.lease_end(node) - LEASE - began).as_secs())
        };
        assert_eq!(ends_s(5, 2).await, [1, 1, 1]);
        assert_eq!(ends_s(6, 3).await, [1, 2, 1]);
        assert_eq!(ends_s(7, 1).await, [1, 2, 3]);
        assert_eq!(ends_s(7, 1).await, [1, 2, 3]);
        assert_eq!(ends_s(9, 1).await, [5, 5, 5]);
        assert_eq!(ends_s(8, 2).await, [5, 5, 5]);
    }
}
