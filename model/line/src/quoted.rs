//! Strings in quotes, as JSON, logfmt and Go write them.

use quorate_series::quote::read_escape;

/// Returns the number of leading bytes of `text` that are neither one of `ends` nor less than `below`. `below` must be
/// at most 128.
///
/// The function reads eight bytes at a time. It doesn't use `memchr`, because the runs are too short to make up for the
/// cost of the call.
#[inline(always)]
pub fn run<const N: usize>(text: &[u8], ends: [u8; N], below: u8) -> usize {
    let each = |byte: u8| u64::from_le_bytes([byte; 8]);
    // `less` sets the high bit of each byte that is below `bound`. The subtraction's borrow can wrongly set it in later
    // bytes too, but never in an earlier one, so the first set bit is exact.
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

/// Splits `text`, which begins after an opening `quote`, at the closing quote. Returns the content and the rest, or
/// `None` if there is no closing quote.
#[inline]
pub fn split(text: &[u8], quote: u8) -> Option<(&[u8], &[u8])> {
    let mut at = 0;
    loop {
        at += run(text.get(at..)?, [quote, b'\\'], 0);
        if *text.get(at)? == quote {
            return Some((&text[..at], &text[at + 1..]));
        }
        at += 2;
    }
}

/// Decodes the escapes of JSON and of Go in the content of a string. An unknown escape is left as it is.
#[inline]
pub fn unescaped<'a>(content: &'a [u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    let lenient = |after, out: &mut Vec<u8>| {
        escape(after, out).or_else(|| {
            out.push(b'\\');
            Some(after)
        })
    };
    match copy_if_escaped(content, buffer, lenient) {
        Some(true) => buffer,
        _ => content,
    }
}

/// Like `unescaped`, but returns the whole content unchanged if it has an unknown escape.
#[inline]
pub fn unescaped_if_valid<'a>(content: &'a [u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    match copy_if_escaped(content, buffer, escape) {
        Some(true) => buffer,
        _ => content,
    }
}

/// Returns whether `content` has escapes. If so, copies it to `buffer`, and calls `read` to append the decoded form of
/// each escape. Returns `None` if `read` fails.
#[inline(always)]
fn copy_if_escaped<'a>(
    mut content: &'a [u8],
    buffer: &mut Vec<u8>,
    read: impl Fn(&'a [u8], &mut Vec<u8>) -> Option<&'a [u8]>,
) -> Option<bool> {
    let mut at = run(content, *br"\", 0);
    if at == content.len() {
        return Some(false);
    }
    buffer.clear();
    while let Some(after) = content.get(at + 1..) {
        buffer.extend_from_slice(&content[..at]);
        content = read(after, buffer)?;
        at = run(content, *br"\", 0);
    }
    buffer.extend_from_slice(content);
    Some(true)
}

/// Decodes the content of a JSON string, or returns `None` if an escape is invalid. The content is copied into `buffer`
/// only if it has escapes.
#[inline]
pub fn strictly_unescaped<'a>(content: &'a str, buffer: &'a mut Vec<u8>) -> Option<&'a str> {
    with_escapes(content, b"\"\\/bfnrtu", buffer)
}

/// Like `strictly_unescaped`, but accepts the escapes that begin with one of `letters`. `letters` must not allow an
/// escape that stands for a single non-ASCII byte, because the result has to be UTF-8.
#[inline]
pub(crate) fn with_escapes<'a>(content: &'a str, letters: &[u8], buffer: &'a mut Vec<u8>) -> Option<&'a str> {
    let strict = |after: &'a [u8], out: &mut Vec<u8>| {
        after.first().filter(|letter| letters.contains(letter))?;
        escape(after, out)
    };
    if copy_if_escaped(content.as_bytes(), buffer, strict)? {
        str::from_utf8(buffer).ok()
    } else {
        Some(content)
    }
}

/// Decodes the escape at the start of `text`, which follows a backslash, and appends the result to `out`. Returns the
/// rest of `text`, or `None` if the escape is invalid. An unpaired surrogate becomes U+FFFD.
fn escape<'a>(text: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    match text {
        [same @ (b'"' | b'\'' | b'/'), rest @ ..] => {
            out.push(*same);
            Some(rest)
        }
        [b'u', rest @ ..] => {
            let (first, rest) = code_unit(rest)?;
            let second = rest.strip_prefix(b"\\u").and_then(code_unit);
            let units = [first].into_iter().chain(second.map(|(unit, _)| unit));
            let character = char::decode_utf16(units)
                .next()?
                .unwrap_or(char::REPLACEMENT_CHARACTER);
            out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            Some(
                second
                    .filter(|_| character.len_utf16() == 2)
                    .map_or(rest, |(_, rest)| rest),
            )
        }
        _ => Some(&text[read_escape(text, b'"', out).ok()?..]),
    }
}

fn code_unit(text: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, rest) = text.split_at_checked(4)?;
    let add = |sum: u16, digit: &u8| Some(sum << 4 | char::from(*digit).to_digit(16)? as u16);
    Some((digits.iter().try_fold(0, add)?, rest))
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
