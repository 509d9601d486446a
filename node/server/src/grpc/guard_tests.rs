//! Checks that only nodes can call the internal services, for each of their methods.

use std::path::Path;
use std::sync::Arc;

use http::{HeaderMap, Request};
use quorate_access::{Authority, Tls};
use quorate_config::Config;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_proto::internal::{FindMemberRequest, NodeAddress};
use quorate_proto::{CLUSTER_ID_HEADER, ERROR_CODE_HEADER, ErrorCode, METHODS, NODE_ID_HEADER, PASS_HEADER};
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tower::{Service as _, ServiceExt as _};

use super::formation_tests::{Former, listeners};

pub(super) const CLUSTER: &str = "00112233445566778899aabbccddeeff";

/// Returns all methods of the internal services, except `Vouch` and those that check their callers themselves.
fn methods() -> Vec<&'static str> {
    let internal = METHODS
        .iter()
        .filter(|path| path.starts_with("/quorate.internal."));
    let guarded: Vec<_> = internal
        .copied()
        .filter(|path| !path.ends_with("/Vouch") && !path.starts_with("/quorate.internal.v1.Join/"))
        .filter(|path| !path.starts_with("/quorate.internal.v1.Locator/"))
        .collect();
    assert!(guarded.len() >= 13, "{guarded:?}");
    guarded
}

/// Calls a method without a message, and returns how the call ends.
async fn outcome(channel: &Channel, path: &str, headers: &HeaderMap) -> String {
    let mut request = Request::post(path)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::empty())
        .unwrap();
    request.headers_mut().extend(headers.clone());
    let response = channel.clone().ready().await.unwrap().call(request).await;
    let text = |headers: &HeaderMap| Some(headers.get(ERROR_CODE_HEADER)?.to_str().unwrap().to_owned());
    match response {
        Ok(response) => text(response.headers()).unwrap_or_else(|| "answered".into()),
        Err(error) => format!("{error:?}"),
    }
}

