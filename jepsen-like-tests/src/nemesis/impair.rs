//! Faults that cause partial network failures. Each is a list of impairments, so the availability checker knows exactly
//! what was broken.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;
use crate::history::{Impairment, Link};
use crate::testbed::{Disturbance, Peer, Refusal};
use crate::workload::services::{BROKER_PORTS, DISCOVERY_PORT};

/// The bandwidth of a narrow link.
pub const NARROW_KBIT_PER_S: u32 = 1_000;
/// The round trips to a distant node. The default settings support the first but not the second, and the third exceeds
/// every timeout of Raft.
pub const DISTANCES_MS: [u64; 3] = [100, 400, 2_000];
/// How long a flapping link is up or down at a time. The range goes from less than an election timeout to more than the
/// time that nodes need to react.
const FLAP_MS: std::ops::RangeInclusive<u64> = 200..=4_000;

/// Some impairments that begin and end together.
pub(super) struct Impair {
    impairments: Vec<Impairment>,
    /// A node that is killed and started once the impairments are in place.
    restarted: Option<u64>,
    seed: u64,
}

impl Impair {
    pub(super) fn new(impairments: Vec<Impairment>, seed: u64) -> Impair {
        Impair {
            impairments,
            restarted: None,
            seed,
        }
    }

    /// Makes the fault kill and restart `node` once the impairments are in place.
    pub(super) fn restarting(self, node: Option<u64>) -> Impair {
        Impair {
            restarted: node,
            ..self
        }
    }

    /// A leader has little bandwidth in both directions.
    pub(super) fn narrow_link(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let narrow = Impairment::Narrow(context.some_leader(rng), NARROW_KBIT_PER_S);
        Impair::new(vec![narrow], rng.random())
    }

    /// A leader is far from the other nodes.
    pub(super) fn distant_node(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let round_trip_ms = DISTANCES_MS[rng.random_range(0..DISTANCES_MS.len())];
        let distant = Impairment::distant(context.some_leader(rng), &context.ids(), round_trip_ms);
        Impair::new(distant, rng.random())
    }

    /// Creates a fault in which no node can dial a leader, but open connections keep working.
    pub(super) fn closed_port(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let inbound = inbound_links(context, rng).into_iter();
        Impair::new(inbound.map(Impairment::Closed).collect(), rng.random())
    }

    /// The dials to a leader or those from it are refused, on one link or on all.
    pub(super) fn refused_dials(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let mut links = inbound_links(context, rng);
        if rng.random_ratio(1, 3) {
            links = Vec::from_iter(links.choose(rng).copied());
        }
        if rng.random() {
            links = links.into_iter().map(Link::reversed).collect();
        }
        Impair::new(links.into_iter().map(Impairment::Refused).collect(), rng.random())
    }

    /// The link between a leader and one other node flaps.
    pub(super) fn flapping_pair(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let link = inbound_links(context, rng).choose(rng).copied();
        Impair::new(Vec::from_iter(link.map(Impairment::Flapping)), rng.random())
    }

    /// A leader's links drop large packets, in one direction or in both.
    pub(super) fn mtu_black_hole(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let inbound = inbound_links(context, rng);
        let outbound = inbound.iter().copied().map(Link::reversed).collect();
        let links = match rng.random_range(0..3) {
            0 => inbound,
            1 => outbound,
            _ => [inbound, outbound].concat(),
        };
        Impair::new(
            links.into_iter().map(Impairment::BlackHole).collect(),
            rng.random(),
        )
    }

    /// Creates a fault in which random directed links lose all packets, or refuse dials.
    pub(super) fn directed_cuts(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        Impair::new(random_cuts(&context.ids(), rng), rng.random())
    }

    /// Creates a fault in which a leader restarts while it can't reach the discovery server, so that it knows no scrape
    /// targets.
    pub(super) fn no_discovery(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        let victim = context.some_leader(rng);
        Impair {
            restarted: Some(victim),
            ..Impair::new(vec![Impairment::NoDiscovery(victim)], rng.random())
        }
    }

    /// A leader can't reach the brokers.
    pub(super) fn no_kafka(context: &FaultContext<'_>, rng: &mut StdRng) -> Impair {
        Impair::new(vec![Impairment::NoKafka(context.some_leader(rng))], rng.random())
    }

    fn flapping_pairs(&self) -> Vec<(Peer, Peer)> {
        let pairs = |impairment: &Impairment| match impairment {
            Impairment::Flapping(link) => vec![pair(*link), pair(link.reversed())],
            _ => Vec::new(),
        };
        self.impairments.iter().flat_map(pairs).collect()
    }
}

/// Returns random cuts between `nodes`, all of one kind. Up to about a third of the links are cut, because more cuts
/// would rarely leave a majority.
pub fn random_cuts(nodes: &[u64], rng: &mut StdRng) -> Vec<Impairment> {
    let links = Link::among(nodes);
    let count = rng.random_range(1..=(links.len() / 3 + 1));
    let mut cut: Vec<Link> = links.sample(rng, count).copied().collect();
    cut.sort_unstable();
    let sort = if rng.random() {
        Impairment::Lost
    } else {
        Impairment::Refused
    };
    cut.into_iter().map(sort).collect()
}

/// Returns the links from all other nodes to a random leader.
fn inbound_links(context: &FaultContext<'_>, rng: &mut StdRng) -> Vec<Link> {
    let to = context.some_leader(rng);
    let others = context.others(&[to]).into_iter();
    others.map(|from| Link { from, to }).collect()
}

