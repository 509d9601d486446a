//! The deltas at the end of a part: amounts that the shard adds to the newest value of a series.
//!
//! The section has the number of deltas, and for each delta:
//!
//! * its series and its hidden series, each an id or an ordinal that is stored as `number << 1 | is_ordinal`;
//! * the signed difference between its timestamp and the previous delta's;
//! * a native histogram with its length, or 0 and the 8 bytes of a float.
//!
//! From version 5 of the part on, the lengths of the deltas' intervals follow after all deltas.

use quorate_series::Histogram;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use super::{EntryError, ORDINAL_BIT, histograms, malformed};

/// The two series of a delta. The first holds the running sum. The second is hidden, and holds the individual deltas.
#[derive(Clone, Copy, Debug)]
pub enum DeltaSeries {
    /// The two series, by the ids that the shard gave them.
    Known([u64; 2]),
    /// The two series, by their ordinals in the part.
    New([u32; 2]),
}

/// The amount that a delta adds.
#[derive(Clone, Copy, Debug)]
pub enum Delta<'a> {
    /// A number.
    Float(f64),
    /// A native histogram, with the limits of [`super::PartBuilder::known_histogram`].
    Histogram(&'a Histogram),
}

/// Collects the deltas of a part.
#[derive(Debug, Default)]
pub(super) struct DeltaRows {
    pub(super) count: u64,
    pub(super) bytes: Vec<u8>,
    /// The length of each delta's interval, or 0. The buffer stays empty as long as all lengths are 0.
    pub(super) intervals: Vec<u8>,
    last_ms: i64,
    is_unsorted: bool,
}

impl DeltaRows {
    pub(super) fn push(
        &mut self,
        series: DeltaSeries,
        timestamp_ms: i64,
        interval_ms: u32,
        delta: Delta<'_>,
    ) {
        let references = match series {
            DeltaSeries::Known(ids) => ids.map(|id| id << 1),
            DeltaSeries::New(ordinals) => ordinals.map(|ordinal| u64::from(ordinal) << 1 | 1),
        };
        let mut encoded = Vec::new();
        let value = match delta {
            Delta::Float(value) => Value::Float(value.to_bits()),
            Delta::Histogram(histogram) => {
                histogram.encode(&mut encoded);
                Value::Histogram(&encoded)
            }
        };
        self.push_encoded(references, timestamp_ms, interval_ms, value);
    }

    fn push_encoded(&mut self, references: [u64; 2], timestamp_ms: i64, interval_ms: u32, value: Value<'_>) {
        if interval_ms > 0 && self.intervals.is_empty() {
            self.intervals.resize(self.count as usize, 0);
        }
        if interval_ms > 0 || !self.intervals.is_empty() {
            put_u64(&mut self.intervals, interval_ms.into());
        }
        for reference in references {
            put_u64(&mut self.bytes, reference);
        }
        put_i64(&mut self.bytes, timestamp_ms.wrapping_sub(self.last_ms));
        match value {
            Value::Float(bits) => {
                self.bytes.push(0);
                self.bytes.extend(bits.to_le_bytes());
            }
            Value::Histogram(encoded) => put_bytes(&mut self.bytes, encoded),
        }
        self.is_unsorted |= self.count > 0 && timestamp_ms < self.last_ms;
        self.last_ms = timestamp_ms;
        self.count += 1;
    }

    /// Returns the rows sorted by time, or `None` if they already are.
    pub(super) fn sorted(&self) -> Option<DeltaRows> {
        let count = self.is_unsorted.then_some(self.count)?;
        let mut reader = Reader::new(&self.bytes);
        let mut intervals = Reader::new(&self.intervals);
        let mut rows = Vec::new();
        let mut timestamp_ms = 0i64;
        for _ in 0..count {
            let references = [reader.varint()?, reader.varint()?];
            timestamp_ms = timestamp_ms.wrapping_add(reader.varint_i64()?);
            let value = match reader.bytes()? {
                [] => Value::Float(u64::from_le_bytes(reader.array()?)),
                encoded => Value::Histogram(encoded),
            };
            rows.push((
                timestamp_ms,
                references,
                intervals.varint().unwrap_or(0) as u32,
                value,
            ));
        }
        rows.sort_by_key(|(timestamp_ms, ..)| *timestamp_ms);
        let mut sorted = DeltaRows::default();
        for (timestamp_ms, references, interval_ms, value) in rows {
            sorted.push_encoded(references, timestamp_ms, interval_ms, value);
        }
        Some(sorted)
    }
}

