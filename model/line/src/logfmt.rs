//! Parses logfmt, as in `key=value key="a value"`, without copying the line. Parsing can continue after a malformed
//! pair.

use crate::quoted;

/// The characters that may follow a backslash in a value.
const ESCAPES: &[u8] = b"\"'\\/bfnrtu";

/// A syntax error, in the words that Loki shows in `__error_details__`.
#[derive(Debug, thiserror::Error)]
#[error("logfmt syntax error at pos {} : {what}", .at + 1)]
pub struct LogfmtError {
    at: usize,
    what: &'static str,
}

/// Reads the pairs of a line one by one.
pub struct Pairs<'a> {
    line: &'a str,
    at: usize,
}

impl<'a> Pairs<'a> {
    /// Begins at the start of a line.
    pub fn of(line: &'a str) -> Pairs<'a> {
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

    #[inline]
    fn word(&mut self) -> &'a str {
        let start = self.at;
        self.at += quoted::run(&self.line.as_bytes()[start..], *br#"=""#, b' ' + 1);
        &self.line[start..self.at]
    }

    fn error(&self, what: &'static str) -> LogfmtError {
        LogfmtError { at: self.at, what }
    }

    /// Returns an error for the unexpected `=` or `"` that comes next, and skips the rest of its word.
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

    /// Returns the next key and its value, or `None` at the end of the line. A value with escapes is decoded into
    /// `buffer`.
    pub fn read<'b>(&mut self, buffer: &'b mut Vec<u8>) -> Result<Option<(&'a str, &'b str)>, LogfmtError>
    where
        'a: 'b,
    {
        self.take_while(|byte| byte <= b' ');
        let key = self.word();
        match self.peek() {
            None if key.is_empty() => return Ok(None),
            // A key with U+FFFD is invalid, because that character replaces invalid UTF-8.
            next if next != Some(b'"') && !key.is_ascii() && key.contains(char::REPLACEMENT_CHARACTER) => {
                let error = self.error("invalid key");
                self.take_while(|byte| byte > b' ');
                return Err(error);
            }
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
        let Some((content, _)) = quoted::split(rest.as_bytes(), b'"') else {
            self.at = self.line.len();
            return Err(self.error("unterminated quoted value"));
        };
        self.at += content.len() + 2;
        let value = quoted::with_escapes(&rest[..content.len()], ESCAPES, buffer);
        Ok(Some((
            key,
            value.ok_or_else(|| self.error("invalid quoted value"))?,
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::Pairs;

    #[test]
    fn values_have_the_escapes_of_json_and_an_apostrophe_and_keys_are_valid_text() {
        let mut pairs = Pairs::of("a=\"\\'\\u00e4\\ud83d\\ude00\" b=\"\\x41\" c\u{fffd}=1 ü=2");
        let mut buffer = Vec::new();
        let mut read = Vec::new();
        while let Some(pair) = pairs.read(&mut buffer).transpose() {
            read.push(pair.map_or_else(
                |error| error.what.to_owned(),
                |(key, value)| format!("{key}:{value}"),
            ));
        }
        assert_eq!(read, ["a:'ä😀", "invalid quoted value", "invalid key", "ü:2"]);
    }
}
