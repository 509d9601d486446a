//! What is done to pushed samples before they are stored.

use futures_util::future::BoxFuture;
use quorate_proto::v1::GetCleaningResponse;

use crate::{ApiError, Change};

/// The suffix of the tenant name under which the inputs of a tenant's aggregation are stored. No client can use such a
/// name. The inputs have the tenant's limits, and their own retention.
pub const INPUTS_SUFFIX: &str = "/inputs";

/// Configures how the pushed samples of each tenant are cleaned before they are stored.
pub trait CleaningApi: Send + Sync {
    /// Replaces the cleaning configuration of a tenant with `yaml`. An empty text turns its cleaning off.
    fn apply(&self, tenant: String, yaml: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;

    /// Returns the tenant's configuration, the elected server of each HA pair, and the progress of aggregation.
    fn describe(&self, tenant: &str) -> Result<GetCleaningResponse, ApiError>;
}
