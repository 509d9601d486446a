//! Creates the texts of spans and lines. Texts are truncated to their limits, equal texts share one allocation, and
//! their memory is counted against the limit of the request.

use std::sync::Arc;

use quorate_attribute::Text;
use xxhash_rust::xxh3::xxh3_64;

use crate::DecodeError;

/// The marker that replaces the part that was cut from a text or a byte string. It is also the last item of a truncated
/// array, and a key of a truncated map.
pub const TRUNCATION_MARK: &str = "…[truncated]";
/// The memory overhead of an allocation, in addition to its content.
pub(crate) const ALLOCATION_BYTES: usize = 32;
/// The maximum length of a text that is shared. Longer texts are seldom repeated.
const MAX_SHARED_BYTES: usize = 128;
/// The maximum number of texts that are remembered for sharing.
const MAX_SHARED_TEXTS: usize = 2_048;

/// Returns as many of the last characters as fit into `max_bytes`.
fn last_characters(bytes: &[u8], max_bytes: usize) -> String {
    // The slice may begin in the middle of a character. That is harmless, because the slice has four spare bytes that
    // are cut off below, and replacing invalid UTF-8 never shortens a text.
    let mut text = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(max_bytes + 4)..]).into_owned();
    let start = (text.len().saturating_sub(max_bytes)..text.len()).find(|at| text.is_char_boundary(*at));
    text.split_off(start.unwrap_or(text.len()))
}

/// The state of one request.
pub(crate) struct Texts {
    /// The approximate memory that has been allocated for the request.
    pub(crate) memory_bytes: usize,
    /// Set whenever something is truncated or dropped to fit the limits.
    pub(crate) has_truncated: bool,
    max_memory_bytes: usize,
    /// The name of `max_memory_bytes` in error messages.
    limit: &'static str,
    /// A cache of recent texts, indexed by their hash. A collision only costs an allocation, so no input can make
    /// lookups slow.
    recent: Vec<Option<Text>>,
    empty: Text,
}

impl Texts {
    pub(crate) fn new(limit: &'static str, max_memory_bytes: usize, request_bytes: usize) -> Texts {
        let buckets = (request_bytes / 8).clamp(1, MAX_SHARED_TEXTS).next_power_of_two();
        Texts {
            memory_bytes: 0,
            has_truncated: false,
            max_memory_bytes,
            limit,
            recent: vec![None; buckets],
            empty: "".into(),
        }
    }

    /// Counts `bytes` of memory, and fails if the request exceeds its limit.
    #[inline]
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.memory_bytes = self.memory_bytes.saturating_add(bytes);
        if self.memory_bytes > self.max_memory_bytes {
            Err(DecodeError::too_large(
                self.limit,
                self.memory_bytes,
                self.max_memory_bytes,
            ))
        } else {
            Ok(())
        }
    }

    /// Returns `bytes` as valid UTF-8 of at most `max_bytes`. A longer text is truncated and marked.
    pub(crate) fn within(&mut self, bytes: &[u8], max_bytes: usize) -> Result<Text, DecodeError> {
        if bytes.is_empty() {
            return Ok(self.empty.clone());
        }
        if bytes.len() > max_bytes.min(MAX_SHARED_BYTES) {
            return self.new_text(bytes, max_bytes);
        }
        let bucket = xxh3_64(bytes) as usize & (self.recent.len() - 1);
        if let Some(known) = self.recent[bucket].as_ref().filter(|it| it.as_bytes() == bytes) {
            return Ok(known.clone());
        }
        let text = self.new_text(bytes, max_bytes)?;
        self.recent[bucket] = Some(text.clone());
        Ok(text)
    }

    fn new_text(&mut self, bytes: &[u8], max_bytes: usize) -> Result<Text, DecodeError> {
        // The slice may end in the middle of a character. That is harmless, because the slice has four spare bytes that
        // are cut off below, and replacing invalid UTF-8 never shortens a text.
        let start = &bytes[..bytes.len().min(max_bytes.saturating_add(4))];
        let valid = std::str::from_utf8(start).map_or_else(|_| String::from_utf8_lossy(start), Into::into);
        let text: Text = if valid.len() <= max_bytes {
            Arc::from(&*valid)
        } else {
            self.has_truncated = true;
            let room = max_bytes.saturating_sub(TRUNCATION_MARK.len());
            // If the text has several lines, keep its end too, because it may be a stack trace, whatever attribute it
            // is in. The end of a stack trace matters: in Python it has the line that raised the error, and in Java it
            // has the cause.
            let has_lines = memchr::memchr(b'\n', bytes).is_some();
            let tail = last_characters(bytes, if has_lines { room / 2 } else { 0 });
            let end = (0..=room - tail.len()).rfind(|end| valid.is_char_boundary(*end));
            [&valid[..end.unwrap_or(0)], TRUNCATION_MARK, &tail]
                .concat()
                .into()
        };
        self.spend(ALLOCATION_BYTES + text.len())?;
        Ok(text)
    }
}
