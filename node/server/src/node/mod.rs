//! Assembles a node: everything between the frontends and the disk. [`start`] lists the parts from the bottom up.

mod advice;
mod features;
mod groups;
mod local_setup;
mod maintenance;
mod membership;
mod metrics;
mod paths;
mod removals;
mod renewal;
mod restore;
mod running;
mod seeds;

use std::sync::Arc;

use quorate_admin::warn_of_unused_limits;

use self::features::Features;
use self::groups::Groups;
use self::maintenance::Maintenance;
use self::metrics::NodeMetrics;
use self::paths::Paths;
use self::running::Node;
use crate::server::{Core, Kind, Start, until};

/// Starts a node, and returns when all of its replicas are open.
pub async fn start(start: Start) -> anyhow::Result<Arc<dyn Core>> {
    let config = &start.config;
    let metrics = &start.metrics;
    let tasks = &start.tasks;
    let readiness = &start.readiness;
    let tls = start.grpc.tls().clone();
    let restore = restore::prepare(config, &start.origins, readiness).await?;
    let (cells, identity) =
        membership::join(start.grpc, start.access, config, metrics, readiness, tasks).await?;
    let (groups, meta_states) = Groups::open(config, &identity, restore, &cells, readiness, tasks).await?;
    membership::follow(&groups.meta, meta_states.clone(), &cells, tasks);
    let paths = Paths::start(config, &groups, metrics, tasks);
    let indexes = paths.reader.indexes().clone();
    let invitations = membership::invitations(config, &identity, groups.audit(), indexes, tls);
    let maintenance = Maintenance::start(config, identity, &groups, meta_states, &cells, readiness, tasks)?;
    let features = Features::start(config, &groups, &paths, &cells, metrics, tasks);
    let node = Arc::new(Node::new(
        config,
        groups,
        paths,
        maintenance,
        features,
        &cells,
        readiness,
    ));

    metrics.collect_from(Arc::new(NodeMetrics::new(&node)));
    // Setting the cells can't fail, because this function runs only once.
    let _ = cells.node.set(Arc::new(node.for_peers(invitations)));
    let _ = cells.public.apis.set(node.apis());
    node.opened().await;
    let view = node.groups.view.clone();
    let limits = config.limits.clone();
    let warning = warn_of_unused_limits(view, readiness.clone(), limits, start.origins);
    tasks.spawn("unused limits", Kind::Passing, move |stop| until(stop, warning));
    tracing::info!(
        cluster = cells.peers.cluster_id().unwrap_or_default(),
        "every replica of this node is open"
    );
    Ok(node)
}
