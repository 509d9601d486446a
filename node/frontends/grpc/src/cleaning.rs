//! `quorate.v1.Cleaning`: the configuration of HA deduplication, relabeling and aggregation of pushed samples.

use quorate_api::check_tenant;
use quorate_proto::v1::cleaning_server::Cleaning;
use quorate_proto::v1::{
    ApplyCleaningRequest, ApplyCleaningResponse, GetCleaningRequest, GetCleaningResponse,
};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::grant;

/// The service.
pub(super) struct CleaningService(pub(super) Frontend);

#[tonic::async_trait]
impl Cleaning for CleaningService {
    async fn apply_cleaning(
        &self,
        request: Request<ApplyCleaningRequest>,
    ) -> Result<Response<ApplyCleaningResponse>, Status> {
        let apis = self.0.apis()?;
        let grant = grant(&request)?.clone();
        let ApplyCleaningRequest { tenant, yaml } = request.into_inner();
        check_tenant(&tenant)?;
        let verb = if yaml.is_empty() { "delete" } else { "replace" };
        let record = grant.asks(format!("{verb} the cleaning of tenant {tenant}"));
        apis.cleaning.apply(tenant, yaml, record).await?;
        Ok(Response::new(ApplyCleaningResponse {}))
    }

    async fn get_cleaning(
        &self,
        request: Request<GetCleaningRequest>,
    ) -> Result<Response<GetCleaningResponse>, Status> {
        Ok(Response::new(
            self.0.apis()?.cleaning.describe(&grant(&request)?.tenant)?,
        ))
    }
}
