//! The first step of a start: the node opens its data directory and its gRPC port, and becomes a member of its cluster.

use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use quorate_access::{AccessControl, Authority, ClusterIds, Descriptors, GrpcPort, JoinDialer, Tls};
use quorate_admin::Invitations;
use quorate_api::Readiness;
use quorate_cluster as cluster;
use quorate_cluster::groups::ReadIndexes;
use quorate_cluster::meta::MetaState;
use quorate_cluster::{Audit, Binding, Bootstrap, DataDir, Gate, Identity, MemberList, MetaReplica, Peers};
use quorate_config::Config;
use quorate_grpc::{Frontend, PublicGate};
use quorate_metrics::Metrics;
use quorate_runtime::{Clock, SystemClock};
use tokio::sync::{Mutex, watch};

use super::{local_setup, removals, renewal, seeds};
use crate::server::{Kind, Tasks, until};
use crate::{grpc, settings};

/// Returns when the node belongs to a cluster, and no peer objects to the state of its data directory.
pub(super) async fn join(
    port: GrpcPort,
    access: Arc<AccessControl>,
    config: &Arc<Config>,
    metrics: &Arc<Metrics>,
    readiness: &Arc<Readiness>,
    tasks: &Tasks,
) -> anyhow::Result<(grpc::Cells, Identity)> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let binding = Binding::open(DataDir::open(&config.data_dir)?, config.node_id)?;
    if config.restore_from.is_some() {
        binding.set_bootstrap(Bootstrap::Restore);
    } else if !config.allow_bootstrap {
        binding.set_bootstrap(Bootstrap::Forbidden);
    }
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
    if let Some(identity) = binding.identity().or_else(|| binding.former().cloned())
        && let Some(member_list) = MemberList::read(binding.dir(), &identity)?
    {
        peers.adopt(member_list);
    }
    peers.note_authority(config.node_id, check_authority(config, &tls)?);

    // The gRPC server starts first, because peers ask for this node's identity before the node belongs to a cluster.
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
            admits_everybody: config.admits_everybody(),
            clock: clock.clone(),
        },
        gate: Arc::new(Gate::new(clock.clone())),
        access,
        relays: config.peer_relay,
        http_scheme: tls.http_scheme(),
    };
    // The gRPC server gets the token that cancels all tasks, so that it stops even if the shutdown begins while the
    // node is still starting.
    let server = tasks.stopping().clone();
    let serving = grpc::serve(port, cells.clone(), server);
    tasks.spawn("gRPC server", Kind::Essential, move |_| serving);

    let identity = cluster::form(&binding, &own, &peers, readiness).await?;
    if let Some(cluster) = tls.cluster() {
        let opened = ClusterIds::named(cluster).open(&identity.cluster_id);
        opened.map_err(|foreign| anyhow::anyhow!(foreign.for_machines()))?;
    }
    probe_peers(&cells, &identity, tasks);
    let called = {
        let peers = peers.clone();
        let readiness = readiness.clone();
        let address = config.advertised_grpc().to_string();
        async move { peers.inbound().await_first_call(&address, &readiness).await }
    };
    tasks.spawn("own address", Kind::Passing, move |stop| until(stop, called));
    start_tasks(config, &cells, &tls, metrics, tasks)?;
    if identity.bootstrap_progress.is_some() {
        let binding = binding.clone();
        let peers = peers.clone();
        let readiness = readiness.clone();
        tasks.spawn("peer binding", Kind::Passing, move |stop| {
            until(stop, cluster::bind_peers(binding, peers, readiness))
        });
    }
    readiness.wait_for(
        "peers",
        "the comparison of this data directory with those of the peers",
    );
    binding.incarnations().unopposed().await;
    readiness.done("peers");
    Ok((cells, identity))
}

