//! Which peers are down: those that haven't responded to node heartbeats for some time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::Instant;

use crate::net::Target;

/// The receiver of a node heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Peer {
    /// The node with this id.
    Node(u64),
    /// A replica whose node is unknown. It counts as a node of its own.
    Replica(Target),
}

/// How long a peer must be silent to count as down. Until then, each group keeps trying to reach it. The time is long
/// enough for failovers to finish first.
const DOWN_AFTER: Duration = Duration::from_secs(2);

/// Heartbeats to one peer that have failed in a row.
struct Failures<I> {
    first: I,
    last: I,
    /// The failures are forgotten at this time, unless there is another one by then.
    valid_until: I,
}

/// The peers whose last heartbeat has failed.
pub(super) struct FailingPeers<I>(BTreeMap<Peer, Failures<I>>);

impl<I: Instant> FailingPeers<I> {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Records that the heartbeat which was sent at `sent` got no response. The record expires after two leases. That
    /// is long enough to link it to the next failure, because the next heartbeat is sent within one `lease`.
    pub(super) fn note_failure(&mut self, peer: Peer, sent: I, lease: Duration) {
        let known = self.0.get(&peer).filter(|known| sent < known.valid_until);
        let failures = Failures {
            first: known.map_or(sent, |known| known.first),
            last: sent,
            valid_until: sent + 2 * lease,
        };
        self.0.insert(peer, failures);
    }

    pub(super) fn note_response(&mut self, peer: Peer) {
        self.0.remove(&peer);
    }

    pub(super) fn down(&mut self, now: I) -> BTreeSet<Peer> {
        self.0.retain(|_, failures| now < failures.valid_until);
        let down = self
            .0
            .iter()
            .filter(|(_, failures)| failures.first + DOWN_AFTER <= failures.last);
        down.map(|(peer, _)| *peer).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Moment = <crate::TokioRuntime as openraft::AsyncRuntime>::Instant;

    #[test]
    fn a_peer_is_down_only_while_its_heartbeats_keep_failing() {
        let start = Moment::now();
        let lease = Duration::from_millis(375);
        let at = |beat: u32| start + Duration::from_millis(250) * beat;
        let mut failing = FailingPeers::new();
        let mut is_down_after = |beats: std::ops::RangeInclusive<u32>, now| {
            beats.for_each(|beat| failing.note_failure(Peer::Node(2), at(beat), lease));
            failing.down(at(now)).contains(&Peer::Node(2))
        };
        assert!(!is_down_after(0..=7, 8));
        assert!(is_down_after(8..=8, 9));
        assert!(!is_down_after(9..=9, 12), "nobody has asked it lately");
        assert!(!is_down_after(12..=19, 20));
        assert!(is_down_after(20..=20, 20));
        failing.note_response(Peer::Node(2));
        assert!(failing.down(at(20)).is_empty());
    }
}
