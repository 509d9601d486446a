//! Finding series in index blocks.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};

use quorate_series::labels::canonical_pairs;
use quorate_series::{Labels, Matcher};
use quorate_sorting::Order as _;
use roaring::RoaringBitmap;
use rocksdb::{DBPinnableSlice, ReadOptions};

use super::list::{IndexBlock, IndexBlocks};
use super::positions::Positions;
use super::rows::{
    self, Bounds, EndedSeries, KIND_BOUNDS, KIND_HASHES, KIND_IDS, KIND_NAMES, KIND_SERIES, MALFORMED,
    ROW_SERIES, RowLabels,
};
use crate::disk::flushed::{cf, index_range};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::scan;
use crate::disk::rows::{CF_SERIES, Db, ReplicaKey, successor};
use crate::error::StorageError;

pub(crate) const ALL_TIME: (i64, i64) = (i64::MIN, i64::MAX);
/// The maximum number of a matcher's listed values that are looked up one by one, since each lookup reads a row. A
/// matcher that lists more values is evaluated by scanning the values of its label instead.
const LOOKUPS_MAX: usize = 16;
/// `POSTINGS_PER_SERIES` is the cost of reading the labels of one series, and `POSTINGS_PER_ROW` is the cost of reading
/// one row of series. The unit is the cost of scanning one series in the postings.
const POSTINGS_PER_SERIES: u64 = 64;
const POSTINGS_PER_ROW: u64 = 1_024;

/// The index blocks that a meta row lists. Holding that meta row keeps the blocks' rows from being deleted.
#[derive(Clone, Copy)]
pub(crate) struct DiskIndex<'a> {
    db: &'a Db,
    key: ReplicaKey,
    epoch: u64,
    index_blocks: &'a IndexBlocks,
    fill_cache: bool,
}

static NO_BLOCKS: IndexBlocks = IndexBlocks {
    next_number: 0,
    by_tenant: std::collections::BTreeMap::new(),
};

impl<'a> DiskIndex<'a> {
    pub(crate) fn new(db: &'a Db, key: ReplicaKey, meta: Option<&'a ShardMeta>) -> Self {
        let (epoch, index_blocks) =
            meta.map_or((0, &NO_BLOCKS), |meta| (meta.epoch, &meta.ended.index_blocks));
        Self {
            db,
            key,
            epoch,
            index_blocks,
            fill_cache: true,
        }
    }

    /// Makes reads bypass the block cache. This is for passes over many series, which would otherwise evict the rows
    /// that queries need.
    pub(crate) fn uncached(self) -> Self {
        Self {
            fill_cache: false,
            ..self
        }
    }

    /// The tenants that have blocks.
    pub(crate) fn tenants(self) -> impl Iterator<Item = &'a str> {
        self.index_blocks.by_tenant.keys().map(String::as_str)
    }

    /// The blocks of a tenant whose series may have samples in an inclusive window.
    pub(crate) fn index_blocks(
        self,
        tenant: &str,
        window_ms: (i64, i64),
    ) -> impl Iterator<Item = IndexBlockReader<'a>> + use<'a> {
        let index_blocks = self.index_blocks.of(tenant).iter();
        let index_blocks =
            index_blocks.filter(move |block| block.min_ms <= window_ms.1 && block.max_ms >= window_ms.0);
        index_blocks.map(move |block| self.reader(*block))
    }

    pub(crate) fn reader(self, block: IndexBlock) -> IndexBlockReader<'a> {
        IndexBlockReader { index: self, block }
    }
}

/// Which series are asked for.
#[derive(Clone, Copy)]
pub(crate) struct Selection<'a> {
    pub(crate) matchers: &'a [Matcher],
    /// Only series that may have samples in this inclusive window are selected.
    pub(crate) window_ms: (i64, i64),
    pub(crate) deleted: &'a RoaringBitmap,
}

impl<'a> Selection<'a> {
    /// All series that may have samples in a window, and are not deleted.
    pub(crate) fn within(window_ms: (i64, i64), deleted: &'a RoaringBitmap) -> Self {
        Self {
            matchers: &[],
            window_ms,
            deleted,
        }
    }

    fn takes(&self, series: &EndedSeries) -> bool {
        series.overlaps(self.window_ms) && !self.deleted.contains(series.id)
    }
}

