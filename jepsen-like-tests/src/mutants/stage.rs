//! A cluster of `quorate-mutant` under load, ready for a scenario.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{GroupStatus, StatusResponse};
use tokio::sync::Mutex;

use super::Scenario;
use crate::cluster::{self, Node, client_of};
use crate::history::{Recorder, Stage as Outcome};
use crate::testbed::{Peer, Refusal, Testbed, TestbedOptions};
use crate::wait;
use crate::workload::probes::Probes;
use crate::workload::{Load, LoadOptions};

/// How long a cluster may take to form, or to recover from a fault.
pub(super) const READY: Duration = Duration::from_secs(90);
/// How long the nodes may take to come back and to elect leaders.
pub(super) const SETTLE: Duration = Duration::from_secs(25);
/// The usual load. It sends a batch every few milliseconds, so that some write is always in flight.
const LOAD: LoadOptions = LoadOptions {
    samples_per_second: 7_500,
    writers: 3,
    series: 50,
};
/// A similar load in more and smaller batches, for scenarios that need a long log.
const SMALL_BATCHES: LoadOptions = LoadOptions {
    samples_per_second: 6_000,
    writers: 6,
    series: 15,
};

/// A cluster, its load and what is recorded of it.
pub(super) struct Stage {
    pub(super) scenario: Scenario,
    pub(super) testbed: Testbed,
    pub(super) recorder: Recorder,
    pub(super) seed: u64,
    load: Mutex<Option<Load>>,
    probes: Mutex<Option<Probes>>,
}

impl Stage {
    /// Starts the cluster, waits until it takes writes, and puts load on it.
    pub(super) async fn set(
        scenario: Scenario,
        mutant: Option<&str>,
        program: &Path,
        seed: u64,
    ) -> Result<Stage> {
        let settings = scenario.settings().into_iter();
        let testbed = Testbed::start(TestbedOptions {
            binary: program.to_owned(),
            settings: settings.map(|(key, value)| (key.into(), value.into())).collect(),
            environment: vec![
                ("QUORATE_MUTANT".into(), mutant.unwrap_or_default().into()),
                ("QUORATE_PEER_RELAY".into(), scenario.has_relay().to_string()),
            ],
            seed,
            ..TestbedOptions::default()
        })?;
        let nodes = testbed.nodes();
        led(&nodes, scenario.shards())
            .await
            .with_context(|| testbed.logs())?;
        let recorder = Recorder::default();
        let probes = if scenario.has_probes() {
            Some(Probes::start(&nodes, scenario.shards(), &recorder).await?)
        } else {
            None
        };
        let load = if scenario.has_load() {
            let load = if scenario.needs_long_log() {
                SMALL_BATCHES
            } else {
                LOAD
            };
            Some(Load::start(&nodes, load, &recorder)?)
        } else {
            None
        };
        let stage = Stage {
            scenario,
            testbed,
            recorder,
            seed,
            load: Mutex::new(load),
            probes: Mutex::new(probes),
        };
        if scenario.has_load() {
            stage.acknowledged(30).await?;
        }
        Ok(stage)
    }

    /// Waits for `wanted` more acknowledgements.
    pub(super) async fn acknowledged(&self, wanted: usize) -> Result<()> {
        let from = self.recorder.len();
        wait::until_async("acknowledgements", READY, async || {
            let acked = self
                .recorder
                .count_since(from, |operation| operation.stage == Outcome::Ok);
            ensure!(acked >= wanted, "only {acked} of {wanted}");
            Ok(())
        })
        .await
    }

    /// The node with this id.
    pub(super) fn node(&self, id: u64) -> Result<Node> {
        let node = self.testbed.nodes().into_iter().find(|node| node.id == id);
        node.with_context(|| format!("no node {id}"))
    }

    /// What a node says of the cluster.
    pub(super) async fn status_of(&self, id: u64) -> Result<StatusResponse> {
        let client = client_of(&self.node(id)?)?.with_timeout(Duration::from_secs(2));
        Ok(client.status().await?)
    }

