//! The cleaning of pushed samples: relabelling, HA deduplication and aggregation.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Replaces the cleaning file of a tenant. An empty file turns cleaning off. Requires the role `admin@*`.
    pub async fn set_cleaning(&self, tenant: &str, yaml: &str) -> Result<(), ClientError> {
        let message = v1::ApplyCleaningRequest {
            tenant: tenant.to_owned(),
            yaml: yaml.to_owned(),
        };
        let send = async |at: Attempt, request| at.cleaning().apply_cleaning(request).await;
        self.unary(AttemptLimit::WholeCall, message, send).await.map(drop)
    }

    /// The cleaning file of this client's tenant, and its status.
    pub async fn cleaning(&self) -> Result<v1::GetCleaningResponse, ClientError> {
        let send = async |at: Attempt, request| at.cleaning().get_cleaning(request).await;
        self.unary(AttemptLimit::WholeCall, v1::GetCleaningRequest {}, send)
            .await
    }
}
