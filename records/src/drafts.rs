//! Prepares the next *draft*, which is a change that a backup makes to the archive. Drafts for archived blocks
//! (*items*) that need a rewrite come first, followed by drafts for the oldest local blocks.
//!
//! A new item has no hidden records, so it doesn't depend on a deletion or watermark that another replica has
//! forgotten.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_archive::{ArchiveError, Digest, ItemRef};
use quorate_attribute::Text;
use quorate_series::varint::put_u64;
use xxhash_rust::xxh3::xxh3_64;

use crate::archive_entry::{Description, Work};
use crate::archived::{Item, name_of_arrivals};
use crate::block::{Block, Holding, Interval, NO_GAP, Summary};
use crate::compaction::joinable;
use crate::error::{Result, StoreError};
use crate::extent::Services;
use crate::gap::Times;
use crate::index::lookup_of;
use crate::keys::Lookup;
use crate::manifest::{Listed, Manifest};
use crate::masks::Masks;
use crate::page::CHUNK_BYTES;
use crate::rewrite::Rewriter;
use crate::scan::{Scanner, Source, View};
use crate::store::Store;
use crate::text;

/// Small blocks are joined into blocks whose size is at most this factor times
/// [`Options::min_archived_bytes`](crate::Options::min_archived_bytes).
const JOINED_PER_MIN_BYTE: u64 = 8;
/// The maximum number of intervals that an item keeps in memory. For a block that covers a day, retention is thus
/// accurate to an hour.
const MAX_INTERVALS: i128 = 24;
/// The limits of one draft's search for deleted records: the maximum number of items, and the approximate maximum of
/// their total size in bytes.
const MAX_CHECKED: (usize, u64) = (64, 1 << 30);
/// An item is downloaded in steps of this size.
const DOWNLOAD_BYTES: u64 = 16 * CHUNK_BYTES as u64;

/// A draft whose rows are still to be written.
pub(crate) struct Drafted {
    pub(crate) work: Work,
    /// The draft's block, in a local file.
    pub(crate) block: Option<Arc<Block>>,
    /// The index of the first entry after those that the draft covers.
    pub(crate) next_index: u64,
    pub(crate) name: String,
}

fn name_of<'a>(blocks: impl Iterator<Item = &'a Arc<Block>>) -> String {
    let times = blocks.map(|block| block.extent.arrival_ms);
    let (first_ms, last_ms) = times.fold((i64::MAX, i64::MIN), |(first_ms, last_ms), times| {
        (first_ms.min(times.min), last_ms.max(times.max))
    });
    name_of_arrivals(first_ms, last_ms)
}

/// Returns the local blocks that are due for the archive and have visible records from entry `from` on, oldest first.
pub(crate) fn due_blocks<'a>(
    manifest: &'a Manifest,
    masks: &Masks,
    from: u64,
    before_ms: i64,
) -> Vec<&'a Listed> {
    let last_ms = |listed: &Listed| listed.block.extent.arrival_ms.max;
    let live = manifest
        .blocks
        .iter()
        .filter(|listed| !masks.hides_block(&listed.block, from));
    // A wrong clock can give a block a timestamp in the future. Such a block is still older than the blocks after it,
    // so don't stop at it. Otherwise the later blocks would never be archived.
    let old =
        live.take_while(|listed| last_ms(listed) < before_ms || last_ms(listed) > manifest.progress.now_ms);
    let mut due = Vec::from_iter(old);
    while due.pop_if(|listed| last_ms(listed) >= before_ms).is_some() {}
    due
}

/// Returns whether an item has a tenant whose records have all expired, because that tenant has a shorter retention
/// than the others. Returns false if the watermark for all tenants has reached the item, because the item will then
/// soon be removed anyway.
fn has_expired_tenant(masks: &Masks, item: &Item) -> bool {
    let mut tenants = item.block.summary.tenants.iter();
    masks.first_index <= item.block.extent.index.min
        && tenants.any(|(tenant, holding)| masks.hides_all(tenant, &holding.extent, 0))
}

