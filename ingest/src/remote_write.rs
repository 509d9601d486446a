//! Prometheus remote write 1.0: one walk over `prometheus.WriteRequest`, without building it.
//!
//! ```proto
//! message WriteRequest   { repeated TimeSeries timeseries = 1; repeated MetricMetadata metadata = 3; }
//! message TimeSeries     { repeated Label labels = 1; repeated Sample samples = 2;
//!                          repeated Exemplar exemplars = 3; repeated Histogram histograms = 4; }
//! message Label          { string name = 1; string value = 2; }
//! message Sample         { double value = 1; int64 timestamp = 2; }
//! ```
//!
//! The walk checks the structure of all of that, so that a broken request is refused before any of
//! it is stored. What labels mean is checked by [`crate::canonicalize`], for series not seen before.

use std::ops::Range;

use crate::batch::{Batch, Entry};
use crate::error::too_many_samples;
use crate::extras::{ExemplarEntry, MetadataEntry};
use crate::raw_labels::{LABELS, end_of_plain_labels, read_label};
use crate::wire::{self, end_of_field, fixed64_key, len_key, varint_key};
use crate::{DecodeError, DecodeLimits, decompress_snappy};

const TIMESERIES: u32 = len_key(1);
const METADATA: u32 = len_key(3);
/// The top-level fields of `io.prometheus.write.v2.Request`. Remote write 1.0 doesn't use their numbers, so they reveal
/// a request of the wrong version.
const V2_SYMBOLS: u32 = len_key(4);
const V2_TIMESERIES: u32 = len_key(5);

const SAMPLES: u32 = len_key(2);
const EXEMPLARS: u32 = len_key(3);
const HISTOGRAMS: u32 = len_key(4);

const SAMPLE_VALUE: u32 = fixed64_key(1);
const SAMPLE_TIMESTAMP: u32 = varint_key(2);

/// Decompresses the snappy block `body` into `batch` and reads it as a `prometheus.WriteRequest`. The content of the
/// batch is replaced, and its memory is reused.
///
/// # Errors
/// See [`DecodeError`]. `batch` is empty then.
pub fn decode_snappy_write_request(
    body: &[u8],
    limits: &DecodeLimits,
    batch: &mut Batch,
) -> Result<(), DecodeError> {
    batch.clear();
    decompress_snappy(body, limits.request_bytes(), &mut batch.bytes)?;
    walk_request(TIMESERIES, limits, batch)
}

/// Like [`decode_snappy_write_request`], for a request that is not compressed.
///
/// # Errors
/// See [`DecodeError`]. `batch` is empty then.
pub fn decode_write_request(raw: &[u8], limits: &DecodeLimits, batch: &mut Batch) -> Result<(), DecodeError> {
    batch.clear();
    if raw.len() > limits.request_bytes() {
        return Err(DecodeError::too_large(
            "max_decompressed_bytes",
            raw.len(),
            limits.request_bytes(),
        ));
    }
    batch.bytes.clear();
    batch.bytes.extend_from_slice(raw);
    walk_request(TIMESERIES, limits, batch)
}

/// Walks the request in `batch`, whose series are in the fields with the key `series_key`.
pub(crate) fn walk_request(
    series_key: u32,
    limits: &DecodeLimits,
    batch: &mut Batch,
) -> Result<(), DecodeError> {
    let raw = std::mem::take(&mut batch.bytes);
    let result = walk_message(&raw, series_key, limits, batch);
    batch.bytes = raw;
    // Append the labels that were copied to the side buffer `gathered`. Their ranges already point to this position,
    // right after the request; see `LabelRun`.
    batch.bytes.extend_from_slice(&batch.gathered);
    batch.gathered.clear();
    if result.is_err() {
        batch.clear();
    }
    result
}

fn walk_message(
    raw: &[u8],
    series_key: u32,
    limits: &DecodeLimits,
    batch: &mut Batch,
) -> Result<(), DecodeError> {
    let mut pos = 0;
    while pos < raw.len() {
        match wire::key(raw, &mut pos)? {
            key if key == series_key => {
                let end = end_of_field(raw, &mut pos)?;
                if batch.entries.len() >= limits.max_series_per_request {
                    let max = limits.max_series_per_request;
                    return Err(DecodeError::too_large("max_series_per_request", max + 1, max));
                }
                walk_series(raw, pos..end, limits.request_samples(), batch)?;
                pos = end;
            }
            METADATA => {
                let end = end_of_field(raw, &mut pos)?;
                if batch.metadata.len() >= limits.max_series_per_request {
                    let max = limits.max_series_per_request;
                    return Err(DecodeError::too_large("max_series_per_request", max + 1, max));
                }
                batch.metadata.push(MetadataEntry::read(raw, pos..end)?);
                pos = end;
            }
            V2_SYMBOLS | V2_TIMESERIES if series_key == TIMESERIES => return Err(DecodeError::RemoteWrite2),
            key => wire::skip_unknown(raw, &mut pos, key, &[series_key, METADATA])?,
        }
    }
    Ok(())
}

