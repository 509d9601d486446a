//! *Stages* the blocks of a snapshot: keeps them as they arrive, so that another attempt can resume where this one
//! stops.
//!
//! Rows are ingested in pieces, and after each piece the staging row is updated to describe them. Staged rows are
//! deleted when another snapshot doesn't list their block, when the replica has reached the snapshot's log index
//! without them, or when the replica is deleted.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use hashbrown::HashMap;
use quorate_fault::mutant;

use crate::disk::flushed::{cf, chunk_range};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::{approximate_bytes, delete_range, scan};
use crate::disk::rows::{BLOCK_PREFIX_BYTES, CF_SHARD_META, synced};
use crate::disk::sst::SstFile;
use crate::disk::staged::{Digest, RESERVED_NUMBERS, Staged, StagedBlock, fingerprint};
use crate::error::StorageError;
use crate::shard::Shard;

/// The size at which a piece is ingested at the latest. It bounds the data that an interruption can lose. Each piece is
/// a file of the database.
const PIECE_BYTES_MAX: u64 = 64 << 20;
/// A small snapshot has about this many pieces, so that an interruption loses only a small share of it too.
const PIECES_MIN: u64 = 32;

/// What a replica has kept of snapshots that were interrupted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StagedRows {
    /// The approximate disk space of the rows. The next snapshot reuses or frees it.
    pub disk_bytes: u64,
    /// The description of the rows, which the sender passes to [`ShardSnapshot::resume`](crate::ShardSnapshot::resume).
    pub description: Vec<u8>,
}

impl Shard {
    /// Returns what the shard has kept of snapshots that were interrupted.
    pub fn staged_rows(&self) -> Result<StagedRows, StorageError> {
        let Some(staged) = Staged::load(&self.db, self.key)? else {
            return Ok(StagedRows::default());
        };
        Ok(StagedRows {
            disk_bytes: approximate_bytes(&self.db, self.key.shard, &staged.reserved(self.key))?,
            description: staged.encode(),
        })
    }

    /// Deletes the staged rows if the shard's durable state has reached the index of their snapshot, which makes them
    /// useless. Does nothing while a snapshot is being staged.
    pub(crate) fn discard_overtaken(&self, durable_index: u64) -> Result<(), StorageError> {
        if self.is_staging.swap(true, SeqCst) {
            return Ok(());
        }
        let discarded = Staged::load(&self.db, self.key).and_then(|staged| {
            let Some(staged) = staged.filter(|staged| staged.index <= durable_index) else {
                return Ok(());
            };
            let family = cf(&self.db, self.key.shard, CF_SHARD_META)?;
            self.db
                .delete_cf_opt(&family, self.key.staging(), &synced())
                .map_err(StorageError::rocks(self.key.shard, "deleting the staging row"))?;
            delete_range(&self.db, self.key.shard, &staged.reserved(self.key))
        });
        self.is_staging.store(false, SeqCst);
        discarded
    }
}

/// The staged blocks during one attempt to receive a snapshot. A shard has at most one `Staging` at a time.
pub(super) struct Staging {
    shard: Arc<Shard>,
    /// What is staged, including the rows of the current piece.
    staged: Staged,
    /// The fingerprints of the snapshot's blocks, keyed by offset. A block's *offset* is its number on this replica
    /// minus the first reserved number.
    fingerprints: HashMap<u64, u64>,
    /// The offset of the block whose rows are arriving.
    current: Option<u64>,
    piece_bytes: u64,
    /// The bytes of the current piece.
    unsaved_bytes: u64,
}

impl Staging {
    /// Begins an attempt in which the blocks of `source` get these offsets. Deletes the staged blocks that don't match
    /// the snapshot's block at their offset.
    pub(super) fn begin(
        shard: &Arc<Shard>,
        source: &ShardMeta,
        offsets: &[u64],
    ) -> Result<Self, StorageError> {
        if !offsets.is_sorted_by(|a, b| a < b) || offsets.last() >= Some(&RESERVED_NUMBERS) {
            return Err(StorageError::snapshot(
                shard.key.shard,
                "its blocks are numbered wrongly",
            ));
        }
        if shard.is_staging.swap(true, SeqCst) {
            return Err(StorageError::misuse(
                shard.key.shard,
                "another snapshot is still being staged",
            ));
        }
        let blocks = source.blocks.iter();
        let bytes = blocks.clone().fold(0, |sum: u64, g| sum.saturating_add(g.bytes));
        let mut staging = Self {
            shard: shard.clone(),
            staged: Staged::default(),
            fingerprints: offsets.iter().copied().zip(blocks.map(fingerprint)).collect(),
            current: None,
            piece_bytes: (bytes / PIECES_MIN).min(PIECE_BYTES_MAX),
            unsaved_bytes: 0,
        };
        match Staged::load(&shard.db, shard.key)? {
            Some(staged) => staging.staged = staged,
            None => {
                let mut state = shard.state.write();
                staging.staged.first = state.next_block;
                state.next_block = staging.staged.end();
            }
        }
        staging.staged.index = source.position.index;
        let staged = staging.staged.blocks.iter();
        let unlisted: Vec<u64> = staged
            .filter(|(offset, staged)| staging.fingerprints.get(*offset) != Some(&staged.fingerprint))
            .map(|(offset, _)| *offset)
            .collect();
        staging.discard(&unlisted)?;
        staging.store()?;
        Ok(staging)
    }

