//! Pages of lines. Lines are ordered by their [`LinePosition`] and then by their arrival. This order is the same on
//! every replica, and flushes and compactions don't change it. So paging with a [`Cursor`] neither loses nor repeats a
//! line, whichever replica serves the next page.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quorate_attribute::Window;
use quorate_fault::mutant;
use quorate_line::{Direction, Entry, LineBatch, Needs};
use quorate_records::field::Filter;
use quorate_records::{Found, Reader, Result, StoreError};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::batches::{Batches, StreamCache};

/// The first batch that is read from a table has this many rows. Each further batch has twice as many as the one
/// before.
const FIRST_ROWS: usize = 128;

/// Runs the stages of a query on a batch. It calls the visitor with the row and the entry of each line that passes,
/// until the visitor returns false.
pub type Stages<'a> = dyn FnMut(&LineBatch, &mut dyn FnMut(usize, Entry) -> bool) + 'a;

/// Several lines can have the same `LinePosition`. A cursor stores individual hashes for at most this many of the lines
/// at its position: those that were returned last.
const KNOWN_LINES: usize = 16;

/// The position of a line among the lines of a tenant. Lines with the same stream and time are in the same line group,
/// so their log indexes are comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinePosition {
    /// The time of the line, in Unix nanoseconds.
    pub time_ns: u64,
    /// The key of the line's stream.
    pub stream: u64,
    /// The index of the log entry that wrote the line.
    pub index: u64,
    /// A hash of the stored line. It is not part of the order, so lines that differ only in their hash are at the same
    /// `LinePosition`.
    hash: u32,
}

impl LinePosition {
    /// Returns the key by which positions are ordered.
    pub fn key(self) -> [u64; 3] {
        [self.time_ns, self.stream, self.index]
    }
}

/// Marks the end of a page, so that the next page can continue from there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    position: [u64; 3],
    returned: Returned,
}

/// The lines at one `LinePosition` that earlier pages have returned. A count alone wouldn't be enough, because some of
/// these lines may be deleted before the next page is read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Returned {
    /// The hashes of the last lines, the latest first.
    last: [Option<u32>; KNOWN_LINES],
    /// The number of lines before those in `last`, and the sum of their hashes.
    earlier: (u64, u32),
}

impl Returned {
    fn push(&mut self, hash: u32) {
        self.last.rotate_right(1);
        if let Some(oldest) = self.last[0].replace(hash) {
            self.earlier = (
                self.earlier.0.saturating_add(1),
                self.earlier.1.wrapping_add(oldest),
            );
        }
    }

    /// Returns whether the next line at the `LinePosition`, which has `hash`, was already returned. If so, the line is removed
    /// from this set.
    fn take(&mut self, hash: u32) -> bool {
        if let (count @ 1.., sum) = self.earlier {
            self.earlier = (count - 1, sum.wrapping_sub(hash));
            return true;
        }
        self.last
            .iter_mut()
            .any(|known| known.take_if(|known| *known == hash).is_some())
    }
}

/// Returns a hash of a line's text and metadata. These are all the fields by which a deletion can distinguish the lines
/// at one `LinePosition`.
fn line_hash(batch: &LineBatch, row: usize) -> u32 {
    let own = batch
        .metadata_of(row)
        .iter()
        .map(|code| &batch.metadata[*code as usize]);
    let pairs = own.chain(batch.streams[batch.stream_codes[row] as usize].metadata());
    let hashes = pairs.map(|(name, value)| xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes())));
    hashes.fold(xxh3_64(batch.text(row).as_bytes()), u64::wrapping_add) as u32
}

/// Specifies the lines of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRequest {
    /// The time range of the lines.
    pub window: Window,
    /// The order of the lines.
    pub direction: Direction,
    /// The end of the previous page.
    pub after: Option<Cursor>,
    /// The maximum number of lines, at least 1.
    pub limit: usize,
    /// The maximum memory of the lines. The first line is returned even if it alone takes more.
    pub max_bytes: usize,
}

