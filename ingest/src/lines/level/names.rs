//! The log levels, and the words and numbers that loggers use for them.

use self::Level::*;

#[derive(Debug, Clone, Copy)]
pub(in crate::lines) enum Level {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
    Critical,
    Fatal,
    Unknown,
}

/// The values of `detected_level`, in the order of [`Level`].
pub(in crate::lines) const LEVELS: [&str; 8] = [
    "trace", "debug", "info", "warn", "error", "critical", "fatal", "unknown",
];

/// The names of syslog's severities as `syslog.conf` spells them, indexed by their numbers.
pub(in crate::lines) const SEVERITIES: [&str; 8] = [
    "emerg", "alert", "crit", "err", "warning", "notice", "info", "debug",
];

/// The length of the longest word for a level, which is `informational`.
const LONGEST_WORD: usize = 13;

/// A word for a level.
#[derive(Clone, Copy)]
pub(super) struct Word {
    pub(super) level: Level,
    /// Whether the word counts as a level even in the middle of a sentence. This is false for words that have other
    /// meanings too, such as "trace" in "stack trace".
    pub(super) counts_in_prose: bool,
}

/// Looks a word up, ignoring case.
#[inline]
pub(super) fn word(word: &[u8]) -> Option<Word> {
    if !(3..=LONGEST_WORD).contains(&word.len()) {
        return None;
    }
    let mut buffer = [0; LONGEST_WORD];
    let lower = &mut buffer[..word.len()];
    lower.copy_from_slice(word);
    lower.make_ascii_lowercase();
    let (level, counts_in_prose) = match &*lower {
        b"trace" | b"trc" | b"trce" | b"verbose" | b"vrb" | b"silly" | b"finer" | b"finest" => (Trace, false),
        b"debug" => (Debug, true),
        b"dbg" | b"dbug" | b"debu" | b"ddebug" | b"subdebug" | b"fine" => (Debug, false),
        b"info" => (Info, true),
        b"inf" | b"information" | b"informational" | b"notice" | b"note" | b"log" => (Info, false),
        b"warn" | b"warning" => (Warn, true),
        b"wrn" => (Warn, false),
        b"error" | b"err" => (Error, true),
        b"erro" | b"eror" | b"fail" | b"severe" => (Error, false),
        b"critical" => (Critical, true),
        b"crit" | b"alert" | b"dpanic" => (Critical, false),
        b"fatal" => (Fatal, true),
        b"ftl" | b"fata" | b"emerg" | b"emergency" | b"panic" => (Fatal, false),
        _ => return None,
    };
    Some(Word {
        level,
        counts_in_prose,
    })
}

/// Whether loggers use this word for a level, ignoring case.
pub fn is_level_name(name: &[u8]) -> bool {
    word(name).is_some()
}

/// Returns the level of a capital letter that klog, Android, MongoDB, Ruby or Telegraf writes.
pub(super) fn of_letter(letter: u8) -> Option<Level> {
    match letter {
        b'V' => Some(Trace),
        b'D' => Some(Debug),
        b'I' => Some(Info),
        b'W' => Some(Warn),
        b'E' => Some(Error),
        b'F' => Some(Fatal),
        _ => None,
    }
}

/// The level of a severity of syslog, from 0 to 7.
pub(in crate::lines) fn of_severity(severity: u64) -> Option<Level> {
    let name = SEVERITIES.get(usize::try_from(severity).ok()?)?;
    Some(word(name.as_bytes())?.level)
}

/// Returns the level of a logger's numeric level. The numbers of pino and Bunyan are below 100, and those of Monolog
/// begin at 100.
pub(super) fn of_logger_number(number: u64) -> Option<Level> {
    match number {
        10 => Some(Trace),
        20 | 100 => Some(Debug),
        30 | 200 | 250 => Some(Info),
        40 | 300 => Some(Warn),
        50 | 400 => Some(Error),
        500 | 550 => Some(Critical),
        60 | 600 => Some(Fatal),
        _ => None,
    }
}

pub(super) fn of_opentelemetry_number(number: u64) -> Option<Level> {
    match number {
        1..=4 => Some(Trace),
        5..=8 => Some(Debug),
        9..=12 => Some(Info),
        13..=16 => Some(Warn),
        17..=20 => Some(Error),
        21..=24 => Some(Fatal),
        _ => None,
    }
}
