//! Parses Go regexp syntax (`regexp/syntax` with the `Perl | DotNL` flags) into whatever a [`Build`] makes of it.
//!
//! The parser keeps its own stack and doesn't recurse, so a deeply nested pattern can't overflow the call stack.

use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange, Look};

use super::build::{Build, Count};
use super::class::{dot, posix_ranges, property_class, ranges_class};
use super::error::{GoRegexError, syntax};
use super::escape::{class_char, escape};
use super::frame::{Flags, Frame, Node};

/// The highest repetition count. As in Go, it also limits the product of the counts of nested repetitions.
const REPEAT_MAX: u32 = 1000;
/// The deepest nesting of groups and repetitions. Compilation recurses over the HIR, so this bounds the call depth.
const NEST_MAX: usize = 200;

/// A parsed expression.
pub(super) struct Parsed<P> {
    pub(super) piece: P,
    /// The names of the groups, by group index. Index 0 is the whole match, which has no name.
    pub(super) group_names: Vec<Option<String>>,
}

pub(super) fn parse<B: Build>(pattern: &str, build: &mut B) -> Result<Parsed<B::Piece>, GoRegexError> {
    Parser::new(pattern, build).run()
}

struct Parser<'p, 'b, B: Build> {
    build: &'b mut B,
    pattern: &'p str,
    rest: &'p str,
    flags: Flags,
    stack: Vec<Frame<B>>,
    group_names: Vec<Option<String>>,
}

impl<'p, 'b, B: Build> Parser<'p, 'b, B> {
    fn new(pattern: &'p str, build: &'b mut B) -> Self {
        let flags = Flags {
            fold_case: false,
            multi_line: false,
            dot_newline: true,
            swap_greed: false,
        };
        Self {
            build,
            pattern,
            rest: pattern,
            flags,
            stack: vec![Frame::new(None, flags)],
            group_names: vec![None],
        }
    }

    fn run(mut self) -> Result<Parsed<B::Piece>, GoRegexError> {
        // The text of the repetition operator that was just parsed, if any. Go refuses a second operator directly after
        // it.
        let mut last_repeat: Option<&'p str> = None;
        while let Some(c) = self.rest.chars().next() {
            let before = self.rest;
            let mut repeat = None;
            match c {
                '(' => self.open_group()?,
                '|' => {
                    self.rest = &self.rest[1..];
                    let (frame, build) = self.frame();
                    frame.finish_alternative(build);
                }
                ')' => {
                    self.rest = &self.rest[1..];
                    self.close_group()?;
                }
                '^' => {
                    self.rest = &self.rest[1..];
                    self.push_look(if self.flags.multi_line {
                        Look::StartLF
                    } else {
                        Look::Start
                    });
                }
                '$' => {
                    self.rest = &self.rest[1..];
                    self.push_look(if self.flags.multi_line {
                        Look::EndLF
                    } else {
                        Look::End
                    });
                }
                '.' => {
                    self.rest = &self.rest[1..];
                    self.push_class(dot(self.flags.dot_newline));
                }
                '[' => {
                    let class = self.class()?;
                    self.push_class(class);
                }
                '*' | '+' | '?' => {
                    self.rest = &self.rest[1..];
                    let (min, max) = match c {
                        '*' => (0, None),
                        '+' => (1, None),
                        _ => (0, Some(1)),
                    };
                    self.repeat(min, max, before, last_repeat)?;
                    repeat = Some(before);
                }
                '{' => match counts(self.rest) {
                    None => self.literal_char(),
                    Some((min, max, after)) => {
                        self.rest = after;
                        let fragment = &before[..before.len() - after.len()];
                        let too_big =
                            min > REPEAT_MAX || max.is_some_and(|max| max > REPEAT_MAX || min > max);
                        if too_big {
                            return Err(syntax("invalid repeat count", fragment));
                        }
                        self.repeat(min, max, before, last_repeat)?;
                        repeat = Some(before);
                    }
                },
                '\\' => self.backslash()?,
                _ => self.literal_char(),
            }
            last_repeat = repeat;
        }
        let Some(bottom) = self.stack.pop().filter(|_| self.stack.is_empty()) else {
            return Err(syntax("missing closing )", self.pattern));
        };
        Ok(Parsed {
            piece: bottom.finish(self.build).piece,
            group_names: self.group_names,
        })
    }

