//! `quorate logs deletions`: whether deleted lines have left the disks.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use quorate_client::{Client, PendingErasure};
use serde_json::{Value, json};

use crate::connect::{ConnectArgs, needs_newer_node, parse_duration};
use crate::{archive, poll, print};

/// Show pending erasures.
#[derive(Debug, Args)]
pub struct DeletionsArgs {
    /// Wait this long until all nodes have erased the lines, and fail otherwise.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    wait: Option<Duration>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: DeletionsArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    report(&client, args.wait, args.json).await?;
    archive::note_deletion(&client).await;
    Ok(())
}

/// Prints the nodes that have yet to erase lines. With `wait`, waits up to that long for them, and fails if any remain.
pub(super) async fn report(client: &Client, wait: Option<Duration>, json: bool) -> anyhow::Result<()> {
    let check = async || match client.pending_erasures().await {
        Ok(pending) if !pending.is_empty() => Err(Ok(pending)),
        Err(error) if error.is_retryable() => Err(Err(error)),
        lasting => Ok(lasting),
    };
    let (Ok(pending) | Err(pending)) = poll::until(wait.unwrap_or_default(), check).await;
    let pending = pending.map_err(|error| needs_newer_node(error, "delete lines"))?;
    if json {
        print::line(as_json(&pending))?;
    } else {
        print::line(describe(&pending))?;
    }
    ensure!(
        wait.is_none() || pending.is_empty(),
        "the lines are hidden, but not erased yet; `quorate logs deletions --wait 10m` waits longer"
    );
    Ok(())
}

fn describe(pending: &[PendingErasure]) -> String {
    if pending.is_empty() {
        return "All deleted lines are erased from the nodes.".to_owned();
    }
    let sentence = |PendingErasure { node, deletions }: &PendingErasure| match deletions {
        Some(count) => format!(
            "Node {node} has yet to erase the lines of {}.",
            print::counted(*count, "deletion")
        ),
        None => format!(
            "Node {node} doesn't respond, and may still have deleted lines. The other nodes keep them in their Raft logs \
             until it has caught up or is removed."
        ),
    };
    Vec::from_iter(pending.iter().map(sentence)).join("\n")
}

fn as_json(pending: &[PendingErasure]) -> Value {
    let node = |pending: &PendingErasure| json!({"node": pending.node, "deletions": pending.deletions});
    json!({"erased": pending.is_empty(), "nodes": Value::from_iter(pending.iter().map(node))})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_does_not_respond_is_not_taken_for_done() {
        let pending = [(1, Some(2)), (3, None)].map(|(node, deletions)| PendingErasure { node, deletions });
        assert_listing!("pending", describe(&pending), as_json(&pending));
    }
}
