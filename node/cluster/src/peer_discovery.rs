//! Finds members that don't respond at the address in use.
//!
//! A node calls `FindMember` at each address that it has for such a member, and switches to an address only when the
//! member has responded there. The call also carries the caller's address. So one working address between two nodes is
//! enough, and no majority is needed. Without certificates, the caller proves its identity with the ids of its last
//! starts.
//!
//! The same call protects a cluster that has grown. If the initial nodes lose their disks, the calls of the later
//! members keep them from bootstrapping another cluster.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::internal::locator_client::LocatorClient;
use quorate_proto::internal::{FindMemberRequest, FindMemberResponse};
use quorate_runtime::{Clock as _, SystemClock, next_tick};
use tonic::Status;

use crate::binding::Binding;
use crate::instance::ClusterInstance;
use crate::peers::{Peers, Purpose, response_within};

const TICK: Duration = Duration::from_millis(500);
/// How often this node looks for the member with the lowest id while that member is missing. If that member has lost
/// its data, it waits only a moment for calls before it bootstraps a new cluster. So this interval must be a fraction
/// of that wait.
const BOOTSTRAP_TICK: Duration = Duration::from_millis(100);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// How a caller of `FindMember` has proved who it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallerProof {
    /// The caller has shown the certificate of the node that it claims to be.
    Certificate,
    /// The caller couldn't be verified, because this node has no certificates.
    Unverified {
        /// Whether anybody may administer this node. In that case a false claim gains the caller nothing.
        is_open: bool,
    },
}

/// Looks for members, and answers those that look for this node.
#[derive(Clone)]
pub struct PeerDiscovery {
    binding: Arc<Binding>,
    peers: Arc<Peers>,
}

impl PeerDiscovery {
    /// The peer discovery of a node.
    pub fn new(binding: Arc<Binding>, peers: Arc<Peers>) -> PeerDiscovery {
        PeerDiscovery { binding, peers }
    }

    /// Looks for the missing members. It never ends.
    pub async fn run(self) {
        let all = async {
            loop {
                next_tick(TICK).await;
                let nodes = self.peers.others().into_iter();
                join_all(nodes.map(|node| self.search(node))).await;
            }
        };
        let bootstrapping_node = async {
            loop {
                let lowest = self.peers.nodes().into_iter().next();
                let Some(node) = lowest.filter(|node| self.peers.missing().contains(&node.id)) else {
                    self.peers.missed().await;
                    continue;
                };
                self.is_at(node.id, &node.grpc).await;
                tokio::time::sleep(BOOTSTRAP_TICK).await;
            }
        };
        tokio::select! {
            () = all => {}
            () = bootstrapping_node => {}
        }
    }

    async fn search(&self, node: u64) {
        let addresses = self.peers.addresses_to_try(node);
        let responses = join_all(addresses.iter().map(|address| self.is_at(node, address))).await;
        if let Some((address, _)) = addresses.iter().zip(responses).find(|(_, is_there)| *is_there) {
            self.peers.found_at(node, address);
        }
    }

    /// Switches to `address` for a node that is missing or unknown, if the node responds at that address.
    pub async fn try_seed(&self, node: u64, address: &str) {
        let is_wanted = self.peers.info(node).is_none() || self.peers.missing().contains(&node);
        if is_wanted && self.is_at(node, address).await {
            self.peers.found_at(node, address);
        }
    }

    async fn is_at(&self, node: u64, address: &str) -> bool {
        // Discovery is skipped without a member list. In that case the configuration has all addresses, and peers may
        // not support `FindMember`.
        let (Some(identity), Some(_)) = (self.binding.identity(), self.peers.member_list()) else {
            return false;
        };
        let channel = match self.peers.info(node) {
            Some(known) if known.grpc == address => self.peers.dial(node, Purpose::Read),
            _ => self.peers.connect_to(node, address, Purpose::Read),
        };
        let Ok(channel) = channel else { return false };
        let ask = |caller: bool, start_ids| {
            let request = FindMemberRequest {
                cluster_id: identity.cluster_id.clone(),
                origin: identity.origin.clone(),
                caller: caller.then(|| self.peers.own_address()),
                start_ids,
                wanted: node,
            };
            let mut client = LocatorClient::new(channel.clone());
            async move {
                // A failure isn't logged here, because `probe_peers` logs which peers don't respond.
                let response = response_within(CALL_TIMEOUT, client.find_member(request)).await;
                response
                    .inspect_err(|refusal| self.peers.note_refusal(refusal))
                    .is_ok_and(|response| response.get_ref().is_wanted)
            }
        };
        // Two calls are made, because any server may listen at an outdated address. The first call checks that `node`
        // is there, and only the second reveals this node's start ids. The first call names the caller only if `node`
        // is missing, because a call that names the caller also claims that the called server is a member of this
        // cluster.
        let is_missing = self.peers.missing().contains(&node);
        ask(is_missing, Vec::new()).await && ask(true, self.binding.incarnations().last_ids()).await
    }

