//! The series of an SLO. They have Sloth's names whatever the format of the definition, so that one dashboard can show
//! all SLOs.

use quorate_promql::parse::{format_duration, label_text, quote};

use super::{DAY_MS, Texts, merged, texts};
use crate::rules::group::Rule;

/// The label that identifies an SLO within a tenant.
pub const ID: &str = "sloth_id";
pub(super) const SERVICE: &str = "sloth_service";
pub(super) const NAME: &str = "sloth_slo";
/// The label with the range of an error ratio.
pub const WINDOW: &str = "sloth_window";
/// The label that says whether an alert is a page or a ticket.
pub const SEVERITY: &str = "sloth_severity";

/// The target, as a share.
pub const OBJECTIVE: &str = "slo:objective:ratio";
/// The length of the SLO's window, in days.
pub const DAYS: &str = "slo:time_period:days";
/// The error ratio of the last five minutes, divided by the ratio that the target allows.
pub const CURRENT_BURN_RATE: &str = "slo:current_burn_rate:ratio";
/// The share of the error budget that is left. It is negative if the target is missed.
pub const REMAINING_BUDGET: &str = "slo:period_error_budget_remaining:ratio";
pub(super) const ERROR_BUDGET: &str = "slo:error_budget:ratio";
pub(super) const PERIOD_BURN_RATE: &str = "slo:period_burn_rate:ratio";
pub(super) const INFO: &str = "sloth_slo_info";

/// Whether the rules of SLOs record a metric of this name.
pub fn is_generated(metric: &str) -> bool {
    const BEGINNINGS: [&str; 3] = ["slo:sli_", "slo:period_", "slo:numerator_correction:"];
    [OBJECTIVE, DAYS, CURRENT_BURN_RATE, ERROR_BUDGET, INFO].contains(&metric)
        || BEGINNINGS.iter().any(|beginning| metric.starts_with(beginning))
}

/// The metric with the share of failed events in the last `range_ms`.
pub(super) fn error_ratio(range_ms: i64) -> String {
    format!("slo:sli_error:ratio_rate{}", format_duration(range_ms))
}

/// Returns the label that the series of [`error_ratio`] have in addition to the labels of their SLO.
pub(super) fn window_label(range_ms: i64) -> Texts {
    texts([(WINDOW, &format_duration(range_ms))])
}

pub(super) fn record(name: &str, expr: String, labels: Texts) -> Rule {
    Rule {
        name: name.to_owned(),
        expr,
        labels,
        ..Rule::default()
    }
}

/// The rule of [`DAYS`].
pub(super) fn days_rule(window_ms: i64, labels: &Texts) -> Rule {
    record(DAYS, format!("vector({})", window_ms / DAY_MS), labels.clone())
}

/// The rule of [`INFO`]. `mode` and `spec` name the format of the definition.
pub(super) fn info_rule(labels: &Texts, percent: f64, mode: &str, spec: &str) -> Rule {
    let own = texts([
        ("sloth_version", "quorate"),
        ("sloth_mode", mode),
        ("sloth_spec", spec),
        ("sloth_objective", &percent.to_string()),
    ]);
    record(INFO, "vector(1)".to_owned(), merged([labels, &own]))
}

/// The matchers of these labels, with their braces.
pub(super) fn matchers(labels: &Texts) -> String {
    let pairs = labels
        .iter()
        .map(|(name, value)| format!("{}={}", label_text(name), quote(value.as_bytes())));
    format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
}