/// Starts the tasks that keep this node in touch with the other members.
fn start_tasks(
    config: &Arc<Config>,
    cells: &grpc::Cells,
    tls: &Arc<Tls>,
    metrics: &Arc<Metrics>,
    tasks: &Tasks,
) -> anyhow::Result<()> {
    let peers = || cells.peers.clone();
    tasks.essential(
        "members file",
        cluster::store_members(cells.binding.clone(), peers()),
    );
    tasks.essential("removed nodes", refuse_removed(peers(), cells.access.clone()));
    tasks.essential(
        "removal metrics",
        removals::report_removals(peers(), metrics.clone()),
    );
    tasks.essential(
        "open files",
        warn_of_growth(peers(), Descriptors::of(config).nodes),
    );
    tasks.essential("local setup", local_setup::follow_setup(config.clone(), peers()));
    let renewing = renewal::renew_certificate(tls.clone(), peers(), metrics.clone());
    tasks.essential("certificate renewal", renewing);
    let monitoring = cluster::monitor_links(peers(), config.grpc_listen, config.peer_relay);
    tasks.essential("link monitor", monitoring);
    tasks.essential("locator", cells.peer_discovery().run());
    if !config.join.0.is_empty() {
        let dialer = match tls.cluster() {
            Some(_) => JoinDialer::unverified()?,
            None => JoinDialer::plain(),
        };
        let addresses = config.join.0.iter().map(ToString::to_string).collect();
        tasks.essential(
            "seeds",
            seeds::probe_seeds(addresses, dialer, cells.peer_discovery(), peers()),
        );
    }
    Ok(())
}

/// Warns once if the cluster grows beyond `budgeted`, the number of nodes for which this process has reserved file
/// descriptors. Never returns.
async fn warn_of_growth(peers: Arc<Peers>, budgeted: u64) {
    let is_larger = |member_list: &Option<Arc<MemberList>>| {
        member_list
            .as_ref()
            .is_some_and(|member_list| member_list.nodes.len() as u64 > budgeted)
    };
    if peers.member_lists().wait_for(is_larger).await.is_ok() {
        tracing::warn!(
            budgeted,
            "the cluster has more nodes than this process has kept open files for; raise its limit of open files, and \
             restart it"
        );
    }
    std::future::pending().await
}

/// Returns whether this node has a certificate authority. Fails if that authority couldn't sign the certificates of the
/// node's cluster.
fn check_authority(config: &Config, tls: &Tls) -> anyhow::Result<bool> {
    let Some(folder) = &config.authority_dir else {
        return Ok(false);
    };
    let location = || format!("authority_dir {}", folder.display());
    let authority = Authority::open(folder).with_context(location)?;
    anyhow::ensure!(
        Some(authority.cluster()) == tls.cluster(),
        "{} is for cluster {}, and certificates_dir for another; use the directory that `cert init` created with them",
        location(),
        authority.cluster()
    );
    authority.save_signed(folder).with_context(location)?;
    Ok(true)
}

/// Keeps the certificates of removed nodes from being used as a login. Never returns.
async fn refuse_removed(peers: Arc<Peers>, access: Arc<AccessControl>) {
    let mut member_lists = peers.member_lists();
    loop {
        if let Some(member_list) = member_lists.borrow_and_update().as_ref() {
            access.set_removed_nodes(member_list.removed.clone());
        }
        // This can't fail, because the sender lives as long as `peers`.
        let _ = member_lists.changed().await;
    }
}

/// Starts the task that keeps the peer table in line with the members that the meta group lists.
pub(super) fn follow(
    meta: &MetaReplica,
    states: watch::Receiver<Arc<MetaState>>,
    cells: &grpc::Cells,
    tasks: &Tasks,
) {
    let following = cluster::follow_members(meta.machine.clone(), states, cells.peers.clone());
    tasks.essential("members", following);
}

/// Returns the service with which this node invites and admits other nodes.
pub(super) fn invitations(
    config: &Config,
    identity: &Identity,
    audit: Audit,
    indexes: Arc<ReadIndexes>,
    tls: Arc<Tls>,
) -> Invitations {
    Invitations {
        audit,
        indexes,
        identity: identity.clone(),
        tls,
        authority_dir: config
            .authority_dir
            .clone()
            .map(|folder| Arc::new(Mutex::new(folder))),
        is_development: config.dev_token_sha256.0.is_some(),
    }
}

/// Starts the tasks that compare the state of this node's data directory with the state that its peers remember.
/// Nothing else is exchanged with a peer until that peer has accepted the state.
fn probe_peers(cells: &grpc::Cells, identity: &Identity, tasks: &Tasks) {
    let peers = cells.peers.clone();
    let incarnations = cells.binding.incarnations().clone();
    peers.admit_none();
    tasks.essential("start counts", incarnations.clone().run(peers.clone()));
    let probing = cluster::probe_peers(
        cells.gate.clone(),
        peers,
        identity.clone(),
        incarnations,
        cells.log.clone(),
    );
    tasks.spawn("peer monitor", Kind::Essential, async move |stop| {
        let refused = stop.run_until_cancelled(probing).await;
        refused.map_or(Ok(()), |error| Err(error.into()))
    });
}
