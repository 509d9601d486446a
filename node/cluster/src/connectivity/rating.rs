//! Rates how well a node would lead a group, by its links and by the discovery and Kafka sources that it can read.

use std::time::Duration;

use quorate_fault::mutant;

use super::link::{LinkState, Observation, is_much_longer};
use super::table::Connectivity;

/// The margin for comparing the times of two observations of a node's links. Suppose that one link of a node began to
/// fail. A successful probe on another link proves that the node is still alive only if it was sent at least this long
/// afterwards. An earlier probe may have been answered just before a crash that broke the first link.
const SAME_MOMENT: Duration = Duration::from_millis(500);

/// The voters of a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Voters {
    /// The nodes of the voters in ascending order, including this node.
    pub nodes: Vec<u64>,
    /// The longest round trip across which the voters can elect a leader.
    pub max_round_trip: Duration,
}

/// The number of a node's incoming and outgoing links that are down, have no relay, and are that node's fault. Links
/// with voters count most, because a replica that can't reach its leader falls behind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CutLinks {
    with_voters: usize,
    with_any_nodes: usize,
}

/// The properties of a voter that decide how well it would lead.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rating {
    pub(super) cut_links: CutLinks,
    /// Whether the voter can exchange requests with a majority of the voters in both directions.
    pub(super) has_majority: bool,
    /// The voter's round trip to a majority, which is the time that a commit takes.
    pub(super) round_trip: Option<Duration>,
    /// Whether `round_trip` is too long for an election. An existing leader keeps working across such links.
    pub(super) is_too_far: bool,
    /// The total weight of the discovery and Kafka sources that the voter can't read, or `None` if the voter hasn't
    /// reported this weight lately.
    pub(super) failing_sources: Option<u32>,
}

/// Why one node is a worse leader than another. The most pressing reason is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Drawback {
    /// The node's heartbeats reach a majority, but larger messages don't, as with a wrong MTU.
    #[error("its links carry only small messages; check their MTU")]
    CannotCommit,
    /// Some nodes can't communicate with the node at all.
    #[error("it is cut off from nodes that the other one reaches")]
    CutOff,
    /// The node would not scrape or consume everything that belongs to its shards.
    #[error("it can't read discovery or Kafka sources that the other one can")]
    FailingSources,
    /// The node's commits take much longer.
    #[error("its links to the other replicas are much slower")]
    SlowLinks,
}

impl Drawback {
    /// Whether the drawback concerns links. Such a drawback may keep the followers from catching up, so the leader may
    /// have to step down without waiting for them.
    pub fn is_of_links(self) -> bool {
        self != Drawback::FailingSources
    }
}

impl Rating {
    /// Returns why this node is worse than `other`, if it is. `is_longer` compares their round trips.
    fn drawback_by(&self, other: &Rating, is_longer: fn(Duration, Duration) -> bool) -> Option<Drawback> {
        if self.cut_links != other.cut_links {
            return (self.cut_links > other.cut_links).then_some(Drawback::CutOff);
        }
        if other.is_too_far {
            return None;
        }
        if other.has_fewer_failing_sources_than(self) {
            return Some(Drawback::FailingSources);
        }
        // If this node has fewer failing sources, being slower is no drawback, as long as the node is near enough for
        // an election.
        if self.has_fewer_failing_sources_than(other) && !self.is_too_far {
            return None;
        }
        let is_slower = is_longer(self.round_trip?, other.round_trip?) && !mutant!("slow_leader_stays");
        is_slower.then_some(Drawback::SlowLinks)
    }

    pub(super) fn has_fewer_failing_sources_than(&self, other: &Rating) -> bool {
        self.failing_sources.is_some() && self.failing_sources < other.failing_sources
    }

    /// Returns why this node should hand its leadership over to `other`, if it should.
    pub(super) fn drawback(&self, other: &Rating) -> Option<Drawback> {
        self.drawback_by(other, is_much_longer)
    }

