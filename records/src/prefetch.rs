//! Reads archived blocks. A request to the object store is slow, so each step is done for many blocks at once.
//!
//! The steps read, in order: the directories of frames, the pointers of the index, the buckets of the index, the
//! directories of row groups, and the row groups.

use std::ops::Range;

use hashbrown::HashMap;
use quorate_archive::ItemRef;
use quorate_fault::mutant;

use crate::block::{Location, OpenBlock, Summary};
use crate::error::Result;
use crate::files::OpenFile;
use crate::index::intersect;
use crate::keys::Lookup;
use crate::scan::{Scanner, Source};

/// The maximum number of blocks that one step opens at once.
pub(crate) const MAX_BLOCKS_AT_ONCE: usize = 256;
/// The initial and the maximum size of a read-ahead of row groups. The size starts small and doubles each time, so a
/// read that ends early wastes little.
const AHEAD_BYTES: (usize, usize) = (1 << 20, 32 << 20);

/// The results of the index lookups that were made in a block so far.
struct Known {
    /// The row groups of each key that was looked up.
    row_groups: HashMap<u32, Vec<u32>>,
    longest_id: usize,
}

/// The result of evaluating a lookup with the keys that are known so far.
enum Outcome {
    Undecided,
    Every,
    Only(Vec<u32>),
}

/// Evaluates a lookup as far as the known keys allow, and adds the keys that should be looked up next to `wanted`.
fn evaluate(lookup: &Lookup, known: &Known, wanted: &mut Vec<u32>) -> Outcome {
    let wanted_before = wanted.len();
    let mut undecided = 0;
    let decided = match lookup {
        Lookup::Key(key) => {
            wanted.extend((!known.row_groups.contains_key(key)).then_some(*key));
            return known
                .row_groups
                .get(key)
                .cloned()
                .map_or(Outcome::Undecided, Outcome::Only);
        }
        Lookup::Id(bytes, lookup) if *bytes > known.longest_id && !lookup.is_always_true() => {
            Outcome::Only(Vec::new())
        }
        Lookup::Id(_, lookup) => return evaluate(lookup, known, wanted),
        Lookup::All(lookups) => {
            let mut all: Option<Vec<u32>> = None;
            let mut passed: usize = 0;
            let (ids, others): (Vec<_>, Vec<_>) = lookups.iter().partition(|lookup| lookup.has_id());
            for lookup in ids.into_iter().chain(others) {
                let before = wanted.len();
                match evaluate(lookup, known, wanted) {
                    Outcome::Every => {}
                    // Ask for few keys at a time, because each key costs the download of a frame, and the first key
                    // often rules out the block. The more of the keys are found in the block, the more are requested at
                    // once.
                    Outcome::Undecided if undecided >= (2 * passed).max(1) => wanted.truncate(before),
                    Outcome::Undecided => undecided += 1,
                    Outcome::Only(row_groups) => {
                        passed += 1;
                        match &mut all {
                            Some(all) => intersect(all, &row_groups),
                            None => all = Some(row_groups),
                        }
                    }
                }
                if all.as_ref().is_some_and(Vec::is_empty) {
                    undecided = 0;
                    break;
                }
            }
            all.map_or(Outcome::Every, Outcome::Only)
        }
        Lookup::Any(lookups) if lookups.iter().any(Lookup::is_always_true) => Outcome::Every,
        Lookup::Any(lookups) => {
            let mut any = Vec::new();
            for lookup in lookups {
                match evaluate(lookup, known, wanted) {
                    Outcome::Only(row_groups) => any.extend(row_groups),
                    // `Every` can't occur here: only a lookup that is always true gives it, and the arm above handles
                    // those.
                    Outcome::Undecided | Outcome::Every => undecided += 1,
                }
            }
            any.sort_unstable();
            any.dedup();
            Outcome::Only(any)
        }
    };
    if undecided > 0 {
        return Outcome::Undecided;
    }
    wanted.truncate(wanted_before);
    decided
}

impl Scanner {
    fn open_archived(&self, numbers: &[usize]) -> Result<Vec<OpenBlock>> {
        let blocks = Vec::from_iter(numbers.iter().map(|number| self.view.block(*number).block));
        let files = blocks.iter().filter_map(|block| match block.location {
            Location::Archived(item, _) => Some((item, block.chunking())),
            Location::Local(_) => None,
        });
        let files = self.access.open(&Vec::from_iter(files))?;
        let open = blocks.into_iter().zip(files);
        Ok(Vec::from_iter(open.map(|(block, file)| {
            block.with_file(self.signal, OpenFile::archived(file, block.id()))
        })))
    }