    /// Serves `FindMember`. If this node has certificates, a caller without a certificate must be refused before this
    /// is called.
    pub fn answer(
        &self,
        request: FindMemberRequest,
        proof: CallerProof,
    ) -> Result<FindMemberResponse, Status> {
        let own = self.peers.own();
        let identity = self.binding.identity();
        let is_of_cluster = identity
            .as_ref()
            .is_some_and(|own| own.is_of(&request.cluster_id, &request.origin));
        // A removed caller learns of its removal here. If all members that it knew have left or moved, this is the only
        // call through which it can learn that.
        if let Some(caller) = request.caller.as_ref().filter(|_| is_of_cluster) {
            self.peers.check_not_removed(caller.node_id, None)?;
        }
        let is_invalid = |node: u64| [0, own].contains(&node) || self.peers.is_removed(node);
        if request.wanted != own
            || request
                .caller
                .as_ref()
                .is_some_and(|caller| is_invalid(caller.node_id))
        {
            return Ok(FindMemberResponse::default());
        }
        let theirs = ClusterInstance {
            cluster_id: request.cluster_id,
            origin: request.origin,
        };
        // A claim says that this node is a member of the caller's cluster. A node that isn't bound to a cluster records
        // any claim, because a false claim only delays its bootstrap. A bound node records a claim only if both of
        // these conditions hold:
        // - This node knows no other node, or its cluster has to yield to the caller's cluster.
        // - The caller has shown a certificate, or anybody may administer this node.
        let may_claim = identity.is_none_or(|identity| {
            let yields = self.peers.is_alone()
                || identity.member_of().yields_to(
                    &theirs,
                    self.binding.incarnations().has_yielded(),
                    SystemClock.now_ms(),
                );
            yields && proof != (CallerProof::Unverified { is_open: false })
        });
        match request.caller {
            Some(caller) if is_of_cluster => {
                let incarnations = self.binding.incarnations();
                if proof == CallerProof::Certificate
                    || incarnations.knows_any(caller.node_id, &request.start_ids)
                {
                    self.peers.note_address(caller);
                }
            }
            Some(caller) if may_claim => self.peers.note_claim(caller, theirs),
            _ => {}
        }
        Ok(FindMemberResponse {
            is_wanted: is_of_cluster,
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::internal::NodeAddress;

    use super::*;
    use crate::identity::{DataDir, Identity};
    use crate::meta::NodeInfo;

    const OPEN: CallerProof = CallerProof::Unverified { is_open: true };

    /// Returns the peer discovery of node 1 out of `nodes`, in the cluster `c`.
    fn peer_discovery(dir: &std::path::Path, nodes: u64) -> PeerDiscovery {
        let identity = Identity {
            cluster_id: "c".into(),
            node_id: 1,
            ..Identity::default()
        };
        let dir = DataDir::open(dir).unwrap();
        dir.bind(&identity).unwrap();
        let info = |id| NodeInfo {
            id,
            grpc: "old:1".into(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        PeerDiscovery::new(
            Binding::open(dir, 1).unwrap(),
            Peers::new(1, (1..=nodes).map(info)),
        )
    }

    fn from_node_2(origin: &str, wanted: u64) -> FindMemberRequest {
        FindMemberRequest {
            cluster_id: "c".into(),
            origin: origin.into(),
            caller: Some(NodeAddress {
                node_id: 2,
                grpc: "new:1".into(),
                start_count: 1,
            }),
            start_ids: vec![7],
            wanted,
        }
    }

    #[test]
    fn an_address_is_believed_only_of_a_caller_that_proves_who_it_is() {
        let tmp = tempfile::tempdir().unwrap();
        let node = peer_discovery(tmp.path(), 2);
        assert!(node.answer(from_node_2("", 1), OPEN).unwrap().is_wanted);
        for (origin, wanted) in [("other", 1), ("", 3)] {
            let response = node.answer(from_node_2(origin, wanted), CallerProof::Certificate);
            assert!(!response.unwrap().is_wanted);
        }
        assert_eq!(node.peers.addresses_to_try(2), ["old:1"]);
        assert!(
            node.peers.claim().is_none(),
            "it isn't alone, and its cluster isn't new"
        );
        node.answer(from_node_2("", 1), CallerProof::Certificate).unwrap();
        assert_eq!(node.peers.addresses_to_try(2), ["old:1", "new:1"]);
    }

    #[test]
    fn a_stranger_cannot_claim_a_node_that_requires_credentials() {
        let tmp = tempfile::tempdir().unwrap();
        let node = peer_discovery(tmp.path(), 1);
        node.answer(
            from_node_2("other", 1),
            CallerProof::Unverified { is_open: false },
        )
        .unwrap();
        node.answer(from_node_2("other", 3), OPEN).unwrap();
        let probe = FindMemberRequest {
            caller: None,
            ..from_node_2("other", 1)
        };
        assert!(!node.answer(probe, OPEN).unwrap().is_wanted);
        assert!(node.peers.claim().is_none());
        node.answer(from_node_2("other", 1), OPEN).unwrap();
        assert_eq!(node.peers.claim().map(|claim| claim.by.node_id), Some(2));
    }
}
