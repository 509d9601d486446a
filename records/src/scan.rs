//! Finds the parts and row groups that a read has to look at, and the rows in them that it may see.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashSet;
use quorate_attribute::{Text, Window};

use crate::archived::Item;
use crate::archived_file::Access;
use crate::block::{Block, Holding, Interval, OpenBlock, RowGroup};
use crate::entry::Position;
use crate::error::{Result, StoreError};
use crate::extent::Extent;
use crate::field::{EVERY_RECORD, Filter};
use crate::head::Head;
use crate::index::lookup_of;
use crate::keys::Lookup;
use crate::manifest::Manifest;
use crate::masks::{Mask, Masks};
use crate::part::{Part, short_key};
use crate::rows::Rows;
use crate::select::{Selection, keep_matching, keep_window, selected};
use crate::signal::Signal;
use crate::table::Table;

/// The maximum number of blocks that a read keeps open, together with their directories of row groups.
const CACHED_BLOCKS: usize = 24;
/// The maximum number of parts and row groups that a read caches, together with their decoded columns.
const CACHED_TABLES: usize = 8;

/// The approximate factor by which a table grows in memory when it is decoded, because decoded codes and numbers are
/// wider.
const DECODED_PER_PLAIN_BYTE: usize = 3;

/// The state of a replica at one position of the log. A view pins its files.
#[derive(Clone, Default)]
pub(crate) struct View {
    pub(crate) position: Option<Position>,
    pub(crate) head: Head,
    pub(crate) manifest: Arc<Manifest>,
    pub(crate) masks: Arc<Masks>,
    /// Whether the view leaves out the archived records.
    pub(crate) omits_archive: bool,
}

/// A block of a view.
#[derive(Clone, Copy)]
pub(crate) struct Viewed<'a> {
    pub(crate) block: &'a Arc<Block>,
    /// The block no longer contains any record that was deleted by an entry before this log index.
    pub(crate) purged_before: u64,
    /// The block's records of entries before this index are hidden.
    pub(crate) first_index: u64,
}

impl View {
    /// Returns a view of the state that survives a restart.
    pub(crate) fn durable(manifest: Arc<Manifest>) -> View {
        View {
            position: manifest.progress.position,
            masks: manifest.masks.clone(),
            manifest,
            ..View::default()
        }
    }

    pub(crate) fn without_archive(self) -> View {
        View {
            omits_archive: true,
            ..self
        }
    }

    pub(crate) fn items(&self) -> &[Item] {
        if self.omits_archive {
            &[]
        } else {
            &self.masks.archived.items
        }
    }

    /// Whether the block with this number is archived. Blocks are numbered in the order of their entries, so the
    /// archived ones come first.
    pub(crate) fn is_archived(&self, number: usize) -> bool {
        number < self.items().len()
    }

    pub(crate) fn block(&self, number: usize) -> Viewed<'_> {
        let Some(item) = self.items().get(number) else {
            let listed = &self.manifest.blocks[number - self.items().len()];
            return Viewed {
                block: &listed.block,
                purged_before: listed.purged_before,
                first_index: self.masks.first_local(),
            };
        };
        Viewed {
            block: &item.block,
            purged_before: item.purged_before,
            first_index: item.entries.start,
        }
    }

    pub(crate) fn blocks(&self) -> impl Iterator<Item = Viewed<'_>> {
        (0..self.items().len() + self.manifest.blocks.len()).map(|number| self.block(number))
    }

    /// Returns the parts in the head, except those whose records are already archived.
    fn parts(&self) -> impl Iterator<Item = &Arc<Part>> {
        let first_local = self.masks.first_local();
        self.head
            .parts()
            .filter(move |part| part.arrival.index >= first_local)
    }

    /// The tenant and extent of each part, and of each tenant's records in each block. Local copies of archived records
    /// are left out.
    pub(crate) fn extents(&self) -> impl Iterator<Item = (&str, &Extent)> {
        let holdings = self.blocks().flat_map(|viewed| {
            let tenants = viewed.block.summary.tenants.iter();
            tenants.filter(move |(_, holding)| holding.extent.index.max >= viewed.first_index)
        });
        let flushed = holdings.map(|(tenant, holding)| (&**tenant, &holding.extent));
        flushed.chain(self.parts().map(|part| (&*part.tenant, &part.extent)))
    }

    /// Returns the intervals of the blocks, followed by one interval for each part, in the order of their entries.
    pub(crate) fn intervals(&self) -> impl Iterator<Item = Interval> {
        let flushed = self.blocks().flat_map(|viewed| {
            let intervals = viewed.block.summary.intervals.iter().copied();
            intervals.filter(move |interval| interval.last_index >= viewed.first_index)
        });
        flushed.chain(self.parts().map(|part| Interval::of(part)))
    }
}

