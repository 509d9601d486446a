//! Rules, alerts and notifications as pure functions: what fires, who is told, and in which words.
//!
//! Time is an argument, and nothing here reads or sends anything. `node/ruler` evaluates rules by this crate, keeps the
//! state in a Raft group, and sends what it says.

mod go;
mod labels_bytes;
pub mod notify;
mod rows;
pub mod rule_tests;
pub mod rules;
pub mod template;
mod text;

pub use quorate_yaml::Diagnostic;
pub use rows::Rows;
pub use text::chart_link;

/// The texts of an alert for people, by name. A rule and the notifications of its alerts share them.
pub type Annotations = std::sync::Arc<std::collections::BTreeMap<String, String>>;

/// What an alert counts for in limits: its texts, and an estimate of what holds them in memory.
pub fn alert_bytes(labels: &quorate_series::Labels, annotations: &Annotations) -> usize {
    const OF_ALERT: usize = 512;
    const OF_ANNOTATION: usize = 64;
    let texts = annotations.iter();
    let texts: usize = texts
        .map(|(name, text)| OF_ANNOTATION + name.len() + text.len())
        .sum();
    OF_ALERT + labels.as_bytes().len() + texts
}
