//! Decodes many messages into one batch. Each is decoded separately, so a malformed one doesn't affect the others.

use quorate_api::{ApiError, BytesInFlight};
use quorate_ingest::push::{Context, Format};
use quorate_ingest::{Batch, decode_snappy_write_request, decode_write_request};
use quorate_runtime::Encoding;

use crate::client::RecordReader;

/// The label under which writes are counted.
pub(crate) const PROTOCOL: &str = "kafka";

/// Counts the outcomes of the messages in a batch.
#[derive(Clone, Default)]
pub(crate) struct Tally {
    pub messages: u64,
    pub skipped_values: u64,
    pub unreadable: u64,
    pub first_unreadable: Option<String>,
}

impl Tally {
    pub(crate) fn add_unreadable(&mut self, offset: i64, messages: u64, why: &str) {
        self.messages += messages;
        self.unreadable += messages;
        self.first_unreadable
            .get_or_insert_with(|| format!("offset {offset}: {why}"));
    }
}

/// Detects how a single message is compressed. No uncompressed format begins with these magic numbers.
pub(crate) fn encoding_of(value: &[u8]) -> Option<Encoding> {
    match value {
        [0x1f, 0x8b, ..] => Some(Encoding::Gzip),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Encoding::Zstd),
        _ => None,
    }
}

pub(crate) struct Batcher<'a> {
    /// The format of the messages. `None` is remote write.
    pub format: Option<Format>,
    pub context: Context<'a>,
    pub budget: &'a BytesInFlight,
    pub all: &'a mut Batch,
    pub one: Batch,
    pub tally: &'a mut Tally,
}

impl Batcher<'_> {
    /// Decodes one message. Returns how many values were skipped because they are not numbers.
    fn decode(&mut self, time_ms: i64, value: &[u8]) -> Result<u64, ApiError> {
        let limits = self.context.limits;
        let unpacked = encoding_of(value)
            .map(|encoding| {
                encoding.unpack(value, limits.max_decompressed_bytes, &mut self.budget.charge(0)?)
            })
            .transpose()?;
        match (self.format, unpacked.as_deref()) {
            (None, None) => decode_snappy_write_request(value, limits, &mut self.one)?,
            (None, Some(plain)) => decode_write_request(plain, limits, &mut self.one)?,
            (Some(format), plain) => {
                // The message's time is preferred, because with the node's clock a message that is read again would
                // give new samples.
                let now_ms = if time_ms < 0 { self.context.now_ms } else { time_ms };
                let context = Context {
                    now_ms,
                    ..self.context
                };
                return Ok(format
                    .decode(plain.unwrap_or(value), &context, &mut self.one)?
                    .skipped);
            }
        }
        Ok(0)
    }
}

impl RecordReader for Batcher<'_> {
    fn message(&mut self, offset: i64, time_ms: i64, value: &[u8]) -> Result<bool, ApiError> {
        // Skip an empty message, which is a tombstone of a compacted topic.
        if value.is_empty() {
            return Ok(true);
        }
        match self.decode(time_ms, value) {
            Ok(skipped) => {
                if !self.all.append(&self.one) {
                    return Ok(false);
                }
                self.tally.skipped_values += skipped;
                match self
                    .one
                    .refused()
                    .first()
                    .filter(|_| self.one.is_empty())
                    .cloned()
                {
                    Some(refused) => self.unreadable(offset, 1, &refused.first.detail),
                    None => self.tally.messages += 1,
                }
            }
            Err(error) if error.code.retryable() => return Err(error),
            Err(error) => self.unreadable(offset, 1, &error.message),
        }
        Ok(true)
    }

    fn unreadable(&mut self, offset: i64, messages: u64, why: &str) {
        self.tally.add_unreadable(offset, messages, why);
    }
}
