//! `quorate cluster can-stop`: whether nodes can be stopped now.

use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Args;
use quorate_api::EnumName as _;
use quorate_client::group_at_risk::Risk;
use quorate_client::{CheckStopResponse, ErrorCode, GroupAtRisk};
use quorate_proto::with_causes;
use serde_json::{Value, json};

use super::describe::name_nodes;
use crate::connect::{ConnectArgs, parse_duration};
use crate::{poll, print};

#[derive(Debug, Args)]
pub(crate) struct CanStopArgs {
    /// The ids of the nodes that would be down together.
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<u64>,
    /// Repeat the check until it passes, for at most this long.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    wait: Option<Duration>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: &CanStopArgs) -> anyhow::Result<()> {
    let nodes = name_nodes(&args.nodes);
    let limit = args.wait.unwrap_or_default();
    let mut announces_wait = !limit.is_zero();
    let is_safe = async || match check(args).await {
        Ok(verdict) if !verdict.safe => {
            if std::mem::take(&mut announces_wait) {
                let first = verdict.unknown.clone().or(verdict.groups.first().map(describe));
                print::note(format_args!("Waiting: {}", first.unwrap_or_default()));
            }
            Err(verdict)
        }
        other => Ok(other),
    };
    let verdict = poll::until(limit, is_safe).await.unwrap_or_else(Ok)?;
    if args.json {
        print::line(to_json(&args.nodes, &verdict))?;
    } else if verdict.safe {
        print::line(format_args!("You can stop {nodes} now."))?;
    } else {
        verdict.groups.iter().map(describe).try_for_each(print::line)?;
    }
    if let Some(why) = verdict.unknown.filter(|_| !verdict.safe) {
        bail!("don't stop {nodes}, because the effect is unknown: {why}");
    }
    ensure!(verdict.safe, "don't stop {nodes} now");
    Ok(())
}

/// Asks the cluster whether the nodes can be stopped. If the cluster doesn't respond, the verdict is unknown. Fails
/// only on an error that a retry wouldn't fix.
async fn check(args: &CanStopArgs) -> anyhow::Result<CheckStopResponse> {
    let unknown = |why: String| CheckStopResponse {
        unknown: Some(why),
        ..CheckStopResponse::default()
    };
    let client = match args.connect.client().await {
        Ok(client) => client,
        Err(error) => return Ok(unknown(with_causes(error.as_ref()))),
    };
    match client.check_stop(&args.nodes).await {
        Ok(verdict) => Ok(verdict),
        Err(error) if error.is_unknown_method() => Ok(unknown(
            "the node runs an older version, which can't check this; name an upgraded node with --endpoint"
                .into(),
        )),
        Err(error) if matches!(error.code(), Some(ErrorCode::BadData | ErrorCode::Forbidden)) => {
            Err(error.into())
        }
        Err(error) => Ok(unknown(error.to_string())),
    }
}

fn describe(group: &GroupAtRisk) -> String {
    let effect = match group.risk() {
        Risk::LastCopy => "would lose its only up-to-date copy",
        Risk::Move => "could lose its quorum",
        Risk::Quorum | Risk::Unspecified => "would lose its quorum",
    };
    let remaining = format!(
        "{} of {} voters would remain",
        group.remaining.len(),
        group.voters.len()
    );
    let reasons = [remaining].into_iter().chain(group.reasons.iter().cloned());
    format!(
        "{} {effect}: {}",
        group.name,
        reasons.collect::<Vec<_>>().join("; ")
    )
}

fn to_json(nodes: &[u64], verdict: &CheckStopResponse) -> Value {
    let groups = verdict.groups.iter().map(|group| {
        json!({
            "group": group.group,
            "name": group.name,
            "risk": group.risk().name(),
            "voters": group.voters,
            "remaining": group.remaining,
            "reasons": group.reasons,
        })
    });
    json!({
        "nodes": nodes,
        "safe": verdict.safe,
        "unknown": verdict.unknown,
        "groups": groups.collect::<Value>(),
    })
}
