//! Scrape configurations and targets.

use crate::call::{AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Replaces a tenant's scrape jobs with those of a Prometheus configuration file, and returns their names. An empty
    /// file stops its scraping. Requires the role `admin@*`.
    pub async fn set_scrape_config(&self, tenant: &str, yaml: &str) -> Result<Vec<String>, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::ApplyScrapeConfigRequest {
                tenant: tenant.to_owned(),
                yaml: yaml.to_owned(),
            };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.scrape().apply_scrape_config(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner().jobs)
        })
        .await
    }

    /// The scrape configuration of this client's tenant, without secrets. It is empty if there is none.
    pub async fn scrape_config(&self) -> Result<String, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(v1::GetScrapeConfigRequest {}, Some(attempt.timeout));
            let reply = attempt.scrape().get_scrape_config(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner().yaml)
        })
        .await
    }

    /// The targets of this client's tenant, with their health.
    pub async fn targets(&self) -> Result<v1::ListTargetsResponse, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(v1::ListTargetsRequest {}, Some(attempt.timeout));
            let reply = attempt.scrape().list_targets(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }
}
