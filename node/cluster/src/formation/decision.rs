//! Decides what a node that belongs to no cluster does next. This module does no I/O.
//!
//! Enforces IDS-3 and IDS-8.

use std::collections::BTreeMap;

use quorate_fault::mutant;
use quorate_proto::internal::{BootstrapObjection, BootstrapTerms, HelloResponse, NodeAddress};

use crate::instance::ClusterInstance;
use crate::level;

/// What a node that belongs to no cluster knows about itself and its peers.
#[derive(Debug, Clone, Default)]
pub struct Situation {
    /// The id of this node.
    pub own: u64,
    /// The conditions under which this node takes part in a bootstrap.
    pub terms: BootstrapTerms,
    /// The cluster of this node's data directory, if the node has run with another directory since it last used this
    /// one.
    pub former: Option<ClusterInstance>,
    /// The peers' responses to `Hello`, keyed by node id.
    pub responses: BTreeMap<u64, HelloResponse>,
    /// A description of each peer that hasn't responded.
    pub silent: Vec<String>,
    /// A node that counts this node as a member of its cluster, but isn't among this node's peers.
    pub claim: Option<NodeAddress>,
    /// Whether this node has certificates.
    pub has_certificates: bool,
    /// The time, in milliseconds since 1970.
    pub now_ms: i64,
}

/// The next step of a node that belongs to no cluster.
#[derive(Debug, Clone, PartialEq)]
pub enum Decision {
    /// Bootstrap a new cluster.
    Bootstrap,
    /// Ask this cluster for new replicas.
    Join(ClusterInstance),
    /// Add this member, which is looking for this node, to the peers.
    AcceptClaim(NodeAddress),
    /// Wait, for the given reason.
    Wait(Wait),
}

/// What a node waits for. Each `Display` text completes a sentence that begins with "waiting for".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    /// The peers belong to several clusters.
    #[error("the peers to agree: they belong to different cluster instances, so one has an old disk")]
    Agreement,
    /// Another node bootstraps, or is going to.
    #[error("the peer with the lowest id to bootstrap the cluster")]
    Bootstrapper,
    /// The listed peers haven't responded, and may have data.
    #[error("peers that have not answered yet: {}", .0.join(", "))]
    Unreachable(Vec<String>),
    /// A member looks for this node, but an operator has to decide whether the node joins. That is because this node
    /// has no certificate, so it may be an unrelated server that listens on the port of a stopped member.
    #[error(
        "a decision: node {member} at {at} looks for this empty node as a member of its cluster. If this node's volume \
         isn't mounted, stop the node and mount it. If it has lost its disk, start it with --join {at} and a token from \
         `quorate cluster invite --node {own}`, or see `quorate cluster recover --help` if most disks are lost. To \
         bootstrap a new cluster, give it another grpc_listen"
    )]
    Claimed {
        /// The id of this node.
        own: u64,
        /// The id of the member that looks for this node.
        member: u64,
        /// The address of the member.
        at: String,
    },
    /// The given node's `allow_bootstrap` setting forbids a bootstrap.
    #[error(
        "a member of the cluster, because the data directory of node {0} is empty and its allow_bootstrap is false. If \
         its volume isn't mounted, stop it and mount the volume. To begin a new, empty cluster, start it with \
         allow_bootstrap: true. For that, delete /etc/quorate/member.env of the package, or set allowBootstrap of the chart"
    )]
    Forbidden(u64),
    /// The given node has data, or an existing cluster is looking for it.
    #[error(
        "the cluster that node {0} belongs to; the /-/ready of that node says more. If that node is empty and the cluster \
         is gone for good, restart it"
    )]
    Belongs(u64),
    /// Some nodes are configured to restore a backup, and others aren't.
    #[error(
        "the peers to agree: node {with} has restore_from, and node {without} doesn't. Restart the nodes so that all \
         have the key or none"
    )]
    Restore {
        /// A node that has `restore_from`.
        with: u64,
        /// A node that lacks `restore_from`.
        without: u64,
    },
    /// The node has run with another data directory since it last used this one, and no member of its cluster responds.
    #[error(
        "a member of its cluster. The node has run with another data directory since this one, so it has to rejoin. If \
         the cluster is lost, `quorate accept-rollback` lets this directory start as it is"
    )]
    Members,
    /// The given node runs an older version. As the leader, that version would let this node rejoin even if that
    /// replaces replicas that their groups still need.
    #[error(
        "node {0} to be upgraded: this node has run with another data directory since this one, and that version \
         can't check whether it is safe to rejoin"
    )]
    Upgrade(u64),
}

