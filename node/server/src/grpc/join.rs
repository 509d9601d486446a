//! The gRPC services for inviting a node, joining the cluster, renewing a node's certificate, and finding members.

use std::sync::Arc;

use quorate_access::{Remote, Subject, Tls};
use quorate_api::Grant;
use quorate_cluster::CallerProof;
use quorate_proto::internal::certificates_server::Certificates;
use quorate_proto::internal::join_server::Join;
use quorate_proto::internal::locator_server::Locator;
use quorate_proto::internal::{
    AdmitRequest, AdmitResponse, FindMemberRequest, FindMemberResponse, GetAuthoritiesRequest,
    GetAuthoritiesResponse, PingRequest, PingResponse, RenewRequest, RenewResponse,
};
use quorate_proto::v1::invitations_server::Invitations;
use quorate_proto::v1::{InviteRequest, InviteResponse};
use quorate_proto::{ErrorCode, status};
use tonic::{Request, Response, Status};

use super::Cells;

/// The maximum size of a request of a node that joins or looks for a member. It is small because anybody may send such
/// a request.
pub(super) const MAX_REQUEST_BYTES: usize = 4 << 10;

/// Implements all services of this module.
#[derive(Clone)]
pub(super) struct JoinService {
    pub cells: Cells,
    pub tls: Arc<Tls>,
}

#[tonic::async_trait]
impl Invitations for JoinService {
    async fn invite(&self, request: Request<InviteRequest>) -> Result<Response<InviteResponse>, Status> {
        let _inside = self.cells.public.gate.enter()?;
        let grant = request.extensions().get::<Grant>().cloned();
        let grant = grant.ok_or_else(|| status(ErrorCode::Internal, "the call passed no access control"))?;
        let node = self.cells.node()?;
        Ok(Response::new(
            node.invitations.invite(request.into_inner(), &grant).await?,
        ))
    }
}

#[tonic::async_trait]
impl Join for JoinService {
    async fn get_authorities(
        &self,
        _: Request<GetAuthoritiesRequest>,
    ) -> Result<Response<GetAuthoritiesResponse>, Status> {
        Ok(Response::new(GetAuthoritiesResponse {
            authorities: self.tls.trust_files().unwrap_or_default().authorities.into(),
            cluster_id: self.tls.cluster().unwrap_or_default().to_owned(),
            node_id: self.cells.peers.own(),
        }))
    }

    async fn admit(&self, request: Request<AdmitRequest>) -> Result<Response<AdmitResponse>, Status> {
        let _inside = self.cells.public.gate.enter()?;
        let remote = request
            .extensions()
            .get::<Arc<Remote>>()
            .cloned()
            .unwrap_or_default();
        let node = self.cells.node()?;
        Ok(Response::new(
            node.invitations.admit(request.into_inner(), &remote).await?,
        ))
    }
}

#[tonic::async_trait]
impl Certificates for JoinService {
    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<RenewResponse>, Status> {
        let caller = self.cells.peers.caller(request.metadata())?;
        let node = self.cells.node()?;
        let renewed = node.invitations.renew(caller, &request.get_ref().certificate);
        Ok(Response::new(renewed.await?))
    }
}

#[tonic::async_trait]
impl Locator for JoinService {
    async fn ping(&self, request: Request<PingRequest>) -> Result<Response<PingResponse>, Status> {
        Ok(Response::new(PingResponse {
            node_id: self.cells.peers.own(),
            padding: request.into_inner().padding,
        }))
    }

    async fn find_member(
        &self,
        request: Request<FindMemberRequest>,
    ) -> Result<Response<FindMemberResponse>, Status> {
        let remote = request.extensions().get::<Arc<Remote>>();
        let subject = remote.and_then(|remote| remote.subject.as_ref());
        let caller = match (&request.get_ref().caller, subject) {
            (Some(caller), _) => Some(caller.node_id),
            // A request that only asks which node listens at this address doesn't name its caller. The caller is then
            // taken from the certificate.
            (None, Some(Subject::Node { node, .. })) => Some(*node),
            (None, _) => None,
        };
        let proof = match self.tls.is_node(subject, caller) {
            Some(true) => CallerProof::Certificate,
            Some(false) => {
                let from = remote.and_then(|remote| remote.address);
                let why = "it hasn't proved to be that node";
                self.tls.refusals().note(from, "", "looking for a member", why);
                let what = "only nodes of this cluster may call this, with their own certificate";
                return Err(status(ErrorCode::UnknownCaller, what));
            }
            None => CallerProof::Unverified {
                is_open: self.tls.cluster().is_none() && self.cells.access.is_open(),
            },
        };
        Ok(Response::new(
            self.cells.peer_discovery().answer(request.into_inner(), proof)?,
        ))
    }
}
