//! The durable state of a replica.

use std::collections::HashSet;
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::archived::Archived;
use crate::block::Block;
use crate::entry::{self, Checkpoint, Position, put_checkpoint, put_deletion};
use crate::error::{Result, StoreError};
use crate::files::{FileId, Pinned};
use crate::fingerprints::{Segment, Validity};
use crate::masks::{Deletion, Masks};
use crate::page::{list, option, put_option, put_range, range, seal, whole};
use crate::signal::Signal;

const MANIFEST: &[u8; 4] = b"QRMF";

/// How far the log is applied, and the small pieces of state that its entries have set.
#[derive(Clone, Default)]
pub(crate) struct Progress {
    pub(crate) position: Option<Position>,
    pub(crate) membership: Option<Bytes>,
    pub(crate) now_ms: i64,
    pub(crate) checkpoint: Checkpoint,
}

impl Progress {
    /// Returns the index of the first entry that is not applied.
    pub(crate) fn next_index(&self) -> u64 {
        self.position
            .map_or(0, |position| position.index.saturating_add(1))
    }
}

/// A block in the manifest.
#[derive(Clone)]
pub(crate) struct Listed {
    pub(crate) block: Arc<Block>,
    /// The block no longer contains any record that was deleted by an entry before this log index.
    pub(crate) purged_before: u64,
}

impl Listed {
    pub(crate) fn awaits(&self, deletion: &Deletion) -> bool {
        deletion.may_hide_in(&self.block, self.purged_before)
    }

    /// Whether all records of the block have expired, or are now read from the archive.
    pub(crate) fn is_expired(&self, masks: &Masks) -> bool {
        masks.hides_block(&self.block, masks.first_local())
    }
}

#[derive(Clone, Default)]
pub(crate) struct Manifest {
    pub(crate) progress: Progress,
    pub(crate) masks: Arc<Masks>,
    /// The blocks, in the order of their entries.
    pub(crate) blocks: Vec<Listed>,
    pub(crate) validity: Validity,
    pub(crate) segments: Vec<Segment>,
}

impl Manifest {
    pub(crate) fn files(&self) -> impl Iterator<Item = &Arc<Pinned>> {
        let blocks = self.blocks.iter().filter_map(|listed| listed.block.local_file());
        blocks.chain(self.segments.iter().map(|segment| &segment.file))
    }

    pub(crate) fn hashes(&self) -> HashSet<u128> {
        self.files().map(|file| file.id.hash).collect()
    }

    pub(crate) fn disk_bytes(&self) -> u64 {
        self.files().map(|file| file.id.bytes).sum()
    }

    /// Whether a deletion may hide records in the blocks, or records of entries that are not flushed yet.
    pub(crate) fn awaits(&self, deletion: &Deletion) -> bool {
        deletion.index >= self.progress.next_index()
            || self.blocks.iter().any(|listed| listed.awaits(deletion))
    }

    /// Returns the deletions and watermarks of `all` that are still needed: those that may hide records in the blocks,
    /// in the archive or in entries that are not flushed yet. The deletions from entry `kept_from` on are always kept.
    pub(crate) fn still_needed(&self, all: &Masks, kept_from: u64) -> Arc<Masks> {
        let mut masks = all.clone();
        let next_index = self.progress.next_index();
        masks.deletions.retain(|deletion| {
            deletion.index >= kept_from || self.awaits(deletion) || all.archive_awaits(deletion)
        });
        masks.first_index_of.retain(|tenant, first_index| {
            let holdings = self
                .blocks
                .iter()
                .map(|listed| listed.block.summary.tenants.get(&**tenant));
            let oldest = holdings.flatten().next();
            let oldest = oldest.filter(|_| !quorate_fault::mutant!("span_watermark_dropped_early"));
            *first_index > next_index
                || oldest.is_some_and(|holding| holding.extent.index.min < *first_index)
                || all.archive_needs_watermark(tenant, *first_index)
        });
        Arc::new(masks)
    }

    pub(crate) fn encode(&self, signal: &Signal) -> Vec<u8> {
        let mut bytes = signal.header(MANIFEST);
        let progress = &self.progress;
        let out = &mut bytes;
        put_option(out, progress.position, |out, position| {
            put_u64(out, position.term);
            put_u64(out, position.index);
        });
        put_option(out, progress.membership.as_deref(), put_bytes);
        put_i64(out, progress.now_ms);
        let mut checkpoint = progress.checkpoint;
        checkpoint
            .extension
            .take_if(|_| quorate_fault::mutant!("span_checkpoint_extension_lost"));
        put_checkpoint(out, &checkpoint);
        put_masks(out, &self.masks);
        put_range(out, &self.validity.numbers);
        put_u64(out, self.validity.cleared_before.len() as u64);
        for (tenant_hash, before) in &self.validity.cleared_before {
            put_u64(out, *tenant_hash);
            put_u64(out, *before);
        }
        put_u64(out, self.blocks.len() as u64);
        for listed in &self.blocks {
            listed.block.id().put(out);
            put_u64(out, listed.purged_before);
        }
        put_u64(out, self.segments.len() as u64);
        for segment in &self.segments {
            segment.file.id.put(out);
            put_range(out, &segment.numbers);
        }
        // The state of the archive is appended only if the archive is used, so that the manifest otherwise keeps the
        // layout of format level 6.
        if self.masks.archived.is_used() {
            self.masks.archived.put(out);
        }
        seal(bytes)
    }
}

