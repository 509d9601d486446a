//! Looks for missing members at the addresses in the setting `join`. If the addresses of all members have changed, this
//! setting is a node's only way to find the members.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_access::JoinDialer;
use quorate_cluster::{PeerDiscovery, Peers};
use quorate_proto::internal::GetAuthoritiesRequest;
use quorate_proto::internal::join_client::JoinClient;
use quorate_runtime::next_tick;
use quorate_transport::connect_to_join;

const TICK: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Probes the addresses in `seeds` whenever a member is missing. Never returns.
pub(super) async fn probe_seeds(
    seeds: Vec<String>,
    dialer: JoinDialer,
    peer_discovery: PeerDiscovery,
    peers: Arc<Peers>,
) {
    loop {
        next_tick(TICK).await;
        let missing = peers.missing();
        if missing.is_empty() {
            continue;
        }
        let mut found = peers.nodes();
        found.retain(|node| !missing.contains(&node.id));
        let unknown = seeds
            .iter()
            .filter(|seed| found.iter().all(|node| node.grpc != **seed));
        let dialer = &dialer;
        let peer_discovery = &peer_discovery;
        let asked: Vec<_> = unknown.map(|seed| ask(seed, dialer, peer_discovery)).collect();
        join_all(asked).await;
    }
}

async fn ask(seed: &str, dialer: &JoinDialer, peer_discovery: &PeerDiscovery) {
    // The node id in this response is unauthenticated. Peer discovery verifies it afterwards.
    let introduction = async {
        let channel = connect_to_join(dialer.clone(), seed).await?;
        let response = JoinClient::new(channel)
            .get_authorities(GetAuthoritiesRequest {})
            .await?;
        anyhow::Ok(response.get_ref().node_id)
    };
    match tokio::time::timeout(CALL_TIMEOUT, introduction).await {
        Ok(Ok(node)) => peer_discovery.try_seed(node, seed).await,
        failure => tracing::debug!(seed, ?failure, "an address in join doesn't answer"),
    }
}
