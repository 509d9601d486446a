//! The index keys of texts, by which any substring is found. They ignore the case of ASCII letters.
//!
//! * A *gram* is four ASCII letters in a row, or four bytes of other characters. Grams that a variable may hold have no key.
//! * An *id* is a row of hexadecimal digits and hyphens. It has a key for six of its bytes at every eleventh place, so each
//!   16 bytes of it include one of these.

use quorate_fault::mutant;
use quorate_span::Test;

use super::variables::Texts;
use crate::keys::{HASH_BITS, Lookup};

const GRAM_BYTES: usize = 4;
/// A row group with more grams has one key in their place, which every search for a gram finds.
const MAX_GRAMS: usize = 32_768;
const PIECE_BYTES: usize = 6;
const PIECE_DISTANCE: usize = 11;
/// Each substring of an id with this length includes a piece.
const SURE_BYTES: usize = PIECE_BYTES + PIECE_DISTANCE - 1;
/// Shorter ids have no keys.
const MIN_ID_BYTES: usize = 8;
/// The same for those without a letter, which leaves out fractions of seconds.
const MIN_NUMBER_BYTES: usize = 10;
/// A search looks up at most this many grams, pieces at one offset, and ids.
const MAX_LOOKED_UP: [usize; 3] = [24, 3, 4];

/// What a key is made of.
#[derive(Clone, Copy)]
enum Kind {
    Gram = 1,
    Piece = 2,
    /// An id is longer than this, which is less than [`SURE_BYTES`].
    Longer = 3,
    /// An id with a letter is.
    LongerWithLetter = 4,
    TooManyGrams = 5,
}

#[inline]
fn key(kind: Kind, content: u64) -> u32 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = (content | (kind as u64) << 56).wrapping_mul(ODD);
    ((mixed ^ mixed >> 32).wrapping_mul(ODD) >> (64 - HASH_BITS)) as u32
}

/// Whether a variable may hold a letter, or directly follow it in the same word.
#[inline]
pub(super) fn may_be_variable(letter: u8) -> bool {
    matches!(letter | 0x20, b'a'..=b'f' | b'x')
}

const IS_ID: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0);
    while byte < 128u8 {
        table[byte as usize] = byte.is_ascii_hexdigit() || byte == b'-';
        byte += 1;
    }
    table
};

/// Visits the grams of a text, or of a template. The bytes of a slot make grams that no search asks for.
#[inline]
fn each_gram(text: &[u8], mut visit: impl FnMut(u32)) {
    let (mut gram, mut letters, mut others, mut since_literal) = (0u32, 0, 0, GRAM_BYTES);
    for &byte in text {
        let is_letter = byte.is_ascii_alphabetic();
        gram = gram << 8 | u32::from(if is_letter { byte | 0x20 } else { byte });
        letters = if is_letter { letters + 1 } else { 0 };
        others = if byte.is_ascii() { 0 } else { others + 1 };
        since_literal = if may_be_variable(byte) {
            since_literal + 1
        } else {
            0
        };
        if letters >= GRAM_BYTES && since_literal < GRAM_BYTES || others >= GRAM_BYTES {
            visit(gram);
        }
    }
}

/// Visits the ids of at least [`MIN_ID_BYTES`], with their places.
#[inline]
fn each_id(text: &[u8], mut visit: impl FnMut(usize, &[u8])) {
    let (is_id, mut start) = (|byte: &u8| IS_ID[usize::from(*byte)], 0);
    while let Some(shortest) = text.get(start..start + MIN_ID_BYTES) {
        // From the end, most places are ruled out by one look.
        if let Some(other) = shortest.iter().rposition(|byte| !is_id(byte)) {
            start += other + 1;
            continue;
        }
        let length = text[start..].iter().take_while(|byte| is_id(byte)).count();
        visit(start, &text[start..start + length]);
        start += length + 1;
    }
}

