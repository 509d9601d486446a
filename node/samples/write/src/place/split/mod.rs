//! Keeps every part small enough for an entry of the log, whatever a request holds (ACK-6).
//!
//! A long series is cut into *pieces*, and a shard gets another part when its last part is full. The parts of a shard
//! are committed one after another, so a series keeps its order.

use std::ops::Range;

use quorate_ingest::{HistogramRef, SeriesRef};
use quorate_storage::{MAX_EXEMPLAR_LABELS_BYTES, MAX_HISTOGRAM_CELLS, PartBuilder};

use super::ShardPart;
use super::histogram::cells_of;

/// Once a part reaches this estimated size, no more pieces are added to it.
///
/// The true size is less than three times the estimate, so even with its last piece, a part stays below the 4 MiB of a
/// Raft entry. A part that has only one piece, with two label sets of 1 MiB each, stays below that limit too.
const PART_BYTES: usize = 1 << 20;
/// The maximum size of a piece, without its labels.
const PIECE_BYTES: usize = 512 << 10;
/// The maximum size of a float sample or a delta in a part, including its timestamp and its reference to the series.
const SAMPLE_BYTES: usize = 34;
/// The maximum size of a histogram, without its buckets, spans and bounds. Each of those takes at most `CELL_BYTES`.
const HISTOGRAM_BYTES: usize = 96;
const CELL_BYTES: usize = 10;
/// The maximum number of float samples in a piece.
pub(super) const PIECE_SAMPLES: usize = PIECE_BYTES / SAMPLE_BYTES;
/// The number of single samples that are added to a part between two checks of its size.
const UNCHECKED_SAMPLES: usize = 1_024;

/// A range of the items of a series. The items are numbered with the float samples first, then the histograms, then the
/// exemplars, because a shard applies them in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Piece {
    from: u32,
    to: u32,
}

impl Piece {
    /// The piece that covers a whole series with one sample.
    pub(super) const SINGLE: Piece = Piece { from: 0, to: 1 };

    /// Returns the piece with these items. A batch has fewer than 2^32 items, because it has at most 1 GiB.
    pub(super) fn of(items: Range<usize>) -> Piece {
        Piece {
            from: items.start as u32,
            to: items.end as u32,
        }
    }

    /// The pieces of a series, in order.
    pub(super) fn all<'a>(series: &SeriesRef<'a>) -> impl Iterator<Item = Piece> + use<'a> {
        let numbers = std::iter::repeat_n(SAMPLE_BYTES, series.timestamps().len());
        // The sizes are capped, because histograms and exemplars above the limits are left out of the part.
        let histogram_bytes =
            |sent: HistogramRef<'_>| HISTOGRAM_BYTES + CELL_BYTES * cells_of(&sent).min(MAX_HISTOGRAM_CELLS);
        let exemplars = series.exemplars().map(|sent| {
            let labels = sent.labels().map(|(name, value)| name.len() + value.len() + 4);
            SAMPLE_BYTES + labels.sum::<usize>().min(MAX_EXEMPLAR_LABELS_BYTES)
        });
        let histograms = series.histograms().map(histogram_bytes);
        let mut sizes = numbers.chain(histograms).chain(exemplars).peekable();
        let mut to = 0;
        std::iter::from_fn(move || {
            let from = to;
            let mut bytes = sizes.next()?;
            to += 1;
            while let Some(size) = sizes.next_if(|size| bytes + size <= PIECE_BYTES) {
                to += 1;
                bytes += size;
            }
            Some(Piece::of(from..to))
        })
    }

    /// Returns the intersection of the piece with `items`, or `None` if it is empty.
    pub(super) fn within(self, items: &Range<usize>) -> Option<Piece> {
        let shared = (self.from as usize).max(items.start)..(self.to as usize).min(items.end);
        (!shared.is_empty()).then(|| Piece::of(shared))
    }

    /// Returns the indexes of this piece's items within one of the series' lists, such as its histograms. That list has
    /// `count` items, and `before` other items precede it in the numbering of a piece.
    pub(super) fn among(self, before: usize, count: usize) -> Range<usize> {
        let index_of = |item: u32| (item as usize).saturating_sub(before).min(count);
        index_of(self.from)..index_of(self.to)
    }
}

/// The parts of a request that are being built. The parts of one shard are in the order in which they have to be
/// committed.
pub(super) struct PartSplitter<'a> {
    tenant: &'a str,
    epoch: u64,
    starts: bool,
    pub(super) all: Vec<ShardPart>,
    /// For each shard, the position of its last part in `all` plus one, or 0 if it has none yet. The vector is indexed
    /// by shard, which works because shards are few and numbered from 1.
    last: Vec<usize>,
}

impl<'a> PartSplitter<'a> {
    /// Creates a splitter. `starts` says whether its parts are for start timestamps.
    pub(super) fn new(tenant: &'a str, epoch: u64, starts: bool) -> PartSplitter<'a> {
        PartSplitter {
            tenant,
            epoch,
            starts,
            all: Vec::new(),
            last: Vec::new(),
        }
    }

    /// A splitter for further parts of the same request.
    pub(super) fn empty_copy(&self) -> PartSplitter<'a> {
        PartSplitter::new(self.tenant, self.epoch, self.starts)
    }

    /// A part of `shard` with room for one sample of a known series.
    #[inline]
    pub(super) fn for_sample(&mut self, shard: u32) -> &mut ShardPart {
        match self.last_of(shard) {
            Some(at) if !self.all[at].series.len().is_multiple_of(UNCHECKED_SAMPLES) => &mut self.all[at],
            _ => self.for_piece(shard, 0),
        }
    }

    /// A part of `shard` with room for a piece whose labels take `labels_bytes`, or for a family's metadata.
    pub(super) fn for_piece(&mut self, shard: u32, labels_bytes: usize) -> &mut ShardPart {
        let has_room = |at: &usize| self.all[*at].builder.size_estimate() + labels_bytes < PART_BYTES;
        if let Some(at) = self.last_of(shard).filter(has_room) {
            return &mut self.all[at];
        }
        let index = shard as usize;
        let at = self.all.len();
        self.last.resize(self.last.len().max(index + 1), 0);
        self.last[index] = at + 1;
        self.all.push(ShardPart {
            shard,
            builder: PartBuilder::new(self.tenant, self.epoch),
            series: Vec::new(),
            starts: self.starts,
        });
        &mut self.all[at]
    }

    #[inline]
    fn last_of(&self, shard: u32) -> Option<usize> {
        self.last.get(shard as usize)?.checked_sub(1)
    }
}

#[cfg(test)]
mod tests;
