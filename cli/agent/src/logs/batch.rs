//! Encodes lines as Loki's `PushRequest`.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_series::varint::{self, Reader};

use super::clock::Clock;

/// The size at which a request counts as full and is sent.
const FULL_BYTES: usize = 1 << 20;
/// The default of `max_line_bytes` on a node. A longer text is split.
pub(super) const MAX_LINE_BYTES: usize = 256 << 10;

// The protobuf keys of the fields of Loki's `PushRequest`, and of the messages in it.
const REQUEST_STREAMS: u8 = len_key(1);
const STREAM_LABELS: u8 = len_key(1);
const STREAM_ENTRIES: u8 = len_key(2);
const ENTRY_TIMESTAMP: u8 = len_key(1);
const ENTRY_LINE: u8 = len_key(2);
const ENTRY_METADATA: u8 = len_key(3);
const TIMESTAMP_SECONDS: u8 = varint_key(1);
const TIMESTAMP_NANOS: u8 = varint_key(2);
const METADATA_NAME: u8 = len_key(1);
const METADATA_VALUE: u8 = len_key(2);

/// Returns the key of a length-delimited field, whose wire type is 2.
const fn len_key(field: u8) -> u8 {
    (field << 3) | 2
}

/// Returns the key of a varint field, whose wire type is 0.
const fn varint_key(field: u8) -> u8 {
    field << 3
}

/// A request that is being filled.
#[derive(Debug, Default)]
pub(super) struct Batch {
    /// The encoded streams that are complete, which are all but the last one.
    closed: Vec<u8>,
    /// The encoded content of the last stream. `labels` is the range of its labels within these bytes.
    stream: Vec<u8>,
    labels: Range<usize>,
    pub lines: u64,
    /// The number of texts that were split.
    pub split: u64,
    /// The number of texts whose own timestamp is implausible, and was replaced by the time at which they were read.
    pub retimed: u64,
}

impl Batch {
    /// Adds a line, in several pieces if it is too long. `text` is UTF-8, and `metadata` was encoded by the function
    /// [`metadata`].
    #[inline]
    pub(super) fn push(
        &mut self,
        labels: &str,
        clock: &mut Clock,
        time_ns: u64,
        mut text: &[u8],
        metadata: &[u8],
    ) {
        self.split += u64::from(text.len() > MAX_LINE_BYTES);
        while !text.is_empty() {
            let mut end = text.len().min(MAX_LINE_BYTES);
            while end > 1 && text.get(end).is_some_and(|byte| byte & 0xc0 == 0x80) {
                end -= 1;
            }
            let mut given_ns = clock.distinct(time_ns);
            // A node doesn't recognize a repeated request if all of its lines have the same timestamp and that
            // timestamp is a whole millisecond. To rule that out, the first line of a request never gets a whole
            // millisecond.
            while self.lines == 0 && given_ns.is_multiple_of(1_000_000) {
                given_ns = clock.distinct(time_ns);
            }
            self.entry(labels.as_bytes(), given_ns, &text[..end], metadata);
            text = &text[end..];
        }
    }

    #[inline]
    fn entry(&mut self, labels: &[u8], time_ns: u64, text: &[u8], metadata: &[u8]) {
        let seconds = time_ns / 1_000_000_000;
        let nanos = time_ns % 1_000_000_000;
        let time_bytes = 2 + varint_bytes(seconds) + varint_bytes(nanos);
        let entry_bytes = 2 + time_bytes + 1 + varint_bytes(text.len() as u64) + text.len() + metadata.len();
        let out = self.next_entry(labels);
        out.push(STREAM_ENTRIES);
        varint::put_u64(out, entry_bytes as u64);
        out.extend_from_slice(&[ENTRY_TIMESTAMP, time_bytes as u8, TIMESTAMP_SECONDS]);
        varint::put_u64(out, seconds);
        out.push(TIMESTAMP_NANOS);
        varint::put_u64(out, nanos);
        field(out, ENTRY_LINE, text);
        out.extend_from_slice(metadata);
    }

    /// Counts an entry, and returns the encoded stream to which the caller must append it. Starts a new stream if
    /// `labels` differ from those of the last stream.
    #[inline]
    fn next_entry(&mut self, labels: &[u8]) -> &mut Vec<u8> {
        if self.stream.get(self.labels.clone()) != Some(labels) {
            self.close_stream();
            field(&mut self.stream, STREAM_LABELS, labels);
            self.labels = self.stream.len() - labels.len()..self.stream.len();
        }
        self.lines += 1;
        &mut self.stream
    }

    fn close_stream(&mut self) {
        if !self.stream.is_empty() {
            field(&mut self.closed, REQUEST_STREAMS, &self.stream);
            self.stream.clear();
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.closed.len() + self.stream.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.size_bytes() >= FULL_BYTES
    }

    pub(super) fn encoded(&mut self) -> &[u8] {
        self.close_stream();
        &self.closed
    }

    /// Returns the body of the request, compressed with Snappy.
    pub(super) fn compressed(&mut self) -> Vec<u8> {
        let packed = snap::raw::Encoder::new().compress_vec(self.encoded());
        packed.expect("snappy takes 4 GiB, and a batch has a few MiB")
    }

    pub(super) fn clear(&mut self) {
        self.closed.clear();
        self.stream.clear();
        self.lines = 0;
        self.split = 0;
        self.retimed = 0;
    }

    /// Splits the lines of a body from [`Batch::compressed`] into two batches. The second is empty if there is only one
    /// line.
    pub(super) fn halves(body: &[u8]) -> [Batch; 2] {
        let request = snap::raw::Decoder::new().decompress_vec(body).unwrap_or_default();
        let entries = || {
            fields(&request).flat_map(|stream| {
                let labels = fields(stream).next().unwrap_or_default();
                fields(stream).skip(1).map(move |entry| (labels, entry))
            })
        };
        let mut halves = <[Batch; 2]>::default();
        let middle = entries().count().div_ceil(2);
        for (number, (labels, entry)) in entries().enumerate() {
            let half = &mut halves[usize::from(number >= middle)];
            field(half.next_entry(labels), STREAM_ENTRIES, entry);
        }
        halves
    }
}

/// Appends a field of structured metadata.
pub(super) fn metadata(out: &mut Vec<u8>, name: &str, value: &[u8]) {
    let bytes = |part: usize| 1 + varint_bytes(part as u64) + part;
    out.push(ENTRY_METADATA);
    varint::put_u64(out, (bytes(name.len()) + bytes(value.len())) as u64);
    field(out, METADATA_NAME, name.as_bytes());
    field(out, METADATA_VALUE, value);
}

/// Formats labels as the string that Loki's push API expects. Labels with an empty value are left out.
pub(super) fn label_string(labels: &BTreeMap<String, String>) -> String {
    let pair = |(name, value): (&String, &String)| {
        (!value.is_empty()).then(|| format!("{name}={}", quorate_series::quote::quote(value.as_bytes())))
    };
    format!(
        "{{{}}}",
        Vec::from_iter(labels.iter().filter_map(pair)).join(", ")
    )
}

#[inline]
fn field(out: &mut Vec<u8>, key: u8, content: &[u8]) {
    out.push(key);
    varint::put_bytes(out, content);
}

/// Returns the content of each field of a protobuf message. All of its fields must be length-delimited.
fn fields(message: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut reader = Reader::new(message);
    std::iter::from_fn(move || reader.u8().and_then(|_| reader.bytes()))
}

#[inline]
fn varint_bytes(value: u64) -> usize {
    (value | 1).ilog2() as usize / 7 + 1
}
