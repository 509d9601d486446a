//! Prepares days for the archive, from the durable state.
//!
//! A day is always compacted first, together with its archived item if it has one. If the day is a single block without
//! hidden samples, the compaction produces the same rows, so the object store already has their objects from a backup.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use quorate_archive::{Archivable, ArchiveUsage, Digest, Draft, ItemRef, ItemWriter, Prepared};
use quorate_series::varint::Reader;

use super::hidden::Watermarks;
use super::plan::bucket_of;
use super::{Begun, digest, merge};
use crate::disk::archived::{Archived, block_of, spanning, window_of};
use crate::disk::block::{Block, Level};
use crate::disk::flushed::chunk_range;
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::scan_while;
use crate::disk::row_group::{ArchivedRows, BlockWriter, name_of_day};
use crate::disk::rows::BLOCK_PREFIX_BYTES;
use crate::entry::{
    ArchivedDay, Listing, encode_discarding_entry, encode_listing_entry, encode_opening_entry,
};
use crate::error::StorageError;
use crate::shard::Shard;

/// Days are archived in the order of their *cursors*. A cursor is the day's number, plus this offset if the day has no
/// local blocks to archive and only its archived item needs a rewrite. Those days come last, because a deletion may
/// require rewriting years of days, and the local disk must not stay full meanwhile.
const REWRITES_LAST: i64 = 1 << 48;
/// The placeholder for the item in a `Draft`. The draft is made before the item has a name.
const UNNAMED: ItemRef = ItemRef {
    group: 0,
    name: [0; 16],
    directory_bytes: 0,
    bytes: 0,
};

struct Archiver(Arc<Shard>);

impl Shard {
    /// Returns the interface through which backups move the shard's old days to the archive.
    pub fn archivable(self: &Arc<Self>) -> Arc<dyn Archivable> {
        Arc::new(Archiver(self.clone()))
    }

    /// Returns the end of the last archived day, or `None` without archived days. Reads of later times never wait for
    /// the object store.
    pub fn archived_until_ms(&self) -> Option<i64> {
        self.state.read().archived.until_ms()
    }

    /// Returns the approximate memory of the tombstones for archived days, in bytes. They stay until a backup has
    /// rewritten those days.
    pub fn archived_tombstone_bytes(&self) -> u64 {
        self.state.read().archived.tombstones.bytes()
    }

    /// Like `begin_compaction`, but with only the tombstones of the durable state.
    fn begin_archiving(&self) -> Option<Begun> {
        let mut begun = self.begin_compaction()?;
        begun.meta.tombstones = begun.flushed.meta.as_ref()?.tombstones.clone();
        Some(begun)
    }
}

/// Returns the days that have local blocks and have ended by `before_ms`. A day that has begun to expire is left out,
/// because it is not worth the upload.
fn local_days<'a>(
    meta: &'a ShardMeta,
    blocks: &'a [Block],
    before_ms: Option<i64>,
) -> impl Iterator<Item = i64> + 'a {
    blocks.iter().map(bucket_of).filter(move |day| {
        let (start_ms, end_ms) = window_of(*day);
        Some(end_ms) < before_ms && start_ms >= meta.clock.visible_ms()
    })
}

/// Returns the cursors (see `REWRITES_LAST`) of the closed days that have local blocks to archive, or an archived item
/// with deleted or expired samples.
fn due(meta: &ShardMeta, before_ms: Option<i64>) -> BTreeSet<i64> {
    let archived = &meta.archived;
    let watermarks = Watermarks::of(meta);
    let is_closed = |day: &i64| window_of(*day).1 < archived.closed_ms;
    let mut due = BTreeSet::from_iter(local_days(meta, &meta.blocks, before_ms).filter(is_closed));
    let blocks = Vec::from_iter(archived.days.values().map(block_of));
    for ((day, listed), has_deleted) in archived.days.iter().zip(archived.tombstones.affect(&blocks)) {
        let passed = watermarks.passed(&block_of(listed));
        let has_expired = passed.is_some_and(|tenants| tenants != listed.expired_tenants);
        if (has_deleted || has_expired) && is_closed(day) && !due.contains(day) {
            due.insert(day + REWRITES_LAST);
        }
    }
    due
}

