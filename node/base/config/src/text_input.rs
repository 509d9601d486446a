//! Reads text in the encodings that editors save it in: UTF-8 with or without a byte-order mark, or UTF-16, which is
//! common on Windows.
//!
//! Everything that reads text from users goes through here, so that the same file means the same everywhere.

use std::io::{self, Read};

/// Bytes read at a time.
const BUFFER_BYTES: usize = 64 << 10;

/// The encoding of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Utf8,
    Utf16 { big_endian: bool },
}

/// A reader that converts `input` from any supported encoding to UTF-8, without a byte-order mark. Input that seems to
/// be UTF-8 is passed on unchanged, so the caller still has to validate it.
#[derive(Debug)]
pub struct TextInput<R> {
    input: R,
    /// The encoding, or `None` until the first bytes have been read.
    form: Option<Form>,
    raw: Vec<u8>,
    /// Decoded bytes. Those before `given` were already returned.
    ready: Vec<u8>,
    given: usize,
    ended: bool,
}

impl<R: Read> TextInput<R> {
    /// Creates a reader of `input`, in any of the supported encodings.
    pub fn new(input: R) -> Self {
        TextInput {
            input,
            form: None,
            raw: Vec::new(),
            ready: Vec::new(),
            given: 0,
            ended: false,
        }
    }

    /// Reads more input, and decodes all complete characters into `ready`.
    fn fill(&mut self) -> io::Result<()> {
        let before = self.raw.len();
        self.raw.resize(before + BUFFER_BYTES, 0);
        let read = self.input.read(&mut self.raw[before..]);
        self.raw.truncate(before + *read.as_ref().unwrap_or(&0));
        self.ended = read? == 0;
        let form = match self.form {
            Some(form) => form,
            // Wait for more input, because a byte-order mark has up to three bytes.
            None if self.raw.len() < 3 && !self.ended => return Ok(()),
            None => {
                let (form, mark_bytes) = recognise(&self.raw)?;
                self.raw.drain(..mark_bytes);
                *self.form.insert(form)
            }
        };
        self.ready.clear();
        self.given = 0;
        match form {
            Form::Utf8 => std::mem::swap(&mut self.ready, &mut self.raw),
            Form::Utf16 { big_endian } => self.decode(big_endian)?,
        }
        Ok(())
    }

    fn decode(&mut self, big_endian: bool) -> io::Result<()> {
        let unit = |pair: &[u8; 2]| {
            if big_endian {
                u16::from_be_bytes(*pair)
            } else {
                u16::from_le_bytes(*pair)
            }
        };
        let (mut pairs, rest) = self.raw.as_chunks::<2>();
        // Hold back a high surrogate at the end, because the second half of its character may not have arrived yet.
        if let Some((last, before)) = pairs.split_last()
            && !self.ended
            && (0xd800..0xdc00).contains(&unit(last))
        {
            pairs = before;
        }
        let mut text = String::with_capacity(pairs.len() * 2);
        for character in char::decode_utf16(pairs.iter().map(unit)) {
            text.push(character.map_err(|_| broken("the text is in UTF-16 and damaged: half a character"))?);
        }
        if self.ended && !rest.is_empty() {
            return Err(broken("the text is in UTF-16 and cut off within a character"));
        }
        self.raw.drain(..pairs.len() * 2);
        self.ready = text.into_bytes();
        Ok(())
    }
}

impl<R: Read> Read for TextInput<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.given == self.ready.len() {
            if self.ended {
                return Ok(0);
            }
            self.fill()?;
        }
        let mut left = &self.ready[self.given..];
        let read = left.read(out)?;
        self.given += read;
        Ok(read)
    }
}

/// Detects the encoding from the first bytes, and returns it with the length of the byte-order mark.
fn recognise(first: &[u8]) -> io::Result<(Form, usize)> {
    let utf16 = |big_endian| Form::Utf16 { big_endian };
    Ok(match first {
        [0xef, 0xbb, 0xbf, ..] => (Form::Utf8, 3),
        [0xff, 0xfe, ..] => (utf16(false), 2),
        [0xfe, 0xff, ..] => (utf16(true), 2),
        [0x1f, 0x8b, ..] => {
            return Err(broken(
                "the input is compressed; unpack it first, with zcat for example",
            ));
        }
        [0x28, 0xb5, 0x2f, ..] => {
            return Err(broken(
                "the input is compressed; unpack it first, with zstdcat for example",
            ));
        }
        // No text that we read begins with a zero character. So a zero in the first two bytes means an ASCII character
        // in UTF-16 without a byte-order mark.
        [0, 1..=255, ..] => (utf16(true), 0),
        [1..=255, 0, ..] => (utf16(false), 0),
        _ => (Form::Utf8, 0),
    })
}

