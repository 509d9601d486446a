//! The interface between a backup and a store of records.
//!
//! The archive holds the records of a prefix of the Raft log, in blocks that are called *items*. A backup first
//! prepares a *draft* of each change to the items, and a Raft entry then *lists* the drafts, which makes them take
//! effect.
//!
//! Replicas flush and compact differently, so an item stands for a range of entries and not for a local block. Once the
//! item is listed, every replica drops its own records of those entries.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use quorate_archive::{Archivable, ArchiveUsage, Digest, Draft, ItemRef, ItemWriter, Prepared, pieces};
use quorate_series::varint::put_u64;

use crate::archive_entry::{Change, Description, Work, put_references};
use crate::archived::name_of_arrivals;
use crate::drafts::{Drafter, due_blocks};
use crate::entry::{DISCARD, LIST, OPEN, entry_of};
use crate::error::{Result, StoreError};
use crate::manifest::Manifest;
use crate::page::whole;
use crate::snapshot::file_chunk;
use crate::store::Store;

/// When the Raft entry that lists drafts has reached this size, no further draft is added to it. The next backup
/// prepares the remaining drafts again.
const MAX_LISTING_BYTES: usize = 1 << 20;

fn unreadable(draft: &Draft) -> io::Error {
    let what = format!(
        "the description of the archived block {} is malformed",
        draft.name
    );
    io::Error::new(io::ErrorKind::InvalidData, what)
}

impl Store {
    fn durable_manifest(&self) -> Arc<Manifest> {
        self.state.lock().manifest.clone()
    }

    fn write_draft(
        &self,
        before_ms: Option<i64>,
        from: u64,
        writer: &mut dyn ItemWriter,
    ) -> Result<Option<Draft>> {
        let manifest = self.durable_manifest();
        let writer = RefCell::new(writer);
        // Prepare nothing unless an `ArchiveCommand::Open` entry has announced the backup, because the state machine
        // would ignore the draft.
        if manifest.masks.archived.opening.is_none() {
            return Ok(None);
        }
        let drafter = Drafter {
            store: self,
            manifest: &manifest,
            stop: &|| writer.borrow().is_stopped(),
        };
        let Some(drafted) = drafter.next(from, before_ms)? else {
            return Ok(None);
        };
        let (description, digest) = drafter.describe(drafted.work, drafted.block.as_ref())?;
        if let Some(block) = &drafted.block {
            let mut chunks = block
                .open_file(&self.access())?
                .chunks_with(block.chunking().small_from);
            while !chunks.is_done() {
                let chunk = file_chunk(self.signal(), &mut chunks)?;
                if pieces(&chunk).any(|row| writer.borrow_mut().push(row).is_break()) {
                    return Err(StoreError::Stopped);
                }
            }
        }
        Ok(Some(Draft {
            cursor: drafted.next_index.cast_signed(),
            as_of: manifest.progress.next_index().saturating_sub(1),
            name: drafted.name,
            description: description.encode(),
            digest,
        }))
    }
}

impl Archivable for Store {
    fn opening_entry(&self, now_ms: i64, before_ms: Option<i64>) -> Option<Bytes> {
        let view = self.view().without_archive();
        let has_old_records = before_ms.is_some_and(|before_ms| {
            let mut extents = view.extents();
            extents.any(|(tenant, extent)| {
                extent.arrival_ms.min < before_ms && !view.masks.hides_all(tenant, extent, 0)
            })
        });
        if has_old_records || self.has_items_due(&view.masks) {
            return Some(entry_of(self.signal(), now_ms, OPEN, &[]));
        }
        // There is nothing to archive. If the last backup is still open, return an empty list, which marks it as
        // finished. Otherwise the deletions since the start of that backup would stay pending, in case they affect its
        // drafts.
        let opening = view.masks.archived.opening;
        opening.map(|_| entry_of(self.signal(), now_ms, LIST, &[0]))
    }

    fn durable_index(&self) -> u64 {
        self.durable().0.map_or(0, |position| position.index)
    }

    fn prepare(
        &self,
        before_ms: Option<i64>,
        after: Option<i64>,
        writer: &mut dyn ItemWriter,
    ) -> io::Result<Option<Draft>> {
        match self.write_draft(before_ms, after.map_or(0, i64::cast_unsigned), writer) {
            Err(StoreError::Stopped) => Ok(None),
            drafted => drafted.map_err(io::Error::other),
        }
    }

    fn digest(&self, draft: &Draft, stop: &dyn Fn() -> bool) -> io::Result<Digest> {
        let description = whole(&draft.description, Description::read).ok_or_else(|| unreadable(draft))?;
        let Work::Add(entries) = &description.work else {
            return Ok(Digest::default());
        };
        let drafter = Drafter {
            store: self,
            manifest: &self.durable_manifest(),
            stop,
        };
        drafter.digest(entries, &description).map_err(io::Error::other)
    }

    fn listing_entry(&self, now_ms: i64, items: &[Prepared]) -> io::Result<Bytes> {
        let mut changes = Vec::new();
        let mut count = 0;
        for Prepared { draft, item } in items {
            let start = changes.len();
            Change::put(&mut changes, draft.as_of, &draft.description, *item);
            whole(&changes[start..], Change::read).ok_or_else(|| unreadable(draft))?;
            count += 1;
            if changes.len() >= MAX_LISTING_BYTES {
                break;
            }
        }
        let mut fields = Vec::new();
        put_u64(&mut fields, count);
        fields.extend(changes);
        Ok(entry_of(self.signal(), now_ms, LIST, &fields))
    }

    fn discarding_entry(&self, now_ms: i64, items: &[ItemRef], _forgets_newest: bool) -> Bytes {
        let mut fields = Vec::new();
        put_references(&mut fields, items);
        entry_of(self.signal(), now_ms, DISCARD, &fields)
    }

    fn items(&self) -> Vec<(ItemRef, String)> {
        let archived = self.state.lock().masks.archived.clone();
        Vec::from_iter(archived.items.iter().map(|item| {
            let times = item.block.extent.arrival_ms;
            (item.reference, name_of_arrivals(times.min, times.max))
        }))
    }

    fn usage(&self, before_ms: Option<i64>) -> ArchiveUsage {
        let view = self.view();
        let masks = &*view.masks;
        let archived = &*view.masks.archived;
        let overdue_ms = before_ms.and_then(|before_ms| {
            let due = due_blocks(&view.manifest, masks, archived.first_local, before_ms);
            let oldest_ms = due
                .iter()
                .map(|listed| listed.block.extent.arrival_ms.max)
                .min()?;
            Some(before_ms.abs_diff(oldest_ms))
        });
        let pending = masks
            .deletions
            .iter()
            .filter(|deletion| masks.archive_awaits(deletion));
        ArchiveUsage {
            local_bytes: view.manifest.disk_bytes(),
            archived_bytes: archived
                .references()
                .map(|item| item.bytes)
                .fold(0, u64::saturating_add),
            items: archived.items.len() as u64,
            overdue_ms: overdue_ms.unwrap_or(0),
            pending_deletions: pending.count() as u64,
        }
    }

    fn archived_until_ms(&self) -> Option<i64> {
        let archived = self.state.lock().masks.archived.clone();
        let extents = archived.items.iter().map(|item| item.block.extent);
        let last_ns = extents
            .map(|extent| extent.start_ns.max.saturating_add(extent.duration_ns.max))
            .max()?;
        Some((last_ns / 1_000_000).cast_signed() + 1)
    }
}
