//! The commands that ask the cluster: `backup create`, `backup status`, `backup disable` and `cluster resume`.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_client::{BackupOutcome, BackupStatus, Client, StartBackupRequest};
use quorate_config::duration::format_ms;
use quorate_terminal::progress::Progress;
use serde_json::{Value, json};

use super::list::end_of_history;
use crate::connect::{NodesArgs, needs_newer_node};
use crate::membership::show_bytes;
use crate::time::show_second;
use crate::{archive, print};

const POLL: Duration = Duration::from_millis(200);
/// How long to keep polling while the responding node doesn't know the backup request. That node may lag behind the
/// node that accepted the request.
const UNKNOWN_FOR: Duration = Duration::from_secs(60);

/// Flags of `quorate backup create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Back up to this store instead of store.url: an absolute path on the nodes, or a bucket. The nodes use their own
    /// key and credentials for it, and never remove backups from it.
    #[arg(long, value_name = "STORE")]
    to: Option<String>,
    /// Do what both `quorate backup take-over` and `quorate backup accept-store` do, without asking.
    #[arg(long)]
    take_over: bool,
    /// Read all objects that the backup reuses, and upload damaged ones again.
    #[arg(long)]
    repair: bool,
    #[command(flatten)]
    nodes: NodesArgs,
}

pub(super) async fn run(args: CreateArgs) -> anyhow::Result<()> {
    let request = StartBackupRequest {
        request: request_number(),
        store: other_store(args.to)?,
        take_over: args.take_over,
        repair: args.repair,
    };
    back_up(&args.nodes.client().await?, request).await
}

/// Converts `--to` to the store field of a request, in which an empty string stands for `store.url`. Fails if `--to` is
/// given but empty.
pub(super) fn other_store(to: Option<String>) -> anyhow::Result<String> {
    ensure!(
        to.as_deref() != Some(""),
        "--to is empty; name a store, or leave the flag out"
    );
    Ok(to.unwrap_or_default())
}

pub(super) fn request_number() -> u64 {
    rand::random_range(1..=u64::MAX)
}

/// Sends a request, and waits for its backup.
pub(super) async fn back_up(client: &Client, request: StartBackupRequest) -> anyhow::Result<()> {
    let started = client.start_backup(&request).await;
    started.map_err(|error| needs_newer_node(error, "make backups"))?;
    report(client, request.request, request.store.is_empty()).await
}

/// Waits for the backup of a request, and prints its outcome.
pub(super) async fn report(client: &Client, request: u64, is_own_store: bool) -> anyhow::Result<()> {
    let mut progress = Progress::default();
    let outcome = follow(client, request, &mut progress).await;
    progress.end();
    let (outcome, held) =
        outcome.context("can't follow the backup; `quorate backup status` shows how it goes on")?;
    ensure!(
        outcome.error.is_empty(),
        "the backup has failed: {}",
        outcome.error
    );
    print::warnings(&outcome.warnings);
    print::line(format_args!("Made backup {}", describe(&outcome)))?;
    // The held backups are those in the cluster's own store, so they are irrelevant for another store.
    let mut held = held.iter().filter(|_| is_own_store);
    held.try_for_each(|backup| print::line(end_of_history(backup)))
}

/// Waits for the outcome of a request. Also returns the backups that are held because they are the last before a
/// recovery, a restore or a take-over.
async fn follow(
    client: &Client,
    request: u64,
    progress: &mut Progress,
) -> anyhow::Result<(BackupOutcome, Vec<String>)> {
    let mut known = Instant::now();
    loop {
        let status = client.backup_status(request).await?;
        if let Some(outcome) = status.requested {
            return Ok((outcome, status.held));
        }
        if status.is_requested {
            known = Instant::now();
        }
        ensure!(
            known.elapsed() < UNKNOWN_FOR,
            "the nodes don't know the request any more"
        );
        match status.running {
            Some(running) if running.groups == 0 => {
                progress.show_text(None, "a backup waits for its store to respond")
            }
            Some(running) => {
                let done = running.finished_groups;
                let all = running.groups;
                let text = format!(
                    "{done} of {all} groups, {} uploaded",
                    show_bytes(running.uploaded_bytes)
                );
                progress.show_text(Some(running.share), &text);
            }
            None => progress.show_text(None, "waiting for the leader of the meta group to begin"),
        }
        tokio::time::sleep(POLL).await;
    }
}

fn describe(backup: &BackupOutcome) -> String {
    format!(
        "{}: {}, of which {} were uploaded, in {}.",
        backup.backup,
        show_bytes(backup.bytes),
        show_bytes(backup.uploaded_bytes),
        format_ms(backup.finished_ms.abs_diff(backup.started_ms)),
    )
}

