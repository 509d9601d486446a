//! OpenMetrics text with timestamps, as `promtool tsdb create-blocks-from openmetrics` reads it.

use std::io::{BufRead, BufReader, Read};

use anyhow::{Context as _, ensure};
use quorate_client::{Exemplar, Label};
use quorate_config::text_input::{TextInput, line_text};
use quorate_ingest::{OpenMetricsLine, TextExemplar, TextSample, parse_openmetrics_line};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::families::Families;

/// The maximum length of a line, in bytes.
const MAX_LINE_BYTES: u64 = 1 << 20;

const OLD_MAC: &str =
    "the lines end in a carriage return alone, as on an old Mac; convert them first: tr '\\r' '\\n'";

/// Names and values.
pub(super) type Labels = Vec<(String, String)>;

/// One sample.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Line {
    pub(super) labels: Labels,
    pub(super) timestamp_ms: i64,
    pub(super) bits: u64,
    pub(super) exemplar: Option<Exemplar>,
}

/// A position in a text, with a checksum of everything before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    /// The number of lines before the position, including lines without a sample.
    pub(super) lines: u64,
    /// The XXH3 hash of the text before the position.
    pub(super) checksum: u64,
}

/// Reads samples line by line.
pub(super) struct Reader<R> {
    input: BufReader<TextInput<R>>,
    line: Vec<u8>,
    lines: u64,
    read: Xxh3,
    /// Whether a `# EOF` has been read, and no sample or metadata has followed it.
    complete: bool,
    /// Whether the last line that was read has a carriage return before its end, which suggests the line endings of an
    /// old Mac.
    old_mac: bool,
    /// The metadata read so far.
    pub(super) families: Families,
}

impl<R: Read> Reader<R> {
    pub(super) fn new(input: R) -> Reader<R> {
        Reader {
            input: BufReader::with_capacity(1 << 20, TextInput::new(input)),
            line: Vec::new(),
            lines: 0,
            read: Xxh3::new(),
            complete: false,
            old_mac: false,
            families: Families::default(),
        }
    }

    /// The current position.
    pub(super) fn position(&self) -> Position {
        Position {
            lines: self.lines,
            checksum: self.read.digest(),
        }
    }

    /// Skips to the position of an earlier run. Returns `false` if the text before it has changed.
    pub(super) fn skip_to(&mut self, position: Position) -> anyhow::Result<bool> {
        while self.lines < position.lines && self.read_line()? {
            self.complete = self.line.trim_ascii_end() == b"# EOF";
        }
        Ok(self.position() == position)
    }

    /// Returns the next sample, or `None` at the end, which must be marked by `# EOF`. More text may follow that mark,
    /// because people concatenate files.
    pub(super) fn next(&mut self) -> anyhow::Result<Option<Line>> {
        while self.read_line()? {
            let text = line_text(self.lines, self.line.strip_suffix(b"\n").unwrap_or(&self.line))?;
            // Each concatenated file may start with a byte order mark.
            let text = text.strip_prefix('\u{feff}').unwrap_or(text);
            let parsed = parse_openmetrics_line(text, usize::try_from(self.lines)?);
            ensure!(parsed.is_ok() || !self.old_mac, OLD_MAC);
            match parsed? {
                OpenMetricsLine::Sample(sample, exemplar) => {
                    self.complete = false;
                    self.families.sample(sample.metric());
                    return Ok(Some(owned(&sample, exemplar)));
                }
                OpenMetricsLine::Description(description) => {
                    self.complete = false;
                    self.families.add(description);
                }
                OpenMetricsLine::End => self.complete = true,
                OpenMetricsLine::Nothing => {}
            }
        }
        ensure!(self.complete || !self.old_mac, OLD_MAC);
        ensure!(
            self.complete,
            "the text ends without \"# EOF\": it is not complete, or in another format"
        );
        Ok(None)
    }

    fn read_line(&mut self) -> anyhow::Result<bool> {
        self.line.clear();
        let mut bounded = self.input.by_ref().take(MAX_LINE_BYTES);
        let read = bounded
            .read_until(b'\n', &mut self.line)
            .with_context(|| format!("can't read line {}", self.lines + 1))?;
        ensure!(
            (read as u64) < MAX_LINE_BYTES,
            "line {} has more than {MAX_LINE_BYTES} bytes",
            self.lines + 1
        );
        if read > 0 {
            self.old_mac = self.line.trim_ascii_end().contains(&b'\r');
        }
        self.read.update(&self.line);
        self.lines += u64::from(read > 0);
        Ok(read > 0)
    }
}

