//! Removes *leftovers*, the remains of deleted entries and rows, from a node's database: from the journal, from
//! RocksDB's write-ahead log, and from the files of the column families that are overwritten in place.
//!
//! Each step writes new data before it frees old data, and a write that fails ends the process. So each step claims its
//! disk space first.

use std::io;
use std::sync::Arc;

use quorate_cluster::{Db, meta};
use quorate_raft_log::{ENTRIES_CF, JournalDevice, STATE_CF};
use quorate_replica::{DiskClaim, LogSpace, Resources};
use quorate_storage::{CF_CHUNKS, CF_SERIES, Store};
use rocksdb::properties::{CUR_SIZE_ALL_MEM_TABLES, PropName, TOTAL_SST_FILES_SIZE};

/// The files of a node that may have leftovers.
pub(crate) struct Leftovers {
    pub(crate) db: Arc<Db>,
    pub(crate) journal: Arc<JournalDevice>,
    pub(crate) resources: Arc<dyn Resources>,
}

impl Leftovers {
    /// A size that RocksDB reports of a column family.
    fn family_bytes(&self, name: &str, size: &PropName) -> io::Result<u64> {
        let Some(family) = self.db.cf_handle(name) else {
            return Ok(0);
        };
        let bytes = self.db.property_int_value_cf(&family, size);
        Ok(bytes.map_err(io::Error::other)?.unwrap_or(0))
    }

    fn claim(&self, name: &str, size: &PropName) -> io::Result<DiskClaim> {
        let bytes = self.family_bytes(name, size)?;
        self.resources.claim_disk(bytes).map_err(io::Error::other)
    }

    /// Claims the disk space for moving `moved_bytes` of entries from the journal to the database. That includes the
    /// space to flush them, and to compact them with the entries that the database already has.
    fn claim_move(&self, moved_bytes: u64) -> io::Result<DiskClaim> {
        // Claim nothing for a segment without entries, because it has to be removed even if the disk is full.
        if moved_bytes == 0 {
            return Ok(DiskClaim::new(Arc::default(), 0));
        }
        let unflushed_bytes = self.family_bytes(ENTRIES_CF, CUR_SIZE_ALL_MEM_TABLES)?;
        let flushed_bytes = self.family_bytes(ENTRIES_CF, TOTAL_SST_FILES_SIZE)?;
        let bytes = 2 * moved_bytes + unflushed_bytes + flushed_bytes;
        self.resources.claim_disk(bytes).map_err(io::Error::other)
    }
}

impl LogSpace for Leftovers {
    fn close_segment(&self) {
        self.journal.close_segment();
    }

    fn remove_closed_segments(&self) -> io::Result<bool> {
        // A refused claim is logged, and the entries stay in the journal until there is space or they are purged.
        self.journal
            .remove_closed_segments(|bytes| self.claim_move(bytes).ok())
    }

    fn release(&self) -> io::Result<()> {
        // Flush all column families, because RocksDB deletes a write-ahead log only when every column family with a row
        // in it is flushed.
        let others = ["default", ENTRIES_CF, STATE_CF, meta::META_CF];
        for name in others.into_iter().chain(Store::COLUMN_FAMILIES) {
            let Some(family) = self.db.cf_handle(name) else {
                continue;
            };
            let flush_claim = self.claim(name, CUR_SIZE_ALL_MEM_TABLES)?;
            self.db.flush_cf(&family).map_err(io::Error::other)?;
            drop(flush_claim);
            // Don't compact `CF_CHUNKS` and `CF_SERIES`. They are large, and each shard compacts its own ranges of
            // them.
            if ![CF_CHUNKS, CF_SERIES].contains(&name) {
                let _compaction_claim = self.claim(name, TOTAL_SST_FILES_SIZE)?;
                self.db.compact_range_cf(&family, None::<&[u8]>, None::<&[u8]>);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft_log::{DeviceOp, EntryKind, LogDevice as _, LogKey, LogPosition, Record};
    use quorate_replica::FakeDisk;

    use super::*;

    const MIB: u64 = 1 << 20;
    const LOG: LogKey = LogKey { group: 1, replica: 2 };

    /// Appends an entry that takes 1 MiB in the database, but little space in the journal, which compresses it.
    fn append(journal: &JournalDevice, index: u64) {
        let entry = Record {
            position: LogPosition::new(1, index),
            kind: EntryKind::Command,
            payload: vec![b'x'; MIB as usize].into(),
        };
        journal
            .write(&[DeviceOp::Append(LOG, vec![entry])], true)
            .unwrap();
    }

    #[test]
    fn an_erasure_waits_until_the_disk_has_space_for_each_step() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let families = quorate_raft_log::column_families();
        let db =
            Arc::new(quorate_raft_log::open_database(options, &dir.path().join("db"), families).unwrap());
        let journal = Arc::new(JournalDevice::open(db.clone(), 16 * MIB).unwrap());
        let free = FakeDisk::with_free_bytes(15 * MIB);
        let leftovers = Leftovers {
            db,
            journal: journal.clone(),
            resources: free.clone(),
        };
        let entries_bytes = |size| leftovers.family_bytes(ENTRIES_CF, size).unwrap();
        journal.begin();
        for index in 0..8 {
            append(&journal, index);
        }
        leftovers.close_segment();
        append(&journal, 8);

        assert!(!leftovers.remove_closed_segments().unwrap());
        assert!(entries_bytes(CUR_SIZE_ALL_MEM_TABLES) < 2 * MIB);
        free.set_free_bytes(20 * MIB);
        assert!(leftovers.remove_closed_segments().unwrap());

        free.set_free_bytes(7 * MIB);
        let refusal = leftovers.release().unwrap_err().to_string();
        assert!(refusal.contains("7 MiB are free"), "{refusal}");
        assert_eq!(entries_bytes(TOTAL_SST_FILES_SIZE), 0);
        free.set_free_bytes(20 * MIB);
        leftovers.release().unwrap();
        assert!(entries_bytes(TOTAL_SST_FILES_SIZE) >= 8 * MIB);
        assert_eq!(journal.read(LOG, 0..9, usize::MAX).unwrap().len(), 9);
    }
}
