//! The progress display of imports, exports and backups.

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use crate::print;

/// The intervals between progress updates. The first applies if stderr is a terminal, and the second if it isn't.
const PROGRESS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// Prints a warning, replacing the progress line.
pub fn warn(warning: impl Display) {
    if std::io::stderr().is_terminal() {
        let _unread = write!(std::io::stderr(), "\r\x1b[K");
    }
    print::note(format_args!("warning: {warning}"));
}

/// Progress on stderr. On a terminal it is one line that is rewritten, and elsewhere a new line is printed now and
/// then.
pub struct Progress {
    /// The total number of samples, or 0 if it is unknown.
    pub all: u64,
    /// How many of the samples were skipped, for example because an earlier run imported them.
    pub left_out: u64,
    started: Instant,
    shown: Instant,
    on_terminal: bool,
}

impl Default for Progress {
    fn default() -> Progress {
        let now = Instant::now();
        Progress {
            all: 0,
            left_out: 0,
            started: now,
            shown: now,
            on_terminal: std::io::stderr().is_terminal(),
        }
    }
}

impl Progress {
    /// Shows that `done` samples are finished.
    pub fn show(&mut self, done: u64) {
        let share = (self.all > 0).then(|| (done + self.left_out) as f64 / self.all as f64);
        self.show_at(done, share, "");
    }

    /// Shows that `done` samples are finished. `share` is the finished fraction of the total, if it is known.
    /// `position` describes the current position and may be empty.
    pub fn show_at(&mut self, done: u64, share: Option<f64>, position: &str) {
        if self.is_due() {
            let rate = done as f64 / self.started.elapsed().as_secs_f64();
            let at = if position.is_empty() { "" } else { ", at " };
            let text = format!("{done} samples, {rate:.0}/s{at}{:.24}", print::one_line(position));
            self.show_text(share, &text);
        }
    }

    fn is_due(&self) -> bool {
        self.shown.elapsed() >= if self.on_terminal { PROGRESS.0 } else { PROGRESS.1 }
    }

    /// Shows `text`, with a bar for `share`, the finished fraction of the work. Does nothing if the last update was too
    /// recent.
    pub fn show_text(&mut self, share: Option<f64>, text: &str) {
        if !self.is_due() {
            return;
        }
        self.shown = Instant::now();
        let share = share.map_or_else(String::new, |share| {
            let percent = (share * 100.0).clamp(0.0, 100.0);
            let bar = "#".repeat((percent / 5.0) as usize);
            format!("[{bar:<20}] {percent:.0} %, ")
        });
        let line = format!("{share}{text}");
        if self.on_terminal {
            let _unread = write!(std::io::stderr(), "\r{line}\x1b[K");
        } else {
            print::note(line)
        }
    }

    /// Ends the line on a terminal.
    pub fn end(&self) {
        if self.on_terminal && self.shown > self.started {
            print::note("");
        }
    }
}
