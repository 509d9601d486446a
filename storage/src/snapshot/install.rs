//! Receives a snapshot. Its rows are stored under a new epoch and new block numbers, which nothing refers to until a
//! synced meta row switches to them. So a crash leaves either the old state or the new one.
//!
//! If a snapshot of version 2 is interrupted, the receiver keeps its blocks for the next attempt, see
//! [`staging`](super::staging).

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use hashbrown::HashMap;
use quorate_fault::{crash_point, mutant};
use quorate_series::varint::Reader;
use rocksdb::WriteBatch;

use crate::disk::flushed::{RowRange, cf, chunk_range};
use crate::disk::index::check_row;
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::delete_range;
use crate::disk::row_group::{RowGroup, TimesRow};
use crate::disk::rows::{
    CF_CHUNKS, CF_SERIES, CF_SHARD_META, KIND_ACTIVITY, KIND_EXEMPLARS, KIND_INDEX, KIND_LABELS, KIND_STATE,
    KIND_TIMES, RowGroupKind, successor, synced, trailing_span,
};
use crate::disk::series_rows::{decode_labels_row, decode_states};
use crate::disk::sst::SstFile;
use crate::disk::staged::Digest;
use crate::error::StorageError;
use crate::exemplar_rows;
use crate::index::activity;
use crate::shard::{Gate, LogPosition, Shard, open};
use crate::snapshot::staging::Staging;
use crate::snapshot::{
    FAMILY_CHUNKS, FAMILY_SERIES, KIND_END, KIND_META, KIND_ROWS, KIND_SKIPPED, VERSION, VERSION_RESUMABLE,
};

/// The largest frame accepted, in bytes.
const FRAME_BYTES_MAX: usize = 64 << 20;
/// The size of a frame's length, kind and checksum together.
const FRAME_OVERHEAD: usize = 9;

/// Receives a snapshot. The shard doesn't change unless [`Self::finish`] is called.
pub struct SnapshotInstall {
    shard: Arc<Shard>,
    /// Bytes of a frame that is not complete yet.
    buffer: Vec<u8>,
    incoming: Option<Incoming>,
    rows: u64,
    ended: bool,
    finished: bool,
}

/// The state of an install, which is created from the snapshot's first frame.
struct Incoming {
    /// The sender's meta row, with the receiver's epoch and block numbers.
    meta: ShardMeta,
    source: ShardMeta,
    /// Maps the sender's block numbers to ours.
    numbers: HashMap<u64, u64>,
    series: SstFile,
    /// The index block whose rows came last.
    index_block: Option<u64>,
    chunks: SstFile,
    /// The staged blocks, or `None` for a snapshot of version 1.
    staging: Option<Staging>,
}

impl Shard {
    /// Begins to receive a snapshot. Applying, reading and flushing continue meanwhile.
    pub fn begin_install(self: &Arc<Self>) -> Result<SnapshotInstall, StorageError> {
        self.check_poison()?;
        Ok(SnapshotInstall {
            shard: self.clone(),
            buffer: Vec::new(),
            incoming: None,
            rows: 0,
            ended: false,
            finished: false,
        })
    }

    /// Returns how many bytes of the incoming snapshot the shard has, including skipped bytes. Returns 0 if no snapshot
    /// is being received.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Relaxed)
    }

    /// Waits until no flush or install is under way. Then sets the gate to `Installing`, which keeps other flushes and
    /// installs from beginning.
    fn close_gate(&self) {
        let mut gate = self.gate.lock();
        while *gate != Gate::Idle {
            self.gate_changed.wait(&mut gate);
        }
        *gate = Gate::Installing;
    }
}

impl SnapshotInstall {
    /// Takes the next bytes of the snapshot, which may be split at any offset.
    pub fn write(&mut self, chunk: &[u8]) -> Result<(), StorageError> {
        self.buffer.extend_from_slice(chunk);
        let buffer = std::mem::take(&mut self.buffer);
        let mut rest = &buffer[..];
        while let Some((length, after)) = rest.split_first_chunk::<4>() {
            let length = u32::from_le_bytes(*length) as usize;
            if length > FRAME_BYTES_MAX {
                return Err(self.damaged("a frame is too long"));
            }
            let Some(frame) = after.get(..length + FRAME_OVERHEAD - 4) else {
                break;
            };
            self.frame(frame)?;
            rest = &after[frame.len()..];
        }
        self.buffer = rest.to_vec();
        Ok(())
    }

