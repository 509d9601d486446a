//! Decides whether a pod starts with `peers` or with `join`.
//!
//! Neither choice can bootstrap a second cluster. A node with `join` never bootstraps. `peers` names all pods, and they
//! bootstrap only if every one of them has responded and is empty.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_access::{JoinDialer, NodeCertificate};
use quorate_cluster::meta::FIRST_RESTORED_REPLICA;
use quorate_cluster::{DataDir, Identity, MemberList};
use quorate_proto::internal::join_client::JoinClient;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{GetAuthoritiesRequest, GetAuthoritiesResponse, HelloRequest};
use quorate_proto::{NODE_ID_HEADER, REMOVED_HEADER};
use quorate_transport::connect_to_join;

use super::pod::Pod;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// How a node finds its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Plan {
    /// Start with these nodes as `peers`, which can bootstrap a cluster.
    Form(Vec<u64>),
    /// Start with `join`, listing the other pods of a StatefulSet of this size.
    Join(u64),
}

/// What another pod reports about itself and about this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Greeting {
    /// The other pod belongs to no cluster, or doesn't respond.
    Nothing,
    Member,
    /// The other pod is bootstrapping a cluster, and has yet to make this node a member of it.
    AwaitsUs,
    RemovedUs,
}

impl Plan {
    /// Returns the plan for a node that already belongs to a cluster.
    pub(super) fn of_member(data_dir: &Path, identity: &Identity, replicas: u64) -> anyhow::Result<Plan> {
        let first = &identity.meta_replicas;
        let may_restore = first
            .iter()
            .all(|(_, replica)| *replica >= FIRST_RESTORED_REPLICA);
        // An error in reading the member list is ignored here, because the server reports it when it starts.
        let lacks_roster = matches!(MemberList::read(&DataDir::open(data_dir)?, identity), Ok(None));
        Ok(
            if lacks_roster || may_restore || identity.bootstrap_progress.is_some() {
                Plan::Form(first.iter().map(|(node, _)| *node).collect())
            } else {
                Plan::Join(replicas)
            },
        )
    }

    /// Returns the plan for an empty node, which has its certificate in `certificates`. Returns `None` if a node with
    /// the same id was removed from the cluster.
    pub(super) async fn of_empty(
        pod: &Pod,
        replicas: u64,
        certificates: &Path,
    ) -> anyhow::Result<Option<Plan>> {
        let own = &NodeCertificate::open(certificates)?;
        let others = (1..=replicas).filter(|other| *other != pod.number);
        let greetings = others.map(|other| async move {
            let response = tokio::time::timeout(CALL_TIMEOUT, greet(pod.grpc_of(other), own)).await;
            response.ok().and_then(Result::ok).unwrap_or(Greeting::Nothing)
        });
        Ok(choose(own.node, replicas, &join_all(greetings).await))
    }

    /// Returns the configuration keys that carry out the plan.
    pub(super) fn keys(&self, pod: &Pod) -> Vec<(&'static str, String)> {
        match self {
            Plan::Form(nodes) => {
                let peers = nodes.iter().map(|node| format!("{node}={}", pod.grpc_of(*node)));
                vec![("peers", peers.collect::<Vec<_>>().join(","))]
            }
            Plan::Join(pods) => {
                let others = (1..=*pods).filter(|other| *other != pod.number);
                let addresses: Vec<_> = others.map(|other| pod.grpc_of(other)).collect();
                // Only the nodes that bootstrap the cluster restore a backup.
                let unset = ["restore_from", "restore_at"].map(|key| (key, String::new()));
                unset.into_iter().chain([("join", addresses.join(","))]).collect()
            }
        }
    }
}

fn choose(node: u64, replicas: u64, greetings: &[Greeting]) -> Option<Plan> {
    if greetings.contains(&Greeting::RemovedUs) {
        return None;
    }
    let has_cluster = greetings.contains(&Greeting::Member) && !greetings.contains(&Greeting::AwaitsUs);
    // A node whose id is above `replicas` always joins. Such an id belongs to a pod that `kubectl scale` has added, or
    // that has been in a cluster before.
    Some(if has_cluster || node > replicas {
        Plan::Join(replicas)
    } else {
        Plan::Form((1..=replicas).collect())
    })
}

/// Asks the server at `address` for its identity. The response is not authenticated.
async fn introduction(address: &str) -> anyhow::Result<GetAuthoritiesResponse> {
    let mut unverified = JoinClient::new(connect_to_join(JoinDialer::unverified()?, address).await?);
    let response = unverified.get_authorities(GetAuthoritiesRequest {}).await?;
    Ok(response.into_inner())
}

/// Returns the cluster ids of the nodes that respond. The ids are unverified, so they may only be used to choose among
/// cluster ids that the CA already vouches for.
pub(super) async fn reported_clusters(addresses: &[String]) -> Vec<String> {
    let responses = addresses.iter().map(async |address| {
        let response = tokio::time::timeout(CALL_TIMEOUT, introduction(address)).await;
        Some(response.ok()?.ok()?.cluster_id)
    });
    join_all(responses).await.into_iter().flatten().collect()
}

async fn greet(address: String, own: &NodeCertificate) -> anyhow::Result<Greeting> {
    // Learn the other node's id without verification first. The second connection then accepts only the certificate of
    // the node with that id.
    let other = introduction(&address).await?;
    let mut peer = PeerClient::new(connect_to_join(own.dialer(other.node_id)?, &address).await?);
    let mut request = tonic::Request::new(HelloRequest {
        node_id: own.node,
        ..HelloRequest::default()
    });
    request.metadata_mut().insert(NODE_ID_HEADER, own.node.into());
    Ok(match peer.hello(request).await.map(tonic::Response::into_inner) {
        Ok(hello) if hello.awaiting_caller => Greeting::AwaitsUs,
        Ok(hello) if !hello.cluster_id.is_empty() => Greeting::Member,
        Err(refusal) if refusal.metadata().contains_key(REMOVED_HEADER) => Greeting::RemovedUs,
        _ => Greeting::Nothing,
    })
}

#[cfg(test)]
mod tests {
    use Greeting::{AwaitsUs, Member, Nothing, RemovedUs};

    use super::*;

    #[test]
    fn an_empty_pod_joins_any_member_and_forms_only_with_all_pods() {
        let form = Some(Plan::Form(vec![1, 2, 3, 4]));
        let join = Some(Plan::Join(4));
        for (node, greetings, expected) in [
            (1, [Nothing, Nothing, Nothing], &form),
            (1, [Nothing, Nothing, Member], &join),
            (2, [AwaitsUs, Member, Nothing], &form),
            (5, [Nothing, Nothing, Nothing], &join),
            (1001, [Nothing, Nothing, Nothing], &join),
            (4, [Member, RemovedUs, Nothing], &None),
        ] {
            assert_eq!(&choose(node, 4, &greetings), expected, "{node} {greetings:?}");
        }
    }
}
