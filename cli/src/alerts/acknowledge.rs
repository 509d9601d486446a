//! `quorate alerts ack` and `unack`: records who is handling an alert.

use std::time::Duration;

use clap::Args;
use quorate_client::{AcknowledgeAlertsResponse, AlertSelection};
use serde_json::json;

use super::matchers;
use crate::connect::{ConnectArgs, needs_newer_node, parse_duration};
use crate::print::{self, counted};
use crate::time::millis;

/// Flags of `quorate alerts unack`, which `ack` has too.
#[derive(Debug, Args)]
pub(super) struct SelectionArgs {
    /// Matchers for the firing alerts, such as DiskFull, severity=page or instance=~"db.*".
    #[arg(required_unless_present = "fingerprints")]
    matchers: Vec<String>,
    /// Only the alert with this fingerprint, as shown by `list --json`. Can be repeated.
    #[arg(long = "fingerprint", value_name = "HEX")]
    fingerprints: Vec<String>,
    /// The name to record if the cluster needs no login. Otherwise the login is recorded.
    #[arg(long, env = "USER", default_value = "", value_name = "NAME")]
    author: String,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Flags of `quorate alerts ack`.
#[derive(Debug, Args)]
pub(super) struct AckArgs {
    /// A comment for your colleagues, such as what you are doing about the alert.
    #[arg(long, default_value = "", value_name = "TEXT")]
    comment: String,
    /// After this time the alerts notify again. Default: the route's acknowledgement_timeout, or else never.
    #[arg(long, value_parser = parse_duration)]
    duration: Option<Duration>,
    #[command(flatten)]
    alerts: SelectionArgs,
}

impl SelectionArgs {
    fn selection(&self) -> anyhow::Result<AlertSelection> {
        matchers::parse(&self.matchers)?;
        Ok(AlertSelection {
            fingerprints: self.fingerprints.clone(),
            matchers: matchers::expand(&self.matchers),
        })
    }

    fn report(&self, done: &str, response: AcknowledgeAlertsResponse) -> anyhow::Result<()> {
        let AcknowledgeAlertsResponse { matched, changed } = response;
        if self.json {
            return print::line(json!({"matched": matched, "changed": changed}));
        }
        let alerts = counted(changed.into(), "alert");
        match matched.saturating_sub(changed) {
            0 => print::line(format!("{done} {alerts}")),
            same => print::line(format!("{done} {alerts}; {same} needed no change")),
        }
    }
}

pub(super) async fn ack(
    AckArgs {
        comment,
        duration,
        alerts: args,
    }: AckArgs,
) -> anyhow::Result<()> {
    let alerts = args.selection()?;
    let client = args.connect.client().await?;
    let response = match duration {
        Some(duration) => {
            client
                .acknowledge_for(alerts, &args.author, &comment, millis(duration))
                .await
        }
        None => client.acknowledge(alerts, &args.author, &comment).await,
    };
    args.report(
        "acknowledged",
        response.map_err(|error| needs_newer_node(error, "acknowledge alerts"))?,
    )
}

pub(super) async fn unack(args: SelectionArgs) -> anyhow::Result<()> {
    let alerts = args.selection()?;
    let response = args
        .connect
        .client()
        .await?
        .unacknowledge(alerts, &args.author)
        .await;
    args.report(
        "unacknowledged",
        response.map_err(|error| needs_newer_node(error, "acknowledge alerts"))?,
    )
}
