//! What is done to pushed samples: relabelling, deduplication of pairs, aggregation.

use crate::call::{Client, Patience};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Replaces the cleaning of a tenant. An empty file ends it. It needs the role `admin@*`.
    pub async fn set_cleaning(&self, tenant: &str, yaml: &str) -> Result<(), ClientError> {
        self.call(Patience::WholeCall, async |attempt| {
            let message = v1::ApplyCleaningRequest {
                tenant: tenant.to_owned(),
                yaml: yaml.to_owned(),
            };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.cleaning().apply_cleaning(request).await;
            reply.map(drop).map_err(|status| attempt.error(&status))
        })
        .await
    }

    /// The cleaning of this client's tenant, and how it stands.
    pub async fn cleaning(&self) -> Result<v1::GetCleaningResponse, ClientError> {
        self.call(Patience::WholeCall, async |attempt| {
            let request = self.request(v1::GetCleaningRequest {}, Some(attempt.timeout));
            let reply = attempt.cleaning().get_cleaning(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }
}
