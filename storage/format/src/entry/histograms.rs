//! The native histograms of a part, which follow its floats.
//!
//! The section has the number of groups, which may be 0, and then the groups. A group holds histograms of one series,
//! which it names by an id or by an ordinal. A group begins with `length << 1 | is_ordinal` and the series. The series
//! is stored as the signed difference from the expected number, which is 1 more than the series of the previous group
//! of the same kind (id or ordinal), or 0 if there is no such group.
//!
//! Each histogram then has the signed difference between its timestamp and that of the previous histogram in the part,
//! followed by its length and its bytes (`histogram::bytes`).

use quorate_fault::mutant;
use quorate_series::{
    Histogram,
    varint::{Reader, put_bytes, put_i64, put_u64},
};

use super::{EntryError, ORDINAL_BIT, malformed};
use crate::histograms::fits;

/// Collects the histograms of a part.
#[derive(Debug, Default)]
pub(super) struct HistogramRows {
    total: u64,
    groups: u64,
    closed: Vec<u8>,
    /// The series of the open group, with `ORDINAL_BIT` set if it is an ordinal. The open group is the one to which
    /// histograms are still being added. `length` is the number of its histograms, and `open` holds their encoded
    /// bytes.
    series: u64,
    length: u64,
    open: Vec<u8>,
    expected: [u64; 2],
    last_ms: i64,
    scratch: Vec<u8>,
}

impl HistogramRows {
    pub(super) fn len(&self) -> u64 {
        self.total
    }

    pub(super) fn size_estimate(&self) -> usize {
        self.closed.len() + self.open.len()
    }

    /// Adds a histogram. `series` has `ORDINAL_BIT` set if it is an ordinal.
    pub(super) fn push(&mut self, series: u64, timestamp_ms: i64, histogram: &Histogram) {
        if series != self.series {
            self.close();
            self.series = series;
        }
        put_i64(&mut self.open, timestamp_ms.wrapping_sub(self.last_ms));
        self.last_ms = timestamp_ms;
        self.scratch.clear();
        if mutant!("histogram_sum_rounded") {
            let sum = histogram.sum.round();
            Histogram {
                sum,
                ..histogram.clone()
            }
            .encode(&mut self.scratch);
        } else {
            histogram.encode(&mut self.scratch);
        }
        put_bytes(&mut self.open, &self.scratch);
        self.length += 1;
        self.total += 1;
    }

    fn close(&mut self) {
        if self.length == 0 {
            return;
        }
        let ordinal = self.series & ORDINAL_BIT != 0;
        let series = self.series & !ORDINAL_BIT;
        put_u64(&mut self.closed, self.length << 1 | u64::from(ordinal));
        let expected = &mut self.expected[usize::from(ordinal)];
        put_i64(&mut self.closed, series.wrapping_sub(*expected) as i64);
        *expected = series + 1;
        self.closed.append(&mut self.open);
        self.length = 0;
        self.groups += 1;
    }

    pub(super) fn encode(mut self, out: &mut Vec<u8>) {
        self.close();
        put_u64(out, self.groups);
        out.extend_from_slice(&self.closed);
    }
}

/// A native histogram of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistogramRow<'a> {
    /// The series, encoded as in `Columns::refs`.
    pub series: u64,
    /// Unix milliseconds.
    pub timestamp_ms: i64,
    /// The histogram, exactly as [`Histogram::encode`] writes it.
    pub encoded: &'a [u8],
}

/// Reads the section of histograms. `ordinals` is the number of series whose labels the part carries.
pub(super) fn decode<'a>(
    reader: &mut Reader<'a>,
    ordinals: u64,
) -> Result<Vec<HistogramRow<'a>>, EntryError> {
    let truncated = || malformed("part", "its histograms are truncated");
    let groups = reader.varint().ok_or_else(truncated)?;
    let mut rows = Vec::new();
    let mut expected = [0u64; 2];
    let mut timestamp_ms = 0i64;
    let mut scratch = Vec::new();
    for _ in 0..groups {
        let head = reader.varint().ok_or_else(truncated)?;
        let length = head >> 1;
        let ordinal = head & 1 != 0;
        let step = reader.varint_i64().ok_or_else(truncated)?;
        let expected = &mut expected[usize::from(ordinal)];
        let series = expected.wrapping_add(step as u64);
        let limit = if ordinal { ordinals } else { ORDINAL_BIT };
        if series >= limit || (series == 0 && !ordinal) || length == 0 {
            let detail = "a group of histograms is empty or of a series that cannot exist";
            return Err(malformed("part", detail));
        }
        *expected = series + 1;
        let tag = if ordinal { ORDINAL_BIT } else { 0 };
        for _ in 0..length {
            timestamp_ms = timestamp_ms.wrapping_add(reader.varint_i64().ok_or_else(truncated)?);
            let encoded = reader.bytes().ok_or_else(truncated)?;
            check(encoded, &mut scratch)?;
            rows.push(HistogramRow {
                series: series | tag,
                timestamp_ms,
                encoded,
            });
        }
    }
    Ok(rows)
}

/// Checks that a histogram is encoded canonically, because histograms are compared by their bytes.
pub(super) fn check(encoded: &[u8], scratch: &mut Vec<u8>) -> Result<(), EntryError> {
    let histogram = Histogram::decode(encoded).map_err(|_| malformed("part", "a histogram is invalid"))?;
    if !fits(&histogram) {
        return Err(malformed("part", "a histogram has too many buckets"));
    }
    scratch.clear();
    histogram.encode(scratch);
    if scratch == encoded {
        Ok(())
    } else {
        Err(malformed("part", "a histogram is not in its only form"))
    }
}
