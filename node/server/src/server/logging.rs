//! Writes log lines to standard error. The process keeps running even if nothing reads them any more.

use std::io::{self, IsTerminal as _, StderrLock, Write};
use std::os::fd::AsFd;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use prometheus_client::metrics::counter::Counter;
use quorate_api::OWN_SPANS;
use quorate_config::{Config, LogFormat};
use quorate_metrics::Metrics;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tracing::Level;
use tracing_subscriber::filter::{FilterExt as _, Targets, filter_fn};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

use super::returned_errors::HideReturnedErrors;
use super::targets;
use crate::own_logs;
use crate::own_spans::Collector;

/// How long the write of a line waits for a slow reader of standard error. It is shorter than an election timeout,
/// because a node that blocks for longer would cause an election.
const READER_TIMEOUT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};
/// The number of bytes that can be written without blocking to a pipe that is ready for writing (`PIPE_BUF`).
const PIECE_BYTES: usize = 4_096;

/// Sets up logging for the whole process.
pub(super) fn init(config: &Config) -> anyhow::Result<()> {
    let filter = EnvFilter::try_new(targets::of_all_crates(&config.log_level.0)).context("log_level")?;
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(Log::stderr)
        .with_ansi(io::stderr().is_terminal());
    let lines = match config.log_format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let lines = if config.logs.store_own {
        lines.and_then(own_logs::Collector).boxed()
    } else {
        lines
    };
    let lines = lines.and_then(HideReturnedErrors);
    let shown = filter_fn(|event| event.target() != OWN_SPANS);
    let min_duration = config.traces.own_min_duration;
    let subscriber = tracing_subscriber::registry();
    let result = if min_duration.is_zero() {
        subscriber.with(lines).with(filter).with(shown).try_init()
    } else {
        // Per-layer filters are slower than a global filter, so they are used only if spans are collected.
        let collector =
            Collector { min_duration }.with_filter(Targets::new().with_target(OWN_SPANS, Level::INFO));
        subscriber
            .with(lines.with_filter(filter.and(shown)))
            .with(collector)
            .try_init()
    };
    result.map_err(|error| anyhow::anyhow!("can't set up logging: {error}"))
}

/// Lines that could not be written.
static LOST: LazyLock<Counter> = LazyLock::new(Counter::default);
/// Whether the last line was lost. If so, the next line doesn't wait for the reader.
static LAST_WAS_LOST: AtomicBool = AtomicBool::new(false);

/// Registers the counter of lost lines.
pub(super) fn register(metrics: &Metrics) {
    metrics.register(|registry| {
        let help = "Log lines that were dropped because standard error was not being read";
        registry.register("quorate_log_lines_lost", help, LOST.clone());
    });
}

/// The writer of log lines. A write never fails, and never waits for long, because a pipe whose reader has gone or is
/// stuck must not take the node down.
pub(super) struct Log<W>(W);

impl Log<StderrLock<'static>> {
    /// Locks standard error until the writer is dropped.
    pub(super) fn stderr() -> Self {
        Log(io::stderr().lock())
    }
}

impl<W: Write + AsFd> Log<W> {
    fn put(&mut self, line: &[u8]) -> io::Result<()> {
        let timeout = if LAST_WAS_LOST.load(Ordering::Relaxed) {
            Timespec::default()
        } else {
            READER_TIMEOUT
        };
        for piece in line.chunks(PIECE_BYTES) {
            let mut wanted = [PollFd::new(&self.0, PollFlags::OUT)];
            if poll(&mut wanted, Some(&timeout))? == 0 {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.0.write_all(piece)?;
        }
        Ok(())
    }
}

impl<W: Write + AsFd> Write for Log<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let lost = self.put(line).is_err();
        LOST.inc_by(u64::from(lost));
        LAST_WAS_LOST.store(lost, Ordering::Relaxed);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::time::Instant;

    use super::*;

    #[test]
    fn lines_nobody_takes_are_lost_and_counted_and_hold_nobody_up() {
        let (mut reader, writer) = io::pipe().unwrap();
        let mut log = Log(writer);
        let line = [b'x'; 1_000];
        let started = Instant::now();
        // Write more than the 64 KiB that a pipe holds.
        for _ in 0..1_000 {
            log.write_all(&line).unwrap();
        }
        assert!(started.elapsed().as_secs() < 5, "{:?}", started.elapsed());
        let lost = LOST.get();
        assert!((900..1_000).contains(&lost), "{lost}");
        let mut held = vec![0; (1_000 - lost as usize) * line.len()];
        reader.read_exact(&mut held).unwrap();
        log.write_all(b"back").unwrap();
        reader.read_exact(&mut held[..4]).unwrap();
        assert_eq!((&held[..4], LOST.get()), (&b"back"[..], lost));
        // The reader is gone for good.
        drop(reader);
        log.write_all(&line).unwrap();
        assert_eq!(LOST.get(), lost + 1);
    }
}