fn blocks_of(meta: &ShardMeta, day: i64) -> Vec<Block> {
    meta.blocks
        .iter()
        .filter(|block| bucket_of(block) == day)
        .copied()
        .collect()
}

fn listing_of(draft: &Draft) -> io::Result<Listing> {
    let listing = Listing::decode(&mut Reader::new(&draft.description));
    listing.ok_or_else(|| io::Error::other("the description of an archived day is malformed"))
}

impl Archiver {
    /// Passes the rows of a day to `writer`, and returns the day's listing. Returns `None` if the writer has stopped.
    fn write_day(
        &self,
        begun: &Begun,
        day: i64,
        writer: &mut dyn ItemWriter,
    ) -> Result<Option<Listing>, StorageError> {
        let shard = &self.0;
        let meta = &begun.meta;
        let blocks = blocks_of(meta, day);
        let old = meta.archived.days.get(&day);
        let rows = ArchivedRows::open(&shard.archive, shard.key.shard, old.copied().as_slice())?;
        // `merged` is kept only as a guard: dropping it deletes the temporary block that the merge writes.
        let merged = shard.replacement(begun, blocks);
        let mut inputs = begun.inputs(shard, &merged.inputs);
        inputs.archived = rows.first();
        let mut pace = |_| {
            if writer.is_stopped() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let block_writer = BlockWriter::new(shard.destination(), begun.number, Level::Bucket);
        let Some(written) = merge::merge(&inputs, block_writer, &mut pace)? else {
            return Ok(None);
        };
        let mut listing = Listing {
            day,
            as_of: meta.position.index,
            replaces: old.map(|old| old.item),
            content: None,
        };
        if let Some(mut written) = written {
            written.ingest()?;
            let range = chunk_range(shard.key, begun.number);
            scan_while(&shard.db, shard.key.shard, &range, |key, value| {
                Ok(writer.push((&key[BLOCK_PREFIX_BYTES..], value)))
            })?;
            let block = written.block;
            listing.content = Some(ArchivedDay {
                item: UNNAMED,
                min_ms: block.min_ms,
                max_ms: block.max_ms,
                samples: block.samples,
                histogram_row_groups: block.histogram_row_groups,
                as_of: listing.as_of,
                expired_tenants: Watermarks::of(meta).passed(&block).unwrap_or(0),
            });
        }
        Ok((!writer.is_stopped()).then_some(listing))
    }

    /// Returns a copy of `begun` that also knows the ended series that may have samples in `day`.
    fn for_day(&self, begun: &Begun, day: i64) -> Result<Begun, StorageError> {
        begun.with_ended(&self.0, &[spanning(0, window_of(day))])
    }

    fn digest_day(
        &self,
        begun: &Begun,
        day: i64,
        stop: &dyn Fn() -> bool,
    ) -> Result<Option<Digest>, StorageError> {
        let blocks = blocks_of(&begun.meta, day);
        let digest = digest::of_day(&begun.inputs(&self.0, &blocks), day, &begun.retired, stop);
        digest.inspect_err(|error| self.0.damage.note(error))
    }

    fn draft(
        &self,
        before_ms: Option<i64>,
        after: Option<i64>,
        writer: &mut dyn ItemWriter,
    ) -> Result<Option<Draft>, StorageError> {
        self.0.check_poison()?;
        let Some(begun) = self.0.begin_archiving() else {
            return Ok(None);
        };
        let Some(cursor) = due(&begun.meta, before_ms)
            .into_iter()
            .find(|cursor| Some(*cursor) > after)
        else {
            return Ok(None);
        };
        let day = if cursor > REWRITES_LAST / 2 {
            cursor - REWRITES_LAST
        } else {
            cursor
        };
        let begun = self.for_day(&begun, day)?;
        let Some(digest) = self.digest_day(&begun, day, &|| writer.is_stopped())? else {
            return Ok(None);
        };
        let Some(listing) = self.write_day(&begun, day, writer)? else {
            return Ok(None);
        };
        let mut description = Vec::new();
        listing.encode(&mut description);
        Ok(Some(Draft {
            cursor,
            as_of: listing.as_of,
            name: name_of_day(window_of(day).0),
            description,
            digest: (!blocks_of(&begun.meta, day).is_empty()).then_some(digest),
        }))
    }

    fn archived(&self) -> Arc<Archived> {
        self.0.state.read().archived.clone()
    }
}

impl Archivable for Archiver {
    fn opening_entry(&self, now_ms: i64, before_ms: Option<i64>) -> Option<Bytes> {
        let archived = self.archived();
        let has_work = !archived.days.is_empty() || archived.tombstones.len() > 0;
        (before_ms.is_some() || has_work).then(|| encode_opening_entry(now_ms, before_ms.unwrap_or(i64::MIN)))
    }

