//! Faults that drop packets: partitions of every shape, and a flapping link.

use std::time::{Duration, Instant};

use anyhow::Result;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;
use crate::history::{Impairment, Link};
use crate::testbed::Peer;

/// How long a flapping link is up or down at a time, in milliseconds.
const FLAP_MS: std::ops::RangeInclusive<u64> = 50..=500;

/// Some pairs of peers can't reach each other.
pub(super) struct Partition {
    victims: Vec<u64>,
    what: String,
    /// The senders and receivers between which nothing arrives.
    pairs: Vec<(Peer, Peer)>,
}

impl Partition {
    /// Isolates a leader from the other nodes, which form the majority. Clients may or may not reach it.
    pub(super) fn leader_alone(context: &FaultContext<'_>, rng: &mut StdRng) -> Partition {
        Self::alone(context, context.some_leader(rng), "leader alone", rng)
    }

    /// Isolates the node that leads the fewest shards, so that the leaders of most shards are in the majority.
    pub(super) fn follower_alone(context: &FaultContext<'_>, rng: &mut StdRng) -> Partition {
        let mut ids = context.ids();
        ids.shuffle(rng);
        let idlest = ids.into_iter().min_by_key(|id| context.led(*id).len());
        Self::alone(context, idlest.unwrap_or(1), "follower alone", rng)
    }

    fn alone(context: &FaultContext<'_>, victim: u64, what: &str, rng: &mut StdRng) -> Partition {
        let mut pairs = Vec::new();
        for other in context.others(&[victim]) {
            pairs.extend(both_ways(Peer::Node(victim), Peer::Node(other)));
        }
        let clients_too = rng.random_bool(0.5);
        if clients_too {
            pairs.extend(both_ways(Peer::Node(victim), Peer::Clients));
        }
        let reach = if clients_too { "without" } else { "with" };
        Partition {
            victims: vec![victim],
            what: format!("{what}, {reach} its clients"),
            pairs,
        }
    }

    /// Cuts either the outbound or the inbound links of a leader. The other direction works.
    pub(super) fn one_way(context: &FaultContext<'_>, rng: &mut StdRng) -> Partition {
        let victim = context.some_leader(rng);
        let mut others = context.others(&[victim]);
        others.shuffle(rng);
        if rng.random_bool(0.3) {
            others.truncate(1);
        }
        let deaf = rng.random_bool(0.5);
        let pair = |other: &u64| {
            if deaf {
                (Peer::Node(*other), Peer::Node(victim))
            } else {
                (Peer::Node(victim), Peer::Node(*other))
            }
        };
        let way = if deaf { "from" } else { "to" };
        Partition {
            victims: vec![victim],
            what: format!("nothing {way} {others:?}"),
            pairs: others.iter().map(pair).collect(),
        }
    }

    /// Two nodes don't see each other, and a third one sees both.
    pub(super) fn bridge(context: &FaultContext<'_>, rng: &mut StdRng) -> Partition {
        let victim = context.some_leader(rng);
        let mut others = context.others(&[victim]);
        others.shuffle(rng);
        others.truncate(1);
        let pairs = others
            .iter()
            .flat_map(|other| both_ways(Peer::Node(victim), Peer::Node(*other)));
        Partition {
            pairs: pairs.collect(),
            what: "don't see each other".to_owned(),
            victims: [vec![victim], others].concat(),
        }
    }

    /// Clients can't reach a leader, although the other nodes can.
    pub(super) fn from_clients(context: &FaultContext<'_>, rng: &mut StdRng) -> Partition {
        let victim = context.some_leader(rng);
        Partition {
            victims: vec![victim],
            what: "clients can't reach it".to_owned(),
            pairs: both_ways(Peer::Node(victim), Peer::Clients).to_vec(),
        }
    }
}

fn both_ways(one: Peer, other: Peer) -> [(Peer, Peer); 2] {
    [(one, other), (other, one)]
}

impl Fault for Partition {
    fn victims(&self) -> Vec<u64> {
        self.victims.clone()
    }

    fn detail(&self) -> String {
        self.what.clone()
    }

    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        let impairment = |pair: &(Peer, Peer)| match *pair {
            (Peer::Node(from), Peer::Node(to)) => Some(Impairment::Lost(Link { from, to })),
            (Peer::Node(node), Peer::Clients) => Some(Impairment::NoClients(node)),
            (Peer::Clients, _) => None,
        };
        Some(self.pairs.iter().filter_map(impairment).collect())
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Cuts]
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.cut(&self.pairs)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.heal_network()
    }
}

/// A node's link goes down and up.
pub(super) struct Flapping {
    victim: u64,
    seed: u64,
    flaps: u64,
}

impl Flapping {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Flapping {
        Flapping {
            victim: context.some_node(rng),
            seed: rng.random(),
            flaps: 0,
        }
    }
}

impl Fault for Flapping {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!("{} times", self.flaps)
    }

    fn impairments(&self, context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        let from = self.victim;
        let links = context
            .others(&[from])
            .into_iter()
            .map(|to| Impairment::Flapping(Link { from, to }));
        Some(links.chain([Impairment::NoClients(from)]).collect())
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Cuts]
    }

    fn begin(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        Ok(())
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        let mut rng = StdRng::seed_from_u64(self.seed);
        let until = Instant::now() + hold;
        while Instant::now() < until {
            context.testbed.link_down(self.victim)?;
            self.flaps += 1;
            context.hold(Duration::from_millis(rng.random_range(FLAP_MS)), || false);
            context.testbed.link_up(self.victim)?;
            context.hold(Duration::from_millis(rng.random_range(FLAP_MS)), || false);
        }
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.link_up(self.victim)
    }
}
