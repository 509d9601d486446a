//! Reads the shape of a line, whether it is plain text, JSON, logfmt or a mixture of them.

use super::byte_set::ByteSet;
use super::shape::{FIXED, HOLE, Shape, VALUE, WORD};

/// Once a shape is this long, the rest of the line is one hole.
const MAX_KEY_BYTES: usize = 1024;
/// A word or value that is longer than this becomes one hole.
const MAX_TOKEN_BYTES: usize = 160;
/// How many unindented lines of a multi-line text are part of its shape. A stack trace names its errors in these lines.
const MAX_TEXT_LINES: usize = 4;
/// The values of these fields are messages, and so are those of fields such as `error.message`.
const MESSAGES: [&str; 11] = [
    "msg",
    "message",
    "log",
    "error",
    "err",
    "reason",
    "cause",
    "event",
    "exception",
    "body",
    "text",
];
/// A short number in one of these fields identifies a kind of event, and is not a quantity. So it doesn't become a
/// hole.
const CODES: [&str; 5] = ["status", "code", "statuscode", "level", "errno"];
const METHODS: [&str; 7] = ["GET ", "POST ", "PUT ", "DELETE ", "HEAD ", "PATCH ", "OPTIONS "];
const MONTHS_AND_DAYS: &[u8] = b"JanFebMarAprMayJunJulAugSepOctNovDecMonTueWedThuFriSatSun";

const DELIMITERS: [bool; 256] = {
    let mut table = [false; 256];
    let listed = b"\"'=,;:()[]{}<>|&?\\";
    let mut at = 0;
    while at <= b' ' as usize {
        table[at] = true;
        if at < listed.len() {
            table[listed[at] as usize] = true;
        }
        at += 1;
    }
    table
};

fn is_delimiter(byte: &u8) -> bool {
    DELIMITERS[usize::from(*byte)]
}

/// The kind of field whose value is the next token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    None,
    Message,
    Code,
    Other,
}

impl Field {
    /// Classifies a field by its name. Returns `None` if `name` can't be the name of a field.
    fn named(name: &[u8]) -> Option<Field> {
        let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"_.-@/".contains(byte);
        let digits = name.iter().filter(|byte| byte.is_ascii_digit()).count();
        if name.first().is_none_or(u8::is_ascii_digit)
            || name.len() > 64
            || digits > 2
            || !name.iter().all(is_allowed)
        {
            return None;
        }
        let last = name.rsplit(|byte| b"._".contains(byte)).next()?;
        let is_among = |names: &[&str]| {
            names
                .iter()
                .any(|name| name.as_bytes().eq_ignore_ascii_case(last))
        };
        Some(if is_among(&MESSAGES) {
            Field::Message
        } else if is_among(&CODES) {
            Field::Code
        } else {
            Field::Other
        })
    }
}

/// Whether a part of a word is a number, a time, an address or an id.
fn varies(part: &[u8]) -> bool {
    let digits = part.iter().filter(|byte| byte.is_ascii_digit()).count();
    // A class name, such as `org.example.http2.StreamException`, may have a digit without being an id.
    let is_class_name = digits == 1 && part.len() >= 24 && part.contains(&b'.');
    (digits > 0 && !is_class_name)
        || part.contains(&b'@')
        || (part.len() >= 8 && part.iter().all(u8::is_ascii_hexdigit))
        || (part.len() == 3
            && part[0].is_ascii_uppercase()
            && MONTHS_AND_DAYS.chunks(3).any(|name| name == part))
}

/// Returns the length of `text` up to the first byte for which `ends` is true, or the whole length if there is no such
/// byte.
fn until(text: &[u8], ends: impl Fn(&u8) -> bool) -> usize {
    text.iter().position(ends).unwrap_or(text.len())
}

/// Returns the offset of the quote that closes the one at the start of `text`.
fn closing_quote(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', text.get(at..)?)?;
        if text[at] == b'"' {
            return Some(at);
        }
        at += 2;
    }
}

