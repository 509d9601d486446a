//! The numbered cases of partial network failure.

use std::time::Duration;

use crate::impairments::{Address, Pair};
use crate::random::Random;

/// The node that leads when a fault begins, and the preferred leader.
pub const FIRST_LEADER: Address = 1;

/// The ways in which nodes may react to a fault. The weaker remedies are also tested on their own, because the stronger
/// remedies would hide bugs in them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedies {
    /// Only elections, as in a cluster whose nodes don't report the state of their links.
    Elections,
    /// Leaders also hand over their groups to voters with better links, as in a cluster with `peer_relay: false`.
    Handovers,
    /// Nodes also relay connections for each other, as they do with the default configuration.
    Relays,
}

/// What is wrong with the network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trouble {
    /// All packets on these links are lost.
    Lost(Vec<Pair>),
    /// Connections on these links are refused and reset.
    Refused(Vec<Pair>),
    /// The leader's port refuses new connections. Open connections keep working.
    ClosedPort,
    /// No node can make a new connection, as when DNS is down or a connection table is full. Open connections keep
    /// working.
    NoNewConnections,
    /// The listed nodes are in a second site, which is the given round trip away from the others.
    Sites(Vec<Address>, Duration),
    /// The round trip between the leader and each other node takes this long.
    Distant(Duration),
    /// The leader's links carry 1 Mbit/s, and clients write more than that to it.
    Narrow,
    /// The leader's links drop large packets, but still carry its heartbeats. With five nodes, its link to the last
    /// node works normally.
    BlackHole,
    /// The link between the leader and a follower alternates between failing and working. Each phase lasts this long.
    Flapping(Duration),
    /// All nodes are 150 ms apart, with 20 ms of jitter and 1 % loss.
    Regions,
    /// All nodes are 150 ms apart, and node 3 is unreachable.
    RegionsWithoutOne,
    /// All nodes are 150 ms apart. Now and then the leader's packets are lost for more than a second.
    RegionsWithBursts,
    /// All nodes are 190 ms apart, and each leader in turn is cut off until the others have replaced it.
    RegionsWithFailovers,
    /// The leader can't read a discovery source that the others can.
    NoDiscovery,
}

/// What must happen to the node that leads when a network fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// The leader has a healthy majority nearby, so it must stay the leader, and in the same term.
    Stays,
    /// The leader has to hand over, because another voter is clearly better.
    GivesWay,
}

/// The setup of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// How many nodes there are.
    pub nodes: u64,
    /// The number of voters, which are the first nodes. The other nodes hold no replica, but probe, relay and take
    /// requests.
    pub voters: u64,
    /// What goes wrong.
    pub trouble: Trouble,
    /// What the nodes may do about it.
    pub remedies: Remedies,
}

const REMEDIES: [Remedies; 3] = [Remedies::Elections, Remedies::Handovers, Remedies::Relays];

/// Returns all directed links in a cluster of `nodes` nodes.
pub fn links_of(nodes: u64) -> Vec<Pair> {
    let pairs = (1..=nodes).flat_map(|from| (1..=nodes).map(move |to| (from, to)));
    pairs.filter(|(from, to)| from != to).collect()
}

fn both_ways(pairs: &[Pair]) -> Vec<Pair> {
    pairs.iter().flat_map(|(a, b)| [(*a, *b), (*b, *a)]).collect()
}

