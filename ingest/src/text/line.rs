//! A cursor over one line of either text format.

use std::borrow::Cow;

use super::{MAX_TEXT_LABELS, TextError};
use crate::METRIC_NAME_LABEL;

/// The NaN that Prometheus stores when it reads `NaN`. Its bits differ from those of the staleness marker.
pub(super) const NORMAL_NAN_BITS: u64 = 0x7ff8_0000_0000_0001;

/// Name and value.
pub(super) type TextLabel<'a> = (Cow<'a, str>, Cow<'a, str>);

/// One line, and a position in it. The position is a byte offset, and is always on a character boundary.
pub(super) struct Line<'a> {
    text: &'a str,
    pos: usize,
    number: usize,
}

impl<'a> Line<'a> {
    /// Starts at the beginning of a line, which may end with CR as on Windows. `number` counts from 1.
    pub(super) fn new(text: &'a str, number: usize) -> Self {
        Line {
            text: text.strip_suffix('\r').unwrap_or(text),
            pos: 0,
            number,
        }
    }

    /// Reads a metric's name and its labels, with the name first.
    pub(super) fn series(&mut self) -> Result<Vec<TextLabel<'a>>, TextError> {
        let mut labels = Vec::new();
        let name = self.name(is_metric_name_byte);
        if !name.is_empty() {
            labels.push((Cow::Borrowed(METRIC_NAME_LABEL), Cow::Borrowed(name)));
        }
        self.skip_blanks();
        let open = self.pos;
        match self.peek() {
            Some(b'{') => self.label_set(&mut labels)?,
            _ if labels.is_empty() => return Err(self.error("expected a metric name")),
            _ => {}
        }
        match labels.iter().position(|(name, _)| name == METRIC_NAME_LABEL) {
            Some(at) => labels[..=at].rotate_right(1),
            None => return Err(self.error_at(open, "expected a metric name before or in the braces")),
        }
        Ok(labels)
    }

    /// Consumes and returns the text that [`Line::series`] would read, without parsing the labels.
    pub(super) fn unchecked_series(&mut self) -> Result<&'a str, TextError> {
        let start = self.pos;
        let name = self.name(is_metric_name_byte);
        self.skip_blanks();
        if !name.is_empty() && self.peek() != Some(b'{') {
            // Require a blank after the name. Otherwise `disk-1 5` would be read as `disk` with the value -1 at the
            // time 5.
            return if self.pos > start + name.len() {
                Ok(name)
            } else {
                Err(self.error("expected a blank or '{' after the metric name"))
            };
        }
        let mut at = self.pos;
        let mut is_quoted = false;
        while let Some(byte) = self.text.as_bytes().get(at) {
            at += 1;
            match byte {
                b'\\' if is_quoted => at += 1,
                b'"' => is_quoted = !is_quoted,
                b'}' if !is_quoted => {
                    self.pos = at;
                    return Ok(&self.text[start..at]);
                }
                _ => {}
            }
        }
        // The label set has no closing brace. Run the full parser to get the precise error.
        self.pos = start;
        self.series().map(|_| &self.text[start..self.pos])
    }

    /// A fast path for [`Line::unchecked_series`]: consumes `expected` if the line's series is exactly that text.
    /// `expected` must be a text that `unchecked_series` has returned for another line.
    pub(super) fn take_series(&mut self, expected: &str) -> Option<&'a str> {
        let start = self.pos;
        if !self.rest().starts_with(expected) {
            return None;
        }
        let end = start + expected.len();
        self.pos = end;
        // If `expected` is a name without labels, check that it isn't just a prefix of this line's series, as `up` is
        // of `up_total` and `up{a="b"}`.
        if !expected.ends_with('}') {
            self.skip_blanks();
            if self.pos == end || self.peek() == Some(b'{') {
                self.pos = start;
                return None;
            }
        }
        Some(&self.text[start..end])
    }

    /// Reads the labels in braces, and adds them to `labels`.
    pub(super) fn label_set(&mut self, labels: &mut Vec<TextLabel<'a>>) -> Result<(), TextError> {
        if !self.take(b'{') {
            return Err(self.error("expected '{'"));
        }
        let mut lacks_comma = false;
        loop {
            self.skip_blanks();
            if self.take(b'}') {
                return Ok(());
            }
            // Prometheus accepts labels without a comma between them, and some targets rely on that. So report a
            // missing comma only if no valid label follows.
            let start = self.pos;
            self.label(labels).map_err(|error| {
                if lacks_comma {
                    self.error_at(start, "expected ',' or '}'")
                } else {
                    error
                }
            })?;
            self.skip_blanks();
            lacks_comma = !self.take(b',');
        }
    }

    /// Reads one of `name="value"`, `"name"="value"` and `"metric name"`.
    fn label(&mut self, labels: &mut Vec<TextLabel<'a>>) -> Result<(), TextError> {
        let start = self.pos;
        let quoted = self.peek() == Some(b'"');
        let name = if quoted {
            self.quoted()?
        } else {
            Cow::Borrowed(self.name(is_label_name_byte))
        };
        if name.is_empty() {
            return Err(self.error_at(start, "expected a label name"));
        }
        self.skip_blanks();
        let label = if self.take(b'=') {
            self.skip_blanks();
            if self.peek() != Some(b'"') {
                return Err(self.error("expected a label value in double quotes"));
            }
            (name, self.quoted()?)
        } else if quoted {
            (Cow::Borrowed(METRIC_NAME_LABEL), name)
        } else {
            return Err(self.error("expected '='"));
        };
        if labels.iter().any(|(name, _)| *name == label.0) {
            let is_metric = label.0 == METRIC_NAME_LABEL;
            let what = if is_metric {
                "a second metric name"
            } else {
                "a label name that occurs already"
            };
            return Err(self.error_at(start, what));
        }
        if label.0 == METRIC_NAME_LABEL && label.1.is_empty() {
            return Err(self.error_at(start, "an empty metric name"));
        }
        if labels.len() >= MAX_TEXT_LABELS {
            return Err(self.error_at(start, "too many labels"));
        }
        labels.push(label);
        Ok(())
    }

    /// Reads a string in double quotes, with the escapes `\\`, `\"` and `\n`. As in Prometheus, any other backslash
    /// stands for itself, because targets write Windows paths that way.
    fn quoted(&mut self) -> Result<Cow<'a, str>, TextError> {
        let start = self.pos + 1;
        self.pos = start;
        let mut unescaped: Option<String> = None;
        let mut copied_to = start;
        loop {
            let rest = &self.text[self.pos..];
            let Some(at) = rest.find(['"', '\\']) else {
                // The closing quote may have been escaped by mistake, as in `path="C:\"`.
                let swallowed = self.text[start..].contains("\\\"");
                let what = if swallowed {
                    "a string without closing quote; a backslash before the closing quote is written twice"
                } else {
                    "a string without closing quote"
                };
                return Err(self.error_at(start - 1, what));
            };
            self.pos += at;
            let part = &self.text[copied_to..self.pos];
            if self.take(b'"') {
                return Ok(match unescaped {
                    None => Cow::Borrowed(part),
                    Some(text) => Cow::Owned(text + part),
                });
            }
            self.pos += 1;
            let Some(character) = self.peek().and_then(escaped) else {
                continue;
            };
            self.pos += 1;
            let text = unescaped.get_or_insert_default();
            text.push_str(part);
            text.push(character);
            copied_to = self.pos;
        }
    }

    /// Reads the next word as a number.
    pub(super) fn value(&mut self) -> Result<f64, TextError> {
        self.skip_blanks();
        let start = self.pos;
        let text = self.word();
        if text.is_empty() {
            return Err(self.error_at(start, "expected a value"));
        }
        let value: f64 = text
            .parse()
            .map_err(|_| self.error_at(start, "the value is not a number"))?;
        if value.is_nan() {
            return Ok(f64::from_bits(NORMAL_NAN_BITS));
        }
        // An infinity must be spelled out; 1e999 is an error.
        if value.is_infinite() && text.bytes().any(|byte| byte.is_ascii_digit()) {
            return Err(self.error_at(start, "the value is out of range"));
        }
        Ok(value)
    }

    /// Parses the next word with `read`. Returns `None` at the end of the line.
    pub(super) fn optional<T>(
        &mut self,
        read: impl FnOnce(&str) -> Option<T>,
        what: &'static str,
    ) -> Result<Option<T>, TextError> {
        self.skip_blanks();
        let start = self.pos;
        match self.word() {
            "" => Ok(None),
            text => match read(text) {
                Some(found) => Ok(Some(found)),
                None => Err(self.error_at(start, what)),
            },
        }
    }

    /// Fails unless only blanks follow.
    pub(super) fn end(&mut self) -> Result<(), TextError> {
        self.skip_blanks();
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(self.error("unexpected text after the sample")),
        }
    }

    /// Reads a metric's name without labels. It may be in quotes.
    pub(super) fn family(&mut self) -> Option<Cow<'a, str>> {
        self.skip_blanks();
        let name = match self.peek() {
            Some(b'"') => self.quoted().ok()?,
            _ => Cow::Borrowed(self.name(is_metric_name_byte)),
        };
        (!name.is_empty()).then_some(name)
    }

    /// Reads the longest run of bytes that `accepts` allows. `accepts` gets each byte and its index within the name.
    fn name(&mut self, accepts: fn(usize, u8) -> bool) -> &'a str {
        let rest = &self.text[self.pos..];
        let len = rest
            .bytes()
            .enumerate()
            .take_while(|&(at, byte)| accepts(at, byte))
            .count();
        self.pos += len;
        &rest[..len]
    }

    /// Reads up to the next blank.
    pub(super) fn word(&mut self) -> &'a str {
        let rest = &self.text[self.pos..];
        let len = (0..rest.len())
            .find(|&at| blank_len(&rest.as_bytes()[at..]).is_some())
            .unwrap_or(rest.len());
        self.pos += len;
        &rest[..len]
    }

    /// Returns the unread rest of the line.
    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.pos..]
    }

    pub(super) fn skip_blanks(&mut self) {
        while let Some(len) = blank_len(&self.text.as_bytes()[self.pos..]) {
            self.pos += len;
        }
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.pos).copied()
    }

    pub(super) fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.pos += usize::from(found);
        found
    }

    pub(super) fn error(&self, what: &'static str) -> TextError {
        self.error_at(self.pos, what)
    }

    fn error_at(&self, at: usize, what: &'static str) -> TextError {
        let before = self.text.get(..at).unwrap_or(self.text);
        TextError {
            line: self.number,
            column: before.chars().count() + 1,
            what,
        }
    }
}

/// Returns the length of the blank at the start of UTF-8 text, if there is one. No-break spaces count, because text
/// that is copied from a web page contains them.
fn blank_len(text: &[u8]) -> Option<usize> {
    match text {
        [b' ' | b'\t', ..] => Some(1),
        [0xc2, 0xa0, ..] => Some(2),
        _ => None,
    }
}

/// Returns the character that a backslash followed by `byte` stands for.
fn escaped(byte: u8) -> Option<char> {
    match byte {
        b'\\' => Some('\\'),
        b'"' => Some('"'),
        b'n' => Some('\n'),
        _ => None,
    }
}

/// Resolves the escapes in a text, which are the same as in quoted strings.
pub(super) fn unescape(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        match rest.as_bytes().get(at + 1).copied().and_then(escaped) {
            Some(character) => {
                out.push(character);
                rest = &rest[at + 2..];
            }
            None => {
                out.push('\\');
                rest = &rest[at + 1..];
            }
        }
    }
    Cow::Owned(out + rest)
}

fn is_label_name_byte(at: usize, byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || (at > 0 && byte.is_ascii_digit())
}

fn is_metric_name_byte(at: usize, byte: u8) -> bool {
    byte == b':' || is_label_name_byte(at, byte)
}
