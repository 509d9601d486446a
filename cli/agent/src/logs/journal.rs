//! Follows systemd's journal through `journalctl`.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::process::{Child, ChildStderr, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use quorate_backoff::{Backoff, Retries};
use quorate_ingest::lines::syslog::level_of_severity;
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::{OFlags, fcntl_setfl};

use super::batch::{self, Batch};
use super::checkpoints::{Change, JournalCheckpoint};
use super::clock::{Clock, unix_ns};
use super::config::{JournalSource, Start};
use super::export_format::{Decoder, Entry, FIELDS};
use super::stats::Stats;

const RESTARTS: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
/// The size of the read buffer, which matches the capacity of a pipe.
const READ_BYTES: usize = 64 << 10;
/// After a read of at least this size, `journalctl` probably has more entries, so the agent waits a moment for them.
const BUSY_BYTES: usize = 4 << 10;
const BUSY_WAIT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 20_000_000,
};

/// A running `journalctl`. If the agent is killed, it ends by itself because its pipe is closed.
struct Reader {
    child: Child,
    out: ChildStdout,
    errors: ChildStderr,
    decoder: Decoder,
}

impl Drop for Reader {
    fn drop(&mut self) {
        let _has_ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

pub(super) struct Journal<'a> {
    source: &'a JournalSource,
    common_labels: &'a BTreeMap<String, String>,
    stats: &'a Stats,
    since_s: u64,
    /// The cursor of the last entry, or empty.
    cursor: Vec<u8>,
    /// Whether the next entry is expected to be the entry at the cursor. If a different entry arrives, the journal has
    /// dropped the entry at the cursor.
    is_resuming: bool,
    clock: Clock,
    is_saved: bool,
    reader: Option<Reader>,
    retries: Retries,
    next_start: Instant,
    last_complaint: String,
    /// The unit and the program of the last entry, and the label string that was built for them.
    labels: (Vec<u8>, Vec<u8>, String),
    metadata: Vec<u8>,
    buffer: Vec<u8>,
}

impl<'a> Journal<'a> {
    pub(super) fn new(
        source: &'a JournalSource,
        common_labels: &'a BTreeMap<String, String>,
        stats: &'a Stats,
        checkpoint: Option<JournalCheckpoint>,
    ) -> Journal<'a> {
        let is_saved = checkpoint.is_some();
        let (since_s, cursor, clock) = match (checkpoint, source.start) {
            (Some(JournalCheckpoint::After(cursor, clock)), _) => (0, cursor.into_bytes(), clock),
            (Some(JournalCheckpoint::Since(since_s)), _) => (since_s, Vec::new(), Clock::default()),
            (None, Start::Beginning) => (1, Vec::new(), Clock::default()),
            (None, Start::End) => (
                unix_ns(SystemTime::now()) / 1_000_000_000,
                Vec::new(),
                Clock::default(),
            ),
        };
        Journal {
            source,
            common_labels,
            stats,
            since_s,
            cursor,
            is_resuming: false,
            clock,
            is_saved,
            reader: None,
            retries: RESTARTS.retries(),
            next_start: Instant::now(),
            last_complaint: String::new(),
            labels: Default::default(),
            metadata: Vec::new(),
            buffer: vec![0; READ_BYTES],
        }
    }

    /// Adds entries until `batch` is full. Returns whether there is more to read right away.
    pub(super) fn read(&mut self, batch: &mut Batch, now: Instant) -> bool {
        if self.reader.is_none() && now < self.next_start {
            return false;
        }
        let reader = self.reader.take().map_or_else(|| self.start(), Ok);
        let read = reader.and_then(|mut reader| Ok((self.read_from(&mut reader, batch)?, reader)));
        match read {
            Ok((has_more, reader)) => {
                self.reader = Some(reader);
                has_more
            }
            Err(error) => {
                self.stats.journal_failures.add(1);
                self.next_start = now + self.retries.next_pause();
                self.complain(&error.to_string());
                false
            }
        }
    }

    fn start(&mut self) -> io::Result<Reader> {
        let mut command = Command::new("journalctl");
        // `--follow` implies that only the current boot is read. To read all boots, some versions of `journalctl` need
        // `--merge`, and others need `--boot=all` after `--follow`.
        command.args([
            "--output=export",
            "--follow",
            "--merge",
            "--boot=all",
            "--no-tail",
            "--all",
        ]);
        command.arg(format!("--output-fields={}", FIELDS[2..].join(",")));
        self.is_resuming = !self.cursor.is_empty();
        command.arg(if self.is_resuming {
            format!("--cursor={}", String::from_utf8_lossy(&self.cursor))
        } else {
            format!("--since=@{}", self.since_s)
        });
        if let Some(directory) = &self.source.directory {
            command.arg("--directory").arg(directory);
        }
        command.args(&self.source.matches).stdin(Stdio::null());
        let started = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = started.map_err(|error| io::Error::other(format!("it can't be started: {error}")))?;
        let reader = Reader {
            out: child.stdout.take().expect("it is piped"),
            errors: child.stderr.take().expect("it is piped"),
            child,
            decoder: Decoder::default(),
        };
        fcntl_setfl(&reader.out, OFlags::NONBLOCK)?;
        fcntl_setfl(&reader.errors, OFlags::NONBLOCK)?;
        Ok(reader)
    }