/// The first lines after a cursor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The lines, in the order of the request.
    pub lines: Vec<(LinePosition, Entry)>,
    /// Whether more lines may follow. If this is true, the page has at least one line, except in a page from
    /// `Lines::arrived`.
    pub is_cut: bool,
    /// Whether a deletion has made it impossible to tell where the previous page ended. If so, this page may lack lines
    /// and must not be used.
    pub has_lost_cursor: bool,
}

/// The sort key of a line: the key of its `LinePosition`, the number of its table, and its row. Ranks ascend in the order of
/// the page, whichever its direction.
type Rank = [u64; 5];

impl PageRequest {
    /// Returns the mask that numbers are XORed with. For a backward read it flips all bits, which reverses the order.
    fn flip(&self) -> u64 {
        match self.direction {
            Direction::Forward => 0,
            Direction::Backward => u64::MAX,
        }
    }

    fn rank(&self, position: [u64; 3]) -> [u64; 3] {
        position.map(|number| number ^ self.flip())
    }

    /// Returns the cursor for the page after `page`, which is the result of this request. Returns `None` if no more
    /// lines follow.
    pub fn next(&self, page: &Page) -> Option<Cursor> {
        let position = page.lines.last().filter(|_| page.is_cut)?.0.key();
        let here = page.lines.iter().skip_while(|(other, _)| other.key() != position);
        let before = self.after.filter(|after| after.position == position);
        let mut returned = before.map(|after| after.returned).unwrap_or_default();
        here.for_each(|(line, _)| returned.push(line.hash));
        Some(Cursor { position, returned })
    }
}

/// Merges the pages of all groups into one page.
pub fn merge_pages(request: &PageRequest, pages: Vec<Page>) -> Page {
    let cut = pages.iter().filter(|page| page.is_cut);
    // Stop where the earliest truncated page ends, because that page's group may have more lines that sort before the
    // remaining lines of other groups.
    let last = cut
        .filter_map(|page| Some(request.rank(page.lines.last()?.0.key())))
        .min();
    let has_lost_cursor = pages.iter().any(|page| page.has_lost_cursor);
    let mut lines: Vec<_> = pages.into_iter().flat_map(|page| page.lines).collect();
    lines.sort_by_key(|(position, _)| request.rank(position.key()));
    let mut bytes = 0;
    let fitting = lines.iter().take(request.limit).take_while(|(position, entry)| {
        let is_first = bytes == 0;
        bytes += entry.memory_bytes();
        last.is_none_or(|last| request.rank(position.key()) <= last)
            && (is_first || bytes <= request.max_bytes)
    });
    let count = fitting.count();
    let is_cut = last.is_some() || count < lines.len();
    lines.truncate(count);
    Page {
        lines,
        is_cut,
        has_lost_cursor,
    }
}

/// Collects the lines with the lowest ranks that fit into a page.
struct First<'a> {
    request: &'a PageRequest,
    lines: BTreeMap<Rank, (u32, Entry)>,
    bytes: usize,
    /// No line with this rank or a higher one fits into the page.
    end: Option<Rank>,
    /// The lines at the cursor's `LinePosition` that earlier pages have returned, and that still have to be skipped.
    /// `add` gets the lines at that position in their order.
    skipped: Returned,
}

