//! Opens the node's RocksDB database.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate_fault::mutant;
use rocksdb::{
    ColumnFamilyDescriptor, DBWithThreadMode, ErrorKind, InfoLogger, LogLevel, MultiThreaded, Options,
};

use super::rocks::tune_database;
use super::wal::{self, LogDamage};

/// What RocksDB logs, after its own file and line, when it could not commit a change to its manifest
/// (`VersionSet::ProcessManifestWrites`).
const MANIFEST_FAILED: &str = "Error in committing version edit to MANIFEST";

/// RocksDB warns with these words when it has chosen the size of a buffer. The message is harmless, so it is logged at
/// debug level.
const PREFETCH_CHOSEN: &str = "Tail prefetch size";

/// Why a database can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// The database's write-ahead log can't be used.
    #[error(transparent)]
    Log(#[from] LogDamage),
    /// RocksDB returned an error.
    #[error(transparent)]
    RocksDb(#[from] rocksdb::Error),
}

impl DatabaseError {
    /// Returns whether the stored data is damaged. Otherwise the cause lies with the disk or the caller, and a retry
    /// may help.
    pub fn is_damage(&self) -> bool {
        match self {
            DatabaseError::Log(damage) => !matches!(damage, LogDamage::Io { .. }),
            DatabaseError::RocksDb(error) => error.kind() == ErrorKind::Corruption,
        }
    }
}

/// Opens a database in the way that the log's guarantees require. It applies [`tune_database`], and cuts off the
/// journal's torn tail, which is an incomplete write that a power cut has left. While the database is open, the process
/// aborts if RocksDB can't write its manifest.
pub fn open_database(
    mut options: Options,
    directory: &Path,
    families: Vec<ColumnFamilyDescriptor>,
) -> Result<DBWithThreadMode<MultiThreaded>, DatabaseError> {
    tune_database(&mut options);
    if !mutant!("wal_checksum_skipped") {
        cut_torn_tail(directory)?;
    }
    let is_open = Arc::new(AtomicBool::new(false));
    options.set_info_logger(logger(is_open.clone()));
    let database = DBWithThreadMode::open_cf_descriptors(&options, directory, families)?;
    is_open.store(true, Relaxed);
    Ok(database)
}

fn cut_torn_tail(directory: &Path) -> Result<(), LogDamage> {
    // Check the last two segments, because the newest may be empty. Older segments can't be torn, and the journal
    // detects their damage when it opens.
    let torn = wal::torn_tail_within(directory, 2)?;
    if torn.is_empty() {
        return Ok(());
    }
    wal::cut(directory, &torn).map_err(|cause| LogDamage::Io {
        database: directory.to_owned(),
        cause,
    })?;
    for tail in &torn {
        tracing::warn!(
            log = %tail.log.display(),
            sound_bytes = tail.sound_bytes,
            cut_bytes = tail.torn_bytes,
            kept_in = %tail.kept().display(),
            "the log ended in an incomplete record, as after a power cut; it was never acknowledged and is cut off"
        );
    }
    Ok(())
}

/// Forwards RocksDB's messages to our log, and aborts the process if a manifest write fails.
///
/// A change whose sync failed may still be in the manifest. If that change ingested a file (`IngestExternalFile`),
/// RocksDB deletes the file after the failure. If the change then survives, the manifest names a missing file, and the
/// database can never be opened again. RocksDB logs the failure before it deletes anything, on the same thread, so this
/// logger is the only place to prevent the deletion. After a failed sync the process has to end anyway.
fn logger(is_open: Arc<AtomicBool>) -> InfoLogger {
    let level = if tracing::enabled!(target: "rocksdb", tracing::Level::DEBUG) {
        LogLevel::Info
    } else {
        LogLevel::Warn
    };
    InfoLogger::new_callback_logger(level, move |level, message| {
        let message = message.trim_end();
        if message.contains(MANIFEST_FAILED) && is_open.load(Relaxed) {
            tracing::error!("the database's manifest can't be written; stopping so that nothing is lost");
            std::process::abort();
        }
        match level {
            LogLevel::Warn | LogLevel::Error | LogLevel::Fatal if !message.contains(PREFETCH_CHOSEN) => {
                tracing::warn!(target: "rocksdb", "{message}");
            }
            _ => tracing::debug!(target: "rocksdb", "{message}"),
        }
    })
}