fn pair(link: Link) -> (Peer, Peer) {
    (Peer::Node(link.from), Peer::Node(link.to))
}

fn apply(impairment: Impairment, context: &FaultContext<'_>) -> Result<()> {
    let testbed = context.testbed;
    match impairment {
        Impairment::Lost(link) => testbed.cut(&[pair(link)]),
        Impairment::Refused(link) => testbed.refuse(link.from, link.to, Refusal::DialsAndConnections),
        Impairment::Closed(link) => testbed.refuse(link.from, link.to, Refusal::Dials),
        Impairment::BlackHole(link) => testbed.drop_large(link.from, link.to),
        Impairment::Flapping(_) => Ok(()),
        Impairment::Slow(link, latency) => testbed.disturb(Disturbance {
            delay_ms: latency.delay_ms,
            jitter_ms: latency.jitter_ms,
            loss_percent: latency.loss_percent.into(),
            only: Some(pair(link)),
            ..Disturbance::default()
        }),
        Impairment::Narrow(node, kbit_per_s) => {
            let others = context.others(&[node]);
            let peers: Vec<Peer> = others.iter().copied().map(Peer::Node).collect();
            testbed.cap_rate(node, &peers, kbit_per_s)?;
            // A rate can be limited only at the sender. So to limit the node's inbound bandwidth, limit each other node
            // to an equal share of it.
            let share = kbit_per_s / u32::try_from(others.len().max(1))?;
            let mut others = others.into_iter();
            others.try_for_each(|other| testbed.cap_rate(other, &[Peer::Node(node)], share))
        }
        Impairment::Resolver(node, fault) => testbed.resolver_fault(node, Some(fault)),
        Impairment::NoDiscovery(node) => testbed.refuse_server(node, DISCOVERY_PORT),
        Impairment::NoKafka(node) => BROKER_PORTS
            .into_iter()
            .try_for_each(|port| testbed.refuse_server(node, port)),
        Impairment::NoClients(_) | Impairment::Down(_) => bail!("other faults cause \"{impairment}\""),
    }
}

fn undo(impairment: Impairment, context: &FaultContext<'_>) -> Result<()> {
    let testbed = context.testbed;
    match impairment {
        Impairment::Lost(link) | Impairment::Flapping(link) => {
            testbed.heal(&[pair(link), pair(link.reversed())])
        }
        Impairment::Refused(link) | Impairment::Closed(link) | Impairment::BlackHole(link) => {
            testbed.open_ports(link.to)
        }
        Impairment::Slow(..) => testbed.calm(),
        Impairment::Narrow(..) => testbed
            .ids()
            .into_iter()
            .try_for_each(|id| testbed.uncap_rate(id).map(drop)),
        Impairment::Resolver(node, _) => testbed.resolver_fault(node, None),
        Impairment::NoDiscovery(node) | Impairment::NoKafka(node) => testbed.open_ports(node),
        Impairment::NoClients(_) | Impairment::Down(_) => Ok(()),
    }
}

impl Fault for Impair {
    fn victims(&self) -> Vec<u64> {
        let nodes = |impairment: &Impairment| match *impairment {
            Impairment::Lost(link)
            | Impairment::Refused(link)
            | Impairment::Closed(link)
            | Impairment::BlackHole(link)
            | Impairment::Flapping(link)
            | Impairment::Slow(link, _) => [link.from, link.to],
            Impairment::Narrow(node, _)
            | Impairment::Resolver(node, _)
            | Impairment::NoDiscovery(node)
            | Impairment::NoKafka(node)
            | Impairment::NoClients(node)
            | Impairment::Down(node) => [node; 2],
        };
        Vec::from_iter(BTreeSet::from_iter(self.impairments.iter().flat_map(nodes)))
    }

    fn detail(&self) -> String {
        Impairment::describe(&self.impairments)
    }

    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        Some(self.impairments.clone())
    }

    fn claims(&self) -> Vec<Claim> {
        let claim = |impairment: &Impairment| match impairment {
            Impairment::Lost(_) | Impairment::Flapping(_) | Impairment::NoClients(_) => Claim::Cuts,
            Impairment::Slow(..) => Claim::Wire,
            Impairment::Narrow(..) => Claim::Rate,
            Impairment::Down(node) => Claim::Process(*node),
            Impairment::Refused(_)
            | Impairment::Closed(_)
            | Impairment::BlackHole(_)
            | Impairment::Resolver(..)
            | Impairment::NoDiscovery(_)
            | Impairment::NoKafka(_) => Claim::Firewall,
        };
        let restart = self.restarted.map(|node| [Claim::Process(node), Claim::Majority]);
        let claims = self.impairments.iter().map(claim);
        claims.chain(restart.into_iter().flatten()).collect()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        for impairment in &self.impairments {
            apply(*impairment, context)?;
        }
        if let Some(node) = self.restarted {
            context.will_be_down(&[node]);
            context.testbed.kill(node)?;
            context.start_sound(node)?;
        }
        Ok(())
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        let pairs = self.flapping_pairs();
        let mut rng = StdRng::seed_from_u64(self.seed);
        let until = Instant::now() + hold;
        let is_over = || Instant::now() >= until;
        while !is_over() {
            context.testbed.cut(&pairs)?;
            context.hold(Duration::from_millis(rng.random_range(FLAP_MS)), is_over);
            context.testbed.heal(&pairs)?;
            context.hold(Duration::from_millis(rng.random_range(FLAP_MS)), is_over);
        }
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        let mut impairments = self.impairments.iter();
        impairments.try_for_each(|impairment| undo(*impairment, context))
    }
}
