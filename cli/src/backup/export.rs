//! `quorate backup export`: reads series from a backup, one shard at a time.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use futures_util::future::BoxFuture;
use quorate_api::check_tenant;
use quorate_backup_store::{BackupId, BackupStore, Choice, GroupEntry, Manifest};
use quorate_series::{Labels, Matcher, SampleColumns};
use quorate_terminal::progress::Progress;
use quorate_transfer::export::START_TIMESTAMPS;
use quorate_transfer::export::from_backup::{Checkpoint, Destination, partial};
use quorate_transfer::state_file::{StateFile, in_state_dir};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_64;

use super::store::{StoreArgs, parse_choice};
use crate::connect::ConnectArgs;
use crate::export::{GivenTime, given_time};
use crate::listing::parse_selectors;
use crate::print::{self, counted};

/// The maximum number of series that are queued between the reader and the destination.
const QUEUED_SERIES: usize = 4;

/// The series to read from one shard of a backup.
pub struct ShardSelection {
    /// Where the backup is.
    pub store: BackupStore,
    /// The shard.
    pub entry: GroupEntry,
    /// The tenant of the series.
    pub tenant: String,
    /// The selectors. A series is read if it matches any of them.
    pub selectors: Vec<Vec<Matcher>>,
    /// The inclusive window, in Unix milliseconds.
    pub window_ms: (i64, i64),
    /// The directory to create for the unpacked shard. An interrupted run may have left it behind.
    pub scratch_dir: PathBuf,
}

/// A function that reads a shard and sends the selected series. The binary provides it, because this crate doesn't know
/// how samples are stored.
pub type ReadShard =
    fn(ShardSelection, mpsc::Sender<(Labels, SampleColumns)>) -> BoxFuture<'static, anyhow::Result<()>>;

/// Flags of `quorate backup export`.
#[derive(Debug, Args)]
#[group(id = "target", required = true, multiple = false, args = ["openmetrics", "to_tenant"])]
pub struct ExportArgs {
    /// Export the series of --tenant that match this selector. Can be repeated.
    #[arg(long = "match", required = true, value_name = "SELECTOR")]
    matches: Vec<String>,
    /// Write OpenMetrics text to this file, for an import. It can't represent stale markers, which are skipped,
    /// or native histograms, which make the export fail.
    #[arg(long, value_name = "FILE")]
    openmetrics: Option<PathBuf>,
    /// With --openmetrics, skip native histograms instead of failing.
    #[arg(long, conflicts_with = "to_tenant")]
    without_native_histograms: bool,
    /// Write the samples into this tenant of the cluster at --endpoint. It may be the tenant that they were backed up
    /// from. Stored samples are never overwritten.
    #[arg(long, value_name = "TENANT")]
    to_tenant: Option<String>,
    /// The backup with this name, or the last one that was finished by this time. Default: the newest.
    #[arg(long, value_parser = parse_choice, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<Choice>,
    /// The time of the first sample: RFC 3339, Unix seconds, or relative, such as now-1h. Default: the oldest.
    #[arg(long, value_parser = given_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<GivenTime>,
    /// The time of the last sample. Default: the newest.
    #[arg(long, value_parser = given_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<GivenTime>,
    /// The directory in which a shard is unpacked. Default: the system's temporary directory.
    #[arg(long, value_name = "DIR")]
    scratch_dir: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// The progress of an export. It is saved after each shard.
#[derive(Serialize, Deserialize)]
struct State {
    backup: BackupId,
    window_ms: (i64, i64),
    shards: usize,
    series: u64,
    samples: u64,
    #[serde(flatten)]
    checkpoint: Checkpoint,
}

impl ExportArgs {
    fn selectors(&self) -> anyhow::Result<Vec<Vec<Matcher>>> {
        let mut selectors = parse_selectors(&self.matches)?;
        if self.to_tenant.is_some() {
            // For each selector, add a second one that selects the start timestamps. They are stored as samples of
            // hidden series, which a selector finds only if it has the matcher `START_TIMESTAMPS`.
            let hidden = parse_selectors(&[format!("{{{START_TIMESTAMPS}}}")])?.concat();
            let starts = selectors.iter().map(|matchers| [&matchers[..], &hidden].concat());
            selectors.extend(starts.collect::<Vec<_>>());
        }
        Ok(selectors)
    }

    /// Returns the manifest of the backup to export. Without `--at`, an interrupted export continues with its backup,
    /// even if there is a newer one by now.
    async fn manifest(&self, store: &BackupStore, saved: Option<&State>) -> anyhow::Result<Manifest> {
        let backups = store.backups().await?;
        let begun = saved
            .map(|state| state.backup)
            .filter(|backup| backups.contains(backup));
        let choice = self.at.or(begun.map(Choice::Named));
        Ok(store.find(choice.unwrap_or_default()).await?)
    }