impl First<'_> {
    fn has_room(&self, rank: &Rank) -> bool {
        self.end.is_none_or(|end| *rank < end)
    }

    /// Offers a line to the page, and returns whether a later line may still fit.
    fn add(&mut self, rank: Rank, hash: u32, entry: Entry) -> bool {
        if !self.has_room(&rank) {
            return false;
        }
        let is_at_cursor = self
            .request
            .after
            .is_some_and(|after| self.request.rank(after.position) == rank[..3]);
        if is_at_cursor && (self.skipped.take(hash) || mutant!("line_cursor_skips_ties")) {
            return true;
        }
        self.bytes += entry.memory_bytes();
        self.lines.insert(rank, (hash, entry));
        while self.lines.len() > 1
            && (self.lines.len() > self.request.limit || self.bytes > self.request.max_bytes)
            && let Some((last, (_, entry))) = self.lines.pop_last()
        {
            self.end = Some(last);
            self.bytes -= entry.memory_bytes();
        }
        if self.lines.len() == self.request.limit {
            self.end = self.lines.keys().next_back().copied();
        }
        true
    }

    /// The ranks of the rows that may be in the page, in ascending order.
    fn ranks(&self, found: &Found) -> Result<Vec<Rank>> {
        let table = &found.table;
        let request = self.request;
        let starts = table.starts()?;
        let arrivals = table.arrivals()?;
        let flip = request.flip();
        let from = request.after.map(|after| request.rank(after.position));
        let mut ranks = Vec::new();
        for run in table.runs()? {
            for row in run.rows.clone().filter(|row| found.selection[*row]) {
                let numbers = [
                    starts[row],
                    run.key as u64,
                    arrivals[row].index,
                    found.number as u64,
                    row as u64,
                ];
                let rank = numbers.map(|number| number ^ flip);
                if from.is_none_or(|from| from[..] <= rank[..3]) && self.has_room(&rank) {
                    ranks.push(rank);
                }
            }
        }
        // The ranks consist of sorted runs, which the stable sort merges quickly.
        ranks.sort();
        Ok(ranks)
    }

    fn finish(self) -> Page {
        let flip = self.request.flip();
        // Only one group has lines at the cursor's `LinePosition`. The other groups find no lines to skip, and must not
        // report the cursor as lost because of that. So the cursor counts as lost only if some of its `earlier` lines
        // were skipped, but their number or hashes don't add up.
        let before = self.request.after.map(|after| after.returned.earlier);
        let line = |(rank, (hash, entry)): (Rank, (u32, Entry))| {
            let [time_ns, stream, index, ..] = rank.map(|number| number ^ flip);
            (
                LinePosition {
                    time_ns,
                    stream,
                    index,
                    hash,
                },
                entry,
            )
        };
        Page {
            lines: self.lines.into_iter().map(line).collect(),
            is_cut: self.end.is_some(),
            has_lost_cursor: self.skipped.earlier != (0, 0)
                && before.is_some_and(|before| before != self.skipped.earlier),
        }
    }
}

/// Reads a page of the lines that the log entries in `entries` have written.
pub(crate) fn read_page(
    reader: &Reader,
    filter: Filter,
    entries: RangeInclusive<u64>,
    request: &PageRequest,
    stages: &mut Stages<'_>,
) -> Result<Page> {
    let mut window = request.window;
    let flip = request.flip();
    let mut streams = StreamCache::default();
    match (request.after, request.direction) {
        (Some(after), Direction::Forward) => window.start_ns = window.start_ns.max(after.position[0]),
        (Some(after), Direction::Backward) => window.end_ns = window.end_ns.min(after.position[0]),
        (None, _) => {}
    }
    let mut first = First {
        request,
        lines: BTreeMap::new(),
        bytes: 0,
        end: None,
        skipped: request.after.map(|after| after.returned).unwrap_or_default(),
    };
    let mut walk = reader.by_time(filter, window, entries, request.direction == Direction::Forward);
    while walk
        .next_ns()
        .is_some_and(|next_ns| first.has_room(&[next_ns ^ flip, 0, 0, 0, 0]))
    {
        StoreError::unless(&|| reader.must_stop(first.bytes + streams.bytes))?;
        let Some(found) = walk.step()? else { continue };
        let ranks = first.ranks(&found)?;
        if ranks.is_empty() {
            continue;
        }
        let rows: Vec<usize> = ranks.iter().map(|rank| (rank[4] ^ flip) as usize).collect();
        let mut batches = Batches::new(&found.table, &Needs::ALL)?;
        let mut done = 0;
        while ranks.get(done).is_some_and(|rank| first.has_room(rank)) {
            let count = batches.fill(&rows[done..rows.len().min(2 * done + FIRST_ROWS)], &mut streams)?;
            stages(&batches.batch, &mut |row, entry| {
                first.add(ranks[done + row], line_hash(&batches.batch, row), entry)
            });
            StoreError::unless(&|| reader.must_stop(first.bytes + streams.bytes))?;
            done += count;
        }
    }
    Ok(first.finish())
}
