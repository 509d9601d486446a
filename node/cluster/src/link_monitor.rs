//! Decides when links are [checked](check_link), and opens the connections that the checks use.
//!
//! `Hello` measures the links that work, over open connections. This task tries new connections when a probe or a dial
//! has failed. It also measures how much a busy CPU delays a probe.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_proto::append_causes;
use quorate_proto::internal::PingRequest;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_runtime::next_tick;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::connectivity::{Checked, Connection, Connectivity, PING_TIMEOUT, Prober, check_link};
use crate::level;
use crate::peers::{Peers, Purpose, now, response_within};

/// How often a link that is down or suspect is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of failed checks after which the cause is first logged. It is logged again whenever the number has
/// doubled. A quick restart of the peer causes fewer failures than this.
const FAILURES_BEFORE_LOG: u64 = 4;

/// Checks this node's links. If `uses_relays` is set, it also chooses their relays. `listener` is the address at which
/// this node listens for gRPC. Never returns.
pub fn monitor_links(peers: Arc<Peers>, listener: SocketAddr, uses_relays: bool) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        peers.set_uses_relays(uses_relays);
        tokio::join!(
            check_suspects(&peers, uses_relays),
            measure_cpu_delay(&peers, listener)
        );
    })
}

async fn check_suspects(peers: &Peers, uses_relays: bool) {
    let mut checks = FuturesUnordered::new();
    let mut checked = BTreeSet::new();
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
                // The links to removed nodes are forgotten here and not at the time of the removal, because the last
                // probes of a node end after its removal.
                peers.forget_former_links();
            }
        }
    }
}

/// Sends probes to this node itself while the round trips to its peers are changing. A busy CPU delays these probes as
/// much as it delays the probes to peers.
///
/// The probes go to the `listener`, because the address that peers use may lead over a network, for example to a proxy.
async fn measure_cpu_delay(peers: &Peers, mut listener: SocketAddr) {
    if listener.ip().is_unspecified() {
        listener.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let own = peers.own();
    let channel = peers.connect_to(own, &listener.to_string(), Purpose::Forward);
    let ping_itself = || async { ping_over(peers, own, channel.clone().map_err(PingError::Failed)?).await };
    let mut has_warned = false;
    loop {
        next_tick(CHECK_INTERVAL).await;
        if peers.connectivity().is_settled() {
            continue;
        }
        let began = now();
        match ping_itself().await {
            Ok(()) => peers.change_link(own, |links| links.responded_to_itself(began, now())),
            // A timeout is ignored. A node that is this busy also misses its peers' probes, and the peers report that.
            Err(PingError::TimedOut) => {}
            Err(_) if has_warned => {}
            Err(cause) => {
                has_warned = true;
                tracing::warn!(
                    %listener,
                    %cause,
                    "this node can't reach its own gRPC port, so it may take busy CPUs for slow links"
                );
            }
        }
    }
}

/// Checks the link to `node` until the link works or the node has left the cluster, and then returns `node`.
async fn check_until_up(peers: &Peers, node: u64, uses_relays: bool) -> u64 {
    let mut failures: u64 = 0;
    loop {
        let next = next_tick(CHECK_INTERVAL);
        let checked = check_link(peers, node, uses_relays).await;
        if let Checked::Failing(cause) = &checked {
            failures += 1;
            if failures >= FAILURES_BEFORE_LOG && failures.is_power_of_two() {
                let address = peers.info(node).map(|info| info.grpc);
                tracing::warn!(node, address, %cause, "new connections to a peer fail");
            }
        }
        // The wait comes before the return. So a peer whose link works, but whose requests keep failing for another
        // reason, is checked only once per interval.
        next.await;
        if matches!(checked, Checked::Up) || peers.info(node).is_none() {
            return node;
        }
    }
}

/// Why a peer hasn't responded to a ping.
#[derive(Debug, thiserror::Error)]
pub enum PingError {
    /// Another node has responded.
    #[error("node {0} responds at its address")]
    OtherNode(u64),
    /// A server has responded that it lacks the ping method. The peer is known to have that method, so the server is
    /// another program.
    #[error("another program responds at its address")]
    OtherProgram,
    /// Nothing has responded in time.
    #[error(
        "no response within {PING_TIMEOUT:?}; check the name server, the firewall, the route and its MTU"
    )]
    TimedOut,
    /// The connection or the request has failed.
    #[error("{}", append_causes(.0.message().to_owned(), .0))]
    Failed(Status),
}

async fn ping_over(peers: &Peers, node: u64, channel: Channel) -> Result<(), PingError> {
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
        Ok(responder) => Err(PingError::OtherNode(responder)),
        Err(status) => match status.code() {
            Code::Unimplemented if has_method() => Err(PingError::OtherProgram),
            // The peer's release has no pings, but the link works: only a server can say that it lacks the method.
            Code::Unimplemented => Ok(()),
            Code::DeadlineExceeded => Err(PingError::TimedOut),
            _ => Err(PingError::Failed(status)),
        },
    }
}

impl Prober for Peers {
    type Error = PingError;

    fn now(&self) -> Duration {
        now()
    }

    async fn ping(&self, node: u64, connection: Connection) -> Result<(), PingError> {
        let channel = match connection {
            Connection::Open => self.dial(node, Purpose::Read),
            Connection::New => self.connect_anew(node, None, Purpose::Probe),
            Connection::Relayed(relay) => self.connect_anew(node, Some(relay), Purpose::Probe),
        };
        ping_over(self, node, channel.map_err(PingError::Failed)?).await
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
        peers.ping(2, Connection::New).await.unwrap();
        peers.note_release(2, "0.7.0", 7);
        let cause = peers.ping(2, Connection::New).await.unwrap_err();
        assert_eq!(cause.to_string(), "another program responds at its address");
    }
}
