//! Recognizes the encoding of a file, finds the ends of its lines, and converts them to UTF-8.

use crate::logs::config::Encoding;

/// The characters of the bytes 0x80 to 0x9f in Windows-1252. Higher bytes have the same values as in Unicode.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}',
    '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];
const COMPRESSIONS: [(&[u8], &str); 6] = [
    (b"\x1f\x8b", "gzip"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"\xfd7zXZ\0", "xz"),
    (b"\x04\x22\x4d\x18", "lz4"),
    (b"PK\x03\x04", "zip"),
    (b"BZh91AY&SY", "bzip2"),
];
/// A file counts as binary if its start has this many control characters or runs of NULs.
const BINARY_CONTROLS: usize = 6;

/// Why the content of a file can't be read as lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotText {
    #[error("it is compressed with {0}; decompress it, or leave it out with `exclude`")]
    Compressed(&'static str),
    #[error("it is in UTF-32; convert it to UTF-8")]
    Utf32,
    #[error("it is binary; leave it out with `exclude`, or set `encoding` if it is text")]
    Binary,
}

/// Detects the encoding of a file that begins with `head`. A byte order mark overrides `setting`, the configured
/// encoding. Fails if the file is compressed or in UTF-32, or if it seems to be binary and no encoding is configured.
pub(in crate::logs) fn detect(head: &[u8], setting: Option<Encoding>) -> Result<Encoding, NotText> {
    if let Some((_, name)) = COMPRESSIONS.iter().find(|(magic, _)| head.starts_with(magic)) {
        return Err(NotText::Compressed(name));
    }
    Ok(match (head, setting) {
        ([0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] | [0xfe, 0xff, 0, 0, ..], _) => {
            return Err(NotText::Utf32);
        }
        ([0xff, 0xfe, ..], _) => Encoding::Utf16Le,
        ([0xfe, 0xff, ..], _) => Encoding::Utf16Be,
        ([0xef, 0xbb, 0xbf, ..], _) => Encoding::Utf8,
        (_, Some(encoding)) => encoding,
        // A truncated file has lost its byte order mark. UTF-16 can still be recognized, because lines begin with ASCII
        // characters.
        ([9..=126, 0, 9..=126, 0, ..], _) => Encoding::Utf16Le,
        ([0, 9..=126, 0, 9..=126, ..], _) => Encoding::Utf16Be,
        _ => {
            // The byte 15 doesn't count as a control character, because `tput sgr0` uses it to reset the colour.
            let is_control = |pair: &&[u8]| matches!(pair, [_, 2..=6 | 14 | 16..=26] | [1..=255, 0]);
            if head.windows(2).filter(is_control).count() >= BINARY_CONTROLS {
                return Err(NotText::Binary);
            }
            Encoding::Utf8
        }
    })
}

fn units(bytes: &[u8], encoding: Encoding) -> impl Iterator<Item = u16> {
    bytes.as_chunks().0.iter().map(move |pair| match encoding {
        Encoding::Utf16Be => u16::from_be_bytes(*pair),
        _ => u16::from_le_bytes(*pair),
    })
}

fn is_wide(encoding: Encoding) -> bool {
    matches!(encoding, Encoding::Utf16Le | Encoding::Utf16Be)
}

/// Returns the length of the first line, both without and with its line ending, or `None` if the line isn't complete
/// yet. The ending is LF or, if `ends_at_cr` is set, also CRLF or CR. In UTF-16, all three always count.
#[inline]
pub(super) fn line_end(bytes: &[u8], encoding: Encoding, ends_at_cr: bool) -> Option<(usize, usize)> {
    if is_wide(encoding) {
        let at = 2 * units(bytes, encoding).position(|unit| unit == 10 || unit == 13)?;
        let mut end = units(&bytes[at..], encoding);
        let is_pair = end.next()? == 13 && end.next()? == 10;
        return Some((at, at + if is_pair { 4 } else { 2 }));
    }
    let at = memchr::memchr2(b'\n', if ends_at_cr { b'\r' } else { b'\n' }, bytes)?;
    // A line that ends in CR isn't complete until the next byte is available, because that byte may be LF.
    let is_pair = bytes[at] == b'\r' && *bytes.get(at + 1)? == b'\n';
    Some((at, at + 1 + usize::from(is_pair)))
}

/// Returns the length of `bytes` without the last character if that may be incomplete.
pub(super) fn whole_characters(bytes: &[u8], encoding: Encoding) -> usize {
    if is_wide(encoding) {
        let end = bytes.len() & !1;
        let last = units(&bytes[end.saturating_sub(2)..end], encoding).next();
        return end
            - if matches!(last, Some(0xd800..=0xdbff)) {
                2
            } else {
                0
            };
    }
    let first_byte = bytes.iter().rev().take(4).position(|byte| *byte >= 0xc0);
    first_byte.map_or(bytes.len(), |back| bytes.len() - back - 1)
}

/// Converts a line to UTF-8 in `out`. Returns true if `encoding` is UTF-8 but the line is not valid UTF-8. Such a line
/// is read as Windows-1252 if the encoding was detected rather than configured, and the line has no valid multi-byte
/// character.
pub(super) fn convert(line: &[u8], encoding: Encoding, is_detected: bool, out: &mut String) -> bool {
    out.clear();
    if is_wide(encoding) {
        let characters = char::decode_utf16(units(line, encoding));
        out.extend(characters.map(|character| character.unwrap_or(char::REPLACEMENT_CHARACTER)));
        return false;
    }
    let has_utf8 = || line.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    let is_wrong = encoding == Encoding::Utf8 && std::str::from_utf8(line).is_err();
    if encoding == Encoding::Windows1252 || is_wrong && is_detected && !has_utf8() {
        out.extend(line.iter().map(|&byte| match byte {
            0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
            _ => char::from(byte),
        }));
    } else {
        out.push_str(&String::from_utf8_lossy(line));
    }
    is_wrong
}

/// Strips byte order marks and NULs from the start of a line.
#[inline]
pub(super) fn without_padding(mut line: &[u8]) -> &[u8] {
    while let [0, rest @ ..] | [0xef, 0xbb, 0xbf, rest @ ..] = line {
        line = rest;
    }
    line
}
