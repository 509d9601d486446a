//! The links of this node, and those that its peers have reported.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_fault::mutant;
use quorate_proto::internal::ConnectivityReport;

use super::link::{Link, LinkState, Observation, Reach, is_much_longer};
use super::report::{Report, encode_link, micros};

/// How long a peer's report is valid. It must be longer than three seconds, because while one node doesn't answer, the
/// peer probes the others only that often.
const REPORT_VALID_FOR: Duration = Duration::from_secs(6);

/// How long a measurement of this node's own CPU delay is valid.
const CPU_DELAY_VALID_FOR: Duration = Duration::from_secs(4);

/// A link from one node to another, as the connecting node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkStatus {
    /// The node that connects.
    pub from: u64,
    /// The node that `from` connects to.
    pub to: u64,
    /// How the link works.
    pub state: LinkState,
    /// The link's round trip. `None` while the link is down, and for its first seconds.
    pub round_trip: Option<Duration>,
    /// For how long `state` and `refuses_connections` have been as they are.
    pub age: Duration,
    /// The node through which `from` reaches `to` while the link is down.
    pub relay: Option<u64>,
    /// The round trip through the relay. A leg that isn't measured yet counts as zero.
    pub relayed_round_trip: Option<Duration>,
    /// Whether new connections fail while the link works.
    pub refuses_connections: bool,
}

/// What one node knows of the links between all nodes. The methods take `now` from any monotonic clock whose zero is
/// far in the past.
#[derive(Debug)]
pub struct Connectivity {
    pub(super) own: u64,
    links: BTreeMap<u64, Link>,
    reports: BTreeMap<u64, Report>,
    /// For each kind of source, such as discovery or Kafka, the total weight of the sources that this node can't read.
    failing_sources: BTreeMap<&'static str, u32>,
    /// The latest measurements of this node's *CPU delay*, which is the round trip of a request to itself. They are
    /// keyed by the time at which they ended.
    cpu_delays: BTreeMap<Duration, Duration>,
}

impl Connectivity {
    /// Creates the table of node `own`, which knows of no link yet.
    pub fn new(own: u64) -> Connectivity {
        Connectivity {
            own,
            links: BTreeMap::new(),
            reports: BTreeMap::new(),
            failing_sources: BTreeMap::new(),
            cpu_delays: BTreeMap::new(),
        }
    }

    fn link(&mut self, node: u64, now: Duration) -> &mut Link {
        self.links.entry(node).or_insert_with(|| Link::new(now))
    }

    /// Returns this node and all nodes to which it has a link.
    pub(super) fn nodes(&self) -> impl Iterator<Item = u64> {
        self.links.keys().copied().chain([self.own])
    }

    /// Records that `node` has responded on an open connection to a probe that was sent at `began`.
    pub fn responded(&mut self, node: u64, began: Duration, now: Duration) {
        let of_peer = self.report_of(node, now).and_then(|report| report.cpu_delay);
        let cpu_delay = self.cpu_delay(now) + of_peer.unwrap_or_default();
        self.link(node, began).responded(began, cpu_delay, now);
    }

    /// Records that a probe of `node` has had no response for [`SUSPECT_AFTER`](super::SUSPECT_AFTER).
    pub fn note_overdue_probe(&mut self, node: u64, now: Duration) {
        if let Some(link) = self.links.get_mut(&node) {
            link.note_overdue_probe(now);
        }
    }

    /// Whether the link to `node` flaps: it counts as up, although its probes keep being overdue.
    pub(super) fn flaps(&self, node: u64, now: Duration) -> bool {
        self.links.get(&node).is_some_and(|link| link.flaps(now))
    }

    /// Records that this node has responded to its own probe. No network is involved, so the probe's time measures the
    /// node's CPU delay.
    pub fn responded_to_itself(&mut self, began: Duration, now: Duration) {
        self.cpu_delays = self
            .cpu_delays
            .split_off(&now.saturating_sub(CPU_DELAY_VALID_FOR));
        self.cpu_delays.insert(now, now.saturating_sub(began));
    }

    /// Returns the longest time by which this node's busy CPUs have recently delayed a probe.
    fn cpu_delay(&self, now: Duration) -> Duration {
        let valid = self.cpu_delays.range(now.saturating_sub(CPU_DELAY_VALID_FOR)..);
        let longest = valid.map(|(_, delay)| *delay).max();
        longest
            .filter(|_| !mutant!("busy_cpu_counts_as_slow_link"))
            .unwrap_or_default()
    }

