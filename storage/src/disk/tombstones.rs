//! Tombstones, which hide samples that are deleted but still in RocksDB.
//!
//! A deletion removes samples from memory at once. Flushed rows are immutable, so a tombstone hides their samples
//! instead. It hides the samples of its series and time window in all blocks whose numbers are below its *bound*. These
//! are the blocks that are older than the deletion. Samples that are written later are in later blocks, so the
//! tombstone does not hide them, even at the same timestamps. Every reader of blocks asks [`Tombstones::over`] or
//! `Tombstones::within`.
//!
//! A compaction leaves out hidden samples, and gives the new block a number above all bounds. If a deletion arrives
//! during the compaction, its bound is higher still, so it hides samples of the new block too. A tombstone is dropped
//! when every older block in its window is gone, or was found to hold nothing that the tombstone hides.
//!
//! Tombstones are the leaves of a few immutable trees, whose inner nodes record the series and the window that their
//! leaves cover. So a clone shares nearly all memory with the original, and a reader visits only the tombstones of its
//! series.

use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use quorate_series::varint::{Reader, put_i64, put_u64};
use roaring::{MultiOps as _, RoaringBitmap};
use smallvec::SmallVec;

use crate::disk::block::Block;
use crate::frame::{put_bitmap, take_bitmap};

/// The number of trees of one height that become the children of one node.
const FANOUT: usize = 16;
/// About how much memory a tombstone takes besides its ids.
const TOMBSTONE_BYTES: u64 = 160;

/// Deleted samples of some series.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tombstone {
    pub(crate) series: RoaringBitmap,
    /// The window, inclusive.
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    /// The tombstone's *bound*: blocks with lower numbers are older than the deletion.
    pub(crate) before: u64,
}

impl Tombstone {
    /// Returns a tombstone for all series with ids below `next_id`. Such a tombstone can be recognized because it
    /// includes the id 0, which no series has.
    pub(crate) fn of_all_series(next_id: u64, (start_ms, end_ms): (i64, i64), before: u64) -> Self {
        let mut series = RoaringBitmap::new();
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        series.insert_range(0..=next_id.saturating_sub(1) as u32);
        series.optimize();
        Self {
            series,
            start_ms,
            end_ms,
            before,
        }
    }

    fn window(&self) -> Window {
        Window {
            start_ms: self.start_ms,
            end_ms: self.end_ms,
            before: self.before,
        }
    }
}

/// A tombstone, or a tree of them.
#[derive(Clone, Debug)]
struct Node {
    /// For a tree, the smallest tombstone that covers all its leaves.
    covers: Tombstone,
    /// The height of the tree, which is 0 for a leaf.
    height: u8,
    leaves: usize,
    bytes: u64,
    children: Vec<Arc<Node>>,
}

impl Node {
    fn leaf(tombstone: Tombstone) -> Self {
        Self {
            height: 0,
            leaves: 1,
            bytes: TOMBSTONE_BYTES + tombstone.series.serialized_size() as u64,
            children: Vec::new(),
            covers: tombstone,
        }
    }

    /// Returns a node above `children`, or `None` if there are none.
    fn above(children: Vec<Arc<Node>>, height: u8) -> Option<Arc<Self>> {
        let covered = || children.iter().map(|child| &child.covers);
        let covers = Tombstone {
            start_ms: covered().map(|t| t.start_ms).min()?,
            end_ms: covered().map(|t| t.end_ms).max()?,
            before: covered().map(|t| t.before).max()?,
            series: covered().map(|t| &t.series).union(),
        };
        Some(Arc::new(Self {
            covers,
            height,
            leaves: children.iter().map(|child| child.leaves).sum(),
            bytes: children.iter().map(|child| child.bytes).sum(),
            children,
        }))
    }

    /// Returns the tree of the leaves that `keep` accepts. `keep` must accept a tree if it accepts any of its leaves.
    fn filtered(self: &Arc<Self>, keep: &impl Fn(&Tombstone) -> bool) -> Option<Arc<Self>> {
        if !keep(&self.covers) {
            return None;
        }
        let children = self.children.iter().filter_map(|child| child.filtered(keep));
        let children: Vec<_> = children.collect();
        if self.height == 0 || children.iter().map(|child| child.leaves).sum::<usize>() == self.leaves {
            return Some(self.clone());
        }
        Self::above(children, self.height)
    }
}

/// Visits the leaves that `wanted` accepts, oldest first. `wanted` must accept a tree if it accepts any of its leaves.
fn visit<'a>(
    nodes: &'a [Arc<Node>],
    wanted: &impl Fn(&Tombstone) -> bool,
    found: &mut impl FnMut(&'a Tombstone),
) {
    for node in nodes.iter().filter(|node| wanted(&node.covers)) {
        match node.height {
            0 => found(&node.covers),
            _ => visit(&node.children, wanted, found),
        }
    }
}

