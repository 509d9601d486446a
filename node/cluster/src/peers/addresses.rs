//! Where the peers listen.
//!
//! The configuration, the member list and a node itself may each name another address, and any of them may be outdated. So
//! the table keeps all three, and [peer discovery](crate::peer_discovery) tries them when a peer doesn't respond.

use std::time::{Duration, Instant};

use quorate_proto::internal::NodeAddress;
use quorate_proto::{ErrorCode, code_of};
use tonic::{Code, Status};

use super::{Peer, Peers};
use crate::instance::ClusterInstance;
use crate::meta::NodeInfo;

/// How long a [`Claim`] is valid. The claiming member repeats its claim at least every few seconds.
const CLAIM_HOLDS: Duration = Duration::from_secs(10);

/// The gRPC addresses at which a peer may listen.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// The address from the configuration key `peers`.
    pub(super) configured: Option<String>,
    /// The address from the meta state.
    pub(super) listed: Option<String>,
    /// The HTTP address from the meta state. When it changes, the HTTP address in use changes too, unless the
    /// configuration key `peers` gave a different address.
    pub(super) listed_http: String,
    /// The address that the node itself has advertised, directly or through another member.
    advertised: Option<NodeAddress>,
}

/// A statement by a member of another cluster that this node belongs to that other cluster.
#[derive(Debug, Clone)]
pub(crate) struct Claim {
    /// The member that looks for this node.
    pub(crate) by: NodeAddress,
    /// The cluster of that member.
    pub(crate) instance: ClusterInstance,
    at: Instant,
}

/// Returns the `NodeInfo` of a node of which only the address is known.
fn at(id: u64, grpc: &str) -> NodeInfo {
    NodeInfo {
        id,
        grpc: grpc.to_owned(),
        http: String::new(),
        zone: String::new(),
        weight: 1.0,
    }
}

impl Peers {
    /// Records where a caller listens. The caller must have proved that it is that node.
    pub(crate) fn note_address(&self, address: NodeAddress) {
        if let Some(peer) = self.table.write().get_mut(&address.node_id)
            && !address.grpc.is_empty()
        {
            peer.addresses.advertised = Some(address);
        }
    }

    /// Notes an address that another member passes on, unless a newer one is known.
    pub(crate) fn note_relayed_address(&self, address: &NodeAddress) {
        if let Some(peer) = self.table.write().get_mut(&address.node_id)
            && peer
                .addresses
                .advertised
                .as_ref()
                .is_none_or(|advertised| advertised.start_count <= address.start_count)
        {
            peer.addresses.advertised = Some(address.clone());
        }
    }

    /// The addresses that these nodes have advertised.
    pub(crate) fn advertised_addresses(&self, nodes: &[u64]) -> Vec<NodeAddress> {
        let table = self.table.read();
        let asked = table.iter().filter(|(id, _)| nodes.contains(id));
        asked
            .filter_map(|(_, peer)| peer.addresses.advertised.clone())
            .collect()
    }

    /// Where this node listens.
    pub(crate) fn own_address(&self) -> NodeAddress {
        NodeAddress {
            node_id: self.own,
            grpc: self.info(self.own).map(|own| own.grpc).unwrap_or_default(),
            start_count: self.incarnation.get().copied().unwrap_or_default(),
        }
    }

    /// Sets this node's incarnation number. Only the first call counts.
    pub(crate) fn set_incarnation(&self, count: u64) {
        // A process has only one incarnation number, so a second call changes nothing.
        let _ = self.incarnation.set(count);
    }

