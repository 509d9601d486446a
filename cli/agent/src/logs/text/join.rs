//! Joins the records of a chunk into lines. A record is one line of the file. Several records make one emitted line if
//! they form a stack trace or another multi-line text, or if a container runtime has split a long line.

use std::ops::Range;

use quorate_ingest::lines::guessed::{Guess, Verdict};

use super::container::{self, Record, STREAMS};
use super::encoding;
use super::past::{LineTime, Past};
use super::stack_trace::Trace;
use super::time::{NoTime, Times};
use crate::logs::batch::MAX_LINE_BYTES;
use crate::logs::config::{Encoding, Format, Multiline, Reading, TimeFormat};

/// The maximum number of bytes that a container may write to one stream (stdout or stderr) while a line of the other
/// stream is held back for a continuation.
const MAX_INTERLEAVED_BYTES: usize = 64 << 10;

/// How much of the end of a chunk is emitted instead of being held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::logs) enum Flush {
    /// The last line is held back in case a continuation follows.
    Nothing,
    /// A line is held back only if it is incomplete: it lacks its line ending, or a container runtime has split it and
    /// its last part is missing.
    Ended,
    /// Like `Ended`, but a line that fills the whole chunk is emitted too, except for an incomplete character at its
    /// end. A line that a container runtime has split is also emitted, even if its last part is missing.
    Overlong,
    /// Nothing is held back.
    All,
}

/// A warning that is logged once per file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(in crate::logs) enum Notice {
    #[error(
        "a line is not UTF-8, and is read as Windows-1252 unless it has valid characters too; set `encoding`"
    )]
    NotUtf8,
    #[error("a line has invalid UTF-8, which is replaced by U+FFFD; check `encoding`")]
    InvalidUtf8,
    #[error("a line is longer than 256 KiB, and is sent in pieces")]
    Overlong,
    #[error(
        "the last line has no end, and is sent as it is; if its writer is slow, raise `line_end_timeout`; if `copytruncate` has cut it, rotate by renaming"
    )]
    Unended,
    #[error("a line is not in the format of the container runtime, and is sent as it is; check `format`")]
    WrongFormat,
    #[error(
        "the order of day, month and year is unclear, so lines get the time of reading; set `time_format`"
    )]
    AmbiguousTime,
    #[error(
        "a line's time is implausible, so it gets the time of reading and the metadata `stated_time`; check its writer's clock, and `time_zone` if the time has no zone"
    )]
    ImplausibleTime,
    #[error("the rest of a container's long line is missing, so its start is sent as a line")]
    Partial,
    #[error("a line's time names another zone, so it gets the time of reading; set `time_zone`")]
    OtherZone,
    #[error("a line has no time in `time_format`, so it gets the time of reading")]
    NoTime,
}

/// Bytes of a file, starting at the beginning of a line.
pub(in crate::logs) struct Chunk<'a> {
    pub bytes: &'a [u8],
    pub encoding: Encoding,
    pub flush: Flush,
    pub now_ns: u64,
}

/// A line as it is emitted, joined from one or more records.
struct Line {
    stream: usize,
    /// The range of the line's records in the chunk.
    records: Range<usize>,
    /// The range of the line's text in the `text` of its stream.
    text: Range<usize>,
    first_line_bytes: usize,
    count: usize,
    trace: Trace,
    /// The times that the container runtime wrote for the first and the last record, or 0.
    times_ns: (u64, u64),
}

#[derive(Default)]
struct Stream {
    text: Vec<u8>,
    /// The latest line, which the next line may continue.
    open: Option<Line>,
    /// A line that a container runtime has split, and whose last part has not been read yet.
    partial: Option<Line>,
}

/// The buffers that all files share, so that a line costs no allocation.
#[derive(Default)]
pub(in crate::logs) struct Parser {
    streams: [Stream; STREAMS.len()],
    lines: Vec<Line>,
    converted: String,
    /// Whether the texts of the last chunk are converted to UTF-8 after they are joined, instead of before.
    converts_late: bool,
    unescaped: Vec<u8>,
    /// The warnings that the last chunk has caused.
    pub notices: Vec<Notice>,
}

