//! Makes the reader of the archive, for a node and for commands that read a backup.

use std::path::Path;
use std::sync::Arc;

use quorate_backup_store::{ArchiveReader, ArchiveStore, BackupStore, CacheSpace};
use quorate_cluster::Gate;
use quorate_config::Config;

use crate::background;

/// By default, the cache may use `1 / DISK_PER_CACHE_BYTE` of the disk.
const DISK_PER_CACHE_BYTE: u64 = 20;
/// The upper bound of the default cache size. The in-memory index of the cache's frames takes about a 500th of that
/// size.
const MAX_DEFAULT_CACHE_BYTES: u64 = 16 << 30;
/// The cache size for a command, which reads each frame about once.
const COMMAND_CACHE_BYTES: u64 = 1 << 30;

/// Creates the archive reader of a node.
pub fn archive_reader(config: &Config, gate: Arc<Gate>) -> Arc<ArchiveReader> {
    let urls = config.archive_urls();
    let of_disk = || {
        // An error counts as a size of 0 and isn't logged here, because the disk monitor reports it.
        let disk = rustix::fs::statvfs(&config.data_dir);
        let disk_bytes = disk.map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
        MAX_DEFAULT_CACHE_BYTES.min(disk_bytes / DISK_PER_CACHE_BYTE)
    };
    let space = CacheSpace {
        dir: config.data_dir.clone(),
        bytes: Some(config.store.cache_bytes.0)
            .filter(|bytes| *bytes > 0)
            .unwrap_or_else(of_disk),
        headroom_bytes: Box::new(move || gate.room().disk().headroom_bytes()),
    };
    let stores = urls.into_iter().map(|url| ArchiveStore::at(&config.store, url));
    Arc::new(ArchiveReader::new(stores.collect(), space, background::reads))
}

/// Creates the archive reader of a command. Its cache is in `dir`.
pub fn archive_of(store: &BackupStore, dir: &Path) -> Arc<ArchiveReader> {
    let space = CacheSpace {
        dir: dir.into(),
        bytes: COMMAND_CACHE_BYTES,
        headroom_bytes: Box::new(|| None),
    };
    Arc::new(ArchiveReader::new(
        vec![ArchiveStore::of(store)],
        space,
        background::reads,
    ))
}
