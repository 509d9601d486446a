//! All shards of a node over one database.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use parking_lot::Mutex;
use quorate_archive::{Archive, NoArchive};
use quorate_fault::crash_point;
use rocksdb::{Cache, ColumnFamilyDescriptor, WriteBatch};

use crate::disk::flushed::{RowRange, cf};
use crate::disk::recover::{delete_range, range_iterator};
use crate::disk::rows::{self, CF_CHUNKS, CF_SERIES, CF_SHARD_META, Db, ReplicaKey};
use crate::error::StorageError;
use crate::shard::{Shard, open};
use crate::stats::inspect;

/// Options of the store.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// Where archived days are read.
    pub archive: Arc<dyn Archive>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            archive: Arc::new(NoArchive),
        }
    }
}

/// The shards of a node. The database belongs to the node; the store uses the families that
/// [`Store::column_families`] names.
pub struct Store {
    db: Arc<Db>,
    scratch_dir: PathBuf,
    archive: Arc<dyn Archive>,
    /// The open shards. Each has a lock of its own, so that several can be opened at a time.
    open: Mutex<HashMap<ReplicaKey, Arc<Mutex<Weak<Shard>>>>>,
}

impl Store {
    /// The column families that the database has to be opened with.
    pub fn column_families() -> Vec<ColumnFamilyDescriptor> {
        rows::column_families(None)
    }

    /// [`Self::column_families`] with a block cache that they share with other families of the node.
    pub fn column_families_with_cache(cache: &Cache) -> Vec<ColumnFamilyDescriptor> {
        rows::column_families(Some(cache))
    }

    /// The names of [`Self::column_families`].
    pub const COLUMN_FAMILIES: [&'static str; 3] = [CF_CHUNKS, CF_SERIES, CF_SHARD_META];

    /// Opens the store. `scratch_dir` is created if need be and should be on the database's file system,
    /// so that files move instead of being copied; SST files left there by a crash are removed.
    pub fn open(db: Arc<Db>, scratch_dir: &Path, options: StoreOptions) -> Result<Arc<Self>, StorageError> {
        let failed = || StorageError::io(0, "preparing the scratch directory");
        for name in Self::COLUMN_FAMILIES {
            cf(&db, 0, name)?;
        }
        std::fs::create_dir_all(scratch_dir).map_err(failed())?;
        for file in std::fs::read_dir(scratch_dir).map_err(failed())? {
            let path = file.map_err(failed())?.path();
            if path.extension().is_some_and(|extension| extension == "sst") {
                std::fs::remove_file(&path).map_err(failed())?;
            }
        }
        let open = Mutex::new(HashMap::new());
        Ok(Arc::new(Self {
            db,
            scratch_dir: scratch_dir.to_owned(),
            archive: options.archive,
            open,
        }))
    }

    /// Opens a replica of a shard, which is empty if it was never flushed. The caller then replays the log entries
    /// after [`Shard::durable`]. A replica that is already open is returned as it is.
    pub fn open_shard(&self, shard: u32, replica: u64) -> Result<Arc<Shard>, StorageError> {
        let key = ReplicaKey { shard, replica };
        let slot = {
            let mut open = self.open.lock();
            open.retain(|_, slot| Arc::strong_count(slot) > 1 || slot.lock().strong_count() > 0);
            open.entry(key).or_default().clone()
        };
        let mut slot = slot.lock();
        if let Some(shard) = slot.upgrade() {
            return Ok(shard);
        }
        let state = open::open(&self.db, key)?;
        let shard = Arc::new(Shard::new(
            key,
            self.db.clone(),
            self.scratch_dir.clone(),
            self.archive.clone(),
            state,
        ));
        *slot = Arc::downgrade(&shard);
        Ok(shard)
    }

    /// Returns the shard and replica ids of all replicas that have rows, in order.
    pub fn stored_replicas(&self) -> Result<Vec<(u32, u64)>, StorageError> {
        let keys = inspect::replica_keys(&self.db)?;
        Ok(keys.into_iter().map(|key| (key.shard, key.replica)).collect())
    }

    /// Deletes all rows of a replica, durably. If the replica is open, it refuses all further work. The caller should
    /// first wait until the replica [is no longer used](Shard::is_used), because its readers would fail.
    ///
    /// Whole files are deleted first, one block at a time, because many at once would stall the file system. `pause` is
    /// called after each block. If it returns `Break`, the rest of the replica stays until the next call, without its
    /// meta row. Returns whether everything is gone.
    pub fn drop_shard(
        &self,
        shard: u32,
        replica: u64,
        pause: &mut dyn FnMut() -> ControlFlow<()>,
    ) -> Result<bool, StorageError> {
        let key = ReplicaKey { shard, replica };
        let slot = self.open.lock().remove(&key);
        if let Some(open) = slot.and_then(|slot| slot.lock().upgrade()) {
            open.poison("the replica was dropped");
        }
        // Delete the meta row and the staging row first, so that no restart looks for rows that are gone.
        let mut batch = WriteBatch::default();
        for row in [key.prefix(), key.staging()] {
            batch.delete_cf(&cf(&self.db, shard, CF_SHARD_META)?, row);
        }
        self.db
            .write_opt(batch, &rows::synced())
            .map_err(StorageError::rocks(shard, "dropping a replica"))?;
        crash_point!("erase_after_meta");
        if self.drop_files(key, pause)?.is_break() {
            return Ok(false);
        }
        for family in [CF_CHUNKS, CF_SERIES] {
            delete_range(&self.db, shard, &all_rows(key, family))?;
        }
        Ok(true)
    }

    /// Deletes the files that hold nothing but rows of one block.
    fn drop_files(
        &self,
        key: ReplicaKey,
        pause: &mut dyn FnMut() -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StorageError> {
        let failed = || StorageError::rocks(key.shard, "dropping the files of a replica");
        let handle = cf(&self.db, key.shard, CF_CHUNKS)?;
        let mut rest = all_rows(key, CF_CHUNKS);
        loop {
            let mut rows = range_iterator(&self.db, key.shard, &rest)?;
            rows.seek(&rest.from);
            match rows.status().map_err(failed()) {
                // The blocks after a damaged RocksDB data block can't be listed one by one. Leave their files to the
                // caller, which deletes the rest together.
                Err(error) if error.is_damage() => return Ok(ControlFlow::Continue(())),
                status => status?,
            }
            let Some(block) = rows.key().and_then(rows::block_of) else {
                return Ok(ControlFlow::Continue(()));
            };
            drop(rows);
            let from = key.block(block);
            let to = rows::successor(key.block(block));
            self.db
                .delete_file_in_range_cf(&handle, &from, &to)
                .map_err(failed())?;
            rest.from = to;
            if pause().is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
    }
}

/// Returns the range of all rows that a replica has in a column family.
fn all_rows(key: ReplicaKey, cf: &'static str) -> RowRange {
    RowRange {
        cf,
        from: key.prefix(),
        to: key.end(),
    }
}
