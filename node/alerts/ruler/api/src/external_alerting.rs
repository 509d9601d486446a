//! The settings for alerts in a tenant's `prometheus.yml`: their external labels, their relabelling, and the
//! Alertmanagers that receive them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_alerting::rules::ActiveAlert;
use quorate_series::Labels;

/// `external_labels` and `alert_relabel_configs` of a tenant.
pub trait AlertLabeling: Send + Sync {
    /// The labels that templates see as `$externalLabels`.
    fn external_labels(&self) -> &BTreeMap<String, String>;

    /// Returns the labels with which a rule's alert is routed, or `None` if relabelling drops the alert.
    fn apply(&self, labels: &Labels) -> Option<Labels>;
}

/// The alerts of one alerting rule after an evaluation has been committed.
#[derive(Clone, Debug)]
pub struct RuleAlerts {
    /// The tenant that owns the rule.
    pub tenant: Arc<str>,
    /// An identifier that distinguishes the rule from all others of the tenant. It doesn't change when the rule is
    /// edited or moves within its group.
    pub rule: Arc<str>,
    /// The scheduled time of the evaluation, in Unix milliseconds. It can lie in the past, because a new leader catches
    /// up on missed evaluations.
    pub tick_ms: i64,
    /// The interval at which the rule is evaluated, in milliseconds.
    pub interval_ms: i64,
    /// The link to a chart of the rule's expression.
    pub generator_url: Arc<str>,
    /// The rule's pending and firing alerts, without external labels. If an alert was firing before and isn't listed
    /// here, it has resolved.
    pub alerts: Arc<[ActiveAlert]>,
    /// Whether the rule was deleted. A deleted rule has no alerts, and is not evaluated again.
    pub is_deleted: bool,
}

/// Knows the alerting settings of all tenants, and sends alerts to their own Alertmanagers.
pub trait ExternalAlerting: Send + Sync {
    /// Returns how a tenant's alerts are labelled, or `None` if they keep their labels. This is called often, and
    /// returns the same `Arc` until the settings change.
    fn labeling(&self, tenant: &str) -> Option<Arc<dyn AlertLabeling>>;

    /// Receives each evaluation of each alerting rule, including those without alerts. It must not block.
    fn evaluated(&self, alerts: RuleAlerts);

    /// Reports that this node no longer evaluates rules.
    fn lead_ended(&self);
}

/// An implementation for clusters in which no tenant has external labels, alert relabelling or its own Alertmanagers.
pub struct NoExternalAlerting;

impl ExternalAlerting for NoExternalAlerting {
    fn labeling(&self, _: &str) -> Option<Arc<dyn AlertLabeling>> {
        None
    }

    fn evaluated(&self, _: RuleAlerts) {}

    fn lead_ended(&self) {}
}