/// The location of a table: a part in memory, or a row group in a block.
#[derive(Clone)]
pub enum Source {
    /// A part in the head.
    Part(Arc<Part>),
    /// A row group, with the number of its block.
    RowGroup(usize, RowGroup),
}

impl Source {
    /// Returns the tenant whose records the source has.
    pub fn tenant(&self) -> &Text {
        match self {
            Source::Part(part) => &part.tenant,
            Source::RowGroup(_, row_group) => &row_group.tenant,
        }
    }

    /// Returns the number of a row group's block and its offset in that block, or `None` for a part.
    pub(crate) fn position(&self) -> Option<(usize, u64)> {
        match self {
            Source::Part(_) => None,
            Source::RowGroup(number, row_group) => Some((*number, row_group.offset)),
        }
    }

    /// Returns the bounds of the source's records.
    pub fn extent(&self) -> &Extent {
        match self {
            Source::Part(part) => &part.extent,
            Source::RowGroup(_, row_group) => &row_group.extent,
        }
    }
}

/// A set of short hashes of run keys. It can rule out a part without unpacking it.
pub struct RunKeys(HashSet<u32>);

impl RunKeys {
    /// Creates a set from these run keys.
    pub fn new(keys: impl Iterator<Item = u128>) -> RunKeys {
        RunKeys(keys.map(short_key).collect())
    }

    /// Whether `source` may have a run with one of the keys. Only `false` is certain.
    pub fn may_be_in(&self, source: &Source) -> bool {
        match source {
            Source::Part(part) => part.short_keys.iter().any(|key| self.0.contains(key)),
            Source::RowGroup(..) => true,
        }
    }
}

/// A small cache that evicts the least recently used entry.
pub(crate) struct Cache<K, V>(RefCell<VecDeque<(K, Arc<V>)>>);

impl<K: PartialEq, V> Cache<K, V> {
    pub(crate) fn get(&self, key: K, capacity: usize, load: impl FnOnce() -> Result<V>) -> Result<Arc<V>> {
        let mut entries = self.0.borrow_mut();
        let found = entries.iter().position(|(other, _)| *other == key);
        let value = match found.and_then(|index| entries.remove(index)) {
            Some((_, value)) => value,
            None => Arc::new(load()?),
        };
        entries.truncate(capacity - 1);
        entries.push_front((key, value.clone()));
        Ok(value)
    }
}

/// Reads the tables of a store at one position, and caches the most recently used ones.
pub struct Scanner {
    pub(crate) signal: &'static Signal,
    pub(crate) view: View,
    pub(crate) access: Access,
    /// The block and offset of each row group that was requested from the archive.
    pub(crate) requested: RefCell<HashSet<(usize, u64)>>,
    /// How many bytes the next request to the archive may ask for.
    pub(crate) ahead_bytes: Cell<usize>,
    /// A cache of index lookups. For a block and a lookup, it has the offsets of the row groups that satisfy the
    /// lookup.
    pub(crate) looked_up: Cache<(usize, Lookup), Vec<u64>>,
    blocks: Cache<usize, OpenBlock>,
    /// The cached tables, keyed by block, offset and uncompressed size. A part has no block, and uses its address as
    /// the offset.
    tables: Cache<(Option<usize>, u64, usize), Table>,
}

impl Scanner {
    pub(crate) fn new(signal: &'static Signal, view: View, access: Access) -> Scanner {
        Scanner {
            signal,
            view,
            access,
            requested: RefCell::default(),
            ahead_bytes: Cell::default(),
            looked_up: Cache(RefCell::default()),
            blocks: Cache(RefCell::default()),
            tables: Cache(RefCell::default()),
        }
    }

