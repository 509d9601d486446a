//! Real lines from files.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

use super::{Line, Source};
use crate::random::Random;

/// The mean time between two lines. The times in the texts are ignored. The generated times have nanosecond precision,
/// as an agent's do.
const INTERVAL_NS: u64 = 1_000_000;

/// The lines of some files. Each file is a stream, whose `service_name` is the name of the file.
#[derive(Debug)]
pub(crate) struct Files {
    streams: Vec<String>,
    lines: Vec<Line>,
}

impl Files {
    pub(crate) fn read(paths: &[PathBuf], start_ns: u64) -> Result<Files> {
        let mut streams = Vec::new();
        let mut lines = Vec::new();
        let mut random = Random::new(0);
        for (stream, path) in paths.iter().enumerate() {
            let bytes = std::fs::read(path).with_context(|| format!("can't read {}", path.display()))?;
            let texts = joined(&String::from_utf8_lossy(&bytes));
            ensure!(!texts.is_empty(), "{} has no lines", path.display());
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            streams.push(format!("{{service_name={}}}", serde_json::Value::from(name)));
            lines.extend((0..).zip(texts).map(|(number, text)| Line {
                stream,
                time_ns: start_ns + number * INTERVAL_NS + random.below(INTERVAL_NS),
                text,
                metadata: Vec::new(),
            }));
        }
        Ok(Files { streams, lines })
    }
}

impl Source for Files {
    fn streams(&self) -> &[String] {
        &self.streams
    }

    fn count(&self) -> u64 {
        self.lines.len() as u64
    }

    fn line(&self, number: u64) -> Line {
        self.lines[number as usize].clone()
    }
}

/// Splits a file into log lines. The rows of a stack trace and other indented rows are joined to the line before them.
fn joined(file: &str) -> Vec<String> {
    let mut texts: Vec<String> = Vec::new();
    for row in file.lines().filter(|row| !row.is_empty()) {
        let class = row.split([':', ' ']).next().unwrap_or_default();
        let is_exception = class.contains('.') && (class.ends_with("Exception") || class.ends_with("Error"));
        match texts.last_mut() {
            Some(text) if is_exception || row.starts_with([' ', '\t']) || row.starts_with("Caused by: ") => {
                text.extend(["\n", row]);
            }
            _ => texts.push(row.to_owned()),
        }
    }
    texts
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_stack_trace_belongs_to_its_line() {
        let failure = "ERROR no\njava.io.IOException: a\n\tat A.b(A.java:1)\nCaused by: B\n\t... 3 more";
        let texts = super::joined(&format!(" first\r\n\n{failure}\nINFO java.io.IOException\n"));
        assert_eq!(texts, [" first", failure, "INFO java.io.IOException"]);
    }
}
