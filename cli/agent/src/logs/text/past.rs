//! Decides whether the timestamps of a file's next lines are plausible, based on what is known from the earlier reads
//! of the file.

use quorate_ingest::lines::guessed::{Guess, MIN_SET_NS, Verdict};

use super::time::NoTime;
use super::unread::seems_to_have_time;

/// How much older a line may be than a line that precedes it in the file. Some disorder is normal: an access log has
/// the start times of requests, but lists the requests in the order in which they ended.
const MAX_DISORDER_NS: u64 = 3_600 * 1_000_000_000;
/// A file that was not read to its end for this long may have a backlog: lines that were written long before they are
/// read.
const MAX_PAUSE_NS: u64 = 60 * 1_000_000_000;

/// The time at which a line is stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::logs) enum LineTime {
    /// The line's own time, or the time of the line that it continues.
    At(u64),
    /// The time of reading is used, because the line has no timestamp.
    #[default]
    Missing,
    /// The line is in a backlog, and seems to state a time that can't be parsed. The value is the time of an earlier
    /// line, which is used instead. With `None`, the time of reading is used.
    Unread(Option<u64>),
    /// The time of reading is used, because the line's own timestamp is implausible.
    Implausible(Guess),
}

/// What is known from the earlier reads of one file. After the agent starts, the whole content of a file counts as a
/// backlog.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::logs) struct Past {
    /// When the file was last read to its end. The lines that follow were appended after that.
    caught_up_ns: Option<u64>,
    /// The timestamp of the last line whose own timestamp was accepted.
    stated_ns: Option<u64>,
    /// Whether the last accepted timestamp was well before the time of reading, as happens in a backlog or with a
    /// writer that buffers. The flag is reset when the file has been read to its end.
    is_late: bool,
    /// Whether the last line of a backlog still waits for a continuation.
    has_old_line: bool,
    /// The time of the previous line. It is reset when the file has been read to its end, so that a line inherits a
    /// time only from a line that was in the file together with it.
    previous: LineTime,
}

impl Past {
    /// Returns the state for a file whose latest line was stored at `latest_ns`, which is 0 if there was no line.
    pub(in crate::logs) fn after(latest_ns: u64) -> Past {
        Past {
            stated_ns: Some(latest_ns).filter(|latest_ns| *latest_ns > 0),
            ..Past::default()
        }
    }

    /// Records that the file has been read to its end.
    pub(in crate::logs) fn catch_up(&mut self, now_ns: u64, has_waiting_line: bool) {
        self.has_old_line = has_waiting_line && self.is_backlog(now_ns);
        if !self.has_old_line {
            self.previous = LineTime::Missing;
        }
        self.caught_up_ns = Some(now_ns);
        self.is_late = false;
    }

    /// Notes that a line is stored at this time.
    #[inline]
    pub(super) fn advance(&mut self, time: LineTime) {
        self.previous = time;
        self.has_old_line = false;
    }

    /// Whether the previous line has no time, neither its own nor one inherited from an earlier line.
    pub(super) fn follows_no_time(&self) -> bool {
        matches!(self.previous, LineTime::Missing | LineTime::Unread(None))
    }

    /// Decides the time of a line that is read at `now_ns` and in which no time was found.
    #[inline]
    pub(super) fn substitute(&self, why: NoTime, line: &[u8], now_ns: u64) -> LineTime {
        let previous_ns = match self.previous {
            LineTime::At(time_ns) | LineTime::Unread(Some(time_ns)) if why == NoTime::Missing => {
                Some(time_ns)
            }
            _ => None,
        };
        let follows_marked_line = matches!(self.previous, LineTime::Unread(_) | LineTime::Implausible(_));
        if self.is_backlog(now_ns) && (follows_marked_line || seems_to_have_time(line)) {
            return LineTime::Unread(previous_ns);
        }
        previous_ns.map_or(LineTime::Missing, LineTime::At)
    }

    /// Whether a line that is read at `now_ns` may have been written long before.
    #[inline]
    fn is_backlog(&self, now_ns: u64) -> bool {
        let is_long_ago = |caught_up_ns| now_ns > caught_up_ns + MAX_PAUSE_NS;
        self.is_late || self.has_old_line || self.caught_up_ns.is_none_or(is_long_ago)
    }

    /// Decides whether a line that is read at `now_ns` is stored at the time that it states.
    #[inline]
    pub(super) fn judge(&mut self, guess: Guess, now_ns: u64) -> LineTime {
        // A line that was appended after the file was last read to its end can't be much older than that moment. The
        // exception is old lines that are being copied into the file, whose timestamps continue from the last accepted
        // timestamp. So the lower bound is based on the earlier of these two times.
        let latest_ns = self
            .caught_up_ns
            .map(|caught_up_ns| caught_up_ns.min(self.stated_ns.unwrap_or(u64::MAX)));
        let earliest_ns = latest_ns.unwrap_or(0).saturating_sub(MAX_DISORDER_NS);
        // A timestamp that looks like the current time in another zone is implausible if a program is writing to the
        // file right now (`is_live`), unless the previous timestamp was late. A program is assumed to be writing if the
        // file has been read to its end before. That is not yet the case right after a rotation or a restart, so a line
        // that is much older than the last accepted timestamp (`goes_back`) also counts as live.
        let goes_back = self
            .stated_ns
            .is_some_and(|stated_ns| stated_ns > guess.time_ns + MAX_DISORDER_NS / 2);
        let is_live = self.caught_up_ns.is_some() || goes_back;
        self.is_late = match guess.verdict(earliest_ns.max(MIN_SET_NS), now_ns) {
            Verdict::Implausible => return LineTime::Implausible(guess),
            Verdict::OtherZone if is_live && !self.is_late => return LineTime::Implausible(guess),
            Verdict::OtherZone | Verdict::Late => true,
            Verdict::Recent => false,
        };
        self.stated_ns = Some(guess.time_ns);
        LineTime::At(guess.time_ns)
    }
}
