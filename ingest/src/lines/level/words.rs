//! Finds the first word of a text that names a level.

use super::headers;
use super::names::{self, Level};

const ESCAPE: u8 = 0x1b;
/// The beginnings of an ANSI colour code: raw, escaped in JSON, and escaped by rsyslog.
const COLOUR_STARTS: [&[u8]; 3] = [b"\x1b[", b"\\u001b[", b"#033["];
/// Phrases with which a logger reports its configured level. The word after such a phrase is not the level of the line.
const SETTINGS: [&[u8]; 2] = [b"log level", b"logging level"];
/// What may stand between the name of a setting and its value.
const SETTING_LINKS: [&[u8]; 6] = [b"", b":", b" to", b" is", b" set to", b" changed to"];

pub(super) struct Found {
    pub(super) level: Level,
    /// Whether the word is written as loggers write a level, and not as a word of a sentence.
    pub(super) is_marked: bool,
}

/// A word, and the text on both sides of it.
struct WordInContext<'a> {
    before: &'a [u8],
    word: &'a [u8],
    after: &'a [u8],
    /// Whether only numbers, times and punctuation precede the word.
    is_first: bool,
}

/// Whether a byte can be part of a word. Two-byte characters from `À` on count as letters. The other non-ASCII
/// characters are punctuation, or belong to scripts that put no spaces between words.
#[inline]
fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | 0x80..=0xbf | 0xc3..=0xdf)
}

pub(super) fn first(text: &[u8]) -> Option<Found> {
    let mut at = 0;
    let mut is_first = true;
    while let rest @ [byte, ..] = &text[at..] {
        if *byte == b'%'
            && let Some(level) = headers::of_cisco(rest)
        {
            return Some(Found {
                level,
                is_marked: true,
            });
        }
        if !is_in_word(*byte) {
            at += separator_length(&text[..at], rest);
            continue;
        }
        let length = rest.iter().take_while(|byte| is_in_word(**byte)).count();
        if !byte.is_ascii_digit() {
            let (word, after) = rest.split_at(length);
            let in_context = WordInContext {
                before: &text[..at],
                word,
                after,
                is_first,
            };
            if let Some(found) = in_context.as_word().or_else(|| in_context.as_letter()) {
                return Some(found);
            }
            is_first = false;
        }
        at += length;
    }
    None
}

/// Returns how many bytes of `rest` to skip, if its first byte doesn't begin a word. `before` is the text that precedes
/// `rest`. Colour codes, escapes, paths and URLs are skipped as a whole.
#[inline]
fn separator_length(before: &[u8], rest: &[u8]) -> usize {
    match (before, rest) {
        (_, [b'\\', b't' | b'n', ..]) => 2,
        (_, [b'#', b'0', b'1', b'1' | b'2', ..]) => 4,
        (_, [ESCAPE | b'\\' | b'#', ..]) => colour_length(rest).unwrap_or(1),
        (_, [0xc2, _, ..]) => 2,
        (_, [0xe0..=0xef, _, _, ..]) => 3,
        (_, [0xf0..=0xff, _, _, _, ..]) => 4,
        ([] | [.., b' ' | b'"'], [b'/', ..]) | ([.., b':'], [b'/', b'/', ..]) => {
            let is_in_path = |byte: &&u8| !byte.is_ascii_whitespace() && !b"\"]".contains(byte);
            rest.iter().take_while(is_in_path).count()
        }
        _ => 1,
    }
}

/// Returns the length of the colour code at the start of a text, if there is one.
pub fn colour_length(text: &[u8]) -> Option<usize> {
    let start = COLOUR_STARTS.iter().find(|start| text.starts_with(start))?;
    let code = &text[start.len()..];
    let numbers = code
        .iter()
        .take_while(|byte| matches!(byte, b'0'..=b'9' | b';'))
        .count();
    code.get(numbers)?
        .is_ascii_alphabetic()
        .then_some(start.len() + numbers + 1)
}

/// Skips the colour codes at the start of `text`, and returns what follows, up to the next colour code or the end.
#[inline]
pub fn without_colours(mut text: &[u8]) -> &[u8] {
    while let Some(length) = colour_length(text) {
        text = &text[length..];
    }
    let mut starts = memchr::memchr3_iter(ESCAPE, b'\\', b'#', text);
    let end = starts.find(|at| colour_length(&text[*at..]).is_some());
    &text[..end.unwrap_or(text.len())]
}

