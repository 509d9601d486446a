//! The index keys of texts, by which any substring can be found. The keys ignore the case of ASCII letters.
//!
//! * A *gram* is four consecutive ASCII letters, or four bytes of non-ASCII characters. Each gram has a key, unless it
//!   could be part of a hexadecimal number.
//! * A *piece* is a sequence of six bytes in an [id](super::ids) that begins at the offset 0, 11, 22 and so on. Each
//!   piece has a key. Any 16 consecutive bytes of an id include a whole piece.

use quorate_attribute::Test;
use quorate_fault::mutant;

use super::ids::{MIN_ID_BYTES, each_id, each_id_of_table, has_letter};
use super::templates::Templates;
use super::variables::Texts;
use crate::keys::{HASH_BITS, Lookup};

const GRAM_BYTES: usize = 4;
/// The maximum number of grams of a row group that get keys. A row group with more gets the single key `TooManyGrams`
/// instead, which every search for a gram matches.
const MAX_GRAMS: usize = 32_768;
/// A row group also gets the key `TooManyGrams` if its strings have more than this many grams per row, and more than
/// [`MIN_STRING_GRAMS`] in total. Such strings are random, and their keys would take nearly as much space as the
/// strings themselves.
const MAX_STRING_GRAMS_PER_ROW: usize = 8;
const MIN_STRING_GRAMS: usize = 4_096;
const PIECE_BYTES: usize = 6;
const PIECE_DISTANCE: usize = 11;
/// A substring of an id is certain to include a whole piece if it has at least this length.
const SURE_BYTES: usize = PIECE_BYTES + PIECE_DISTANCE - 1;
/// Three limits on what one search looks up: the number of grams, the number of pieces for each offset in an id, and
/// the number of ids.
const MAX_LOOKED_UP: [usize; 3] = [24, 3, 4];

/// The kind of an index key.
#[derive(Clone, Copy)]
enum Kind {
    Gram = 1,
    Piece = 2,
    /// The key holds a length below [`SURE_BYTES`], and says that the table has an id that is longer than this length.
    Longer = 3,
    /// Like `Longer`, for an id that has a letter.
    LongerWithLetter = 4,
    TooManyGrams = 5,
}

#[inline]
fn key(kind: Kind, content: u64) -> u32 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = (content | (kind as u64) << 56).wrapping_mul(ODD);
    ((mixed ^ mixed >> 32).wrapping_mul(ODD) >> (64 - HASH_BITS)) as u32
}

/// Returns whether this letter can be part of a variable, or directly follow a variable in the same word. These are the
/// hexadecimal letters and `x`.
#[inline]
pub(super) const fn may_be_variable(letter: u8) -> bool {
    matches!(letter | 0x20, b'a'..=b'f' | b'x')
}

/// The kinds of bytes, as bit flags. `LITERAL` marks a letter that is never part of a variable.
const LETTER: u32 = 1;
const LITERAL: u32 = 2;
const NOT_ASCII: u32 = 4;

/// For each byte, its kinds, and the byte in lower case.
const BYTES: [(u8, u8); 256] = {
    let mut table = [(0, 0); 256];
    let mut at = 0;
    while at < table.len() {
        let byte = at as u8;
        let kinds = match byte {
            0x80.. => NOT_ASCII,
            _ if !byte.is_ascii_alphabetic() => 0,
            _ if may_be_variable(byte) => LETTER,
            _ => LETTER | LITERAL,
        };
        table[at] = (kinds as u8, byte.to_ascii_lowercase());
        at += 1;
    }
    table
};

/// Visits each window of four bytes in a text or a template, with a flag that says whether the window is a gram.
/// Passing a flag lets the caller avoid branches, which a processor couldn't predict. The bytes that encode slots can
/// form grams too, but no search looks those up.
#[inline]
fn each_window(text: &[u8], mut visit: impl FnMut(u32, bool)) {
    const EACH: u32 = u32::from_ne_bytes([1; GRAM_BYTES]);
    let mut window = 0u32;
    let mut kinds = 0u32;
    for byte in text {
        let (kind, lower) = BYTES[usize::from(*byte)];
        window = window << 8 | u32::from(lower);
        kinds = kinds << 8 | u32::from(kind);
        let all = |kind: u32| kinds & (kind * EACH) == kind * EACH;
        visit(
            window,
            all(LETTER) & (kinds & (LITERAL * EACH) != 0) | all(NOT_ASCII),
        );
    }
}

