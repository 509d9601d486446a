//! Reads `key=value key="a value"` in place, and goes on after a malformed pair.

use super::json::{closing_quote, unescape};

/// What is wrong, in the words that Loki shows in `__error_details__`.
#[derive(Debug, thiserror::Error)]
#[error("logfmt syntax error at pos {} : {what}", .at + 1)]
pub(crate) struct LogfmtError {
    at: usize,
    what: &'static str,
}

/// Reads the pairs of a line one by one.
pub(crate) struct Pairs<'a> {
    line: &'a str,
    at: usize,
}

impl<'a> Pairs<'a> {
    pub(crate) fn of(line: &'a str) -> Pairs<'a> {
        Pairs { line, at: 0 }
    }

    fn peek(&self) -> Option<u8> {
        self.line.as_bytes().get(self.at).copied()
    }

    fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'a str {
        let rest = &self.line[self.at..];
        let length = rest.bytes().position(|byte| !belongs(byte)).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn word(&mut self) -> &'a str {
        self.take_while(|byte| byte > b' ' && byte != b'=' && byte != b'"')
    }

    fn error(&self, what: &'static str) -> LogfmtError {
        LogfmtError { at: self.at, what }
    }

    /// Reports the `=` or `"` that is next, and skips the rest of its word.
    fn unexpected(&mut self) -> LogfmtError {
        let is_quote = self.peek() == Some(b'"');
        let error = self.error(if is_quote {
            "unexpected '\"'"
        } else {
            "unexpected '='"
        });
        self.take_while(|byte| byte > b' ');
        error
    }

    /// The next key and its value. `buffer` is for values with escapes.
    pub(crate) fn read<'b>(
        &mut self,
        buffer: &'b mut String,
    ) -> Result<Option<(&'a str, &'b str)>, LogfmtError>
    where
        'a: 'b,
    {
        self.take_while(|byte| byte <= b' ');
        let key = self.word();
        match self.peek() {
            None if key.is_empty() => return Ok(None),
            Some(b'=') if !key.is_empty() => self.at += 1,
            Some(b'=' | b'"') => return Err(self.unexpected()),
            _ => return Ok(Some((key, ""))),
        }
        if self.peek() != Some(b'"') {
            let value = self.word();
            return match self.peek() {
                Some(b'=' | b'"') => Err(self.unexpected()),
                _ => Ok(Some((key, value))),
            };
        }
        let rest = &self.line[self.at + 1..];
        let Some(length) = closing_quote(rest.as_bytes()) else {
            self.at = self.line.len();
            return Err(self.error("unterminated quoted value"));
        };
        self.at += length + 2;
        let value = unescape(&rest[..length], buffer).ok_or_else(|| self.error("invalid quoted value"))?;
        Ok(Some((key, value)))
    }
}
