//! What the cluster scrapes.

use crate::call::{Client, Patience};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Replaces the jobs of a tenant by those in a configuration file of Prometheus, and returns their names. An empty
    /// file ends its scraping. It needs the role `admin@*`.
    pub async fn set_scrape_config(&self, tenant: &str, yaml: &str) -> Result<Vec<String>, ClientError> {
        self.call(Patience::WholeCall, async |attempt| {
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

    /// What is scraped for this client's tenant, without secrets. Empty: nothing.
    pub async fn scrape_config(&self) -> Result<String, ClientError> {
        self.call(Patience::WholeCall, async |attempt| {
            let request = self.request(v1::GetScrapeConfigRequest {}, Some(attempt.timeout));
            let reply = attempt.scrape().get_scrape_config(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner().yaml)
        })
        .await
    }

    /// The targets of this client's tenant, and how they are.
    pub async fn targets(&self) -> Result<v1::ListTargetsResponse, ClientError> {
        self.call(Patience::WholeCall, async |attempt| {
            let request = self.request(v1::ListTargetsRequest {}, Some(attempt.timeout));
            let reply = attempt.scrape().list_targets(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }
}