impl Parser {
    /// Passes the stream, time and text of each complete line to `emit`. Returns how many bytes of the chunk were
    /// consumed.
    pub(in crate::logs) fn parse(
        &mut self,
        chunk: &Chunk<'_>,
        reading: &Reading,
        past: &mut Past,
        mut emit: impl FnMut(usize, LineTime, &[u8]),
    ) -> usize {
        self.notices.clear();
        self.lines.clear();
        let mut times = Times::new(&reading.time_zone, chunk.now_ns);
        let read = self.read_records(chunk, reading, &mut times);
        let consumed = self.finish(read, chunk.flush);
        for line in self.lines.iter().filter(|line| line.records.end <= consumed) {
            let mut text = &self.streams[line.stream].text[line.text.clone()];
            let first_line = &text[..line.first_line_bytes];
            let time = match line.times_ns.0 {
                0 => match find_time(first_line, reading, &mut times) {
                    Ok(guess) => past.judge(guess, chunk.now_ns),
                    Err(_) if matches!(reading.time_format, TimeFormat::Off) => LineTime::Missing,
                    Err(why) => {
                        if let Some(notice) = notice_of(why, &reading.time_format, past) {
                            note(&mut self.notices, notice);
                        }
                        past.substitute(why, first_line, chunk.now_ns)
                    }
                },
                of_runtime_ns => time_of_runtime(of_runtime_ns, chunk.now_ns),
            };
            if matches!(time, LineTime::Implausible(_)) {
                note(&mut self.notices, Notice::ImplausibleTime);
            }
            if self.converts_late {
                text = converted(
                    text,
                    chunk.encoding,
                    reading,
                    &mut self.converted,
                    &mut self.notices,
                );
            }
            if text.len() > MAX_LINE_BYTES {
                note(&mut self.notices, Notice::Overlong);
            }
            emit(line.stream, time, text);
            past.advance(time);
        }
        consumed
    }

    /// Splits the chunk into records and adds them to their streams. Returns the offset at which the last record ends.
    fn read_records(&mut self, chunk: &Chunk<'_>, reading: &Reading, times: &mut Times<'_>) -> usize {
        let bytes = chunk.bytes;
        let encoding = chunk.encoding;
        let format = match reading.format {
            Format::Auto => container::detect(bytes),
            format => format,
        };
        let valid_bytes = match encoding {
            Encoding::Utf8 => std::str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len),
            _ => 0,
        };
        // CRI splits a long line after a fixed number of bytes, even in the middle of a character. So invalid UTF-8 is
        // converted only after the parts are joined.
        self.converts_late = format == Format::Cri && encoding == Encoding::Utf8 && valid_bytes < bytes.len();
        self.streams.iter_mut().for_each(|stream| stream.text.clear());
        // A CR doesn't end a CRI record, because CRI doesn't escape a CR that a container has written.
        let ends_at_cr = format != Format::Cri || !bytes.contains(&b'\n');
        let mut at = 0;
        while at < bytes.len() {
            let rest = &bytes[at..];
            let end = encoding::line_end(rest, encoding, ends_at_cr);
            let (length, with_end) = match (end, chunk.flush) {
                (Some(end), _) => end,
                (None, Flush::All) => (rest.len(), rest.len()),
                (None, Flush::Overlong) if at == 0 => {
                    let length = encoding::whole_characters(rest, encoding);
                    (length, length)
                }
                (None, _) => break,
            };
            let mut line = &rest[..length];
            if at + length > valid_bytes && !self.converts_late {
                line = converted(line, encoding, reading, &mut self.converted, &mut self.notices);
            }
            let mut line = encoding::without_padding(line);
            if end.is_none() && chunk.flush == Flush::All {
                match line.strip_suffix(b"\r") {
                    Some(ended) => line = ended,
                    None if line.is_empty() => {}
                    None => note(&mut self.notices, Notice::Unended),
                }
            }
            let record = match format {
                Format::Docker => container::docker(line, &mut self.unescaped),
                Format::Cri => container::cri(line),
                Format::Auto | Format::Plain => None,
            };
            if record.is_none() && format != Format::Plain && !line.is_empty() {
                note(&mut self.notices, Notice::WrongFormat);
            }
            let of_runtime = record.as_ref().and_then(|record| times.written(record.time).ok());
            let time_ns = of_runtime.map_or(0, |time| time.time_ns);
            let record = record.unwrap_or(Record {
                text: line,
                stream: 0,
                time: b"",
                is_partial: false,
            });
            let stream = record.stream;
            self.streams[stream].add(&record, at..at + with_end, time_ns, reading, &mut self.lines);
            at += with_end;
            if format != Format::Plain {
                self.close_overtaken(stream, at, time_ns, reading);
            }
        }
        at
    }

    /// Closes the open lines of the other streams if the stream `busy` has advanced too far beyond them, in bytes or in
    /// time. This keeps a quiet stream from holding back a busy stream.
    fn close_overtaken(&mut self, busy: usize, at: usize, time_ns: u64, reading: &Reading) {
        let timeout_ns = reading.multiline_timeout.as_nanos() as u64;
        let is_overtaken = |line: &mut Line| {
            line.stream != busy
                && (at - line.records.end > MAX_INTERLEAVED_BYTES
                    || time_ns.saturating_sub(line.times_ns.1) > timeout_ns)
        };
        for stream in &mut self.streams {
            self.lines.extend(stream.open.take_if(is_overtaken));
        }
    }

    /// Closes the open lines as `flush` requires, and returns the number of consumed bytes, which is at most `read`.
    /// The consumed bytes end before the first line that is held back, and never in the middle of a line.
    fn finish(&mut self, read: usize, flush: Flush) -> usize {
        let mut consumed = read;
        for stream in &mut self.streams {
            if stream.partial.is_some() && flush == Flush::All {
                note(&mut self.notices, Notice::Partial);
            }
            let parts = [
                (stream.open.take(), Flush::Ended),
                (stream.partial.take(), Flush::Overlong),
            ];
            for (line, needed) in parts {
                match line {
                    Some(line) if flush >= needed => self.lines.push(line),
                    Some(line) => consumed = consumed.min(line.records.start),
                    None => {}
                }
            }
        }
        self.lines.sort_unstable_by_key(|line| line.records.start);
        for line in self.lines.iter().rev() {
            if line.records.start < consumed && consumed < line.records.end {
                consumed = line.records.start;
            }
        }
        consumed
    }
}