    /// The block number that offset 0 stands for.
    pub(super) fn first(&self) -> u64 {
        self.staged.first
    }

    /// Reuses the staged rows of a block as its first rows, which the sender has skipped. They are read once more,
    /// because they may have been damaged or lost since they were stored.
    pub(super) fn reuse(
        &mut self,
        number: u64,
        skipped: Digest,
        file: &mut SstFile,
    ) -> Result<(), StorageError> {
        let shard = self.shard.clone();
        let offset = number - self.staged.first;
        self.turn_to(offset, file)?;
        let staged = self.staged.blocks.get(&offset);
        if staged.is_none_or(|staged| staged.digest != skipped) {
            return Err(StorageError::snapshot(
                shard.key.shard,
                "it skips rows that are not staged",
            ));
        }
        let mut found = Digest::default();
        let read = scan(
            &shard.db,
            shard.key.shard,
            &chunk_range(shard.key, number),
            |key, value| {
                found.add(key.get(BLOCK_PREFIX_BYTES..).unwrap_or_default(), value);
                Ok(())
            },
        );
        if read.is_ok() && found == skipped {
            return Ok(());
        }
        self.discard(&[offset])?;
        read.and(Err(StorageError::snapshot(
            shard.key.shard,
            "staged rows have changed on this disk",
        )))
    }

    /// Notes a row before it is put into `file`. `tail` is its key within the block.
    pub(super) fn note_row(
        &mut self,
        number: u64,
        (tail, value): (&[u8], &[u8]),
        file: &mut SstFile,
    ) -> Result<(), StorageError> {
        let offset = number - self.staged.first;
        if self.current != Some(offset) {
            self.turn_to(offset, file)?;
            // The sender is sending this block from its first row, so any rows that are staged at this offset belong to
            // a different block. Discard them.
            self.discard(&[offset])?;
        }
        let staged = self.staged.blocks.entry(offset).or_insert_with(|| StagedBlock {
            fingerprint: self.fingerprints.get(&offset).copied().unwrap_or_default(),
            ..StagedBlock::default()
        });
        staged.digest.add(tail, value);
        tail.clone_into(&mut staged.last);
        self.unsaved_bytes += (tail.len() + value.len()) as u64;
        Ok(())
    }

    /// Makes the rows in `file` durable if they fill a piece.
    pub(super) fn save_if_due(&mut self, file: &mut SstFile) -> Result<(), StorageError> {
        if self.unsaved_bytes >= self.piece_bytes {
            self.save(file)
        } else {
            Ok(())
        }
    }

    /// Moves on to the block at `offset`. Each block begins a new file, so that it can be deleted whole.
    fn turn_to(&mut self, offset: u64, file: &mut SstFile) -> Result<(), StorageError> {
        if self.current.replace(offset) >= Some(offset) {
            return Err(StorageError::snapshot(
                self.shard.key.shard,
                "its blocks are out of order",
            ));
        }
        self.save(file)
    }

    /// Makes the rows in `file` durable.
    pub(super) fn save(&mut self, file: &mut SstFile) -> Result<(), StorageError> {
        if std::mem::take(&mut self.unsaved_bytes) == 0 || mutant!("snapshot_not_atomic") {
            return Ok(());
        }
        self.shard.check_poison()?;
        file.ingest()?;
        self.store()
    }

    fn store(&self) -> Result<(), StorageError> {
        // `Store::drop_shard` poisons the replica, so this check ensures that no staging row is written for a replica
        // that has been deleted.
        self.shard.check_poison()?;
        self.staged.store(&self.shard.db, self.shard.key)
    }

    /// Deletes all rows of these blocks, including rows that a failed attempt has ingested without recording them in
    /// the staging row.
    fn discard(&mut self, offsets: &[u64]) -> Result<(), StorageError> {
        let described = offsets
            .iter()
            .filter_map(|offset| self.staged.blocks.remove(offset));
        if described.count() > 0 {
            self.store()?;
        }
        let Shard { db, key, .. } = &*self.shard;
        let mut ranges = offsets
            .iter()
            .map(|offset| chunk_range(*key, self.staged.first + offset));
        ranges.try_for_each(|range| delete_range(db, key.shard, &range))
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        self.shard.is_staging.store(false, SeqCst);
    }
}
