//! Scrape configurations and targets.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Replaces a tenant's scrape jobs with those of a Prometheus configuration file, and returns the names of the
    /// jobs. An empty file stops the tenant's scraping. Requires the role `admin@*`.
    pub async fn set_scrape_config(&self, tenant: &str, yaml: &str) -> Result<Vec<String>, ClientError> {
        let message = v1::ApplyScrapeConfigRequest {
            tenant: tenant.to_owned(),
            yaml: yaml.to_owned(),
        };
        let send = async |at: Attempt, request| at.scrape().apply_scrape_config(request).await;
        Ok(self.unary(AttemptLimit::WholeCall, message, send).await?.jobs)
    }

    /// The scrape configuration of this client's tenant, without secrets. It is empty if there is none.
    pub async fn scrape_config(&self) -> Result<String, ClientError> {
        let send = async |at: Attempt, request| at.scrape().get_scrape_config(request).await;
        Ok(self
            .unary(AttemptLimit::WholeCall, v1::GetScrapeConfigRequest {}, send)
            .await?
            .yaml)
    }

    /// The targets of this client's tenant, with their health.
    pub async fn targets(&self) -> Result<v1::ListTargetsResponse, ClientError> {
        let send = async |at: Attempt, request| at.scrape().list_targets(request).await;
        self.unary(AttemptLimit::WholeCall, v1::ListTargetsRequest {}, send)
            .await
    }
}