    fn frame(&mut self) -> (&mut Frame<B>, &mut B) {
        let frame = self
            .stack
            .last_mut()
            .expect("the bottom frame is popped only at the end of `run`");
        (frame, self.build)
    }

    fn push(&mut self, node: Node<B::Piece>) {
        let (frame, build) = self.frame();
        frame.push(node, build);
    }

    fn push_look(&mut self, look: Look) {
        let piece = self.build.look(look);
        self.push(Node::plain(piece));
    }

    fn push_class(&mut self, class: ClassUnicode) {
        let piece = self.build.class(class);
        self.push(Node::plain(piece));
    }

    fn push_literal(&mut self, c: char) {
        // Letters are the only ASCII characters that have another case.
        if self.flags.fold_case && (c.is_ascii_alphabetic() || !c.is_ascii()) {
            let mut class = ClassUnicode::new([ClassUnicodeRange::new(c, c)]);
            class.case_fold_simple();
            self.push_class(class);
        } else {
            self.frame().0.text.push(c);
        }
    }

    /// Consumes the next character as a literal.
    fn literal_char(&mut self) {
        let mut chars = self.rest.chars();
        if let Some(c) = chars.next() {
            self.rest = chars.as_str();
            self.push_literal(c);
        }
    }

    fn repeat(
        &mut self,
        min: u32,
        max: Option<u32>,
        before: &'p str,
        last_repeat: Option<&'p str>,
    ) -> Result<(), GoRegexError> {
        let mut greedy = !self.flags.swap_greed;
        if let Some(after) = self.rest.strip_prefix('?') {
            self.rest = after;
            greedy = !greedy;
        }
        let rest_len = self.rest.len();
        if let Some(last) = last_repeat {
            return Err(syntax(
                "invalid nested repetition operator",
                &last[..last.len() - rest_len],
            ));
        }
        let fragment = &before[..before.len() - rest_len];
        let (frame, build) = self.frame();
        let Some(node) = frame.take_last(build) else {
            return Err(syntax("missing argument to repetition operator", fragment));
        };
        let count = max.unwrap_or(min).max(1);
        let repeat = node.repeat.saturating_mul(count);
        if repeat > REPEAT_MAX {
            return Err(syntax("invalid repeat count", fragment));
        }
        let depth = node.depth + 1;
        if depth > NEST_MAX {
            return Err(syntax("expression nests too deeply", fragment));
        }
        let piece = self.build.repetition(Count { min, max, greedy }, node.piece);
        self.push(Node { piece, repeat, depth });
        Ok(())
    }

    fn open_group(&mut self) -> Result<(), GoRegexError> {
        if self.stack.len() > NEST_MAX {
            return Err(syntax("expression nests too deeply", self.rest));
        }
        if self.rest.starts_with("(?P<") || self.rest.starts_with("(?<") {
            return self.open_named();
        }
        if self.rest.starts_with("(?") {
            return self.open_flags();
        }
        self.rest = &self.rest[1..];
        self.open_capture(None);
        Ok(())
    }

    fn open_capture(&mut self, name: Option<String>) {
        let index = self.group_names.len() as u32;
        self.group_names.push(name.clone());
        self.open(Some((index, name)));
    }

    fn open(&mut self, capture: Option<(u32, Option<String>)>) {
        self.stack.push(Frame::new(capture, self.flags));
    }

    fn open_named(&mut self) -> Result<(), GoRegexError> {
        let start = if self.rest.starts_with("(?P<") { 4 } else { 3 };
        let Some(end) = self.rest.find('>') else {
            return Err(syntax("invalid named capture", self.rest));
        };
        let fragment = &self.rest[..=end];
        let name = self.rest.get(start..end).unwrap_or_default();
        let valid = !name.is_empty() && name.bytes().all(|b| b == b'_' || b.is_ascii_alphanumeric());
        if !valid {
            return Err(syntax("invalid named capture", fragment));
        }
        if self.group_names.iter().any(|n| n.as_deref() == Some(name)) {
            return Err(syntax("duplicate capture group name", name));
        }
        self.rest = &self.rest[end + 1..];
        self.open_capture(Some(name.to_owned()));
        Ok(())
    }

