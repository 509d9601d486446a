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
use quorate_proto::append_causes;
use quorate_proto::internal::PingRequest;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_runtime::next_tick;
use tonic::Code;
use tonic::transport::Channel;

use crate::connectivity::{Connection, Connectivity, PING_TIMEOUT, Prober, check_link};
use crate::level;
use crate::peers::{Peers, Purpose, now, response_within};

/// How often a link that is down or suspect is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The cause is logged after this many failed checks, and whenever their number has doubled. A quick restart causes fewer.
const FAILURES_BEFORE_LOG: u64 = 4;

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
        if !is_settled && ping_over(peers, own, channel.clone()).await.is_ok() {
            peers.change_link(own, |links| links.responded_to_itself(began, now()));
        }
    }
}

/// Returns `node` once its link works, or it has left the cluster.
async fn check_until_up(peers: &Peers, node: u64, uses_relays: bool) -> u64 {
    let mut failures: u64 = 0;
    loop {
        let next = next_tick(CHECK_INTERVAL);
        let log_cause = async {
            let is_due = failures >= FAILURES_BEFORE_LOG && failures.is_power_of_two();
            if is_due && let Err(cause) = ping(peers, node, Connection::New).await {
                let address = peers.info(node).map(|info| info.grpc);
                tracing::warn!(node, address, cause, "new connections to a peer fail");
            }
        };
        let (works, ()) = tokio::join!(check_link(peers, node, uses_relays), log_cause);
        // This also bounds the checks of a peer whose link works, and whose requests fail for another reason.
        next.await;
        if works || peers.info(node).is_none() {
            return node;
        }
        failures += 1;
    }
}

/// Sends `node` a padded request. The error is a sentence for the log.
async fn ping(peers: &Peers, node: u64, connection: Connection) -> Result<(), String> {
    let channel = match connection {
        Connection::Open => peers.dial(node, Purpose::Read),
        Connection::New => peers.connect_anew(node, None, Purpose::Probe),
        Connection::Relayed(relay) => peers.connect_anew(node, Some(relay), Purpose::Probe),
    };
    ping_over(
        peers,
        node,
        channel.map_err(|status| status.message().to_owned())?,
    )
    .await
}

async fn ping_over(peers: &Peers, node: u64, channel: Channel) -> Result<(), String> {
    let request = PingRequest {
        padding: peers.padding(),
    };
    let response = response_within(PING_TIMEOUT, LocatorClient::new(channel).ping(request)).await;
    let has_method = || {
        peers
            .release(node)
            .is_some_and(|release| release.highest_level >= level::PINGS)
    };
    match response.map(|response| response.get_ref().node_id) {
        Ok(responder) if responder == node => Ok(()),
        Ok(responder) => Err(format!("node {responder} responds at its address")),
        Err(status) => match status.code() {
            Code::Unimplemented if has_method() => Err("another program responds at its address".to_owned()),
            // Only a server can say that it lacks the method.
            Code::Unimplemented => Ok(()),
            Code::DeadlineExceeded => Err(format!(
                "no response within {PING_TIMEOUT:?}; check the name server, the firewall, the route and its MTU"
            )),
            _ => Err(append_causes(status.message().to_owned(), &status)),
        },
    }
}

impl Prober for Peers {
    fn now(&self) -> Duration {
        now()
    }

    async fn ping(&self, node: u64, connection: Connection) -> bool {
        ping(self, node, connection).await.is_ok()
    }

    fn with_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T {
        self.change_link(node, change)
    }
}

#[cfg(test)]
mod tests {
    use tokio_stream::wrappers::TcpListenerStream;

    use super::*;
    use crate::meta::test_cluster;

    #[tokio::test]
    async fn a_server_without_pings_counts_as_the_peer_only_if_its_release_has_none() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut node = test_cluster().nodes[&2].clone();
        node.grpc = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder().add_routes(tonic::service::Routes::default());
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let peers = Peers::new(1, [node]);

        peers.note_release(2, "0.6.0", 6);
        assert!(peers.ping(2, Connection::New).await);
        peers.note_release(2, "0.7.0", 7);
        let cause = ping(&peers, 2, Connection::New).await.unwrap_err();
        assert_eq!(cause, "another program responds at its address");
    }
}