    fn frame(&mut self, frame: &[u8]) -> Result<(), StorageError> {
        let Some((body, crc)) = frame.split_last_chunk::<4>() else {
            return Err(self.damaged("a frame is too short"));
        };
        if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
            return Err(self.damaged("a frame's checksum does not match"));
        }
        if self.ended {
            return Err(self.damaged("frames follow the last"));
        }
        match body.split_first() {
            Some((&KIND_META, payload)) => self.meta_frame(payload),
            Some((&KIND_ROWS, payload)) => self.rows_frame(payload),
            Some((&KIND_SKIPPED, payload)) => self.skipped_frame(payload),
            Some((&KIND_END, payload)) => {
                if Reader::new(payload).varint() != Some(self.rows) {
                    return Err(self.damaged("rows are missing"));
                }
                self.ended = true;
                self.incoming.as_mut().map_or(Ok(()), Incoming::ingest_rest)
            }
            _ => Err(self.damaged("a frame has an unknown kind")),
        }
    }

    fn meta_frame(&mut self, payload: &[u8]) -> Result<(), StorageError> {
        let parsed = parse_meta_frame(payload).filter(|_| self.incoming.is_none());
        let Some((row, offsets)) = parsed else {
            return Err(self.damaged("its version is unknown, or it begins twice"));
        };
        let source = ShardMeta::decode(row).map_err(|detail| self.damaged(detail))?;
        let shard = &self.shard;
        let count = source.blocks.len();
        if offsets.as_ref().is_some_and(|offsets| offsets.len() != count) {
            return Err(self.damaged("it doesn't number each of its blocks"));
        }
        let staging = offsets
            .as_ref()
            .map(|offsets| Staging::begin(shard, &source, offsets));
        let staging = staging.transpose()?;
        let (epoch, fresh) = {
            let mut state = shard.state.write();
            let numbers = (state.next_epoch, state.next_block);
            state.next_epoch += 1;
            state.next_block += count as u64 + 1;
            numbers
        };
        let first = staging.as_ref().map_or(fresh, Staging::first);
        let offsets = offsets.unwrap_or_else(|| (0..count as u64).collect());
        let mut meta = source.clone();
        meta.epoch = epoch;
        let mut numbers = HashMap::new();
        for (offset, block) in offsets.into_iter().zip(&mut meta.blocks) {
            numbers.insert(block.number, first + offset);
            block.number = first + offset;
        }
        meta.state_block = fresh + count as u64;
        meta.tombstones
            .renumber(&source.blocks, &meta.blocks, meta.state_block);
        let series = SstFile::new(
            shard.destination(),
            CF_SERIES,
            &format!("{}-received", meta.state_block),
        );
        let chunks = SstFile::new(
            shard.destination(),
            CF_CHUNKS,
            &format!("{}-received", meta.state_block),
        );
        self.incoming = Some(Incoming {
            meta,
            source,
            numbers,
            series,
            index_block: None,
            chunks,
            staging,
        });
        Ok(())
    }

    fn rows_frame(&mut self, payload: &[u8]) -> Result<(), StorageError> {
        let shard = self.shard.clone();
        let Some(incoming) = &mut self.incoming else {
            return Err(self.damaged("rows come before the meta row"));
        };
        let mut reader = Reader::new(payload);
        let family = reader.u8();
        let damaged = |detail| snapshot_error(&shard, detail);
        while !reader.is_empty() {
            let key = reader.bytes().ok_or_else(|| damaged("a row is truncated"))?;
            let value = reader.bytes().ok_or_else(|| damaged("a row is truncated"))?;
            match family {
                Some(FAMILY_SERIES) => incoming.series_row(&shard, key, value)?,
                Some(FAMILY_CHUNKS) => incoming.chunk_row(&shard, key, value)?,
                _ => return Err(damaged("a frame has an unknown family")),
            }
            self.rows += 1;
        }
        shard.received_bytes.fetch_add(payload.len() as u64, Relaxed);
        match &mut incoming.staging {
            Some(staging) => staging.save_if_due(&mut incoming.chunks),
            None => Ok(()),
        }
    }

    fn skipped_frame(&mut self, payload: &[u8]) -> Result<(), StorageError> {
        let mut reader = Reader::new(payload);
        let skipped = reader.varint().zip(Digest::decode(&mut reader));
        if let Some(incoming) = &mut self.incoming
            && let Some(staging) = &mut incoming.staging
            && let Some((block, digest)) = skipped.filter(|_| reader.is_empty())
            && let Some(number) = incoming.numbers.get(&block)
        {
            staging.reuse(*number, digest, &mut incoming.chunks)?;
            self.rows += digest.rows;
            self.shard.received_bytes.fetch_add(digest.bytes, Relaxed);
            return Ok(());
        }
        Err(self.damaged("it skips rows of a block that is not listed"))
    }

    /// Switches to the received state, which is durable on return. The shard is then at `position`, which has to be the
    /// snapshot's, and everything it had before is gone.
    pub fn finish(mut self, position: LogPosition, membership: Option<Bytes>) -> Result<(), StorageError> {
        let shard = self.shard.clone();
        shard.check_poison()?;
        if !self.ended || !self.buffer.is_empty() {
            return Err(self.damaged("it ends too early"));
        }
        let Some(mut incoming) = self.incoming.take() else {
            return Err(self.damaged("it is empty"));
        };
        incoming.meta.membership = membership;
        let ours = cleanup_ranges(&shard, &incoming);
        if incoming.meta.position != position {
            return Err(self.damaged("its position is not the one announced"));
        }
        shard.close_gate();
        let result = switch(&shard, &mut incoming);
        // Delete the received rows only if the switch has certainly failed. If it may be durable, the rows stay, and a
        // restart either uses them or deletes them.
        if result.is_err() && shard.check_poison().is_ok() {
            for range in &ours {
                let _ = delete_range(&shard.db, shard.key.shard, range);
            }
        }
        shard.open_gate();
        self.finished = true;
        result
    }

    fn damaged(&self, detail: &str) -> StorageError {
        snapshot_error(&self.shard, detail)
    }
}

