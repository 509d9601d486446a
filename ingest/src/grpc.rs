//! `quorate.v1.WriteRequest`. Its series and its metadata are those of remote write 1.0.
//!
//! ```proto
//! message WriteRequest { uint64 sequence = 1; repeated TimeSeries timeseries = 2; repeated MetricMetadata metadata = 3; }
//! ```

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::raw_labels::{LABELS, read_label};
use crate::remote_write::walk_request;
use crate::wire::{self, end_of_field, len_key, varint_key};
use crate::{Batch, DecodeError, DecodeLimits, MAX_REQUEST_BYTES};

const SEQUENCE: u32 = varint_key(1);
const TIMESERIES: u32 = len_key(2);

/// Reads a request into `batch`, replacing its content. Only labels count towards `max_decompressed_bytes`, because
/// gRPC has its own limit for messages.
///
/// # Errors
/// See [`DecodeError`]. `batch` is empty then.
pub fn decode(raw: &[u8], limits: &DecodeLimits, batch: &mut Batch) -> Result<(), DecodeError> {
    let too_large = |bytes| DecodeError::too_large("max_decompressed_bytes", bytes, limits.request_bytes());
    batch.clear();
    if raw.len() > MAX_REQUEST_BYTES {
        return Err(too_large(raw.len()));
    }
    batch.bytes.clear();
    batch.bytes.extend_from_slice(raw);
    walk_request(TIMESERIES, limits, batch)?;
    let label_bytes = batch.iter().map(|series| series.raw_labels().len()).sum();
    if label_bytes > limits.request_bytes() {
        batch.clear();
        return Err(too_large(label_bytes));
    }
    Ok(())
}

/// Returns the sequence number of a request, and passes each of its series to `each`, without decoding them.
///
/// # Errors
/// If the request's own fields are malformed. The content of its series and its metadata isn't checked.
pub fn outline(raw: &[u8], mut each: impl FnMut(EncodedSeries<'_>)) -> Result<u64, DecodeError> {
    let mut pos = 0;
    let mut sequence = 0;
    while pos < raw.len() {
        match wire::key(raw, &mut pos)? {
            SEQUENCE => sequence = wire::varint(raw, &mut pos)?,
            TIMESERIES => {
                let end = end_of_field(raw, &mut pos)?;
                each(EncodedSeries(&raw[pos..end]));
                pos = end;
            }
            key => wire::skip_unknown(raw, &mut pos, key, &[SEQUENCE, TIMESERIES])?,
        }
    }
    Ok(sequence)
}

/// A series of a request that is not decoded yet.
#[derive(Debug, Clone, Copy)]
pub struct EncodedSeries<'a>(&'a [u8]);

impl EncodedSeries<'_> {
    /// Returns a hash of the series' labels. The hash doesn't depend on the order of the labels, and ignores labels
    /// with an empty value.
    ///
    /// # Errors
    /// If the series is malformed.
    pub fn hash_labels(self) -> Result<u64, DecodeError> {
        let series = self.0;
        let mut pos = 0;
        let mut hash = 0_u64;
        while pos < series.len() {
            match wire::key(series, &mut pos)? {
                LABELS => {
                    let end = end_of_field(series, &mut pos)?;
                    let label = read_label(&series[..end], pos)?;
                    if !label.value.is_empty() {
                        let of_name = xxh3_64(&series[label.name]);
                        hash = hash.wrapping_add(xxh3_64_with_seed(&series[label.value], of_name));
                    }
                    pos = end;
                }
                key => wire::skip_unknown(series, &mut pos, key, &[LABELS])?,
            }
        }
        Ok(hash)
    }
}