/// Returns the keys of the grams of templates and strings, with few duplicates. If there are more than `MAX_GRAMS`
/// distinct grams, returns only the key `TooManyGrams`.
fn gram_keys<'a>(texts: impl Iterator<Item = &'a [u8]>) -> Vec<u32> {
    const RECENT_BITS: u32 = 11;
    let mut recent = [0; 1 << RECENT_BITS];
    let mut grams = Vec::new();
    let mut count = 0;
    for text in texts {
        grams.resize(grams.len().max(count + text.len()), 0);
        each_window(text, |window, is_gram| {
            let gram = window * u32::from(is_gram);
            let last = &mut recent[(gram.wrapping_mul(0x9e37_79b1) >> (32 - RECENT_BITS)) as usize];
            grams[count] = gram;
            count += usize::from(is_gram & (std::mem::replace(last, gram) != gram));
        });
    }
    grams.truncate(count);
    if count > MAX_GRAMS {
        grams.sort_unstable();
        grams.dedup();
    }
    if grams.len() > MAX_GRAMS {
        return vec![key(Kind::TooManyGrams, 0)];
    }
    grams
        .into_iter()
        .map(|gram| key(Kind::Gram, gram.into()))
        .collect()
}

/// Whether the strings of a row group have too many grams. Grams with equal hashes count once.
fn has_random_strings(templates: &Templates) -> bool {
    const SEEN_BITS: u32 = 19;
    let rows = templates.dictionary.codes.len();
    let max_grams = MIN_STRING_GRAMS.max(MAX_STRING_GRAMS_PER_ROW * rows);
    if templates.strings.joined().len() <= max_grams {
        return false;
    }
    let mut seen = vec![0u64; 1 << (SEEN_BITS - 6)];
    let mut grams = 0;
    templates.strings.iter().any(|string| {
        each_window(string, |window, is_gram| {
            let hash = window.wrapping_mul(0x9e37_79b1) >> (32 - SEEN_BITS);
            let word = &mut seen[hash as usize / 64];
            let bit = u64::from(is_gram) << (hash % 64);
            grams += usize::from(bit & !*word != 0);
            *word |= bit;
        });
        grams > max_grams
    })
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

/// Appends the keys of all texts, possibly with duplicates.
pub(crate) fn put_keys(texts: Texts<'_>, keys: &mut Vec<u32>) {
    if has_random_strings(texts.templates) {
        keys.push(key(Kind::TooManyGrams, 0));
    } else {
        let strings = texts.templates.strings.iter();
        let strings = strings.filter(|_| !mutant!("line_index_lacks_strings"));
        keys.extend(gram_keys(texts.templates.dictionary.items().chain(strings)));
    }
    let mut longest = 0;
    let mut longest_with_letter = 0;
    each_id_of_table(texts, |id| {
        longest = longest.max(id.len());
        if id.len() > longest_with_letter && has_letter(id) {
            longest_with_letter = id.len();
        }
        keys.extend(pieces(id).filter(|_| !mutant!("line_index_lacks_ids")));
    });
    for (kind, longest) in [
        (Kind::Longer, longest),
        (Kind::LongerWithLetter, longest_with_letter),
    ] {
        keys.extend((MIN_ID_BYTES..longest.min(SURE_BYTES)).map(|length| key(kind, length as u64)));
    }
}

/// The length of the longest id in some texts, or 0.
pub(crate) fn longest_id(texts: Texts<'_>) -> usize {
    let mut longest = 0;
    each_id_of_table(texts, |id| longest = longest.max(id.len()));
    longest
}

/// Returns a condition on the keys from [`put_keys`] that every table satisfies if one of its texts passes `test`.
pub(crate) fn lookup(test: &Test) -> Lookup {
    let (Test::Contains(part) | Test::ContainsIgnoringCase(part)) = test else {
        return Lookup::All(Vec::new());
    };
    let [max_grams, max_pieces, max_ids] = MAX_LOOKED_UP;
    let mut all = Vec::new();
    let mut grams = Vec::new();
    each_id(part.as_bytes(), |start, id| {
        let from = |offset: usize| {
            let keys = pieces(&id[offset..]).take(max_pieces).map(Lookup::Key);
            // A piece of the stored id can begin at `offset` only if that id begins at least `before` bytes earlier
            // than the searched substring.
            let before = (PIECE_DISTANCE - offset) % PIECE_DISTANCE;
            Lookup::Id(before + id.len(), Box::new(Lookup::All(keys.collect())))
        };
        if all.len() == max_ids {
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
            let longer = Box::new(Lookup::Key(key(longer, id.len() as u64)));
            Lookup::Any(vec![from(0), Lookup::Id(id.len() + 1, longer)])
        });
    });
    each_window(part.as_bytes(), |window, is_gram| {
        grams.extend(is_gram.then(|| key(Kind::Gram, window.into())))
    });
    if !grams.is_empty() {
        let spread = grams.iter().step_by(grams.len().div_ceil(max_grams));
        let grams = Lookup::All(spread.copied().map(Lookup::Key).collect());
        all.push(Lookup::Any(vec![grams, Lookup::Key(key(Kind::TooManyGrams, 0))]));
    }
    Lookup::All(all)
}