fn named() -> Vec<Case> {
    use Remedies::{Elections, Handovers, Relays};
    let ms = Duration::from_millis;
    let bridge = both_ways(&[(1, 3), (1, 4), (5, 1), (5, 2), (5, 3), (5, 4)]);
    let cases = [
        (5, Trouble::Lost(bridge), Elections),
        (3, Trouble::Refused(vec![(2, 1), (3, 1)]), Relays),
        (3, Trouble::Distant(ms(100)), Relays),
        (3, Trouble::Distant(ms(400)), Relays),
        (3, Trouble::Distant(ms(2_000)), Relays),
        (3, Trouble::Narrow, Relays),
        (3, Trouble::ClosedPort, Relays),
        (3, Trouble::NoDiscovery, Relays),
        // No node reaches all others, so only relays can let every node serve requests.
        (5, Trouble::Lost(both_ways(&[(1, 2), (3, 4), (5, 1)])), Relays),
        (3, Trouble::RegionsWithoutOne, Relays),
        (3, Trouble::Flapping(ms(700)), Relays),
        (3, Trouble::Flapping(ms(3_000)), Relays),
        (3, Trouble::Flapping(ms(12_000)), Relays),
        (3, Trouble::Distant(ms(100)), Handovers),
        (3, Trouble::Regions, Relays),
        (3, Trouble::RegionsWithBursts, Elections),
        (3, Trouble::BlackHole, Relays),
        (3, Trouble::RegionsWithFailovers, Elections),
        (5, Trouble::BlackHole, Handovers),
    ];
    let case = |(nodes, trouble, remedies)| Case {
        nodes,
        voters: nodes,
        trouble,
        remedies,
    };
    let larger = [
        (3, Trouble::NoNewConnections),
        (5, Trouble::NoNewConnections),
        (3, Trouble::Lost(both_ways(&[(1, 2)]))),
        (5, Trouble::Lost(both_ways(&[(1, 4)]))),
        (5, Trouble::Refused(vec![(2, 1), (3, 1), (4, 1), (5, 1)])),
        // The leader and a second voter are in the smaller site.
        (5, Trouble::Sites(vec![1, 2], ms(100))),
        (5, Trouble::Sites(vec![1, 2], ms(400))),
        // The leader is the only voter in the larger site.
        (9, Trouble::Sites(vec![2, 3], ms(100))),
        (7, Trouble::Sites(vec![2, 3], ms(400))),
    ];
    let larger = larger.map(|(nodes, trouble)| Case::of_three_voters(nodes, trouble));
    cases.into_iter().map(case).chain(larger).collect()
}

/// Returns a case with five to nine nodes, of which three are voters. The nodes are either split into two sites, or
/// have some links cut.
fn larger_than_its_group(number: u64) -> Case {
    let mut random = Random::new(number).fork("larger", 0);
    let nodes = random.between(5, 9);
    if number.is_multiple_of(3) {
        let round_trip = Duration::from_millis(random.between(80, 400));
        let site = (1..=nodes).filter(|_| random.permille(400)).collect();
        return Case::of_three_voters(nodes, Trouble::Sites(site, round_trip));
    }
    let share = random.between(20, 300);
    let mut links = links_of(nodes);
    links.retain(|_| random.permille(share));
    let trouble = if number % 3 == 1 {
        Trouble::Lost(links)
    } else {
        Trouble::Refused(links)
    };
    Case::of_three_voters(nodes, trouble)
}

impl Case {
    /// The number of named cases. They have the lowest case numbers.
    pub const NAMED: u64 = 28;
    /// The end of the second range of case numbers, which follows the named cases. This range covers all 64 subsets of
    /// the links between three nodes. Each subset is tested with lost packets and with refused connections, and with
    /// each of the `Remedies`.
    pub const ALL_OF_THREE: u64 = Self::NAMED + 64 * 2 * 3;
    /// The end of the third range of case numbers, whose cases cut random links between five voters. Cases with higher
    /// numbers have more nodes than voters.
    pub const ALL_VOTE: u64 = Self::ALL_OF_THREE + 1_500;

    fn of_three_voters(nodes: u64, trouble: Trouble) -> Case {
        Case {
            nodes,
            voters: 3,
            trouble,
            remedies: Remedies::Relays,
        }
    }

    /// The case of this number.
    pub fn new(number: u64) -> Case {
        if let Some(case) = named().into_iter().nth(number as usize) {
            return case;
        }
        if number >= Self::ALL_VOTE {
            return larger_than_its_group(number);
        }
        let rest = number - Self::NAMED;
        let remedies = REMEDIES[(rest % 3) as usize];
        let is_refused = rest / 3 % 2 == 1;
        let cut = rest / 6;
        let (nodes, mut links) = if number < Self::ALL_OF_THREE {
            (3, links_of(3))
        } else {
            (5, links_of(5))
        };
        let mut random = Random::new(number).fork("links", 0);
        let mut bit = 0..;
        // Cut at most 40 % of the links. With more cuts, hardly any case would have a connected majority.
        let share = random.between(50, 400);
        links.retain(|_| match nodes {
            3 => bit.next().is_some_and(|bit| cut >> bit & 1 == 1),
            _ => random.permille(share),
        });
        Case {
            nodes,
            voters: nodes,
            trouble: if is_refused {
                Trouble::Refused(links)
            } else {
                Trouble::Lost(links)
            },
            remedies,
        }
    }

