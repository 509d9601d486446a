//! `quorate backup copy`.

use std::path::PathBuf;

use anyhow::bail;
use clap::Args;
use quorate_backup_store::{Choice, Copied, Inventory, Recheck};
use quorate_config::StoreConfig;
use quorate_terminal::progress::Progress;

use super::store::{StoreArgs, chosen, local_url, parse_choice};
use crate::membership::show_bytes;
use crate::print::{self, counted};

/// Flags of `quorate backup copy`.
#[derive(Debug, Args)]
pub struct CopyArgs {
    /// The target: an empty directory or bucket, or an earlier copy. It gets the same key. The flags of the source hold
    /// for it too, unless it has its own.
    #[arg(long, value_name = "STORE")]
    to: String,
    /// The URL of the target's server. An empty one stands for Amazon's, Google's or Microsoft's.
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
    /// Also read the objects that the target has, and send damaged ones again.
    #[arg(long)]
    repair: bool,
    #[command(flatten)]
    store: StoreArgs,
}

pub(super) async fn run(args: CopyArgs) -> anyhow::Result<()> {
    let (url, (store, source)) = (local_url(&args.to)?, args.store.open().await?);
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
        // The source has opened without a key, so it has none.
        encrypt: source.key_file.is_some(),
        ..source
    };
    let mut backups = chosen(&store, args.at).await?;
    let Inventory {
        mut objects,
        problems,
        ..
    } = store.inventory(&backups).await?;
    let is_damaged = |backup: &mut _| problems.iter().any(|problem| problem.backups.contains(backup));
    let damaged = backups.extract_if(.., is_damaged).count() as u64;
    objects.retain(|_, needed_by| backups.iter().any(|backup| needed_by.contains(backup)));
    let (mut progress, objects) = (Progress::default(), objects.into_keys().collect());
    let show = |now: Copied| {
        let share = now.copied_bytes as f64 / now.missing_bytes as f64;
        progress.show_text(Some(share), &format!("{} copied", show_bytes(now.copied_bytes)));
    };
    let recheck = if args.repair { Recheck::ALL } else { Recheck::NONE };
    let copied = store
        .copy_to((&target, &url), (&backups, objects), recheck, show)
        .await;
    progress.end();
    let (sent, backups) = (
        show_bytes(copied?.copied_bytes),
        counted(backups.len() as u64, "backup"),
    );
    print::line(format_args!("Copied {backups} to {url}, which lacked {sent}."))?;
    match problems.iter().min_by_key(|problem| problem.backups.is_empty()) {
        None => Ok(()),
        Some(problem) if damaged == 0 => bail!(
            "the source has lost archived data, because {}. The copy has it only if an earlier run has sent it; \
             run `quorate backup verify` on each of them to see what they lack",
            problem.what
        ),
        Some(problem) => bail!(
            "left out {}, because {}; `quorate backup verify` lists all damage",
            counted(damaged, "backup"),
            problem.what
        ),
    }
}
