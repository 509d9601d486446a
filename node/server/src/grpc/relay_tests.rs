//! The link monitor, and connections through a third node (AVL-3).

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_access::{Authority, Tls};
use quorate_cluster::{LinkState, Purpose, hello, monitor_links};
use quorate_proto::internal::TunnelFrame;
use quorate_proto::internal::relay_client::RelayClient;
use quorate_proto::{ErrorCode, code_of};
use quorate_test_support::wait;
use quorate_transport::MAX_TUNNELS;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::Sender;
use tokio::task::{JoinHandle, JoinSet};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::formation_tests::{Former, LIMIT, listeners};
use super::guard_tests::{CLUSTER, tls};

/// Starts three nodes. The first node reaches the second through a proxy. Also returns the proxy's task: aborting it
/// cuts that link.
async fn cluster(dir: &Path, tls: impl Fn(u64) -> Arc<Tls>) -> (Vec<Former>, JoinHandle<()>) {
    let (listeners, nodes) = listeners(3).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut through_proxy = nodes.clone();
    let target = std::mem::replace(
        &mut through_proxy[1].grpc,
        proxy.local_addr().unwrap().to_string(),
    );
    let proxy = tokio::spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            let mut near = proxy.accept().await.unwrap().0;
            let mut far = TcpStream::connect(&target).await.unwrap();
            connections.spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
        }
    });
    let start = |(id, listener): (u64, _)| {
        let nodes = if id == 1 { &through_proxy } else { &nodes };
        Former::start_with(&dir.join(id.to_string()), id, listener, nodes, tls(id))
    };
    let formers: Vec<Former> = (1..).zip(listeners).map(start).collect();
    futures_util::future::join_all(formers.iter().map(Former::form)).await;
    (formers, proxy)
}

async fn a_cut_link_gets_a_relay(dir: &Path, tls: impl Fn(u64) -> Arc<Tls>) {
    let (nodes, proxy) = cluster(dir, tls).await;
    let one = &nodes[0].peers;
    let three = &nodes[2].peers;
    tokio::spawn(monitor_links(one.clone(), nodes[0].listener, true));
    proxy.abort();
    assert!(proxy.await.is_err());
    let relayed = async {
        let mut rounds = tokio::time::interval(Duration::from_millis(100));
        while !hello(one, 2).await.is_ok_and(|response| response.node_id == 2) {
            hello(three, 2).await.unwrap();
            hello(one, 3).await.unwrap();
            rounds.tick().await;
        }
    };
    tokio::time::timeout(LIMIT, relayed).await.unwrap();
    // Node 2 has learned the link's state from the `Hello` that came through the relay.
    let links = nodes[1].peers.links();
    let link = links.iter().find(|link| (link.from, link.to) == (1, 2)).unwrap();
    assert_eq!((link.state, link.relay), (LinkState::Down, Some(3)));
    nodes.iter().for_each(|node| node.stop.cancel());
}

#[tokio::test]
async fn a_cut_link_gets_a_relay_without_certificates() {
    let tmp = tempfile::tempdir().unwrap();
    a_cut_link_gets_a_relay(tmp.path(), |_| Arc::new(Tls::none())).await;
}

#[tokio::test]
async fn a_cut_link_gets_a_relay_and_its_ends_show_their_own_certificates() {
    let tmp = tempfile::tempdir().unwrap();
    let mut authority = Authority::new(CLUSTER).unwrap();
    let folder = |node: u64| tmp.path().join(format!("node-{node}"));
    for node in 1..=3 {
        let issued = authority.node(node, &[], 1).unwrap();
        authority.save_issued(&issued, &folder(node)).unwrap();
    }
    a_cut_link_gets_a_relay(tmp.path(), |node| tls(&folder(node), node)).await;
}

#[tokio::test]
async fn a_node_measures_its_cpu_delay_at_its_listener_and_not_at_the_address_for_peers() {
    let tmp = tempfile::tempdir().unwrap();
    let (mut listeners, nodes) = listeners(2).await;
    // Nothing accepts connections at the address that node 1 has for itself.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut behind_proxy = nodes.clone();
    behind_proxy[0].grpc = silent.local_addr().unwrap().to_string();
    let two = Former::start(&tmp.path().join("2"), 2, listeners.remove(1), &nodes);
    let one = Former::start(&tmp.path().join("1"), 1, listeners.remove(0), &behind_proxy);
    tokio::join!(one.form(), two.form());
    tokio::spawn(monitor_links(one.peers.clone(), one.listener, true));
    // Probe a second time, because the state of a link isn't settled after a single probe.
    hello(&one.peers, 2).await.unwrap();

    let has_measured = async || {
        let report = hello(&two.peers, 1).await?.connectivity.unwrap();
        anyhow::ensure!(report.cpu_delay_us > Some(0), "it reports no delay");
        Ok(())
    };
    wait::until_async("node 1 to probe itself", LIMIT, has_measured)
        .await
        .unwrap();
    one.stop.cancel();
    two.stop.cancel();
}

/// Opens a tunnel from `node` through node 3. The tunnel stays open until the returned `Sender` is dropped.
async fn tunnel(node: &Former, to: u64) -> Result<(Sender<TunnelFrame>, Streaming<TunnelFrame>), Status> {
    let (sender, frames) = tokio::sync::mpsc::channel(1);
    let data = Default::default();
    sender.send(TunnelFrame { to, data }).await.unwrap();
    let request = node.peers.request(ReceiverStream::new(frames), None);
    let response = RelayClient::new(node.peers.channel(3, Purpose::Log)?)
        .tunnel(request)
        .await?;
    Ok((sender, response.into_inner()))
}

#[tokio::test]
async fn a_relay_connects_only_to_third_members_and_up_to_its_limit() {
    let tmp = tempfile::tempdir().unwrap();
    let (nodes, _proxy) = cluster(tmp.path(), |_| Arc::new(Tls::none())).await;
    for to in [0, 1, 3, 4] {
        let refused = tunnel(&nodes[0], to).await.unwrap_err();
        assert_eq!(
            refused.message(),
            format!("node {to} is not a third member of this cluster")
        );
    }
    let mut tunnels = Vec::new();
    for (node, to) in [(0, 2), (1, 1)].into_iter().cycle().take(MAX_TUNNELS) {
        tunnels.push(tunnel(&nodes[node], to).await.unwrap());
    }
    let refused = tunnel(&nodes[0], 2).await.unwrap_err();
    assert_eq!(code_of(&refused), ErrorCode::Overloaded);
    assert!(refused.message().contains("relays 128 connections"), "{refused}");
    hello(&nodes[0].peers, 3).await.unwrap();

    let (sender, mut frames) = tunnels.pop().unwrap();
    drop(sender);
    let ended = async { while frames.message().await.unwrap().is_some() {} };
    tokio::time::timeout(LIMIT, ended).await.unwrap();
    tunnel(&nodes[0], 2).await.unwrap();
    nodes.iter().for_each(|node| node.stop.cancel());
}