impl Situation {
    /// Returns the next step.
    pub fn decide(&self) -> Decision {
        let decided = self.by_members().or_else(|| self.by_claim());
        decided.unwrap_or_else(|| self.obstacle().map_or(Decision::Bootstrap, Decision::Wait))
    }

    /// Decides by the clusters that the peers belong to. Returns `None` if no peer belongs to a cluster that this node
    /// could join.
    fn by_members(&self) -> Option<Decision> {
        let instances = self.most_common_instances();
        let (instance, others) = instances.split_first()?;
        let mut peers = self.responses.values();
        let wait = if !others.is_empty() {
            Some(Wait::Agreement)
        } else if self.former.is_some() {
            let older = peers.find(|peer| peer.highest_level < level::CHECKED_REPLACEMENT);
            older.map(|peer| Wait::Upgrade(peer.node_id))
        } else {
            peers
                .any(|peer| peer.awaiting_caller)
                .then_some(Wait::Bootstrapper)
        };
        Some(wait.map_or_else(|| Decision::Join(instance.clone()), Decision::Wait))
    }

    fn most_common_instances(&self) -> Vec<ClusterInstance> {
        let members = self.responses.values();
        let all = Vec::from_iter(
            members.filter_map(|peer| Some((ClusterInstance::of_peer(peer)?, peer.has_yielded))),
        );
        let may_join = |(instance, has_yielded): &&(ClusterInstance, bool)| match &self.former {
            Some(former) => instance == former,
            None => !all
                .iter()
                .any(|(other, _)| instance.yields_to(other, *has_yielded, self.now_ms)),
        };
        let mut counts: BTreeMap<&ClusterInstance, usize> = BTreeMap::new();
        for (instance, _) in all.iter().filter(may_join) {
            *counts.entry(instance).or_default() += 1;
        }
        let most = counts.values().copied().max();
        counts.retain(|_, count| Some(*count) == most);
        counts.into_keys().cloned().collect()
    }

    fn by_claim(&self) -> Option<Decision> {
        let is_alone = self.responses.is_empty() && self.silent.is_empty();
        let claim = self.claim.clone();
        let claim = claim.filter(|_| is_alone || !mutant!("claim_ignored_with_peers"))?;
        if self.has_certificates {
            return Some(Decision::AcceptClaim(claim));
        }
        self.former.is_none().then_some(Decision::Wait(Wait::Claimed {
            own: self.own,
            member: claim.node_id,
            at: claim.grpc,
        }))
    }