impl WordInContext<'_> {
    #[inline]
    fn as_word(&self) -> Option<Found> {
        let word = names::word(self.word)?;
        // The word is no level if it is the name of a field, the HTTP method TRACE, or the value of a setting.
        if matches!(self.after, [b'=', ..] | [b'"', b':', ..])
            || self.word == b"TRACE" && self.after.starts_with(b" /")
            || self.is_value_of_setting()
        {
            return None;
        }
        // Capitals don't mark a level if the word ends an exclamation or a question, as in `DON'T PANIC!`.
        let ends_sentence = !self.is_first && matches!(self.after, [b'!' | b'?', ..]);
        let is_capitals = self.word.iter().all(u8::is_ascii_uppercase) && !ends_sentence;
        // The first word marks a level if a colon follows it, as in `error: …`. That doesn't apply after an opening
        // bracket, because in `[trace:4bf9]` the word is the name of a field.
        let is_first = self.is_first && !self.before.ends_with(b"[");
        let is_prefix = is_first && matches!(self.after, [b':' | b'\t' | ESCAPE, ..]);
        let is_marked = is_capitals || is_prefix || self.is_in_brackets();
        let counts = is_marked || word.counts_in_prose && !self.is_in_name();
        counts.then_some(Found {
            level: word.level,
            is_marked,
        })
    }

    /// Whether the word is the value of one of the [`SETTINGS`], as in `Setting log level to ERROR`.
    fn is_value_of_setting(&self) -> bool {
        let before = self.before.trim_ascii_end();
        let unlinked = SETTING_LINKS.iter().filter_map(|link| before.strip_suffix(*link));
        let mut candidates = unlinked.flat_map(|text| SETTINGS.map(|name| (text, name)));
        candidates.any(|(text, name)| {
            let (earlier, last) = text.split_at(text.len().saturating_sub(name.len()));
            last.eq_ignore_ascii_case(name) && !earlier.last().is_some_and(|byte| is_in_word(*byte))
        })
    }

    /// Whether the word is enclosed as in `[error]`, `[info ]`, `<warn>`, `|info|` or Apache's `[core:error]`.
    fn is_in_brackets(&self) -> bool {
        let sides = (self.before.trim_ascii_end(), self.after.trim_ascii_start());
        matches!(
            sides,
            ([.., b'[' | b':'], [b']', ..]) | ([.., b'<'], [b'>', ..]) | ([.., b'|'], [b'|', ..])
        )
    }

    /// Whether the word is part of a longer name, as in `error.log`, `x-debug-id` and `app/info`.
    fn is_in_name(&self) -> bool {
        let is_continued = matches!(self.after, [b'.' | b'-' | b'/' | b'@', next, ..] if is_in_word(*next));
        is_continued || matches!(self.before, [.., b'.' | b'-' | b'/' | b'\\' | b'$' | b'@'])
    }

    /// Reads the word as a one-letter level, as in klog's `E0305 `, CockroachDB's `E240305 `, Telegraf's `W! `, APT's
    /// `E: `, Xorg's `(EE)`, Android's `14:07:09.250 812 812 D ` and Gitea's `[E]`.
    #[inline]
    fn as_letter(&self) -> Option<Found> {
        let (letter, rest) = self.word.split_first()?;
        let level = names::of_letter(*letter)?;
        let is_marked = match (self.before, rest, self.after) {
            ([.., b'['], [], [b']', ..] | [b' ', b'0'..=b'9', ..]) => true,
            _ if !self.is_first => false,
            ([], [], [b':', b' ', ..]) => true,
            ([.., b'('], [again], [b')', ..]) => again == letter,
            ([], [_, _, _, _] | [_, _, _, _, _, _], [b' ', ..]) => rest.iter().all(u8::is_ascii_digit),
            ([] | [.., b' '], [], [b'!', ..]) => true,
            // Android writes `D/Tag`. The tag must have at least two characters, which rules out `I/O`.
            ([] | [.., b' '], [], [b'/', _, second, ..]) => is_in_word(*second),
            ([.., b'0'..=b'9' | b'Z' | b' ', b' '], [], [b' ', ..]) => true,
            _ => false,
        };
        is_marked.then_some(Found { level, is_marked })
    }
}