    /// Whether the connections that one node makes to another are too bad to rely on.
    fn is_broken(&self, (from, to): Pair) -> bool {
        let touches = |node| from == node || to == node;
        match &self.trouble {
            Trouble::Lost(links) => links.contains(&(from, to)) || links.contains(&(to, from)),
            Trouble::Refused(links) => links.contains(&(from, to)),
            Trouble::Distant(_) | Trouble::Narrow | Trouble::BlackHole => touches(FIRST_LEADER),
            // Treat all links as broken, because no majority stays connected for long. Each failover is checked
            // separately instead.
            Trouble::RegionsWithFailovers => true,
            Trouble::RegionsWithoutOne => touches(3),
            Trouble::ClosedPort
            | Trouble::NoNewConnections
            | Trouble::Sites(..)
            | Trouble::Flapping(_)
            | Trouble::Regions
            | Trouble::RegionsWithBursts
            | Trouble::NoDiscovery => false,
        }
    }

    /// Whether one node reaches another, directly or through a third.
    fn has_route(&self, from: Address, to: Address) -> bool {
        let works = |from, to| from == to || !self.is_broken((from, to));
        (1..=self.nodes).any(|relay| works(from, relay) && works(relay, to))
    }

    /// The voters that belong to some majority whose members all talk to each other both ways.
    pub fn connected_majorities(&self) -> Vec<Address> {
        let mut broken = links_of(self.voters);
        broken.retain(|link| self.is_broken(*link));
        let has = |set: u64, node: Address| set >> (node - 1) & 1 == 1;
        let is_majority = |set: &u64| u64::from(set.count_ones()) * 2 > self.voters;
        let is_connected = |set: &u64| !broken.iter().any(|(from, to)| has(*set, *from) && has(*set, *to));
        let members = (0..1 << self.voters).filter(is_majority).filter(is_connected);
        let members = members.fold(0, |all, set| all | set);
        (1..=self.voters).filter(|node| has(members, *node)).collect()
    }

    /// Returns the nodes that have to serve requests if relays are allowed: the members of connected majorities, and
    /// the nodes without a replica that reach every voter. The list is empty if there is no connected majority.
    pub fn serving_nodes(&self) -> Vec<Address> {
        let mut serving = self.connected_majorities();
        if !serving.is_empty() {
            let reaches_all = |node: &Address| (1..=self.voters).all(|voter| self.has_route(*node, voter));
            serving.extend((self.voters + 1..=self.nodes).filter(reaches_all));
        }
        serving
    }

    /// Returns what must happen to the first leader, or `None` if the fault allows more than one outcome.
    pub fn fate_of_leader(&self) -> Option<Fate> {
        let is_one_link = |links: &[Pair]| {
            links
                .iter()
                .all(|(from, to)| [(*from, *to), (*to, *from)].contains(&links[0]))
        };
        match &self.trouble {
            Trouble::Distant(_) | Trouble::Narrow | Trouble::NoDiscovery => Some(Fate::GivesWay),
            Trouble::Regions | Trouble::ClosedPort | Trouble::NoNewConnections => Some(Fate::Stays),
            Trouble::Lost(links) | Trouble::Refused(links) => {
                (self.remedies == Remedies::Relays && is_one_link(links)).then_some(Fate::Stays)
            }
            Trouble::Sites(site, _) => {
                let is_near = |voter: &Address| site.contains(voter) == site.contains(&FIRST_LEADER);
                let has_majority = (1..=self.voters).filter(is_near).count() as u64 * 2 > self.voters;
                Some(if has_majority { Fate::Stays } else { Fate::GivesWay })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_numbers_cover_every_cut_of_three_nodes_once() {
        assert_eq!(named().len() as u64, Case::NAMED);
        let cases = (Case::NAMED..Case::ALL_OF_THREE).map(Case::new);
        let distinct: BTreeSet<String> = cases
            .filter(|case| case.nodes == 3)
            .map(|case| format!("{case:?}"))
            .collect();
        assert_eq!(distinct.len(), 64 * 2 * 3);
        assert_eq!(Case::new(Case::ALL_OF_THREE).nodes, 5);
    }

    #[test]
    fn a_majority_needs_all_of_its_links_both_ways() {
        assert_eq!(Case::new(0).connected_majorities(), [2, 3, 4]);
        assert_eq!(Case::new(1).connected_majorities(), [2, 3]);
        let ring = Case {
            trouble: Trouble::Lost(vec![(1, 2), (2, 3), (3, 1)]),
            ..Case::new(1)
        };
        assert!(ring.connected_majorities().is_empty());
    }

    #[test]
    fn a_node_without_a_replica_has_to_serve_if_one_relay_gets_it_to_every_voter() {
        let mut links = vec![(4, 1), (4, 2), (4, 3)];
        links.extend([(6, 1), (6, 2), (6, 3), (6, 5)]);
        assert_eq!(
            Case::of_three_voters(6, Trouble::Refused(links)).serving_nodes(),
            [1, 2, 3, 4, 5]
        );
    }
}
