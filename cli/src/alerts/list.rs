//! `quorate alerts list`: firing alerts and the state of their notifications.

use clap::Args;
use quorate_client::{AlertCounts, AlertStatus, Client, Delivery, SearchAlertsRequest, ToldAlert};
use serde_json::{Value, json};

use super::implied::Word;
use super::matchers;
use crate::connect::{ConnectArgs, needs_newer_node};
use crate::print::counted;
use crate::print::{self, one_line};
use crate::table::{self, show_labels};
use crate::time::show_second;

/// The default number of alerts in the table.
const TABLE_ROWS: u32 = 100;

/// Flags of `quorate alerts list`.
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Show only alerts that match, such as DiskFull, severity=page or instance=~"db.*".
    matchers: Vec<String>,
    /// Show only alerts and notifications for this receiver.
    #[arg(long, value_name = "NAME")]
    receiver: Option<String>,
    /// Show only alerts with a notification in this state.
    #[arg(long, value_parser = ["pending", "delivered", "retrying", "muted"])]
    state: Option<String>,
    /// The maximum number of alerts to show; those with failing notifications come first. Default: 100, or all with
    /// --json.
    #[arg(long)]
    limit: Option<u32>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate alerts list`. `implied_by` is the parent command if the user has left out `list`.
pub(super) async fn run(args: ListArgs, implied_by: Option<&clap::Command>) -> anyhow::Result<()> {
    let word = implied_by.and_then(|parent| Word::first_of(&args.matchers, parent));
    if let Some(word) = &word {
        word.check_arguments(&args.matchers)?;
    }
    matchers::parse(&args.matchers)?;
    let wanted = SearchAlertsRequest {
        matchers: matchers::expand(&args.matchers),
        receiver: args.receiver.unwrap_or_default(),
        state: args.state.unwrap_or_default(),
        limit: args.limit.or((!args.json).then_some(TABLE_ROWS)),
    };
    let client = args.connect.client().await?;
    let (alerts, counts) = search(&client, &wanted).await?;
    crate::ruler_health::warn(&client).await;
    if let Some(word) = word.filter(|_| counts.total == 0) {
        word.report_no_match()?;
    }
    if args.json {
        // Serialise each alert immediately, because a JSON tree takes many times the memory.
        let alerts: Vec<String> = alerts
            .into_iter()
            .map(|alert| as_json(alert).to_string())
            .collect();
        return print::line(format_args!("[{}]", alerts.join(",")));
    }
    match (counts.total, filters(&wanted).as_str()) {
        (0, "") => print::line("no alerts are firing"),
        (0, filters) => print::line(format!("no firing alerts match {filters}")),
        _ => print::line(describe(alerts, counts)),
    }
}

fn filters(wanted: &SearchAlertsRequest) -> String {
    let flags = [("--receiver", &wanted.receiver), ("--state", &wanted.state)].into_iter();
    let flags = flags
        .filter(|(_, value)| !value.is_empty())
        .map(|(flag, value)| format!("{flag} {value}"));
    wanted
        .matchers
        .iter()
        .cloned()
        .chain(flags)
        .collect::<Vec<_>>()
        .join(" ")
}

async fn search(
    client: &Client,
    wanted: &SearchAlertsRequest,
) -> anyhow::Result<(Vec<AlertStatus>, AlertCounts)> {
    match client.search_alerts(wanted).await {
        Err(error) if error.is_unknown_method() && filters(wanted).is_empty() => {
            let alerts = client.alerts().await?;
            let counts = AlertCounts {
                total: u32::try_from(alerts.len()).unwrap_or(u32::MAX),
                ..AlertCounts::default()
            };
            let alerts = alerts
                .into_iter()
                .take(wanted.limit.map_or(usize::MAX, |limit| limit as usize));
            let alerts = alerts.map(|alert| AlertStatus {
                alert: Some(alert),
                deliveries: Vec::new(),
            });
            Ok((alerts.collect(), counts))
        }
        found => found.map_err(|error| needs_newer_node(error, "filter alerts")),
    }
}

fn describe(alerts: Vec<AlertStatus>, counts: AlertCounts) -> String {
    let shown = alerts.len();
    let mut rows = table::table(["alert", "labels", "since", "notifications"], &[]);
    for AlertStatus { alert, deliveries } in alerts {
        let alert = alert.unwrap_or_default();
        let notifications = match (deliveries.as_slice(), alert.silenced_by.first()) {
            ([], Some(id)) => one_line(&format!("muted: silenced by {id}")),
            ([], None) if alert.is_inhibited => "muted: inhibited".to_owned(),
            ([], None) => one_line(&format!("{}: delivery unknown", alert.receivers.join(", "))),
            _ => deliveries
                .iter()
                .map(describe_delivery)
                .collect::<Vec<_>>()
                .join("\n"),
        };
        let steps = alert.escalations.iter();
        let escalated = steps.map(|step| {
            one_line(&format!(
                "escalated to {} {}",
                step.receiver,
                show_second(step.time_ms)
            ))
        });
        let notifications = [notifications]
            .into_iter()
            .chain(escalated)
            .chain(describe_handling(&alert));
        let labels = alert
            .labels
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        rows.add_row([
            one_line(alert.labels.get("alertname").map_or("", String::as_str)),
            show_labels(labels.filter(|(name, _)| *name != "alertname")),
            show_second(alert.starts_at_ms),
            notifications.collect::<Vec<_>>().join("\n"),
        ]);
    }
    let mut summary = counted(counts.total.into(), "alert");
    let states = [
        (counts.retrying, "retrying"),
        (counts.pending, "pending"),
        (counts.delivered, "delivered"),
        (counts.muted, "muted"),
    ];
    for (at, (count, state)) in states.into_iter().filter(|(count, _)| *count > 0).enumerate() {
        summary.push_str(&format!("{} {count} {state}", if at == 0 { ":" } else { "," }));
    }
    match shown {
        0 => summary,
        shown if shown == counts.total as usize => format!("{rows}\n{summary}"),
        shown => format!("{rows}\n{summary}; the first {shown} are shown, and --limit shows more"),
    }
}

/// Describes who has acknowledged an alert, or who is notified next if nobody does.
fn describe_handling(alert: &ToldAlert) -> Option<String> {
    let text = match (&alert.acknowledgement, &alert.next_escalation) {
        (Some(known), _) => {
            let colon = if known.comment.is_empty() { "" } else { ": " };
            let until = known
                .expires_at_ms
                .map(|at_ms| format!(" until {}", show_second(at_ms)));
            format!(
                "acknowledged by {} {}{}{colon}{}",
                known.by,
                show_second(known.time_ms),
                until.unwrap_or_default(),
                known.comment
            )
        }
        (None, Some(next)) => format!("escalates to {} {}", next.receiver, show_second(next.time_ms)),
        (None, None) => return None,
    };
    Some(one_line(&text))
}

fn describe_delivery(delivery: &Delivery) -> String {
    let who = match delivery.integration.as_str() {
        "" => delivery.receiver.clone(),
        kind => format!("{} ({kind})", delivery.receiver),
    };
    let state = match (delivery.state.as_str(), delivery.time_ms) {
        ("retrying", _) => "failed, retrying".to_owned(),
        ("delivered", time_ms @ 1..) => format!("delivered {}", show_second(time_ms)),
        ("pending", time_ms @ 1..) => format!("pending, due {}", show_second(time_ms)),
        (state, _) => state.to_owned(),
    };
    one_line(&match delivery.detail.as_str() {
        "" => format!("{who}: {state}"),
        // Don't repeat the state if the detail begins with it.
        detail if detail.starts_with(&state) => format!("{who}: {detail}"),
        detail => format!("{who}: {state}: {detail}"),
    })
}

fn as_json(AlertStatus { alert, deliveries }: AlertStatus) -> Value {
    let alert = alert.unwrap_or_default();
    let deliveries = deliveries.iter().map(|delivery| {
        json!({
            "receiver": delivery.receiver,
            "integration": delivery.integration,
            "state": delivery.state,
            "detail": delivery.detail,
            "timeMs": delivery.time_ms,
        })
    });
    let acknowledgement = alert
        .acknowledgement
        .map(|known| json!({"by": known.by, "timeMs": known.time_ms, "comment": known.comment, "expiresAtMs": known.expires_at_ms}));
    let steps = alert.escalations.iter();
    let escalations: Value = steps
        .map(|step| json!({"receiver": step.receiver, "timeMs": step.time_ms}))
        .collect();
    let next_escalation = alert
        .next_escalation
        .map(|next| json!({"receiver": next.receiver, "timeMs": next.time_ms}));
    json!({
        "labels": alert.labels,
        "annotations": alert.annotations,
        "startsAtMs": alert.starts_at_ms,
        "receivers": alert.receivers,
        "silencedBy": alert.silenced_by,
        "inhibited": alert.is_inhibited,
        "deliveries": deliveries.collect::<Value>(),
        "fingerprint": alert.fingerprint,
        "acknowledgement": acknowledgement,
        "nextEscalation": next_escalation,
        "escalations": escalations,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notification_that_has_not_arrived_says_why() {
        for (state, integration, detail, expected) in [
            (
                "retrying",
                "slack",
                "refused\n\x1b",
                r"ops (slack): failed, retrying: refused\n\u001b",
            ),
            ("muted", "", "silenced by 1", "ops: muted: silenced by 1"),
            (
                "muted",
                "",
                "muted by the time interval night",
                "ops: muted by the time interval night",
            ),
            ("pending", "email", "", "ops (email): pending"),
        ] {
            let delivery = Delivery {
                receiver: "ops".to_owned(),
                integration: integration.to_owned(),
                state: state.to_owned(),
                detail: detail.to_owned(),
                time_ms: 0,
            };
            assert_eq!(describe_delivery(&delivery), expected);
        }
    }

    #[test]
    fn alerts_are_listed_with_their_totals() {
        let mut status = AlertStatus::default();
        let alert = status.alert.get_or_insert_default();
        alert.labels = [("alertname", "DiskFull"), ("path", "/a b")]
            .map(|(name, value)| (name.into(), value.into()))
            .into();
        alert.silenced_by = vec!["7".into()];
        alert.acknowledgement.get_or_insert_default().by = "ann".into();
        let counts = AlertCounts {
            total: 3,
            muted: 1,
            delivered: 2,
            ..AlertCounts::default()
        };
        assert_listing!("alerts", describe(vec![status.clone()], counts), as_json(status));
    }
}
