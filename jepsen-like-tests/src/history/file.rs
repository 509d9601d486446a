//! Stores histories as files of compressed JSON lines. However a run ends, its file is complete up to the last flush.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;

use anyhow::{Context as _, Result};

use super::zstd::{Decoder, Encoder};
use super::{Action, Operation};

/// The minimum time between two periodic flushes. There is no timer: the file is flushed when an operation is added at
/// least this long after the last flush.
const FLUSH_EVERY_US: u64 = 1_000_000;

/// Appends operations to a file.
#[derive(Debug)]
pub(super) struct Sink {
    out: Encoder<File>,
    line: Vec<u8>,
    flushed_us: u64,
    /// The first write error. It is kept so that `flush` fails, because an incomplete history must not be checked.
    failure: Option<io::Error>,
}

impl Sink {
    pub(super) fn create(path: &Path) -> Result<Sink> {
        let file = File::create(path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Sink {
            out: Encoder::new(file)?,
            line: Vec::new(),
            flushed_us: 0,
            failure: None,
        })
    }

    /// Adds an operation. Faults are flushed at once, so that the file has every fault even if one of them kills the
    /// run.
    pub(super) fn add(&mut self, operation: &Operation) {
        if self.failure.is_some() {
            return;
        }
        let urgent = matches!(
            operation.action,
            Action::Fault { .. } | Action::Kill { .. } | Action::Plan { .. } | Action::Crash { .. }
        );
        let due = operation.time_us.saturating_sub(self.flushed_us) >= FLUSH_EVERY_US;
        let written = self.write(operation).and_then(|()| {
            if urgent || due {
                self.flushed_us = operation.time_us;
                self.out.flush()
            } else {
                Ok(())
            }
        });
        self.failure = written.err();
    }

    fn write(&mut self, operation: &Operation) -> io::Result<()> {
        self.line.clear();
        serde_json::to_writer(&mut self.line, operation)?;
        self.line.push(b'\n');
        self.out.write_all(&self.line)
    }

    /// Flushes everything to the kernel. Fails if any write has failed so far.
    pub(super) fn flush(&mut self) -> Result<()> {
        if let Some(error) = &self.failure {
            anyhow::bail!("the history could not be written: {error}");
        }
        self.out.flush().context("flushing the history")
    }

    /// Ends the file.
    pub(super) fn finish(mut self) -> Result<()> {
        self.flush()?;
        let file = self.out.finish().context("ending the history")?;
        file.sync_all().context("syncing the history")
    }
}

/// A history read from a file.
#[derive(Debug, Default)]
pub struct Recorded {
    /// The history's operations.
    pub operations: Vec<Operation>,
    /// Whether the writer died before it finished the file.
    pub cut_short: bool,
}

/// Reads a history file that a `Recorder` has written. Also accepts uncompressed JSON lines.
pub fn read_file(path: &Path) -> Result<Recorded> {
    let of_file = || path.display().to_string();
    let file = File::open(path).with_context(of_file)?;
    let mut input = BufReader::with_capacity(1 << 17, file);
    let is_plain = input.fill_buf().with_context(of_file)?.first() == Some(&b'{');
    if is_plain {
        read_some(input)
    } else {
        read_some(BufReader::with_capacity(1 << 17, Decoder::new(input)?))
    }
    .with_context(of_file)
}

fn read_some(mut lines: impl BufRead) -> Result<Recorded> {
    let mut recorded = Recorded::default();
    let mut line = Vec::new();
    loop {
        line.clear();
        match lines.read_until(b'\n', &mut line) {
            Ok(0) => return Ok(recorded),
            Ok(_) if line.last() == Some(&b'\n') => {}
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error.into()),
            // The last line is incomplete.
            Ok(_) | Err(_) => {
                recorded.cut_short = true;
                return Ok(recorded);
            }
        }
        let operation = serde_json::from_slice(&line)
            .with_context(|| format!("line {}", recorded.operations.len() + 1))?;
        recorded.operations.push(operation);
    }
}
