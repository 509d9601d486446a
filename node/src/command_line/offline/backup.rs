//! Reads series from one shard of a backup, by restoring the shard into a temporary database.

use std::fs::Permissions;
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
use quorate_series::{Labels, SampleColumns};
use quorate_storage::{SelectLimits, Store, StoreOptions};
use tempfile::TempDir;
use tokio::sync::mpsc::Sender;
use tokio_util::sync::CancellationToken;

use super::database;

pub(super) const REPLICA: u64 = 1;
/// There is no other query to protect.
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
fn private_dir(path: &Path) -> io::Result<TempDir> {
    if path.symlink_metadata().is_ok() {
        std::fs::remove_dir_all(path)?;
    }
    tempfile::Builder::new()
        .prefix(path.file_name().unwrap_or_default())
        .rand_bytes(0)
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(path.parent().unwrap_or(path))
}

pub(super) fn scratch_dir(path: &Path) -> anyhow::Result<TempDir> {
    private_dir(path).with_context(|| {
        format!(
            "can't write to {}; choose another directory with --scratch-dir",
            path.display()
        )
    })
}

fn read(selection: &ShardSelection, out: &Sender<(Labels, SampleColumns)>) -> anyhow::Result<()> {
    let dir = scratch_dir(&selection.scratch_dir)?;
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_max_open_files(256);
    let db = Db::open_cf_descriptors(&options, dir.path().join("db"), Store::column_families())?;
    let store = Store::open(Arc::new(db), &dir.path().join("scratch"), StoreOptions::default())?;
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
    let ((start_ms, end_ms), mut all) = (selection.window_ms, Vec::new());
    for matchers in &selection.selectors {
        all.extend(shard.select(&selection.tenant, matchers, start_ms, end_ms, &UNLIMITED)?);
    }
    all.sort_by(|one, other| one.labels.cmp(&other.labels));
    all.dedup_by(|one, other| one.labels == other.labels);
    for series in all {
        let mut samples = SampleColumns::new();
        series.samples(&mut samples)?;
        // The receiver has failed, and says why.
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
        let dir = private_dir(&path).unwrap();
        assert_eq!(std::fs::read_dir(&path).unwrap().count(), 0);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        drop(dir);
        assert!(!path.exists());
    }
}
