//! An alert as Alertmanager's API takes it.

use std::sync::Arc;

use jiff::Timestamp;
use quorate_alerting::Annotations;
use quorate_series::Labels;
use serde::{Serialize, Serializer};

/// How long a resolved alert keeps being resent, as in Prometheus.
pub(crate) const RESOLVED_RETENTION_MS: i64 = 15 * 60_000;

/// A `postableAlert` of the API v2.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Alert {
    #[serde(serialize_with = "as_map")]
    pub labels: Labels,
    #[serde(serialize_with = "as_shared")]
    pub annotations: Annotations,
    #[serde(rename = "startsAt", serialize_with = "as_time")]
    pub starts_ms: i64,
    /// The time at which the alert was resolved. For a firing alert, the time at which it expires unless it is sent
    /// again.
    #[serde(rename = "endsAt", serialize_with = "as_time")]
    pub ends_ms: i64,
    #[serde(rename = "generatorURL", serialize_with = "as_shared")]
    pub generator_url: Arc<str>,
    #[serde(skip)]
    pub is_resolved: bool,
}

impl Alert {
    /// Whether it is too late to send the alert. If a firing alert arrived after its end time, Alertmanager would treat
    /// it as resolved.
    pub(crate) fn has_expired(&self, now_ms: i64) -> bool {
        let grace_ms = if self.is_resolved {
            2 * RESOLVED_RETENTION_MS
        } else {
            0
        };
        self.ends_ms.saturating_add(grace_ms) <= now_ms
    }

    /// Returns the approximate size of the alert, in memory and as JSON.
    pub(crate) fn bytes(&self) -> usize {
        text_bytes(&self.labels, &self.annotations) + self.generator_url.len()
    }
}

/// Returns the approximate size of an alert with these texts.
pub(crate) fn text_bytes(labels: &Labels, annotations: &Annotations) -> usize {
    let annotations = annotations.iter().map(|(name, text)| name.len() + text.len());
    size_of::<Alert>() + labels.as_bytes().len() + annotations.sum::<usize>()
}

fn as_map<S: Serializer>(labels: &Labels, out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(labels)
}

fn as_shared<S: Serializer, T: Serialize + ?Sized>(value: &Arc<T>, out: S) -> Result<S::Ok, S::Error> {
    T::serialize(value, out)
}

fn as_time<S: Serializer>(time_ms: &i64, out: S) -> Result<S::Ok, S::Error> {
    let time = Timestamp::from_millisecond((*time_ms).max(0)).unwrap_or(Timestamp::MAX);
    out.collect_str(&format_args!("{time:.3}"))
}
