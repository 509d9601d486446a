//! Groups of metrics that stay until they are deleted, as in Prometheus's Pushgateway.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use quorate_ingest::ExpositionFormat;

use crate::{ApiError, Caller, WriteReport};

/// The labels that identify a group. All series of the group have these labels.
pub type GroupingKey = BTreeMap<String, String>;

/// Metrics for a group.
#[derive(Debug, Clone, Copy)]
pub struct GroupPush<'a> {
    /// The metrics in an exposition format.
    pub body: &'a [u8],
    /// The format of `body`.
    pub format: ExpositionFormat,
    /// Whether the group keeps the metrics that `body` doesn't name. Otherwise the push replaces the whole group.
    pub keeps_others: bool,
    /// How long the group stays without another push. 0 means forever, and `None` uses the configured time.
    pub ttl_ms: Option<i64>,
}

/// A group as it appears in the list of groups. Times are milliseconds since the Unix epoch, and 0 means never.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushedGroup {
    /// The labels that identify the group.
    pub key: GroupingKey,
    /// The time of the last accepted push.
    pub pushed_ms: i64,
    /// The time of the last push that was refused because it was inconsistent in itself or with the group.
    pub failed_ms: i64,
    /// The names of the group's metrics, each with the time at which it was pushed.
    pub families: Vec<(String, i64)>,
}

/// Manages each tenant's groups of pushed metrics.
pub trait PushgatewayApi: Send + Sync {
    /// Changes a group, or deletes it if `push` is `None`, and stores the resulting samples. Clients don't resend, so
    /// this retries until the caller's deadline.
    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        key: GroupingKey,
        push: Option<GroupPush<'a>>,
    ) -> BoxFuture<'a, Result<WriteReport, ApiError>>;

    /// Returns a tenant's groups. The result includes every change that was acknowledged.
    fn groups<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, Result<Vec<PushedGroup>, ApiError>>;
}