    /// Returns what this node has to wait for instead of bootstrapping a cluster, if anything.
    fn obstacle(&self) -> Option<Wait> {
        if self.former.is_some() {
            return Some(Wait::Members);
        }
        if !self.silent.is_empty() {
            return Some(Wait::Unreachable(self.silent.clone()));
        }
        // Peers of older versions are left out, because they don't send their bootstrap terms.
        let peers = self.responses.iter();
        let peers = peers.filter_map(|(node, peer)| Some((*node, peer.bootstrap?)));
        let terms: Vec<(u64, BootstrapTerms)> = [(self.own, self.terms)].into_iter().chain(peers).collect();
        let objection = terms.iter().find_map(|(node, terms)| match terms.objection() {
            BootstrapObjection::Unspecified => None,
            BootstrapObjection::Forbidden if mutant!("bootstrap_not_forbidden") => None,
            BootstrapObjection::Forbidden => Some(Wait::Forbidden(*node)),
            BootstrapObjection::Claimed if mutant!("claim_ignored_with_peers") => None,
            BootstrapObjection::HasData | BootstrapObjection::Claimed => Some(Wait::Belongs(*node)),
        });
        let first_with = |restores| terms.iter().find(|(_, terms)| terms.restores == restores);
        let mismatch = first_with(true).zip(first_with(false));
        let mismatch = mismatch.filter(|_| !mutant!("restore_mismatch_ignored"));
        objection
            .or(mismatch.map(|(&(with, _), &(without, _))| Wait::Restore { with, without }))
            .or_else(|| {
                self.responses
                    .keys()
                    .any(|node| *node < self.own)
                    .then_some(Wait::Bootstrapper)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;

    /// Returns the situation of node 1, whose peers 2 and 3 are empty.
    fn three_empty_nodes() -> Situation {
        let empty = |node_id| HelloResponse {
            node_id,
            highest_level: level::HIGHEST,
            bootstrap: Some(BootstrapTerms::default()),
            ..HelloResponse::default()
        };
        Situation {
            own: 1,
            responses: [2, 3].map(|node| (node, empty(node))).into(),
            now_ms: NOW_MS,
            ..Situation::default()
        }
    }

    fn with_peer(mut situation: Situation, node: u64, change: impl FnOnce(&mut HelloResponse)) -> Situation {
        change(situation.responses.get_mut(&node).unwrap());
        situation
    }

    fn with_member(situation: Situation, node: u64, instance: &ClusterInstance) -> Situation {
        with_peer(situation, node, |peer| {
            peer.cluster_id = instance.cluster_id.clone();
            peer.origin = instance.origin.clone();
        })
    }

    fn bootstrapped(at_ms: i64) -> ClusterInstance {
        ClusterInstance::empty("c".into(), 7, at_ms)
    }

    fn objecting(objection: BootstrapObjection) -> BootstrapTerms {
        BootstrapTerms {
            objection: objection.into(),
            restores: false,
        }
    }

    #[test]
    fn only_the_lowest_of_empty_peers_bootstraps_and_only_if_all_respond() {
        let mut situation = three_empty_nodes();
        assert_eq!(situation.decide(), Decision::Bootstrap);
        situation.own = 4;
        assert_eq!(situation.decide(), Decision::Wait(Wait::Bootstrapper));
        situation.silent.push("node 5".into());
        assert!(matches!(situation.decide(), Decision::Wait(Wait::Unreachable(_))));
    }

    #[test]
    fn nobody_bootstraps_while_a_member_looks_for_one_of_the_peers() {
        let member = NodeAddress {
            node_id: 4,
            ..NodeAddress::default()
        };
        let mut claimed = three_empty_nodes();
        claimed.claim = Some(member.clone());
        assert!(matches!(
            claimed.decide(),
            Decision::Wait(Wait::Claimed { member: 4, .. })
        ));
        claimed.has_certificates = true;
        assert_eq!(claimed.decide(), Decision::AcceptClaim(member));
        let terms = Some(objecting(BootstrapObjection::Claimed));
        let beside = with_peer(three_empty_nodes(), 3, |peer| peer.bootstrap = terms);
        assert_eq!(beside.decide(), Decision::Wait(Wait::Belongs(3)));
    }

    #[test]
    fn one_node_that_forbids_it_stops_a_bootstrap_and_no_join() {
        let terms = objecting(BootstrapObjection::Forbidden);
        let beside = with_peer(three_empty_nodes(), 3, |peer| peer.bootstrap = Some(terms));
        assert_eq!(beside.decide(), Decision::Wait(Wait::Forbidden(3)));
        let own = Situation {
            terms,
            ..three_empty_nodes()
        };
        assert_eq!(own.decide(), Decision::Wait(Wait::Forbidden(1)));
        let cluster = bootstrapped(0);
        assert_eq!(with_member(own, 2, &cluster).decide(), Decision::Join(cluster));
    }

    #[test]
    fn nobody_bootstraps_while_only_some_peers_restore() {
        let terms = BootstrapTerms {
            restores: true,
            ..BootstrapTerms::default()
        };
        let situation = with_peer(three_empty_nodes(), 2, |peer| peer.bootstrap = Some(terms));
        let wait = Wait::Restore { with: 2, without: 1 };
        assert_eq!(situation.decide(), Decision::Wait(wait));
    }

    #[test]
    fn an_empty_node_joins_the_cluster_that_a_new_one_yields_to() {
        let old = bootstrapped(0);
        let new = bootstrapped(NOW_MS);
        let situation = with_member(with_member(three_empty_nodes(), 2, &new), 3, &old);
        assert_eq!(situation.decide(), Decision::Join(old));
    }

    #[test]
    fn a_replaced_directory_joins_only_its_own_cluster_and_never_bootstraps() {
        let own = bootstrapped(0);
        let other = bootstrapped(1);
        let replaced = Situation {
            former: Some(own.clone()),
            ..three_empty_nodes()
        };
        let replaced = with_member(replaced, 2, &other);
        assert_eq!(replaced.decide(), Decision::Wait(Wait::Members));
        let replaced = with_member(replaced, 3, &own);
        assert_eq!(replaced.decide(), Decision::Join(own));
        let older = with_peer(replaced, 3, |peer| peer.highest_level = level::MEMBERS);
        assert_eq!(older.decide(), Decision::Wait(Wait::Upgrade(3)));
    }
}
