//! Reads the records of one tenant, within limits of time and memory.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use hashbrown::HashSet;
use quorate_attribute::Window;
use quorate_sorting::Order as _;

use crate::archived_file::Need;
use crate::error::{Result, StoreError};
use crate::index::lookup_of_run;
use crate::keys::Lookup;
use crate::part::short_key;
use crate::scan::{Scanner, Source};

/// Reading the run keys of a row group costs about as much as this many lookups in an index.
const LOOKUPS_PER_ROW_GROUP: usize = 8;
/// The budget, in index lookups, for searching local blocks outside of the requested times, nearest first. The budget
/// is large enough for a read of a few runs to find all their records, however long the runs last. Having a budget
/// keeps reads from slowing down as the store grows.
const MAX_FAR_LOOKUPS: usize = 4_096;
/// Opening a block costs about as much as this many lookups.
const LOOKUPS_PER_BLOCK: usize = 8;

/// The records of one tenant, as they were when the reader was made.
pub struct Reader {
    /// Reads the tables.
    pub scanner: Scanner,
    /// The tenant whose records are read.
    pub tenant: String,
    stop: Arc<dyn Fn() -> bool + Send + Sync>,
    reserve: Box<dyn Fn(u64) -> bool + Send + Sync>,
    callers_bytes: AtomicUsize,
    has_skipped_archive: AtomicBool,
}

impl Reader {
    pub(crate) fn new(
        mut scanner: Scanner,
        tenant: &str,
        stop: Arc<dyn Fn() -> bool + Send + Sync>,
    ) -> Reader {
        let tenant = tenant.to_owned();
        scanner.access.stop = stop.clone();
        Reader {
            scanner,
            tenant,
            stop,
            reserve: Box::new(|_| true),
            callers_bytes: AtomicUsize::new(0),
            has_skipped_archive: AtomicBool::new(false),
        }
    }

    /// Makes the reader call `reserve` after each part or row group, with the approximate number of bytes that the read
    /// holds in memory. If `reserve` returns false, the read ends as if it were stopped.
    #[must_use]
    pub fn reserving(self, reserve: impl Fn(u64) -> bool + Send + Sync + 'static) -> Reader {
        Reader {
            reserve: Box::new(reserve),
            ..self
        }
    }

    /// Makes the reader ask `admit` before it opens blocks of the archive.
    #[must_use]
    pub fn admitting(mut self, admit: impl Fn(Need) -> bool + Send + Sync + 'static) -> Reader {
        self.scanner.access.admit = Arc::new(admit);
        self
    }

    /// Whether a read for which the archive is optional may use it. A refusal is recorded for `has_skipped_archive`.
    pub fn may_read_archive(&self) -> bool {
        let is_admitted = (self.scanner.access.admit)(Need::Wanted);
        self.has_skipped_archive.fetch_or(!is_admitted, Relaxed);
        is_admitted
    }

    /// Records that the read skips the archive, although the archive may have records for it.
    pub fn skip_archive(&self) {
        self.has_skipped_archive.store(true, Relaxed);
    }

    /// Whether the read has skipped the archive or was refused access to it, so that the result may lack records.
    pub fn has_skipped_archive(&self) -> bool {
        self.has_skipped_archive.load(Relaxed)
    }

    /// Returns a function that says whether the read has to stop. After that function has returned true, it keeps
    /// returning true.
    pub fn stop(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        self.stop.clone()
    }

    /// Reports how much memory the caller has allocated for the records so far. The reader reserves this amount in
    /// addition to its own memory.
    pub fn note_held(&self, bytes: usize) {
        self.callers_bytes.store(bytes, Relaxed);
    }

    /// Returns whether the read has to end, because it was stopped or because its memory can't be reserved. `bytes` is
    /// the memory that it holds in addition to its cached tables and the amount from `note_held`.
    pub fn must_stop(&self, bytes: usize) -> bool {
        let bytes = bytes + self.callers_bytes.load(Relaxed);
        (self.stop)() || !(self.reserve)((bytes + self.scanner.cached_bytes()) as u64)
    }

    /// Returns the parts and row groups that may have records with any of the run keys in `keys`, oldest first. Records
    /// that lie wholly outside of `around` may be missing.
    pub fn sources_of_runs(&self, keys: &[u128], around: Window) -> Result<Vec<Source>> {
        let mut sources = self.archived_sources_of_runs(keys, around)?;
        sources.extend(self.local_sources_of_runs(keys, around)?);
        Ok(sources)
    }