/// A series that a reader has found.
pub(crate) struct IndexedSeries<'f, 'r> {
    pub(crate) series: EndedSeries,
    reader: &'f IndexBlockReader<'f>,
    row: &'f mut RowLabels<'r>,
    position: u32,
    buffer: &'f mut Vec<u8>,
}

impl IndexedSeries<'_, '_> {
    pub(crate) fn labels(&mut self) -> Result<Labels, StorageError> {
        let written = self.row.write((self.position % ROW_SERIES) as usize, self.buffer);
        let labels = written.and_then(|()| Labels::from_canonical(self.buffer).ok());
        labels.ok_or_else(|| self.reader.damaged("the labels of a series are malformed"))
    }

    /// The value of one label.
    fn label(&mut self, name: &str) -> Result<Option<&str>, StorageError> {
        let malformed = || self.reader.damaged("the labels of a series are malformed");
        let at = (self.position % ROW_SERIES) as usize;
        self.row.write(at, self.buffer).ok_or_else(malformed)?;
        let pair = canonical_pairs(self.buffer).find(|pair| pair.name == name.as_bytes());
        pair.map(|pair| std::str::from_utf8(pair.value).map_err(|_| malformed()))
            .transpose()
    }
}

/// Reads one index block.
pub(crate) struct IndexBlockReader<'a> {
    index: DiskIndex<'a>,
    pub(crate) block: IndexBlock,
}

