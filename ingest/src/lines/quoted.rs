//! Strings in quotes, as JSON, logfmt and Go write them.

use crate::push::json::Json;

/// How many bytes come before the first that is one of `ends` or is less than `below`, which is at most 128.
///
/// It reads eight bytes at a time. Runs are too short for `memchr` to gain what a call costs.
#[inline(always)]
pub(super) fn run<const N: usize>(text: &[u8], ends: [u8; N], below: u8) -> usize {
    let each = |byte: u8| u64::from_le_bytes([byte; 8]);
    // A borrow can also set the bit of a later byte, but never of an earlier one.
    let less = |word: u64, bound: u8| word.wrapping_sub(each(bound)) & !word & each(0x80);
    let (words, tail) = text.as_chunks::<8>();
    for (at, word) in words.iter().map(|word| u64::from_le_bytes(*word)).enumerate() {
        let found = ends
            .iter()
            .fold(less(word, below), |found, end| found | less(word ^ each(*end), 1));
        if found != 0 {
            return 8 * at + found.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len()
        + tail
            .iter()
            .take_while(|byte| **byte >= below && ends.iter().all(|end| end != *byte))
            .count()
}

/// Splits what follows an opening `quote` into the string's content and what follows the string.
#[inline]
pub(super) fn split(text: &[u8], quote: u8) -> Option<(&[u8], &[u8])> {
    let mut at = 0;
    loop {
        at += run(text.get(at..)?, [quote, b'\\'], 0);
        if *text.get(at)? == quote {
            return Some((&text[..at], &text[at + 1..]));
        }
        at += 2;
    }
}

/// What the content of a string says, with the escapes of JSON and of Go. An unknown escape stands for itself.
#[inline]
pub(super) fn unescaped<'a>(mut content: &'a [u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    let mut at = run(content, [b'\\'], 0);
    if at == content.len() {
        return content;
    }
    buffer.clear();
    while let Some(rest) = content.get(at + 1..) {
        buffer.extend_from_slice(&content[..at]);
        content = escape(rest, buffer).unwrap_or_else(|| {
            buffer.push(b'\\');
            rest
        });
        at = run(content, [b'\\'], 0);
    }
    buffer.extend_from_slice(content);
    buffer
}

/// What a string says, nothing for `null`, and any other value as it is written.
#[inline]
pub(super) fn of_json<'a>(value: Json<'a>, buffer: &'a mut Vec<u8>) -> &'a [u8] {
    match value.raw().as_bytes() {
        [b'"', content @ .., b'"'] => unescaped(content, buffer),
        b"null" => b"",
        other => other,
    }
}

/// Appends the escape that follows a backslash, and returns what follows it.
#[inline]
fn escape<'a>(text: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (letter, rest) = text.split_first()?;
    let as_byte = |(code, rest)| Some((u8::try_from(code).ok()?, rest));
    let (byte, rest) = match letter {
        b'"' | b'\'' | b'\\' | b'/' => (*letter, rest),
        b'a' => (7, rest),
        b'b' => (8, rest),
        b't' => (b'\t', rest),
        b'n' => (b'\n', rest),
        b'v' => (11, rest),
        b'f' => (12, rest),
        b'r' => (b'\r', rest),
        b'x' => as_byte(number(rest, 2, 16)?)?,
        b'0'..=b'7' => as_byte(number(text, 3, 8)?)?,
        b'u' => return character(number(rest, 4, 16)?, out),
        b'U' => return character(number(rest, 8, 16)?, out),
        _ => return None,
    };
    out.push(byte);
    Some(rest)
}

fn number(text: &[u8], digits: usize, radix: u32) -> Option<(u32, &[u8])> {
    let (digits, rest) = text.split_at_checked(digits)?;
    let add = |sum: u32, digit: &u8| Some(sum * radix + char::from(*digit).to_digit(radix)?);
    Some((digits.iter().try_fold(0, add)?, rest))
}

/// Half of a surrogate pair becomes U+FFFD.
fn character<'a>((mut code, mut rest): (u32, &'a [u8]), out: &mut Vec<u8>) -> Option<&'a [u8]> {
    if (0xd800..0xdc00).contains(&code)
        && let Some((low @ 0xdc00..0xe000, after)) =
            rest.strip_prefix(b"\\u").and_then(|low| number(low, 4, 16))
    {
        (code, rest) = (0x1_0000 + ((code - 0xd800) << 10) + (low - 0xdc00), after);
    }
    let character = char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER);
    out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
    Some(rest)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_run_ends_where_a_search_by_bytes_does(text in prop::collection::vec(any::<u8>(), 0..40), ends: [u8; 2], below in 0..=128_u8) {
            let end = text.iter().position(|byte| *byte < below || ends.contains(byte));
            prop_assert_eq!(super::run(&text, ends, below), end.unwrap_or(text.len()));
        }
    }
}
