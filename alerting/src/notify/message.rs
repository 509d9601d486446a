//! What templates and webhooks see of a notification.

use std::collections::BTreeMap;

use quorate_series::Labels;
use serde_json::json;

use super::alert::{Alert, show_time};
use crate::template::{ListKind, MapKind, Value};

const ALERT: &[&str] = &[
    "Status",
    "Labels",
    "Annotations",
    "StartsAt",
    "EndsAt",
    "GeneratorURL",
    "Fingerprint",
];
const DATA: &[&str] = &[
    "Receiver",
    "Status",
    "Alerts",
    "GroupLabels",
    "CommonLabels",
    "CommonAnnotations",
    "ExternalURL",
];

/// What one notification is about.
#[derive(Clone, Debug)]
pub struct Message<'a> {
    /// Who is told.
    pub receiver: &'a str,
    /// The group.
    pub group_key: &'a str,
    /// The labels that all alerts of the group share by its making.
    pub group_labels: &'a Labels,
    /// The alerts, in order.
    pub alerts: Vec<&'a Alert>,
    /// Where people reach the cluster.
    pub external_url: &'a str,
    /// When it is written.
    pub now_ms: i64,
}

impl Message<'_> {
    /// `firing` while any alert fires.
    pub fn status(&self) -> &'static str {
        status(self.alerts.iter().all(|alert| alert.is_resolved(self.now_ms)))
    }

    fn common<'b>(
        &'b self,
        texts: impl Fn(&'b Alert) -> Vec<(&'b str, &'b str)>,
    ) -> BTreeMap<String, String> {
        let mut all = self.alerts.iter();
        let Some(first) = all.next() else {
            return BTreeMap::new();
        };
        let mut common = texts(first);
        for alert in all {
            let other: BTreeMap<&str, &str> = texts(alert).into_iter().collect();
            common.retain(|(name, value)| other.get(name) == Some(value));
        }
        let common = common.into_iter();
        common
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    fn common_labels(&self) -> BTreeMap<String, String> {
        self.common(|alert| alert.labels.iter().collect())
    }

    fn common_annotations(&self) -> BTreeMap<String, String> {
        self.common(|alert| {
            let texts = alert.annotations.iter();
            texts
                .map(|(name, value)| (name.as_str(), value.as_str()))
                .collect()
        })
    }

    /// What templates see.
    pub(super) fn data(&self) -> Value {
        let labels = |texts: BTreeMap<String, String>| Value::texts(MapKind::Labels, texts);
        let alerts = self.alerts.iter().map(|alert| {
            let ends_at_ms = if alert.is_resolved(self.now_ms) {
                alert.ends_at_ms
            } else {
                0
            };
            Value::structure(
                ALERT,
                [
                    Value::from(status(alert.is_resolved(self.now_ms))),
                    Value::texts(MapKind::Labels, alert.labels.iter()),
                    labels((*alert.annotations).clone()),
                    Value::time_ms(alert.starts_at_ms),
                    zero_or(ends_at_ms),
                    Value::from(&*alert.generator_url),
                    Value::from(format!("{:016x}", alert.fingerprint())),
                ],
            )
        });
        Value::structure(
            DATA,
            [
                Value::from(self.receiver),
                Value::from(self.status()),
                Value::list(ListKind::Alerts, alerts.collect()),
                Value::texts(MapKind::Labels, self.group_labels.iter()),
                labels(self.common_labels()),
                labels(self.common_annotations()),
                Value::from(self.external_url),
            ],
        )
    }

    /// The body of a webhook, version 4. At most `max_alerts` alerts are in it; 0 is any number.
    pub(super) fn webhook(&self, max_alerts: usize) -> serde_json::Value {
        let mut shown = self.clone();
        if max_alerts > 0 {
            shown.alerts.truncate(max_alerts);
        }
        let alerts = shown.alerts.iter().map(|alert| {
            let is_resolved = alert.is_resolved(self.now_ms);
            json!({
                "status": status(is_resolved),
                "labels": alert.labels.iter().collect::<BTreeMap<_, _>>(),
                "annotations": alert.annotations,
                "startsAt": show_time(alert.starts_at_ms),
                "endsAt": show_time(if is_resolved { alert.ends_at_ms } else { 0 }),
                "generatorURL": alert.generator_url,
                "fingerprint": format!("{:016x}", alert.fingerprint()),
            })
        });
        json!({
            "version": "4",
            "groupKey": self.group_key,
            "truncatedAlerts": self.alerts.len() - shown.alerts.len(),
            "receiver": self.receiver,
            "status": shown.status(),
            "alerts": alerts.collect::<Vec<_>>(),
            "groupLabels": self.group_labels.iter().collect::<BTreeMap<_, _>>(),
            "commonLabels": shown.common_labels(),
            "commonAnnotations": shown.common_annotations(),
            "externalURL": self.external_url,
        })
    }
}

fn status(is_resolved: bool) -> &'static str {
    if is_resolved { "resolved" } else { "firing" }
}

/// Go's zero time for 0, as the end of an alert that fires.
fn zero_or(time_ms: i64) -> Value {
    const YEAR_1_MS: i64 = -62_135_596_800_000;
    Value::time_ms(if time_ms == 0 { YEAR_1_MS } else { time_ms })
}