impl<'a> IndexBlockReader<'a> {
    /// Calls `visit` with each series of a selection, in the order of row groups.
    pub(crate) fn each(
        &self,
        selection: Selection<'_>,
        mut visit: impl FnMut(IndexedSeries<'_, '_>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let (positions, bounds) = self.matching(selection)?;
        for number in 0..bounds.len() as u32 {
            if positions.intersects(self.row_range(number)) {
                self.each_of_row(number, |found| {
                    if positions.contains(found.position) && selection.takes(&found.series) {
                        visit(found)?;
                    }
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    /// Adds the label names of the series of a selection.
    pub(crate) fn add_names(
        &self,
        selection: Selection<'_>,
        names: &mut BTreeSet<String>,
    ) -> Result<(), StorageError> {
        let positions = self.selected(selection)?;
        if positions.is_empty() {
            return Ok(());
        }
        let row = self.get(&[KIND_NAMES])?;
        let mut reader = rows::open(&row).map_err(|detail| self.damaged(detail))?;
        while !reader.is_empty() {
            let name = text(reader.bytes()).map_err(|detail| self.damaged(detail))?;
            if names.contains(name) {
                continue;
            }
            self.values(name, "", |_, postings| {
                if !self.any_run(postings, |run| positions.intersects(run))? {
                    return Ok(ControlFlow::Continue(()));
                }
                names.insert(name.to_owned());
                Ok(ControlFlow::Break(()))
            })?;
        }
        Ok(())
    }

    /// Adds the values that a label has on the series of a selection. A value may be added more than once.
    pub(crate) fn add_values(
        &self,
        selection: Selection<'_>,
        name: &str,
        values: &mut Vec<String>,
    ) -> Result<(), StorageError> {
        let positions = self.selected(selection)?;
        let rows = 0..self.block.series.div_ceil(ROW_SERIES);
        let rows = Vec::from_iter(rows.filter(|number| positions.intersects(self.row_range(*number))));
        // For a label such as `pod`, the postings list every series of the block. If few series are selected, reading
        // their rows is cheaper.
        let cost = u64::from(positions.len()) * POSTINGS_PER_SERIES + rows.len() as u64 * POSTINGS_PER_ROW;
        if cost <= self.block.series.into() {
            return rows.into_iter().try_for_each(|number| {
                self.each_of_row(number, |mut found| {
                    if positions.contains(found.position) {
                        values.extend(found.label(name)?.map(str::to_owned));
                    }
                    Ok(())
                })
            });
        }
        self.values(name, "", |value, postings| {
            if self.any_run(postings, |run| positions.intersects(run))? {
                values.push(value.to_owned());
            }
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Calls `visit` with each series that has these labels. If series with the same labels ended several times, the
    /// block has each of them.
    pub(crate) fn find(
        &self,
        labels: &Labels,
        mut visit: impl FnMut(EndedSeries),
    ) -> Result<(), StorageError> {
        let hash = rows::labels_hash(labels.as_bytes());
        let row = self.get(&rows::numbered(
            KIND_HASHES,
            rows::hash_row_of(hash, self.block.series),
        ))?;
        let positions = rows::positions_of(&row, hash).map_err(|detail| self.damaged(detail))?;
        let positions: Vec<u32> = positions.collect();
        for of_row in positions.chunk_by(|a, b| a / ROW_SERIES == b / ROW_SERIES) {
            self.each_of_row(of_row[0] / ROW_SERIES, |mut found| {
                if of_row.contains(&found.position) && found.labels()? == *labels {
                    visit(found.series);
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Returns the ids of all series in the block.
    pub(crate) fn ids(&self) -> Result<RoaringBitmap, StorageError> {
        rows::decode_ids(&self.get(&[KIND_IDS])?).map_err(|detail| self.damaged(detail))
    }

    /// Checks that the block has all its rows, and that their checksums are correct.
    pub(crate) fn check_rows(&self) -> Result<(), StorageError> {
        let DiskIndex { db, key, epoch, .. } = self.index;
        let mut found = 0;
        scan(
            db,
            key.shard,
            &index_range(key, epoch, self.block.number),
            |_, row| {
                found += 1;
                rows::check_row(row).map_err(|detail| self.damaged(detail))
            },
        )?;
        if found != self.block.rows {
            return Err(self.damaged(&format!(
                "{} rows were written, {found} are there",
                self.block.rows
            )));
        }
        Ok(())
    }

    /// Returns the series that pass the matchers, leaving out the series rows whose time bounds don't overlap the
    /// window. Also returns the time bounds of all series rows.
    fn matching(&self, selection: Selection<'_>) -> Result<(Positions, Vec<Bounds>), StorageError> {
        let row = self.get(&[KIND_BOUNDS])?;
        let mut reader = rows::open(&row).map_err(|detail| self.damaged(detail))?;
        let bounds = (0..self.block.series.div_ceil(ROW_SERIES)).map(|_| Bounds::decode(&mut reader));
        let bounds: Vec<Bounds> = bounds
            .collect::<Option<_>>()
            .ok_or_else(|| self.damaged(MALFORMED))?;
        let mut positions = Positions::none(self.block.series);
        for (number, bounds) in (0..).zip(&bounds) {
            if bounds.any_overlaps(selection.window_ms) {
                positions.insert(self.row_range(number));
            }
        }
        // Start with matchers that list their values. They are the cheapest, and the most likely to rule out all
        // series.
        let mut matchers: Vec<&Matcher> = selection.matchers.iter().collect();
        matchers.order_by_key(|matcher| (matcher.matches_empty(), matcher.values().is_none()));
        for matcher in matchers {
            if positions.is_empty() {
                break;
            }
            self.narrow(&mut positions, matcher)?;
        }
        Ok((positions, bounds))
    }

    /// Returns the series of a selection. A series row is read only if it may have deleted series, or series outside of
    /// the window.
    fn selected(&self, selection: Selection<'_>) -> Result<Positions, StorageError> {
        let (mut positions, bounds) = self.matching(selection)?;
        let any_deleted = self.block.may_hold(selection.deleted);
        for (number, bounds) in (0..).zip(&bounds) {
            let is_decided = !any_deleted && bounds.all_overlap(selection.window_ms);
            if !is_decided && positions.intersects(self.row_range(number)) {
                self.each_of_row(number, |found| {
                    if !selection.takes(&found.series) {
                        positions.remove(found.position..found.position + 1);
                    }
                    Ok(())
                })?;
            }
        }
        Ok(positions)
    }

    /// Removes the series that fail a matcher from `positions`. A matcher that accepts the empty string also accepts
    /// series without the label, so for it the failing values are looked up instead of the passing ones.
    fn narrow(&self, positions: &mut Positions, matcher: &Matcher) -> Result<(), StorageError> {
        let removes = matcher.matches_empty();
        let mut passing = Positions::none(self.block.series);
        let mut apply = |postings: &[u8]| {
            self.any_run(postings, |run| {
                if removes {
                    positions.remove(run);
                } else {
                    passing.insert(run);
                }
                false
            })
        };
        // Whether the values to look up are those that pass the matcher's positive form (`=` for `!=`, `=~` for `!~`).
        let is_positive = removes == matcher.is_negative();
        let listed = matcher.positive_values();
        if let Some(listed) = listed.filter(|listed| is_positive && listed.count() <= LOOKUPS_MAX) {
            for wanted in listed.iter() {
                self.values(matcher.name(), wanted, |value, postings| {
                    if value == wanted {
                        apply(postings)?;
                    }
                    Ok(ControlFlow::Break(()))
                })?;
            }
        } else {
            let prefix = if is_positive {
                matcher.positive_prefix()
            } else {
                ""
            };
            self.values(matcher.name(), prefix, |value, postings| {
                if matcher.matches(value) != removes {
                    apply(postings)?;
                }
                Ok(ControlFlow::Continue(()))
            })?;
        }
        if !removes {
            positions.keep(&passing);
        }
        Ok(())
    }

    /// Calls `visit` in order with each value of a label that starts with `prefix`, and with its postings, until
    /// `visit` breaks.
    fn values(
        &self,
        name: &str,
        prefix: &str,
        mut visit: impl FnMut(&str, &[u8]) -> Result<ControlFlow<()>, &'static str>,
    ) -> Result<(), StorageError> {
        let DiskIndex { db, key, .. } = self.index;
        let first = self.row_key(&rows::postings_key(name.as_bytes(), b""));
        let target = [&first, prefix.as_bytes()].concat();
        let mut options = self.options();
        options.set_iterate_upper_bound(successor(target.clone()));
        options.set_iterate_lower_bound(first);
        let mut found = db.raw_iterator_cf_opt(&cf(db, key.shard, CF_SERIES)?, options);
        let failed = || StorageError::rocks(key.shard, "reading an index block");
        // The first value with the prefix may lie in a row that begins before it.
        if !prefix.is_empty() {
            found.seek_for_prev(&target);
            found.status().map_err(failed())?;
        }
        if !found.valid() {
            found.seek(&target);
        }
        let mut visit_row = |row: &[u8]| {
            let mut reader = rows::open(row)?;
            while !reader.is_empty() {
                let value = reader.bytes().ok_or(MALFORMED)?;
                let postings = reader.bytes().ok_or(MALFORMED)?;
                if value.starts_with(prefix.as_bytes()) && visit(text(Some(value))?, postings)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Ok(ControlFlow::Continue(()))
        };
        while let Some(row) = found.value() {
            if visit_row(row).map_err(|detail| self.damaged(detail))?.is_break() {
                return Ok(());
            }
            found.next();
        }
        found.status().map_err(failed())
    }

    fn each_of_row(
        &self,
        number: u32,
        mut visit: impl FnMut(IndexedSeries<'_, '_>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let row = self.get(&rows::numbered(KIND_SERIES, number))?;
        let (series, mut labels) = rows::decode_series(&row).map_err(|detail| self.damaged(detail))?;
        let positions = self.row_range(number);
        if series.len() != positions.len() {
            return Err(self.damaged("a row has the wrong number of series"));
        }
        let mut buffer = Vec::new();
        positions.zip(series).try_for_each(|(position, series)| {
            visit(IndexedSeries {
                series,
                reader: self,
                row: &mut labels,
                position,
                buffer: &mut buffer,
            })
        })
    }

    fn any_run(&self, postings: &[u8], wanted: impl FnMut(Range<u32>) -> bool) -> Result<bool, &'static str> {
        rows::any_run(postings, self.block.series, wanted)
    }

    fn row_range(&self, number: u32) -> Range<u32> {
        number * ROW_SERIES..self.block.series.min((number + 1).saturating_mul(ROW_SERIES))
    }

    fn row_key(&self, tail: &[u8]) -> Vec<u8> {
        let mut key = self.index.key.index_block(self.index.epoch, self.block.number);
        key.extend_from_slice(tail);
        key
    }

    fn get(&self, tail: &[u8]) -> Result<DBPinnableSlice<'a>, StorageError> {
        let DiskIndex { db, key, .. } = self.index;
        let row = db.get_pinned_cf_opt(
            &cf(db, key.shard, CF_SERIES)?,
            self.row_key(tail),
            &self.options(),
        );
        let row = row.map_err(StorageError::rocks(key.shard, "reading an index block"))?;
        row.ok_or_else(|| self.damaged("a row is missing"))
    }

    fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.fill_cache(self.index.fill_cache);
        options
    }

    fn damaged(&self, detail: &str) -> StorageError {
        let what = format!("index block {}", self.block.number);
        StorageError::corrupt(self.index.key.shard, what, detail)
    }
}

fn text(bytes: Option<&[u8]>) -> Result<&str, &'static str> {
    bytes
        .and_then(|bytes| std::str::from_utf8(bytes).ok())
        .ok_or(MALFORMED)
}