    /// Returns a name for the export's state file and scratch directory. All runs with the same source, selection and
    /// destination get the same name.
    fn name(&self, store: &BackupStore, cluster: &str) -> anyhow::Result<String> {
        let times = [&self.start, &self.end].map(|time| time.as_ref().map(|time| &time.text));
        let file = self.openmetrics.as_ref().map(std::path::absolute).transpose()?;
        let target = (
            file.as_ref().map(|file| file.to_string_lossy()),
            cluster,
            &self.to_tenant,
        );
        let command =
            serde_json::to_vec(&(store.url(), self.connect.tenant(), &self.matches, times, target))?;
        Ok(format!("export-{:016x}", xxh3_64(&command)))
    }

    /// Returns the state file, and the state that an interrupted run has left in it.
    fn saved(&self, name: &str) -> anyhow::Result<(StateFile, Option<State>)> {
        let state_file = StateFile::choose(None, [in_state_dir(Path::new(name), ".quorate-backup")])?;
        let has = |bytes| {
            self.openmetrics
                .as_ref()
                .is_none_or(|file| partial(file).metadata().is_ok_and(|found| found.len() >= bytes))
        };
        let state: Option<State> = state_file.load("an export").ok().flatten();
        Ok((state_file, state.filter(|state| has(state.checkpoint.file_bytes))))
    }
}

pub(crate) async fn run(args: ExportArgs, read_shard: ReadShard) -> anyhow::Result<()> {
    let selectors = args.selectors()?;
    let ms = |time: &Option<GivenTime>, default_ms| time.as_ref().map_or(default_ms, |time| time.ms);
    let tenant = args.connect.tenant();
    let window_ms = (ms(&args.start, i64::MIN), ms(&args.end, i64::MAX));
    ensure!(window_ms.0 <= window_ms.1, "the end is before the start");
    check_tenant(tenant)?;
    let (store, _) = args.store.open().await?;
    let client = match &args.to_tenant {
        Some(tenant) => Some(args.connect.client().await?.with_tenant(tenant)?),
        None => None,
    };
    let cluster: String = client.iter().flat_map(|client| client.endpoints()).collect();
    let name = args.name(&store, &cluster)?;
    let (state_file, saved) = args.saved(&name)?;
    let manifest = args.manifest(&store, saved.as_ref()).await?;
    let scratch_dir = args.scratch_dir.clone().unwrap_or_else(std::env::temp_dir);
    let mut state = saved
        .filter(|state| state.backup == manifest.id)
        .unwrap_or(State {
            backup: manifest.id,
            window_ms,
            shards: 0,
            series: 0,
            samples: 0,
            checkpoint: Checkpoint::default(),
        });
    if state.shards > 0 {
        print::note(format_args!(
            "resuming after {} of backup {}",
            counted(state.shards as u64, "shard"),
            state.backup
        ));
    }
    let mut destination = match (&client, args.openmetrics.as_deref().unwrap_or(Path::new(""))) {
        (Some(client), _) => Destination::cluster(client),
        (None, path) => Destination::text(path, &state.checkpoint)
            .with_context(|| format!("can't write {}", path.display()))?,
    };
    let shards: Vec<&GroupEntry> = manifest
        .groups
        .iter()
        .filter(|entry| entry.samples.is_some())
        .collect();
    let mut progress = Progress::default();
    for &entry in shards.iter().skip(state.shards) {
        let selection = ShardSelection {
            store: store.clone(),
            entry: entry.clone(),
            tenant: tenant.into(),
            selectors: selectors.clone(),
            window_ms: state.window_ms,
            scratch_dir: scratch_dir.join(format!("quorate-{name}")),
        };
        let share = state.shards as f64 / shards.len() as f64;
        let position = format!("shard {}", entry.group);
        progress.show_at(state.samples, Some(share), &position);
        let (out, mut found) = mpsc::channel(QUEUED_SERIES);
        let reading = tokio::spawn(read_shard(selection, out));
        while let Some((labels, samples)) = found.recv().await {
            state.series += 1;
            state.samples += samples.len() as u64;
            destination.add(&labels, samples).await?;
            progress.show_at(state.samples, Some(share), &position);
        }
        reading
            .await?
            .with_context(|| format!("can't read {position} of backup {}", manifest.id))?;
        state.shards += 1;
        if destination.sync(&mut state.checkpoint).await? {
            state_file.save(&state)?;
        }
    }
    progress.end();
    state_file.forget();
    let samples = counted(state.samples, "sample");
    let series = state.series;
    print::line(format_args!(
        "Read {samples} of {series} series from backup {}.",
        manifest.id
    ))?;
    if series == 0 {
        // Remove the partial file, which is empty. A failure to remove it is harmless.
        let _removed = args.openmetrics.map(|path| std::fs::remove_file(partial(&path)));
        bail!(
            "no series of tenant {tenant} matches in that backup; check --tenant, and choose an earlier one with --at"
        );
    }
    destination.finish(args.without_native_histograms)
}
