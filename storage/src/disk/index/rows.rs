//! The rows of an index block. Each is `version fields crc32c`; `docs/reference/formats.md` has the fields.

use std::ops::Range;

use quorate_series::Labels;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use roaring::RoaringBitmap;
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::rows::SeriesKey;
use crate::frame::{open_row, put_bitmap, seal, take_bitmap};
use crate::head::series::SeriesTable;

const VERSION: u8 = 1;
/// The number of series in one *series row*, which holds their ids, time bounds and labels.
pub(super) const ROW_SERIES: u32 = 256;
/// The average number of series in one *hash row*, which maps the hashes of label sets to the positions of their
/// series.
const HASH_ROW_SERIES: u32 = 512;

/// The kinds of rows. The kind is the first byte of a row's key within its block. Rows are written in this order.
pub(super) const KIND_BOUNDS: u8 = b'B';
pub(super) const KIND_HASHES: u8 = b'H';
pub(super) const KIND_IDS: u8 = b'I';
pub(super) const KIND_NAMES: u8 = b'N';
pub(super) const KIND_POSTINGS: u8 = b'P';
pub(super) const KIND_SERIES: u8 = b'S';

pub(super) const MALFORMED: &str = "its fields are malformed";

/// What a block knows of a series besides its labels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndedSeries {
    pub(crate) id: u32,
    pub(crate) metric: u32,
    /// The bounds of the series' timestamps: no sample is older than `oldest_ms` or newer than `newest_ms`.
    pub(crate) oldest_ms: i64,
    pub(crate) newest_ms: i64,
    /// Whether the series may have native histograms.
    pub(crate) with_histograms: bool,
}

impl EndedSeries {
    /// Describes a series that is still in memory.
    pub(crate) fn in_memory(
        table: &SeriesTable,
        id: u32,
        metric: u32,
        with_histograms: &RoaringBitmap,
    ) -> Self {
        let (oldest_ms, newest_ms) = table.life_ms(id.into());
        Self {
            id,
            metric,
            oldest_ms,
            newest_ms,
            with_histograms: with_histograms.contains(id),
        }
    }

    pub(crate) fn key(&self) -> SeriesKey {
        SeriesKey {
            metric: self.metric,
            series: self.id.into(),
        }
    }

    /// Whether the series may have samples in an inclusive window.
    pub(crate) fn overlaps(&self, (start_ms, end_ms): (i64, i64)) -> bool {
        self.oldest_ms <= end_ms && self.newest_ms >= start_ms
    }
}

/// Checks version and checksum of any row.
pub(crate) fn check_row(row: &[u8]) -> Result<(), &'static str> {
    open(row).map(|_| ())
}

pub(super) fn open(row: &[u8]) -> Result<Reader<'_>, &'static str> {
    open_row(row, VERSION)
}

pub(super) fn row(fields: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = vec![VERSION];
    fields(&mut out);
    seal(&mut out);
    out
}

/// Returns the key, within its block, of the row with this kind and number.
pub(super) fn numbered(kind: u8, number: u32) -> [u8; 5] {
    let [a, b, c, d] = number.to_be_bytes();
    [kind, a, b, c, d]
}

/// Returns the key, within its block, of the postings row for label `name` whose first value is `value`. The separator
/// byte never occurs in UTF-8.
pub(super) fn postings_key(name: &[u8], value: &[u8]) -> Vec<u8> {
    [&[KIND_POSTINGS], name, &[0xff], value].concat()
}

/// The minimum and the maximum of `oldest_ms` and of `newest_ms` over the series in a series row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bounds {
    oldest_ms: [i64; 2],
    newest_ms: [i64; 2],
}

