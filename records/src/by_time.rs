//! Iterates over the parts and row groups that may match, in the order of their times. A block is opened only when the
//! iteration reaches it.

use std::collections::BinaryHeap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use quorate_attribute::Window;

use crate::error::Result;
use crate::extent::Extent;
use crate::field::Filter;
use crate::index::lookup_of;
use crate::keys::Lookup;
use crate::prefetch::MAX_BLOCKS_AT_ONCE;
use crate::reader::Reader;
use crate::scan::Source;
use crate::select::{Selection, keep};
use crate::table::Table;

/// The number of archived blocks that are opened together the first time. Each further batch is four times as large, up
/// to `MAX_BLOCKS_AT_ONCE`.
const FIRST_ARCHIVED_BLOCKS: usize = 8;

enum Pending {
    Block(usize),
    Source(Source),
}

/// The matching rows of a part or row group.
pub struct Found {
    /// The part or row group.
    pub table: Arc<Table>,
    /// The table's matching rows, of which there may be none.
    pub selection: Selection,
    /// Orders the tables that have records of the same entry: a table with earlier records has a lower number.
    pub number: usize,
}

/// Iterates over tables by time. If several tables begin at the same time in the window, they are ordered by their
/// [numbers](Found::number), in the same direction as the times.
pub struct ByTime<'a> {
    reader: &'a Reader,
    filter: Filter,
    lookup: Lookup,
    window: Window,
    entries: RangeInclusive<u64>,
    /// The mask that the keys in `order` are XORed with. It is all ones when going forward, which reverses the order of
    /// the heap.
    flip: u64,
    /// A heap of the pending blocks and sources. Each key has two numbers: the first start time that the iteration can
    /// meet in the block or source, and its index in `pending`.
    order: BinaryHeap<(u64, u64)>,
    pending: Vec<Option<Pending>>,
    archived_at_once: usize,
}

impl Reader {
    /// Iterates over the parts and row groups that may match, in descending order of the latest start time of their
    /// records.
    pub fn newest_first(&self, filter: Filter, window: Window) -> ByTime<'_> {
        self.by_time(filter, window, 0..=u64::MAX, false)
    }

    /// Like `newest_first`, but only for the records of the log entries in `entries`. If `is_forward` is set, it
    /// iterates in ascending order of the earliest start time instead.
    pub fn by_time(
        &self,
        filter: Filter,
        window: Window,
        entries: RangeInclusive<u64>,
        is_forward: bool,
    ) -> ByTime<'_> {
        let mut walk = ByTime {
            reader: self,
            lookup: lookup_of(self.scanner.signal, &filter),
            filter,
            window,
            entries,
            flip: if is_forward { u64::MAX } else { 0 },
            order: BinaryHeap::new(),
            pending: Vec::new(),
            archived_at_once: FIRST_ARCHIVED_BLOCKS,
        };
        for (number, holding) in self.scanner.holdings(&self.tenant) {
            if walk.wants(&holding.extent) && holding.may_start_in(window) {
                walk.push(Pending::Block(number), holding.extent);
            }
        }
        for part in self.scanner.parts(&self.tenant) {
            if walk.wants(&part.extent) {
                walk.push(Pending::Source(Source::Part(part.clone())), part.extent);
            }
        }
        walk
    }
}

impl ByTime<'_> {
    fn wants(&self, extent: &Extent) -> bool {
        extent.index.min.max(*self.entries.start()) <= extent.index.max.min(*self.entries.end())
            && extent.may_match(&self.filter, self.window)
    }

    fn push(&mut self, pending: Pending, extent: Extent) {
        let first_ns = match self.flip {
            0 => extent.start_ns.max.min(self.window.end_ns),
            _ => extent.start_ns.min.max(self.window.start_ns),
        };
        self.order
            .push((first_ns ^ self.flip, self.pending.len() as u64 ^ self.flip));
        self.pending.push(Some(pending));
    }

    /// Returns the time at which the iteration continues, or `None` at the end. No remaining record comes before that
    /// time in the direction of the iteration.
    pub fn next_ns(&self) -> Option<u64> {
        self.order.peek().map(|(first_ns, _)| first_ns ^ self.flip)
    }

    /// Returns the indexes in `pending` that `is_wanted` chooses, in the order in which they will be visited.
    fn upcoming(&self, is_wanted: impl Fn(&Pending) -> bool) -> Vec<usize> {
        let pending_index = |(_, pending_index): &(u64, u64)| (pending_index ^ self.flip) as usize;
        let mut turns = Vec::from_iter(
            self.order
                .iter()
                .filter(|turn| self.pending[pending_index(turn)].as_ref().is_some_and(&is_wanted)),
        );
        turns.sort_unstable();
        turns.into_iter().rev().map(pending_index).collect()
    }

    /// Adds the row groups of a block that may match to the pending sources. If the block is archived, the next
    /// archived blocks are opened along with it.
    fn open(&mut self, block: usize) -> Result<()> {
        let reader = self.reader;
        let mut blocks = vec![block];
        let view = &reader.scanner.view;
        if view.is_archived(block) {
            let next =
                self.upcoming(|pending| matches!(pending, Pending::Block(next) if view.is_archived(*next)));
            for pending_index in next.into_iter().take(self.archived_at_once - 1) {
                if let Some(Pending::Block(next)) = self.pending[pending_index].take() {
                    blocks.push(next);
                }
            }
            self.archived_at_once = (4 * self.archived_at_once).min(MAX_BLOCKS_AT_ONCE);
        }
        let sources = reader
            .scanner
            .sources_with(&blocks, &reader.tenant, &self.lookup, |extent| self.wants(extent))?;
        for source in sources {
            let extent = *source.extent();
            self.push(Pending::Source(source), extent);
        }
        Ok(())
    }

    fn read_ahead(&self, first: &Source) -> Result<()> {
        let scanner = &self.reader.scanner;
        if !scanner.must_request(first) {
            return Ok(());
        }
        let next =
            self.upcoming(|pending| matches!(pending, Pending::Source(next) if scanner.must_request(next)));
        let next = next
            .into_iter()
            .filter_map(|pending_index| match &self.pending[pending_index] {
                Some(Pending::Source(source)) => Some(source),
                _ => None,
            });
        scanner.read_ahead([first].into_iter().chain(next))
    }

    /// Opens one block, or reads one part or row group. Returns `None` if it only opened a block, or could rule out the
    /// part or row group. So `None` doesn't mean that the iteration has ended: use `next_ns` to check for the end.
    pub fn step(&mut self) -> Result<Option<Found>> {
        let Some(number) = self
            .order
            .pop()
            .map(|(_, pending_index)| (pending_index ^ self.flip) as usize)
        else {
            return Ok(None);
        };
        let scanner = &self.reader.scanner;
        match self.pending[number].take() {
            Some(Pending::Source(Source::Part(part))) if !part.may_have(&self.lookup)? => Ok(None),
            Some(Pending::Source(source)) => {
                self.read_ahead(&source)?;
                let Some((table, mut selection)) = scanner.select(&source, &self.filter, self.window)? else {
                    return Ok(None);
                };
                let index = source.extent().index;
                if !self.entries.contains(&index.min) || !self.entries.contains(&index.max) {
                    keep(&mut selection, table.arrivals()?, |arrival| {
                        self.entries.contains(&arrival.index)
                    });
                }
                Ok(Some(Found {
                    table,
                    selection,
                    number,
                }))
            }
            Some(Pending::Block(block)) => self.open(block).map(|()| None),
            None => Ok(None),
        }
    }
}
