//! `Hello`, with which nodes find each other, probe their links, and exchange what each knows of the cluster.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::NODE_ID_HEADER;
use quorate_proto::internal::Shortage;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{HelloRequest, HelloResponse, NodeAddress};
use tonic::metadata::MetadataMap;

use super::binding::Binding;
use super::connectivity::SUSPECT_AFTER;
use super::level;
use super::member_list::MemberList;
use super::peers::{Peers, Purpose, now, response_within};
use super::room::{shortage_from_proto, shortage_to_proto};

/// The timeout of a call that a peer answers without touching its disk.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);

/// Notifies every peer that this node is stopping, so that none gives it leadership any more.
pub async fn announce_shutdown(peers: &Arc<Peers>) {
    peers.leave();
    let calls = peers.others().into_iter().map(|node| async move {
        // An error is ignored, because a peer that doesn't respond can't hand leadership to this node either.
        let _ = tokio::time::timeout(GOODBYE_TIMEOUT, hello(peers, node)).await;
    });
    futures_util::future::join_all(calls).await;
}

/// Sends `Hello` to one peer, and records in `peers` what the response says, or that the call failed.
pub async fn hello(peers: &Peers, node: u64) -> Result<HelloResponse, tonic::Status> {
    // `dial` skips the check of the peer's release. So a node that is too old for all other calls still gets `Hello`,
    // and its upgrade is noticed.
    let channel = peers.dial(node, Purpose::Read)?;
    let own = peers.own_address();
    let is_padded = peers.connectivity().take_need_for_padding(node, now());
    let request = HelloRequest {
        node_id: own.node_id,
        cluster_id: peers.cluster_id().unwrap_or_default().to_string(),
        leaving: peers.leaving(),
        all_starts: !peers.is_admitted(node),
        roster_index: peers.member_list_index(),
        grpc: own.grpc,
        start_count: own.start_count,
        missing: peers.missing(),
        connectivity: Some(peers.own_report(is_padded)),
        shortage: shortage_to_proto(peers.shortage(peers.own())),
    };
    let began = now();
    let mut client = PeerClient::new(channel);
    let mut call = std::pin::pin!(response_within(
        CALL_TIMEOUT,
        client.hello(peers.request(request, Some(CALL_TIMEOUT)))
    ));
    let reply = match tokio::time::timeout(SUSPECT_AFTER, &mut call).await {
        Ok(reply) => reply,
        Err(_) => {
            peers.note_overdue_probe(node);
            call.await
        }
    };
    let reply = reply.inspect_err(|refusal| {
        peers.suspects().add(node);
        peers.note_refusal(refusal);
        peers.inbound().note_refusal(refusal);
        peers.note_found(node, false);
        peers.note_refused_hello(node, refusal);
    })?;
    let reply = reply.into_inner();
    peers.inbound().note_response();
    let is_of_cluster = peers.cluster_id().is_some() && peers.may_belong_to(&reply.cluster_id, &reply.origin);
    peers.note_found(node, is_of_cluster && reply.node_id == node);
    // Another node may have taken over the address.
    peers.note_responder(node, reply.node_id == node);
    if reply.node_id != node {
        peers.suspects().add(node);
        return Ok(reply);
    }
    if reply.cluster_id.is_empty() || peers.may_belong_to(&reply.cluster_id, &reply.origin) {
        peers.answered(node);
    }
    peers.note_empty(node, reply.cluster_id.is_empty());
    peers.note_release(node, &reply.version, reply.highest_level.max(level::FIRST));
    peers.note_authority(node, reply.has_authority);
    if is_of_cluster {
        // The connectivity report is recorded before the response time, because the report says how much of that time
        // was due to the peer's CPUs.
        peers.note_report(node, reply.connectivity.as_ref());
        peers.note_response(node, began);
        peers.note_led(node, reply.led.clone());
        peers.note_stalled(node, &reply.stalled);
        note_shortage(peers, node, reply.shortage());
        peers.note_setup(node, reply.local_setup.clone().into_iter().collect());
        for address in &reply.addresses {
            peers.note_relayed_address(address);
        }
        // Only an admitted peer's member list is adopted. A peer that isn't admitted may have a list from a history
        // that the cluster has lost.
        if peers.is_admitted(node)
            && let Ok(member_list) = MemberList::decode(&reply.roster)
        {
            peers.adopt(member_list);
        }
    }
    Ok(reply)
}

/// Records what the sender of a `Hello` reports about itself. The transport has verified that the sender is the node
/// that `metadata` names.
pub fn note_greeting(peers: &Peers, request: &HelloRequest, metadata: &MetadataMap) {
    peers.inbound().note_call();
    let node = metadata.get(NODE_ID_HEADER);
    let node = node.and_then(|node| node.to_str().ok()?.parse().ok());
    if node == Some(request.node_id) && peers.is_from_own_cluster(metadata) {
        peers.note_address(NodeAddress {
            node_id: request.node_id,
            grpc: request.grpc.clone(),
            start_count: request.start_count,
        });
    }
    if let Ok(node) = peers.caller(metadata) {
        peers.note_leaving(node, request.leaving);
        note_shortage(peers, node, request.shortage());
        peers.note_report(node, request.connectivity.as_ref());
    }
}

/// Serves a peer's `Hello`. The response includes this node's member list if the peer's list is older, and the
/// addresses of the nodes that the peer can't find.
pub fn serve_hello(binding: &Binding, peers: &Peers, request: &HelloRequest, now_ms: i64) -> HelloResponse {
    let newer = peers
        .member_list()
        .filter(|member_list| member_list.index > request.roster_index);
    let is_padded = request
        .connectivity
        .as_ref()
        .is_some_and(|report| !report.padding.is_empty());
    HelloResponse {
        roster: newer
            .map(|member_list| member_list.encode())
            .unwrap_or_default()
            .into(),
        has_authority: peers.has_authority(peers.own()),
        addresses: peers.advertised_addresses(&request.missing),
        local_setup: peers.own_setup().into_iter().collect(),
        connectivity: Some(peers.own_report(is_padded)),
        led: peers.own_led(),
        stalled: peers.own_stalled(),
        shortage: shortage_to_proto(peers.shortage(peers.own())),
        bootstrap: binding
            .identity()
            .is_none()
            .then(|| binding.bootstrap_terms(peers.claim().is_some())),
        ..binding.hello(request, now_ms)
    }
}

fn note_shortage(peers: &Peers, node: u64, reported: Shortage) {
    peers.note_reports_shortages(node, reported != Shortage::Unspecified);
    peers.note_shortage(node, shortage_from_proto(reported));
}
