//! The rate and the memory of a backup and its restore, the delay of writes meanwhile, and the bytes of later backups.

use std::path::PathBuf;

use anyhow::{Context as _, Result};

use crate::servers::{DataArgs, Product};
use crate::{backup, table};

/// Measure backups to a directory.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The sizes of the first backup, one for each run. The disk needs about four times as much.
    #[arg(long, value_delimiter = ',', default_value = "500,5000")]
    megabytes: Vec<u32>,
    /// The number of hourly backups of 20,000 series that are made in an additional run. 0 skips that run.
    #[arg(long, default_value_t = 24)]
    hours: u32,
    /// A directory on another device for the backups of `--megabytes`. By default they share the disk of the node.
    #[arg(long)]
    store: Option<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    let program = Product::Quorate.program()?;
    let head = [
        "size MB",
        "backup MB/s",
        "backup +MiB",
        "writes before",
        "writes during the backup",
        "restore MB/s",
        "restore MiB",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for megabytes in &args.megabytes {
        eprintln!("writing, backing up and restoring {megabytes} MB ...");
        let directory = args.data.directory()?;
        let parent = args.store.as_deref().unwrap_or(directory.path());
        let store = tempfile::tempdir_in(parent).with_context(|| format!("--store {}", parent.display()))?;
        let bytes = u64::from(*megabytes) * 1_000_000;
        let run = backup::measure(&program, directory.path(), store.path(), bytes)?;
        rows.push(vec![
            format!("{:.0}", run.size_bytes / 1e6),
            format!("{:.0}", run.size_bytes / 1e6 / run.backup_seconds),
            (run.backup_extra_bytes >> 20).to_string(),
            run.writes_before.to_string(),
            run.writes_during.to_string(),
            format!("{:.0}", run.size_bytes / 1e6 / run.restore_seconds),
            (run.restore_peak_bytes >> 20).to_string(),
        ]);
    }
    println!("{}", table::render(&rows));
    if args.hours > 0 {
        let ratios = backup::measure_hours(&program, args.data.directory()?.path(), args.hours)?;
        println!("uploaded / new bytes of each further hour: {ratios:.2?}");
    }
    Ok(())
}