    pub(crate) fn block(&self, number: usize) -> Result<Arc<OpenBlock>> {
        let open = || self.view.block(number).block.open(self.signal, &self.access);
        self.blocks.get(number, CACHED_BLOCKS, open)
    }

    /// Returns the blocks that have unexpired records of a tenant, oldest first. Each comes as its number and the
    /// tenant's `Holding`.
    pub(crate) fn holdings(&self, tenant: &str) -> impl Iterator<Item = (usize, &Holding)> {
        self.view
            .blocks()
            .enumerate()
            .filter_map(move |(number, viewed)| {
                let holding = viewed.block.summary.tenants.get(tenant)?;
                let is_hidden = self
                    .view
                    .masks
                    .hides_all(tenant, &holding.extent, viewed.first_index);
                (!is_hidden).then_some((number, holding))
            })
    }

    /// Returns the unexpired parts of a tenant, oldest first.
    pub(crate) fn parts(&self, tenant: &str) -> impl Iterator<Item = &Arc<Part>> {
        let first_index = self.view.masks.first_visible(tenant);
        self.view
            .parts()
            .filter(move |part| *part.tenant == *tenant && part.arrival.index >= first_index)
    }

    /// Visits the parts and row groups whose extents `wanted` accepts, oldest first and for all tenants. `wanted` is
    /// also called with the extents of whole blocks.
    pub fn each_source(
        &self,
        wanted: impl Fn(&Extent) -> bool,
        visit: impl FnMut(Source) -> Result<()>,
    ) -> Result<()> {
        self.each_source_by_tenant(|_, extent| wanted(extent), visit)
    }

    /// Like `each_source`, but `wanted` also gets the tenant.
    pub(crate) fn each_source_by_tenant(
        &self,
        wanted: impl Fn(&str, &Extent) -> bool,
        mut visit: impl FnMut(Source) -> Result<()>,
    ) -> Result<()> {
        let is_wanted = |tenant: &str, extent: &Extent, first_index| {
            wanted(tenant, extent) && !self.view.masks.hides_all(tenant, extent, first_index)
        };
        for (
            number,
            Viewed {
                block, first_index, ..
            },
        ) in self.view.blocks().enumerate()
        {
            let mut tenants = block.summary.tenants.iter();
            if !tenants.any(|(tenant, holding)| is_wanted(tenant, &holding.extent, first_index)) {
                continue;
            }
            let open = self.block(number)?;
            self.access
                .prefetch(open.file.frames_of(block.summary.directory()))?;
            let row_groups = open.row_groups()?.iter();
            let row_groups =
                row_groups.filter(|row_group| is_wanted(&row_group.tenant, &row_group.extent, first_index));
            let sources =
                Vec::from_iter(row_groups.map(|row_group| Source::RowGroup(number, row_group.clone())));
            for (index, source) in sources.iter().enumerate() {
                self.read_ahead(&sources[index..])?;
                visit(source.clone())?;
            }
        }
        let mut parts = self
            .view
            .parts()
            .filter(|part| is_wanted(&part.tenant, &part.extent, 0));
        parts.try_for_each(|part| visit(Source::Part(part.clone())))
    }

    /// Returns the sum of the hashes of the visible records in `entries`, and the number of those records.
    pub(crate) fn sum_of(&self, entries: Range<u64>, stop: &dyn Fn() -> bool) -> Result<(u128, u64)> {
        let mut sum = 0u128;
        let mut records = 0;
        let mut scratch = Vec::new();
        let add = |source| {
            StoreError::unless(stop)?;
            if let Some((table, selection)) = self.select(&source, &EVERY_RECORD, Window::ALL)? {
                let rows = Rows::of(&table)?;
                for row in selected(&selection).filter(|row| entries.contains(&rows.arrivals[*row].index)) {
                    sum = sum.wrapping_add(rows.hash(row, source.tenant(), &mut scratch)?);
                    records += 1;
                }
            }
            Ok(())
        };
        self.each_source(
            |extent| extent.index.max >= entries.start && extent.index.min < entries.end,
            add,
        )?;
        Ok((sum, records))
    }

