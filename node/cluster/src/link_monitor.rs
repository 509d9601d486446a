//! Decides when links are [checked](check_link), and makes the connections for that.
//!
//! `Hello` measures the links that work, over open connections. This task tries new connections when a probe or a dial has
//! failed. It also measures what a busy CPU adds to a probe.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_proto::internal::PingRequest;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_runtime::next_tick;
use tonic::transport::Channel;

use crate::connectivity::{Connection, Connectivity, PING_TIMEOUT, Prober, check_link};
use crate::peers::{Peers, Purpose, now, response_within};

/// How often a link that is down or suspect is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Checks this node's links, and sets their relays if it `uses_relays`. It never returns.
pub fn monitor_links(peers: Arc<Peers>, uses_relays: bool) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        peers.set_uses_relays(uses_relays);
        tokio::join!(check_suspects(&peers, uses_relays), measure_cpu_delay(&peers));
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

/// While round trips change, probes this node itself beside its peers. A busy CPU delays those probes alike.
async fn measure_cpu_delay(peers: &Peers) {
    let own = peers.own();
    // An address that can't be dialled is reported by the peers, which need it.
    let Ok(channel) = peers.connect_anew(own, None, Purpose::Forward) else {
        return;
    };
    loop {
        next_tick(CHECK_INTERVAL).await;
        let began = now();
        let is_settled = peers.connectivity().is_settled();
        if !is_settled && responds(peers, own, channel.clone()).await {
            peers.change_link(own, |links| links.responded_to_itself(began, now()));
        }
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

async fn responds(peers: &Peers, node: u64, channel: Channel) -> bool {
    let request = PingRequest {
        padding: peers.padding(),
    };
    match response_within(PING_TIMEOUT, LocatorClient::new(channel).ping(request)).await {
        // Another node may have taken over the address.
        Ok(response) => response.get_ref().node_id == node,
        // Only a server can say that it lacks the method, as releases before 0.7 do.
        Err(status) => status.code() == tonic::Code::Unimplemented,
    }
}

impl Prober for Peers {
    fn now(&self) -> Duration {
        now()
    }

    async fn ping(&self, node: u64, connection: Connection) -> bool {
        let channel = match connection {
            Connection::Open => self.dial(node, Purpose::Read),
            Connection::New => self.connect_anew(node, None, Purpose::Probe),
            Connection::Relayed(relay) => self.connect_anew(node, Some(relay), Purpose::Probe),
        };
        match channel {
            Ok(channel) => responds(self, node, channel).await,
            Err(_) => false,
        }
    }

    fn with_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T {
        self.change_link(node, change)
    }
}
