//! All that a running node offers.

use std::sync::Arc;

use crate::{
    AccessApi, AdminApi, CleaningApi, ClusterApi, PushgatewayApi, QueryApi, RulerApi, ScrapeApi, WriteApi,
};

/// What the node offers to frontends.
#[derive(Clone)]
pub struct Apis {
    /// The way in.
    pub write: Arc<dyn WriteApi>,
    /// What is done to samples on the way in.
    pub cleaning: Arc<dyn CleaningApi>,
    /// The way in for groups that stay.
    pub pushgateway: Arc<dyn PushgatewayApi>,
    /// The way out.
    pub query: Arc<dyn QueryApi>,
    /// Administration of what is stored.
    pub admin: Arc<dyn AdminApi>,
    /// Administration of the cluster.
    pub cluster: Arc<dyn ClusterApi>,
    /// Administration of credentials.
    pub access: Arc<dyn AccessApi>,
    /// Rules, alerts and notifications.
    pub watch: Arc<dyn RulerApi>,
    /// What is scraped.
    pub scrape: Arc<dyn ScrapeApi>,
    /// What the node still waits for before it is ready, a reason each; empty when ready.
    pub pending: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}
