//! What the cluster scrapes.

use futures_util::future::BoxFuture;
use quorate_proto::v1::ListTargetsResponse;

use crate::{ApiError, Change};

/// A tenant's own Alertmanagers, each given as the URL that alerts are posted to.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct AlertmanagerList {
    /// The Alertmanagers that get alerts.
    pub active: Vec<String>,
    /// The Alertmanagers that relabelling has dropped.
    pub dropped: Vec<String>,
    /// Failures of discovery and of requests, and alerts that were dropped.
    pub problems: Vec<String>,
}

/// The jobs of tenants, and their targets.
pub trait ScrapeApi: Send + Sync {
    /// Replaces the jobs of a tenant by those in a configuration file of Prometheus, and returns their names.
    fn apply(
        &self,
        tenant: String,
        yaml: String,
        record: Change,
    ) -> BoxFuture<'_, Result<Vec<String>, ApiError>>;

    /// Returns the applied configuration without its secrets, or an empty text if there is none.
    fn config(&self, tenant: &str) -> Result<String, ApiError>;

    /// The names of the jobs, sorted.
    fn jobs(&self, tenant: &str) -> Vec<String>;

    /// Returns the targets, each with its last scrape on any node. Nodes that don't respond are listed as problems.
    fn targets<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, ListTargetsResponse>;

    /// Returns the Alertmanagers from the configuration's section `alerting`, with the problems that any node has had
    /// with them.
    fn alertmanagers<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, AlertmanagerList>;
}

/// A `ScrapeApi` that has no jobs and keeps none, for tests of frontends.
#[derive(Debug)]
pub struct NoScraping;

impl ScrapeApi for NoScraping {
    fn apply(&self, _: String, _: String, _: Change) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn config(&self, _: &str) -> Result<String, ApiError> {
        Ok(String::new())
    }

    fn jobs(&self, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn targets<'a>(&'a self, _: &'a str) -> BoxFuture<'a, ListTargetsResponse> {
        Box::pin(async { Default::default() })
    }

    fn alertmanagers<'a>(&'a self, _: &'a str) -> BoxFuture<'a, AlertmanagerList> {
        Box::pin(async { Default::default() })
    }
}