/// Returns the lines about backups for the status of a cluster.
pub(crate) fn summary(status: &BackupStatus) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(quiet) = &status.quiet {
        lines.push(format!(
            "The cluster was restored from backup {}, and is quiet: it doesn't scrape, consume, evaluate rules, notify \
             or make backups until `quorate cluster resume`.",
            quiet.backup
        ));
        lines.extend(quiet.hidden_until_ms.map(|until_ms| {
            format!(
                "Samples of that backup are older than the retention of the cluster or of a tenant, and hidden. To keep \
                 them, raise it before {} with `quorate cluster limits set retention=DURATION`.",
                show_second(until_ms)
            )
        }));
    }
    lines.push(match (status.store.as_str(), status.interval_ms) {
        _ if !status.stopped.is_empty() => format!(
            "Backups have stopped: {}. Give all nodes the same sections store and backup, or confirm the end with \
             `quorate backup disable`.",
            status.stopped
        ),
        ("", _) => "No backups are scheduled, because store.url is not set.".to_owned(),
        (store, 0) => format!("Backups go to {store}, only on request."),
        (store, interval_ms) => format!("Backups go to {store}, every {}.", format_ms(interval_ms)),
    });
    match &status.newest {
        Some(newest) => {
            lines.push(format!(
                "The newest began at {}. It is {}",
                show_second(newest.started_ms),
                describe(newest)
            ));
            lines.extend(
                newest
                    .warnings
                    .iter()
                    .map(|warning| format!("Warning: {warning}.")),
            );
        }
        None if status.store.is_empty() => {}
        None => lines.push("This cluster has made none there yet.".into()),
    }
    lines.extend(status.held.iter().map(end_of_history));
    let failed = status.failed.iter();
    lines.extend(failed.map(|last| {
        format!(
            "The last attempt failed at {}: {}.",
            show_second(last.finished_ms),
            last.error
        )
    }));
    let running = status.running.iter();
    lines.extend(running.map(|now| {
        let since = show_second(now.started_ms);
        match now.groups {
            0 => format!("One waits for its store to respond since {since}."),
            _ => format!(
                "One is running since {since}, and {:.0} % done.",
                now.share * 100.0
            ),
        }
    }));
    lines
}

fn as_json(status: &BackupStatus) -> Value {
    let newest = status.newest.as_ref().map(|newest| {
        json!({
            "backup": newest.backup, "startedMs": newest.started_ms, "finishedMs": newest.finished_ms,
            "bytes": newest.bytes, "uploadedBytes": newest.uploaded_bytes, "warnings": newest.warnings,
        })
    });
    json!({
        "store": Some(&status.store).filter(|store| !store.is_empty()),
        "intervalMs": status.interval_ms,
        "stopped": Some(&status.stopped).filter(|why| !why.is_empty()),
        "newest": newest,
        "failed": status.failed.as_ref().map(|last| json!({"finishedMs": last.finished_ms, "error": last.error})),
        "running": status.running.as_ref().map(|now| json!({"startedMs": now.started_ms, "share": now.share})),
        "quiet": status.quiet.as_ref().map(|quiet| json!({"backup": quiet.backup, "hiddenUntilMs": quiet.hidden_until_ms})),
        "held": status.held,
    })
}

pub(super) async fn status(client: &Client, json: bool) -> anyhow::Result<()> {
    let status = client.backup_status(0).await;
    let status = status.map_err(|error| needs_newer_node(error, "make backups"))?;
    if json {
        print::line(as_json(&status))?;
    } else {
        print::line(summary(&status).join("\n"))?;
        archive::print_summary(client, &status).await?;
    }
    ensure!(status.failed.is_none(), "the last backup has failed");
    ensure!(status.stopped.is_empty(), "backups have stopped");
    Ok(())
}

pub(super) async fn disable(client: &Client) -> anyhow::Result<()> {
    let disabled = client.disable_backups().await;
    if !disabled.map_err(|error| needs_newer_node(error, "disable backups"))? {
        return print::line("The cluster expects no scheduled backups, so nothing has changed.");
    }
    print::line("Backups are disabled, and their end is no longer reported. Those in the store stay.")
}

/// Runs `quorate cluster resume`.
pub(crate) async fn resume(client: &Client) -> anyhow::Result<()> {
    let was_quiet = client
        .resume()
        .await
        .map_err(|error| needs_newer_node(error, "be restored"))?;
    if !was_quiet {
        return print::line("The cluster is not quiet, so nothing has changed.");
    }
    print::line(
        "The cluster scrapes, consumes, evaluates rules and notifies again.\n\
         Tokens, users, sessions and calendar links that were revoked after the backup are valid again; \
         `quorate access token list`, \
         `quorate access user list`, `quorate access session list` and the view On call show them.\n\
         To go on with the store of the former cluster, run `quorate backup take-over`. That \
         cluster's last backup is then held until `quorate backup release BACKUP`. A copy has no owner, so if store.url \
         is a copy, the next backup makes it this cluster's store.",
    )?;
    // The cluster has been resumed, so a failure of this request is ignored.
    if client.has_archive().await.unwrap_or(false) {
        print::note(
            "This cluster reads archived data from that store. If the former cluster goes on using the store, hold the \
             restored backup with `quorate backup hold BACKUP`, or that data is deleted when the backup is thinned.",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_has_the_newest_backup_and_the_last_failure() {
        let mut status = BackupStatus {
            store: "/mnt/backups".into(),
            interval_ms: 3_600_000,
            ..BackupStatus::default()
        };
        let newest = status.newest.get_or_insert_default();
        newest.backup = "19700101T000000.000Z".into();
        newest.finished_ms = 2_000;
        newest.bytes = 5_000_000;
        newest.uploaded_bytes = 1_000;
        status.failed.get_or_insert_default().error = "the disk is full".into();
        status.running.get_or_insert_default().groups = 9;
        assert_listing!("status", summary(&status).join("\n"), as_json(&status));
    }
}
