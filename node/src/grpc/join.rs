//! The services with which an administrator invites a node, and that node joins.

use std::sync::Arc;

use quorate_access::{Remote, Tls};
use quorate_api::Grant;
use quorate_proto::internal::join_server::Join;
use quorate_proto::internal::{AdmitRequest, AdmitResponse, GetAuthoritiesRequest, GetAuthoritiesResponse};
use quorate_proto::v1::invitations_server::Invitations;
use quorate_proto::v1::{InviteRequest, InviteResponse};
use quorate_proto::{ErrorCode, status};
use tonic::{Request, Response, Status};

use super::cells::Cells;

/// The largest request of a node that joins. Anybody may send one.
pub(super) const MAX_REQUEST_BYTES: usize = 4 << 10;

/// Both services.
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
