//! Requests one backup after another, so that the cluster keeps archiving data, rewriting items and collecting garbage.
//!
//! Between two backups, all but the newest backups are deleted, and the store's elapsed time is advanced by a day.
//! Scheduled backups aren't used: they would test nothing more, and couldn't be stopped before the replicas are
//! compared.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{Client, StartBackupRequest};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::cluster::{Node, client_of_all};
use crate::store::{Store, URL};
use crate::wait;

const PAUSE: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(200);
/// How long the outcome of one backup is awaited.
const FINISHED: Duration = Duration::from_secs(60);
/// One in this many backups is triggered by a deletion of series. Such a backup archives nothing, but garbage
/// collection runs after it.
const BEFORE_DELETION: u64 = 5;
/// How many of the newest backups are not deleted.
const KEPT: usize = 2;

/// The background task that keeps requesting backups.
#[derive(Debug)]
pub struct Backups {
    client: Client,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Backups {
    /// Makes a first backup, which must succeed, and continues in the background.
    pub async fn start(nodes: &[Node], store: Arc<Store>) -> Result<Backups> {
        let client = client_of_all(nodes).timeout(FINISHED);
        let client = client.attempt_timeout(Duration::from_secs(3)).connect()?;
        back_up(&client).await.context("the first backup")?;
        let (stop, stopped) = watch::channel(false);
        // The task gets its own thread, because the compiler can't prove that its future is `Send`.
        let runtime = tokio::runtime::Handle::current();
        let own = client.clone();
        let task = tokio::task::spawn_blocking(move || runtime.block_on(repeat(own, store, stopped)));
        Ok(Backups { client, stop, task })
    }

    /// Stops after a last backup, which must find every archived object. The cluster must be healed.
    pub async fn stop(self) -> Result<()> {
        self.stop.send_replace(true);
        self.task.await?;
        let last = async || back_up(&self.client).await;
        let warnings = wait::until_async("a last backup", 3 * FINISHED, last).await?;
        let has_loss = warnings.iter().any(|warning| warning.contains("missing"));
        ensure!(!has_loss, "the last backup says: {warnings:?}");
        Ok(())
    }
}

async fn repeat(client: Client, store: Arc<Store>, stopped: watch::Receiver<bool>) {
    // The loop ends on a stop, and also when the channel closes, which happens if the run ends early.
    for number in (1_u64..).take_while(|_| stopped.has_changed().is_ok_and(|has_changed| !has_changed)) {
        tokio::time::sleep(PAUSE).await;
        // Errors are ignored, because each of these calls may fail during faults. If they always fail, the run is void.
        let _aged = age(&store).await;
        if number.is_multiple_of(BEFORE_DELETION) {
            let nothing = [format!("{{unwritten=\"{number}\"}}")];
            let _deleted = client.delete_series(&nothing, None, None).await;
        } else {
            let _made = back_up(&client).await;
        }
    }
}

async fn age(store: &Store) -> Result<()> {
    let opened = store.open(URL).await?;
    let mut backups = opened.backups().await?;
    backups.truncate(backups.len().saturating_sub(KEPT));
    opened.delete(&backups).await?;
    store.pass_day(URL).await
}

/// Makes a backup, and returns its warnings.
async fn back_up(client: &Client) -> Result<Vec<String>> {
    let request = StartBackupRequest {
        request: rand::random::<u64>().max(1),
        ..StartBackupRequest::default()
    };
    client.start_backup(&request).await?;
    let outcome = wait::until_async_every(POLL, "the outcome of a backup", FINISHED, async || {
        let status = client.backup_status(request.request).await?;
        status.requested.context("it is running")
    });
    let outcome = outcome.await?;
    ensure!(outcome.error.is_empty(), "{}", outcome.error);
    Ok(outcome.warnings)
}
