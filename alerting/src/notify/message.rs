//! The data of a notification that is passed to templates and sent to webhooks.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use quorate_go_template::{ListKind, MapKind, Value};
use quorate_series::Labels;
use serde::{Serialize, Serializer};

use super::{Alert, Notification};

/// The maximum number of alerts whose details are passed to templates. Each alert takes about 3 KB as a [`Value`].
pub(super) const MAX_TEMPLATE_ALERTS: usize = 10_000;
/// A placeholder for the details of an alert beyond `MAX_TEMPLATE_ALERTS`. It appears in the rendered text if a
/// template prints such an alert as a whole.
pub(super) const OMITTED: &str = "quorate:omitted-alert";
/// Go's zero time. It is shown as the end time of an alert that still fires.
const YEAR_1_MS: i64 = -62_135_596_800_000;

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
    "NotificationReason",
    "GroupLabels",
    "CommonLabels",
    "CommonAnnotations",
    "RouteLabels",
    "ExternalURL",
];

/// A view of a notification, with all of its alerts or with only the first ones.
#[derive(Clone, Copy)]
pub(super) struct Message<'a> {
    pub(super) notification: &'a Notification,
    pub(super) alerts: &'a [Arc<Alert>],
}

impl<'a> Message<'a> {
    pub(super) fn of(notification: &'a Notification) -> Message<'a> {
        Message {
            notification,
            alerts: &notification.alerts,
        }
    }

    pub(super) fn is_resolved(&self, alert: &Alert) -> bool {
        alert.is_resolved(self.notification.decided_at_ms)
    }

    /// Whether any alert fires.
    pub(super) fn is_firing(&self) -> bool {
        self.alerts.iter().any(|alert| !self.is_resolved(alert))
    }

    pub(super) fn status(&self) -> &'static str {
        status(!self.is_firing())
    }

    /// The receiver's name as a regular expression that matches it, which is how Alertmanager shows it.
    fn receiver(&self) -> String {
        let mut quoted = String::new();
        for character in self.notification.receiver.chars() {
            if r"\.+*?()|[]{}^$".contains(character) {
                quoted.push('\\');
            }
            quoted.push(character);
        }
        quoted
    }

    pub(super) fn common_labels(&self) -> BTreeMap<&'a str, &'a str> {
        let first = self.alerts.iter().take(1).flat_map(|alert| alert.labels.iter());
        let mut common: BTreeMap<_, _> = first.collect();
        for alert in self.alerts.iter().skip(1) {
            common.retain(|name, value| alert.labels.get(name) == Some(*value));
        }
        common
    }

    fn common_annotations(&self) -> BTreeMap<&'a str, &'a str> {
        let first = self
            .alerts
            .iter()
            .take(1)
            .flat_map(|alert| alert.annotations.iter());
        let mut common: BTreeMap<_, _> = first.map(|(name, text)| (name.as_str(), text.as_str())).collect();
        for alert in self.alerts.iter().skip(1) {
            common.retain(|name, text| alert.annotations.get(*name).map_or("", String::as_str) == *text);
        }
        common
    }

    fn ends_at_ms(&self, alert: &Alert) -> i64 {
        if self.is_resolved(alert) {
            alert.ends_at_ms
        } else {
            YEAR_1_MS
        }
    }

    fn alert_value(&self, alert: &Alert) -> Value {
        Value::structure(
            ALERT,
            [
                Value::from(status(self.is_resolved(alert))),
                Value::texts(MapKind::Labels, alert.labels.iter()),
                Value::texts(MapKind::Labels, alert.annotations.iter()),
                Value::time_ms(alert.starts_at_ms),
                Value::time_ms(self.ends_at_ms(alert)),
                Value::from(&*alert.generator_url),
                Value::from(format!("{:016x}", alert.fingerprint())),
            ],
        )
    }

    /// The body of a webhook, version 4.
    pub(super) fn webhook(&self, route_labels: BTreeMap<String, String>) -> WebhookBody<'a> {
        let notification = self.notification;
        WebhookBody {
            receiver: self.receiver(),
            status: self.status(),
            alerts: WebhookAlerts(*self),
            notification_reason: notification.reason.as_str(),
            group_labels: LabelsJson(&notification.group_labels),
            common_labels: self.common_labels(),
            common_annotations: self.common_annotations(),
            route_labels,
            external_url: &notification.external_url,
            version: "4",
            group_key: &notification.group_key,
            truncated_alerts: notification.alerts.len() - self.alerts.len(),
            acknowledge_url: None,
        }
    }
}

fn status(is_resolved: bool) -> &'static str {
    if is_resolved { "resolved" } else { "firing" }
}

/// The values that templates see. They are built once for each delivery attempt, and shared by all of its templates.
pub(super) struct TemplateData {
    /// All alerts in order. At most [`MAX_TEMPLATE_ALERTS`] of them have their details, with priority for firing
    /// alerts. The remaining alerts have only a status, so a template can count them, but fails if it reads any other
    /// field of them.
    all: Value,
    /// The alerts that have their details, the firing ones first.
    detailed: Vec<Value>,
    receiver: Value,
    status: Value,
    group_labels: Value,
    common_labels: Value,
    common_annotations: Value,
    external_url: Value,
}

