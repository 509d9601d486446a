//! Draining and removing nodes, and the moves of replicas between them.

use std::time::Duration;

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;
use quorate_proto::v1::membership_client::MembershipClient;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

/// Each method that changes the membership requires the role `admin@*`, and returns before any replica has moved. The
/// result of such a method is the index of the change in the meta group's log. A `MembershipStatus` reflects the change
/// once its `meta_index` has reached that index.
impl Client {
    /// The nodes, the placement of replicas, and the moves, as one node sees them.
    pub async fn membership(&self) -> Result<v1::MembershipStatus, ClientError> {
        let send = async |at: Attempt, request| at.membership().get_membership(request).await;
        self.unary(AttemptLimit::Attempt, v1::GetMembershipRequest {}, send)
            .await
    }

    /// Returns the status as it would be after a change, without making the change. Fails if the change would be
    /// refused.
    pub async fn plan_moves(
        &self,
        change: &v1::PlanMovesRequest,
    ) -> Result<v1::MembershipStatus, ClientError> {
        let send = async |at: Attempt, request| at.membership().plan_moves(request).await;
        self.unary(AttemptLimit::Attempt, change.clone(), send).await
    }

    /// Moves all replicas off the given nodes, which remain members. Fails if no other node can take one of the
    /// replicas.
    pub async fn drain_nodes(&self, nodes: &[u64]) -> Result<u64, ClientError> {
        let message = v1::DrainNodesRequest {
            nodes: nodes.to_vec(),
        };
        self.change_membership(message, |mut stub, request| async move {
            stub.drain_nodes(request).await
        })
        .await
    }

    /// Lets nodes hold replicas again. This also cancels a removal that isn't finished.
    pub async fn undrain_nodes(&self, nodes: &[u64]) -> Result<u64, ClientError> {
        let message = v1::UndrainNodesRequest {
            nodes: nodes.to_vec(),
        };
        self.change_membership(message, |mut stub, request| async move {
            stub.undrain_nodes(request).await
        })
        .await
    }

    /// Drains nodes, and then removes them permanently. This also works if the nodes are down.
    pub async fn remove_nodes(&self, nodes: &[u64]) -> Result<u64, ClientError> {
        let message = v1::RemoveNodesRequest {
            nodes: nodes.to_vec(),
        };
        self.change_membership(message, |mut stub, request| async move {
            stub.remove_nodes(request).await
        })
        .await
    }

    /// Starts a maintenance window of `duration`. During it, the node's replicas aren't rebuilt elsewhere if the node
    /// is down. A duration of zero ends the window.
    pub async fn set_maintenance(&self, node: u64, duration: Duration) -> Result<u64, ClientError> {
        let message = v1::SetMaintenanceRequest {
            node,
            duration_ms: u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
        };
        self.change_membership(message, |mut stub, request| async move {
            stub.set_maintenance(request).await
        })
        .await
    }

    /// Makes every node verify the checksums of its replicas now. [`membership`](Self::membership) shows the results.
    pub async fn start_scrub(&self) -> Result<u64, ClientError> {
        let send = async |at: Attempt, request| at.membership().start_scrub(request).await;
        Ok(self
            .unary(AttemptLimit::Attempt, v1::StartScrubRequest {}, send)
            .await?
            .meta_index)
    }

    /// Overrides the zone or weight in a node's configuration.
    pub async fn set_node(&self, change: &v1::SetNodeRequest) -> Result<u64, ClientError> {
        let message = change.clone();
        self.change_membership(message, |mut stub, request| async move {
            stub.set_node(request).await
        })
        .await
    }

    /// Changes settings of the cluster, such as the replication factor, healing, balancing and the number of record
    /// groups.
    pub async fn set_settings(&self, change: v1::SetSettingsRequest) -> Result<u64, ClientError> {
        self.change_membership(change, |mut stub, request| async move {
            stub.set_settings(request).await
        })
        .await
    }

    /// Sends `message` by the method `send`, with retries, and returns the index of the change.
    async fn change_membership<M, F>(
        &self,
        message: M,
        send: impl Fn(MembershipClient<Channel>, Request<M>) -> F + Sync,
    ) -> Result<u64, ClientError>
    where
        M: Clone + Sync,
        F: Future<Output = Result<Response<v1::MembershipChangeResponse>, Status>> + Send,
    {
        let send = |at: Attempt, request| send(at.membership(), request);
        Ok(self.unary(AttemptLimit::Attempt, message, send).await?.meta_index)
    }
}
