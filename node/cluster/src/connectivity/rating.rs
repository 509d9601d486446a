//! How well a node would serve as a leader, by its links and its sources.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_fault::mutant;
use quorate_raft_log::MAX_ROUND_TRIP;

use super::link::{LinkState, Observation, is_much_longer};
use super::table::Connectivity;

/// A probe that succeeded this long after another one began to fail was not answered before the same crash.
const SAME_MOMENT: Duration = Duration::from_millis(500);

/// What speaks against a node as a leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rating {
    /// The broken links that it is to blame for, and that no relay replaces.
    pub(super) cut_links: usize,
    /// Whether it is to blame for links above [`MAX_ROUND_TRIP`], and has no majority without them. This only ranks
    /// nodes, like the state of a link. Whether one can be elected depends on the timeouts of each group.
    pub(super) is_too_far: bool,
    /// All broken links that it is to blame for.
    pub(super) broken_links: usize,
    /// `None` if it hasn't reported them.
    pub(super) failing_sources: Option<u32>,
    /// Its round trip to the nearest half of the other nodes.
    pub(super) round_trip: Option<Duration>,
    /// The nodes with which it can't exchange requests both ways.
    pub(super) cut_off_from: BTreeSet<u64>,
}

/// Why one node is a worse leader than another. The most pressing reason is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Drawback {
    /// Its heartbeats get to a majority, but nothing larger does, as with a wrong MTU.
    #[error("its links carry only small messages; check their MTU")]
    BlackHole,
    /// Some nodes can't work with it at all.
    #[error("it is cut off from nodes that the other one reaches")]
    CutOff,
    /// Its round trips are longer than the default timeouts support.
    #[error("it is too far from the other nodes")]
    TooFar,
    /// It would not scrape or consume all that belongs to its shards.
    #[error("it can't read discovery or Kafka sources that the other one can")]
    FailingSources,
    /// Some nodes work with it only through a relay or very slowly.
    #[error("it has more broken links")]
    BrokenLinks,
    /// Its commits take much longer.
    #[error("its links are much slower")]
    SlowLinks,
}

impl Rating {
    /// Why this node is worse than `other`, if it is. `is_longer` compares their round trips.
    fn drawback_by(&self, other: &Rating, is_longer: fn(Duration, Duration) -> bool) -> Option<Drawback> {
        let (own_sources, other_sources) =
            (self.failing_sources.zip(other.failing_sources)).unwrap_or_default();
        let counts = [
            (self.cut_links.cmp(&other.cut_links), Drawback::CutOff),
            (self.is_too_far.cmp(&other.is_too_far), Drawback::TooFar),
            (own_sources.cmp(&other_sources), Drawback::FailingSources),
            (self.broken_links.cmp(&other.broken_links), Drawback::BrokenLinks),
        ];
        if let Some((order, drawback)) = counts.into_iter().find(|(order, _)| order.is_ne()) {
            return order.is_gt().then_some(drawback);
        }
        let (own, others) = self.round_trip.zip(other.round_trip)?;
        (is_longer(own, others) && !mutant!("slow_leader_stays")).then_some(Drawback::SlowLinks)
    }

    /// Why this node should give its leadership to `other`.
    pub(super) fn drawback(&self, other: &Rating) -> Option<Drawback> {
        self.drawback_by(other, is_much_longer)
    }

    /// Whether this node may take leadership from `other`. That takes a shorter round trip than keeping it, so that a
    /// node near the threshold doesn't get it and give it up in turn.
    pub(super) fn is_as_good_as(&self, other: &Rating) -> bool {
        let is_longer = |own: Duration, other: Duration| is_much_longer(2 * own, other.mul_f64(1.5));
        self.drawback_by(other, is_longer).is_none()
    }
}

impl Connectivity {
    /// Whether this node is to blame for a link that is down, and that no relay replaces.
    pub(crate) fn is_cut_off(&self, nodes: &[u64], now: Duration) -> bool {
        self.rating(self.own, nodes, now).cut_links > 0
    }

    /// Rates `node` among all `nodes`.
    pub(super) fn rating(&self, node: u64, nodes: &[u64], now: Duration) -> Rating {
        let link = |from, to| self.observation(from, to, now);
        let mut rating = Rating {
            failing_sources: self.failing_sources(node, now),
            ..Rating::default()
        };
        let (mut round_trips, mut has_long_link) = (Vec::new(), false);
        for other in nodes.iter().copied().filter(|other| *other != node) {
            let (outgoing, incoming) = (link(node, other), link(other, node));
            let thirds = || nodes.iter().copied().filter(move |n| ![node, other].contains(n));
            // A broken link counts against this node only if the other end does with a third node what it can't do with
            // this one. So a dead or isolated node counts against nobody.
            let blamed = [
                outgoing
                    .filter(|_| self.is_outdone((node, other), thirds().map(|third| (third, other)), now)),
                incoming
                    .filter(|_| self.is_outdone((other, node), thirds().map(|third| (other, third)), now)),
            ];
            for seen in blamed.into_iter().flatten() {
                rating.broken_links += 1;
                rating.cut_links += usize::from(!seen.is_usable());
                has_long_link |= seen.state != LinkState::Down;
            }
            if !outgoing.into_iter().chain(incoming).all(Observation::is_usable) {
                rating.cut_off_from.insert(other);
            }
            round_trips.extend(self.round_trip_between(node, other, now));
        }
        round_trips.sort_unstable();
        rating.round_trip = round_trips.get(round_trips.len().saturating_sub(1) / 2).copied();
        rating.is_too_far = has_long_link && rating.round_trip > Some(MAX_ROUND_TRIP);
        if mutant!("unreachable_leader_stays") {
            (rating.cut_links, rating.broken_links) = (0, 0);
        }
        rating
    }

    /// The lower of what the two nodes measure, because lost packets may delay several probes of one of them.
    fn round_trip_between(&self, a: u64, b: u64, now: Duration) -> Option<Duration> {
        let measured = [(a, b), (b, a)].map(|(from, to)| self.observation(from, to, now)?.round_trip);
        measured.into_iter().flatten().min()
    }

    /// Whether a link is down, or too long for Raft.
    fn is_broken(&self, (from, to): (u64, u64), seen: &Observation, now: Duration) -> bool {
        let is_too_long = |round_trip: Option<Duration>| round_trip.is_some_and(|time| time > MAX_ROUND_TRIP);
        seen.state == LinkState::Down
            || (is_too_long(seen.round_trip) && is_too_long(self.round_trip_between(from, to, now)))
    }

    /// Whether a link is broken although one of `others` has worked at the same time. Nodes notice a crash or a restart
    /// at different moments, which must not look like a broken link.
    fn is_outdone(
        &self,
        link: (u64, u64),
        mut others: impl Iterator<Item = (u64, u64)>,
        now: Duration,
    ) -> bool {
        let observed = |(from, to)| self.observation(from, to, now);
        let Some(broken) = observed(link).filter(|seen| self.is_broken(link, seen, now)) else {
            return false;
        };
        let round_trip = |(from, to)| self.round_trip_between(from, to, now);
        let is_better = |other: (u64, u64), seen: &Observation| {
            if broken.state == LinkState::Down {
                return seen.probed > broken.since + SAME_MOMENT && seen.since < broken.probed;
            }
            // Links near the limit pass it in turn, and leadership would follow them.
            (round_trip(link).zip(round_trip(other))).is_some_and(|(own, other)| is_much_longer(own, other))
        };
        others.any(|other| {
            observed(other).is_some_and(|seen| !self.is_broken(other, seen, now) && is_better(other, seen))
        })
    }
}