fn owned(sample: &TextSample<'_>, exemplar: Option<TextExemplar<'_>>) -> Line {
    let labels = sample.label_pairs();
    let exemplar = exemplar.map(|exemplar| Exemplar {
        labels: exemplar
            .labels
            .into_iter()
            .map(|(name, value)| Label {
                name: name.into_owned(),
                value: value.into_owned(),
            })
            .collect(),
        value: exemplar.value,
        timestamp: exemplar.timestamp_ms.unwrap_or(sample.timestamp_ms),
    });
    Line {
        labels: labels
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        timestamp_ms: sample.timestamp_ms,
        bits: sample.value.to_bits(),
        exemplar,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> anyhow::Result<Vec<Line>> {
        let mut reader = Reader::new(text.as_bytes());
        let mut lines = Vec::new();
        while let Some(line) = reader.next()? {
            lines.push(line);
        }
        Ok(lines)
    }

    #[test]
    fn samples_are_read_with_their_times_and_exemplars() {
        let text = "# HELP a b\n# TYPE a counter\na_total{z=\"\"} 1.5 1700000000.123 # {trace=\"1\"} 1 2\n\
                    b NaN 17 # {} 0.5\r\nb{} -Inf -1.5\n\n# EOF\n";
        let lines = read(text).unwrap();
        let times: Vec<i64> = lines.iter().map(|line| line.timestamp_ms).collect();
        assert_eq!(times, [1_700_000_000_123, 17_000, -1_500]);
        assert_eq!(lines[0].labels[1], ("z".into(), String::new()));
        assert_eq!(lines[0].bits, 1.5f64.to_bits());
        assert!(f64::from_bits(lines[1].bits).is_nan());
        let exemplar = |line: &Line| {
            line.exemplar
                .as_ref()
                .map(|e| (e.labels.len(), e.value, e.timestamp))
        };
        assert_eq!(exemplar(&lines[0]), Some((1, 1.0, 2_000)));
        assert_eq!(exemplar(&lines[1]), Some((0, 0.5, 17_000)));
        assert_eq!(exemplar(&lines[2]), None);
    }

    #[test]
    fn joined_files_are_read_to_the_end_of_the_last() {
        let metrics = |text: &str| -> Vec<String> {
            let lines = read(text).unwrap();
            lines.into_iter().map(|line| line.labels[0].1.clone()).collect()
        };
        assert_eq!(metrics("a 1 1\n# EOF\nb 1 1\n# EOF\n"), ["a", "b"]);
        assert_eq!(metrics("a 1 1\n# EOF\n\u{feff}b 1 1\n# EOF\n\n"), ["a", "b"]);
        assert_eq!(metrics("# EOF"), [""; 0]);
        let error = read("a 1 1\n# EOF\nb 1 1\n").unwrap_err().to_string();
        assert!(error.contains("# EOF"), "{error}");
    }

    #[test]
    fn what_is_wrong_names_the_line() {
        for (text, what) in [
            ("a 1 5\n", "# EOF"),
            ("a 1 5\ra 2 6\r# EOF\r", "old Mac"),
            ("# TYPE a gauge\ra 1 5\r# EOF\r", "old Mac"),
            ("a 1\n# EOF\n", "line 1, column 4: expected a timestamp"),
            ("\na\n# EOF\n", "line 2, column 2: expected a value"),
        ] {
            let error = format!("{:#}", read(text).unwrap_err());
            assert!(error.contains(what), "{text:?}: {error}");
        }
        let mut reader = Reader::new(&b"a 1 1\na{b=\"\xfc\"} 1 1\n"[..]);
        reader.next().unwrap();
        let error = reader.next().unwrap_err().to_string();
        assert!(error.contains("line 2, column 6"), "{error}");
    }

    #[test]
    fn a_position_is_recognised_by_the_text_before_it() {
        let text = "a 1 1\n# x\na 2 2\n# EOF\n";
        let mut reader = Reader::new(text.as_bytes());
        reader.next().unwrap();
        let position = reader.position();
        let skip = |text: &str| {
            let mut reader = Reader::new(text.as_bytes());
            let known = reader.skip_to(position).unwrap();
            known.then(|| reader.next().unwrap().unwrap().timestamp_ms)
        };
        assert_eq!(skip(text), Some(2_000));
        // The same text, with more appended to it.
        assert_eq!(skip("a 1 1\na 3 3\n# EOF\n"), Some(3_000));
        assert_eq!(skip("a 1 2\n# x\na 2 2\n# EOF\n"), None);
        assert_eq!(skip(""), None);
    }
}