    /// Returns the archived blocks whose records may overlap a window.
    fn archived_blocks(&self, window: Window) -> impl Iterator<Item = usize> {
        let blocks = self.scanner.holdings(&self.tenant);
        let archived = blocks.take_while(|(number, _)| self.scanner.view.is_archived(*number));
        archived.filter_map(move |(number, holding)| holding.may_touch(window).then_some(number))
    }

    /// Returns false if no archived record overlaps a window. Reads nothing from the archive.
    pub fn archive_may_touch(&self, window: Window) -> bool {
        self.archived_blocks(window).next().is_some()
    }

    /// Returns the archived row groups that may have records with any of the run keys in `keys`, oldest first. Blocks
    /// outside of `around` are never searched, so a read of times that are not archived makes no request to the object
    /// store.
    pub fn archived_sources_of_runs(&self, keys: &[u128], around: Window) -> Result<Vec<Source>> {
        let scanner = &self.scanner;
        let tenant = &self.tenant;
        let (indexed, others): (Vec<usize>, Vec<usize>) = self.archived_blocks(around).partition(|number| {
            let row_groups = scanner.view.block(*number).block.summary.index.row_groups;
            keys.len() <= row_groups as usize * LOOKUPS_PER_ROW_GROUP
        });
        if keys.is_empty() || indexed.is_empty() && others.is_empty() {
            return Ok(Vec::new());
        }
        let lookup = Lookup::Any(keys.iter().map(|key| lookup_of_run(*key)).collect());
        let mut sources = scanner.sources_with(&indexed, tenant, &lookup, |_| true)?;
        sources.extend(
            scanner.sources_with(&others, tenant, &Lookup::All(Vec::new()), |extent| {
                extent.distance_ns(around) == 0
            })?,
        );
        sources.order_by_key(Source::position);
        Ok(sources)
    }

    /// Returns all parts and local row groups that may have records with the run key `key`, oldest first.
    pub fn local_sources_of_run(&self, key: u128) -> Result<Vec<Source>> {
        let scanner = &self.scanner;
        let lookup = lookup_of_run(key);
        let mut sources = Vec::new();
        for (number, _) in scanner.holdings(&self.tenant) {
            if !scanner.view.is_archived(number) {
                sources.extend(scanner.sources_with(&[number], &self.tenant, &lookup, |_| true)?);
            }
        }
        let short_key = short_key(key);
        let parts = scanner.parts(&self.tenant);
        let parts = parts.filter(|part| part.short_keys.binary_search(&short_key).is_ok());
        sources.extend(parts.cloned().map(Source::Part));
        Ok(sources)
    }

    fn local_sources_of_runs(&self, keys: &[u128], around: Window) -> Result<Vec<Source>> {
        let scanner = &self.scanner;
        let blocks = scanner.holdings(&self.tenant);
        let blocks = blocks.filter(|(number, _)| !scanner.view.is_archived(*number));
        let mut blocks =
            Vec::from_iter(blocks.map(|(number, holding)| (holding.extent.distance_ns(around), number)));
        blocks.sort_unstable();
        let mut found = Vec::new();
        let mut spare = MAX_FAR_LOOKUPS;
        for (distance_ns, number) in blocks {
            let index = scanner.view.block(number).block.summary.index;
            let cost = |row_groups: usize| keys.len().min(row_groups * LOOKUPS_PER_ROW_GROUP);
            let left = spare.checked_sub(cost(index.row_groups as usize) + LOOKUPS_PER_BLOCK);
            if distance_ns > 0 && left.is_none() {
                continue;
            }
            let open = scanner.block(number)?;
            let mut row_groups: Vec<u32> = (0..index.row_groups).collect();
            if left.is_none() {
                let all = open.row_groups()?;
                row_groups.retain(|row_group| all[*row_group as usize].extent.distance_ns(around) == 0);
            }
            spare = left.unwrap_or(spare);
            if cost(row_groups.len()) == keys.len() {
                let mut indexed = BTreeSet::new();
                for key in keys {
                    StoreError::unless(&|| self.must_stop(0))?;
                    indexed.extend(index.row_groups_for(&open.file, &lookup_of_run(*key))?);
                }
                row_groups = indexed.into_iter().collect();
            }
            found.push((
                number,
                scanner.sources(number, &self.tenant, &row_groups, |_| true)?,
            ));
        }
        found.sort_unstable_by_key(|(number, _)| *number);
        let short_keys: HashSet<u32> = keys.iter().map(|key| short_key(*key)).collect();
        let parts = scanner.parts(&self.tenant);
        let parts = parts.filter(|part| part.short_keys.iter().any(|key| short_keys.contains(key)));
        let row_groups = found.into_iter().flat_map(|(_, sources)| sources);
        Ok(row_groups.chain(parts.cloned().map(Source::Part)).collect())
    }
}
