//! The link by which somebody acknowledges the alerts of a notification.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_promql::parse::quote;
use quorate_series::Labels;

use super::notification::Notification;

/// The maximum number of alerts that a link names, so that the link fits into a text message. If more alerts fire, the
/// link selects them by their receiver and group labels.
const MAX_FINGERPRINTS: usize = 10;

/// Whether a notification asks for an acknowledgement. A notification that doesn't ask keeps Alertmanager's default
/// texts unchanged, because people's filters rely on those texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attention {
    NotWanted,
    /// An acknowledgement is wanted, because the route has escalations or the receiver has a schedule.
    Wanted,
    /// The notification is a step of an escalation.
    Escalated,
}

/// Returns the link that acknowledges the notification's firing alerts, or `None` if no alert fires.
pub(super) fn acknowledge_url(notification: &Notification) -> Option<String> {
    let alerts = notification.alerts.iter();
    let firing = alerts.filter(|alert| !alert.is_resolved(notification.decided_at_ms));
    let mut parameters: Vec<String> = firing
        .take(MAX_FINGERPRINTS + 1)
        .map(|alert| format!("fingerprint={:016x}", alert.fingerprint()))
        .collect();
    if parameters.len() > MAX_FINGERPRINTS {
        parameters = of_group(&notification.receiver, &notification.group_labels);
    }
    (!parameters.is_empty()).then(|| {
        format!(
            "{}/acknowledge?{}",
            notification.external_url,
            parameters.join("&")
        )
    })
}

fn of_group(receiver: &str, labels: &Labels) -> Vec<String> {
    let parameter =
        |name: &str, value: &str| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC));
    let filters = labels.iter().map(|(name, value)| {
        let is_plain = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let name = if is_plain {
            name.to_owned()
        } else {
            quote(name.as_bytes())
        };
        parameter("filter", &format!("{name}={}", quote(value.as_bytes())))
    });
    [parameter("receiver", receiver)]
        .into_iter()
        .chain(filters)
        .collect()
}

/// Returns the first line of the default texts, which asks for an acknowledgement. The line is empty if no
/// acknowledgement is wanted or no alert fires.
pub(super) fn request_line(notification: &Notification, attention: Attention) -> String {
    let words = match attention {
        Attention::NotWanted => return String::new(),
        Attention::Wanted => "Acknowledge",
        Attention::Escalated => "Escalated. Acknowledge",
    };
    acknowledge_url(notification).map_or_else(String::new, |url| format!("{words}: {url}\n"))
}
