//! The steps that requests with spans and with lines share before they are stored: unpack, charge and decode.
//!
//! All charges here belong to [`Metrics::span_bytes_in_flight`](quorate_metrics::Metrics::span_bytes_in_flight).

use quorate_api::{ApiError, Caller, Charge};
use quorate_ingest::{DecodeError, decompress_snappy, decompressed_snappy_bytes};
use quorate_runtime::{Encoding, off_worker_at_low_priority};

/// Decoded records may take this multiple of `write.max_decompressed_bytes` in memory, since they are larger than their
/// protobuf.
const MEMORY_FACTOR: usize = 2;
/// A body of at least this size is decoded off the async worker and at low priority, because decoding it would delay
/// the writes of samples on the same worker or core.
const LONG_BODY_BYTES: usize = 64 << 10;
/// Like `LONG_BODY_BYTES`, but for a compressed body. Records compress to about an eighth.
const LONG_COMPRESSED_BYTES: usize = LONG_BODY_BYTES / 8;

/// What a frontend knows about a request besides its body and its format.
pub struct Request {
    /// The tenant, and the deadline of the write.
    pub caller: Caller,
    /// The memory that the body holds. It is released when the write has ended.
    pub charge: Charge,
    /// How the body is compressed.
    pub encoding: Option<Encoding>,
    /// The value of `write.max_decompressed_bytes`.
    pub max_decompressed_bytes: usize,
}

impl Request {
    /// Unpacks and decodes a body, charges the memory of each step, and frees the body.
    ///
    /// `is_snappy` says that the format itself is a snappy block. `decoder` takes the same arguments as in [`decode`],
    /// and `memory_bytes` measures its result.
    pub(crate) fn read<T: Send>(
        &mut self,
        body: impl AsRef<[u8]>,
        is_snappy: bool,
        decoder: impl FnOnce(&[u8], usize) -> Result<T, DecodeError> + Send,
        memory_bytes: fn(&T) -> usize,
    ) -> Result<T, ApiError> {
        let sent = body.as_ref();
        let max_bytes = self.max_decompressed_bytes;
        let charge = &mut self.charge;
        let is_long = match self.encoding {
            Some(_) => sent.len() >= LONG_COMPRESSED_BYTES,
            None => is_snappy && decompressed_snappy_bytes(sent, max_bytes) >= LONG_BODY_BYTES,
        };
        off_worker_at_low_priority(is_long, || {
            let unpacked = self
                .encoding
                .map(|encoding| encoding.unpack(sent, max_bytes, charge));
            let mut unpacked = unpacked.transpose()?;
            if is_snappy {
                let block = unpacked.as_deref().unwrap_or(sent);
                let mut plain = Vec::new();
                charge.grow_by_held(decompressed_snappy_bytes(block, max_bytes))?;
                decompress_snappy(block, max_bytes, &mut plain)?;
                unpacked = Some(plain);
            }
            let plain = unpacked.as_deref().unwrap_or(sent);
            // Part of the result's memory is charged in advance, so that a node without room doesn't spend the time to
            // decode.
            charge.grow_by_held(plain.len())?;
            let decoded = decode(plain, max_bytes, decoder)?;
            charge.grow_by_held(memory_bytes(&decoded).saturating_sub(plain.len()))?;
            Ok(decoded)
        })
    }
}

/// Calls `decoder` with an uncompressed body, and with the memory limit for the decoded records.
///
/// # Errors
///
/// If `decoder` fails.
pub fn decode<T: Send>(
    body: &[u8],
    max_decompressed_bytes: usize,
    decoder: impl FnOnce(&[u8], usize) -> Result<T, DecodeError> + Send,
) -> Result<T, DecodeError> {
    let max_memory_bytes = max_decompressed_bytes.saturating_mul(MEMORY_FACTOR);
    off_worker_at_low_priority(body.len() >= LONG_BODY_BYTES, || decoder(body, max_memory_bytes))
}
