//! `quorate backup copy`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::bail;
use clap::Args;
use quorate_backup_store::{BackupId, Choice, Copied, CopyProgress, Followed, Problem, Recheck};
use quorate_config::StoreConfig;
use quorate_terminal::progress::Progress;

use super::store::{StoreArgs, chosen, local_url, parse_choice};
use super::verify::print_problems;
use crate::membership::show_bytes;
use crate::print::{self, counted};

/// Flags of `quorate backup copy`.
#[derive(Debug, Args)]
pub struct CopyArgs {
    /// The target: an empty directory or bucket, or an earlier copy. It gets the same key as the source. The flags of
    /// the source apply to the target too, unless --to-endpoint, --to-region or --to-credentials-file
    /// overrides them.
    #[arg(long, value_name = "STORE")]
    to: String,
    /// The URL of the target's server. An empty value selects the standard endpoint of Amazon, Google or Microsoft.
    #[arg(long, value_name = "URL")]
    to_endpoint: Option<String>,
    /// The region of the target.
    #[arg(long, value_name = "REGION")]
    to_region: Option<String>,
    /// A file with the credentials of the target.
    #[arg(long, value_name = "FILE")]
    to_credentials_file: Option<PathBuf>,
    /// Only the backup with this name, or the last one that was finished by this time. Default: all that aren't thinned.
    #[arg(long, value_parser = parse_choice, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<Choice>,
    /// Also read the objects that the target already has, and copy damaged ones again.
    #[arg(long)]
    repair: bool,
    /// Afterwards, delete the backups and objects in the target that the source no longer has, so that deleted and expired
    /// data leaves the copy too. Backups that are held in the target stay. Nothing is deleted if the copy fails.
    #[arg(long, conflicts_with = "at")]
    delete: bool,
    #[command(flatten)]
    store: StoreArgs,
}

pub(super) async fn run(args: CopyArgs) -> anyhow::Result<()> {
    let url = local_url(&args.to)?;
    let (store, source) = args.store.open().await?;
    let is_same_server = args
        .to_endpoint
        .as_ref()
        .is_none_or(|endpoint| *endpoint == source.endpoint)
        && args.to_credentials_file.is_none();
    if is_same_server && url.to_string() == store.url() {
        bail!("{url} is the store itself; name another place with --to");
    }
    let target = StoreConfig {
        endpoint: args.to_endpoint.unwrap_or(source.endpoint),
        region: args.to_region.unwrap_or(source.region),
        credentials_file: args.to_credentials_file.or(source.credentials_file),
        // If the source was opened without a key, it isn't encrypted, and the copy isn't either.
        encrypt: source.key_file.is_some(),
        ..source
    };
    let backups = chosen(&store, args.at).await?;
    let mut inventory = store.inventory(&backups).await?;
    let mut copy = store.open_copy(&target, &url).await?;
    if args.delete {
        store.check_follower(&copy).await?;
    }
    let mut progress = Progress::default();
    let show = |now: CopyProgress| {
        let share = now.copied_bytes as f64 / now.missing_bytes as f64;
        progress.show_text(Some(share), &format!("{} copied", show_bytes(now.copied_bytes)));
    };
    let recheck = if args.repair { Recheck::ALL } else { Recheck::NONE };
    let objects = inventory.objects.keys().copied().collect();
    let copied = store.copy_to(&mut copy, (&backups, objects), recheck, show).await;
    progress.end();
    let copied = copied?;
    print::line(format_args!(
        "Copied {} to {url}, which lacked {}.",
        counted(copied.backups.len() as u64, "backup"),
        show_bytes(copied.bytes)
    ))?;
    if copy.has_another_key() {
        print::warnings(&[format!(
            "{url} keeps a key that isn't the first one of the key file, because only the cluster that owns a store changes \
             its key. To change it, run `quorate backup create --to {url}` in that cluster"
        )]);
    }
    for (object, error) in &copied.unreadable {
        let problem = inventory.problem(object, &inventory.objects[object], error);
        inventory.problems.push(problem);
    }
    report_damage(&inventory.problems, &backups, &copied, args.delete)?;
    if args.delete {
        report_deletions(&store.pass_deletions_on(&copy).await?, copy.url())?;
    }
    Ok(())
}

/// Lists everything that couldn't be read from the source, and fails if there is anything.
fn report_damage(
    problems: &[Problem],
    chosen: &[BackupId],
    copied: &Copied,
    was_to_delete: bool,
) -> anyhow::Result<()> {
    let left_out = chosen.len() - copied.backups.len();
    if problems.is_empty() && left_out == 0 {
        return Ok(());
    }
    print_problems(problems)?;
    let mut what = match left_out {
        0 => format!(
            "{} of the source can't be read",
            counted(problems.len() as u64, "object")
        ),
        _ => format!(
            "left out {} without a readable manifest",
            counted(left_out as u64, "backup")
        ),
    };
    what.push_str(". All else was copied");
    if was_to_delete {
        what.push_str(
            ", and nothing is deleted until the source's damaged backups are repaired, thinned or deleted",
        );
    }
    what.push_str(
        ". The copy may have these objects from an earlier run; `quorate backup verify` on it shows what it lacks",
    );
    let needing = problems
        .iter()
        .flat_map(|one| one.backups.union(&one.archived_in));
    let needing = BTreeSet::from_iter(needing);
    // If only older backups need the unreadable objects, suggest deleting those backups. This happens after lost
    // archived data was discarded.
    if !needing.is_empty()
        && chosen
            .iter()
            .max()
            .is_some_and(|newest| !needing.contains(newest))
    {
        let names = Vec::from_iter(needing.iter().map(ToString::to_string));
        bail!(
            "{what}. The newest backup needs none of them. To do without the backups that do, run `quorate backup delete \
             {}` on the source",
            names.join(",")
        );
    }
    bail!(what)
}

fn report_deletions(followed: &Followed, url: &str) -> anyhow::Result<()> {
    print::line(format_args!(
        "Deleted {} and {} ({}) there, which the source no longer has.",
        counted(followed.deleted.len() as u64, "backup"),
        counted(followed.collected.objects, "object"),
        show_bytes(followed.collected.bytes)
    ))?;
    let held = followed.held.iter().map(|backup| {
        format!("backup {backup} stays with its data, because it is held there; to let it go, run `quorate backup release {backup} {url}`")
    });
    let immutable = followed.immutable.iter().map(|backup| {
        format!("backup {backup} stays with its data until the bucket allows a later run to delete it")
    });
    print::warnings(&Vec::from_iter(held.chain(immutable)));
    Ok(())
}
