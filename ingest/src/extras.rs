//! What a remote write request holds beside samples: exemplars and metadata.
//!
//! ```proto
//! message Exemplar       { repeated Label labels = 1; double value = 2; int64 timestamp = 3; }
//! message MetricMetadata { MetricType type = 1; string metric_family_name = 2;
//!                          string help = 4; string unit = 5; }
//! ```
//!
//! Texts are bytes here. Whether they are UTF-8 is checked when they are stored.

use std::ops::Range;

use crate::DecodeError;
use crate::raw_labels::{LABELS, read_label};
use crate::wire::{self, end_of_field, fixed64_key, len_key, varint_key};

const EXEMPLAR_VALUE: u32 = fixed64_key(2);
const EXEMPLAR_TIMESTAMP: u32 = varint_key(3);

const METADATA_TYPE: u32 = varint_key(1);
const METADATA_FAMILY: u32 = len_key(2);
const METADATA_HELP: u32 = len_key(4);
const METADATA_UNIT: u32 = len_key(5);

/// An exemplar in a batch. Its offsets fit into 32 bits: see [`crate::MAX_REQUEST_BYTES`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct ExemplarEntry {
    message: (u32, u32),
    timestamp_ms: i64,
    value: f64,
}

/// An exemplar as it was sent.
#[derive(Debug, Clone, Copy)]
pub struct ExemplarRef<'a> {
    message: &'a [u8],
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The value observed.
    pub value: f64,
}

impl ExemplarEntry {
    /// An exemplar whose label fields are at `labels`.
    pub(crate) fn new(labels: Range<usize>, timestamp_ms: i64, value: f64) -> Self {
        Self {
            message: (labels.start as u32, labels.end as u32),
            timestamp_ms,
            value,
        }
    }

    /// Reads the `Exemplar` at `at` in `raw`.
    pub(crate) fn read(raw: &[u8], at: Range<usize>) -> Result<Self, DecodeError> {
        let msg = &raw[..at.end];
        let mut pos = at.start;
        let mut timestamp_ms = 0;
        let mut value = 0f64;
        while pos < msg.len() {
            match wire::key(msg, &mut pos)? {
                LABELS => {
                    let end = end_of_field(msg, &mut pos)?;
                    read_label(&msg[..end], pos)?;
                    pos = end;
                }
                EXEMPLAR_VALUE => value = f64::from_bits(wire::fixed64(msg, &mut pos)?),
                EXEMPLAR_TIMESTAMP => timestamp_ms = wire::varint(msg, &mut pos)?.cast_signed(),
                key => wire::skip_unknown(msg, &mut pos, key, &[LABELS, EXEMPLAR_VALUE, EXEMPLAR_TIMESTAMP])?,
            }
        }
        Ok(Self::new(at, timestamp_ms, value))
    }

    pub(crate) fn view<'a>(&self, bytes: &'a [u8]) -> ExemplarRef<'a> {
        ExemplarRef {
            message: &bytes[self.message.0 as usize..self.message.1 as usize],
            timestamp_ms: self.timestamp_ms,
            value: self.value,
        }
    }
}

impl<'a> ExemplarRef<'a> {
    /// Appends the exemplar's bytes to `bytes`, the buffer of a batch. Returns the exemplar's entry for that batch.
    pub(crate) fn copy_to(&self, bytes: &mut Vec<u8>) -> ExemplarEntry {
        let start = bytes.len();
        bytes.extend_from_slice(self.message);
        ExemplarEntry::new(start..bytes.len(), self.timestamp_ms, self.value)
    }

    /// Returns the names and values of the exemplar's labels, in the order sent.
    pub fn labels(&self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let msg = self.message;
        let mut pos = 0;
        // The message was already read once without an error, so none of the `?` below ends the iteration early.
        std::iter::from_fn(move || {
            while pos < msg.len() {
                let key = wire::key(msg, &mut pos).ok()?;
                if key != LABELS {
                    wire::skip_unknown(msg, &mut pos, key, &[]).ok()?;
                    continue;
                }
                let end = end_of_field(msg, &mut pos).ok()?;
                let label = read_label(&msg[..end], pos).ok()?;
                pos = end;
                return Some((&msg[label.name], &msg[label.value]));
            }
            None
        })
    }
}