/// A decoded delta of a part.
#[derive(Clone, Copy, Debug)]
pub struct DeltaRow<'a> {
    /// The series of the sum, encoded as in [`super::Columns::refs`].
    pub series: u64,
    /// The hidden series that holds the single deltas, encoded like `series`.
    pub hidden_series: u64,
    /// Unix milliseconds.
    pub timestamp_ms: i64,
    /// How long before its timestamp the delta's interval began. If the series of the sum is new, it gets a zero sample
    /// at the start of the interval, unless this field is 0.
    pub interval_ms: u32,
    /// What is added.
    pub value: Value<'a>,
}

/// The value of a sample.
#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    /// The bits of a float.
    Float(u64),
    /// A histogram, as [`Histogram::encode`] writes it.
    Histogram(&'a [u8]),
}

/// Reads the section of deltas. `ordinals` is the number of series whose labels the part carries.
pub(super) fn decode<'a>(reader: &mut Reader<'a>, ordinals: u64) -> Result<Vec<DeltaRow<'a>>, EntryError> {
    let truncated = || malformed("part", "its deltas are truncated");
    let reference = |reader: &mut Reader<'_>| match reader.varint().ok_or_else(truncated)? {
        coded if coded & 1 == 0 && coded > 0 => Ok(coded >> 1),
        coded if coded & 1 == 1 && coded >> 1 < ordinals => Ok(coded >> 1 | ORDINAL_BIT),
        _ => Err(malformed("part", "a delta names a series that cannot exist")),
    };
    let mut rows = Vec::new();
    let mut scratch = Vec::new();
    let mut timestamp_ms = 0i64;
    for _ in 0..reader.varint().ok_or_else(truncated)? {
        let series = reference(reader)?;
        let hidden_series = reference(reader)?;
        timestamp_ms = timestamp_ms.wrapping_add(reader.varint_i64().ok_or_else(truncated)?);
        let value = match reader.bytes().ok_or_else(truncated)? {
            [] => Value::Float(u64::from_le_bytes(reader.array().ok_or_else(truncated)?)),
            encoded => histograms::check(encoded, &mut scratch).map(|()| Value::Histogram(encoded))?,
        };
        rows.push(DeltaRow {
            series,
            hidden_series,
            timestamp_ms,
            interval_ms: 0,
            value,
        });
    }
    Ok(rows)
}

/// Reads the intervals that follow `rows`.
pub(super) fn decode_intervals(reader: &mut Reader<'_>, rows: &mut [DeltaRow<'_>]) -> Result<(), EntryError> {
    for row in rows {
        let interval_ms = reader.varint().and_then(|ms| u32::try_from(ms).ok());
        row.interval_ms =
            interval_ms.ok_or_else(|| malformed("part", "the intervals of its deltas are truncated"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{PartBuilder, check_part, encode_write_entry};

    #[test]
    fn golden_write_entry_with_deltas() {
        let mut part = PartBuilder::new("acme", 7);
        let ordinals = [b"\x01a\x01b", b"\x01a\x01c"].map(|labels| part.series(labels));
        part.delta(DeltaSeries::New(ordinals), 1_700_000_000_000, Delta::Float(2.5));
        let histogram = Histogram {
            count: 2.0,
            zero_count: 2.0,
            ..Histogram::default()
        };
        part.delta(
            DeltaSeries::Known([3, 4]),
            1_700_000_015_000,
            Delta::Histogram(&histogram),
        );
        let part = part.finish();
        assert_eq!(check_part(&part).unwrap().samples, 2);
        for at in 0..part.len() {
            assert!(check_part(&part[..at]).is_err(), "cut at {at}");
            for byte in 0..=255 {
                let mut damaged = part.to_vec();
                damaged[at] = byte;
                let _no_panic = check_part(&damaged);
            }
        }
        crate::golden::check(
            "entry-write-deltas-v4",
            &encode_write_entry(1_700_000_020_000, &[part]),
        );
    }

    #[test]
    fn golden_write_entry_with_intervals() {
        let mut part = PartBuilder::new("acme", 7);
        for interval_ms in [0, 60_000, 0] {
            part.delta_over(
                DeltaSeries::Known([3, 4]),
                1_700_000_000_000,
                interval_ms,
                Delta::Float(2.5),
            );
        }
        let part = part.finish();
        let view = crate::entry::PartView::decode(&part, &mut Default::default()).unwrap();
        assert!(view.deltas.iter().map(|row| row.interval_ms).eq([0, 60_000, 0]));
        for at in 0..part.len() {
            assert!(check_part(&part[..at]).is_err(), "cut at {at}");
        }
        crate::golden::check(
            "entry-write-deltas-v5",
            &encode_write_entry(1_700_000_020_000, std::slice::from_ref(&part)),
        );
    }
}
