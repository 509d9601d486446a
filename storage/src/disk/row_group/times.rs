//! Rows of timestamp columns.
//!
//! `version varint(columns)`, the length of each column, the columns, `crc32c`. A column is
//! `varint(samples)` and a column of integers (`codec::ints`).

use hashbrown::HashMap;
use quorate_series::varint::{Reader, put_u64};
use xxhash_rust::xxh3::xxh3_64;

use super::{COLUMN_SAMPLES, ROW_BYTES};
use crate::codec::ints::{self, IntsEncoder};
use crate::frame::{open_row, seal};

const VERSION: u8 = 1;
/// The maximum number of columns in one row. A column's address is its row's number times this,
/// plus its index in the row.
pub(crate) const ROW_COLUMNS: u64 = 256;
/// The maximum total size of the columns that are remembered in order to detect duplicates. When it is exceeded, all
/// columns are forgotten, so a later duplicate of one of them is stored again.
const KNOWN_BYTES: usize = 64 << 20;
/// The approximate memory of a remembered column, not counting its bytes.
const KNOWN_ENTRY_BYTES: usize = 80;
const MALFORMED_COLUMN: &str = "a column of it is malformed";

/// A finished row.
pub(super) struct FinishedRow {
    pub(super) number: u64,
    pub(super) bytes: Vec<u8>,
}

type PlacedColumn = (u64, Box<[u8]>);

/// Assigns addresses to timestamp columns. Equal columns share an address.
#[derive(Default)]
pub(super) struct TimesBuilder {
    /// The remembered columns with their addresses, keyed by length and hash. They are kept encoded, so that a day's
    /// columns of many thousand targets fit within `KNOWN_BYTES`.
    known: HashMap<(usize, u64), PlacedColumn>,
    known_bytes: usize,
    /// The last address that was returned, and its timestamps. Adjacent series usually share them.
    last: (u64, Vec<i64>),
    row: u64,
    columns: u64,
    lengths: Vec<u8>,
    data: Vec<u8>,
    encoder: IntsEncoder,
}

impl TimesBuilder {
    /// Returns the address of a column, which must not be empty. If adding the column has filled the current row, also
    /// returns that finished row.
    pub(super) fn address_of(&mut self, timestamps: &[i64]) -> (u64, Option<FinishedRow>) {
        if self.last.1 == timestamps {
            return (self.last.0, None);
        }
        let key = (timestamps.len(), hash(timestamps));
        self.last.1.clear();
        // Compare the timestamps too, because hashes can collide. After a collision, the new column replaces the
        // remembered one.
        if let Some((address, known)) = self.known.get(&key)
            && ints::decode_all(known, timestamps.len(), &mut self.last.1).is_ok()
            && self.last.1 == timestamps
        {
            self.last.0 = *address;
            return (*address, None);
        }
        let address = self.row * ROW_COLUMNS + self.columns;
        self.last.0 = address;
        timestamps.clone_into(&mut self.last.1);
        let from = self.data.len();
        put_u64(&mut self.data, timestamps.len() as u64);
        let encoded_from = self.data.len();
        self.encoder.encode(timestamps, &mut self.data);
        put_u64(&mut self.lengths, (self.data.len() - from) as u64);
        self.columns += 1;
        if self.known_bytes > KNOWN_BYTES {
            self.known.clear();
            self.known_bytes = 0;
        }
        let encoded = &self.data[encoded_from..];
        self.known_bytes += encoded.len() + KNOWN_ENTRY_BYTES;
        self.known.insert(key, (address, encoded.into()));
        let full = self.columns >= ROW_COLUMNS || self.data.len() >= ROW_BYTES;
        (address, if full { self.finish() } else { None })
    }

    /// Finishes and returns the current row, unless it is empty.
    pub(super) fn finish(&mut self) -> Option<FinishedRow> {
        if self.columns == 0 {
            return None;
        }
        let mut bytes = Vec::with_capacity(self.lengths.len() + self.data.len() + 8);
        bytes.push(VERSION);
        put_u64(&mut bytes, self.columns);
        for part in [&mut self.lengths, &mut self.data] {
            bytes.extend_from_slice(part);
            part.clear();
        }
        seal(&mut bytes);
        let number = self.row;
        self.row += 1;
        self.columns = 0;
        Some(FinishedRow { number, bytes })
    }
}

fn hash(timestamps: &[i64]) -> u64 {
    let mut hash = timestamps.len() as u64;
    let mut bytes = [0u8; 512];
    for part in timestamps.chunks(bytes.len() / 8) {
        for (to, timestamp) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(part) {
            to.copy_from_slice(&timestamp.to_le_bytes());
        }
        hash = hash.rotate_left(23) ^ xxh3_64(&bytes[..part.len() * 8]);
    }
    hash
}

/// Returns the number of the row that holds the column at `address`.
pub(super) fn row_of(address: u64) -> u64 {
    address / ROW_COLUMNS
}

/// A row of timestamps whose directory has been parsed.
#[derive(Debug)]
pub(crate) struct TimesRow {
    bytes: Vec<u8>,
    /// Where each column ends; the first begins at `from`.
    ends: Vec<usize>,
    from: usize,
}

