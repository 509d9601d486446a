//! One row group: a directory and columns of values, or of histograms.
//!
//! The row begins with `version varint(columns)`. The directory then has the series ids of all columns and the
//! addresses of their timestamps, both as zigzag differences, and the columns' lengths. The columns and `crc32c`
//! follow.

use quorate_series::varint::{Reader, put_i64, put_u64};

use super::ROW_GROUP_COLUMNS;
use crate::frame::{open_row, seal};

const VERSION: u8 = 1;

/// Collects columns until the row group is full.
#[derive(Default)]
pub(super) struct RowGroupBuilder {
    series: Vec<u8>,
    times: Vec<u8>,
    lengths: Vec<u8>,
    data: Vec<u8>,
    columns: usize,
    last: (u64, u64),
}

impl RowGroupBuilder {
    pub(super) fn is_empty(&self) -> bool {
        self.columns == 0
    }

    pub(super) fn is_full(&self) -> bool {
        self.columns >= ROW_GROUP_COLUMNS || self.data.len() >= super::ROW_BYTES
    }

    /// Adds a column, which `encode` appends; returns how many bytes it takes.
    pub(super) fn push(&mut self, series: u64, times: u64, encode: impl FnOnce(&mut Vec<u8>)) -> u64 {
        let from = self.data.len();
        encode(&mut self.data);
        let length = (self.data.len() - from) as u64;
        put_i64(&mut self.series, series.wrapping_sub(self.last.0) as i64);
        put_i64(&mut self.times, times.wrapping_sub(self.last.1) as i64);
        put_u64(&mut self.lengths, length);
        self.last = (series, times);
        self.columns += 1;
        length
    }

    /// Returns the row group's bytes, and empties the builder.
    pub(super) fn finish(&mut self) -> Vec<u8> {
        let directory = self.series.len() + self.times.len() + self.lengths.len();
        let mut out = Vec::with_capacity(directory + self.data.len() + 8);
        out.push(VERSION);
        put_u64(&mut out, self.columns as u64);
        for part in [
            &mut self.series,
            &mut self.times,
            &mut self.lengths,
            &mut self.data,
        ] {
            out.extend_from_slice(part);
            part.clear();
        }
        self.columns = 0;
        self.last = (0, 0);
        seal(&mut out);
        out
    }
}

/// Where a column lies in its row group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) series: u64,
    /// The address of the column's timestamps; see `TimesBuilder::address_of`.
    pub(crate) times: u64,
    from: u32,
    to: u32,
}

/// A row group whose directory has been parsed.
#[derive(Debug)]
pub(crate) struct RowGroup {
    bytes: Vec<u8>,
    columns: Vec<Column>,
    /// The end of each stretch of columns in which the series ids ascend. The ids ascend within one metric, and may
    /// drop where the next metric begins.
    ends: Vec<usize>,
}

impl RowGroup {
    /// Reads the directory; the error describes the corruption.
    pub(crate) fn parse(bytes: Vec<u8>) -> Result<Self, &'static str> {
        let columns = parse_columns(&bytes)?;
        let is_end = |at: &usize| {
            columns
                .get(*at)
                .is_none_or(|next| next.series < columns[at - 1].series)
        };
        let ends = (1..=columns.len()).filter(is_end).collect();
        Ok(Self { bytes, columns, ends })
    }

    /// Returns the columns, of which there is at least one, ordered by metric, series and time.
    pub(crate) fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Returns the columns of a series, and whether the columns of another series follow them. If the series has no
    /// column here, returns an empty slice and `false`.
    pub(super) fn columns_of(&self, series: u64) -> (&[Column], bool) {
        let mut from = 0;
        for end in &self.ends {
            from += self.columns[from..*end].partition_point(|column| column.series < series);
            let rest = &self.columns[from..];
            let count = rest.iter().take_while(|column| column.series == series).count();
            if count > 0 {
                return (&rest[..count], count < rest.len());
            }
            from = *end;
        }
        (&[], false)
    }

    /// The bytes of a column of this row group.
    pub(crate) fn data(&self, column: &Column) -> &[u8] {
        self.bytes
            .get(column.from as usize..column.to as usize)
            .unwrap_or_default()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.columns.len() * size_of::<Column>() + self.ends.len() * 8 + 100
    }
}

fn parse_columns(bytes: &[u8]) -> Result<Vec<Column>, &'static str> {
    let mut reader = open_row(bytes, VERSION)?;
    directory(&mut reader).ok_or("its directory is malformed")
}

fn directory(reader: &mut Reader<'_>) -> Option<Vec<Column>> {
    let count = reader
        .varint_usize()
        .filter(|n| (1..=ROW_GROUP_COLUMNS).contains(n))?;
    let mut columns = Vec::with_capacity(count);
    let mut last = 0u64;
    for _ in 0..count {
        last = last.wrapping_add(reader.varint_i64()? as u64);
        columns.push(Column {
            series: last,
            times: 0,
            from: 0,
            to: 0,
        });
    }
    last = 0;
    for column in &mut columns {
        last = last.wrapping_add(reader.varint_i64()? as u64);
        column.times = last;
    }
    for column in &mut columns {
        column.to = u32::try_from(reader.varint()?).ok()?;
    }
    let mut at = u32::try_from(reader.position()).ok()?;
    for column in &mut columns {
        column.from = at;
        at = at.checked_add(column.to)?;
        column.to = at;
    }
    (at as usize == reader.position() + reader.remaining()).then_some(columns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::values::{ValuesDecoder, ValuesEncoder};
    use proptest::prelude::*;

    fn row_group() -> Vec<u8> {
        let mut encoder = ValuesEncoder::new();
        let mut builder = RowGroupBuilder::default();
        for column in 0..5u64 {
            let bits: Vec<u64> = (0..20).map(|i| ((i * column) as f64).to_bits()).collect();
            builder.push(100 - column * 7, 512 + column / 2, |out| {
                encoder.encode(&bits, out)
            });
        }
        builder.finish()
    }

    #[test]
    fn golden() {
        let bytes = row_group();
        crate::golden::check("slab-v1", &bytes);
        let row_group = RowGroup::parse(bytes).unwrap();
        assert_eq!(row_group.columns().len(), 5);
        for (at, column) in (0u64..).zip(row_group.columns()) {
            assert_eq!((column.series, column.times), (100 - at * 7, 512 + at / 2));
            let mut values = Vec::new();
            ValuesDecoder::new()
                .decode(row_group.data(column), 20, &mut values)
                .unwrap();
            assert_eq!(values[3], (3 * at) as f64);
        }
    }

    proptest! {
        #[test]
        fn damage_is_seen(at: usize, xor in 1u8..=255) {
            let mut bytes = row_group();
            let at = at % bytes.len();
            bytes[at] ^= xor;
            prop_assert!(RowGroup::parse(bytes.clone()).is_err());
            bytes.truncate(at);
            prop_assert!(RowGroup::parse(bytes).is_err());
        }

        #[test]
        fn garbage_with_a_fitting_checksum_never_panics(mut bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            bytes.insert(0, VERSION);
            let crc = crc32c::crc32c(&bytes);
            bytes.extend(crc.to_le_bytes());
            if let Ok(row_group) = RowGroup::parse(bytes) {
                for column in row_group.columns() {
                    let _ = row_group.data(column);
                }
            }
        }
    }
}
