//! Splits a text into its template and its variables.
//!
//! Searches and the index rely on one rule: a sequence of letters can be part of a variable only if each of its letters
//! is `a` to `f`, or `x`. The other choices here affect only the encoded size. Strings are not made here, and have [a
//! rule of their own](super::fields).

use super::slot::{MARKER, MAX_DIGITS, MAX_FRACTION_DIGITS, ONES, POWERS_OF_TEN, SHORTER, Slot};

/// The minimum length of a hexadecimal word. A shorter word with digits and letters is more likely a number with a
/// unit.
const MIN_HEX_DIGITS: usize = 4;
/// The maximum count of numbers that are extracted from one word. From a word with more numbers, none is extracted:
/// such a word is most likely random, and compresses better as a whole.
const MAX_NUMBERS_OF_WORD: usize = 2;
const UUID_GROUPS: [usize; 5] = [8, 4, 4, 4, 12];
const UUID_BYTES: usize = 36;

struct Splitter<'a> {
    text: &'a [u8],
    /// The text before this offset is already in the template or in variables.
    done: usize,
    template: &'a mut Vec<u8>,
    variables: &'a mut Vec<u64>,
}

/// Appends the template and the variables of a text.
pub(crate) fn split(text: &str, template: &mut Vec<u8>, variables: &mut Vec<u64>) {
    let text = text.as_bytes();
    let mut at = 0;
    let mut splitter = Splitter {
        text,
        done: 0,
        template,
        variables,
    };
    // Every variable contains a digit, so skip to the next word that has a digit.
    while let digit = length_until(&text[at..], digits_in, u8::is_ascii_digit)
        && at + digit < text.len()
    {
        let letters = text[at..at + digit].iter().rev();
        let start = at + digit - letters.take_while(|byte| byte.is_ascii_alphabetic()).count();
        at = splitter.take_word(start);
    }
    splitter.template.extend_from_slice(&text[splitter.done..]);
}