/// All tombstones of a shard.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tombstones {
    /// The trees, oldest first, which is also by descending height. There are fewer than [`FANOUT`] trees of each
    /// height.
    trees: Vec<Arc<Node>>,
    /// For each block number, the highest bound up to which the tombstones are known to hide nothing in that block. The
    /// map is not persisted, so after a restart the block is read again.
    unaffected: Arc<BTreeMap<u64, u64>>,
}

impl PartialEq for Tombstones {
    fn eq(&self, other: &Self) -> bool {
        self.list() == other.list()
    }
}

/// The samples of one series that tombstones hide.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mask {
    /// The hidden windows, ascending and disjoint.
    windows: SmallVec<Window, 1>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Window {
    start_ms: i64,
    end_ms: i64,
    before: u64,
}

impl Mask {
    /// Builds a mask from windows that may overlap. Where they do, the highest bound wins.
    fn of(mut windows: SmallVec<Window, 1>) -> Self {
        if windows.len() < 2 {
            return Self { windows };
        }
        windows.sort_unstable_by_key(|w| w.start_ms);
        let mut later = windows.iter().peekable();
        let mut open = BinaryHeap::<(u64, i64)>::new();
        let mut disjoint = SmallVec::new();
        let mut at_ms = Some(i64::MIN);
        while let Some(start_ms) = at_ms {
            while let Some(w) = later.next_if(|w| w.start_ms <= start_ms) {
                open.push((w.before, w.end_ms));
            }
            while open.peek().is_some_and(|(_, end_ms)| *end_ms < start_ms) {
                open.pop();
            }
            at_ms = later.peek().map(|w| w.start_ms);
            if let Some(&(before, end_ms)) = open.peek() {
                let end_ms = at_ms.map_or(end_ms, |next_ms| end_ms.min(next_ms - 1));
                disjoint.push(Window {
                    start_ms,
                    end_ms,
                    before,
                });
                at_ms = end_ms.checked_add(1);
            }
        }
        Self { windows: disjoint }
    }

    /// Whether the sample at this time is deleted from this block.
    #[inline]
    pub(crate) fn hides(&self, block: u64, timestamp_ms: i64) -> bool {
        self.hides_within(block, timestamp_ms, timestamp_ms)
    }

    /// Whether the mask hides any time of an inclusive window in this block.
    #[inline]
    fn hides_within(&self, block: u64, start_ms: i64, end_ms: i64) -> bool {
        let first = self.windows.partition_point(|w| w.end_ms < start_ms);
        let mut touched = self.windows[first..].iter().take_while(|w| w.start_ms <= end_ms);
        touched.any(|w| block < w.before)
    }

    /// Whether nothing of the series is hidden.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.windows.is_empty()
    }
}

impl Tombstones {
    /// Returns the mask that hides the deleted samples of a series.
    pub(crate) fn over(&self, series: u64) -> Mask {
        self.within(series, i64::MIN, i64::MAX)
    }

    /// Like `over`, for a reader that asks only about the times in an inclusive window.
    pub(crate) fn within(&self, series: u64, start_ms: i64, end_ms: i64) -> Mask {
        let Ok(id) = u32::try_from(series) else {
            return Mask::default();
        };
        self.mask(&|t| t.start_ms <= end_ms && t.end_ms >= start_ms && t.series.contains(id))
    }

    fn mask(&self, wanted: &impl Fn(&Tombstone) -> bool) -> Mask {
        let mut windows = SmallVec::new();
        visit(&self.trees, wanted, &mut |t| windows.push(t.window()));
        Mask::of(windows)
    }

    fn list(&self) -> Vec<&Tombstone> {
        let mut list = Vec::with_capacity(self.len());
        visit(&self.trees, &|_| true, &mut |t| list.push(t));
        list
    }

    /// Adds a tombstone. If a recent tombstone, which is not yet part of a larger tree, has the same window and bound,
    /// the series are added to that tombstone instead.
    pub(crate) fn add(&mut self, mut tombstone: Tombstone) {
        let same = |node: &&mut Arc<Node>| node.height == 0 && node.covers.window() == tombstone.window();
        match self.trees.iter_mut().find(same) {
            Some(known) => {
                let known = Arc::make_mut(known);
                tombstone.series |= std::mem::take(&mut known.covers.series);
                *known = Node::leaf(tombstone);
            }
            None => self.push(tombstone),
        }
    }

    fn push(&mut self, tombstone: Tombstone) {
        self.trees.push(Arc::new(Node::leaf(tombstone)));
        let mut height = 0;
        while let Some(first) = self.trees.len().checked_sub(FANOUT)
            && self.trees[first].height == height
        {
            height += 1;
            let children = self.trees.split_off(first);
            self.trees.extend(Node::above(children, height));
        }
    }