    /// Parses `(?flags)` or `(?flags:`.
    fn open_flags(&mut self) -> Result<(), GoRegexError> {
        let before = self.rest;
        let mut flags = self.flags;
        let mut on = true;
        let mut seen = false;
        let mut chars = before[2..].chars();
        while let Some(c) = chars.next() {
            match c {
                'i' => flags.fold_case = on,
                'm' => flags.multi_line = on,
                's' => flags.dot_newline = on,
                'U' => flags.swap_greed = on,
                '-' if on => {
                    on = false;
                    seen = false;
                    continue;
                }
                ':' | ')' if on || seen => {
                    self.rest = chars.as_str();
                    if c == ':' {
                        self.open(None);
                    }
                    self.flags = flags;
                    return Ok(());
                }
                _ => {
                    let used = before.len() - chars.as_str().len();
                    return Err(syntax("invalid or unsupported Perl syntax", &before[..used]));
                }
            }
            seen = true;
        }
        Err(syntax("missing closing )", self.pattern))
    }

    fn close_group(&mut self) -> Result<(), GoRegexError> {
        if self.stack.len() == 1 {
            return Err(syntax("unexpected )", self.pattern));
        }
        let Some(mut frame) = self.stack.pop() else {
            return Err(syntax("unexpected )", self.pattern));
        };
        self.flags = frame.outer_flags;
        let capture = frame.capture.take();
        let mut node = frame.finish(self.build);
        node.depth += 1;
        if let Some((index, name)) = capture {
            node.piece = self.build.capture(index, name, node.piece);
        }
        self.push(node);
        Ok(())
    }

    fn backslash(&mut self) -> Result<(), GoRegexError> {
        let look = match self.rest.as_bytes().get(1) {
            Some(b'A') => Some(Look::Start),
            Some(b'z') => Some(Look::End),
            Some(b'b') => Some(Look::WordAscii),
            Some(b'B') => Some(Look::WordAsciiNegate),
            _ => None,
        };
        if let Some(look) = look {
            self.rest = &self.rest[2..];
            self.push_look(look);
            return Ok(());
        }
        if let Some(quoted) = self.rest.strip_prefix("\\Q") {
            let (text, after) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            self.rest = after;
            for c in text.chars() {
                self.push_literal(c);
            }
            return Ok(());
        }
        if let Some((class, after)) = self.escaped_class(self.rest)? {
            self.rest = after;
            self.push_class(class);
            return Ok(());
        }
        let (c, after) = escape(self.rest)?;
        self.rest = after;
        self.push_literal(c);
        Ok(())
    }

    /// Parses a class such as `\d` or `\pL` at the start of `text`. Returns the class and the remaining text, or `None`
    /// if `text` doesn't begin with such a class.
    fn escaped_class(&self, text: &'p str) -> Result<Option<(ClassUnicode, &'p str)>, GoRegexError> {
        let Some(&kind) = text.as_bytes().get(1).filter(|_| text.starts_with('\\')) else {
            return Ok(None);
        };
        let ranges: &[(char, char)] = match kind {
            b'd' | b'D' => &[('0', '9')],
            b's' | b'S' => &[('\t', '\n'), ('\x0c', '\r'), (' ', ' ')],
            b'w' | b'W' => &[('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')],
            b'p' | b'P' => return self.unicode_class(text).map(Some),
            _ => return Ok(None),
        };
        let class = self.finish_item(ranges_class(ranges), kind.is_ascii_uppercase());
        Ok(Some((class, &text[2..])))
    }