impl TemplateData {
    pub(super) fn new(message: Message<'_>) -> TemplateData {
        let firing = message.alerts.iter().filter(|alert| !message.is_resolved(alert));
        let room_for_resolved = MAX_TEMPLATE_ALERTS.saturating_sub(firing.count());
        let mut kinds =
            [(false, MAX_TEMPLATE_ALERTS), (true, room_for_resolved)].map(|(is_resolved, room)| {
                let omitted = [status(is_resolved), OMITTED].map(Value::from);
                (
                    Vec::new(),
                    room,
                    Value::structure(&["Status", "Omitted"], omitted),
                )
            });
        let all = message.alerts.iter().map(|alert| {
            let (detailed, room, omitted) = &mut kinds[usize::from(message.is_resolved(alert))];
            if detailed.len() == *room {
                return omitted.clone();
            }
            let value = message.alert_value(alert);
            detailed.push(value.clone());
            value
        });
        let all = Value::list(ListKind::Alerts, all.collect());
        TemplateData {
            all,
            detailed: kinds.into_iter().flat_map(|(detailed, ..)| detailed).collect(),
            receiver: message.receiver().into(),
            status: message.status().into(),
            group_labels: Value::texts(MapKind::Labels, message.notification.group_labels.iter()),
            common_labels: Value::texts(MapKind::Labels, message.common_labels()),
            common_annotations: Value::texts(MapKind::Labels, message.common_annotations()),
            external_url: Value::from(&*message.notification.external_url),
        }
    }

    /// Returns the value that a template sees as `.`. It lists all alerts or, if `only` is given, at most that number
    /// of alerts, with the firing ones first. Its other fields always describe the whole group.
    pub(super) fn value(&self, only: Option<usize>, reason: &str, route_labels: &Value) -> Value {
        let some = |count| {
            Value::list(
                ListKind::Alerts,
                self.detailed.iter().take(count).cloned().collect(),
            )
        };
        Value::structure(
            DATA,
            [
                self.receiver.clone(),
                self.status.clone(),
                only.map_or_else(|| self.all.clone(), some),
                reason.into(),
                self.group_labels.clone(),
                self.common_labels.clone(),
                self.common_annotations.clone(),
                route_labels.clone(),
                self.external_url.clone(),
            ],
        )
    }
}

/// The JSON body of a webhook. It borrows the alerts, so that a large group takes no memory beyond its JSON.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WebhookBody<'a> {
    receiver: String,
    status: &'static str,
    alerts: WebhookAlerts<'a>,
    #[serde(rename = "notification_reason")]
    notification_reason: &'static str,
    group_labels: LabelsJson<'a>,
    common_labels: BTreeMap<&'a str, &'a str>,
    common_annotations: BTreeMap<&'a str, &'a str>,
    route_labels: BTreeMap<String, String>,
    #[serde(rename = "externalURL")]
    external_url: &'a str,
    version: &'static str,
    group_key: &'a str,
    truncated_alerts: usize,
    #[serde(rename = "acknowledgeURL", skip_serializing_if = "Option::is_none")]
    acknowledge_url: Option<String>,
}

impl WebhookBody<'_> {
    pub(super) fn with_version(self, version: &'static str) -> Self {
        WebhookBody { version, ..self }
    }

    pub(super) fn with_acknowledge_url(self, acknowledge_url: Option<String>) -> Self {
        WebhookBody {
            acknowledge_url,
            ..self
        }
    }

    /// Limits the body's list of alerts to the first `count`. The other fields still describe all alerts.
    pub(super) fn listing(mut self, count: usize) -> Self {
        let all = self.alerts.0.alerts;
        self.alerts.0.alerts = all.get(..count).unwrap_or(all);
        self
    }
}

struct WebhookAlerts<'a>(Message<'a>);

impl Serialize for WebhookAlerts<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Item<'a> {
            status: &'static str,
            #[serde(flatten)]
            alert: AlertJson<'a>,
            fingerprint: String,
        }
        let message = &self.0;
        serializer.collect_seq(message.alerts.iter().map(|alert| Item {
            status: status(message.is_resolved(alert)),
            alert: AlertJson::new(alert, message.ends_at_ms(alert)),
            fingerprint: format!("{:016x}", alert.fingerprint()),
        }))
    }
}

/// An alert as Alertmanager's API takes it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AlertJson<'a> {
    labels: LabelsJson<'a>,
    annotations: &'a BTreeMap<String, String>,
    starts_at: TimeJson,
    ends_at: TimeJson,
    #[serde(rename = "generatorURL")]
    generator_url: &'a str,
}

impl<'a> AlertJson<'a> {
    pub(super) fn new(alert: &'a Alert, ends_at_ms: i64) -> AlertJson<'a> {
        AlertJson {
            labels: LabelsJson(&alert.labels),
            annotations: &alert.annotations,
            starts_at: TimeJson(alert.starts_at_ms),
            ends_at: TimeJson(ends_at_ms),
            generator_url: &alert.generator_url,
        }
    }
}

struct LabelsJson<'a>(&'a Labels);

impl Serialize for LabelsJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}

/// Unix milliseconds, written as Go writes a time: RFC 3339 without zeros at the end of the fraction.
struct TimeJson(i64);

impl Serialize for TimeJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let nearest = if self.0 < 0 {
            Timestamp::MIN
        } else {
            Timestamp::MAX
        };
        serializer.collect_str(&Timestamp::from_millisecond(self.0).unwrap_or(nearest))
    }
}