async fn assert_refused(channel: &Channel, who: &str, headers: &[(&'static str, &str)]) {
    let headers = headers
        .iter()
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
    let headers: HeaderMap = headers.collect();
    for method in methods() {
        let outcome = outcome(channel, method, &headers).await;
        assert_eq!(outcome, ErrorCode::UnknownCaller.name(), "{who} called {method}");
    }
}

#[tokio::test]
async fn without_certificates_a_node_is_asked_whether_it_calls() {
    let tmp = tempfile::tempdir().unwrap();
    let (mut listeners, nodes) = listeners(2).await;
    let one = Former::start(&tmp.path().join("1"), 1, listeners.remove(0), &nodes);
    let two = Former::start(&tmp.path().join("2"), 2, listeners.remove(0), &nodes);
    tokio::join!(one.form(), two.form());
    let cluster = one.peers.cluster_id().unwrap().to_owned();
    let stranger = Endpoint::from_shared(format!("http://{}", nodes[0].grpc))
        .unwrap()
        .connect_lazy();
    assert_refused(&stranger, "a stranger", &[]).await;
    // A stranger can send the right cluster id, because the id is no secret: every client receives it.
    let claims = [(CLUSTER_ID_HEADER, cluster.as_str()), (NODE_ID_HEADER, "2")];
    assert_refused(&stranger, "a stranger without a pass", &claims).await;
    let claims = [
        claims[0],
        claims[1],
        (PASS_HEADER, "000102030405060708090a0b0c0d0e0f"),
    ];
    assert_refused(&stranger, "a stranger with a made-up pass", &claims).await;
    // The real node 2 is let through with the same call.
    let hello = quorate_cluster::hello(&two.peers, 1).await.unwrap();
    assert_eq!(hello.cluster_id, cluster);
    one.stop.cancel();
    two.stop.cancel();
}

pub(super) fn tls(folder: &Path, node_id: u64) -> Arc<Tls> {
    let config = Config {
        node_id,
        certificates_dir: Some(folder.to_owned()),
        ..Config::default()
    };
    Arc::new(Tls::open(&config).unwrap())
}

/// Connects to node 1 as the node `own` would, with the certificate in `folder`.
fn channel(folder: &Path, own: u64, address: &str) -> Channel {
    let connect = super::connect(tls(folder, own));
    connect(
        &Endpoint::from_static("http://node"),
        quorate_cluster::Dial::direct(1, address),
    )
}

#[tokio::test]
async fn with_certificates_only_the_node_itself_gets_in() {
    let tmp = tempfile::tempdir().unwrap();
    let folder = |name: &str| tmp.path().join(name);
    let mut ours = Authority::new(CLUSTER).unwrap();
    let mut others = Authority::new(CLUSTER).unwrap();
    for node in 1..=2 {
        let issued = ours.node(node, &[], 1).unwrap();
        ours.save_issued(&issued, &folder(&format!("node-{node}")))
            .unwrap();
    }
    // A certificate with the same names, signed by an authority that the cluster doesn't trust.
    let foreign = others.node(2, &[], 1).unwrap();
    others.save_issued(&foreign, &folder("foreign")).unwrap();
    let (mut listeners, nodes) = listeners(2).await;
    let start = |id: u64, listener| {
        let tls = tls(&folder(&format!("node-{id}")), id);
        Former::start_with(&folder(&id.to_string()), id, listener, &nodes, tls)
    };
    let one = start(1, listeners.remove(0));
    let two = start(2, listeners.remove(0));
    let (identity, _) = tokio::join!(one.form(), two.form());
    assert_eq!(identity.cluster_id, CLUSTER, "the certificates decide");

    let address = &nodes[0].grpc;
    let as_node_2 = [(CLUSTER_ID_HEADER, CLUSTER), (NODE_ID_HEADER, "2")];
    let own = channel(&folder("node-2"), 2, address);
    let as_node_3 = [(CLUSTER_ID_HEADER, CLUSTER), (NODE_ID_HEADER, "3")];
    assert_refused(&own, "node 2 as node 3", &as_node_3).await;
    let vouch = outcome(&own, "/quorate.internal.v1.Peer/Vouch", &HeaderMap::new()).await;
    assert_eq!(vouch, ErrorCode::UnknownCaller.name());
    let headers = as_node_2
        .iter()
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
    let headers: HeaderMap = headers.collect();
    for method in methods() {
        assert_ne!(
            outcome(&own, method, &headers).await,
            ErrorCode::UnknownCaller.name(),
            "{method}"
        );
    }
    let plain = Endpoint::from_shared(format!("http://{address}"))
        .unwrap()
        .connect_lazy();
    let foreign = channel(&folder("foreign"), 2, address);
    for (who, channel) in [("without TLS", plain), ("with a foreign certificate", foreign)] {
        let ended = outcome(&channel, methods()[0], &headers).await;
        assert!(ended.contains("transport"), "{who}: {ended}");
    }
    one.stop.cancel();
    two.stop.cancel();
}

#[tokio::test]
async fn with_certificates_a_stranger_cannot_claim_a_single_node() {
    let tmp = tempfile::tempdir().unwrap();
    let folder = |name: &str| tmp.path().join(name);
    let mut authority = Authority::new(CLUSTER).unwrap();
    for node in [1, 3] {
        let issued = authority.node(node, &[], 1).unwrap();
        authority
            .save_issued(&issued, &folder(&format!("node-{node}")))
            .unwrap();
    }
    let (mut listeners, nodes) = listeners(1).await;
    let one = Former::start_with(
        &folder("1"),
        1,
        listeners.remove(0),
        &nodes,
        tls(&folder("node-1"), 1),
    );
    let as_node_2 = FindMemberRequest {
        cluster_id: CLUSTER.into(),
        caller: Some(NodeAddress {
            node_id: 2,
            grpc: nodes[0].grpc.clone(),
            start_count: 1,
        }),
        wanted: 1,
        ..FindMemberRequest::default()
    };
    let anonymous = quorate_access::JoinDialer::unverified().unwrap();
    let anonymous = quorate_transport::connect_to_join(anonymous, &nodes[0].grpc).await;
    for channel in [anonymous.unwrap(), channel(&folder("node-3"), 3, &nodes[0].grpc)] {
        let refused = LocatorClient::new(channel).find_member(as_node_2.clone()).await;
        assert_eq!(
            quorate_proto::code_of(&refused.unwrap_err()),
            ErrorCode::UnknownCaller
        );
    }
    assert!(one.form().await.bootstrap_progress.is_some());
    one.stop.cancel();
}
