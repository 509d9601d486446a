//! Faults that delay, lose, duplicate or reorder packets.

use anyhow::Result;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;
use crate::history::{Impairment, Latency, Link};
use crate::testbed::{Disturbance, Peer, Switched};

/// Disturbs every link, or one way of one link.
pub(super) struct Disturb {
    victims: Vec<u64>,
    disturbance: Disturbance,
    what: String,
    /// Reads the counter of the switch that shows the disturbance's effect.
    figure: fn(&Switched) -> u64,
    frames: u64,
}

impl Disturb {
    /// Creates a fault that delays packets by up to about a third of an election timeout.
    pub(super) fn delay(context: &FaultContext<'_>, rng: &mut StdRng) -> Disturb {
        let delay_ms = rng.random_range(5..=80);
        let jitter_ms = rng.random_range(0..=40);
        let disturbance = Disturbance {
            delay_ms,
            jitter_ms,
            ..Disturbance::default()
        };
        Self::somewhere(
            context,
            rng,
            disturbance,
            format!("{delay_ms} ms, ±{jitter_ms}"),
            |switched| switched.delayed,
        )
    }

    /// Packets are lost.
    pub(super) fn loss(context: &FaultContext<'_>, rng: &mut StdRng) -> Disturb {
        let loss_percent = rng.random_range(2..=20);
        let disturbance = Disturbance {
            loss_percent: loss_percent.into(),
            ..Disturbance::default()
        };
        Self::somewhere(
            context,
            rng,
            disturbance,
            format!("{loss_percent} %"),
            |switched| switched.lost,
        )
    }

    /// Packets come twice.
    pub(super) fn duplicate(context: &FaultContext<'_>, rng: &mut StdRng) -> Disturb {
        let duplicate_percent = rng.random_range(10..=50);
        let disturbance = Disturbance {
            duplicate_percent: duplicate_percent.into(),
            ..Disturbance::default()
        };
        Self::somewhere(
            context,
            rng,
            disturbance,
            format!("{duplicate_percent} %"),
            |switched| switched.duplicated,
        )
    }

    /// Packets overtake each other.
    pub(super) fn reorder(context: &FaultContext<'_>, rng: &mut StdRng) -> Disturb {
        let reorder_percent = rng.random_range(10..=50);
        let disturbance = Disturbance {
            reorder_percent: reorder_percent.into(),
            delay_ms: 5,
            jitter_ms: 5,
            ..Disturbance::default()
        };
        Self::somewhere(
            context,
            rng,
            disturbance,
            format!("{reorder_percent} %"),
            |switched| switched.reordered,
        )
    }

    fn somewhere(
        context: &FaultContext<'_>,
        rng: &mut StdRng,
        disturbance: Disturbance,
        what: String,
        figure: fn(&Switched) -> u64,
    ) -> Disturb {
        if rng.random_bool(0.5) {
            return Disturb {
                victims: context.ids(),
                what: format!("{what}, everywhere"),
                disturbance,
                figure,
                frames: 0,
            };
        }
        let from = context.some_leader(rng);
        let others = context.others(&[from]);
        let to = others.get(rng.random_range(0..others.len().max(1))).copied();
        let to = to.unwrap_or(from);
        Disturb {
            victims: vec![from, to],
            what: format!("{what}, from {from} to {to}"),
            figure,
            frames: 0,
            disturbance: Disturbance {
                only: Some((Peer::Node(from), Peer::Node(to))),
                ..disturbance
            },
        }
    }
}

impl Fault for Disturb {
    fn victims(&self) -> Vec<u64> {
        self.victims.clone()
    }

    fn detail(&self) -> String {
        match self.frames {
            0 => self.what.clone(),
            frames => format!("{}: {frames} frames", self.what),
        }
    }

    fn impairments(&self, context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        // TCP hides duplicates and reordering, so only delay and loss count.
        let latency = Latency {
            delay_ms: self.disturbance.delay_ms,
            jitter_ms: self.disturbance.jitter_ms,
            loss_percent: self.disturbance.loss_percent.ceil() as u32,
        };
        match self.disturbance.only {
            Some((Peer::Node(from), Peer::Node(to))) => Some(Impairment::slow([Link { from, to }], latency)),
            None if latency.loss_percent == 0 => Some(Impairment::slow(Link::among(&context.ids()), latency)),
            // In the other cases the clients' own packets are affected, so a failed request says nothing about the
            // cluster.
            _ => None,
        }
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Wire]
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.frames = (self.figure)(&context.testbed.switched());
        context.testbed.disturb(self.disturbance)
    }

    fn had_effect(&self) -> bool {
        self.frames > 0
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.frames = (self.figure)(&context.testbed.switched()) - self.frames;
        context.testbed.calm()
    }
}
