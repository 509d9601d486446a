//! The network between nodes and clients: a bridge or a switch.

use anyhow::{Result, bail};

use super::bridge::Bridge;
use super::names::Names;
use super::switch::Switch;
use super::{Disturbance, Peer, Wire};

#[derive(Debug)]
pub(super) enum Network {
    Bridge(Bridge),
    Switch(Switch),
}

impl Network {
    /// Makes a namespace for each node and connects them.
    pub(super) fn create(names: &Names, nodes: &[u64], wire: Wire, seed: u64) -> Result<Network> {
        Ok(match wire {
            Wire::Bridge => Network::Bridge(Bridge::create(names, nodes)?),
            Wire::Switch => Network::Switch(Switch::create(names, nodes, seed)?),
        })
    }

    pub(super) fn cut(&self, pairs: &[(Peer, Peer)]) -> Result<()> {
        match self {
            Network::Bridge(bridge) => bridge.cut(pairs),
            Network::Switch(switch) => switch.cut(pairs),
        }
    }

    pub(super) fn heal(&self, pairs: &[(Peer, Peer)]) -> Result<()> {
        match self {
            Network::Bridge(bridge) => bridge.heal(pairs),
            Network::Switch(switch) => switch.heal(pairs),
        }
    }

    pub(super) fn heal_all(&self) -> Result<()> {
        match self {
            Network::Bridge(bridge) => bridge.heal_all(),
            Network::Switch(switch) => switch.heal_all(),
        }
    }

    pub(super) fn set_link(&self, node: u64, up: bool) -> Result<()> {
        match self {
            Network::Bridge(bridge) => bridge.set_link(node, up),
            Network::Switch(switch) => switch.set_link(node, up),
        }
    }

    pub(super) fn disturb(&self, links: Disturbance) -> Result<()> {
        match self {
            Network::Bridge(_) => bail!("a bridge disturbs nothing: ask for Wire::Switch"),
            Network::Switch(switch) => switch.disturb(links),
        }
    }

    pub(super) fn calm(&self) {
        if let Network::Switch(switch) = self {
            switch.calm();
        }
    }

    /// Stops the switch's thread, if the network has a switch.
    pub(super) fn stop(&self) {
        if let Network::Switch(switch) = self {
            switch.stop();
        }
    }
}
