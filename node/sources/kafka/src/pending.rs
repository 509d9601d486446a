//! Messages with spans or lines that have been fetched but not stored yet.

use quorate_api::{ApiError, BytesInFlight, Caller};

use crate::client::RecordReader;
use crate::messages::{Tally, encoding_of};

/// No further message is added when the decoded messages take this much memory.
pub(crate) const FULL_BYTES: usize = 4 << 20;

/// The operations that differ between spans and lines.
pub(crate) trait Signal: Sync {
    /// What one message contains.
    type Decoded: Send + Sync;
    /// The maximum number of messages that are stored together.
    const MAX_MESSAGES: usize;

    /// Decodes a message that is not compressed. Also returns the memory that the result takes.
    fn decode(&self, offset: i64, time_ms: i64, value: &[u8]) -> Result<(Self::Decoded, usize), ApiError>;

    /// Stores messages. A failure includes the position of the first message that may not have been stored.
    fn store(
        &self,
        messages: Vec<Self::Decoded>,
        caller: &Caller,
    ) -> impl Future<Output = Result<(), (usize, ApiError)>> + Send;

    /// Describes what was permanently rejected from a message, if anything.
    fn rejection(_: &Self::Decoded) -> Option<String> {
        None
    }
}

struct MessageStart {
    offset: i64,
    /// The counts of the messages before this one.
    before: Tally,
}

/// Decoded messages that wait to be stored.
pub(crate) struct Pending<'a, S: Signal> {
    signal: S,
    max_decompressed_bytes: usize,
    budget: &'a BytesInFlight,
    messages: Vec<S::Decoded>,
    starts: Vec<MessageStart>,
    memory_bytes: usize,
    tally: Tally,
    first_rejection: Option<(i64, String)>,
}

/// The outcome of storing messages: the point up to which they are stored without a gap.
pub(crate) struct Stored {
    /// The counts of the messages before `failure`.
    pub tally: Tally,
    pub first_rejection: Option<String>,
    /// The offset of the first message that is not stored, with the error. Reading must resume there.
    pub failure: Option<(i64, ApiError)>,
}

impl<'a, S: Signal> Pending<'a, S> {
    pub(crate) fn new(signal: S, max_decompressed_bytes: usize, budget: &'a BytesInFlight) -> Self {
        Pending {
            signal,
            max_decompressed_bytes,
            budget,
            messages: Vec::new(),
            starts: Vec::new(),
            memory_bytes: 0,
            tally: Tally::default(),
            first_rejection: None,
        }
    }

    fn decode(&self, offset: i64, time_ms: i64, value: &[u8]) -> Result<(S::Decoded, usize), ApiError> {
        let max_bytes = self.max_decompressed_bytes;
        let mut charge = self.budget.charge(0)?;
        let unpacked = encoding_of(value).map(|encoding| encoding.unpack(value, max_bytes, &mut charge));
        let unpacked = unpacked.transpose()?;
        self.signal
            .decode(offset, time_ms, unpacked.as_deref().unwrap_or(value))
    }

    /// Stores the messages. Fails, with nothing stored, if the node has no memory for them.
    pub(crate) async fn store(mut self, caller: &Caller) -> Result<Stored, ApiError> {
        let mut charge = self.budget.charge(0)?;
        charge.grow_by_held(self.memory_bytes)?;
        let mut tally = self.tally;
        let mut failure = None;
        let mut end = i64::MAX;
        if !self.messages.is_empty()
            && let Err((position, error)) = self.signal.store(self.messages, caller).await
        {
            let MessageStart { offset, before } = self.starts.swap_remove(position);
            tally = before;
            failure = Some((offset, error));
            end = offset;
        }
        let first_rejection = self.first_rejection.filter(|(offset, _)| *offset < end);
        Ok(Stored {
            tally,
            first_rejection: first_rejection.map(|(offset, why)| format!("offset {offset}: {why}")),
            failure,
        })
    }
}

impl<S: Signal> RecordReader for Pending<'_, S> {
    fn message(&mut self, offset: i64, time_ms: i64, value: &[u8]) -> Result<bool, ApiError> {
        // Skip an empty message, which is a tombstone of a compacted topic.
        if value.is_empty() {
            return Ok(true);
        }
        if self.messages.len() == S::MAX_MESSAGES || self.memory_bytes >= FULL_BYTES {
            return Ok(false);
        }
        match self.decode(offset, time_ms, value) {
            Ok((decoded, memory_bytes)) => {
                self.memory_bytes += memory_bytes;
                if self.first_rejection.is_none() {
                    self.first_rejection = S::rejection(&decoded).map(|why| (offset, why));
                }
                self.messages.push(decoded);
                let before = self.tally.clone();
                self.starts.push(MessageStart { offset, before });
                self.tally.messages += 1;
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