impl Bounds {
    pub(super) fn of<'s>(series: impl Iterator<Item = &'s EndedSeries>) -> Self {
        let wider = |[low, high]: [i64; 2], ms: i64| [low.min(ms), high.max(ms)];
        let none = [i64::MAX, i64::MIN];
        let (oldest_ms, newest_ms) = series.fold((none, none), |(oldest, newest), series| {
            (wider(oldest, series.oldest_ms), wider(newest, series.newest_ms))
        });
        Self { oldest_ms, newest_ms }
    }

    pub(super) fn any_overlaps(&self, (start_ms, end_ms): (i64, i64)) -> bool {
        self.oldest_ms[0] <= end_ms && self.newest_ms[1] >= start_ms
    }

    pub(super) fn all_overlap(&self, (start_ms, end_ms): (i64, i64)) -> bool {
        self.oldest_ms[1] <= end_ms && self.newest_ms[0] >= start_ms
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        for ms in self.oldest_ms.iter().chain(&self.newest_ms) {
            out.extend_from_slice(&ms.to_le_bytes());
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut next = || reader.array().map(i64::from_le_bytes);
        Some(Self {
            oldest_ms: [next()?, next()?],
            newest_ms: [next()?, next()?],
        })
    }
}

pub(super) fn labels_hash(canonical: &[u8]) -> u32 {
    xxh3_64(canonical) as u32
}

pub(super) fn hash_rows(series: u32) -> u32 {
    series.div_ceil(HASH_ROW_SERIES)
}

/// Returns the number of the hash row that holds `hash`, in a block of `series` series.
pub(super) fn hash_row_of(hash: u32, series: u32) -> u32 {
    ((u64::from(hash) * u64::from(hash_rows(series))) >> 32) as u32
}

/// The positions that a hash row has for a hash.
pub(super) fn positions_of(row: &[u8], hash: u32) -> Result<impl Iterator<Item = u32>, &'static str> {
    let mut reader = open(row)?;
    let (entries, []) = reader
        .take(reader.remaining())
        .unwrap_or_default()
        .as_chunks::<8>()
    else {
        return Err(MALFORMED);
    };
    let entry = |bytes: &[u8; 8]| u64::from_be_bytes(*bytes);
    let first = entries.partition_point(|bytes| entry(bytes) >> 32 < u64::from(hash));
    let same = entries[first..].iter().map(entry);
    let same = same.take_while(move |entry| entry >> 32 == u64::from(hash));
    Ok(same.map(|entry| entry as u32))
}

pub(super) fn ids_row(ids: &RoaringBitmap) -> Vec<u8> {
    row(|out| put_bitmap(out, ids))
}

pub(super) fn decode_ids(row: &[u8]) -> Result<RoaringBitmap, &'static str> {
    take_bitmap(&mut open(row)?).ok_or(MALFORMED)
}

/// Appends ascending positions as runs of consecutive positions. Each run is stored as the gap before it, followed by
/// its length if that is more than one.
pub(super) fn put_postings(out: &mut Vec<u8>, positions: &[u32]) {
    let mut next = 0;
    for run in positions.chunk_by(|a, b| a + 1 == *b) {
        put_u64(out, u64::from(run[0] - next) << 1 | u64::from(run.len() > 1));
        if run.len() > 1 {
            put_u64(out, run.len() as u64);
        }
        next = run[0] + run.len() as u32;
    }
}