/// Whether `before` ends with the quoted request of an access log, so that the HTTP status comes next.
fn ends_request(before: &[u8]) -> bool {
    before.ends_with(b"\" ") && before.len() >= 10 && before[before.len() - 10..].starts_with(b"HTTP/")
}

/// Reads the shapes of lines, and reuses one `Shape` for all of them.
#[derive(Default)]
pub(super) struct ShapeReader {
    shape: Shape,
    is_in_fixed: bool,
    /// The offset in the key just after the last word that consists only of a hole.
    hole_end: Option<usize>,
}

impl ShapeReader {
    pub(super) fn read(&mut self, text: &str) -> &Shape {
        self.shape.key.clear();
        self.shape.holes.clear();
        self.is_in_fixed = false;
        self.hole_end = None;
        let mut rest = text.as_bytes();
        for _ in 0..MAX_TEXT_LINES {
            // Each line but the first begins with its line break.
            let length = rest.get(1..).and_then(|after| memchr::memchr(b'\n', after));
            let length = length.map_or(rest.len(), |length| length + 1);
            let read = self.line(&rest[..length]);
            rest = &rest[read..];
            if read < length || rest.is_empty() {
                break;
            }
            let unindented = memchr::memchr_iter(b'\n', rest)
                .find(|at| rest.get(at + 1).is_some_and(|next| !next.is_ascii_whitespace()));
            let frames;
            (frames, rest) = rest.split_at(unindented.unwrap_or(rest.len()));
            match frames {
                [] => {}
                b"\n" => self.fixed(frames),
                _ => self.whole_hole(VALUE, ByteSet::of(frames)),
            }
        }
        if !rest.is_empty() {
            self.whole_hole(VALUE, ByteSet::ALL);
        }
        &self.shape
    }

    /// Adds one line of a text to the shape. Returns how many of its bytes were read.
    fn line(&mut self, line: &[u8]) -> usize {
        // Up to `message_end`, quotes are only punctuation.
        let mut at = 0;
        let mut field = Field::None;
        let mut message_end = 0;
        while at < line.len() && self.shape.key.len() < MAX_KEY_BYTES {
            let rest = &line[at..];
            let of_field = std::mem::replace(&mut field, Field::None);
            at += match rest {
                [b'"', ..] if at >= message_end => match closing_quote(rest) {
                    Some(end) => {
                        let (length, is_message);
                        (length, field, is_message) = self.quoted(rest, end, of_field);
                        if is_message {
                            message_end = at + end + 1;
                        }
                        length
                    }
                    None => {
                        message_end = usize::MAX;
                        self.take_fixed(rest, 1)
                    }
                },
                // This is an escaped stack trace within a message. The rest of the message becomes one hole.
                [b'\\', b'n', b' ', ..] | [b'\\', b'n', b'\\', b't', ..]
                    if (at + 2..=line.len()).contains(&message_end) =>
                {
                    let length = message_end - 1 - at;
                    self.whole_hole(VALUE, ByteSet::of(&rest[..length]));
                    length
                }
                [b'\\', b'n' | b't' | b'r', ..] if at < message_end => self.take_fixed(rest, 2),
                // A terminal's colour code.
                [0x1b, b'[', codes @ ..] => {
                    let length = until(codes, |byte| !byte.is_ascii_digit() && *byte != b';').min(32);
                    self.take_fixed(rest, 2 + length + usize::from(codes.get(length) == Some(&b'm')))
                }
                [b' ', ..] => {
                    if line[..at].ends_with(b":") {
                        field = of_field;
                    }
                    self.take_fixed(rest, 1)
                }
                [first, ..] if is_delimiter(first) => self.take_fixed(rest, 1),
                _ => {
                    let length;
                    (length, field) = self.word(&line[..at], rest, of_field);
                    length
                }
            };
        }
        at
    }

