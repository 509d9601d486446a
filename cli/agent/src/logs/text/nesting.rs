//! Distinguishes the keys of a JSON object from the keys of the objects nested in it.

use quorate_line::quoted;

/// Tracks the nesting depth of a JSON line in a single pass from its start.
pub(super) struct Nesting<'a> {
    line: &'a [u8],
    at: usize,
    depth: isize,
}

impl<'a> Nesting<'a> {
    pub(super) fn of(line: &'a [u8]) -> Nesting<'a> {
        Nesting {
            line,
            at: 0,
            depth: 0,
        }
    }

    /// Whether a position is within a nested object. The positions of successive calls must increase.
    pub(super) fn is_inner(&mut self, position: usize) -> bool {
        if memchr::memchr(b'{', &self.line[1..position]).is_none() {
            return false;
        }
        while self.at < position {
            let byte = self.line[self.at];
            let mut rest = &self.line[self.at + 1..];
            match byte {
                b'"' => rest = quoted::split(rest, b'"').unwrap_or_default().1,
                b'{' => self.depth += 1,
                b'}' => self.depth -= 1,
                _ => {}
            }
            self.at = self.line.len() - rest.len();
        }
        self.depth > 1
    }
}