/// Reads a whole text. Fails if it has more than `max_bytes` bytes as UTF-8.
pub fn read_text(input: impl Read, max_bytes: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    TextInput::new(input)
        .take(max_bytes.saturating_add(1))
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(broken(&format!("it has more than {max_bytes} bytes")));
    }
    let text = String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let before = &error.as_bytes()[..at];
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        let start = before
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |at| at + 1);
        not_utf8(line as u64, &error.as_bytes()[start..])
    })?;
    // Classic Mac OS ends lines with a carriage return alone. Such line ends are converted to line feeds.
    Ok(if text.contains('\r') && !text.contains('\n') {
        text.replace('\r', "\n")
    } else {
        text
    })
}

/// Returns the bytes of a line as text, or fails if they aren't UTF-8. `line` is its number, from 1.
pub fn line_text(line: u64, bytes: &[u8]) -> io::Result<&str> {
    std::str::from_utf8(bytes).map_err(|_| not_utf8(line, bytes))
}

/// Returns the error for a line that isn't UTF-8. `bytes` begins with that line, and may include later text.
fn not_utf8(line: u64, bytes: &[u8]) -> io::Error {
    let valid = match std::str::from_utf8(bytes) {
        Ok(all) => all,
        Err(error) => std::str::from_utf8(&bytes[..error.valid_up_to()]).unwrap_or_default(),
    };
    let byte = bytes.get(valid.len()).copied().unwrap_or_default();
    broken(&format!(
        "line {line}, column {}: the byte {byte:#04x} is not UTF-8; save the text as UTF-8",
        valid.chars().count() + 1
    ))
}

fn broken(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that returns only a few bytes at a time, as pipes may.
    struct Slowly<'a>(&'a [u8], usize);

    impl Read for Slowly<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let now = self.1.min(out.len());
            self.0.read(&mut out[..now])
        }
    }

    fn utf16(text: &str, big_endian: bool) -> Vec<u8> {
        let bytes = |unit: u16| {
            if big_endian {
                unit.to_be_bytes()
            } else {
                unit.to_le_bytes()
            }
        };
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn the_same_text_in_every_form_is_the_same() {
        let text = "room{city=\"Zürich 🏔\"} 21.5\r\n# last";
        let mark = |text: &str| format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            mark(text).into_bytes(),
            utf16(&mark(text), false),
            utf16(&mark(text), true),
            utf16(text, false),
            utf16(text, true),
        ] {
            for step in [1, 2, 3, 7, 1_000] {
                let read = read_text(Slowly(&bytes, step), 1_000).unwrap();
                assert_eq!(read, text, "{bytes:?} {step}");
            }
        }
        assert_eq!(read_text(&b"a 1\rb 2\r"[..], 100).unwrap(), "a 1\nb 2\n");
        for short in ["", "a", "ab"] {
            assert_eq!(read_text(short.as_bytes(), 2).unwrap(), short);
        }
    }

    #[test]
    fn what_is_no_text_says_why() {
        let long = utf16("\u{feff}a 1\nb 2", false);
        for (bytes, what) in [
            (
                &b"a 1\nb{c=\"Z\xfcrich\"} 1\n"[..],
                "line 2, column 7: the byte 0xfc is not UTF-8",
            ),
            (&b"a 1\nb \xe2\x82"[..], "line 2, column 3: the byte 0xe2"),
            (&[0x1f, 0x8b, 8, 0][..], "zcat"),
            (&[0x28, 0xb5, 0x2f, 0xfd][..], "zstdcat"),
            (&long[..long.len() - 1], "cut off within a character"),
            (&[0xff, 0xfe, 0, 0xd8][..], "half a character"),
            (&[b'a'; 101][..], "more than 100 bytes"),
        ] {
            let error = read_text(bytes, 100).unwrap_err().to_string();
            assert!(error.contains(what), "{error}");
        }
    }
}