    /// Whether this node may take leadership from `other`. The limit on the round trip is stricter for taking
    /// leadership than for keeping it, so that leadership doesn't flap for a node near the threshold.
    pub(super) fn is_as_good_as(&self, other: &Rating) -> bool {
        let is_longer = |own: Duration, other: Duration| is_much_longer(2 * own, other.mul_f64(1.5));
        self.drawback_by(other, is_longer).is_none()
    }
}

impl Connectivity {
    /// Whether this node is to blame for a link that is down and has no relay.
    pub(crate) fn is_cut_off(&self, now: Duration) -> bool {
        self.cut_links(self.own, self.nodes(), now) > 0
    }

    /// Rates `node` as the leader of these voters.
    pub(super) fn rating(&self, node: u64, voters: &Voters, now: Duration) -> Rating {
        let is_usable = |from, to| self.observation(from, to, now).is_none_or(Observation::is_usable);
        let mut reached = voters.nodes.clone();
        if mutant!("all_nodes_count_as_voters") {
            reached = self.nodes().collect();
        }
        let followers_needed = reached.len() / 2;
        reached.retain(|other| *other != node && is_usable(node, *other) && is_usable(*other, node));
        let round_trips = reached
            .iter()
            .filter_map(|other| self.round_trip_between(node, *other, now));
        let mut round_trips: Vec<Duration> = round_trips.collect();
        round_trips.sort_unstable();
        let round_trip = round_trips.get(followers_needed.saturating_sub(1)).copied();
        Rating {
            cut_links: CutLinks {
                with_voters: self.cut_links(node, voters.nodes.iter().copied(), now),
                with_any_nodes: self.cut_links(node, self.nodes(), now),
            },
            has_majority: reached.len() >= followers_needed,
            round_trip,
            is_too_far: round_trip > Some(voters.max_round_trip),
            failing_sources: self.failing_sources(node, now),
        }
    }

    /// Returns the round trip between two nodes. On a direct link it is the lower of their two measurements, because
    /// lost packets may delay several probes of one node.
    fn round_trip_between(&self, from: u64, to: u64, now: Duration) -> Option<Duration> {
        let outgoing = self.observation(from, to, now);
        if let Some(relay) = outgoing.and_then(|seen| seen.relay) {
            return Some(self.round_trip_via(from, relay, to, now));
        }
        let both = outgoing.into_iter().chain(self.observation(to, from, now));
        both.filter_map(|seen| seen.round_trip).min()
    }

    /// Counts the unusable links between `node` and `others` for which `node` is to blame. A link counts only if the
    /// node at its other end has a working link with a third node, in the same direction (incoming or outgoing). So no
    /// node is blamed for its links to a dead or isolated node.
    fn cut_links(&self, node: u64, others: impl Iterator<Item = u64>, now: Duration) -> usize {
        let link = |from, to| self.observation(from, to, now);
        let mut count = 0;
        for other in others.filter(|other| *other != node && !mutant!("unreachable_leader_stays")) {
            let thirds = || self.nodes().filter(move |third| ![node, other].contains(third));
            let to_other = thirds().filter_map(|third| link(third, other));
            let from_other = thirds().filter_map(|third| link(other, third));
            count += usize::from(is_cut_alone(link(node, other), to_other));
            count += usize::from(is_cut_alone(link(other, node), from_other));
        }
        count
    }
}

/// Whether `link` is unusable, and one of the links in `others` has worked while `link` was failing. The times are
/// compared because nodes notice a crash or a restart at different moments, and that must not look like a cut link.
fn is_cut_alone<'a>(link: Option<&Observation>, mut others: impl Iterator<Item = &'a Observation>) -> bool {
    let Some(cut) = link.filter(|seen| !seen.is_usable()) else {
        return false;
    };
    others.any(|other| {
        other.state != LinkState::Down && other.probed > cut.since + SAME_MOMENT && other.since < cut.probed
    })
}