/// A decoded manifest whose files have not been opened yet.
pub(crate) struct Decoded {
    pub(crate) progress: Progress,
    masks: Masks,
    validity: Validity,
    blocks: Vec<(FileId, u64)>,
    segments: Vec<(FileId, Range<u64>)>,
}

impl Decoded {
    pub(crate) fn new(signal: &Signal, bytes: &[u8], location: impl Display) -> Result<Decoded> {
        let decoded = whole(signal.content(MANIFEST, bytes, &location)?, |reader| {
            let mut decoded = Decoded {
                progress: Progress {
                    position: option(reader, |reader| {
                        let term = reader.varint()?;
                        let index = reader.varint()?;
                        Some(Position { term, index })
                    })?,
                    membership: option(reader, Reader::bytes)?.map(Bytes::copy_from_slice),
                    now_ms: reader.varint_i64()?,
                    checkpoint: entry::checkpoint(reader)?,
                },
                masks: masks(signal, reader)?,
                validity: Validity {
                    numbers: range(reader)?,
                    cleared_before: list(reader, |reader| Some((reader.varint()?, reader.varint()?)))?,
                },
                blocks: list(reader, |reader| Some((FileId::read(reader)?, reader.varint()?)))?,
                segments: list(reader, |reader| Some((FileId::read(reader)?, range(reader)?)))?,
            };
            if !reader.is_empty() {
                decoded.masks.archived = Arc::new(Archived::read(reader)?);
            }
            Some(decoded)
        });
        decoded.ok_or_else(|| StoreError::damaged(location, "it is malformed"))
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = FileId> {
        self.blocks
            .iter()
            .map(|(id, _)| *id)
            .chain(self.segments.iter().map(|(id, _)| *id))
    }

    /// Builds the manifest, by pinning its files and reading the summaries of its blocks.
    pub(crate) fn load(self, pin: impl Fn(FileId) -> Arc<Pinned>) -> Result<Manifest> {
        let blocks = self
            .blocks
            .into_iter()
            .map(|(id, purged_before)| Block::load(pin(id)).map(|block| Listed { block, purged_before }));
        let segments = self.segments.into_iter().map(|(id, numbers)| Segment {
            file: pin(id),
            numbers,
        });
        Ok(Manifest {
            progress: self.progress,
            masks: Arc::new(self.masks),
            blocks: blocks.collect::<Result<_>>()?,
            validity: self.validity,
            segments: segments.collect(),
        })
    }
}

fn put_masks(out: &mut Vec<u8>, masks: &Masks) {
    put_u64(out, masks.first_index);
    put_u64(out, masks.first_index_of.len() as u64);
    for (tenant, first_index) in &masks.first_index_of {
        put_bytes(out, tenant.as_bytes());
        put_u64(out, *first_index);
    }
    let is_lost = !masks.deletions.is_empty() && quorate_fault::mutant!("span_deletion_not_durable");
    let deletions = if is_lost { &[] } else { &masks.deletions[..] };
    put_u64(out, deletions.len() as u64);
    for deletion in deletions {
        put_u64(out, deletion.index);
        let filter = match &deletion.filter {
            crate::field::Filter::Not(inner) if quorate_fault::mutant!("span_deletion_negation_lost") => {
                inner
            }
            filter => filter,
        };
        put_deletion(out, &deletion.tenant, filter, deletion.window);
    }
}

fn masks(signal: &Signal, reader: &mut Reader<'_>) -> Option<Masks> {
    Some(Masks {
        first_index: reader.varint()?,
        first_index_of: list(reader, |reader| {
            Some((reader.text()?.to_owned(), reader.varint()?))
        })?,
        deletions: list(reader, |reader| {
            let index = reader.varint()?;
            let (tenant, filter, window) = entry::deletion(signal, reader)?;
            let tenant = tenant.to_owned();
            Some(Arc::new(Deletion {
                index,
                tenant,
                filter,
                window,
            }))
        })?,
        archived: Arc::default(),
    })
}
