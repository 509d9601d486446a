//! The shape of lines: their tokens, with holes for what varies.

use serde::{Deserialize, Serialize};

use super::byte_set::ByteSet;
use crate::text::pattern::split_at_capture;

/// Marks the start of a token that must be equal in similar shapes: punctuation, the name of a field, or a status code.
pub(super) const FIXED: u8 = 0xf8;
/// Marks the start of a word of a message.
pub(super) const WORD: u8 = 0xf9;
/// Marks the start of a field's value, or of a quoted text.
pub(super) const VALUE: u8 = 0xfa;
/// A hole where merged shapes differed.
pub(super) const MERGED: u8 = 0xfe;
/// A hole for a number, an id or the like.
pub(super) const HOLE: u8 = 0xff;

/// The tokens and holes that some lines have in common. No token and no hole is empty.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Shape {
    /// The text, with the markers above, none of which occurs in UTF-8.
    pub(super) key: Vec<u8>,
    /// For each hole, the bytes that it has contained.
    pub(super) holes: Vec<ByteSet>,
}

/// A part of a shape.
#[derive(Debug, Clone, Copy)]
pub(super) struct Token<'a> {
    pub(super) kind: u8,
    pub(super) text: &'a [u8],
    pub(super) holes: &'a [ByteSet],
}

pub(super) fn is_hole(byte: &u8) -> bool {
    matches!(*byte, HOLE | MERGED)
}

fn is_kind(byte: &u8) -> bool {
    matches!(*byte, FIXED | WORD | VALUE)
}

impl Token<'_> {
    /// Returns the set of all bytes in the token's literal text and in its holes.
    pub(super) fn bytes(&self) -> ByteSet {
        let literals = self.text.split(is_hole).map(ByteSet::of);
        literals
            .chain(self.holes.iter().copied())
            .fold(ByteSet::default(), ByteSet::with)
    }
}

impl Shape {
    pub(super) fn tokens(&self) -> impl Iterator<Item = Token<'_>> {
        let mut holes = &self.holes[..];
        self.key.chunk_by(|_, next| !is_kind(next)).map(move |token| {
            let count = token.iter().filter(|byte| is_hole(byte)).count();
            let own;
            (own, holes) = holes.split_at(count.min(holes.len()));
            Token {
                kind: token[0],
                text: &token[1..],
                holes: own,
            }
        })
    }

    pub(super) fn push(&mut self, token: Token<'_>) {
        self.key.push(token.kind);
        self.key.extend_from_slice(token.text);
        self.holes.extend_from_slice(token.holes);
    }

    pub(super) fn push_merged(&mut self, kind: u8, bytes: ByteSet) {
        self.key.extend([kind, MERGED]);
        self.holes.push(bytes);
    }

    /// Adds to each hole the bytes of the corresponding hole in `holes`, which belong to a shape with the same key.
    pub(super) fn widen(&mut self, holes: &[ByteSet]) {
        for (own, other) in self.holes.iter_mut().zip(holes) {
            *own = own.with(*other);
        }
    }

    /// Returns a pattern with which `|>` matches every line of this shape.
    ///
    /// That filter matches each literal at its first occurrence, and never backtracks. So if a literal might also occur
    /// inside the preceding hole, the literal is made part of that hole.
    pub(super) fn pattern(&self) -> String {
        let (mut pattern, captures) = self.captures();
        let mut absorbed = ByteSet::default();
        for (at, (own, literal)) in captures.iter().enumerate() {
            let bytes = absorbed.with(*own);
            let widened = bytes.with(ByteSet::of(literal.as_bytes()));
            let next = captures.get(at + 1);
            // Join two captures if only whitespace separates them, because a single capture is easier to read.
            let is_needless = literal.trim().is_empty()
                && next
                    .is_some_and(|(next, end)| end.is_empty() || widened.with(*next).ends_at(end.as_bytes()));
            if !is_needless && bytes.ends_at(literal.as_bytes()) {
                pattern.extend(["<_>", literal.as_str()]);
                absorbed = ByteSet::default();
            } else if next.is_some() {
                absorbed = widened;
            } else {
                pattern.push_str("<_>");
            }
        }
        pattern
    }

    /// Returns the literal before the first hole, and each hole together with the literal that follows it.
    fn captures(&self) -> (String, Vec<(ByteSet, String)>) {
        let text = Vec::from_iter(self.key.iter().copied().filter(|byte| !is_kind(byte)));
        let holes = [ByteSet::default()].into_iter().chain(self.holes.iter().copied());
        let mut captures = Vec::new();
        for (mut bytes, literal) in holes.zip(text.split(is_hole)) {
            let mut literal = String::from_utf8_lossy(literal).into_owned();
            // A pattern has no escape for a literal such as `<init>`, so the name becomes a hole.
            while let Some((before, name, after)) = split_at_capture(&literal) {
                captures.push((bytes, format!("{before}<")));
                bytes = ByteSet::of(name.as_bytes());
                literal = format!(">{after}");
            }
            captures.push((bytes, literal));
        }
        (captures.remove(0).1, captures)
    }
}
