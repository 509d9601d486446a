//! Writes rows as SST files and ingests them into RocksDB, bypassing its log and memtables.

use std::ffi::{c_uchar, c_void};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use quorate_lanes::Pacer;
use rocksdb::{IngestExternalFileOptions, Options, SstFileWriter};

use crate::disk::flushed::cf;
use crate::disk::rows::{Db, ReplicaKey, table_options};
use crate::error::StorageError;

/// When a file has reached this size, it is ingested before the next row is written, and that row begins a new file.
const FILE_BYTES_MAX: usize = 256 << 20;

/// The replica that files are written for.
#[derive(Clone, Copy)]
pub(crate) struct Destination<'a> {
    pub(crate) db: &'a Arc<Db>,
    pub(crate) key: ReplicaKey,
    /// The directory that holds files until they are ingested.
    pub(crate) scratch_dir: &'a Path,
}

/// A writer of SST files for one column family. Rows must be put in ascending order of their keys.
pub(crate) struct SstFile {
    db: Arc<Db>,
    shard: u32,
    cf: &'static str,
    scratch_dir: PathBuf,
    name: String,
    ordinal: u64,
    current: Option<Current>,
}

struct Current {
    writer: SstFileWriter<'static>,
    path: PathBuf,
    bytes: usize,
    pacer: Pacer,
}

impl SstFile {
    /// Creates an empty file. `name` must be unique among the files of the replica and column family.
    pub(crate) fn new(to: Destination<'_>, cf: &'static str, name: &str) -> Self {
        Self {
            db: to.db.clone(),
            shard: to.key.shard,
            cf,
            scratch_dir: to.scratch_dir.to_owned(),
            name: format!("{}-{}-{cf}-{name}", to.key.shard, to.key.replica),
            ordinal: 0,
            current: None,
        }
    }

    /// Whether no row was ever put.
    pub(crate) fn is_empty(&self) -> bool {
        self.ordinal == 0 && self.current.is_none()
    }

    pub(crate) fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        if self
            .current
            .as_ref()
            .is_some_and(|current| current.bytes >= FILE_BYTES_MAX)
        {
            self.ingest()?;
        }
        let current = match &mut self.current {
            Some(current) => current,
            None => {
                let path = self
                    .scratch_dir
                    .join(format!("{}-{}.sst", self.name, self.ordinal));
                let writer = SstFileWriter::create(options());
                writer
                    .open(&path)
                    .map_err(StorageError::rocks(self.shard, "creating an SST file"))?;
                self.current.insert(Current {
                    writer,
                    path,
                    bytes: 0,
                    pacer: Pacer::default(),
                })
            }
        };
        current.bytes += key.len() + value.len();
        current
            .writer
            .put(key, value)
            .map_err(StorageError::rocks(self.shard, "writing an SST file"))?;
        // The writer can't sync before it finishes, but syncing any descriptor of its file has the same effect.
        let sync = || File::open(&current.path)?.sync_data();
        let paced = current.pacer.wrote(key.len() + value.len(), sync);
        paced.map_err(StorageError::io(self.shard, "syncing an SST file"))
    }

    /// Ingests the rows that were put so far, which are durable when this returns. Does nothing if there are no rows.
    pub(crate) fn ingest(&mut self) -> Result<(), StorageError> {
        Self::ingest_all(std::slice::from_mut(self))
    }

    /// Ingests the rows of several files of one column family, whose ranges must not overlap. It does so in one step,
    /// because RocksDB blocks writers during each ingestion.
    pub(crate) fn ingest_all(files: &mut [Self]) -> Result<(), StorageError> {
        let mut finished = Vec::new();
        for file in files.iter_mut() {
            if let Some(mut current) = file.current.take() {
                file.ordinal += 1;
                current
                    .writer
                    .finish()
                    .map_err(StorageError::rocks(file.shard, "finishing an SST file"))?;
                finished.push(current);
            }
        }
        let Some(file) = files.first().filter(|_| !finished.is_empty()) else {
            return Ok(());
        };
        let handle = cf(&file.db, file.shard, file.cf)?;
        let paths: Vec<&PathBuf> = finished.iter().map(|current| &current.path).collect();
        file.db
            .ingest_external_file_cf_opts(&handle, &ingest_options(), paths)
            .map_err(StorageError::rocks(file.shard, "ingesting an SST file"))
    }
}

impl Drop for Current {
    /// Removes what is left in the scratch directory: a link after an ingestion, or an unused file.
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Returns the options for SST writers. They are static, because a writer borrows them for as long as it lives.
fn options() -> &'static Options {
    static OPTIONS: OnceLock<Options> = OnceLock::new();
    OPTIONS.get_or_init(|| table_options(None))
}

/// Returns options for an ingestion that doesn't fill the block cache. RocksDB reads the first and the last block of
/// each file that it ingests. By default these blocks stay in the cache, which then grows with every flush: by 37 MiB
/// over the year that `make bench-year` simulates.
#[expect(unsafe_code, reason = "the rocksdb crate has no method for this option")]
fn ingest_options() -> IngestExternalFileOptions {
    unsafe extern "C" {
        fn rocksdb_ingestexternalfileoptions_set_fill_cache(options: *mut c_void, fill: c_uchar);
    }
    const { assert!(size_of::<IngestExternalFileOptions>() == size_of::<*mut c_void>()) };
    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    // SAFETY: The only field of the struct is the pointer to the C API's options, which live as long as `options` does.
    // The function has this signature in `rocksdb/c.h`, and sets one flag.
    unsafe {
        let inner: *mut c_void = std::mem::transmute_copy(&options);
        rocksdb_ingestexternalfileoptions_set_fill_cache(inner, 0);
    }
    options
}

#[cfg(test)]
mod tests {
    use rocksdb::Cache;

    use super::*;
    use crate::disk::rows::{CF_CHUNKS, column_families};

    #[test]
    fn an_ingestion_leaves_no_block_in_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::new_lru_cache(16 << 20);
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path().join("db"), column_families(Some(&cache)));
        let to = Destination {
            db: &Arc::new(db.unwrap()),
            key: ReplicaKey { shard: 1, replica: 1 },
            scratch_dir: dir.path(),
        };
        let row = [7; 10_000];
        let mut file = SstFile::new(to, CF_CHUNKS, "test");
        file.put(b"key", &row).unwrap();
        file.ingest().unwrap();
        assert!(cache.get_usage() < row.len(), "{} bytes", cache.get_usage());
        let found = to.db.get_cf(&cf(to.db, 1, CF_CHUNKS).unwrap(), b"key").unwrap();
        assert_eq!(found.as_deref(), Some(&row[..]));
        assert!(cache.get_usage() >= row.len());
    }
}