impl Store {
    /// Like [`joinable`], but for the archive, where only small blocks are joined. Larger blocks are left unchanged, so
    /// that they can reuse the objects that a backup has already uploaded.
    fn joinable_in_archive<'a>(&self, blocks: impl Iterator<Item = &'a Block>) -> (usize, usize) {
        let min_bytes = self.options.min_archived_bytes;
        let small = blocks.take_while(|block| block.bytes() < min_bytes);
        joinable(self, small, min_bytes.saturating_mul(JOINED_PER_MIN_BYTE))
    }

    /// Returns how many items from the start of `items` should be rewritten as one item, either to join small items or
    /// to erase an expired tenant. Deletions are not considered.
    fn items_to_rewrite(&self, masks: &Masks, items: &[Item]) -> usize {
        match self.joinable_in_archive(items.iter().map(|item| &*item.block)) {
            // The next item doesn't fit, so no later item can ever be joined with these. Join them now instead of
            // waiting for more.
            (fitting @ 2.., _) if fitting < items.len() => fitting,
            (_, 0) => items
                .first()
                .is_some_and(|item| has_expired_tenant(masks, item))
                .into(),
            (_, worth) => worth,
        }
    }

    /// Whether any listed item has to be rewritten, or checked for deleted records, by a backup.
    pub(crate) fn has_items_due(&self, masks: &Masks) -> bool {
        let items = &masks.archived.items;
        (0..items.len())
            .any(|at| masks.has_deletion_for(&items[at]) || self.items_to_rewrite(masks, &items[at..]) > 0)
    }
}

pub(crate) struct Drafter<'a> {
    pub(crate) store: &'a Store,
    pub(crate) manifest: &'a Arc<Manifest>,
    pub(crate) stop: &'a dyn Fn() -> bool,
}

