//! `quorate backup`. `create`, `status`, `disable`, `take-over` and `accept-store` ask the cluster; the other commands open the store themselves.

mod copy;
mod create;
pub(crate) mod export;
mod list;
mod manage;
mod ownership;
mod preview;
pub(crate) mod restore;
pub(crate) mod store;
mod verify;

use clap::Subcommand;

use crate::connect::NodesArgs;

/// The commands of `quorate backup`.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Have the cluster make a backup now, and wait for it.
    ///
    /// The backup contains every write that was acknowledged before the command. If you interrupt the command, the
    /// cluster continues. Data that a failed attempt has uploaded isn't uploaded again.
    Create(create::CreateArgs),
    /// Show the cluster's newest backup, and the error of the last attempt, if any. Fails if that attempt has failed,
    /// or if backups have stopped.
    Status(StatusArgs),
    /// Confirm that backups have stopped on purpose.
    ///
    /// If a cluster has made backups and no longer does, it reports a problem until you run this. First remove
    /// store.url on all nodes, or set backup.interval to 0. The store isn't touched. A cluster with archived data
    /// refuses this.
    Disable(NodesArgs),
    /// Make this cluster the owner of another cluster's store, and make a backup there.
    ///
    /// The other cluster can't write to the store any more, so the command asks first.
    TakeOver(ownership::TakeOverArgs),
    /// Keep using a store.url that has lost this cluster's backups or archive, and make a backup there.
    ///
    /// If the directory or bucket is empty, it becomes a new store. The command says how much archived data is at
    /// stake, and asks for confirmation.
    AcceptStore(ownership::AcceptArgs),
    /// List the backups in a store.
    List(list::ListArgs),
    /// Keep backups until they are released. This also brings back a backup that was thinned within the last day.
    Hold(manage::BackupsArgs),
    /// Release held backups, so that they can be thinned and deleted.
    Release(manage::BackupsArgs),
    /// Give a backup a label, which `quorate backup list` shows.
    Label(manage::LabelArgs),
    /// Delete backups permanently. Held backups and the newest backup can't be deleted.
    Delete(manage::DeleteArgs),
    /// Show which backups a thinning would keep now, and why. It changes nothing.
    Preview(preview::PreviewArgs),
    /// Check that all objects of backups exist, or with --read-data that every byte of them is intact.
    ///
    /// An interrupted --read-data resumes when you run the same command again.
    Verify(verify::VerifyArgs),
    /// Copy backups to another store.
    ///
    /// Only what the target lacks is sent, so an interrupted copy resumes. If some objects can't be read, the command
    /// copies all others, lists the unreadable ones, and fails. Nothing is deleted in the target without --delete.
    Copy(copy::CopyArgs),
    /// Read series from a backup, into a file or back into a cluster.
    ///
    /// It needs disk space for one shard at a time. An interrupted export resumes when you run the same command again.
    Export(Box<export::ExportArgs>),
    /// Restore one tenant's rules, silences, receivers, dashboards, spans or log lines into the running cluster.
    ///
    /// It adds what the tenant lacks, and removes nothing. An object that differs from the backup is kept and makes the
    /// command fail, unless you pass --replace. Running the command again is harmless.
    Restore(Box<restore::RestoreArgs>),
}

/// Flags of `quorate backup status`.
#[derive(Debug, clap::Args)]
pub struct StatusArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Runs `quorate backup`.
pub(crate) async fn run(
    command: BackupCommand,
    read_shard: export::ReadShard,
    read_tenant: restore::source::TenantReader,
) -> anyhow::Result<()> {
    match command {
        BackupCommand::Create(args) => create::run(args).await,
        BackupCommand::Status(args) => create::status(&args.nodes.client().await?, args.json).await,
        BackupCommand::List(args) => list::run(args).await,
        BackupCommand::Disable(nodes) => create::disable(&nodes.client().await?).await,
        BackupCommand::TakeOver(args) => ownership::take_over(args).await,
        BackupCommand::AcceptStore(args) => ownership::accept(args).await,
        BackupCommand::Hold(args) => manage::hold(args).await,
        BackupCommand::Release(args) => manage::release(args).await,
        BackupCommand::Label(args) => manage::label(args).await,
        BackupCommand::Delete(args) => manage::delete(args).await,
        BackupCommand::Preview(args) => preview::run(args).await,
        BackupCommand::Verify(args) => verify::run(args).await,
        BackupCommand::Copy(args) => copy::run(args).await,
        BackupCommand::Export(args) => export::run(*args, read_shard).await,
        BackupCommand::Restore(args) => restore::run(*args, read_tenant).await,
    }
}

pub(crate) use create::{resume, summary};