    /// Notes that the tombstones with bounds up to `bound` hide nothing of a block.
    pub(crate) fn note_unaffected(&mut self, block: u64, bound: u64) {
        Arc::make_mut(&mut self.unaffected).insert(block, bound);
    }

    /// Copies what `note_unaffected` has recorded in `later`, which is a newer version of these tombstones.
    pub(crate) fn note_unaffected_of(&mut self, later: &Self) {
        self.unaffected = later.unaffected.clone();
    }

    /// Returns the bound up to which tombstones hide nothing in a block. Only tombstones with higher bounds may hide
    /// samples in it.
    fn unaffected_up_to(&self, block: &Block) -> u64 {
        let noted = self.unaffected.get(&block.number);
        noted.copied().unwrap_or(block.number)
    }

    /// For each block, whether tombstones may hide samples of it.
    pub(crate) fn affect(&self, blocks: &[Block]) -> Vec<bool> {
        let all = self.mask(&|_| true);
        let affects = |g: &Block| all.hides_within(self.unaffected_up_to(g), g.min_ms, g.max_ms);
        blocks.iter().map(affects).collect()
    }

    /// Removes the blocks that a [tombstone of all series](Tombstone::of_all_series) hides. Such a tombstone spans
    /// whole days.
    pub(crate) fn drop_hidden(&self, blocks: &mut Vec<Block>) {
        let of_all = self.over(0);
        blocks.retain(|g| !of_all.hides(g.number, g.min_ms));
    }

    /// The highest bound of the tombstones whose windows touch any of these blocks; 0 if there is none.
    pub(crate) fn highest_bound(&self, blocks: &[Block]) -> u64 {
        let touches = |t: &Tombstone| {
            let mut all = blocks.iter();
            all.any(|g| g.min_ms <= t.end_ms && g.max_ms >= t.start_ms)
        };
        let mut highest = 0;
        visit(&self.trees, &touches, &mut |t| highest = t.before.max(highest));
        highest
    }

    /// Drops the tombstones that hide nothing. `blocks` must list all blocks that are still being read.
    pub(crate) fn prune(&mut self, blocks: &[Block]) {
        let highest = self.trees.iter().map(|tree| tree.covers.before).max();
        let mut older: Vec<(i64, i64, u64)> = blocks
            .iter()
            .map(|g| (g.min_ms, g.max_ms, self.unaffected_up_to(g)))
            .filter(|(.., bound)| Some(*bound) < highest)
            .collect();
        older.sort_unstable();
        let widths = older.iter().map(|(min_ms, max_ms, _)| max_ms.abs_diff(*min_ms));
        let widest_ms = widths.max().unwrap_or_default();
        let hides = |t: &Tombstone| {
            let earliest_ms = t.start_ms.saturating_sub_unsigned(widest_ms);
            let near = &older[older.partition_point(|(min_ms, ..)| *min_ms < earliest_ms)..];
            let mut near = near.iter().take_while(|(min_ms, ..)| *min_ms <= t.end_ms);
            near.any(|(_, max_ms, bound)| *max_ms >= t.start_ms && *bound < t.before)
        };
        self.trees = self.trees.iter().filter_map(|t| t.filtered(&hides)).collect();
        // Keep the entries of `unaffected` only for blocks that still exist, and only if any tombstone is left.
        let noted = |g: &Block| Some((g.number, *self.unaffected.get(&g.number)?));
        let noted = blocks.iter().filter_map(noted);
        self.unaffected = Arc::new(noted.filter(|_| !self.trees.is_empty()).collect());
    }

    /// Adjusts the bounds after the blocks `old` were renumbered as `new`, whose numbers are all below `end`.
    pub(crate) fn renumber(&mut self, old: &[Block], new: &[Block], end: u64) {
        for tombstone in std::mem::take(self).list() {
            let older = old.partition_point(|g| g.number < tombstone.before);
            self.push(Tombstone {
                before: new.get(older).map_or(end, |g| g.number),
                ..tombstone.clone()
            });
        }
    }

    /// Returns the number of tombstones.
    pub(crate) fn len(&self) -> usize {
        self.trees.iter().map(|tree| tree.leaves).sum()
    }

    /// Returns the approximate memory of the tombstones, in bytes. Their encoding is smaller than that.
    pub(crate) fn bytes(&self) -> u64 {
        self.trees.iter().map(|tree| tree.bytes).sum()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.len() as u64);
        for tombstone in self.list() {
            put_u64(out, tombstone.before);
            put_i64(out, tombstone.start_ms);
            put_i64(out, tombstone.end_ms);
            put_bitmap(out, &tombstone.series);
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut all = Self::default();
        for _ in 0..reader.varint_usize().filter(|n| *n <= reader.remaining())? {
            all.push(Tombstone {
                before: reader.varint()?,
                start_ms: reader.varint_i64()?,
                end_ms: reader.varint_i64()?,
                series: take_bitmap(reader)?,
            });
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests;