    fn durable_index(&self) -> u64 {
        self.0.durable().position.map_or(0, |position| position.index)
    }

    fn prepare(
        &self,
        before_ms: Option<i64>,
        after: Option<i64>,
        writer: &mut dyn ItemWriter,
    ) -> io::Result<Option<Draft>> {
        self.draft(before_ms, after, writer).map_err(io::Error::other)
    }

    fn digest(&self, draft: &Draft, stop: &dyn Fn() -> bool) -> io::Result<Digest> {
        let day = listing_of(draft)?.day;
        let begun = self
            .0
            .begin_archiving()
            .ok_or_else(|| io::Error::other("nothing is flushed yet"))?;
        let digest = self
            .for_day(&begun, day)
            .and_then(|begun| self.digest_day(&begun, day, stop));
        digest
            .map_err(io::Error::other)?
            .ok_or_else(|| io::ErrorKind::Interrupted.into())
    }

    fn listing_entry(&self, now_ms: i64, items: &[Prepared]) -> io::Result<Bytes> {
        let named = |prepared: &Prepared| {
            let listing = listing_of(&prepared.draft)?;
            if listing.content.is_some() != prepared.item.is_some() {
                return Err(io::Error::other(
                    "an archived day and its item don't fit together",
                ));
            }
            let content = listing.content.zip(prepared.item);
            Ok(Listing {
                content: content.map(|(day, item)| ArchivedDay { item, ..day }),
                ..listing
            })
        };
        let listings: Vec<Listing> = items.iter().map(named).collect::<io::Result<_>>()?;
        Ok(encode_listing_entry(now_ms, &listings))
    }

    fn discarding_entry(&self, now_ms: i64, items: &[ItemRef], forgets_newest: bool) -> Bytes {
        encode_discarding_entry(now_ms, items, forgets_newest)
    }

    fn items(&self) -> Vec<(ItemRef, String)> {
        let archived = self.archived();
        archived
            .days
            .values()
            .map(|day| (day.item, name_of_day(day.min_ms)))
            .collect()
    }

    fn usage(&self, before_ms: Option<i64>) -> ArchiveUsage {
        let (flushed, tombstones, archived) = {
            let state = self.0.state.read();
            (
                state.flushed.clone(),
                state.tombstones.clone(),
                state.archived.clone(),
            )
        };
        // Leave out the blocks of days that are already listed as archived, because the next flush drops them.
        let mut blocks = flushed.blocks().to_vec();
        tombstones.drop_hidden(&mut blocks);
        // Backfill is already old when it arrives, so it doesn't count as overdue until a backup has had a chance to
        // move it.
        let is_late = |day: &i64| !archived.backfilled.contains_key(day);
        let days = flushed
            .meta
            .iter()
            .flat_map(|meta| local_days(meta, &blocks, before_ms));
        let oldest = days.filter(is_late).min().zip(before_ms);
        ArchiveUsage {
            local_bytes: blocks.iter().map(|block| block.bytes).sum(),
            archived_bytes: archived.days.values().map(|day| day.item.bytes).sum(),
            items: archived.days.len() as u64,
            overdue_ms: oldest.map_or(0, |(day, before_ms)| before_ms.abs_diff(window_of(day).1)),
            pending_deletions: archived.tombstones_of_days().len() as u64,
        }
    }

    fn archived_until_ms(&self) -> Option<i64> {
        self.0.archived_until_ms()
    }
}