    fn prefetch<'a>(&self, ranges: impl Iterator<Item = (&'a OpenBlock, Range<u64>)>) -> Result<()> {
        let frames = ranges.flat_map(|(open, bytes)| open.file.frames_of(bytes));
        self.access.prefetch(frames.collect()).map(drop)
    }

    /// Returns for each block in `numbers` the row groups that satisfy a lookup. `numbers` must list archived blocks
    /// first. If an archived block has such row groups, its directory is also fetched into the cache.
    pub(crate) fn look_up(&self, numbers: &[usize], lookup: &Lookup) -> Result<Vec<Vec<u32>>> {
        let (archived, local) =
            numbers.split_at(numbers.partition_point(|number| self.view.is_archived(*number)));
        let mut found = Vec::with_capacity(numbers.len());
        for numbers in archived.chunks(MAX_BLOCKS_AT_ONCE) {
            match self.look_up_archived(numbers, lookup) {
                Err(_) if mutant!("archived_block_skipped_on_error") => {
                    found.extend(numbers.iter().map(|_| Vec::new()))
                }
                row_groups => found.extend(row_groups?),
            }
        }
        for number in local {
            let open = self.block(*number)?;
            found.push(open.block.summary.index.row_groups_for(&open.file, lookup)?);
        }
        Ok(found)
    }

    fn look_up_archived(&self, numbers: &[usize], lookup: &Lookup) -> Result<Vec<Vec<u32>>> {
        let blocks = self.open_archived(numbers)?;
        let mut known = Vec::from_iter(blocks.iter().map(|open| Known {
            row_groups: HashMap::new(),
            longest_id: open.block.summary.longest_id,
        }));
        let mut found = vec![None; blocks.len()];
        loop {
            let mut wanted: Vec<(usize, u32)> = Vec::new();
            for (position, row_groups) in found.iter_mut().enumerate().filter(|(_, found)| found.is_none()) {
                let mut keys = Vec::new();
                *row_groups = match evaluate(lookup, &known[position], &mut keys) {
                    Outcome::Undecided => None,
                    Outcome::Every => {
                        Some(Vec::from_iter(0..blocks[position].block.summary.index.row_groups))
                    }
                    Outcome::Only(row_groups) => Some(row_groups),
                };
                // Sort the keys, so that consecutive lookups often read the same frame.
                keys.sort_unstable();
                keys.dedup();
                wanted.extend(keys.into_iter().map(|key| (position, key)));
            }
            if wanted.is_empty() {
                break;
            }
            let keys = || {
                let wanted = wanted.iter().map(|(position, key)| (&blocks[*position], *key));
                wanted.map(|(open, key)| (open, open.block.summary.index, key))
            };
            self.prefetch(keys().map(|(open, index, key)| (open, index.pointer_of_key(key))))?;
            let buckets = keys().map(|(open, index, key)| Ok((open, index.bucket_of_key(&open.file, key)?)));
            self.prefetch(buckets.collect::<Result<Vec<_>>>()?.into_iter())?;
            for ((open, index, key), (position, _)) in keys().zip(&wanted) {
                known[*position]
                    .row_groups
                    .insert(key, index.row_groups_with(&open.file, key)?);
            }
        }
        let found = Vec::from_iter(found.into_iter().map(Option::unwrap_or_default));
        let matching = blocks.iter().zip(&found).filter(|(_, found)| !found.is_empty());
        self.prefetch(matching.map(|(open, _)| (open, open.block.summary.directory())))?;
        Ok(found)
    }

    /// Returns the full summaries of at most [`MAX_BLOCKS_AT_ONCE`] archived blocks. Each is decoded when the iterator
    /// reaches it.
    pub(crate) fn summaries(
        &self,
        numbers: &[usize],
    ) -> Result<impl Iterator<Item = Result<Summary>> + use<>> {
        let blocks = self.open_archived(numbers)?;
        let end = |open: &OpenBlock| open.block.summary.directory().end..open.block.bytes();
        self.prefetch(blocks.iter().map(|open| (open, end(open))))?;
        Ok(blocks.into_iter().map(|open| Summary::load(&open.file)))
    }

    /// Returns the block and the byte range of `source`, if it is an archived row group that was not requested yet.
    fn unrequested(&self, source: &Source) -> Option<(usize, Range<u64>)> {
        let Source::RowGroup(number, row_group) = source else {
            return None;
        };
        let is_new = || !self.requested.borrow().contains(&(*number, row_group.offset));
        let bytes = row_group.offset..row_group.offset.saturating_add(row_group.bytes as u64);
        (self.view.is_archived(*number) && is_new()).then_some((*number, bytes))
    }

    /// Whether [`Scanner::read_ahead`] would make a request for `source`.
    pub(crate) fn must_request(&self, source: &Source) -> bool {
        self.unrequested(source).is_some()
    }

    /// Prefetches sources from the archive. `upcoming` lists the sources in the order in which they will be read. If
    /// the first is archived and wasn't requested yet, it is requested together with some of the others. Otherwise
    /// nothing is done.
    pub fn read_ahead<'a>(&self, upcoming: impl IntoIterator<Item = &'a Source>) -> Result<()> {
        let mut upcoming = upcoming.into_iter();
        let Some(first) = upcoming.next().and_then(|first| self.unrequested(first)) else {
            return Ok(());
        };
        let max_bytes = self.ahead_bytes.get().clamp(AHEAD_BYTES.0, AHEAD_BYTES.1);
        let mut frames: Vec<(ItemRef, usize)> = Vec::new();
        let mut bytes: usize = 0;
        let mut requested = Vec::new();
        let others = upcoming.filter_map(|source| self.unrequested(source));
        for (number, range) in [first].into_iter().chain(others) {
            requested.push((number, range.start));
            bytes = bytes.saturating_add((range.end - range.start) as usize);
            frames.extend(self.block(number)?.file.frames_of(range));
            if bytes >= max_bytes {
                break;
            }
        }
        if self.access.prefetch(frames)? {
            self.ahead_bytes.set(2 * max_bytes);
        } else {
            // The cache is too small for this read-ahead. Only the first row group counts as requested, so the others
            // are requested again, in smaller steps.
            self.ahead_bytes.set(max_bytes / 4);
            requested.truncate(1);
        }
        self.requested.borrow_mut().extend(requested);
        Ok(())
    }
}