    /// Reads a quoted string whose closing quote is at `end`. `field` is the field whose value the string is. Returns
    /// the number of bytes read, the field that the string names if it is a key, and whether the string is a message.
    /// For a message, only the opening quote is read, so that the caller reads the message word by word.
    fn quoted(&mut self, rest: &[u8], end: usize, field: Field) -> (usize, Field, bool) {
        let inner = &rest[1..end];
        if rest.get(end + 1) == Some(&b':')
            && let Some(named) = Field::named(inner)
        {
            return (self.take_fixed(rest, end + 2), named, false);
        }
        self.fixed(b"\"");
        if field == Field::Message || METHODS.iter().any(|method| inner.starts_with(method.as_bytes())) {
            return (1, Field::None, true);
        }
        self.token(VALUE, inner, field == Field::Code);
        self.fixed(b"\"");
        (end + 1, Field::None, false)
    }

    /// Reads a word. Returns the length read, and the field that the word names if it is a key.
    fn word(&mut self, before: &[u8], rest: &[u8], field: Field) -> (usize, Field) {
        if matches!(field, Field::Code | Field::Other) {
            let length = until(rest, |byte| *byte <= b' ' || b"\",;&)]}\\".contains(byte));
            self.token(VALUE, &rest[..length], field == Field::Code);
            return (length, Field::None);
        }
        let length = until(rest, is_delimiter);
        if rest.get(length) == Some(&b'=')
            && let Some(named) = Field::named(&rest[..length])
        {
            return (self.take_fixed(rest, length + 1), named);
        }
        if rest[length..].starts_with(b": ") && Field::named(&rest[..length]) == Some(Field::Code) {
            return (self.take_fixed(rest, length + 2), Field::Code);
        }
        self.token(WORD, &rest[..length], ends_request(before));
        (length, Field::None)
    }

    fn take_fixed(&mut self, rest: &[u8], length: usize) -> usize {
        self.fixed(&rest[..length]);
        length
    }

    fn fixed(&mut self, text: &[u8]) {
        if !std::mem::replace(&mut self.is_in_fixed, true) {
            self.shape.key.push(FIXED);
        }
        self.shape.key.extend_from_slice(text);
    }

    fn token(&mut self, kind: u8, text: &[u8], may_be_code: bool) {
        if text.is_empty() {
            return;
        }
        if may_be_code && text.len() <= 3 && text.iter().all(u8::is_ascii_digit) {
            return self.fixed(text);
        }
        let is_separator = |byte: &u8| is_delimiter(byte) || *byte == b'/';
        let mut parts = text.split(is_separator);
        if text.len() > MAX_TOKEN_BYTES || parts.all(varies) {
            return self.whole_hole(kind, ByteSet::of(text));
        }
        self.is_in_fixed = false;
        let Shape { key, holes } = &mut self.shape;
        key.push(kind);
        let mut rest = text;
        loop {
            let (part, after) = rest.split_at(until(rest, is_separator));
            if varies(part) {
                key.push(HOLE);
                holes.push(ByteSet::of(part));
            } else {
                key.extend_from_slice(part);
            }
            let Some((separator, after)) = after.split_first() else {
                return;
            };
            key.push(*separator);
            rest = after;
        }
    }

    /// Adds a token that consists only of a hole. Consecutive words that are only holes are joined into one hole, so
    /// that a date, a time or a list of numbers always has the same shape.
    fn whole_hole(&mut self, kind: u8, bytes: ByteSet) {
        let Shape { key, holes } = &mut self.shape;
        self.is_in_fixed = false;
        if kind == WORD
            && let (Some(end), Some(last)) = (self.hole_end, holes.last_mut())
            && let [FIXED, between @ ..] = &key[end..]
            && between.iter().all(|byte| b" :,".contains(byte))
        {
            *last = last.with(ByteSet::of(between)).with(bytes);
            return key.truncate(end);
        }
        key.extend([kind, HOLE]);
        holes.push(bytes);
        self.hole_end = (kind == WORD).then_some(key.len());
    }
}
