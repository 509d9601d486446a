//! Alerts as the notification pipeline sees them.

use std::sync::Arc;

use jiff::Timestamp;
use quorate_series::Labels;
use serde::{Deserialize, Serialize};

use crate::Annotations;

/// An alert that is routed to receivers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    /// The labels, which identify the alert.
    #[serde(with = "crate::labels_bytes")]
    pub labels: Labels,
    /// The annotations.
    pub annotations: Annotations,
    /// When the alert began, in Unix milliseconds.
    pub starts_at_ms: i64,
    /// When the alert counts as resolved, in Unix milliseconds. 0 means that it fires until its rule resolves it.
    pub ends_at_ms: i64,
    /// When the alert was last updated, in Unix milliseconds.
    pub updated_at_ms: i64,
    /// The URL of the alert's source.
    pub generator_url: Arc<str>,
}

impl Alert {
    /// Whether the alert has ended.
    pub fn is_resolved(&self, now_ms: i64) -> bool {
        self.ends_at_ms != 0 && self.ends_at_ms <= now_ms
    }

    /// Whether the alert has ended only because its sender didn't post it again before its end time.
    pub(super) fn has_timed_out(&self, now_ms: i64) -> bool {
        self.is_resolved(now_ms) && self.updated_at_ms < self.ends_at_ms
    }

    /// Returns the size that counts against `alerting.max_alerts_bytes`.
    pub fn bytes(&self) -> usize {
        crate::alert_bytes(&self.labels, &self.annotations) + self.generator_url.len()
    }

    /// The sort key within a notification, as in Alertmanager: by job and instance, with alerts that lack them last,
    /// then by the number of labels, then by the labels.
    pub(super) fn order(&self) -> impl Ord {
        let target = ["job", "instance"]
            .map(|name| self.labels.get(name))
            .map(|value| (value.is_none(), value));
        (target, self.labels.iter().count(), &self.labels)
    }

    /// Alertmanager's fingerprint: FNV-1a over the labels.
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

/// Formats a time for JSON. 0 becomes Go's zero time.
pub fn show_time(time_ms: i64) -> String {
    if time_ms == 0 {
        return "0001-01-01T00:00:00Z".to_owned();
    }
    let moment = Timestamp::from_millisecond(time_ms).unwrap_or_default();
    format!("{moment:.3}")
}

/// Formats labels as the alert's name followed by the other labels.
pub(super) fn show_labels(labels: &Labels) -> String {
    let others = labels.iter().filter(|(name, _)| *name != "alertname");
    let others: Vec<String> = others.map(|(name, value)| format!("{name}={value:?}")).collect();
    let name = labels.get("alertname").unwrap_or_default();
    format!("{name}{{{}}}", others.join(", "))
}
