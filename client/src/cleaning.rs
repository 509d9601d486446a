//! The cleaning of pushed samples: relabelling, HA deduplication and aggregation.

use crate::call::{AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Replaces the cleaning file of a tenant. An empty file turns cleaning off. Requires the role `admin@*`.
    pub async fn set_cleaning(&self, tenant: &str, yaml: &str) -> Result<(), ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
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

    /// The cleaning file of this client's tenant, and its status.
    pub async fn cleaning(&self) -> Result<v1::GetCleaningResponse, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(v1::GetCleaningRequest {}, Some(attempt.timeout));
            let reply = attempt.cleaning().get_cleaning(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }
}