/// Returns the offset of the first byte for which `is_end` is true, or the length if there is none. `ends_in` does the
/// same test on eight bytes at once, and sets the highest bit of each byte that passes.
#[inline]
pub(super) fn length_until(
    bytes: &[u8],
    ends_in: impl Fn(u64) -> u64,
    is_end: impl Fn(&u8) -> bool,
) -> usize {
    let (words, rest) = bytes.as_chunks();
    for (number, word) in words.iter().enumerate() {
        let ends = ends_in(u64::from_le_bytes(*word)) & (0x80 * ONES);
        if ends != 0 {
            return 8 * number + ends.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + length_of(rest, |byte| !is_end(byte))
}

#[inline]
fn digits_in(word: u64) -> u64 {
    let values = word ^ (u64::from(b'0') * ONES);
    !(((values & (0x7f * ONES)) + (0x80 - 10) * ONES) | values)
}

fn length_of(bytes: &[u8], is_part: impl Fn(&u8) -> bool) -> usize {
    bytes
        .iter()
        .position(|byte| !is_part(byte))
        .unwrap_or(bytes.len())
}

fn decimal(digits: &[u8]) -> u64 {
    digits
        .iter()
        .fold(0, |number, digit| number * 10 + u64::from(digit - b'0'))
}

/// Parses at most 16 hexadecimal digits, ignoring hyphens between them.
fn hexadecimal(digits: &[u8]) -> u64 {
    let digits = digits.iter().filter(|byte| **byte != b'-');
    digits.fold(0, |number, digit| {
        number << 4 | u64::from((digit & 15) + 9 * (digit >> 6))
    })
}

/// Returns whether the letters of a text are upper case, or `None` if the text has both cases. A text without letters
/// counts as lower case.
fn case_of(text: &[u8]) -> Option<bool> {
    let is_upper = text.iter().any(u8::is_ascii_uppercase);
    (!is_upper || !text.iter().any(u8::is_ascii_lowercase)).then_some(is_upper)
}

impl Splitter<'_> {
    /// Replaces `length` bytes from `start` on by a slot, and returns the offset after them.
    #[inline]
    fn put(&mut self, start: usize, length: usize, slot: Slot, variable: u64) -> usize {
        self.template.extend_from_slice(&self.text[self.done..start]);
        self.template.extend_from_slice(&[MARKER, slot.code()]);
        self.variables.push(variable);
        self.done = start + length;
        self.done
    }

    /// Extracts the variables that begin in the word at `start`, which contains a digit. Returns the offset at which
    /// the next word may begin.
    fn take_word(&mut self, start: usize) -> usize {
        let rest = &self.text[start..];
        let word = &rest[..length_of(rest, u8::is_ascii_alphanumeric)];
        let end = start + word.len();
        match rest.get(word.len()) {
            Some(b'-') if word.len() == UUID_GROUPS[0] && self.take_uuid(start) => return self.done,
            Some(b'.') if word.len() <= 3 && self.take_address(start) => return self.done,
            _ => {}
        }
        if word.iter().all(u8::is_ascii_digit) {
            return self.take_numbers(start, end);
        }
        let (prefix, digits) = match word {
            [b'0', b'x', digits @ ..] if !digits.is_empty() => (2, digits),
            _ => (0, word),
        };
        if prefix + digits.len() >= MIN_HEX_DIGITS
            && digits.iter().all(u8::is_ascii_hexdigit)
            && let Some(is_upper) = case_of(digits)
        {
            return digits.chunks(16).fold(start + prefix, |at, chunk| {
                let digits = chunk.len() as u8;
                self.put(
                    at,
                    chunk.len(),
                    Slot::Hex { digits, is_upper },
                    hexadecimal(chunk),
                )
            });
        }
        let numbers = word
            .split(u8::is_ascii_alphabetic)
            .filter(|digits| !digits.is_empty());
        if numbers.count() > MAX_NUMBERS_OF_WORD {
            return end;
        }
        self.take_numbers(start, end)
    }

    /// Extracts the numbers in a word. A time of day that begins in the word is extracted too, although it extends
    /// beyond the end of the word.
    fn take_numbers(&mut self, mut at: usize, end: usize) -> usize {
        while at < end {
            let rest = &self.text[at..end.min(at + MAX_DIGITS)];
            at = match length_of(rest, u8::is_ascii_digit) {
                0 => at + 1,
                2 if self.take_clock(at) => self.done,
                digits => self.put(
                    at,
                    digits,
                    Slot::Decimal,
                    SHORTER[digits] + decimal(&rest[..digits]),
                ),
            };
        }
        // Skip the rest of the word in which a time of day has ended. The rest is not a word of its own, so it must not
        // be parsed as hexadecimal digits.
        at + length_of(&self.text[at..], u8::is_ascii_alphanumeric)
    }

    fn take_clock(&mut self, start: usize) -> bool {
        let Some((clock @ [.., b':', _, _, b':', _, _], rest)) = self.text[start..].split_first_chunk::<8>()
        else {
            return false;
        };
        let parts = [&clock[..2], &clock[3..5], &clock[6..]];
        let is_part = |part: &&[u8]| part[0] < b'6' && part.iter().all(u8::is_ascii_digit);
        if !parts.iter().all(is_part) || rest.first().is_some_and(u8::is_ascii_digit) {
            return false;
        }
        let fraction = match rest {
            [b'.' | b',', after @ ..] => &after[..length_of(after, u8::is_ascii_digit)],
            _ => &[],
        };
        let fraction = if fraction.len() > MAX_FRACTION_DIGITS {
            &[]
        } else {
            fraction
        };
        let slot = Slot::Clock {
            digits: fraction.len() as u8,
            has_comma: !fraction.is_empty() && rest[0] == b',',
        };
        let seconds = parts.iter().fold(0, |sum, part| sum * 60 + decimal(part));
        let length = clock.len() + usize::from(!fraction.is_empty()) + fraction.len();
        self.put(
            start,
            length,
            slot,
            seconds * POWERS_OF_TEN[fraction.len()] + decimal(fraction),
        );
        true
    }

    fn take_address(&mut self, start: usize) -> bool {
        let mut at = start;
        let mut address = 0;
        for is_last in [false, false, false, true] {
            let rest = &self.text[at..];
            let digits = &rest[..length_of(rest, u8::is_ascii_alphanumeric)];
            let is_byte = matches!(digits, [_] | [b'1'..=b'9', _] | [b'1'..=b'9', _, _])
                && digits.iter().all(u8::is_ascii_digit)
                && decimal(digits) <= 255;
            if !is_byte || !is_last && rest.get(digits.len()) != Some(&b'.') {
                return false;
            }
            at = at + digits.len() + 1;
            address = address << 8 | decimal(digits);
        }
        self.put(start, at - 1 - start, Slot::Address, address);
        true
    }

    fn take_uuid(&mut self, start: usize) -> bool {
        let Some((uuid, rest)) = self.text[start..].split_first_chunk::<UUID_BYTES>() else {
            return false;
        };
        let is_uuid = uuid.split(|byte| *byte == b'-').map(<[u8]>::len).eq(UUID_GROUPS)
            && uuid.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'-')
            && !rest.first().is_some_and(u8::is_ascii_alphanumeric);
        let Some(is_upper) = case_of(uuid).filter(|_| is_uuid) else {
            return false;
        };
        let first = &uuid[..18];
        let last = &uuid[19..];
        let end = self.put(
            start,
            first.len(),
            Slot::UuidStart { is_upper },
            hexadecimal(first),
        );
        self.put(end + 1, last.len(), Slot::UuidEnd { is_upper }, hexadecimal(last));
        true
    }
}