    /// Records the outcome of a check of the direct link to `node`. Only a check can mark a link as down.
    pub fn checked(&mut self, node: u64, reach: Reach, began: Duration, now: Duration) {
        let relayed = self
            .relay(node)
            .map(|relay| self.round_trip_via(self.own, relay, node, now));
        self.link(node, began).checked(reach, relayed, began, now);
    }

    /// Notes that this node sends `node` a request.
    pub fn note_traffic(&self, node: u64) {
        if let Some(link) = self.links.get(&node) {
            link.note_traffic();
        }
    }

    /// Records traffic on all links because this node's Raft log has grown. Entries go over streams that stay open, so
    /// `note_traffic` doesn't see them.
    pub fn note_entries(&self) {
        self.links.values().for_each(Link::note_traffic);
    }

    /// Whether the next probe of `node` has to be padded to the size of an entry, so that low bandwidth or a wrong MTU
    /// affects the probe as it would an entry. Probes stay small only on a link that works both ways and has been idle
    /// since the last call.
    pub fn take_need_for_padding(&self, node: u64, now: Duration) -> bool {
        let is_idle = self.links.get(&node).is_some_and(Link::take_idleness);
        let incoming = self.observation(node, self.own, now);
        !is_idle || incoming.is_some_and(|seen| seen.state != LinkState::Up)
    }

    /// Sets the relay through which `node` is reached while its link is down.
    pub fn set_relay(&mut self, node: u64, relay: Option<u64>) {
        if let Some(link) = self.links.get_mut(&node).filter(|link| link.is_down()) {
            link.seen.relay = relay;
        }
    }

    /// Sets the total weight of the sources of `kind` that this node can't read.
    pub fn set_failing_sources(&mut self, kind: &'static str, weight: u32) {
        self.failing_sources.insert(kind, weight);
    }

    /// Forgets the nodes that aren't members.
    pub fn retain(&mut self, is_member: impl Fn(u64) -> bool) {
        self.links.retain(|node, _| is_member(*node));
        self.reports.retain(|node, _| is_member(*node));
    }

    /// This node's report to its peers.
    pub fn report(&self, incarnation: u64, now: Duration) -> ConnectivityReport {
        let links = self.links.iter();
        ConnectivityReport {
            links: links
                .map(|(to, link)| encode_link(*to, &link.seen, now))
                .collect(),
            failing_sources: self.failing_sources(self.own, now).unwrap_or(0),
            start_count: incarnation,
            cpu_delay_us: Some(micros(self.cpu_delay(now))),
            ..ConnectivityReport::default()
        }
    }

    /// Notes what `node` has reported.
    pub fn reported(&mut self, node: u64, report: &ConnectivityReport, now: Duration) {
        self.reports.insert(node, Report::decode(report, now));
    }

    fn report_of(&self, node: u64, now: Duration) -> Option<&Report> {
        let report = self.reports.get(&node)?;
        (now.saturating_sub(report.received) < REPORT_VALID_FOR).then_some(report)
    }

    /// Returns the incarnation (the number of the start) that `node` sent in its last report.
    pub(super) fn incarnation(&self, node: u64) -> Option<u64> {
        self.reports.get(&node).map(|report| report.incarnation)
    }

    /// Whether `node` chooses leaders by the same rules as this node. Releases up to 0.7.0 don't, and may give a
    /// leadership back at once. Those releases are recognized by the missing CPU delay in their reports.
    pub(super) fn has_same_rules(&self, node: u64) -> bool {
        let report = self.reports.get(&node);
        report.is_some_and(|report| report.cpu_delay.is_some())
    }

    /// The weight of the discovery and Kafka sources that `node` can't read, if it has reported that lately.
    pub fn failing_sources(&self, node: u64, now: Duration) -> Option<u32> {
        if node == self.own {
            return Some(
                self.failing_sources
                    .values()
                    .fold(0, |sum, n| sum.saturating_add(*n)),
            );
        }
        self.report_of(node, now).map(|report| report.failing_sources)
    }

    pub(super) fn observation(&self, from: u64, to: u64, now: Duration) -> Option<&Observation> {
        if from == self.own {
            return self.links.get(&to).map(|link| &link.seen);
        }
        self.report_of(from, now)?.links.get(&to)
    }

    pub(super) fn round_trip_via(&self, from: u64, via: u64, to: u64, now: Duration) -> Duration {
        let part = |(from, to)| self.observation(from, to, now)?.round_trip;
        [(from, via), (via, to)].into_iter().filter_map(part).sum()
    }