    /// Parses a Unicode general category or script, such as `\pL`, `\p{Greek}` or `\P{^Greek}`.
    fn unicode_class(&self, text: &'p str) -> Result<(ClassUnicode, &'p str), GoRegexError> {
        let mut negate = text.as_bytes().get(1) == Some(&b'P');
        let body = &text[2..];
        let (name, after) = if let Some(inner) = body.strip_prefix('{') {
            inner
                .split_once('}')
                .ok_or_else(|| syntax("invalid character class range", text))?
        } else {
            let len = body.chars().next().map_or(0, char::len_utf8);
            body.split_at(len)
        };
        let fragment = &text[..text.len() - after.len()];
        let name = match name.strip_prefix('^') {
            Some(name) => {
                negate = !negate;
                name
            }
            None => name,
        };
        let plain = name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b' '));
        let class = ["gc", "sc"]
            .iter()
            .filter(|_| plain && !name.is_empty())
            .find_map(|property| property_class(property, name))
            .ok_or_else(|| syntax("invalid character class range", fragment))?;
        Ok((self.finish_item(class, negate), after))
    }

    /// Applies case folding and then negation to one item of a class, in the same order as Go.
    fn finish_item(&self, mut class: ClassUnicode, negate: bool) -> ClassUnicode {
        if self.flags.fold_case {
            class.case_fold_simple();
        }
        if negate {
            class.negate();
        }
        class
    }

    /// Parses a bracket expression, such as `[a-z]`.
    fn class(&mut self) -> Result<ClassUnicode, GoRegexError> {
        let start = self.rest;
        let mut text = &start[1..];
        let negate = text.starts_with('^');
        if negate {
            text = &text[1..];
        }
        let mut class = ClassUnicode::empty();
        let mut first = true;
        while first || !text.starts_with(']') {
            first = false;
            if let Some((item, after)) = self.posix_class(text)? {
                class.union(&item);
                text = after;
                continue;
            }
            if let Some((item, after)) = self.escaped_class(text)? {
                class.union(&item);
                text = after;
                continue;
            }
            let range = text;
            let (low, after) = class_char(text, start)?;
            text = after;
            let mut high = low;
            if text.starts_with('-') && text.len() >= 2 && !text[1..].starts_with(']') {
                (high, text) = class_char(&text[1..], start)?;
                if high < low {
                    let fragment = &range[..range.len() - text.len()];
                    return Err(syntax("invalid character class range", fragment));
                }
            }
            class.union(&self.finish_item(ranges_class(&[(low, high)]), false));
        }
        self.rest = &text[1..];
        if negate {
            class.negate();
        }
        Ok(class)
    }

    /// Parses a POSIX class inside brackets, such as `[:alpha:]` or `[:^alpha:]`.
    fn posix_class(&self, text: &'p str) -> Result<Option<(ClassUnicode, &'p str)>, GoRegexError> {
        let Some((name, after)) = text.strip_prefix("[:").and_then(|inner| inner.split_once(":]")) else {
            return Ok(None);
        };
        let (negate, plain) = match name.strip_prefix('^') {
            Some(plain) => (true, plain),
            None => (false, name),
        };
        let Some(ranges) = posix_ranges(plain) else {
            let fragment = &text[..text.len() - after.len()];
            return Err(syntax("invalid character class range", fragment));
        };
        Ok(Some((self.finish_item(ranges_class(ranges), negate), after)))
    }
}

/// Parses the repetition counts `{n}`, `{n,}` or `{n,m}`. Returns `None` for anything else, in which case the brace is
/// a literal, as in Go. A count that is too large for Go's parser is returned as a number above [`REPEAT_MAX`].
fn counts(text: &str) -> Option<(u32, Option<u32>, &str)> {
    let (min, rest) = count(text.strip_prefix('{')?)?;
    if let Some(rest) = rest.strip_prefix('}') {
        return Some((min, Some(min), rest));
    }
    let rest = rest.strip_prefix(',')?;
    if let Some(rest) = rest.strip_prefix('}') {
        return Some((min, None, rest));
    }
    let (max, rest) = count(rest)?;
    Some((min, Some(max), rest.strip_prefix('}')?))
}

fn count(text: &str) -> Option<(u32, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    if digits.is_empty() || (digits.len() > 1 && digits.starts_with('0')) {
        return None;
    }
    Some((digits.parse().unwrap_or(u32::MAX), rest))
}
