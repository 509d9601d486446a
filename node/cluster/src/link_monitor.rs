//! Finds out whether a link is down, and then which node can relay for it (AVL-3).
//!
//! `Hello` measures the links that work, over open connections. This task tries new connections: when something has
//! failed, and now and then, because a firewall may refuse only those.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_proto::internal::PingRequest;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_runtime::next_round;

use crate::peers::{Peers, Purpose, answer_within, now};

/// The time for a new connection, its handshake and one request, with room for a lost packet.
const PING_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How often a link that is down or suspect is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often a new connection is tried on a link that seems to work.
const REDIAL_INTERVAL: Duration = Duration::from_secs(30);
/// The relays that one check tries.
const MAX_RELAYS_TRIED: usize = 2;

/// Checks this node's links, and sets their relays if it `uses_relays`. It never returns.
pub async fn monitor_links(peers: Arc<Peers>, uses_relays: bool) {
    tokio::join!(check_suspects(&peers, uses_relays), redial(&peers));
}

async fn check_suspects(peers: &Peers, uses_relays: bool) {
    let (mut checks, mut checked) = (FuturesUnordered::new(), BTreeSet::new());
    loop {
        for node in peers.suspects().all() {
            if checked.insert(node) {
                checks.push(check_until_up(peers, node, uses_relays));
            }
        }
        tokio::select! {
            () = peers.suspects().added() => {}
            Some(node) = checks.next() => {
                checked.remove(&node);
                peers.suspects().clear(node);
            }
        }
    }
}

/// One failure only raises a suspicion, because a lost packet may have caused it.
async fn redial(peers: &Peers) {
    loop {
        next_round(REDIAL_INTERVAL).await;
        let pings = peers.others().into_iter().map(|node| async move {
            if !ping(peers, node, None).await {
                peers.suspects().add(node);
            }
        });
        futures_util::future::join_all(pings).await;
    }
}

/// Returns `node` once its link works, or it has left the cluster.
async fn check_until_up(peers: &Peers, node: u64, uses_relays: bool) -> u64 {
    loop {
        let (began, next) = (now(), next_round(CHECK_INTERVAL));
        let was_down = peers.connectivity().is_down(node);
        let succeeded = ping(peers, node, None).await;
        peers.change_link(node, |links| links.dialled(node, succeeded, began, now()));
        let is_down = peers.connectivity().is_down(node);
        if is_down && uses_relays {
            choose_relay(peers, node).await;
        }
        if was_down && !is_down {
            tracing::info!(node, "the link to a peer works again");
        }
        next.await;
        if !is_down {
            return node;
        }
    }
}

/// Traffic goes to a relay only after a request has got through it.
async fn choose_relay(peers: &Peers, node: u64) {
    let candidates = peers.connectivity().relay_candidates(node, now());
    let (before, mut relay) = (peers.connectivity().relay(node), None);
    for via in candidates.into_iter().take(MAX_RELAYS_TRIED) {
        if ping(peers, node, Some(via)).await {
            relay = Some(via);
            break;
        }
    }
    peers.change_link(node, |links| links.set_relay(node, relay));
    match relay {
        _ if relay == before => {}
        Some(relay) => tracing::warn!(
            node,
            relay,
            "the link to a peer is down; another node relays for it"
        ),
        None => tracing::warn!(
            node,
            "the link to a peer is down, and no node relays for it any more"
        ),
    }
}

/// Whether `node` responds on a new connection, directly or through a relay.
async fn ping(peers: &Peers, node: u64, via: Option<u64>) -> bool {
    let Ok(channel) = peers.connect_anew(node, via, Purpose::Probe) else {
        return false;
    };
    let request = PingRequest {
        padding: peers.padding(),
    };
    match answer_within(PING_TIMEOUT, LocatorClient::new(channel).ping(request)).await {
        // Another node may have taken over the address.
        Ok(response) => response.get_ref().node_id == node,
        // Only a server can say that it lacks the method, as releases before 0.7 do.
        Err(status) => status.code() == tonic::Code::Unimplemented,
    }
}
