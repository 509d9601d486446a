//! Finds the parts and row groups that a read has to look at, and the rows in them that it may see.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use quorate_span::{Text, Window};

use crate::block::{Holding, Interval, OpenBlock, RowGroup};
use crate::entry::Position;
use crate::error::Result;
use crate::extent::Extent;
use crate::field::Filter;
use crate::head::Head;
use crate::index::{lookup_of, lookup_of_run};
use crate::manifest::Manifest;
use crate::masks::{Mask, Masks};
use crate::part::{Part, short_key};
use crate::select::{Selection, keep_matching, keep_window};
use crate::signal::Signal;
use crate::table::Table;

/// A read keeps this many files open, with their directories.
const CACHED_BLOCKS: usize = 24;
/// A read keeps this many parts and row groups, with the columns that it has decoded.
const CACHED_TABLES: usize = 8;

/// Codes and numbers are wider once they are decoded.
const DECODED_PER_PLAIN_BYTE: usize = 3;

/// The state of a replica at one position. It pins its files.
#[derive(Clone, Default)]
pub(crate) struct View {
    pub(crate) position: Option<Position>,
    pub(crate) head: Head,
    pub(crate) manifest: Arc<Manifest>,
    pub(crate) masks: Arc<Masks>,
}

impl View {
    /// The tenant and extent of each part, and of each tenant's records in each block.
    pub(crate) fn extents(&self) -> impl Iterator<Item = (&str, &Extent)> {
        let holdings = self
            .manifest
            .blocks
            .iter()
            .flat_map(|listed| &listed.block.summary.tenants);
        let flushed = holdings.map(|(tenant, holding)| (&**tenant, &holding.extent));
        flushed.chain(self.head.parts().map(|part| (&*part.tenant, &part.extent)))
    }

    /// The intervals of the blocks, and one for each part, in the order of their entries.
    pub(crate) fn intervals(&self) -> impl Iterator<Item = Interval> {
        let flushed = self
            .manifest
            .blocks
            .iter()
            .flat_map(|listed| &listed.block.summary.intervals);
        flushed
            .copied()
            .chain(self.head.parts().map(|part| Interval::of(part)))
    }
}

/// Where a table is.
#[derive(Clone)]
pub enum Source {
    /// A part in the head.
    Part(Arc<Part>),
    /// With the number of its block.
    RowGroup(usize, RowGroup),
}

impl Source {
    /// Whose records it has.
    pub fn tenant(&self) -> &Text {
        match self {
            Source::Part(part) => &part.tenant,
            Source::RowGroup(_, row_group) => &row_group.tenant,
        }
    }

    /// Where a row group is in its block.
    pub(crate) fn offset(&self) -> Option<u64> {
        match self {
            Source::Part(_) => None,
            Source::RowGroup(_, row_group) => Some(row_group.offset),
        }
    }

    /// Their bounds.
    pub fn extent(&self) -> &Extent {
        match self {
            Source::Part(part) => &part.extent,
            Source::RowGroup(_, row_group) => &row_group.extent,
        }
    }
}

/// Run keys, in a form that rules out parts without unpacking them.
pub struct RunKeys(hashbrown::HashSet<u32>);

impl RunKeys {
    /// A set of these keys.
    pub fn new(keys: impl Iterator<Item = u128>) -> RunKeys {
        RunKeys(keys.map(short_key).collect())
    }

    /// False only if `source` has no run with one of the keys.
    pub fn may_be_in(&self, source: &Source) -> bool {
        match source {
            Source::Part(part) => part.short_keys.iter().any(|key| self.0.contains(key)),
            Source::RowGroup(..) => true,
        }
    }
}

/// Keeps what was used last.
struct Cache<K, V>(RefCell<VecDeque<(K, Arc<V>)>>);

impl<K: PartialEq, V> Cache<K, V> {
    fn get(&self, key: K, capacity: usize, load: impl FnOnce() -> Result<V>) -> Result<Arc<V>> {
        let mut entries = self.0.borrow_mut();
        let found = entries.iter().position(|(other, _)| *other == key);
        let value = match found.and_then(|place| entries.remove(place)) {
            Some((_, value)) => value,
            None => Arc::new(load()?),
        };
        entries.truncate(capacity - 1);
        entries.push_front((key, value.clone()));
        Ok(value)
    }
}

/// Reads the tables of a store at one position, and keeps the last ones.
pub struct Scanner {
    pub(crate) signal: &'static Signal,
    pub(crate) view: View,
    blocks: Cache<usize, OpenBlock>,
    /// By block, offset and size without compression. A part has no block, and its address for an offset.
    tables: Cache<(Option<usize>, u64, usize), Table>,
}

impl Scanner {
    pub(crate) fn new(signal: &'static Signal, view: View) -> Scanner {
        Scanner {
            signal,
            view,
            blocks: Cache(RefCell::default()),
            tables: Cache(RefCell::default()),
        }
    }

    pub(crate) fn block(&self, number: usize) -> Result<Arc<OpenBlock>> {
        let open = || self.view.manifest.blocks[number].block.open();
        self.blocks.get(number, CACHED_BLOCKS, open)
    }

    /// The blocks with records of a tenant that have not expired, oldest first.
    pub(crate) fn holdings(&self, tenant: &str) -> impl Iterator<Item = (usize, &Holding)> {
        self.view
            .manifest
            .blocks
            .iter()
            .enumerate()
            .filter_map(move |(number, listed)| {
                let holding = listed.block.summary.tenants.get(tenant)?;
                (!self.view.masks.expires_all(tenant, &holding.extent)).then_some((number, holding))
            })
    }

