//! The commands that change backups in a store: `backup hold`, `release`, `label` and `delete`.

use clap::Args;
use quorate_backup_store::{BackupId, BackupStore, Choice, Hold};

use super::list;
use super::store::StoreArgs;
use crate::print::counted;
use crate::{print, prompt};

/// The format level that introduces holds on backups. Releases that know only lower levels ignore holds.
const HOLDS_LEVEL: u32 = 7;

/// Backups in a store.
#[derive(Debug, Args)]
pub struct BackupsArgs {
    /// The names of the backups, separated by commas.
    #[arg(value_parser = parse_name, value_delimiter = ',', num_args = 1, action = clap::ArgAction::Set, required = true, value_name = "BACKUPS")]
    backups: Vec<BackupId>,
    #[command(flatten)]
    store: StoreArgs,
}

/// Flags of `quorate backup label`.
#[derive(Debug, Args)]
pub struct LabelArgs {
    /// The name of the backup.
    #[arg(value_parser = parse_name)]
    backup: BackupId,
    /// The label: one line of at most 200 characters. An empty value removes the label.
    label: String,
    #[command(flatten)]
    store: StoreArgs,
}

/// Flags of `quorate backup delete`.
#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    chosen: BackupsArgs,
}

fn parse_name(text: &str) -> Result<BackupId, &'static str> {
    text.parse().map_err(
        |()| "expected the name of a backup like 20261121T120000.000Z, as `quorate backup list` shows it",
    )
}

impl BackupsArgs {
    async fn open(mut self) -> anyhow::Result<(BackupStore, Vec<BackupId>)> {
        self.backups.sort_unstable();
        self.backups.dedup();
        Ok((self.store.open().await?.0, self.backups))
    }
}

pub(super) async fn hold(args: BackupsArgs) -> anyhow::Result<()> {
    let (store, backups) = args.open().await?;
    for (backup, former) in backups.iter().zip(store.set_hold(&backups, Hold::Held).await?) {
        let is_back = if former.is_kept() { "" } else { "back, and " };
        print::line(format_args!(
            "Backup {backup} is {is_back}held until `quorate backup release {backup}`."
        ))?;
    }
    if store
        .find(Choice::Newest)
        .await
        .is_ok_and(|newest| newest.level < HOLDS_LEVEL)
    {
        print::note(
            "warning: the newest backup is from before format level 7. Nodes of Quorate 0.6 ignore holds, so upgrade all \
             nodes that write to this store.",
        );
    }
    Ok(())
}

pub(super) async fn release(args: BackupsArgs) -> anyhow::Result<()> {
    let (store, backups) = args.open().await?;
    for (backup, former) in backups
        .iter()
        .zip(store.set_hold(&backups, Hold::Released).await?)
    {
        let result = if former.is_held() {
            "is released, and is thinned like any other"
        } else {
            "was not held"
        };
        print::line(format_args!("Backup {backup} {result}."))?;
    }
    warn_of_archive(&store, &backups, "Hold the backup again").await
}

/// Warns if `backups` refer to archived items that only a former owner of the store uses. Garbage collection deletes an
/// item once no backup refers to it, even if that former owner still reads it.
async fn warn_of_archive(store: &BackupStore, backups: &[BackupId], remedy: &str) -> anyhow::Result<()> {
    let items = store.items_of_other_clusters(backups).await? as u64;
    if items > 0 {
        print::warnings(&[format!(
            "this concerns {} that only a former owner of the store uses. If that cluster still runs, it loses this data \
             with its last backup here. {remedy}, or first give that cluster a copy of the store",
            counted(items, "archived item")
        )]);
    }
    Ok(())
}

pub(super) async fn label(args: LabelArgs) -> anyhow::Result<()> {
    let (store, _) = args.store.open().await?;
    let backup = args.backup;
    store.set_label(backup, &args.label).await?;
    if args.label.is_empty() {
        return print::line(format_args!("Backup {backup} has no label."));
    }
    print::line(format_args!(
        "Backup {backup} has the label, which doesn't hold it. `quorate backup list` shows whether it is held."
    ))
}

pub(super) async fn delete(args: DeleteArgs) -> anyhow::Result<()> {
    let (store, backups) = args.chosen.open().await?;
    let doomed = store.plan_deletion(&backups).await?;
    let what = counted(backups.len() as u64, "backup");
    print::line(list::as_table(&doomed))?;
    print::line(
        "These can't be restored, exported or brought back afterwards, and a restore that is reading one fails. Samples, \
         spans, log lines and settings that no other backup has are lost, unless the cluster still has them.",
    )?;
    warn_of_archive(&store, &backups, "Keep that backup").await?;
    if !args.yes {
        prompt::confirm_deletion(&what)?;
    }
    let ends_before = store.ends_of_histories().await?;
    let immutable = store.delete(&backups).await?;
    for backup in &immutable {
        print::line(format_args!(
            "Backup {backup} is immutable for now. The cluster deletes it as soon as the bucket allows that."
        ))?;
    }
    if immutable.len() < backups.len() {
        let space = if store.has_owner().await? {
            "A cluster that has this store as its store.url frees the space within two days. Nothing else does."
        } else {
            "No cluster owns this store, so the data stays until a copy with --delete finds it gone from the source."
        };
        print::line(format_args!(
            "Deleted {}. {space}",
            counted((backups.len() - immutable.len()) as u64, "backup")
        ))?;
    }
    let ends = store.ends_of_histories().await?;
    for backup in ends.iter().filter(|backup| !ends_before.contains(backup)) {
        print::line(format_args!(
            "Backup {backup} is now the last one of its history, so it is held."
        ))?;
    }
    Ok(())
}