impl Stream {
    #[inline]
    fn add(
        &mut self,
        record: &Record<'_>,
        at: Range<usize>,
        time_ns: u64,
        reading: &Reading,
        done: &mut Vec<Line>,
    ) {
        let mut line = self.partial.take().unwrap_or_else(|| {
            self.text.push(b'\n');
            Line {
                stream: record.stream,
                records: at.clone(),
                text: self.text.len()..self.text.len(),
                first_line_bytes: 0,
                count: 1,
                trace: Trace::None,
                times_ns: (time_ns, time_ns),
            }
        });
        self.text.extend_from_slice(record.text);
        line.records.end = at.end;
        line.text.end = self.text.len();
        line.first_line_bytes = line.text.len();
        if record.is_partial {
            self.partial = Some(line);
            return;
        }
        let text = &self.text[line.text.clone()];
        // A blank line is kept only if the lines around it are joined.
        if text.iter().all(u8::is_ascii_whitespace) {
            if let Some(open) = &mut self.open {
                open.records.end = at.end;
            }
            return;
        }
        if let Some(open) = &mut self.open
            && let Some(trace) = continued(open.trace, text, &reading.multiline)
        {
            if open.count < reading.max_lines && line.text.end - open.text.start <= MAX_LINE_BYTES {
                open.records.end = at.end;
                open.text.end = line.text.end;
                open.times_ns.1 = time_ns;
                open.count += 1;
                open.trace = trace;
                return;
            }
            line.trace = trace;
        } else {
            line.trace = Trace::after_first(text);
        }
        match reading.multiline {
            Multiline::Off => done.push(line),
            _ => done.extend(self.open.replace(line)),
        }
    }
}

/// Returns the trace state after `text` if it continues the previous line, or `None` if it doesn't.
#[inline]
fn continued(trace: Trace, text: &[u8], multiline: &Multiline) -> Option<Trace> {
    match multiline {
        Multiline::StackTraces => trace.after(text),
        Multiline::FirstLine(first) => {
            (!first.is_match(&String::from_utf8_lossy(text))).then_some(Trace::None)
        }
        Multiline::Off => None,
    }
}

fn find_time(first_line: &[u8], reading: &Reading, times: &mut Times<'_>) -> Result<Guess, NoTime> {
    match &reading.time_format {
        TimeFormat::Auto => times.find(first_line),
        TimeFormat::Strftime(format) => times.find_by(format, first_line),
        TimeFormat::Off => Err(NoTime::Missing),
    }
}

/// Returns the time to store for a line that has a timestamp from the container runtime. Such a timestamp is kept no
/// matter how old it is.
#[inline]
fn time_of_runtime(time_ns: u64, now_ns: u64) -> LineTime {
    let guess = Guess {
        time_ns,
        has_zone: true,
    };
    match guess.verdict(0, now_ns) {
        Verdict::Implausible => LineTime::Implausible(guess),
        _ => LineTime::At(time_ns),
    }
}

/// Returns the warning, if any, for a line in which no time was found.
#[inline]
fn notice_of(why: NoTime, format: &TimeFormat, past: &Past) -> Option<Notice> {
    match (why, format) {
        (NoTime::Missing, TimeFormat::Strftime(_)) if past.follows_no_time() => Some(Notice::NoTime),
        (NoTime::Missing, _) => None,
        (NoTime::Ambiguous, _) => Some(Notice::AmbiguousTime),
        (NoTime::OtherZone, _) => Some(Notice::OtherZone),
    }
}

/// Converts a text to UTF-8, and adds a notice if it was not valid in `encoding`.
fn converted<'a>(
    text: &[u8],
    encoding: Encoding,
    reading: &Reading,
    buffer: &'a mut String,
    notices: &mut Vec<Notice>,
) -> &'a [u8] {
    let is_detected = reading.encoding.is_none();
    match (
        encoding::convert(text, encoding, is_detected, buffer),
        is_detected,
    ) {
        (true, true) => note(notices, Notice::NotUtf8),
        (true, false) => note(notices, Notice::InvalidUtf8),
        (false, _) => {}
    }
    buffer.as_bytes()
}

fn note(notices: &mut Vec<Notice>, notice: Notice) {
    if !notices.contains(&notice) {
        notices.push(notice);
    }
}