    /// The parts of a tenant that have not expired, oldest first.
    pub(crate) fn parts(&self, tenant: &str) -> impl Iterator<Item = &Arc<Part>> {
        let first_index = self.view.masks.first_visible(tenant);
        self.view
            .head
            .parts()
            .filter(move |part| *part.tenant == *tenant && part.arrival.index >= first_index)
    }

    /// Visits the parts and row groups of all tenants, oldest first. `wanted` is asked for blocks too.
    pub fn each_source(
        &self,
        wanted: impl Fn(&Extent) -> bool,
        mut visit: impl FnMut(Source) -> Result<()>,
    ) -> Result<()> {
        let is_wanted =
            |tenant: &str, extent: &Extent| wanted(extent) && !self.view.masks.expires_all(tenant, extent);
        for (number, listed) in self.view.manifest.blocks.iter().enumerate() {
            if wanted(&listed.block.extent) {
                let block = self.block(number)?;
                let mut row_groups = block
                    .row_groups()?
                    .iter()
                    .filter(|row_group| is_wanted(&row_group.tenant, &row_group.extent));
                row_groups.try_for_each(|row_group| visit(Source::RowGroup(number, row_group.clone())))?;
            }
        }
        let mut parts = self
            .view
            .head
            .parts()
            .filter(|part| is_wanted(&part.tenant, &part.extent));
        parts.try_for_each(|part| visit(Source::Part(part.clone())))
    }

    /// The row groups of a block that may have matching records, in their order.
    pub(crate) fn row_groups(
        &self,
        number: usize,
        tenant: &str,
        filter: &Filter,
        window: Window,
    ) -> Result<Vec<Source>> {
        let open = self.block(number)?;
        let index = open.block.summary.index;
        let row_groups = index.row_groups_for(&open.file, &lookup_of(self.signal, filter))?;
        self.sources(number, tenant, &row_groups, |extent| {
            extent.may_match(filter, window)
        })
    }

    /// Those of some row groups of a block that have visible records of the tenant.
    pub(crate) fn sources(
        &self,
        number: usize,
        tenant: &str,
        row_groups: &[u32],
        wanted: impl Fn(&Extent) -> bool,
    ) -> Result<Vec<Source>> {
        if row_groups.is_empty() {
            return Ok(Vec::new());
        }
        let open = self.block(number)?;
        let all = open.row_groups()?;
        let row_groups = row_groups
            .iter()
            .map(|row_group| &all[*row_group as usize])
            .filter(|row_group| {
                *row_group.tenant == *tenant
                    && wanted(&row_group.extent)
                    && !self.view.masks.expires_all(tenant, &row_group.extent)
            });
        Ok(row_groups
            .map(|row_group| Source::RowGroup(number, row_group.clone()))
            .collect())
    }

    /// Visits the parts and row groups that may have a run, oldest first.
    pub fn each_source_of_run(
        &self,
        tenant: &str,
        key: u128,
        mut visit: impl FnMut(Source) -> Result<()>,
    ) -> Result<()> {
        for (number, _) in self.holdings(tenant) {
            let open = self.block(number)?;
            let row_groups = open
                .block
                .summary
                .index
                .row_groups_for(&open.file, &lookup_of_run(key))?;
            self.sources(number, tenant, &row_groups, |_| true)?
                .into_iter()
                .try_for_each(&mut visit)?;
        }
        let short_key = short_key(key);
        let mut parts = self
            .parts(tenant)
            .filter(|part| part.short_keys.binary_search(&short_key).is_ok());
        parts.try_for_each(|part| visit(Source::Part(part.clone())))
    }

    /// The last entry whose effect it shows, or 0.
    pub fn applied_index(&self) -> u64 {
        self.view.position.map_or(0, |position| position.index)
    }

    /// The table of a source, with its hidden rows.
    pub fn table(&self, source: &Source) -> Result<Arc<Table>> {
        match source {
            Source::Part(part) => {
                // The view keeps the part, so its address is its own.
                let key = (None, Arc::as_ptr(part).addr() as u64, part.plain_bytes as usize);
                self.tables.get(key, CACHED_TABLES, || part.table())
            }
            Source::RowGroup(number, row_group) => self.tables.get(
                (Some(*number), row_group.offset, row_group.plain_bytes),
                CACHED_TABLES,
                || self.block(*number)?.table(row_group),
            ),
        }
    }

    /// About the memory of the tables that it keeps.
    pub(crate) fn cached_bytes(&self) -> usize {
        let tables = self.tables.0.borrow();
        tables
            .iter()
            .map(|((.., bytes), _)| bytes * DECODED_PER_PLAIN_BYTE)
            .sum()
    }

    /// What hides rows of a source.
    pub fn mask(&self, source: &Source) -> Mask<'_> {
        let purged_before = match source {
            Source::Part(_) => 0,
            Source::RowGroup(number, _) => self.view.manifest.blocks[*number].purged_before,
        };
        self.view
            .masks
            .of(source.tenant(), source.extent(), purged_before)
    }

    /// The visible rows that are in the window and match. `None` if there is none.
    pub(crate) fn select(
        &self,
        source: &Source,
        filter: &Filter,
        window: Window,
    ) -> Result<Option<(Arc<Table>, Selection)>> {
        let table = self.table(source)?;
        let mut selection = vec![true; table.rows];
        keep_matching(&table, filter, &mut selection)?;
        if !selection.contains(&true) {
            return Ok(None);
        }
        if !source.extent().start_ns.is_within(window) {
            keep_window(&table, window, &mut selection)?;
        }
        self.mask(source).keep_visible(&table, &mut selection)?;
        Ok(selection.contains(&true).then_some((table, selection)))
    }
}
