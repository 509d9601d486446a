//! Faults that limit a node's outbound bandwidth, or reset its connections.

use std::time::{Duration, Instant};

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;
use crate::history::{Impairment, Link};
use crate::testbed::Peer;

/// The range of bandwidths of a slow link. It goes from less than the load needs, which makes a node fall behind, to
/// several times as much.
const KBIT_PER_S: std::ops::RangeInclusive<u32> = 1_000..=20_000;
/// How long each period of resets lasts, in milliseconds. `ALIVE_MS` is the time between two such periods.
const RESET_MS: std::ops::RangeInclusive<u64> = 10..=100;
const ALIVE_MS: std::ops::RangeInclusive<u64> = 100..=1_500;

/// Picks a leader and some peers. The fault affects the traffic from that leader to those peers. The peers are one of
/// the other nodes, all other nodes, or all other nodes and the clients.
fn link(context: &FaultContext<'_>, rng: &mut StdRng) -> (u64, Vec<Peer>) {
    let victim = context.some_leader(rng);
    let mut others: Vec<Peer> = context.others(&[victim]).into_iter().map(Peer::Node).collect();
    match rng.random_range(0..3) {
        0 => others.truncate(1),
        1 => others.push(Peer::Clients),
        _ => {}
    }
    (victim, others)
}

/// The bandwidth from a node to some peers is limited.
pub(super) struct SlowLink {
    victim: u64,
    to: Vec<Peer>,
    kbit_per_s: u32,
    waited: u64,
}

impl SlowLink {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> SlowLink {
        let (victim, to) = link(context, rng);
        SlowLink {
            victim,
            to,
            kbit_per_s: rng.random_range(KBIT_PER_S),
            waited: 0,
        }
    }
}

impl Fault for SlowLink {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!(
            "{} kbit/s to {:?}, {} packets waited",
            self.kbit_per_s, self.to, self.waited
        )
    }

    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        let narrow = Impairment::Narrow(self.victim, self.kbit_per_s);
        let clients = self
            .to
            .contains(&Peer::Clients)
            .then_some(Impairment::NoClients(self.victim));
        Some([narrow].into_iter().chain(clients).collect())
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Rate]
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.cap_rate(self.victim, &self.to, self.kbit_per_s)
    }

    fn had_effect(&self) -> bool {
        self.waited > 0
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.waited = context.testbed.uncap_rate(self.victim)?;
        Ok(())
    }
}

/// The connections from a node to some peers are reset repeatedly.
pub(super) struct Resets {
    victim: u64,
    to: Vec<Peer>,
    seed: u64,
    packets: u64,
}

impl Resets {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Resets {
        let (victim, to) = link(context, rng);
        Resets {
            victim,
            to,
            seed: rng.random(),
            packets: 0,
        }
    }
}

impl Fault for Resets {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!("to {:?}, {} packets", self.to, self.packets)
    }

    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        let from = self.victim;
        let impairment = |peer: &Peer| match *peer {
            Peer::Node(to) => Impairment::Flapping(Link { from, to }),
            Peer::Clients => Impairment::NoClients(from),
        };
        Some(self.to.iter().map(impairment).collect())
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Resets]
    }

    fn begin(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        Ok(())
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        let mut rng = StdRng::seed_from_u64(self.seed);
        let until = Instant::now() + hold;
        while Instant::now() < until {
            context.testbed.reset_connections(self.victim, &self.to)?;
            context.hold(Duration::from_millis(rng.random_range(RESET_MS)), || false);
            self.packets += context.testbed.allow_connections(self.victim)?;
            context.hold(Duration::from_millis(rng.random_range(ALIVE_MS)), || false);
        }
        Ok(())
    }

    fn had_effect(&self) -> bool {
        self.packets > 0
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.packets += context.testbed.allow_connections(self.victim)?;
        Ok(())
    }
}
