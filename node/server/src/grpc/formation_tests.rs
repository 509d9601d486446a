//! Tests that nodes form a cluster, with real gRPC servers.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_access::{AccessControl, Tls};
use quorate_api::Readiness;
use quorate_cluster::{Binding, DataDir, Identity, NodeInfo, Peers, bind_peers, form};
use quorate_proto::internal::{FoundRequest, HelloRequest, MetaReplica};
use quorate_test_support::wait;

pub(super) const LIMIT: Duration = Duration::from_secs(60);

fn binding(dir: &Path, own: u64) -> Arc<Binding> {
    Binding::open(DataDir::open(dir).unwrap(), own).unwrap()
}

fn from(node_id: u64) -> HelloRequest {
    HelloRequest {
        node_id,
        ..HelloRequest::default()
    }
}

fn bind_request(cluster: &str) -> FoundRequest {
    let meta_replicas = (1..=3).map(|n| MetaReplica { node: n, replica: n }).collect();
    FoundRequest {
        cluster_id: cluster.into(),
        origin: String::new(),
        founder: 1,
        meta_replicas,
        first_level: None,
    }
}

/// The parts of a node that formation needs: a listening server and a data directory.
pub(super) struct Former {
    own: NodeInfo,
    pub(super) listener: SocketAddr,
    pub(super) peers: Arc<Peers>,
    binding: Arc<Binding>,
    readiness: Arc<Readiness>,
    pub(super) stop: tokio_util::sync::CancellationToken,
}

pub(super) async fn listeners(count: usize) -> (Vec<tokio::net::TcpListener>, Vec<NodeInfo>) {
    let mut listeners = Vec::new();
    let mut nodes = Vec::new();
    for id in 1..=count as u64 {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let grpc = listener.local_addr().unwrap().to_string();
        nodes.push(NodeInfo {
            id,
            grpc,
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        });
        listeners.push(listener);
    }
    (listeners, nodes)
}

impl Former {
    pub(super) fn start(
        dir: &Path,
        id: u64,
        listener: tokio::net::TcpListener,
        nodes: &[NodeInfo],
    ) -> Former {
        Former::start_with(dir, id, listener, nodes, Arc::new(Tls::none()))
    }

    pub(super) fn start_with(
        dir: &Path,
        id: u64,
        listener: tokio::net::TcpListener,
        nodes: &[NodeInfo],
        tls: Arc<Tls>,
    ) -> Former {
        let peers = Peers::new(id, nodes.to_vec());
        peers.connect_by(crate::grpc::connect(tls.clone()));
        if let Some(cluster) = tls.cluster() {
            peers.plan_cluster_id(cluster);
        }
        let binding = binding(dir, id);
        let config = quorate_config::Config::default();
        let metrics = quorate_metrics::Metrics::new(&config);
        let address = listener.local_addr().unwrap();
        let port = quorate_access::GrpcPort::new(listener, tls, &config, &metrics);
        let cells = crate::grpc::Cells {
            relays: true,
            http_scheme: "http",
            peers: peers.clone(),
            binding: binding.clone(),
            clock: Arc::new(quorate_runtime::SystemClock),
            log: Arc::default(),
            node: Arc::default(),
            public: quorate_grpc::Frontend {
                gate: quorate_grpc::PublicGate::default(),
                apis: Arc::default(),
                bytes_in_flight: metrics.bytes_in_flight().clone(),
                metrics: metrics.clone(),
                write_timeout: Duration::from_secs(1),
                naming: Arc::default(),
                features: config.query_features(),
                admits_everybody: config.admits_everybody(),
                clock: Arc::new(quorate_runtime::SystemClock),
            },
            gate: Arc::new(quorate_cluster::Gate::new(Arc::new(quorate_runtime::SystemClock))),
            access: AccessControl::new(
                &config,
                port.tls(),
                Arc::new(quorate_runtime::SystemClock),
                &metrics,
            ),
        };
        let stop = tokio_util::sync::CancellationToken::new();
        tokio::spawn(crate::grpc::serve(port, cells, stop.clone()));
        let own = nodes.iter().find(|n| n.id == id).unwrap().clone();
        Former {
            own,
            listener: address,
            peers,
            binding,
            readiness: Arc::default(),
            stop,
        }
    }

    /// Forms the cluster, and then binds the peers if this is the bootstrapping node.
    pub(super) async fn form(&self) -> Identity {
        let Former {
            own,
            peers,
            binding,
            readiness,
            ..
        } = self;
        let identity = form(binding, own, peers, readiness).await.unwrap();
        if identity.bootstrap_progress.is_some() {
            bind_peers(binding.clone(), peers.clone(), readiness.clone()).await;
        }
        identity
    }
}