    /// What a node says of a shard.
    pub(super) async fn shard_at(&self, shard: u32, node: u64) -> Result<GroupStatus> {
        let status = self.status_of(node).await?;
        let group = status.groups.into_iter().find(|group| group.group == shard);
        group.with_context(|| format!("node {node} has no shard {shard}"))
    }

    /// Waits for a node that reports itself as the leader of a shard, and returns it. The reports of other nodes are
    /// ignored, because they may be stale.
    pub(super) async fn leader_of(&self, shard: u32) -> Result<u64> {
        wait::until_async(format_args!("a leader of shard {shard}"), READY, async || {
            for id in self.testbed.ids() {
                let status = self.shard_at(shard, id).await;
                if status.is_ok_and(|status| status.leader_node == Some(id)) {
                    return Ok(id);
                }
            }
            anyhow::bail!("there is no leader")
        })
        .await
    }

    /// Every node but this one.
    pub(super) fn others(&self, id: u64) -> Vec<u64> {
        self.testbed
            .ids()
            .into_iter()
            .filter(|other| *other != id)
            .collect()
    }

    /// Refuses the dials from `from` to `to`, from `to` to the third node, and from the third node to `from`. Every
    /// leader keeps a majority. Breaking only one link wouldn't make requests fail, because the leaders would then hand
    /// over to the node that all others reach.
    pub(super) fn refuse_in_a_circle(&self, from: u64, to: u64) -> Result<()> {
        let third = self.others(from).into_iter().find(|id| *id != to);
        let third = third.context("there is no third node")?;
        for (from, to) in [(from, to), (to, third), (third, from)] {
            self.testbed.refuse(from, to, Refusal::DialsAndConnections)?;
        }
        Ok(())
    }

    /// Ends all cuts and refusals.
    pub(super) fn heal_network(&self) -> Result<()> {
        self.testbed.heal_network()?;
        self.testbed
            .ids()
            .into_iter()
            .try_for_each(|id| self.testbed.open_ports(id))
    }

    /// Starts nodes that were killed, and waits until the whole cluster has settled.
    pub(super) async fn start(&self, ids: &[u64]) -> Result<()> {
        ids.iter().try_for_each(|id| self.testbed.start_node(*id))?;
        self.settled().await
    }

    /// Waits until all nodes are ready and every group has a leader that all know.
    pub(super) async fn settled(&self) -> Result<()> {
        let nodes = self.testbed.nodes();
        led(&nodes, self.scenario.shards()).await
    }

    /// Whether load is on.
    pub(super) async fn is_loaded(&self) -> bool {
        self.load.lock().await.is_some()
    }

    /// Stops the load and the probes, once every request has been answered or given up.
    pub(super) async fn quiet(&self) -> Result<()> {
        if let Some(load) = self.load.lock().await.take() {
            load.stop().await?;
        }
        if let Some(probes) = self.probes.lock().await.take() {
            probes.stop().await?;
        }
        Ok(())
    }
}

/// Returns both directions of the link between two nodes.
pub(super) fn between(left: u64, right: u64) -> [(Peer, Peer); 2] {
    let left = Peer::Node(left);
    let right = Peer::Node(right);
    [(left, right), (right, left)]
}

/// Waits until each of `nodes` is ready and names a leader of every group.
pub(super) async fn led(nodes: &[Node], shards: u32) -> Result<()> {
    for node in nodes {
        let node = node.clone();
        tokio::task::spawn_blocking(move || cluster::await_ready(&node.http, READY)).await??;
    }
    for node in nodes {
        let client = client_of(node)?.with_timeout(Duration::from_secs(2));
        wait::until_async(
            format_args!("node {} to know all leaders", node.id),
            READY,
            async || {
                let status = client.status().await?;
                let led = status
                    .groups
                    .iter()
                    .filter(|group| group.leader_node.is_some())
                    .count();
                ensure!(led > shards as usize, "{led} of {} groups are led", shards + 1);
                Ok(())
            },
        )
        .await?;
    }
    Ok(())
}