impl Drop for SnapshotInstall {
    /// Deletes the rows that an unfinished transfer ingested but didn't stage. Otherwise they would stay until the
    /// shard is reopened.
    fn drop(&mut self) {
        if self.rows > 0 {
            self.shard.received_bytes.store(0, Relaxed);
        }
        if let Some(incoming) = self.incoming.take().filter(|_| !self.finished) {
            for range in cleanup_ranges(&self.shard, &incoming) {
                let _ = delete_range(&self.shard.db, self.shard.key.shard, &range);
            }
        }
    }
}

impl Incoming {
    fn series_row(&mut self, shard: &Shard, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        let damaged = |detail| snapshot_error(shard, detail);
        let mut reader = Reader::new(key);
        let epoch = reader.array().map(u64::from_be_bytes);
        if epoch != Some(self.source.epoch) {
            return Err(damaged("a row belongs to another epoch"));
        }
        let kind = reader.u8();
        let first = reader.array().map(u64::from_be_bytes);
        if let (Some(KIND_INDEX), Some(index_block)) = (kind, first) {
            check_row(value).map_err(damaged)?;
            return self.index_row(shard, index_block, &key[reader.position()..], value);
        }
        let second = reader.array().map(u64::from_be_bytes);
        let epoch = self.meta.epoch;
        let state_block = self.meta.state_block;
        let key = match (kind, first, second, reader.is_empty()) {
            (Some(KIND_LABELS), Some(id), None, true) if id < self.source.next_id => {
                decode_labels_row(value).map_err(damaged)?;
                shard.key.labels(epoch, id)
            }
            (Some(KIND_ACTIVITY), Some(block), Some(_), true) if block == self.source.state_block => {
                activity::decode(value).map_err(damaged)?;
                let span = trailing_span(key).unwrap_or(i64::MAX);
                shard.key.activity(epoch, state_block, span)
            }
            (Some(KIND_EXEMPLARS), Some(block), Some(row), true) if block == self.source.state_block => {
                exemplar_rows::row_bytes(value).map_err(damaged)?;
                shard.key.exemplar_rows(epoch, state_block, row)
            }
            (Some(KIND_STATE), Some(block), Some(row), true) if block == self.source.state_block => {
                decode_states(value).map_err(damaged)?;
                shard.key.state(epoch, state_block, row)
            }
            _ => return Err(damaged("a row has a malformed key")),
        };
        if self.index_block.take().is_some() {
            self.series.ingest()?;
        }
        self.series.put(&key, value)
    }

    /// Ingests the last rows. This is done before [`SnapshotInstall::finish`], because an error there stops the Raft
    /// group, while an error here fails only this attempt.
    fn ingest_rest(&mut self) -> Result<(), StorageError> {
        self.series.ingest()?;
        match &mut self.staging {
            _ if mutant!("snapshot_not_atomic") => Ok(()),
            Some(staging) => staging.save(&mut self.chunks),
            None => self.chunks.ingest(),
        }
    }

