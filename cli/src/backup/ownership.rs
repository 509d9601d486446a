//! `quorate backup take-over` and `quorate backup accept-store`, which override the checks that refuse a backup.

use anyhow::ensure;
use clap::Args;
use quorate_client::{Client, StartBackupRequest};

use super::create::{back_up, other_store, report, request_number};
use crate::connect::{NodesArgs, needs_newer_node};
use crate::membership::show_bytes;
use crate::{print, prompt};

/// Flags of `quorate backup take-over`.
#[derive(Debug, Args)]
pub struct TakeOverArgs {
    /// Take over this store instead of store.url. Give the path or URL under which the nodes reach it.
    #[arg(long, value_name = "STORE")]
    to: Option<String>,
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Flags of `quorate backup accept-store`.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    nodes: NodesArgs,
}

pub(super) async fn take_over(args: TakeOverArgs) -> anyhow::Result<()> {
    let other = other_store(args.to)?;
    let client = args.nodes.client().await?;
    let store = match other.as_str() {
        "" => own_store(&client).await?,
        other => other.to_owned(),
    };
    print::note(format_args!(
        "This cluster becomes the owner of {store}, and thins the backups there by its own rules if that is its store.url. \
         The former owner can't make backups there or archive any more. Its last backup is held until \
         `quorate backup release BACKUP`."
    ));
    if !args.yes {
        prompt::confirm_change("Is the former owner gone for good?")?;
    }
    let taken = client.take_over_store(&other).await;
    taken.map_err(|error| needs_newer_node(error, "take a store over by this command"))?;
    let request = StartBackupRequest {
        request: request_number(),
        store: other,
        ..StartBackupRequest::default()
    };
    back_up(&client, request).await
}

pub(super) async fn accept(args: AcceptArgs) -> anyhow::Result<()> {
    let client = args.nodes.client().await?;
    let store = own_store(&client).await?;
    print::note(format_args!(
        "Backups go on in {store} as it is now. If it is empty, a new store with a new key begins there. If it only isn't \
         mounted, stop here and mount it."
    ));
    if let archived_bytes @ 1.. = archived_bytes(&client).await? {
        print::note(format_args!(
            "The nodes have no copy of the archive's {}. What the store lacks of it is listed as lost, and its queries \
             fail until you bring it back or run `quorate archive discard-lost`.",
            show_bytes(archived_bytes)
        ));
    }
    if !args.yes {
        prompt::confirm_change("Go on with the store as it is?")?;
    }
    let request = request_number();
    let accepted = client.accept_store(request).await;
    accepted.map_err(|error| needs_newer_node(error, "accept a store by this command"))?;
    report(&client, request, true).await
}

async fn own_store(client: &Client) -> anyhow::Result<String> {
    let status = client.backup_status(0).await;
    let status = status.map_err(|error| needs_newer_node(error, "make backups"))?;
    ensure!(
        !status.store.is_empty(),
        "the node has no store; set store.url on all nodes"
    );
    Ok(status.store)
}

async fn archived_bytes(client: &Client) -> anyhow::Result<u64> {
    let status = client.archive_status().await;
    let status = status.map_err(|error| needs_newer_node(error, "accept a store by this command"))?;
    Ok(status.signals.iter().map(|signal| signal.archived_bytes).sum())
}
