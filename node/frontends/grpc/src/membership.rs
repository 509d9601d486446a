//! `quorate.v1.Membership`: draining and removing nodes, and the moves of replicas.

use quorate_api::MembershipChange;
use quorate_proto::v1::membership_server::Membership;
use quorate_proto::v1::{
    DrainNodesRequest, GetMembershipRequest, ListEndpointsRequest, ListEndpointsResponse,
    MembershipChangeResponse, MembershipStatus, PlanMovesRequest, RemoveNodesRequest, SetMaintenanceRequest,
    SetNodeRequest, SetSettingsRequest, StartScrubRequest, UndrainNodesRequest,
};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::grant;

type Changed = Result<Response<MembershipChangeResponse>, Status>;

/// The service.
pub(super) struct MembershipService(pub(super) Frontend);

impl MembershipService {
    /// Makes the change that `parse` finds in the request, with its record in the audit log.
    async fn change<T>(&self, request: Request<T>, parse: impl FnOnce(T) -> MembershipChange) -> Changed {
        let apis = self.0.apis()?;
        let grant = grant(&request)?.clone();
        let change = parse(request.into_inner());
        let record = grant.asks(change.to_string());
        let meta_index = apis.membership.change(change, record).await?;
        Ok(Response::new(MembershipChangeResponse { meta_index }))
    }
}

#[tonic::async_trait]
impl Membership for MembershipService {
    async fn get_membership(
        &self,
        _: Request<GetMembershipRequest>,
    ) -> Result<Response<MembershipStatus>, Status> {
        Ok(Response::new(self.0.apis()?.membership.status().await?))
    }

    async fn list_endpoints(
        &self,
        _: Request<ListEndpointsRequest>,
    ) -> Result<Response<ListEndpointsResponse>, Status> {
        let nodes = self.0.apis()?.membership.endpoints()?;
        Ok(Response::new(ListEndpointsResponse { nodes }))
    }

    async fn plan_moves(
        &self,
        request: Request<PlanMovesRequest>,
    ) -> Result<Response<MembershipStatus>, Status> {
        let api = &self.0.apis()?.membership;
        Ok(Response::new(api.plan(request.into_inner()).await?))
    }

    async fn drain_nodes(&self, request: Request<DrainNodesRequest>) -> Changed {
        let parse = |params: DrainNodesRequest| MembershipChange::Drain(params.nodes.into_iter().collect());
        self.change(request, parse).await
    }

    async fn undrain_nodes(&self, request: Request<UndrainNodesRequest>) -> Changed {
        let parse =
            |params: UndrainNodesRequest| MembershipChange::Undrain(params.nodes.into_iter().collect());
        self.change(request, parse).await
    }

    async fn remove_nodes(&self, request: Request<RemoveNodesRequest>) -> Changed {
        let parse = |params: RemoveNodesRequest| MembershipChange::Remove(params.nodes.into_iter().collect());
        self.change(request, parse).await
    }

    async fn set_maintenance(&self, request: Request<SetMaintenanceRequest>) -> Changed {
        let parse =
            |SetMaintenanceRequest { node, duration_ms }| MembershipChange::Maintenance { node, duration_ms };
        self.change(request, parse).await
    }

    async fn set_node(&self, request: Request<SetNodeRequest>) -> Changed {
        self.change(request, MembershipChange::Node).await
    }

    async fn start_scrub(&self, request: Request<StartScrubRequest>) -> Changed {
        self.change(request, |_| MembershipChange::Scrub).await
    }

    async fn set_settings(&self, request: Request<SetSettingsRequest>) -> Changed {
        self.change(request, MembershipChange::Settings).await
    }
}
