//! `quorate.v1.Scrape`: what the cluster scrapes.

use quorate_api::check_tenant;
use quorate_proto::v1::scrape_server::Scrape;
use quorate_proto::v1::{
    ApplyScrapeConfigRequest, ApplyScrapeConfigResponse, GetScrapeConfigRequest, GetScrapeConfigResponse,
    ListTargetsRequest, ListTargetsResponse,
};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::grant;

/// The service.
pub(super) struct ScrapeService(pub(super) Frontend);

#[tonic::async_trait]
impl Scrape for ScrapeService {
    async fn apply_scrape_config(
        &self,
        request: Request<ApplyScrapeConfigRequest>,
    ) -> Result<Response<ApplyScrapeConfigResponse>, Status> {
        let apis = self.0.apis()?;
        let grant = grant(&request)?.clone();
        let ApplyScrapeConfigRequest { tenant, yaml } = request.into_inner();
        check_tenant(&tenant)?;
        let verb = if yaml.is_empty() { "delete" } else { "replace" };
        let record = grant.asks(format!("{verb} the scrape configuration of tenant {tenant}"));
        let jobs = apis.scrape.apply(tenant, yaml, record).await?;
        Ok(Response::new(ApplyScrapeConfigResponse { jobs }))
    }

    async fn get_scrape_config(
        &self,
        request: Request<GetScrapeConfigRequest>,
    ) -> Result<Response<GetScrapeConfigResponse>, Status> {
        let yaml = self.0.apis()?.scrape.config(&grant(&request)?.tenant)?;
        Ok(Response::new(GetScrapeConfigResponse { yaml }))
    }

    async fn list_targets(
        &self,
        request: Request<ListTargetsRequest>,
    ) -> Result<Response<ListTargetsResponse>, Status> {
        Ok(Response::new(
            self.0.apis()?.scrape.targets(&grant(&request)?.tenant).await,
        ))
    }
}