fn has_letter(id: &[u8]) -> bool {
    id.iter().any(u8::is_ascii_alphabetic)
}

fn has_keys(id: &[u8]) -> bool {
    id.len() >= MIN_NUMBER_BYTES || has_letter(id)
}

fn pieces(id: &[u8]) -> impl Iterator<Item = u32> {
    let number = |piece: &[u8]| {
        piece
            .iter()
            .fold(0, |number, byte| number << 8 | u64::from(byte | 0x20))
    };
    let pieces = id.windows(PIECE_BYTES).step_by(PIECE_DISTANCE);
    pieces.map(move |piece| key(Kind::Piece, number(piece)))
}

/// Appends the keys of all texts. Some come several times.
pub(crate) fn put_keys(texts: Texts<'_>, keys: &mut Vec<u32>) {
    // Most keys repeat, and this keeps the repeats out of the list.
    let mut recent = vec![u32::MAX; 4_096];
    let mut is_new = |key: u32| std::mem::replace(&mut recent[key as usize % 4_096], key) != key;
    let (dictionary, mut grams) = (&texts.templates.dictionary, Vec::new());
    for template in dictionary.items() {
        each_gram(template, |gram| {
            grams.extend(Some(key(Kind::Gram, gram.into())).filter(|key| is_new(*key)));
        });
    }
    if grams.len() > MAX_GRAMS {
        grams.sort_unstable();
        grams.dedup();
    }
    if grams.len() > MAX_GRAMS {
        grams = vec![key(Kind::TooManyGrams, 0)];
    }
    keys.extend(grams);
    let (mut text, mut longest, mut longest_with_letter) = (Vec::new(), 0, 0);
    for row in 0..dictionary.codes.len() {
        text.clear();
        texts.write(row, &mut text);
        each_id(&text, |_, id| {
            longest = longest.max(id.len());
            if id.len() > longest_with_letter && has_letter(id) {
                longest_with_letter = id.len();
            }
            if has_keys(id) && !mutant!("line_index_lacks_ids") {
                keys.extend(pieces(id).filter(|key| is_new(*key)));
            }
        });
    }
    for (kind, longest) in [
        (Kind::Longer, longest),
        (Kind::LongerWithLetter, longest_with_letter),
    ] {
        keys.extend((MIN_ID_BYTES..longest.min(SURE_BYTES)).map(|length| key(kind, length as u64)));
    }
}

/// What a table has of the keys of [`put_keys`] if one of its texts passes a test.
pub(crate) fn lookup(test: &Test) -> Lookup {
    let (Test::Contains(part) | Test::ContainsIgnoringCase(part)) = test else {
        return Lookup::All(Vec::new());
    };
    let ([max_grams, max_pieces, max_ids], mut all, mut grams) = (MAX_LOOKED_UP, Vec::new(), Vec::new());
    each_id(part.as_bytes(), |start, id| {
        let from =
            |offset: usize| Lookup::All(pieces(&id[offset..]).take(max_pieces).map(Lookup::Key).collect());
        if !has_keys(id) || all.len() == max_ids {
            return;
        }
        all.push(if start > 0 {
            from(0)
        } else if id.len() >= SURE_BYTES {
            Lookup::Any((0..PIECE_DISTANCE).map(from).collect())
        } else {
            let longer = if has_letter(id) {
                Kind::LongerWithLetter
            } else {
                Kind::Longer
            };
            Lookup::Any(vec![from(0), Lookup::Key(key(longer, id.len() as u64))])
        });
    });
    each_gram(part.as_bytes(), |gram| grams.push(key(Kind::Gram, gram.into())));
    if !grams.is_empty() {
        let spread = grams.iter().step_by(grams.len().div_ceil(max_grams));
        let grams = Lookup::All(spread.copied().map(Lookup::Key).collect());
        all.push(Lookup::Any(vec![grams, Lookup::Key(key(Kind::TooManyGrams, 0))]));
    }
    Lookup::All(all)
}
