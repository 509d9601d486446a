//! Finds the *punctuation* of a template: its quotes, backslashes and equals signs. JSON has a quote every few bytes,
//! so it is faster to find all punctuation in a chunk at once than to search for each character separately.

const CHUNK_BYTES: usize = u64::BITS as usize;

/// A cursor over the punctuation of a template.
pub(super) struct Punctuation<'a> {
    template: &'a [u8],
    /// The offset of the first byte that has not been searched.
    searched: usize,
    /// A bit for each byte of the last searched chunk. It is set for the punctuation that is still ahead of the cursor.
    pending: u64,
}

/// Returns a bit for each byte of a chunk, which is set if the byte is punctuation.
#[inline]
fn punctuation_in(chunk: &[u8; CHUNK_BYTES]) -> u64 {
    /// Multiplying by this moves the lowest bit of each byte into the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let flags = chunk.map(|byte| u8::from(byte == b'"') | u8::from(byte == b'\\') | u8::from(byte == b'='));
    let mut bits = 0;
    for (number, word) in flags.as_chunks().0.iter().enumerate() {
        let of_word = u64::from_le_bytes(*word).wrapping_mul(GATHER) >> 56;
        bits |= of_word << (8 * number);
    }
    bits
}

impl<'a> Punctuation<'a> {
    pub(super) fn of(template: &'a [u8]) -> Punctuation<'a> {
        Punctuation {
            template,
            searched: 0,
            pending: 0,
        }
    }

    /// Returns the offset of the next punctuation at or after the offset `from`, and moves the cursor past it.
    // This function and `closing_quote` are inlined, because most calls only take a bit from `pending`, which costs less
    // than a call.
    #[inline(always)]
    pub(super) fn next_from(&mut self, from: usize) -> Option<usize> {
        loop {
            while self.pending == 0 {
                self.search_chunk()?;
            }
            let offset = self.searched - CHUNK_BYTES + self.pending.trailing_zeros() as usize;
            self.pending &= self.pending - 1;
            if offset >= from {
                return Some(offset);
            }
        }
    }

    /// Searches the next chunk. Returns `None` at the end of the template.
    // This function isn't inlined, so that the many inlined copies of `next_from` stay small.
    #[inline(never)]
    fn search_chunk(&mut self) -> Option<()> {
        let rest = self.template.get(self.searched..)?;
        self.pending = match rest.first_chunk() {
            Some(chunk) => punctuation_in(chunk),
            None => {
                let mut padded = [0; CHUNK_BYTES];
                padded[..rest.len()].copy_from_slice(rest);
                punctuation_in(&padded)
            }
        };
        self.searched += CHUNK_BYTES;
        Some(())
    }

    /// Returns the offset of the first unescaped quote at or after the offset `from`.
    #[inline(always)]
    pub(super) fn closing_quote(&mut self, mut from: usize) -> Option<usize> {
        loop {
            let offset = self.next_from(from)?;
            match self.template[offset] {
                b'"' => return Some(offset),
                b'\\' => from = offset + 2,
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_cursor_finds_what_a_plain_search_finds(text in r#"[a"=\\ü]{0,200}|a{0,200}"?"#, skipped in 0..70usize) {
            let template = text.as_bytes();
            let mut cursor = Punctuation::of(template);
            let mut from = 0;
            loop {
                let expected = (from..template.len()).find(|offset| b"\"=\\".contains(&template[*offset]));
                prop_assert_eq!(cursor.next_from(from), expected);
                let Some(offset) = expected else { break };
                from = offset + 1 + skipped;
            }
        }
    }
}
