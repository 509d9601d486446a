//! Repairs the mistakes that loggers make in JSON.

/// The numbers that Python writes although JSON has no notation for them.
const BARE_WORDS: [&[u8]; 2] = [b"NaN", b"Infinity"];

/// Returns a copy of `text` with digits in place of each unquoted `NaN` and `Infinity`, and a space in place of each
/// trailing comma. Every value has the same position in the copy as in `text`. Returns `None` if there is nothing to
/// repair, or if a string lacks its closing quote.
pub(super) fn repaired(text: &[u8]) -> Option<Vec<u8>> {
    let mut copy = text.to_vec();
    let mut rest = text;
    while let [byte, after @ ..] = rest {
        let at = text.len() - rest.len();
        if *byte == b'"' {
            rest = quorate_line::quoted::split(after, b'"')?.1;
            continue;
        }
        if *byte == b',' && matches!(after.trim_ascii_start(), [b'}' | b']', ..]) {
            copy[at] = b' ';
        } else if let Some(word) = BARE_WORDS.iter().find(|word| rest.starts_with(word)) {
            copy[at..at + word.len()].fill(b'1');
        }
        rest = after;
    }
    (copy != text).then_some(copy)
}
