//! How many alerts of a tenant fire, and how many of them still need attention.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Counts of firing alerts and of rules. The size of this summary doesn't grow with the number of alerts or rules.
/// Alerts with the severity `none` are counted only in the failing receivers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertCounts {
    /// The sum of `unhandled`, `acknowledged` and `suppressed`.
    pub firing: usize,
    /// Alerts that are neither acknowledged nor suppressed.
    pub unhandled: usize,
    /// Alerts that are acknowledged and not suppressed.
    pub acknowledged: usize,
    /// Alerts that are silenced or inhibited.
    pub suppressed: usize,
    /// Alerts with the severity `critical`, `page` or `error`.
    pub critical: usize,
    /// The critical alerts that are unhandled.
    pub unhandled_critical: usize,
    /// The counts of the highest severities.
    pub severities: Vec<SeverityCount>,
    /// The integrations whose last attempt to deliver a firing alert has failed.
    pub failing_receivers: Vec<FailingReceiver>,
    /// All rules.
    pub rules: usize,
    /// Rules whose last evaluation has failed.
    pub failing_rules: usize,
    /// Rules that wait for their first evaluation.
    pub new_rules: usize,
    /// Rules that don't fail, but whose last evaluation is overdue.
    pub late_rules: usize,
    /// The reason why no rules are evaluated or no notifications are sent. While there is such a reason, the counts may
    /// be out of date.
    pub stoppage: Option<String>,
}

/// The alerts of one severity.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SeverityCount {
    /// The value of the label `severity` in lower case, or empty for alerts without that label.
    pub severity: String,
    /// The number of firing alerts with this severity.
    pub firing: usize,
    /// The number of these alerts that are unhandled.
    pub unhandled: usize,
}

/// An integration that fails.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailingReceiver {
    /// The name of the receiver.
    pub receiver: String,
    /// The kind of the integration, such as `slack`.
    pub integration: String,
    /// The number of alert deliveries that are waiting for this integration.
    pub alerts: usize,
    /// The last error of one of these deliveries.
    pub last_error: String,
}