    fn read_from(&mut self, reader: &mut Reader, batch: &mut Batch) -> io::Result<bool> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let read = reader.out.read(&mut buffer);
        let bytes = *read.as_ref().unwrap_or(&0);
        reader
            .decoder
            .feed(&buffer[..bytes], |entry| self.add(entry, batch));
        let said_bytes = reader.errors.read(&mut buffer).unwrap_or(0);
        let said = String::from_utf8_lossy(&buffer[..said_bytes])
            .trim()
            .replace('\n', " ");
        self.buffer = buffer;
        match read {
            Ok(0) => {
                return Err(io::Error::other(format!(
                    "it has ended, and is started again. {said}"
                )));
            }
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            _ if !said.is_empty() => self.complain(&said),
            _ => {}
        }
        let mut pipe = [PollFd::new(&reader.out, PollFlags::IN)];
        Ok(bytes >= BUSY_BYTES && rustix::event::poll(&mut pipe, Some(&BUSY_WAIT)) != Ok(0))
    }

    fn add(&mut self, entry: &Entry, batch: &mut Batch) {
        let [cursor, time_us, message, priority, identifier, unit, command, pid] = &entry.values;
        if cursor.is_empty() {
            return;
        }
        if std::mem::take(&mut self.is_resuming) {
            if *cursor == self.cursor {
                return;
            }
            self.stats.losses.add(1);
            tracing::warn!(
                "lines may have been lost, because the journal no longer has the entry that was read last"
            );
        }
        if entry.is_truncated {
            self.stats.losses.add(1);
            tracing::warn!("a message of the journal is longer than 2 MiB, and its rest is lost");
        }
        self.cursor.clone_from(cursor);
        self.is_saved = false;
        self.retries.reset();
        self.metadata.clear();
        if let [digit @ b'0'..=b'9'] = priority[..]
            && let Some(level) = level_of_severity(usize::from(digit - b'0'))
        {
            batch::metadata(&mut self.metadata, "level", level.as_bytes());
        }
        if !pid.is_empty() {
            batch::metadata(&mut self.metadata, "pid", pid);
        }
        self.label(
            unit,
            if identifier.is_empty() {
                command
            } else {
                identifier
            },
        );
        let time_us = std::str::from_utf8(time_us)
            .ok()
            .and_then(|text| text.parse::<u64>().ok());
        let time_ns = time_us.and_then(|time_us| time_us.checked_mul(1_000));
        let time_ns = time_ns.unwrap_or_else(|| unix_ns(SystemTime::now()));
        let text = String::from_utf8_lossy(message.trim_ascii_end());
        batch.push(
            &self.labels.2,
            &mut self.clock,
            time_ns,
            text.as_bytes(),
            &self.metadata,
        );
    }

    fn label(&mut self, unit: &[u8], program: &[u8]) {
        if (&*self.labels.0, &*self.labels.1) == (unit, program) && !self.labels.2.is_empty() {
            return;
        }
        let mut labels = self.common_labels.clone();
        for (name, value) in [
            ("job", &b"journal"[..]),
            ("unit", unit),
            ("service_name", program),
        ] {
            labels.insert(name.into(), String::from_utf8_lossy(value).into());
        }
        labels.extend(self.source.labels.clone());
        self.labels = (unit.into(), program.into(), batch::label_string(&labels));
    }

    fn complain(&mut self, what: &str) {
        if what != self.last_complaint {
            tracing::warn!("journalctl: {}", what.trim());
            what.clone_into(&mut self.last_complaint);
        }
    }

    /// Returns the current position in the journal if it has not been stored yet.
    pub(super) fn change(&self) -> Option<Change> {
        (!self.is_saved).then(|| {
            Change::Journal(match &self.cursor[..] {
                [] => JournalCheckpoint::Since(self.since_s),
                cursor => JournalCheckpoint::After(String::from_utf8_lossy(cursor).into(), self.clock),
            })
        })
    }

    /// Records that the result of `change` has been stored.
    pub(super) fn saved(&mut self) {
        self.is_saved = true;
    }
}
