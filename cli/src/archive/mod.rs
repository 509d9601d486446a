//! `quorate archive`, and what other commands print about the archive.

mod describe;

use anyhow::{bail, ensure};
use clap::Subcommand;
use quorate_client::{ArchiveStatus, BackupStatus, Client};
use serde_json::json;

use crate::connect::{NodesArgs, needs_newer_node};
use crate::print::{self, counted};
use crate::prompt;

/// The commands of `quorate archive`.
#[derive(Debug, Subcommand)]
pub enum ArchiveCommand {
    /// Show the local and archived bytes of each signal, and what the nodes read from the store. Fails if archived data
    /// is lost, if backups fail or have stopped, if backups can't archive data that is due, or if a group doesn't
    /// respond.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// Give up the archived data whose objects are missing or damaged.
    ///
    /// Queries that need this data fail until you give it up. Afterwards they succeed, without the data. First try to
    /// bring the objects back from a copy of the store. The command shows what it would give up, and asks for
    /// confirmation.
    DiscardLost {
        /// Don't ask for confirmation.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
}

/// Runs `quorate archive`.
pub(crate) async fn run(command: ArchiveCommand) -> anyhow::Result<()> {
    match command {
        ArchiveCommand::Status { json, nodes } => status(&nodes.client().await?, json).await,
        ArchiveCommand::DiscardLost { yes, nodes } => discard_lost(&nodes.client().await?, yes).await,
    }
}

async fn fetch(client: &Client) -> anyhow::Result<ArchiveStatus> {
    let status = client.archive_status().await;
    status.map_err(|error| needs_newer_node(error, "archive data"))
}

async fn status(client: &Client, json: bool) -> anyhow::Result<()> {
    let status = fetch(client).await?;
    if json {
        print::line(json!(status))?;
    } else {
        print::line(describe::status(&status))?;
    }
    if !status.is_used {
        return Ok(());
    }
    check(&status, &client.backup_status(0).await?)
}

/// Fails if an operator has to act. No action is needed for data that is only waiting for the next backup, for example
/// after a local retention was shortened.
fn check(status: &ArchiveStatus, backups: &BackupStatus) -> anyhow::Result<()> {
    ensure!(status.lost_items == 0, "archived data is lost");
    if let Some(failed) = &backups.failed {
        bail!("the last backup has failed: {}", failed.error);
    }
    ensure!(
        backups.stopped.is_empty(),
        "backups have stopped: {}",
        backups.stopped
    );
    let warning = backups.newest.iter().flat_map(|newest| &newest.warnings).next();
    for signal in &status.signals {
        let name = &signal.signal;
        ensure!(
            signal.missing_groups.is_empty(),
            "the figures of {name} are incomplete"
        );
        if !signal.is_behind {
            continue;
        }
        if let Some(warning) = warning {
            bail!("the archiving of {name} is behind, and the last backup has warned: {warning}");
        }
        ensure!(
            status.interval_ms > 0,
            "the archiving of {name} is behind, and no backup is scheduled; set backup.interval on all nodes"
        );
    }
    Ok(())
}

async fn discard_lost(client: &Client, yes: bool) -> anyhow::Result<()> {
    let status = fetch(client).await?;
    if status.lost_items == 0 {
        return print::line(
            "No archived item is known to be lost, so nothing has changed. If queries fail because of a lost object, \
             run `quorate backup create --repair` first, which reads the whole archive.",
        );
    }
    print::note(describe::lost(&status));
    print::note("Each item is given up as a whole, for all tenants. Queries then succeed without its data.");
    if !yes {
        prompt::confirm_deletion(&format!(
            "the data of {}",
            counted(status.lost_items, "lost item")
        ))?;
    }
    let items = client.discard_lost_items(status.lost_hash).await?;
    print::line(format_args!("Gave up {}.", counted(items, "lost item")))?;
    if items < status.lost_items {
        print::line(
            "The others are intact again, or were given up before. `quorate backup create` updates the list.",
        )?;
    }
    Ok(())
}

/// Prints the lines about the archive in the status of a cluster or of its backups, if the cluster uses it.
pub(crate) async fn print_summary(client: &Client, backups: &BackupStatus) -> anyhow::Result<()> {
    if !backups.uses_archive {
        return Ok(());
    }
    match client.archive_status().await {
        Ok(status) => print::line(describe::summary(&status)),
        Err(error) => print::line(format_args!("The state of the archive is unknown: {error}")),
    }
}

/// After a deletion, prints when the data will leave the store, if the cluster has archived any data.
pub(crate) async fn note_deletion(client: &Client) {
    match client.has_archive().await {
        Ok(true) => print::note(
            "Deleted data that was archived is hidden, but stays in the store until a backup has rewritten it and the \
             older backups are gone. `quorate archive status` shows the deletions that wait for that.",
        ),
        Ok(false) => {}
        Err(error) if error.is_unknown_method() => {}
        // The deletion itself has succeeded, so this is only a warning.
        Err(error) => print::warnings(&[format!(
            "can't ask whether the archive still holds the data: {error}"
        )]),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::ArchivedSignal;

    use super::*;

    #[test]
    fn the_status_fails_if_backups_do_and_not_while_data_waits_for_one() {
        let status = ArchiveStatus {
            interval_ms: 3_600_000,
            signals: vec![ArchivedSignal {
                is_behind: true,
                ..ArchivedSignal::default()
            }],
            ..ArchiveStatus::default()
        };
        let mut backups = BackupStatus::default();
        check(&status, &backups).unwrap();

        backups.newest.get_or_insert_default().warnings = vec!["node 2 doesn't respond".into()];
        let error = check(&status, &backups).unwrap_err().to_string();
        assert!(error.ends_with("node 2 doesn't respond"), "{error}");

        backups.failed.get_or_insert_default().error = "no key opens it".into();
        let error = check(&ArchiveStatus::default(), &backups)
            .unwrap_err()
            .to_string();
        assert!(error.ends_with("no key opens it"), "{error}");
    }
}
