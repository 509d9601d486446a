//! Decides when links are [checked](check_link), and makes the connections for that.
//!
//! `Hello` measures the links that work, over open connections. This task tries new connections: when something has
//! failed, and now and then, because a firewall may refuse only those.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_proto::internal::PingRequest;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_runtime::next_tick;

use crate::connectivity::{Connectivity, PING_TIMEOUT, Prober, check_link};
use crate::peers::{Peers, Purpose, now, response_within};

/// How often a link that is down or suspect is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often a new connection is tried on a link that seems to work.
const REDIAL_INTERVAL: Duration = Duration::from_secs(30);

/// Checks this node's links, and sets their relays if it `uses_relays`. It never returns.
pub fn monitor_links(peers: Arc<Peers>, uses_relays: bool) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        peers.set_uses_relays(uses_relays);
        tokio::join!(check_suspects(&peers, uses_relays), redial(&peers));
    })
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
                // Not when a node is removed, because its last probes end after that.
                peers.forget_former_links();
            }
        }
    }
}

async fn redial(peers: &Peers) {
    loop {
        next_tick(REDIAL_INTERVAL).await;
        peers
            .others()
            .into_iter()
            .for_each(|node| peers.suspects().add(node));
    }
}

/// Returns `node` once its link works, or it has left the cluster.
async fn check_until_up(peers: &Peers, node: u64, uses_relays: bool) -> u64 {
    loop {
        let next = next_tick(CHECK_INTERVAL);
        let works = check_link(peers, node, uses_relays).await;
        // This also bounds the checks of a peer whose link works, and whose requests fail for another reason.
        next.await;
        if works || peers.info(node).is_none() {
            return node;
        }
    }
}

impl Prober for Peers {
    fn now(&self) -> Duration {
        now()
    }

    async fn ping(&self, node: u64, via: Option<u64>) -> bool {
        let Ok(channel) = self.connect_anew(node, via, Purpose::Probe) else {
            return false;
        };
        let request = PingRequest {
            padding: self.padding(),
        };
        match response_within(PING_TIMEOUT, LocatorClient::new(channel).ping(request)).await {
            // Another node may have taken over the address.
            Ok(response) => response.get_ref().node_id == node,
            // Only a server can say that it lacks the method, as releases before 0.7 do.
            Err(status) => status.code() == tonic::Code::Unimplemented,
        }
    }

    fn with_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T {
        self.change_link(node, change)
    }
}
