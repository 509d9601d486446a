//! Exposes metrics that tell the alert `QuorateNodeSilent` which nodes were removed, and so are unreachable on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate_cluster::Peers;
use quorate_metrics::Metrics;

/// How long a removal is reported. This can be short, because the alert looks for a removal in the last hour, and a few
/// samples within that hour are enough.
const REPORTED_FOR: Duration = Duration::from_secs(10 * 60);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Which {
    node: u64,
}

/// Exposes this node's id and the recently removed nodes as metrics. Never returns.
pub(super) async fn report_removals(peers: Arc<Peers>, metrics: Arc<Metrics>) {
    let id = Gauge::<i64>::default();
    let removed = Family::<Which, Gauge>::default();
    id.set(i64::try_from(peers.own()).unwrap_or(i64::MAX));
    removed.get_or_create(&Which { node: peers.own() }).set(0);
    metrics.register(|registry| {
        registry.register("quorate_node_id", "The id of this node", id);
        let help = "1 for ten minutes after a node was removed from the cluster; 0 for this node";
        registry.register("quorate_node_removed", help, removed.clone());
    });
    let mut member_lists = peers.member_lists();
    let mut members = BTreeSet::new();
    let mut reported = BTreeMap::new();
    loop {
        if let Some(member_list) = member_lists.borrow_and_update().clone() {
            for &node in member_list.removed.intersection(&members) {
                removed.get_or_create(&Which { node }).set(1);
                reported.insert(node, Instant::now());
            }
            members = member_list.nodes.keys().copied().collect();
        }
        reported.retain(|&node, since| {
            let is_recent = since.elapsed() < REPORTED_FOR;
            if !is_recent {
                removed.remove(&Which { node });
            }
            is_recent
        });
        // The result is ignored. The channel can't close, because the sender lives as long as `peers`.
        let _ = tokio::time::timeout(REPORTED_FOR / 10, member_lists.changed()).await;
    }
}
