//! The formats in which container runtimes write the output of a container.

use quorate_line::quoted;

use crate::logs::config::Format;

/// The values of the label `stream`, indexed by the `stream` field of a [`Record`].
pub(in crate::logs) const STREAMS: [&str; 3] = ["", "stdout", "stderr"];

/// One line of a file.
pub(super) struct Record<'a> {
    pub text: &'a [u8],
    pub stream: usize,
    /// The time that the runtime has written.
    pub time: &'a [u8],
    /// Whether the next record of the stream has the rest of the text.
    pub is_partial: bool,
}

/// Detects the format of a file from the lines in `bytes`. The first line may be broken, so the second is tried too.
pub(super) fn detect(bytes: &[u8]) -> Format {
    let mut start = 0;
    for end in memchr::memchr_iter(b'\n', bytes).chain([bytes.len()]).take(2) {
        if docker(&bytes[start..end], &mut Vec::new()).is_some() {
            return Format::Docker;
        }
        if cri(&bytes[start..end]).is_some() {
            return Format::Cri;
        }
        start = end + 1;
    }
    Format::Plain
}

/// Parses a CRI record, `TIME STREAM TAGS TEXT`. The first tag is `P` for a partial text and `F` for a full one.
#[inline]
pub(super) fn cri(line: &[u8]) -> Option<Record<'_>> {
    let mut parts = line.splitn(4, |byte| *byte == b' ');
    let time = parts.next().filter(|time| time.get(10) == Some(&b'T'))?;
    let stream = stream(parts.next()?)?;
    let is_partial = match parts.next()? {
        [tag @ (b'P' | b'F')] | [tag @ (b'P' | b'F'), b':', ..] => *tag == b'P',
        _ => return None,
    };
    let text = parts.next().unwrap_or_default();
    Some(Record {
        text: without_cr(text),
        stream,
        time,
        is_partial,
    })
}

/// Parses a Docker record, `{"log":"TEXT\n","stream":"STREAM","time":"TIME"}`, which may have `attrs` before the time.
/// A partial text lacks its `\n`.
#[inline]
pub(super) fn docker<'a>(line: &'a [u8], buffer: &'a mut Vec<u8>) -> Option<Record<'a>> {
    let (text, rest) = quoted::split(line.strip_prefix(b"{\"log\":\"")?, b'"')?;
    let (name, rest) = quoted::split(rest.strip_prefix(b",\"stream\":\"")?, b'"')?;
    let rest = rest.trim_ascii_end().strip_suffix(b"\"}")?;
    let (key, time) = rest.split_at(memchr::memrchr(b'"', rest)? + 1);
    let text = quoted::unescaped(text, buffer);
    let whole = text.strip_suffix(b"\n").map(without_cr);
    key.ends_with(b"\"time\":\"").then_some(Record {
        text: whole.unwrap_or(text),
        stream: stream(name)?,
        time,
        is_partial: whole.is_none(),
    })
}

fn stream(name: &[u8]) -> Option<usize> {
    (1..STREAMS.len()).find(|number| STREAMS[*number].as_bytes() == name)
}

/// Strips a trailing CR, because a container with a terminal writes CRLF.
fn without_cr(text: &[u8]) -> &[u8] {
    text.strip_suffix(b"\r").unwrap_or(text)
}
