//! The first step of a start: the node opens its data directory and its gRPC port, and becomes a member of its cluster.

use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use quorate_access::{AccessControl, GrpcPort};
use quorate_api::Readiness;
use quorate_cluster as cluster;
use quorate_cluster::{Binding, DataDir, Gate, Identity, Peers};
use quorate_config::Config;
use quorate_grpc::{Frontend, PublicGate};
use quorate_metrics::Metrics;
use quorate_runtime::{Clock, SystemClock};

use crate::server::{Kind, Tasks, until};
use crate::{grpc, settings};

/// Returns when the node belongs to a cluster, and no peer objects to the state of its data directory.
pub(super) async fn join(
    port: GrpcPort,
    access: Arc<AccessControl>,
    config: &Config,
    metrics: &Arc<Metrics>,
    readiness: &Arc<Readiness>,
    tasks: &Tasks,
) -> anyhow::Result<(grpc::Cells, Identity)> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let binding = Binding::open(DataDir::open(&config.data_dir)?, config.node_id)?;
    binding.database_expected(&config.data_dir.join("db"))?;
    let nodes = settings::nodes(config);
    let own = nodes
        .iter()
        .find(|n| n.id == config.node_id)
        .cloned()
        .context("this node is not in peers")?;
    let peers = Peers::new(config.node_id, nodes);
    let tls = port.tls().clone();
    peers.connect_by(grpc::connect(tls.clone()));
    if let Some(cluster) = tls.cluster() {
        peers.plan_cluster_id(cluster);
    }

    // Peers ask for this node's identity before it belongs to a cluster, so gRPC comes first.
    let cells = grpc::Cells {
        peers: peers.clone(),
        binding: binding.clone(),
        clock: clock.clone(),
        log: Arc::new(OnceLock::new()),
        node: Arc::new(OnceLock::new()),
        public: Frontend {
            gate: PublicGate::default(),
            apis: Arc::new(OnceLock::new()),
            bytes_in_flight: metrics.bytes_in_flight().clone(),
            metrics: metrics.clone(),
            write_timeout: config.write.request_timeout,
            naming: Arc::new(config.naming()),
            features: config.query_features(),
            clock: clock.clone(),
        },
        gate: Arc::new(Gate::new(clock.clone())),
        access,
        http_scheme: tls.http_scheme(),
    };
    // Stops with all other tasks: a node that is still starting has no one else to stop it.
    let server = tasks.stopping().clone();
    let serving = grpc::serve(port, cells.clone(), server);
    tasks.spawn("gRPC server", Kind::Essential, move |_| serving);

    let identity = cluster::form(&binding, &own, &peers, readiness).await?;
    if let Some(cluster) = tls.cluster().filter(|cluster| *cluster != identity.cluster_id) {
        anyhow::bail!(
            "the certificates in certificates_dir are for cluster {cluster}, and this node belongs to {}; make others for \
             that cluster, with the flag --cluster-id {}",
            identity.cluster_id,
            identity.cluster_id
        );
    }
    probe_peers(&cells, &identity, tasks);
    if identity.founding.is_some() {
        let (binding, peers, readiness) = (binding.clone(), peers.clone(), readiness.clone());
        tasks.spawn("founding", Kind::Passing, move |stop| {
            until(stop, cluster::bind_peers(binding, peers, readiness))
        });
    }
    readiness.wait_for(
        "peers",
        "the comparison of this data directory with those of the peers",
    );
    binding.starts().unopposed().await;
    readiness.done("peers");
    Ok((cells, identity))
}

/// Begins to compare this node with its peers. Until a peer agrees, nothing else is exchanged with it.
fn probe_peers(cells: &grpc::Cells, identity: &Identity, tasks: &Tasks) {
    let (peers, starts) = (cells.peers.clone(), cells.binding.starts().clone());
    peers.admit_none();
    tasks.essential("start counts", starts.clone().run(peers.clone()));
    let probing = cluster::probe_peers(
        cells.gate.clone(),
        peers,
        identity.clone(),
        starts,
        cells.log.clone(),
    );
    tasks.spawn("peer monitor", Kind::Essential, async move |stop| {
        let refused = stop.run_until_cancelled(probing).await;
        refused.map_or(Ok(()), |error| Err(error.into()))
    });
}
