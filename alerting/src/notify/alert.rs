//! Alerts as notifications know them.

use std::sync::Arc;

use jiff::Timestamp;
use quorate_series::Labels;
use serde::{Deserialize, Serialize};

use crate::Annotations;

/// An alert that somebody may be told of.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    /// What it is known by.
    #[serde(with = "crate::labels_bytes")]
    pub labels: Labels,
    /// Texts for people.
    pub annotations: Annotations,
    /// Unix milliseconds.
    pub starts_at_ms: i64,
    /// When it counts as resolved, Unix milliseconds; 0: when somebody says so.
    pub ends_at_ms: i64,
    /// When it was heard of last, Unix milliseconds.
    pub updated_at_ms: i64,
    /// Where it comes from.
    pub generator_url: Arc<str>,
}

impl Alert {
    /// Whether it is over.
    pub fn is_resolved(&self, now_ms: i64) -> bool {
        self.ends_at_ms != 0 && self.ends_at_ms <= now_ms
    }

    /// What it counts for in `alerting.max_alerts_bytes`.
    pub fn bytes(&self) -> usize {
        crate::alert_bytes(&self.labels, &self.annotations) + self.generator_url.len()
    }

    /// Its place in a notification, as in Alertmanager's: by job and instance, those without one last.
    pub(super) fn order(&self) -> impl Ord {
        let target = ["job", "instance"]
            .map(|name| self.labels.get(name))
            .map(|value| (value.is_none(), value));
        (target, self.labels.iter().count(), &self.labels)
    }

    /// Alertmanager's name of the alert: FNV-1a over its labels.
    pub fn fingerprint(&self) -> u64 {
        fingerprint(&self.labels)
    }
}

/// See [`Alert::fingerprint`].
pub fn fingerprint(labels: &Labels) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for (name, value) in labels.iter() {
        let bytes = name.bytes().chain([0xff]).chain(value.bytes()).chain([0xff]);
        for byte in bytes {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    hash
}

/// A moment as JSON has it. 0 is Go's zero time.
pub fn show_time(time_ms: i64) -> String {
    if time_ms == 0 {
        return "0001-01-01T00:00:00Z".to_owned();
    }
    let moment = Timestamp::from_millisecond(time_ms).unwrap_or_default();
    format!("{moment:.3}")
}

/// Labels for people: the name of the alert, then the others.
pub(super) fn show_labels(labels: &Labels) -> String {
    let others = labels.iter().filter(|(name, _)| *name != "alertname");
    let others: Vec<String> = others.map(|(name, value)| format!("{name}={value:?}")).collect();
    let name = labels.get("alertname").unwrap_or_default();
    format!("{name}{{{}}}", others.join(", "))
}
