//! Rules, alerts and notifications as pure functions: rule evaluation, routing, grouping and the texts of
//! notifications.
//!
//! Time is an argument, and nothing here does I/O. `node/alerts/ruler` evaluates rules with this crate, keeps the state in a
//! Raft group, and sends the notifications that this crate decides on.

mod function_error;
mod labels_bytes;
pub mod notify;
mod rows;
pub mod rules;

mod text;

pub use quorate_yaml::Diagnostic;
pub use rows::Rows;

/// The annotations of an alert, by name. A rule and the notifications of its alerts share them.
pub type Annotations = std::sync::Arc<std::collections::BTreeMap<String, String>>;

/// Returns the size of an alert that counts against limits: its texts, plus an estimate of the structures that hold
/// them.
pub fn alert_bytes(labels: &quorate_series::Labels, annotations: &Annotations) -> usize {
    const OF_ALERT: usize = 512;
    const OF_ANNOTATION: usize = 64;
    let texts = annotations.iter();
    let texts: usize = texts
        .map(|(name, text)| OF_ANNOTATION + name.len() + text.len())
        .sum();
    OF_ALERT + labels.as_bytes().len() + texts
}