    /// The row groups of a block that may have matching records, in their order.
    pub(crate) fn row_groups(
        &self,
        number: usize,
        tenant: &str,
        filter: &Filter,
        window: Window,
    ) -> Result<Vec<Source>> {
        let lookup = lookup_of(self.signal, filter);
        self.sources_with(&[number], tenant, &lookup, |extent| {
            extent.may_match(filter, window)
        })
    }

    /// Returns the row groups of some blocks that satisfy a lookup, are chosen by `wanted` and have unexpired records
    /// of the tenant. `numbers` must list archived blocks first.
    pub(crate) fn sources_with(
        &self,
        numbers: &[usize],
        tenant: &str,
        lookup: &Lookup,
        wanted: impl Fn(&Extent) -> bool,
    ) -> Result<Vec<Source>> {
        let mut sources = Vec::new();
        for (number, row_groups) in numbers.iter().zip(self.look_up(numbers, lookup)?) {
            sources.extend(self.sources(*number, tenant, &row_groups, &wanted)?);
        }
        Ok(sources)
    }

    /// Returns the row groups in `row_groups` that `wanted` chooses and that have unexpired records of the tenant.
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
        let first_index = self.view.block(number).first_index;
        let row_groups = row_groups
            .iter()
            .map(|row_group| &all[*row_group as usize])
            .filter(|row_group| {
                *row_group.tenant == *tenant
                    && wanted(&row_group.extent)
                    && !self.view.masks.hides_all(tenant, &row_group.extent, first_index)
            });
        Ok(row_groups
            .map(|row_group| Source::RowGroup(number, row_group.clone()))
            .collect())
    }

    /// Returns the index of the last entry whose effect the scanner shows, or 0.
    pub fn applied_index(&self) -> u64 {
        self.view.position.map_or(0, |position| position.index)
    }

    /// Returns the table of a source, including its hidden rows.
    pub fn table(&self, source: &Source) -> Result<Arc<Table>> {
        match source {
            Source::Part(part) => {
                // The view keeps the part alive, so no other part can have its address.
                let key = (None, Arc::as_ptr(part).addr() as u64, part.plain_bytes as usize);
                self.tables.get(key, CACHED_TABLES, || part.table())
            }
            Source::RowGroup(number, row_group) => self.tables.get(
                (Some(*number), row_group.offset, row_group.plain_bytes),
                CACHED_TABLES,
                || {
                    self.read_ahead([source])?;
                    self.block(*number)?.table(row_group)
                },
            ),
        }
    }

    /// Returns the approximate memory of the cached tables.
    pub(crate) fn cached_bytes(&self) -> usize {
        let tables = self.tables.0.borrow();
        tables
            .iter()
            .map(|((.., bytes), _)| bytes * DECODED_PER_PLAIN_BYTE)
            .sum()
    }

    /// Returns the mask that hides rows of a source.
    pub fn mask(&self, source: &Source) -> Mask<'_> {
        let masks = &self.view.masks;
        let tenant = source.tenant();
        let extent = source.extent();
        match source {
            Source::Part(_) => masks.of(tenant, extent, 0, masks.first_local()),
            Source::RowGroup(number, _) => self.mask_in_block(*number, tenant, extent),
        }
    }

    pub(crate) fn mask_in_block(&self, number: usize, tenant: &str, extent: &Extent) -> Mask<'_> {
        let viewed = self.view.block(number);
        self.view
            .masks
            .of(tenant, extent, viewed.purged_before, viewed.first_index)
    }

    /// Returns the table of a source, with a selection of its visible rows that start in the window and match the
    /// filter. Returns `None` if there is no such row.
    pub(crate) fn select(
        &self,
        source: &Source,
        filter: &Filter,
        window: Window,
    ) -> Result<Option<(Arc<Table>, Selection)>> {
        let table = self.table(source)?;
        let mut selection = vec![true; table.rows];
        let filter = self.simplified(filter, source)?;
        keep_matching(&table, &filter, &mut selection)?;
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
