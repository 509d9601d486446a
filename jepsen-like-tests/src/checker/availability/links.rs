//! Which nodes can talk to each other under some impairments.

use std::collections::BTreeSet;

use crate::history::{Impairment, Latency, Link, ResolverFault};

/// The maximum round trip that the default settings support.
const MAX_ROUND_TRIP_MS: u64 = 200;
/// The highest packet loss at which a link still counts as working.
const MAX_LOSS_PERCENT: u32 = 1;

/// The state of the links.
#[derive(Debug, Clone, Copy)]
pub(super) struct Links<'a>(pub(super) &'a [Impairment]);

impl Links<'_> {
    fn latency(self, link: Link) -> Latency {
        let of_link = |impairment: &Impairment| match impairment {
            Impairment::Slow(slow, latency) if *slow == link => Some(*latency),
            _ => None,
        };
        self.0.iter().find_map(of_link).unwrap_or_default()
    }

    fn round_trip_ms(self, link: Link) -> u64 {
        let both = [link, link.reversed()].map(|link| self.latency(link));
        both.iter().map(|one| one.delay_ms + one.jitter_ms).sum()
    }

    /// Returns the longest round trip between `node` and another node, or between any two nodes if `node` is `None`.
    pub(super) fn max_round_trip_ms(self, node: Option<u64>) -> u64 {
        let round_trip = |impairment: &Impairment| match impairment {
            Impairment::Slow(link, _) if node.is_none_or(|node| link.touches(node)) => {
                self.round_trip_ms(*link)
            }
            _ => 0,
        };
        self.0.iter().map(round_trip).max().unwrap_or(0)
    }

    /// Whether a connection that is dialled in this direction works well.
    fn can_dial(self, link: Link) -> bool {
        let is_pair = |other: &Link| *other == link || *other == link.reversed();
        let breaks = |impairment: &Impairment| match impairment {
            Impairment::Lost(other) | Impairment::BlackHole(other) | Impairment::Flapping(other) => {
                is_pair(other)
            }
            Impairment::Refused(other) | Impairment::Closed(other) => *other == link,
            Impairment::Slow(other, latency) => is_pair(other) && latency.loss_percent > MAX_LOSS_PERCENT,
            Impairment::Narrow(node, _) | Impairment::Down(node) => link.touches(*node),
            // Only wrong answers break a link. If a look-up gets no answer in time, the node uses the last address that
            // it knew.
            Impairment::Resolver(node, fault) => *node == link.from && *fault == ResolverFault::Wrong,
            Impairment::NoDiscovery(_) | Impairment::NoKafka(_) | Impairment::NoClients(_) => false,
        };
        !self.0.iter().any(breaks) && self.round_trip_ms(link) <= MAX_ROUND_TRIP_MS
    }

    /// Returns the voters that belong to a majority whose members can all dial each other.
    pub(super) fn connected_majority(self, voters: &[u64]) -> BTreeSet<u64> {
        let subset = |bits: u32| -> Vec<u64> {
            let chosen = voters.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
            chosen.map(|(_, voter)| *voter).collect()
        };
        let is_connected = |nodes: &Vec<u64>| {
            let runs = |node: &u64| !self.0.contains(&Impairment::Down(*node));
            nodes.iter().all(runs) && Link::among(nodes).into_iter().all(|link| self.can_dial(link))
        };
        let subsets = (0..1 << voters.len()).map(subset);
        let majorities = subsets.filter(|nodes| nodes.len() > voters.len() / 2);
        majorities.filter(is_connected).flatten().collect()
    }

    /// Whether the only impairments are cuts and slow look-ups, and every node can dial every other node, either
    /// directly or through a third node.
    pub(super) fn can_relay_all(self, nodes: &[u64]) -> bool {
        let is_cut = |impairment: &Impairment| {
            matches!(
                impairment,
                Impairment::Lost(_)
                    | Impairment::Refused(_)
                    | Impairment::Closed(_)
                    | Impairment::Resolver(_, ResolverFault::Slow)
            )
        };
        let has_route = |link: Link| {
            let mut thirds = nodes.iter().filter(|node| !link.touches(**node));
            let relays = |&third: &u64| {
                self.can_dial(Link { to: third, ..link }) && self.can_dial(Link { from: third, ..link })
            };
            self.can_dial(link) || thirds.any(relays)
        };
        self.0.iter().all(is_cut) && Link::among(nodes).into_iter().all(has_route)
    }

    /// Whether the impairments leave every open connection working well. In that case, a node that serves requests
    /// can't be missing any updates.
    pub(super) fn spare_open_connections(self) -> bool {
        self.0.iter().all(|impairment| match impairment {
            Impairment::Closed(_) | Impairment::Resolver(..) => true,
            Impairment::Slow(link, latency) => {
                latency.loss_percent <= MAX_LOSS_PERCENT && self.round_trip_ms(*link) <= MAX_ROUND_TRIP_MS
            }
            _ => false,
        })
    }

    /// Whether clients can observe a node, which requires that it runs and that they can reach it.
    pub(super) fn is_observable(self, node: u64) -> bool {
        !self.0.contains(&Impairment::NoClients(node)) && !self.0.contains(&Impairment::Down(node))
    }

    /// Whether any link of a node is flapping, lossy or narrow. Such a link changes its state all the time, so a
    /// request may fail before the node has noticed the outage.
    pub(super) fn is_unsteady(self, node: u64) -> bool {
        self.0.iter().any(|impairment| match impairment {
            Impairment::Flapping(link) => link.touches(node),
            Impairment::Slow(link, latency) => link.touches(node) && latency.loss_percent > MAX_LOSS_PERCENT,
            Impairment::Narrow(narrow, _) => *narrow == node,
            _ => false,
        })
    }

    /// Whether no node is cut off from the network of the clients, which also has the scrape targets and the receiver
    /// of notifications.
    pub(super) fn all_reach_clients(self) -> bool {
        let is_cut_off = |impairment: &Impairment| matches!(impairment, Impairment::NoClients(_));
        !self.0.iter().any(is_cut_off)
    }
}
