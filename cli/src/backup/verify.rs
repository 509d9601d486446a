//! `quorate backup verify`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use futures_util::{StreamExt as _, stream};
use quorate_backup_store::{BackupId, BackupStore, Choice, Inventory, ObjectRef, Problem};
use quorate_terminal::progress::Progress;
use quorate_transfer::state_file::{StateFile, in_state_dir};
use serde::{Deserialize, Serialize};

use super::store::{StoreArgs, chosen, parse_choice};
use crate::membership::show_bytes;
use crate::print::{self, counted};
use crate::time::now_ms;

const CONCURRENT_READS: usize = 4;
const SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// An interrupted verification is resumed only within this time. After that, the store may have changed too much for
/// the earlier results to be trusted.
const RESUME_WITHIN_MS: u64 = 24 * 3_600_000;

/// Flags of `quorate backup verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Also download, decrypt and decompress every object.
    #[arg(long, alias = "read")]
    read_data: bool,
    /// Only the backup with this name, or the last one that was finished by this time. Default: all that aren't thinned.
    #[arg(long, value_parser = parse_choice, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<Choice>,
    #[command(flatten)]
    store: StoreArgs,
}

/// The progress of a verification, which is saved so that it can resume.
#[derive(Serialize, Deserialize)]
struct State {
    began_ms: i64,
    /// The backups whose objects have been read up to `last`. A backup that was made since then may have unread objects
    /// that sort before `last`.
    backups: BTreeSet<BackupId>,
    last: Option<ObjectRef>,
    /// The objects that were found damaged. A resumed verification reads them again.
    damaged: BTreeSet<ObjectRef>,
}

pub(super) async fn run(args: VerifyArgs) -> anyhow::Result<()> {
    let (store, _) = args.store.open().await?;
    let backups = chosen(&store, args.at).await?;
    let mut inventory = store.inventory(&backups).await?;
    inventory.problems.extend(store.check_bookkeeping().await?);
    if args.read_data {
        let mut progress = Progress::default();
        let read = read_all(&store, &backups, &inventory, &mut progress).await;
        progress.end();
        inventory.problems.extend(read?);
    }
    let Inventory {
        objects, problems, ..
    } = inventory;
    let size = show_bytes(objects.keys().map(|object| object.bytes).sum());
    let all = counted(backups.len() as u64, "backup");
    let objects = counted(objects.len() as u64, "object");
    if problems.is_empty() {
        let finding = if args.read_data {
            "are intact"
        } else {
            "exist; --read-data also checks their content"
        };
        return print::line(format_args!("Checked {all}. All {objects} ({size}) {finding}."));
    }
    print_problems(&problems)?;
    let is_concerned = |backup: &BackupId| {
        let mut problems = problems.iter();
        problems.any(|problem| problem.backups.contains(backup) || problem.archived_in.contains(backup))
    };
    match backups.iter().rfind(|backup| !is_concerned(backup)) {
        Some(newest) => print::line(format_args!("The newest backup without a problem is {newest}."))?,
        None => print::line("None of the checked backups is whole.")?,
    }
    if problems.iter().any(|problem| !problem.archived_in.is_empty()) {
        print::line(
            "The nodes have no copy of archived data. Bring its objects back from a copy of the store.",
        )?;
    }
    bail!(
        "found {}; while the cluster runs, `quorate backup create --repair` makes a whole backup. To mend a \
         copy, copy again with --repair",
        counted(problems.len() as u64, "problem")
    )
}

/// Prints the objects that can't be read, and what that means for each backup.
pub(super) fn print_problems(problems: &[Problem]) -> anyhow::Result<()> {
    for problem in problems {
        print::line(&problem.what)?;
    }
    let spoiled: BTreeSet<&BackupId> = problems.iter().flat_map(|problem| &problem.backups).collect();
    for backup in &spoiled {
        print::line(format_args!("Backup {backup} can't be restored."))?;
    }
    let lacking: BTreeSet<&BackupId> = problems.iter().flat_map(|problem| &problem.archived_in).collect();
    for backup in lacking.difference(&spoiled) {
        print::line(format_args!(
            "Backup {backup} can be restored, but lacks archived data."
        ))?;
    }
    Ok(())
}

async fn read_all(
    store: &BackupStore,
    backups: &[BackupId],
    inventory: &Inventory,
    progress: &mut Progress,
) -> anyhow::Result<Vec<Problem>> {
    let name = format!("{}/verify", store.url());
    let state_file = StateFile::choose(None, [in_state_dir(Path::new(&name), ".quorate-backup")])?;
    // A state file of another version is ignored, which only means that the verification starts over.
    let saved: Option<State> = state_file.load("a verification").ok().flatten();
    let saved = saved.filter(|saved| now_ms().abs_diff(saved.began_ms) < RESUME_WITHIN_MS);
    let was_read = |object: &ObjectRef, needing: &BTreeSet<BackupId>| {
        saved.as_ref().is_some_and(|saved| {
            Some(*object) <= saved.last
                && !saved.damaged.contains(object)
                && !needing.is_disjoint(&saved.backups)
        })
    };
    let unread: Vec<_> = inventory
        .objects
        .iter()
        .filter(|(object, needing)| !was_read(object, needing))
        .collect();
    if let skipped @ 1.. = inventory.objects.len() - unread.len() {
        print::note(format_args!(
            "resuming: an interrupted run has read {}",
            counted(skipped as u64, "object")
        ));
    }
    let mut state = State {
        began_ms: saved.as_ref().map_or_else(now_ms, |saved| saved.began_ms),
        backups: backups.iter().copied().collect(),
        last: None,
        damaged: BTreeSet::new(),
    };
    let all_bytes = unread.iter().map(|(object, _)| object.bytes).sum::<u64>();
    let mut bytes = 0;
    let reads = stream::iter(unread)
        .map(|(object, needing)| async move { (object, needing, store.check(object).await) });
    let mut reads = reads.buffered(CONCURRENT_READS);
    let mut saved_at = Instant::now();
    let mut problems = Vec::new();
    while let Some((object, needing, read)) = reads.next().await {
        match read {
            Err(error) if error.is_unreadable() => {
                state.damaged.insert(*object);
                problems.push(inventory.problem(object, needing, &error));
            }
            read => read?,
        }
        state.last = Some(*object);
        bytes += object.bytes;
        progress.show_text(
            Some(bytes as f64 / all_bytes as f64),
            &format!("{} read", show_bytes(bytes)),
        );
        if saved_at.elapsed() >= SAVE_INTERVAL {
            state_file.save(&state)?;
            saved_at = Instant::now();
        }
    }
    state_file.forget();
    Ok(problems)
}
