//! `quorate backup preview`.

use clap::Args;
use quorate_backup_store::{Kept, Listed, State, Verdict};
use quorate_config::BackupConfig;
use serde_json::{Value, json};

use super::store::StoreArgs;
use crate::print;
use crate::table::table;
use crate::time::now_ms;

/// Flags of `quorate backup preview`.
#[derive(Debug, Args)]
pub struct PreviewArgs {
    /// Assume this value of backup.keep_hourly.
    #[arg(long, value_name = "HOURS")]
    keep_hourly: Option<u32>,
    /// Assume this value of backup.keep_daily.
    #[arg(long, value_name = "DAYS")]
    keep_daily: Option<u32>,
    /// Assume this value of backup.keep_weekly.
    #[arg(long, value_name = "WEEKS")]
    keep_weekly: Option<u32>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    store: StoreArgs,
}

pub(super) async fn run(args: PreviewArgs) -> anyhow::Result<()> {
    let (store, _) = args.store.open().await?;
    let configured = args.store.server().load_backup()?;
    let config = BackupConfig {
        keep_hourly: args.keep_hourly.unwrap_or(configured.keep_hourly),
        keep_daily: args.keep_daily.unwrap_or(configured.keep_daily),
        keep_weekly: args.keep_weekly.unwrap_or(configured.keep_weekly),
        ..configured
    };
    let judged = store.preview(&config, now_ms()).await?;
    let lines = judged
        .iter()
        .map(|(backup, verdict)| (backup, describe(backup, *verdict)));
    if args.json {
        return print::line(Value::from_iter(lines.map(|(backup, (action, why))| {
            json!({"backup": backup.id.to_string(), "action": action, "why": why, "label": backup.label})
        })));
    }
    let mut rows = table(["backup", "action", "why", "label"], &[]);
    for (backup, (action, why)) in lines {
        rows.add_row([
            &backup.id.to_string(),
            action,
            why,
            &print::one_line(&backup.label),
        ]);
    }
    print::line(rows)?;
    print::line(format_args!(
        "This is the thinning of {} hours, {} days and {} weeks. Nothing was changed.",
        config.keep_hourly, config.keep_daily, config.keep_weekly
    ))
}

/// Returns what would happen to a backup, and why.
fn describe(backup: &Listed, verdict: Option<Verdict>) -> (&'static str, &'static str) {
    let why_kept = match verdict {
        None if backup.state == State::Deleted => return ("remove", "it was deleted"),
        None => "its manifest can't be read",
        Some(Verdict::Thin) => return ("thin", "no rule keeps it"),
        Some(Verdict::Remove) => return ("remove", "it has been thinned for a day"),
        Some(Verdict::Keep(Kept::Held)) => "it is held",
        Some(Verdict::Keep(Kept::EndOfHistory)) => "it is the last of a former history",
        Some(Verdict::Keep(Kept::Newest)) => "it is the newest",
        Some(Verdict::Keep(Kept::Hourly)) => "it is the last of an hour",
        Some(Verdict::Keep(Kept::Daily)) => "it is the last of a day",
        Some(Verdict::Keep(Kept::Weekly)) => "it is the last of a week",
        Some(Verdict::Keep(Kept::Unscheduled)) => "it was made on request or before a deletion",
        Some(Verdict::Keep(Kept::Misdated)) => "a clock was wrong, so its age is unknown",
    };
    ("keep", why_kept)
}
