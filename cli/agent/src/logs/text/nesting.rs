//! Tells the keys of a JSON object from those of the objects within it.

/// Reads a line once, from its start.
pub(super) struct Nesting<'a> {
    line: &'a [u8],
    at: usize,
    depth: isize,
    is_in_string: bool,
}

impl<'a> Nesting<'a> {
    pub(super) fn of(line: &'a [u8]) -> Nesting<'a> {
        Nesting {
            line,
            at: 0,
            depth: 0,
            is_in_string: false,
        }
    }

    /// Whether a position is within an inner object. Each position has to be after the last one.
    pub(super) fn is_inner(&mut self, position: usize) -> bool {
        if memchr::memchr(b'{', &self.line[1..position]).is_none() {
            return false;
        }
        while self.at < position {
            match (self.line[self.at], self.is_in_string) {
                (b'\\', true) => self.at += 1,
                (b'"', _) => self.is_in_string = !self.is_in_string,
                (b'{', false) => self.depth += 1,
                (b'}', false) => self.depth -= 1,
                _ => {}
            }
            self.at += 1;
        }
        self.depth > 1
    }
}