    /// Returns all known links, sorted by `from` and then by `to`.
    pub fn links(&self, now: Duration) -> Vec<LinkStatus> {
        let own = self.links.iter().map(|(to, link)| (self.own, *to, &link.seen));
        let reporters = self.reports.keys();
        let reports = reporters.filter_map(|from| Some((*from, self.report_of(*from, now)?)));
        let reported =
            reports.flat_map(|(from, report)| report.links.iter().map(move |(to, seen)| (from, *to, seen)));
        let status = |(from, to, seen): (u64, u64, &Observation)| LinkStatus {
            from,
            to,
            state: seen.state,
            round_trip: seen.round_trip,
            age: now.saturating_sub(seen.since),
            relay: seen.relay,
            relayed_round_trip: seen.relay.map(|via| self.round_trip_via(from, via, to, now)),
            refuses_connections: seen.refuses_connections,
        };
        let mut links: Vec<LinkStatus> = own.chain(reported).map(status).collect();
        links.sort_unstable_by_key(|link| (link.from, link.to));
        links
    }

    /// Whether this node's link to `node` is down, with or without a relay.
    pub fn is_down(&self, node: u64) -> bool {
        self.links.get(&node).is_some_and(Link::is_down)
    }

    /// Whether requests get to `node`, as far as is known.
    pub fn is_usable(&self, node: u64) -> bool {
        self.links.get(&node).is_none_or(|link| link.seen.is_usable())
    }

    /// Whether new connections to `node` fail while the open one works.
    pub fn refuses_connections(&self, node: u64) -> bool {
        self.links
            .get(&node)
            .is_some_and(|link| link.seen.refuses_connections)
    }

    /// Returns the relay through which this node reaches `node`, or `None` if it connects directly.
    pub fn relay(&self, node: u64) -> Option<u64> {
        self.links.get(&node)?.seen.relay
    }

    /// Returns the round trip to `node`, through its relay if it has one. Timeouts depend on this value, so it is
    /// available from this node's very first probe on, whereas the round trip in a [`LinkStatus`] needs several probes.
    pub fn round_trip(&self, node: u64, now: Duration) -> Option<Duration> {
        let direct = |node| self.links.get(&node)?.request_time();
        match self.relay(node) {
            Some(relay) => Some(direct(relay)? + self.observation(relay, node, now)?.round_trip?),
            None => direct(node),
        }
    }

    /// Whether the link to `node` is down, or much slower than the link to another peer.
    pub fn is_distant(&self, node: u64) -> bool {
        let round_trip = self.links.get(&node).and_then(|link| link.seen.round_trip);
        let mut others = self.links.values().filter_map(|link| link.seen.round_trip);
        self.is_down(node) || round_trip.is_some_and(|time| others.any(|other| is_much_longer(time, other)))
    }

    /// Whether no link is down or about to change its state. Probes may then be sent less often.
    pub fn is_settled(&self) -> bool {
        self.links.values().all(Link::is_settled)
    }

    /// Returns the nodes that may relay to `node`, which are those with working links from this node and to `node`. The
    /// current relay comes first if it is among them, and the others are ordered by round trip.
    pub fn relay_candidates(&self, node: u64, now: Duration) -> Vec<u64> {
        let present = self.relay(node);
        let candidates = self.links.iter().filter_map(|(via, first)| {
            let second = self.observation(*via, node, now)?;
            let works = !first.is_down() && second.state != LinkState::Down;
            let round_trip = first.seen.round_trip.zip(second.round_trip).map(|(a, b)| a + b);
            works.then_some((present != Some(*via), round_trip.unwrap_or(Duration::MAX), *via))
        });
        let mut candidates: Vec<_> = candidates.filter(|_| !mutant!("no_relay")).collect();
        candidates.sort_unstable();
        candidates.into_iter().map(|(.., via)| via).collect()
    }

    /// Like [`Self::relay_candidates`], but without the relays that are much slower than the direct link usually is. If
    /// the direct link works between its outages, the next check would drop such a relay again, and each change of
    /// route closes the connections.
    pub(super) fn near_relay_candidates(&self, node: u64, now: Duration) -> Vec<u64> {
        let mut candidates = self.relay_candidates(node, now);
        if let Some(link) = self.links.get(&node) {
            candidates.retain(|via| !link.is_unusually_long(self.round_trip_via(self.own, *via, node, now)));
        }
        candidates
    }
}