#[tokio::test]
async fn three_empty_nodes_become_one_cluster_and_remember_it() {
    let tmp = tempfile::tempdir().unwrap();
    let (listeners, nodes) = listeners(3).await;
    let dir = |id: u64| tmp.path().join(id.to_string());
    let formers: Vec<Former> = listeners
        .into_iter()
        .zip(1..)
        .map(|(listener, id)| Former::start(&dir(id), id, listener, &nodes))
        .collect();
    let formed = futures_util::future::join_all(formers.iter().map(Former::form)).await;
    let bootstrapping = formed.iter().filter(|i| i.bootstrap_progress.is_some());
    assert_eq!(bootstrapping.map(|i| i.node_id).collect::<Vec<_>>(), [1]);
    let replicas: Vec<_> = formed.iter().map(|i| i.meta_replica).collect();
    assert_eq!(replicas, [Some(1), Some(2), Some(3)]);
    assert!(
        formed
            .iter()
            .all(|i| i.is_of(&formed[0].cluster_id, &formed[0].origin)
                && i.cluster_id.len() == 32
                && !i.origin.is_empty())
    );
    assert!(formers.iter().all(|f| f.readiness.pending().is_empty()));
    // The bootstrapping node has finished and has recorded that on disk, so it no longer waits for any peer.
    assert_eq!(formers[0].binding.identity().unwrap().bootstrap_progress, None);
    assert!(!formers[0].binding.hello(&from(3), 0).awaiting_caller);
    for former in &formers {
        former.stop.cancel();
    }
}

/// Any node may be the first leader of the meta group, even a node whose DNS server doesn't know all peers yet.
#[tokio::test]
async fn every_initial_node_knows_the_first_level_without_hearing_from_its_peers() {
    let tmp = tempfile::tempdir().unwrap();
    let (listeners, nodes) = listeners(3).await;
    let start =
        |(listener, id): (_, u64)| Former::start(&tmp.path().join(id.to_string()), id, listener, &nodes);
    let formers: Vec<Former> = listeners.into_iter().zip(1..).map(start).collect();
    futures_util::future::join_all(formers.iter().map(Former::form)).await;
    for former in &formers {
        former.stop.cancel();
    }
    for former in &formers {
        let has_lost_peers = async || {
            anyhow::ensure!(
                former.peers.common_level().is_err(),
                "they still count as reachable"
            );
            Ok(())
        };
        wait::until_async("the peers to be unreachable", LIMIT, has_lost_peers)
            .await
            .unwrap();
        assert_eq!(former.peers.first_level(), Some(quorate_cluster::level::HIGHEST));
    }
}

#[tokio::test]
async fn an_empty_node_waits_for_unreachable_peers_and_names_them() {
    let tmp = tempfile::tempdir().unwrap();
    let (mut listeners, nodes) = listeners(3).await;
    let former = Former::start(tmp.path(), 1, listeners.remove(0), &nodes);
    drop(listeners);
    let waits = async {
        while former.readiness.pending().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        identity = former.form() => panic!("formed alone: {identity:?}"),
        () = waits => {}
    }
    let waits = former.readiness.pending().join("\n");
    assert!(
        waits.contains(&nodes[1].grpc) && waits.contains(&nodes[2].grpc),
        "{waits}"
    );
    assert_eq!(former.binding.identity(), None);
    former.stop.cancel();
}

#[tokio::test]
async fn an_empty_node_that_meets_a_cluster_never_bootstraps_another() {
    let tmp = tempfile::tempdir().unwrap();
    let (mut listeners, nodes) = listeners(2).await;
    // Node 2 belongs to a cluster, but has no log with which it could admit a node. Node 1 is empty, and would be the
    // bootstrapping node of a new cluster.
    let bound = Former::start(&tmp.path().join("2"), 2, listeners.remove(1), &nodes);
    bound.binding.bind_initial_node(&bind_request("a")).unwrap();
    bound.peers.set_cluster("a", "");
    let empty = Former::start(&tmp.path().join("1"), 1, listeners.remove(0), &nodes);
    let asked_to_join = async {
        while !empty
            .readiness
            .pending()
            .iter()
            .any(|wait| wait.contains("meta group to answer"))
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        identity = empty.form() => panic!("formed: {identity:?}"),
        () = asked_to_join => {}
    }
    assert_eq!(empty.binding.identity(), None);
    // The empty node knows the members of that cluster by now, so it also objects if one of its peers tries to
    // bootstrap.
    let response = quorate_cluster::serve_hello(&empty.binding, &empty.peers, &from(2), 0);
    assert_eq!(
        response.bootstrap.unwrap().objection(),
        quorate_proto::internal::BootstrapObjection::Claimed
    );
    empty.stop.cancel();
    bound.stop.cancel();
}
