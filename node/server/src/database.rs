//! The one RocksDB of a node, with every crate's column families.

use std::path::Path;
use std::sync::Arc;

use anyhow::anyhow;
use quorate_access::Descriptors;
use quorate_archive::Archive;
use quorate_cluster::{Binding, BlockCache, Db, REJOIN, meta};
use quorate_config::Config;
use quorate_raft_log::{JournalDevice, LogDevice as _};
use quorate_storage::{Store, StoreOptions};
use rocksdb::{ColumnFamilyDescriptor, Options};

/// The maximum size of the write-ahead log that RocksDB keeps for column families that are rarely flushed. A node reads
/// all of that log when it starts.
const MAX_WAL_BYTES: u64 = 128 << 20;
/// The journal gives disk space back in pieces of this size.
const SEGMENT_BYTES: u64 = 16 << 20;
/// The lower and upper bound of the size of RocksDB's block cache. The same bounds apply to its write buffers.
const MIN_SHARE: u64 = 16 << 20;
const MAX_SHARE: u64 = 1 << 30;

/// Opens the database, its journal and the store. The block cache and the write buffers each get an eighth of the
/// memory budget, within `MIN_SHARE` and `MAX_SHARE`.
pub(crate) async fn open(
    config: &Config,
    binding: &Arc<Binding>,
    memory_bytes: u64,
    archive: Arc<dyn Archive>,
) -> anyhow::Result<(Arc<Db>, Arc<JournalDevice>, Arc<Store>, BlockCache)> {
    let share = usize::try_from((memory_bytes / 8).clamp(MIN_SHARE, MAX_SHARE))?;
    let dir = config.data_dir.join("db");
    let scratch = config.data_dir.join("scratch");
    let tables = Descriptors::of(config).tables;
    let opened = tokio::task::spawn_blocking(move || -> anyhow::Result<_> {
        // Turn `fallocate` off. With it, RocksDB would reserve 74 MiB for its write-ahead logs, although those logs
        // stay small, because entries go to the journal.
        let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_max_total_wal_size(MAX_WAL_BYTES);
        options.set_max_open_files(tables);
        options.set_db_write_buffer_size(share);
        let cache = BlockCache::new(share);
        let mut families = vec![ColumnFamilyDescriptor::new("default", Options::default())];
        families.extend(quorate_raft_log::column_families());
        families.extend(Store::column_families_with_cache(cache.cache()));
        families.push(meta::column_family());
        let db = quorate_raft_log::open_database(options, &dir, families)
            .map_err(|error| refused(&dir, &error, error.is_damage()))?;
        let db = Arc::new(db);
        let journal = JournalDevice::open(db.clone(), SEGMENT_BYTES)
            .map_err(|error| refused(&dir, &error, error.kind() == std::io::ErrorKind::InvalidData))?;
        std::fs::create_dir_all(&scratch)?;
        let store = Store::open(db.clone(), &scratch, StoreOptions { archive })?;
        let stored = journal.logs()?;
        Ok(((db, Arc::new(journal), store, cache), stored))
    });
    let (opened, stored) = opened.await??;
    binding.database_created(&stored)?;
    Ok(opened)
}

/// Returns the error for a database that can't be opened. It advises discarding the data only if the database is
/// damaged.
fn refused(dir: &Path, error: &dyn std::error::Error, is_damage: bool) -> anyhow::Error {
    let dir = dir.display();
    if is_damage {
        anyhow!("the database in {dir} is damaged: {error}. {REJOIN}")
    } else {
        anyhow!(
            "can't open the database in {dir}: {error}; nothing is known to be damaged: check that the disk is \
         mounted, writable and not full, then start the node again"
        )
    }
}
