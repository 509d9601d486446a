//! Building an index block in memory, and writing its rows.

use hashbrown::HashMap;
use quorate_series::Labels;
use quorate_series::labels::{LabelPair, canonical_pairs};
use quorate_series::varint::{put_bytes, put_u64};
use quorate_sorting::Order as _;
use roaring::RoaringBitmap;

use super::list::IndexBlock;
use super::rows::{
    self, Bounds, EndedSeries, KIND_BOUNDS, KIND_HASHES, KIND_IDS, KIND_NAMES, KIND_SERIES, ROW_SERIES,
};
use crate::error::StorageError;

/// The maximum size of a postings row. A row exceeds it only if a single value with its series is larger.
const POSTINGS_ROW_BYTES: usize = 8 * 1024;

/// A callback that takes a row and its key within the block.
type Put<'p> = dyn FnMut(&[u8], &[u8]) -> Result<(), StorageError> + 'p;

/// Encodes a block with these series, and passes its rows to `put` in the order of their keys. There must be at least
/// one series.
pub(crate) fn write_block(
    number: u64,
    mut series: Vec<(EndedSeries, Labels)>,
    put: &mut Put<'_>,
) -> Result<IndexBlock, StorageError> {
    series.sort_unstable_by_key(|(one, _)| (one.metric, one.id));
    let mut written = 0;
    let put = &mut |key: &[u8], row: &[u8]| {
        written += 1;
        put(key, row)
    };
    let by_row = || series.chunks(ROW_SERIES as usize);
    let bounds =
        rows::row(|out| by_row().for_each(|row| Bounds::of(row.iter().map(|one| &one.0)).encode(out)));
    put(&[KIND_BOUNDS], &bounds)?;
    write_hashes(&series, put)?;
    let mut ids: RoaringBitmap = series.iter().map(|(one, _)| one.id).collect();
    ids.optimize();
    put(&[KIND_IDS], &rows::ids_row(&ids))?;
    let mut pairs = Pairs::default();
    let series_rows: Vec<Vec<u8>> = (0..)
        .zip(by_row())
        .map(|(at, row)| pairs.add_row(at, row))
        .collect();
    pairs.write(put)?;
    for (at, row) in (0..).zip(&series_rows) {
        put(&rows::numbered(KIND_SERIES, at), row)?;
    }
    let all = || series.iter().map(|(one, _)| one);
    Ok(IndexBlock {
        number,
        series: series.len() as u32,
        label_bytes: series
            .iter()
            .map(|(_, labels)| labels.as_bytes().len() as u64)
            .sum(),
        rows: written,
        min_ms: all().map(|one| one.oldest_ms).min().unwrap_or(i64::MAX),
        max_ms: all().map(|one| one.newest_ms).max().unwrap_or(i64::MIN),
        min_id: ids.min().unwrap_or_default(),
        max_id: ids.max().unwrap_or_default(),
    })
}

fn write_hashes(series: &[(EndedSeries, Labels)], put: &mut Put<'_>) -> Result<(), StorageError> {
    let hashes = series
        .iter()
        .map(|(_, labels)| rows::labels_hash(labels.as_bytes()));
    let mut entries: Vec<(u32, u32)> = hashes.zip(0..).collect();
    entries.sort_unstable();
    let count = series.len() as u32;
    let mut entries = entries.into_iter().peekable();
    for at in 0..rows::hash_rows(count) {
        let row = rows::row(|out| {
            while let Some((hash, position)) =
                entries.next_if(|(hash, _)| rows::hash_row_of(*hash, count) == at)
            {
                out.extend_from_slice(&hash.to_be_bytes());
                out.extend_from_slice(&position.to_be_bytes());
            }
        });
        put(&rows::numbered(KIND_HASHES, at), &row)?;
    }
    Ok(())
}

/// A label pair with the series that have it.
struct Pair<'l> {
    label: LabelPair<'l>,
    positions: Vec<u32>,
    /// The pair's index within the list of pairs of the most recent series row that contains it.
    in_row: u32,
}

/// The label pairs of a block.
#[derive(Default)]
struct Pairs<'l> {
    numbers: HashMap<&'l [u8], usize>,
    pairs: Vec<Pair<'l>>,
}

impl<'l> Pairs<'l> {
    /// Records the label pairs of `series`, and returns these series encoded as the series row `number`.
    fn add_row(&mut self, number: u32, series: &'l [(EndedSeries, Labels)]) -> Vec<u8> {
        let first = number * ROW_SERIES;
        let mut of_row = Vec::new();
        let mut lists = Vec::new();
        let mut list = Vec::new();
        for (position, (_, labels)) in (first..).zip(series) {
            list.clear();
            for label in canonical_pairs(labels.as_bytes()) {
                let number = *self.numbers.entry(label.bytes).or_insert_with(|| {
                    self.pairs.push(Pair {
                        label,
                        positions: Vec::new(),
                        in_row: 0,
                    });
                    self.pairs.len() - 1
                });
                let pair = &mut self.pairs[number];
                if pair.positions.last().is_none_or(|last| *last < first) {
                    pair.in_row = of_row.len() as u32;
                    of_row.push(label.bytes);
                }
                pair.positions.push(position);
                put_u64(&mut list, pair.in_row.into());
            }
            put_bytes(&mut lists, &list);
        }
        rows::series_row(series.iter().map(|(one, _)| one), &of_row, &lists)
    }

    /// Writes the row of names and the postings rows.
    fn write(mut self, put: &mut Put<'_>) -> Result<(), StorageError> {
        self.pairs
            .sort_unstable_by_key(|pair| (pair.label.name, pair.label.value));
        let mut by_name: Vec<&[Pair<'_>]> =
            self.pairs.chunk_by(|a, b| a.label.name == b.label.name).collect();
        let names = rows::row(|out| {
            by_name
                .iter()
                .for_each(|pairs| put_bytes(out, pairs[0].label.name))
        });
        put(&[KIND_NAMES], &names)?;
        by_name.order_by_cached_key(|pairs| rows::postings_key(pairs[0].label.name, b""));
        let mut entries = Vec::new();
        let mut postings = Vec::new();
        for pairs in by_name {
            let mut close = |first: LabelPair<'_>, entries: &mut Vec<u8>| {
                let row = rows::row(|out| out.append(entries));
                put(&rows::postings_key(first.name, first.value), &row)
            };
            let mut first = pairs[0].label;
            for pair in pairs {
                postings.clear();
                rows::put_postings(&mut postings, &pair.positions);
                let bytes = entries.len() + pair.label.value.len() + postings.len();
                if bytes > POSTINGS_ROW_BYTES && !entries.is_empty() {
                    close(first, &mut entries)?;
                    first = pair.label;
                }
                put_bytes(&mut entries, pair.label.value);
                put_bytes(&mut entries, &postings);
            }
            close(first, &mut entries)?;
        }
        Ok(())
    }
}
