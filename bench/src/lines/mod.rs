//! Loads of log lines, and their requests in Loki's push protocol.

pub(crate) mod files;
pub(crate) mod generated;

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Result, anyhow};

use crate::batches::Batch;
use crate::wire::{message, put_varint};

/// The number of lines in a request.
pub(crate) const REQUEST_LINES: u64 = 1_000;
/// The compression level, which is the default of the program `zstd`.
const ZSTD_LEVEL: i32 = 3;
pub(crate) const SECOND_NS: u64 = 1_000_000_000;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Line {
    /// The index of the line's stream in [`Source::streams`].
    pub(crate) stream: usize,
    pub(crate) time_ns: u64,
    pub(crate) text: String,
    pub(crate) metadata: Vec<(&'static str, String)>,
}

/// Numbered lines of some streams.
pub(crate) trait Source: Sync {
    /// The labels of each stream, as a selector.
    fn streams(&self) -> &[String];

    fn count(&self) -> u64;

    /// Returns the line with this number, which must be below [`Source::count`].
    fn line(&self, number: u64) -> Line;

    /// Returns the request with this number, or `None` if the number is beyond the last request. The request has only
    /// the lines of the streams for which `is_sent` is true.
    fn request(&self, number: usize, is_sent: &dyn Fn(&str) -> bool) -> Option<Batch<'static>> {
        let first = number as u64 * REQUEST_LINES;
        let lines = (first..self.count().min(first + REQUEST_LINES)).map(|number| self.line(number));
        let lines = lines.filter(|line| is_sent(&self.streams()[line.stream]));
        (first < self.count()).then(|| push_request(self.streams(), lines))
    }
}

/// Encodes the lines as Loki's `PushRequest`, compressed with snappy. The size of the batch is that of the lines'
/// texts.
pub(crate) fn push_request(streams: &[String], lines: impl Iterator<Item = Line>) -> Batch<'static> {
    let mut by_stream = BTreeMap::<usize, Vec<u8>>::new();
    let mut size_bytes = 0;
    for line in lines {
        let mut time = vec![0x08];
        put_varint(&mut time, line.time_ns / SECOND_NS);
        time.push(0x10);
        put_varint(&mut time, line.time_ns % SECOND_NS);
        let field = |(name, value): &(&str, String)| {
            message(
                3,
                &[&message(1, &[name.as_bytes()]), &message(2, &[value.as_bytes()])],
            )
        };
        let metadata = Vec::from_iter(line.metadata.iter().flat_map(field));
        let entry = message(
            2,
            &[
                &message(1, &[&time]),
                &message(2, &[line.text.as_bytes()]),
                &metadata,
            ],
        );
        by_stream.entry(line.stream).or_default().extend(entry);
        size_bytes += line.text.len();
    }
    let stream = |(stream, entries): (usize, Vec<u8>)| {
        message(1, &[&message(1, &[streams[stream].as_bytes()]), &entries])
    };
    let plain = Vec::from_iter(by_stream.into_iter().map(stream)).concat();
    let body = snap::raw::Encoder::new().compress_vec(&plain);
    Batch {
        body: body
            .expect("a request is far below snappy's limit of 4 GiB")
            .into(),
        size_bytes,
    }
}

/// Returns the mean size of these lines' texts in bytes, both uncompressed and compressed. For compression, the texts
/// of each stream go into one zstd file, without times or labels.
pub(crate) fn plain_and_zstd_bytes(source: &dyn Source, numbers: Range<u64>) -> Result<(f64, f64)> {
    let count = (numbers.end - numbers.start) as f64;
    let mut files = vec![String::new(); source.streams().len()];
    for line in numbers.map(|number| source.line(number)) {
        files[line.stream].extend([&line.text, "\n"]);
    }
    let mut plain = 0;
    let mut packed = 0;
    for file in files.iter().filter(|file| !file.is_empty()) {
        let mut frame = vec![0; zstd_safe::compress_bound(file.len())];
        let length = zstd_safe::compress(&mut frame[..], file.as_bytes(), ZSTD_LEVEL);
        packed += length.map_err(|code| anyhow!("zstd has failed: {}", zstd_safe::get_error_name(code)))?;
        plain += file.len();
    }
    Ok((plain as f64 / count - 1.0, packed as f64 / count))
}
