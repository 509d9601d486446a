//! Reads the records of one tenant, within limits of time and memory.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use hashbrown::HashSet;
use quorate_span::Window;

use crate::error::{Result, StoreError};
use crate::index::lookup_of_run;
use crate::part::short_key;
use crate::scan::{Scanner, Source};

/// Reading the run keys of a row group costs about as much as this many lookups in an index.
const LOOKUPS_PER_ROW_GROUP: usize = 8;
/// Blocks outside of the times that were asked for are searched, the nearest first, for the cost of this many lookups. So a
/// few runs are found whole however long they last, and no read slows down as history grows.
const MAX_FAR_LOOKUPS: usize = 4_096;
/// Opening a block costs about as much as this many lookups.
const LOOKUPS_PER_BLOCK: usize = 8;

/// The records of one tenant, as they were when the reader was made.
pub struct Reader {
    /// Reads the tables.
    pub scanner: Scanner,
    /// Whose records they are.
    pub tenant: String,
    stop: Arc<dyn Fn() -> bool + Send + Sync>,
    reserve: Box<dyn Fn(u64) -> bool + Send + Sync>,
    callers_bytes: AtomicUsize,
}

impl Reader {
    pub(crate) fn new(scanner: Scanner, tenant: &str, stop: Arc<dyn Fn() -> bool + Send + Sync>) -> Reader {
        let tenant = tenant.to_owned();
        Reader {
            scanner,
            tenant,
            stop,
            reserve: Box::new(|_| true),
            callers_bytes: AtomicUsize::new(0),
        }
    }

    /// The same reader, which calls `reserve` after each part or row group with about how many bytes it holds. If that returns
    /// false, the read ends as if it were stopped.
    #[must_use]
    pub fn reserving(self, reserve: impl Fn(u64) -> bool + Send + Sync + 'static) -> Reader {
        Reader {
            reserve: Box::new(reserve),
            ..self
        }
    }

    /// Says whether the read has to end. Once it does, it stays so.
    pub fn stop(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        self.stop.clone()
    }

    /// Says how much memory the caller has built from the records so far. It is reserved together with the reader's own.
    pub fn note_held(&self, bytes: usize) {
        self.callers_bytes.store(bytes, Relaxed);
    }

    /// Whether a read that holds `bytes`, besides its row groups, has to end.
    pub fn must_stop(&self, bytes: usize) -> bool {
        let bytes = bytes + self.callers_bytes.load(Relaxed);
        (self.stop)() || !(self.reserve)((bytes + self.scanner.cached_bytes()) as u64)
    }

    /// The parts and row groups that may have some of the runs, oldest first. Records that lie wholly outside of `around`
    /// may be missing.
    pub fn sources_of_runs(&self, keys: &[u128], around: Window) -> Result<Vec<Source>> {
        let scanner = &self.scanner;
        let blocks = scanner.holdings(&self.tenant);
        let mut blocks =
            Vec::from_iter(blocks.map(|(number, holding)| (holding.extent.distance_ns(around), number)));
        blocks.sort_unstable();
        let (mut found, mut spare) = (Vec::new(), MAX_FAR_LOOKUPS);
        for (distance_ns, number) in blocks {
            let index = scanner.view.manifest.blocks[number].block.summary.index;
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