impl TimesRow {
    /// Reads the directory; the error describes the corruption.
    pub(crate) fn parse(bytes: Vec<u8>) -> Result<Self, &'static str> {
        let mut reader = open_row(&bytes, VERSION)?;
        let (from, ends) = directory(&mut reader).ok_or("its directory is malformed")?;
        Ok(Self { bytes, ends, from })
    }

    /// How many columns there are.
    pub(crate) fn len(&self) -> u64 {
        self.ends.len() as u64
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.ends.len() * 8 + 100
    }

    /// Returns the number of timestamps in the column at `address`, and a reader of them. The error describes the
    /// corruption.
    fn open(&self, address: u64) -> Result<(usize, Reader<'_>), &'static str> {
        let at = (address % ROW_COLUMNS) as usize;
        let to = *self.ends.get(at).ok_or("it lacks a column")?;
        let from = at
            .checked_sub(1)
            .map_or(Some(&self.from), |before| self.ends.get(before));
        let column = from
            .and_then(|from| self.bytes.get(*from..to))
            .unwrap_or_default();
        let mut reader = Reader::new(column);
        let count = reader.varint_usize().filter(|n| (1..=COLUMN_SAMPLES).contains(n));
        Ok((count.ok_or(MALFORMED_COLUMN)?, reader))
    }

    /// Returns the number of timestamps in the column at `address`.
    pub(crate) fn column_len(&self, address: u64) -> Result<usize, &'static str> {
        self.open(address).map(|(count, _)| count)
    }

    /// Returns the timestamps of the column at `address`, strictly ascending. The error describes the corruption.
    pub(crate) fn column(&self, address: u64) -> Result<Vec<i64>, &'static str> {
        let (count, mut reader) = self.open(address)?;
        let mut timestamps = Vec::new();
        if ints::decode(&mut reader, count, &mut timestamps).is_err() || !reader.is_empty() {
            return Err(MALFORMED_COLUMN);
        }
        if timestamps.windows(2).any(|two| two[0] >= two[1]) {
            return Err("timestamps of it do not ascend");
        }
        Ok(timestamps)
    }
}

fn directory(reader: &mut Reader<'_>) -> Option<(usize, Vec<usize>)> {
    let count = reader.varint().filter(|n| (1..=ROW_COLUMNS).contains(n))?;
    let lengths = (0..count)
        .map(|_| reader.varint_usize())
        .collect::<Option<Vec<_>>>()?;
    let from = reader.position();
    let mut ends = Vec::with_capacity(lengths.len());
    let mut at = from;
    for length in lengths {
        at = at.checked_add(length)?;
        ends.push(at);
    }
    (at == from + reader.remaining()).then_some((from, ends))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn row() -> Vec<u8> {
        let mut builder = TimesBuilder::default();
        for column in 0..4 {
            let times: Vec<i64> = (0..30)
                .map(|i| 1_700_000_000_000 + column + i * 15_000 + i % 3)
                .collect();
            assert!(builder.address_of(&times).1.is_none());
        }
        builder.finish().unwrap().bytes
    }

    #[test]
    fn golden() {
        let bytes = row();
        crate::golden::check("times-v1", &bytes);
        let row = TimesRow::parse(bytes).unwrap();
        for address in 0..4 {
            let times = row.column(address).unwrap();
            assert_eq!((times.len(), times[0]), (30, 1_700_000_000_000 + address as i64));
        }
        assert!(row.column(4).is_err());
    }

    #[test]
    fn equal_columns_share_an_address() {
        let mut builder = TimesBuilder::default();
        let column = |from: i64| (from..from + 100).collect::<Vec<i64>>();
        assert_eq!(builder.address_of(&column(0)).0, 0);
        assert_eq!(builder.address_of(&column(7)).0, 1);
        assert_eq!(builder.address_of(&column(0)).0, 0);
        assert_eq!(builder.address_of(&column(0)[..99]).0, 2);
        let mut rows = 0;
        for from in 100..400 {
            rows += usize::from(builder.address_of(&column(from)).1.is_some());
        }
        assert_eq!(rows, 1);
        assert_eq!(builder.finish().unwrap().number, 1);
        assert_eq!(builder.address_of(&column(7)).0, 1, "addresses outlive their row");
    }

    #[test]
    fn timestamps_that_do_not_ascend_are_refused() {
        let mut builder = TimesBuilder::default();
        builder.address_of(&[1, 2, 2]);
        let row = TimesRow::parse(builder.finish().unwrap().bytes).unwrap();
        assert!(row.column(0).is_err());
    }

    proptest! {
        #[test]
        fn damage_is_seen(at: usize, xor in 1u8..=255) {
            let mut bytes = row();
            let at = at % bytes.len();
            bytes[at] ^= xor;
            prop_assert!(TimesRow::parse(bytes.clone()).is_err());
            bytes.truncate(at);
            prop_assert!(TimesRow::parse(bytes).is_err());
        }

        #[test]
        fn garbage_with_a_fitting_checksum_never_panics(mut bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            bytes.insert(0, VERSION);
            let crc = crc32c::crc32c(&bytes);
            bytes.extend(crc.to_le_bytes());
            if let Ok(row) = TimesRow::parse(bytes) {
                for address in 0..=ROW_COLUMNS {
                    let _ = row.column(address);
                }
            }
        }
    }
}