fn walk_series(
    raw: &[u8],
    series: Range<usize>,
    max_samples: usize,
    batch: &mut Batch,
) -> Result<(), DecodeError> {
    let msg = &raw[..series.end];
    let mut pos = series.start;
    let mut labels = LabelRun::default();
    let first_sample = batch.timestamps.len();
    let first_exemplar = batch.exemplars.len();
    let first_histogram = batch.histograms.len();
    while pos < msg.len() {
        let start = pos;
        pos = end_of_plain_labels(msg, pos);
        if pos > start {
            labels.extend(msg, start..pos, &mut batch.gathered);
            continue;
        }
        match wire::key(msg, &mut pos)? {
            LABELS => {
                let end = end_of_field(msg, &mut pos)?;
                read_label(&msg[..end], pos)?;
                labels.extend(msg, start..end, &mut batch.gathered);
                pos = end;
            }
            SAMPLES => {
                let end = end_of_field(msg, &mut pos)?;
                let (timestamp_ms, value) = read_sample(raw, pos..end)?;
                if batch.timestamps.len() >= max_samples {
                    return Err(too_many_samples(max_samples));
                }
                batch.timestamps.push(timestamp_ms);
                batch.values.push(value);
                pos = end;
            }
            EXEMPLARS => {
                let end = end_of_field(msg, &mut pos)?;
                if batch.exemplars.len() >= max_samples {
                    return Err(too_many_samples(max_samples));
                }
                batch.exemplars.push(ExemplarEntry::read(raw, pos..end)?);
                pos = end;
            }
            HISTOGRAMS => {
                let end = end_of_field(msg, &mut pos)?;
                if batch.histograms.len() >= max_samples {
                    return Err(too_many_samples(max_samples));
                }
                batch.histograms.read(raw, pos..end)?;
                pos = end;
            }
            key => wire::skip_unknown(msg, &mut pos, key, &[LABELS, SAMPLES, EXEMPLARS, HISTOGRAMS])?,
        }
    }
    let labels = labels.finish(raw.len());
    batch.entries.push(Entry::new(
        labels,
        first_sample..batch.timestamps.len(),
        first_exemplar..batch.exemplars.len(),
        first_histogram..batch.histograms.len(),
    ));
    Ok(())
}

/// The label fields of one series, as one range of bytes. Senders normally write them next to each other, so the range
/// points into the request. Otherwise the fields are copied to a side buffer, which is later appended to the request,
/// and the range points into that appended part.
#[derive(Default)]
struct LabelRun {
    in_request: Range<usize>,
    gathered_from: Option<(usize, usize)>,
}

impl LabelRun {
    #[inline(always)]
    fn extend(&mut self, msg: &[u8], field: Range<usize>, gathered: &mut Vec<u8>) {
        // There is no need to check `gathered_from` first. It is set only after a gap between two label fields, and no
        // field after that gap can start where `in_request` ends.
        if self.in_request.end == field.start {
            self.in_request.end = field.end;
        } else if self.in_request.is_empty() {
            self.in_request = field;
        } else {
            self.gather(msg, field, gathered);
        }
    }

    #[cold]
    fn gather(&mut self, msg: &[u8], field: Range<usize>, gathered: &mut Vec<u8>) {
        let from = match self.gathered_from {
            Some((from, _)) => from,
            None => {
                let from = gathered.len();
                gathered.extend_from_slice(&msg[self.in_request.clone()]);
                from
            }
        };
        gathered.extend_from_slice(&msg[field]);
        self.gathered_from = Some((from, gathered.len()));
    }

    fn finish(self, raw_len: usize) -> Range<usize> {
        match self.gathered_from {
            Some((from, to)) => raw_len + from..raw_len + to,
            None => self.in_request,
        }
    }
}

/// Reads the `Sample` at `at` in `raw`.
#[inline(always)]
fn read_sample(raw: &[u8], at: Range<usize>) -> Result<(i64, f64), DecodeError> {
    match plain_sample(raw, at.clone()) {
        Some(sample) => Ok(sample),
        None => read_any_sample(&raw[..at.end], at.start),
    }
}

/// Reads a sample in the form that nearly all samples have: the value, then the timestamp. Returns `None` for any other
/// form. To read the varint with one load, this also loads bytes after the sample, so it may also return `None` for the
/// last sample of a request.
#[inline(always)]
pub(crate) fn plain_sample(raw: &[u8], at: Range<usize>) -> Option<(i64, f64)> {
    let [value_key, rest @ ..] = raw.get(at.start..)?.first_chunk::<18>()?;
    let (value, rest) = rest.split_first_chunk::<8>()?;
    let (timestamp_key, timestamp) = rest.split_first()?;
    let (timestamp_ms, length) = wire::varint_of_word(u64::from_le_bytes(*timestamp.first_chunk()?))?;
    let plain = u32::from(*value_key) == SAMPLE_VALUE
        && u32::from(*timestamp_key) == SAMPLE_TIMESTAMP
        && at.start + 10 + length == at.end;
    plain.then(|| (timestamp_ms.cast_signed(), f64::from_le_bytes(*value)))
}

/// Reads a `Sample` that starts at `pos` and extends to the end of `msg`. Missing fields are zero.
#[inline(never)]
fn read_any_sample(msg: &[u8], mut pos: usize) -> Result<(i64, f64), DecodeError> {
    let mut timestamp_ms = 0;
    let mut value = 0f64;
    while pos < msg.len() {
        match wire::key(msg, &mut pos)? {
            // Convert from the exact bits, because NaN payloads carry meaning, such as the staleness marker.
            SAMPLE_VALUE => value = f64::from_bits(wire::fixed64(msg, &mut pos)?),
            SAMPLE_TIMESTAMP => timestamp_ms = wire::varint(msg, &mut pos)?.cast_signed(),
            key => wire::skip_unknown(msg, &mut pos, key, &[SAMPLE_VALUE, SAMPLE_TIMESTAMP])?,
        }
    }
    Ok((timestamp_ms, value))
}
