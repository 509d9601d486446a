//! How urgent an alert is.

use quorate_series::Labels;

/// The rank of an alert's label `severity`, the highest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// `critical`, `page` or `error`.
    Critical,
    /// `warning` or `warn`.
    Warning,
    /// Any other value, or no such label.
    Unknown,
    /// `info`, `informational` or `debug`.
    Info,
    /// `none`, which is the severity of a Watchdog alert. Such an alert is meant to fire.
    Expected,
}

impl Severity {
    /// The rank of an alert.
    pub fn of(labels: &Labels) -> Severity {
        let severity = labels.get("severity").unwrap_or_default();
        let is_in = |names: &[&str]| names.iter().any(|name| severity.eq_ignore_ascii_case(name));
        match () {
            () if is_in(&["critical", "page", "error"]) => Severity::Critical,
            () if is_in(&["warning", "warn"]) => Severity::Warning,
            () if is_in(&["info", "informational", "debug"]) => Severity::Info,
            () if is_in(&["none"]) => Severity::Expected,
            () => Severity::Unknown,
        }
    }
}