/// Whether `wanted` accepts any run of the postings, in a block of `series` series. Stops at the first accepted run.
#[inline]
pub(super) fn any_run(
    postings: &[u8],
    series: u32,
    mut wanted: impl FnMut(Range<u32>) -> bool,
) -> Result<bool, &'static str> {
    let mut reader = Reader::new(postings);
    let mut next = 0u64;
    while !reader.is_empty() {
        let head = reader.varint().ok_or(MALFORMED)?;
        let length = if head & 1 == 1 { reader.varint() } else { Some(1) };
        let start = next + (head >> 1);
        let end = length.and_then(|length| start.checked_add(length));
        next = end
            .filter(|end| (start + 1..=series.into()).contains(end))
            .ok_or(MALFORMED)?;
        if wanted(start as u32..next as u32) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Encodes a series row. `lists` has the labels of each series, as indexes into `pairs`.
pub(super) fn series_row<'s>(
    series: impl ExactSizeIterator<Item = &'s EndedSeries>,
    pairs: &[&[u8]],
    lists: &[u8],
) -> Vec<u8> {
    row(|out| {
        put_u64(out, series.len() as u64);
        let mut before = &EndedSeries::default();
        for one in series {
            put_u64(
                out,
                u64::from(one.metric ^ before.metric) << 1 | u64::from(one.with_histograms),
            );
            put_i64(out, i64::from(one.id) - i64::from(before.id));
            put_i64(out, one.oldest_ms.wrapping_sub(before.oldest_ms));
            put_i64(out, one.newest_ms.wrapping_sub(before.newest_ms));
            before = one;
        }
        put_u64(out, pairs.len() as u64);
        pairs.iter().for_each(|pair| put_bytes(out, pair));
        out.extend_from_slice(lists);
    })
}

/// The labels of the series in a series row. They are parsed on first use, because many readers need none.
pub(super) struct RowLabels<'r> {
    rest: Reader<'r>,
    pairs: Vec<&'r [u8]>,
    lists: Vec<&'r [u8]>,
}

/// The series of a series row.
pub(super) fn decode_series(row: &[u8]) -> Result<(Vec<EndedSeries>, RowLabels<'_>), &'static str> {
    let mut reader = open(row)?;
    let count = reader.varint().filter(|count| *count <= ROW_SERIES.into());
    let mut series = Vec::with_capacity(ROW_SERIES as usize);
    let mut before = EndedSeries::default();
    for _ in 0..count.ok_or(MALFORMED)? {
        before = next_series(&mut reader, &before).ok_or(MALFORMED)?;
        series.push(before);
    }
    let labels = RowLabels {
        rest: reader,
        pairs: Vec::new(),
        lists: Vec::new(),
    };
    Ok((series, labels))
}

/// Calls `visit` with the id and the labels of each series in a row. Does nothing unless `key`, the row's key within
/// its block, is that of a series row.
pub(crate) fn each_series_of(
    key: &[u8],
    row: &[u8],
    mut visit: impl FnMut(u32, &Labels),
) -> Result<(), &'static str> {
    if key.first() != Some(&KIND_SERIES) {
        return Ok(());
    }
    let (series, mut labels) = decode_series(row)?;
    let mut buffer = Vec::new();
    for (at, one) in series.iter().enumerate() {
        labels.write(at, &mut buffer).ok_or(MALFORMED)?;
        visit(one.id, &Labels::from_canonical(&buffer).map_err(|_| MALFORMED)?);
    }
    Ok(())
}

fn next_series(reader: &mut Reader<'_>, before: &EndedSeries) -> Option<EndedSeries> {
    let head = reader.varint()?;
    Some(EndedSeries {
        metric: before.metric ^ u32::try_from(head >> 1).ok()?,
        with_histograms: head & 1 == 1,
        id: reader
            .varint_i64()?
            .checked_add(before.id.into())?
            .try_into()
            .ok()?,
        oldest_ms: before.oldest_ms.wrapping_add(reader.varint_i64()?),
        newest_ms: before.newest_ms.wrapping_add(reader.varint_i64()?),
    })
}

impl RowLabels<'_> {
    /// Replaces the content of `out` by the canonical labels of the row's series with the index `at`. Returns `None` if
    /// the row is malformed or has no such series.
    pub(super) fn write(&mut self, at: usize, out: &mut Vec<u8>) -> Option<()> {
        if self.lists.is_empty() {
            for _ in 0..self.rest.varint()? {
                self.pairs.push(self.rest.bytes()?);
            }
            while !self.rest.is_empty() {
                self.lists.push(self.rest.bytes()?);
            }
        }
        out.clear();
        let mut list = Reader::new(self.lists.get(at)?);
        while !list.is_empty() {
            out.extend_from_slice(self.pairs.get(list.varint_usize()?)?);
        }
        Some(())
    }
}