/// Returns the name of the family that a series belongs to. `kind` is the metric type, numbered as in
/// `MetadataRef::kind`. Classic histograms and summaries consist of several series, whose names add a suffix to the
/// family's name. A series with native histograms has the family's own name.
pub(crate) fn family_of(metric: &[u8], kind: i32, has_histograms: bool) -> &[u8] {
    let suffixes: &[&[u8]] = match kind {
        _ if has_histograms => &[],
        3 => &[b"_bucket", b"_count", b"_sum"],
        4 => &[b"_bucket", b"_gcount", b"_gsum", b"_count", b"_sum"],
        5 => &[b"_count", b"_sum"],
        _ => &[],
    };
    let family = suffixes.iter().find_map(|suffix| metric.strip_suffix(*suffix));
    family.filter(|family| !family.is_empty()).unwrap_or(metric)
}

/// A metric's metadata in a batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MetadataEntry {
    kind: i32,
    family: (u32, u32),
    help: (u32, u32),
    unit: (u32, u32),
}

/// A metric's metadata as it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetadataRef<'a> {
    /// The metric type: 0 unknown, 1 counter, 2 gauge, 3 histogram, 4 gauge histogram, 5 summary, 6 info, 7 state set.
    pub kind: i32,
    /// The metric's name, without the suffixes of its series.
    pub family: &'a [u8],
    /// The help text.
    pub help: &'a [u8],
    /// The unit of the metric's values.
    pub unit: &'a [u8],
}

impl MetadataEntry {
    /// Appends the texts of the metadata to `bytes`, and returns an entry that points to them.
    pub(crate) fn push(sent: &MetadataRef<'_>, bytes: &mut Vec<u8>) -> Self {
        let mut text = |text: &[u8]| {
            let start = bytes.len() as u32;
            bytes.extend_from_slice(text);
            (start, bytes.len() as u32)
        };
        Self {
            kind: sent.kind,
            family: text(sent.family),
            help: text(sent.help),
            unit: text(sent.unit),
        }
    }

    /// Reads the `MetricMetadata` at `at` in `raw`.
    pub(crate) fn read(raw: &[u8], at: Range<usize>) -> Result<Self, DecodeError> {
        let msg = &raw[..at.end];
        let mut pos = at.start;
        let mut entry = Self {
            kind: 0,
            family: (0, 0),
            help: (0, 0),
            unit: (0, 0),
        };
        while pos < msg.len() {
            let field = match wire::key(msg, &mut pos)? {
                METADATA_TYPE => {
                    entry.kind = wire::varint(msg, &mut pos)? as i32;
                    continue;
                }
                METADATA_FAMILY => &mut entry.family,
                METADATA_HELP => &mut entry.help,
                METADATA_UNIT => &mut entry.unit,
                key => {
                    let known = [METADATA_TYPE, METADATA_FAMILY, METADATA_HELP, METADATA_UNIT];
                    wire::skip_unknown(msg, &mut pos, key, &known)?;
                    continue;
                }
            };
            let end = end_of_field(msg, &mut pos)?;
            *field = (pos as u32, end as u32);
            pos = end;
        }
        Ok(entry)
    }

    pub(crate) fn view<'a>(&self, bytes: &'a [u8]) -> MetadataRef<'a> {
        let text = |(from, to): (u32, u32)| &bytes[from as usize..to as usize];
        MetadataRef {
            kind: self.kind,
            family: text(self.family),
            help: text(self.help),
            unit: text(self.unit),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_a_family() {
        let counter = 1;
        let histogram = 3;
        let gauge_histogram = 4;
        let summary = 5;
        for (metric, kind, family) in [
            ("took_seconds_bucket", histogram, "took_seconds"),
            ("took_seconds_sum", histogram, "took_seconds"),
            ("took_seconds_count", summary, "took_seconds"),
            ("took_seconds", summary, "took_seconds"),
            ("took_seconds_gsum", gauge_histogram, "took_seconds"),
            ("took_seconds_bucket", summary, "took_seconds_bucket"),
            ("requests_total", counter, "requests_total"),
            ("cpu_count", counter, "cpu_count"),
            ("_sum", summary, "_sum"),
        ] {
            assert_eq!(family_of(metric.as_bytes(), kind, false), family.as_bytes());
        }
        assert_eq!(family_of(b"words_count", histogram, true), b"words_count");
    }
}