impl Drafter<'_> {
    fn rewriter(&self) -> Rewriter<'_> {
        Rewriter {
            store: self.store,
            masks: &self.manifest.masks,
            stop: self.stop,
        }
    }

    /// Returns the next draft for the entries from index `from` on, or `None` if there is nothing to do. Local blocks
    /// are archived only if `before_ms` is set, and if their records arrived before that time.
    pub(crate) fn next(&self, from: u64, before_ms: Option<i64>) -> Result<Option<Drafted>> {
        let archived = &self.manifest.masks.archived;
        for number in archived.items.partition_point(|item| item.entries.end <= from)..archived.items.len() {
            match self.of_items(number) {
                // Skip a lost item, which the backup reports elsewhere. It must not block the other items until it is
                // recovered or discarded.
                Ok(None) | Err(StoreError::Archive(ArchiveError::Lost(_))) => {}
                drafted => return drafted,
            }
        }
        before_ms.map_or(Ok(None), |before_ms| {
            self.of_blocks(from.max(archived.first_local), before_ms)
        })
    }

    fn of_blocks(&self, from: u64, before_ms: i64) -> Result<Option<Drafted>> {
        let mut due = due_blocks(self.manifest, &self.manifest.masks, from, before_ms);
        let (fitting, _) = self
            .store
            .joinable_in_archive(due.iter().map(|listed| &*listed.block));
        due.truncate(fitting.max(1));
        let Some(last) = due.last() else {
            return Ok(None);
        };
        let rewriter = self.rewriter();
        let next_index = last.block.extent.index.max + 1;
        let inputs = due
            .iter()
            .map(|listed| rewriter.open(&listed.block, listed.purged_before, from));
        let block = match &inputs.collect::<Result<Vec<_>>>()?[..] {
            [only] if !only.has_hidden_records() => Some(last.block.clone()),
            inputs => rewriter.write(inputs)?,
        };
        Ok(Some(Drafted {
            work: Work::Add(from..next_index),
            block,
            next_index,
            name: name_of(due.iter().map(|listed| &listed.block)),
        }))
    }

    /// Returns a draft that begins with the item at index `first`, if that item needs one.
    fn of_items(&self, first: usize) -> Result<Option<Drafted>> {
        let masks = &*self.manifest.masks;
        let items = &masks.archived.items[first..];
        let mut count = self.store.items_to_rewrite(masks, items);
        if count == 0 && masks.has_deletion_for(&items[0]) {
            let clean = match self.clean_items(first, MAX_CHECKED.0) {
                Err(StoreError::Archive(ArchiveError::Lost(_))) => self.clean_items(first, 1),
                clean => clean,
            }?;
            if clean > 0 {
                return Ok(Some(drafted(&items[..clean], Work::Clean, None)));
            }
            count = 1;
        }
        if count == 0 {
            return Ok(None);
        }
        let rewriter = self.rewriter();
        let open = |item: &Item| rewriter.open(&self.download(item)?, item.purged_before, item.entries.start);
        let inputs = items[..count].iter().map(open).collect::<Result<Vec<_>>>()?;
        Ok(Some(drafted(
            &items[..count],
            Work::Replace,
            rewriter.write(&inputs)?,
        )))
    }

    /// Counts the consecutive items from `first` on that a deletion may affect, but that turn out to have no deleted
    /// record. The count stops at `max_items`, at the size in `MAX_CHECKED`, and at an item that has to be rewritten
    /// anyway.
    fn clean_items(&self, first: usize, max_items: usize) -> Result<usize> {
        let masks = &*self.manifest.masks;
        let mut bytes = 0;
        let items = &masks.archived.items;
        let checked = (first..items.len()).take(max_items).take_while(|number| {
            let fits = bytes < MAX_CHECKED.1;
            bytes += items[*number].block.bytes();
            fits && masks.has_deletion_for(&items[*number])
                && self.store.items_to_rewrite(masks, &items[*number..]) == 0
        });
        let numbers = Vec::from_iter(checked);
        let deletions = masks.deletions.iter().filter(|deletion| {
            let mut checked = numbers.iter().map(|number| &items[*number]);
            checked.any(|item| deletion.may_hide_in(&item.block, item.purged_before))
        });
        let lookup = Lookup::Any(
            deletions
                .map(|deletion| lookup_of(self.store.signal(), &deletion.filter))
                .collect(),
        );
        let scanner = self.store.scanner_of(View::durable(self.manifest.clone()));
        for (number, row_groups) in numbers.iter().zip(scanner.look_up(&numbers, &lookup)?) {
            if self.has_deleted(&scanner, *number, &row_groups)? {
                return Ok(number - first);
            }
        }
        Ok(numbers.len())
    }

    /// Whether a deletion hides a record in these row groups. This includes expired records, because a deletion has to
    /// erase those too.
    fn has_deleted(&self, scanner: &Scanner, number: usize, row_groups: &[u32]) -> Result<bool> {
        if row_groups.is_empty() {
            return Ok(false);
        }
        let open = scanner.block(number)?;
        let all = open.row_groups()?;
        let sources = row_groups
            .iter()
            .map(|row_group| Source::RowGroup(number, all[*row_group as usize].clone()));
        let sources = Vec::from_iter(sources.filter(|source| !scanner.mask(source).deletions.is_empty()));
        for (source_index, source) in sources.iter().enumerate() {
            StoreError::unless(self.stop)?;
            scanner.read_ahead(&sources[source_index..])?;
            let table = scanner.table(source)?;
            let mut selection = vec![true; table.rows];
            scanner
                .mask(source)
                .only_deletions()
                .keep_visible(&table, &mut selection)?;
            if selection.contains(&false) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Downloads an item into a local file, which is removed when the block is dropped.
    fn download(&self, item: &Item) -> Result<Arc<Block>> {
        let access = self.store.access();
        let directory = &self.store.directory;
        let mut chunks = item.block.open_file(&access)?.chunks();
        let mut copy = directory.create()?;
        while !chunks.is_done() {
            StoreError::unless(self.stop)?;
            let offset = chunks.progress.offset;
            if offset.is_multiple_of(DOWNLOAD_BYTES) {
                let end = item.block.bytes().min(offset + DOWNLOAD_BYTES);
                access.prefetch(chunks.file.frames_of(offset..end))?;
            }
            copy.write(&chunks.next()?)?;
        }
        Block::load(directory.finish(copy)?)
    }

    /// Reads the new block to compute its description, and its digest if it replaces local records.
    pub(crate) fn describe(
        &self,
        work: Work,
        block: Option<&Arc<Block>>,
    ) -> Result<(Description, Option<Digest>)> {
        let listed = block.map(|block| Listed {
            block: block.clone(),
            purged_before: 0,
        });
        let scanner = self.store.scanner_of(View::durable(Arc::new(Manifest {
            blocks: Vec::from_iter(listed),
            ..Manifest::default()
        })));
        let outline = block.map(|block| Ok::<_, StoreError>((block.id(), self.outline(&scanner, block)?)));
        let description = Description {
            work,
            block: outline.transpose()?,
        };
        let digest = match &description.work {
            Work::Add(entries) => Some(self.digest_of(&scanner, entries, &description)?),
            Work::Replace(_) | Work::Clean(_) => None,
        };
        Ok((description, digest))
    }

    /// Returns the *outline* of the scanner's only block: the reduced summary that stays in memory after the block is
    /// archived.
    fn outline(&self, scanner: &Scanner, block: &Block) -> Result<Summary> {
        let mut times: BTreeMap<Text, Times> = BTreeMap::new();
        let mut longest_id = 0;
        let add = |source: Source| {
            StoreError::unless(self.stop)?;
            let table = scanner.table(&source)?;
            if table.signal.has_text {
                longest_id = longest_id.max(text::longest_id(table.texts()?));
            }
            let times = times.entry(source.tenant().clone());
            let times = times.or_insert_with(|| Times::new(block.extent.arrival_ms.max));
            for (start_ns, duration_ns) in table.starts()?.iter().zip(table.durations()?) {
                times.add(*start_ns, *duration_ns);
            }
            Ok(())
        };
        scanner.each_source(|_| true, add)?;
        let tenants = block.summary.tenants.iter().map(|(tenant, holding)| {
            let now_ms = self.manifest.progress.now_ms;
            let gap = times.get(tenant).map(|times| times.best_gap(now_ms));
            let holding = Holding {
                services: Services(None),
                gap: gap.unwrap_or(NO_GAP),
                ..*holding
            };
            (tenant.clone(), holding)
        });
        Ok(Summary {
            tenants: tenants.collect(),
            intervals: few_intervals(block),
            longest_id,
            ..block.summary
        })
    }

    /// Computes the digest of this replica's own records from the log entries that a draft covers, so that it can be
    /// compared with the draft's digest.
    pub(crate) fn digest(&self, entries: &Range<u64>, description: &Description) -> Result<Digest> {
        let view = View::durable(self.manifest.clone()).without_archive();
        self.digest_of(&self.store.scanner_of(view), entries, description)
    }

    fn digest_of(
        &self,
        scanner: &Scanner,
        entries: &Range<u64>,
        description: &Description,
    ) -> Result<Digest> {
        let (sum, records) = scanner.sum_of(entries.clone(), self.stop)?;
        Ok(Digest {
            basis: basis(&self.manifest.masks, entries, description),
            sum: ((sum >> 64) as u64 ^ sum as u64).wrapping_add(records),
        })
    }
}

fn drafted(items: &[Item], work: impl FnOnce(Vec<ItemRef>) -> Work, block: Option<Arc<Block>>) -> Drafted {
    Drafted {
        work: work(items.iter().map(|item| item.reference).collect()),
        block,
        next_index: items.last().map_or(0, |last| last.entries.end),
        name: name_of(items.iter().map(|item| &item.block)),
    }
}

/// Returns a hash of the watermarks and deletions that may have hidden records of a draft since the backup's `Open`
/// entry. All replicas keep these watermarks and deletions, regardless of which records they have already erased.
fn basis(masks: &Masks, entries: &Range<u64>, description: &Description) -> u64 {
    let opened_at = masks.archived.opening.map_or(u64::MAX, |opening| opening.index);
    let mut numbers = vec![
        opened_at,
        masks.archived.first_local.clamp(entries.start, entries.end),
    ];
    for (tenant, Holding { extent, .. }) in description.block.iter().flat_map(|(_, summary)| &summary.tenants)
    {
        let first_visible = masks.first_visible(tenant);
        numbers.push(first_visible.clamp(extent.index.min, extent.index.max.saturating_add(1)));
        let deletions = masks
            .deletions
            .iter()
            .filter(|deletion| deletion.may_hide(tenant, extent, opened_at));
        numbers.extend(deletions.map(|deletion| deletion.index));
    }
    let mut bytes = Vec::new();
    numbers.into_iter().for_each(|number| put_u64(&mut bytes, number));
    xxh3_64(&bytes)
}

/// Joins the intervals of a block into at most [`MAX_INTERVALS`] of about equal length.
fn few_intervals(block: &Block) -> Vec<Interval> {
    let times = block.extent.arrival_ms;
    let mut few = Vec::<(i128, Interval)>::new();
    let length_ms = (i128::from(times.max) - i128::from(times.min)).max(0) + 1;
    for interval in &block.summary.intervals {
        let step = (i128::from(interval.last_ms) - i128::from(times.min)) * MAX_INTERVALS / length_ms;
        let step = step.clamp(0, MAX_INTERVALS - 1);
        // Clamp the interval to the block's extent, because the interval may have ended with records that are now
        // erased.
        let last_index = interval.last_index.min(block.extent.index.max);
        let mut next = Interval {
            last_index,
            last_ms: interval.last_ms.min(times.max),
            ..*interval
        };
        let joined = few.pop_if(|(last, _)| *last >= step);
        next.records += joined.map_or(0, |(_, last)| last.records);
        few.push((joined.map_or(step, |(last, _)| last), next));
    }
    few.into_iter().map(|(_, interval)| interval).collect()
}
