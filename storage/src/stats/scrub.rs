//! Scrubbing: reading the durable rows of an open replica in small steps, to verify their checksums.
//!
//! RocksDB checks each data block that it reads, keys included, and each row has a checksum of its own. No rows are
//! pinned between two steps. Rows that are replaced meanwhile are skipped, because their successors have just been
//! written.

use std::ops::ControlFlow;
use std::path::PathBuf;

use rocksdb::ReadOptions;

use crate::disk::flushed::{RowRange, cf};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::{files_of, scan_while};
use crate::disk::rows::{CF_CHUNKS, CF_SERIES, CF_SHARD_META};
use crate::error::StorageError;
use crate::frame::unseal;
use crate::shard::Shard;

/// A step ends when it has read this many bytes.
const STEP_BYTES: u64 = 1 << 20;

/// The progress of the scrub of one replica.
#[derive(Debug)]
pub struct Scrub {
    /// The ranges that are left. The last one is being read.
    parts: Vec<ScrubRange>,
    bytes: u64,
    /// The number of times that damage had been recorded when the scrub began.
    earlier_findings: u64,
}

#[derive(Debug)]
struct ScrubRange {
    /// The name of the range in messages.
    name: String,
    range: RowRange,
    /// The key to continue from.
    next: Vec<u8>,
    rows: u64,
    /// The number of rows that the range should have, or `None` if that isn't checked.
    expected_rows: Option<u64>,
}

impl ScrubRange {
    fn new(name: impl Into<String>, range: &RowRange, expected_rows: Option<u64>) -> Self {
        Self {
            name: name.into(),
            range: RowRange {
                cf: range.cf,
                from: range.from.clone(),
                to: range.to.clone(),
            },
            next: range.from.clone(),
            rows: 0,
            expected_rows,
        }
    }
}

impl Scrub {
    /// Returns the bytes of rows that the scrub has read so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Shard {
    /// Returns the first damage that a reader has found since the replica was opened, or since a scrub last found it
    /// intact.
    pub fn damage(&self) -> Option<StorageError> {
        self.damage.get()
    }

    /// Remembers the error of a read if it [is damage](StorageError::is_damage).
    pub fn note_damage(&self, error: &StorageError) {
        self.damage.note(error);
    }

    /// Begins a scrub of the rows that are durable now. Pass the result to [`Self::scrub_step`].
    pub fn begin_scrub(&self) -> Scrub {
        let earlier_findings = self.damage.count();
        let flushed = self.state.read().flushed.clone();
        let mut parts = Vec::new();
        if let Some(meta) = &flushed.meta {
            for (block, range) in meta.blocks.iter().zip(&flushed.chunks) {
                let rows = block.row_groups + block.histogram_row_groups + block.time_rows;
                parts.push(ScrubRange::new(
                    format!("block {}", block.number),
                    range,
                    Some(rows),
                ));
            }
            let index = flushed.index.iter();
            parts.extend(index.map(|range| ScrubRange::new("an index block", range, None)));
            for (name, range, rows) in [
                ("the table of labels", &flushed.labels, None),
                ("the state of series", &flushed.state, None),
                (
                    "the activity of series",
                    &flushed.activity,
                    Some(meta.activity_rows),
                ),
                (
                    "the table of metadata and exemplars",
                    &flushed.exemplar_rows,
                    Some(meta.exemplar_rows),
                ),
            ] {
                parts.extend(range.as_ref().map(|range| ScrubRange::new(name, range, rows)));
            }
        }
        Scrub {
            parts,
            bytes: 0,
            earlier_findings,
        }
    }

    /// Verifies about one more megabyte, and returns the number of bytes read. It blocks on the disk. `None` means that
    /// the scrub has ended and the replica is intact. Damage is returned and [noted](Self::damage).
    pub fn scrub_step(&self, scrub: &mut Scrub) -> Result<Option<u64>, StorageError> {
        self.check_poison()?;
        let noted = |error: &StorageError| self.note_damage(error);
        let Some(mut part) = scrub.parts.pop() else {
            self.check_meta_row().inspect_err(noted)?;
            // Clear the recorded damage, unless a reader has found damage during the scrub. That damage may be in rows
            // that the scrub had already checked.
            self.damage.clear_unless_noted_since(scrub.earlier_findings);
            return self.damage().map_or(Ok(None), Err);
        };
        let pin = self.state.read().flushed.clone();
        if !pin.ranges().any(|range| **range == part.range) {
            return Ok(Some(0));
        }
        let (bytes, has_ended) = self.read_part(&mut part).inspect_err(noted)?;
        if !has_ended {
            scrub.parts.push(part);
        }
        scrub.bytes += bytes;
        Ok(Some(bytes))
    }

    /// Returns the files that hold the replica's samples and series. They may also hold rows of other replicas.
    pub fn files(&self) -> Result<Vec<PathBuf>, StorageError> {
        let mut paths = Vec::new();
        for cf in [CF_CHUNKS, CF_SERIES] {
            let from = self.key.prefix();
            let to = self.key.end();
            let files = files_of(&self.db, &RowRange { cf, from, to });
            let files = files.map_err(StorageError::rocks(self.key.shard, "listing files"))?;
            paths.extend(
                files
                    .iter()
                    .map(|file| self.db.path().join(file.name.trim_start_matches('/'))),
            );
        }
        Ok(paths)
    }

    /// Reads the next rows of `part`. Returns the bytes read, and whether the part has ended.
    fn read_part(&self, part: &mut ScrubRange) -> Result<(u64, bool), StorageError> {
        let shard = self.key.shard;
        let rest = RowRange {
            cf: part.range.cf,
            from: part.next.clone(),
            to: part.range.to.clone(),
        };
        let mut bytes = 0;
        let mut has_ended = true;
        scan_while(&self.db, shard, &rest, |key, value| {
            if bytes >= STEP_BYTES {
                part.next = key.to_vec();
                has_ended = false;
                return Ok(ControlFlow::Break(()));
            }
            unseal(value).map_err(|damage| {
                StorageError::corrupt(
                    shard,
                    format!("row {} of {}", part.rows, part.name),
                    damage.into(),
                )
            })?;
            part.rows += 1;
            bytes += (key.len() + value.len()) as u64;
            Ok(ControlFlow::Continue(()))
        })?;
        if let Some(expected) = part.expected_rows.filter(|rows| has_ended && *rows != part.rows) {
            let detail = format!("{expected} rows were written, {} are there", part.rows);
            return Err(StorageError::corrupt(shard, part.name.as_str(), &detail));
        }
        Ok((bytes, has_ended))
    }

    fn check_meta_row(&self) -> Result<(), StorageError> {
        let shard = self.key.shard;
        // Find out whether a meta row is expected before reading it. A first flush writes the row before its state
        // becomes visible, so in the opposite order a concurrent flush could make the row seem to be missing.
        let is_expected = self.durable().position.is_some();
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let row = self
            .db
            .get_cf_opt(&cf(&self.db, shard, CF_SHARD_META)?, self.key.prefix(), &options);
        let checked = match row.map_err(StorageError::rocks(shard, "reading the meta row"))? {
            Some(row) => ShardMeta::decode(&row).map(drop),
            None if is_expected => Err("it is missing"),
            None => Ok(()),
        };
        checked.map_err(|detail| StorageError::corrupt(shard, "the meta row", detail))
    }
}
