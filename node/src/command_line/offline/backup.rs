//! Reads series from one shard of a backup, by restoring the shard into a temporary database.

use std::fs::{File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use quorate_backup::restore::Download;
use quorate_cli::ShardSelection;
use quorate_cluster::Db;
use quorate_replica::{ShardMachine, Unflushed};
use quorate_runtime::{Clock as _, SystemClock};
use quorate_series::{Labels, SampleColumns};
use quorate_sorting::Order as _;
use quorate_storage::{SelectLimits, Shard, Store, StoreOptions, encode_time_entry};
use tempfile::TempDir;
use tokio::sync::mpsc::Sender;
use tokio_util::sync::CancellationToken;

use super::database;

pub(super) const REPLICA: u64 = 1;
/// No limits, because this process runs no other queries that would need protection.
const UNLIMITED: SelectLimits = SelectLimits {
    max_series: u64::MAX,
    max_head_bytes: u64::MAX,
    fills_block_cache: true,
};

/// Implements [`quorate_cli::ReadShard`].
pub(crate) fn read_shard(
    selection: ShardSelection,
    out: Sender<(Labels, SampleColumns)>,
) -> BoxFuture<'static, anyhow::Result<()>> {
    Box::pin(database::run(move || read(&selection, &out)))
}

/// An empty directory that only this user can read, because it will hold the decrypted samples of all tenants.
#[derive(Debug)]
pub(super) struct ScratchDir {
    dir: TempDir,
    /// A lock that distinguishes the directory of a running command from a directory that an interrupted command left
    /// behind.
    _lock: File,
}

impl ScratchDir {
    fn create(path: &Path) -> io::Result<ScratchDir> {
        let lock = || {
            let dir = File::open(path)?;
            dir.try_lock().map_err(|error| match error {
                TryLockError::WouldBlock => io::Error::other("another command uses it"),
                TryLockError::Error(error) => error,
            })?;
            io::Result::Ok(dir)
        };
        if let Ok(found) = path.symlink_metadata() {
            let _left = found.is_dir().then(lock).transpose()?;
            std::fs::remove_dir_all(path)?;
        }
        let dir = tempfile::Builder::new()
            .prefix(path.file_name().unwrap_or_default())
            .rand_bytes(0)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(path.parent().unwrap_or(path))?;
        Ok(ScratchDir { dir, _lock: lock()? })
    }

    pub(super) fn path(&self) -> &Path {
        self.dir.path()
    }
}

pub(super) fn scratch_dir(path: &Path) -> anyhow::Result<ScratchDir> {
    ScratchDir::create(path).with_context(|| {
        format!(
            "can't write to {}; choose another directory with --scratch-dir",
            path.display()
        )
    })
}

/// Sets the shard's time back to the present if it is in the future. Otherwise, a backup that was made while the clock
/// was ahead would hide the samples that had expired according to that clock.
fn correct_time(shard: &Shard) -> anyhow::Result<()> {
    let now_ms = SystemClock.now_ms();
    if shard.is_set_back_by(now_ms)
        && let Some(mut position) = shard.applied()
    {
        position.index += 1;
        shard.apply(position, &encode_time_entry(now_ms, i64::MIN))?;
    }
    Ok(())
}

fn read(selection: &ShardSelection, out: &Sender<(Labels, SampleColumns)>) -> anyhow::Result<()> {
    let dir = scratch_dir(&selection.scratch_dir)?;
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_max_open_files(256);
    let db = Db::open_cf_descriptors(&options, dir.path().join("db"), Store::column_families())?;
    let archive = quorate_backup::archive_of(&selection.store, dir.path());
    let store = Store::open(
        Arc::new(db),
        &dir.path().join("scratch"),
        StoreOptions { archive },
    )?;
    let shard = store.open_shard(selection.entry.group, REPLICA)?;
    let download = Download {
        store: &selection.store,
        entry: &selection.entry,
        voters: &[REPLICA],
        held_until_ms: 0,
        window_ms: selection.window_ms,
        stop: &CancellationToken::new(),
        progress: &|_| {},
    };
    download.install(&ShardMachine::new(shard.clone(), Arc::new(Unflushed::default())))?;
    correct_time(&shard)?;
    let (start_ms, end_ms) = selection.window_ms;
    let mut all = Vec::new();
    for matchers in &selection.selectors {
        all.extend(shard.select(&selection.tenant, matchers, start_ms, end_ms, &UNLIMITED)?);
    }
    all.order_by(|one, other| one.labels.cmp(&other.labels));
    all.dedup_by(|one, other| one.labels == other.labels);
    for series in all {
        let mut samples = SampleColumns::new();
        series.samples(&mut samples)?;
        // If sending fails, the receiver has failed, and reports the reason itself.
        if !samples.is_empty() && out.blocking_send((series.labels, samples)).is_err() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_interrupted_export_has_left_is_replaced_by_a_private_directory() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("export");
        std::fs::create_dir_all(path.join("db")).unwrap();
        let dir = scratch_dir(&path).unwrap();
        assert_eq!(std::fs::read_dir(&path).unwrap().count(), 0);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        let refused = format!("{:#}", scratch_dir(&path).unwrap_err());
        assert!(
            refused.contains("another command uses it") && path.exists(),
            "{refused}"
        );
        drop(dir);
        assert!(!path.exists());
    }
}
