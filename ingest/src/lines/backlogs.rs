//! Distinguishes a backlog of old lines from the fresh lines of a sender in another time zone. The two can look alike,
//! because the lines of a backlog may happen to be a whole number of hours old.

use std::collections::HashMap;

use quorate_attribute::Text;
use quorate_line::{Line, LineStream};

use super::guessed::{Guess, STATED_TIME, Verdict};

/// If a sender sends its lines as they are written, the times in one request are at most this far apart.
const MAX_LIVE_SPAN_NS: u64 = 10_000_000_000;

/// Tracks the late lines of one request for each sender. A sender is identified by the label `host`.
#[derive(Default)]
pub(super) struct Backlogs {
    senders: HashMap<Option<Text>, Sender>,
}

#[derive(Default)]
struct Sender {
    has_late_lines: bool,
    /// For each line that seemed to come from another zone, its index in the request and the time it states.
    suspects: Vec<(usize, u64)>,
}

impl Backlogs {
    /// Records the verdict on the line that will have the index `number` in the request. A line is recorded only if it
    /// names no time zone, and its verdict is `Late` or `OtherZone`.
    pub(super) fn note(&mut self, stream: &LineStream, number: usize, guess: Guess, verdict: Verdict) {
        if guess.has_zone || matches!(verdict, Verdict::Recent | Verdict::Implausible) {
            return;
        }
        let host = stream.labels().iter().find(|(name, _)| **name == *"host");
        let sender = self
            .senders
            .entry(host.map(|(_, host)| host.clone()))
            .or_default();
        match verdict {
            Verdict::OtherZone => sender.suspects.push((number, guess.time_ns)),
            _ => sender.has_late_lines = true,
        }
    }

    /// Restores the stated time of lines that seemed to come from another zone, if their sender turns out to be sending
    /// a backlog. These lines had been given their arrival time instead. Returns the number of restored lines.
    pub(super) fn restore(self, lines: &mut [Line]) -> u64 {
        let backlogs = self.senders.into_values().filter(Sender::sends_backlog);
        let mut restored = 0;
        for (number, time_ns) in backlogs.flat_map(|sender| sender.suspects) {
            lines[number].time_ns = time_ns;
            lines[number].metadata.retain(|(name, _)| **name != *STATED_TIME);
            restored += 1;
        }
        restored
    }
}

impl Sender {
    fn sends_backlog(&self) -> bool {
        let times_ns = || self.suspects.iter().map(|(_, time_ns)| *time_ns);
        let span_ns = times_ns().max().unwrap_or(0) - times_ns().min().unwrap_or(0);
        self.has_late_lines || span_ns > MAX_LIVE_SPAN_NS
    }
}
