//! Tracks which bytes a hole (the `<_>` of a pattern) has contained. These sets are used to prove that the filter `|>`
//! finds the end of the hole.

use serde::{Deserialize, Serialize};

/// The bit for an unescaped quote, which never occurs inside a JSON string. The control character 0x01 uses the same
/// bit.
const BARE_QUOTE: u128 = 1 << 1;
/// The bit for a line break that isn't followed by indentation, which never occurs among the frames of a stack trace.
const UNINDENTED: u128 = 1 << 2;

/// The set of bytes that occur in some texts. All non-ASCII bytes share one bit. The set may have more bytes than the
/// texts, but never fewer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ByteSet(u128);

impl ByteSet {
    pub(super) const ALL: ByteSet = ByteSet(u128::MAX);

    /// Returns the set for a text that may be concatenated with other texts. A quote at its start counts as unescaped,
    /// and a line break at its end as unindented.
    pub(super) fn of(text: &[u8]) -> ByteSet {
        let mut set = ByteSet::within(text);
        if text.first() == Some(&b'"') {
            set.0 |= BARE_QUOTE;
        }
        if text.last() == Some(&b'\n') {
            set.0 |= UNINDENTED;
        }
        set
    }

    fn within(text: &[u8]) -> ByteSet {
        let bit = |byte: u8| 1u128 << if byte.is_ascii() { byte } else { 0 };
        let mut bits = text.iter().fold(0, |bits, byte| bits | bit(*byte));
        if bits & (bit(b'"') | bit(b'\n')) != 0 {
            for pair in text.windows(2) {
                if pair[1] == b'"' && pair[0] != b'\\' {
                    bits |= BARE_QUOTE;
                }
                if pair[0] == b'\n' && !pair[1].is_ascii_whitespace() {
                    bits |= UNINDENTED;
                }
            }
        }
        ByteSet(bits)
    }

    #[must_use]
    pub(super) fn with(self, other: ByteSet) -> ByteSet {
        ByteSet(self.0 | other.0)
    }

    /// Whether `literal` reliably marks the end of any text that consists of these bytes. That is, in the text followed
    /// by `literal`, the first occurrence of `literal` is certainly the appended one.
    ///
    /// Suppose that an occurrence began k bytes earlier. Then the text would contain the first k bytes of the literal,
    /// and k would either be a period of the literal or be at least the literal's length. In both cases the text would
    /// contain all bytes of the literal's shortest period.
    pub(super) fn ends_at(self, literal: &[u8]) -> bool {
        let period = (1..literal.len()).find(|shift| literal.starts_with(&literal[*shift..]));
        ByteSet::within(&literal[..period.unwrap_or(literal.len())]).0 & !self.0 != 0
    }
}