    /// Notes whether `node` itself has responded to the last `Hello`, as a node of this cluster instance.
    pub(crate) fn note_found(&self, node: u64, is_found: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.is_found = is_found;
        }
        if !is_found {
            self.missed.notify_one();
        }
    }

    /// Records whether it was really `node` that responded at its address. All connections to that address are closed
    /// after each response from a wrong server, because they would otherwise stay open forever. They are closed once
    /// more after the first response from the right node, to drop the connections that were made in between.
    pub(crate) fn note_responder(&self, node: u64, is_right: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            if !is_right || peer.was_mistaken {
                peer.close_connections();
            }
            peer.was_mistaken = !is_right;
        }
    }

    /// Notes that `node`, or whatever responds at its address, has refused a `Hello`.
    pub(crate) fn note_refused_hello(&self, node: u64, refusal: &Status) {
        // Every release has the `Hello` method, so another program has responded.
        if refusal.code() == Code::Unimplemented {
            self.note_responder(node, false);
        }
        // `UnknownCaller` comes from a node that can't call this node back to verify it. The error doesn't say who has
        // refused, and it may well be the right node. So the connections that are in use stay open, unlike after
        // `Unimplemented`. Only new requests dial again.
        if code_of(refusal) == ErrorCode::UnknownCaller
            && let Some(peer) = self.table.write().get_mut(&node)
        {
            peer.channels.clear();
            peer.was_mistaken = true;
        }
    }

    /// Whether `node` is this one, or has responded to the last `Hello` as a node of this cluster instance.
    pub(crate) fn is_found(&self, node: u64) -> bool {
        node == self.own || self.table.read().get(&node).is_some_and(|peer| peer.is_found)
    }

    /// Waits until a peer fails to respond to a `Hello`.
    pub(crate) async fn missed(&self) {
        self.missed.notified().await;
    }

    /// Returns the other members that don't respond at the address in use.
    pub fn missing(&self) -> Vec<u64> {
        let table = self.table.read();
        let missing = table
            .iter()
            .filter(|(id, peer)| **id != self.own && peer.is_member && !peer.is_found);
        missing.map(|(id, _)| *id).collect()
    }

    /// Returns the addresses at which to look for `node`, the best first. The configured address is preferred whenever
    /// it works, so it is returned even if the node responds at another address.
    pub(crate) fn addresses_to_try(&self, node: u64) -> Vec<String> {
        let table = self.table.read();
        let Some(peer) = table.get(&node) else {
            return Vec::new();
        };
        let known = &peer.addresses;
        let in_use = &peer.info.grpc;
        let configured = known.configured.iter();
        if peer.is_found {
            return configured.filter(|address| *address != in_use).cloned().collect();
        }
        let advertised = known.advertised.iter().map(|advertised| &advertised.grpc);
        let mut addresses = Vec::new();
        for address in configured.chain([in_use]).chain(advertised).chain(&known.listed) {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }

    /// Switches to an address at which `node` has responded. An unknown node is added and gets `Hello` calls from now
    /// on, because it may have a newer member list.
    pub(crate) fn found_at(&self, node: u64, grpc: &str) {
        let mut table = self.table.write();
        if node == self.own || self.is_removed(node) {
            return;
        }
        let peer = table.entry(node).or_insert_with(|| Peer {
            is_member: false,
            ..Peer::new(at(node, grpc), false)
        });
        if peer.info.grpc != grpc {
            tracing::info!(node, grpc, before = peer.info.grpc, "a peer has a new address");
            peer.move_to(grpc.to_owned());
        }
    }

    /// Whether this node knows no other node.
    pub(crate) fn is_alone(&self) -> bool {
        self.table.read().keys().all(|id| *id == self.own)
    }

    /// Notes a [`Claim`].
    pub(crate) fn note_claim(&self, by: NodeAddress, instance: ClusterInstance) {
        let at = Instant::now();
        *self.claim.write() = Some(Claim { by, instance, at });
    }

    /// Returns the last claim, or `None` if there is none, it has expired, or this node has joined the claiming
    /// cluster.
    pub(crate) fn claim(&self) -> Option<Claim> {
        let claim = self.claim.read().clone()?;
        let ClusterInstance { cluster_id, origin } = &claim.instance;
        let is_followed = self.cluster_id().is_some() && self.may_belong_to(cluster_id, origin);
        (claim.at.elapsed() < CLAIM_HOLDS && !is_followed).then_some(claim)
    }

    /// Adds the member that made a claim to the peer table, so that this node can rejoin through that member.
    pub(crate) fn accept_claim(&self, by: &NodeAddress) {
        self.update([at(by.node_id, &by.grpc)]);
    }
}
