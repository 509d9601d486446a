//! The state of a tenant's rule evaluations at the leader.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_api::ApiError;
use tokio::task::JoinSet;

use super::Leadership;
use super::deferred::DeferredSamples;
use crate::job::Job;
use crate::record::AlertSeries;
use crate::schedule::Schedule;
use crate::tenant::GroupName;

/// The result of a bundle's evaluation.
pub(super) struct Evaluated {
    pub(super) jobs: Vec<Job>,
    pub(super) result: Result<(), ApiError>,
}

pub(super) struct Evaluations {
    pub(super) schedule: Schedule,
    pub(super) running: JoinSet<Evaluated>,
    pub(super) series: AlertSeries,
    pub(super) deferred: DeferredSamples,
    /// The size of each rule's alerts, keyed by the group and the rule's position in it. `active_bytes` is the sum of
    /// these sizes.
    pub(super) bytes: HashMap<(GroupName, u32), usize>,
    pub(super) active_bytes: usize,
    /// Whether the metrics of failing rules and suspended groups are out of date.
    pub(super) are_metrics_old: bool,
}

impl Evaluations {
    pub(super) fn new(leadership: &Leadership, tenant: &Arc<str>) -> Evaluations {
        let series = leadership.evaluator.alert_series(tenant);
        Evaluations {
            schedule: Schedule::default(),
            running: JoinSet::new(),
            deferred: DeferredSamples::new(series.clone()),
            series,
            bytes: HashMap::new(),
            active_bytes: 0,
            are_metrics_old: true,
        }
    }

    pub(super) fn set_bytes(&mut self, rule: (GroupName, u32), bytes: usize) {
        let before = if bytes == 0 {
            self.bytes.remove(&rule)
        } else {
            self.bytes.insert(rule, bytes)
        };
        self.active_bytes = self.active_bytes + bytes - before.unwrap_or_default();
    }
}