    /// Writes a row of an index block. As in a flush, each index block gets a file of its own, so that it can be
    /// deleted whole.
    fn index_row(
        &mut self,
        shard: &Shard,
        index_block: u64,
        tail: &[u8],
        value: &[u8],
    ) -> Result<(), StorageError> {
        let key = [&shard.key.index_block(self.meta.epoch, index_block), tail].concat();
        if self.index_block.replace(index_block) != Some(index_block) {
            self.series.ingest()?;
        }
        self.series.put(&key, value)
    }

    fn chunk_row(&mut self, shard: &Shard, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        let damaged = |detail| snapshot_error(shard, detail);
        let (block, tail) = key
            .split_first_chunk::<8>()
            .ok_or_else(|| damaged("a row of samples has a malformed key"))?;
        let number = self
            .numbers
            .get(&u64::from_be_bytes(*block))
            .ok_or_else(|| damaged("a row of samples belongs to a block that is not listed"))?;
        let read = match (tail.first(), tail.len()) {
            (Some(kind), 21) if RowGroupKind::of(*kind).is_some() => {
                RowGroup::parse(value.to_vec()).map(|_| ())
            }
            (Some(&KIND_TIMES), 9) => TimesRow::parse(value.to_vec()).map(|_| ()),
            _ => Err("a row of samples has a malformed key"),
        };
        read.map_err(damaged)?;
        if let Some(staging) = &mut self.staging {
            staging.note_row(*number, (tail, value), &mut self.chunks)?;
        }
        let mut key = shard.key.block(*number);
        key.extend_from_slice(tail);
        self.chunks.put(&key, value)
    }
}

/// Parses the first frame into the meta row and, from version 2 on, the offsets of the block numbers.
fn parse_meta_frame(payload: &[u8]) -> Option<(&[u8], Option<Vec<u64>>)> {
    match payload.split_first()? {
        (&VERSION, row) => Some((row, None)),
        (&VERSION_RESUMABLE, rest) => {
            let mut reader = Reader::new(rest);
            let row = reader.bytes()?;
            let mut offsets = Vec::new();
            while !reader.is_empty() {
                offsets.push(reader.varint()?);
            }
            Some((row, Some(offsets)))
        }
        _ => None,
    }
}

/// Makes the meta row durable and replaces the state in memory.
fn switch(shard: &Shard, incoming: &mut Incoming) -> Result<(), StorageError> {
    let number = shard.key.shard;
    crash_point!("install_before_switch");
    let mut meta = incoming.meta.clone();
    // Load the new state before the switch, which proves that its rows are complete.
    meta.next_block = shard.state.read().next_block;
    let mut new = open::load(&shard.db, shard.key, meta.clone())?;
    {
        let applied = shard.state.read().applied;
        if applied.is_some_and(|applied| applied.index > meta.position.index) {
            return Err(StorageError::misuse(
                number,
                "the snapshot is older than what is applied",
            ));
        }
    }
    let handle = cf(&shard.db, number, CF_SHARD_META)?;
    let mut batch = WriteBatch::default();
    batch.put_cf(&handle, shard.key.prefix(), meta.encode());
    if incoming.staging.is_some() {
        // Delete the staging row in the same write. If it stayed, its blocks would later be deleted although they are
        // live.
        batch.delete_cf(&handle, shard.key.staging());
    }
    let written = shard
        .db
        .write_opt(batch, &synced())
        .map_err(StorageError::rocks(number, "writing the meta row of a snapshot"));
    // Poison the shard if the write has failed, because it is unknown which state a restart would find.
    shard.or_poison(written)?;
    crash_point!("install_after_switch");
    if mutant!("snapshot_not_atomic") {
        incoming.chunks.ingest()?;
    }
    let (old, flushed) = {
        let mut state = shard.state.write();
        new.next_epoch = new.next_epoch.max(state.next_epoch);
        new.next_block = new.next_block.max(state.next_block);
        let flushed = new.flushed.clone();
        (std::mem::replace(&mut *state, new).flushed, flushed)
    };
    shard.or_poison(shard.retire(old, &flushed))
}

/// Returns the ranges of rows that this install may have written, and that no later install can reuse.
fn cleanup_ranges(shard: &Shard, incoming: &Incoming) -> Vec<RowRange> {
    let epoch = shard.key.block(incoming.meta.epoch);
    let blocks = incoming.meta.blocks.iter();
    let mut ranges: Vec<RowRange> = blocks
        .filter(|_| incoming.staging.is_none())
        .map(|g| chunk_range(shard.key, g.number))
        .collect();
    ranges.push(RowRange {
        cf: CF_SERIES,
        to: successor(epoch.clone()),
        from: epoch,
    });
    ranges
}

fn snapshot_error(shard: &Shard, detail: &str) -> StorageError {
    StorageError::snapshot(shard.key.shard, detail)
}
