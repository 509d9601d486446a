//! Faults whose cause shows only in the logs. Metrics show which service fails or is slow, but not why.
//!
//! The faults were written by a language model. The faults in `JUDGED` count for the result. They were written before
//! the code that ranks log patterns, and must not be used to tune that code.

/// When the culprit, the service that has the fault, logs the cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logged {
    /// When the fault begins.
    Once,
    /// Among the lines that the service logs at startup.
    AtStart,
    /// With each request that the fault affects.
    Always,
    /// Like `Always`, but a few healthy requests log the cause too.
    MoreOften,
}

/// What happens to most requests of the culprit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Fail,
    Slow,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Cause {
    pub(super) name: &'static str,
    pub(super) culprit: &'static str,
    pub(super) effect: Effect,
    pub(super) logged: Logged,
    pub(super) level: &'static str,
    /// Each `#` becomes a random number.
    pub(super) message: &'static str,
    /// The words of the message that a reported log pattern must contain for the cause to count as found.
    pub(super) words: &'static str,
}

#[rustfmt::skip]
pub(super) const JUDGED: [Cause; 5] = [
    Cause {
        name: "expired-certificate", culprit: "payments", effect: Effect::Fail, logged: Logged::Always, level: "error",
        message: "handshake with 10.8.#.#:443 failed: x509: certificate has expired or is not yet valid",
        words: "certificate has expired",
    },
    Cause {
        name: "changed-setting", culprit: "catalog", effect: Effect::Slow, logged: Logged::Once, level: "info",
        message: "settings reloaded at revision #: render_thumbnails is now inline",
        words: "render_thumbnails",
    },
    Cause {
        name: "skipped-migration", culprit: "orders", effect: Effect::Fail, logged: Logged::AtStart, level: "warn",
        message: "skipping migration #_add_discount, because session # holds its lock",
        words: "skipping migration",
    },
    Cause {
        name: "lagging-replica", culprit: "search", effect: Effect::Slow, logged: Logged::MoreOften, level: "info",
        message: "replica # of the index is # segments behind, asking the primary",
        words: "segments behind",
    },
    Cause {
        name: "missing-field", culprit: "inventory", effect: Effect::Fail, logged: Logged::Always, level: "error",
        message: "Traceback (most recent call last):\n  File \"/app/stock.py\", line 88, in reserve\n    \
                  place = item[\"warehouse\"]\nKeyError: 'warehouse'",
        words: "KeyError",
    },
];

#[rustfmt::skip]
pub(super) const PRACTICE: [Cause; 6] = [
    Cause {
        name: "full-disk", culprit: "database", effect: Effect::Fail, logged: Logged::Always, level: "error",
        message: "could not extend file base/#/#: No space left on device",
        words: "No space left",
    },
    Cause {
        name: "slow-resolver", culprit: "mailer", effect: Effect::Slow, logged: Logged::Always, level: "warn",
        message: "lookup of relay.example on 10.0.0.#:53 got no reply, trying the next server",
        words: "got no reply",
    },
    Cause {
        name: "enabled-flag", culprit: "search", effect: Effect::Fail, logged: Logged::Once, level: "info",
        message: "flag fuzzy_ranking enabled for # % of visitors",
        words: "fuzzy_ranking",
    },
    Cause {
        name: "wrong-endpoint", culprit: "payments", effect: Effect::Fail, logged: Logged::AtStart, level: "info",
        message: "BANK_URL is not set, so the sandbox is used",
        words: "sandbox",
    },
    Cause {
        name: "deadlocks", culprit: "inventory", effect: Effect::Fail, logged: Logged::MoreOften, level: "warn",
        message: "deadlock between transactions # and #, rolling back",
        words: "deadlock",
    },
    Cause {
        name: "dead-worker", culprit: "cache", effect: Effect::Slow, logged: Logged::Once, level: "error",
        message: "thread 'evictor' panicked at src/evict.rs:#: attempt to subtract with overflow",
        words: "evictor",
    },
];

pub(super) fn all() -> impl Iterator<Item = Cause> {
    JUDGED.into_iter().chain(PRACTICE)
}
