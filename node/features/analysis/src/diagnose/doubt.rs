//! The reasons not to rely on a diagnosis, in the words that the user reads.

use quorate_analysis_api::diagnose::{Doubt, DoubtKind};
use quorate_series::{show_duration_ms, show_time_ms};

const UNCLEAR: &str = "the subject didn't change clearly at the given time";

/// Why no change of the subject (the alert or expression that is diagnosed) was found. If several series or quantities
/// give different reasons, the variant that is declared last is reported. Times are Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Missing {
    Expression,
    Series,
    /// The series ended long before the diagnosed time.
    Ended(i64),
    /// The series is constant, so it has no change.
    Change,
    /// The series has too few points from before the diagnosed time.
    History(i64),
    /// The series began within the searched range, at the given time, and has shown only noise since then.
    ClearChangeSince(i64),
    /// The series shows only noise.
    ClearChange,
    /// The nearest change of the series was over long before the diagnosed time, or began long after it.
    NearChange(i64),
    UsableValues,
}

impl Missing {
    /// Returns the doubt that explains to the user why the diagnosis covers only the time, and not a change of the
    /// subject.
    pub(super) fn doubt(self, time_ms: i64) -> Doubt {
        let when = |at_ms| when(at_ms, time_ms);
        let why = match self {
            Missing::Expression => "the subject has no expression that selects series".to_owned(),
            Missing::Series => {
                "no series matches the subject around its time (check its names and labels)".to_owned()
            }
            Missing::Ended(at_ms) => format!("{UNCLEAR}: it ended {}", when(at_ms)),
            Missing::Change => "the subject has no series that changed around its time".to_owned(),
            Missing::History(at_ms) => {
                format!("{UNCLEAR}, and has too little history: it began {}", when(at_ms))
            }
            Missing::ClearChangeSince(at_ms) => format!("{UNCLEAR}, and it began only {}", when(at_ms)),
            Missing::ClearChange => UNCLEAR.to_owned(),
            Missing::NearChange(at_ms) => format!("{UNCLEAR}, but {}", when(at_ms)),
            Missing::UsableValues => {
                "the subject has no change between values that can be compared".to_owned()
            }
        };
        Doubt {
            kind: match self {
                Missing::History(_) => DoubtKind::ShortHistory,
                Missing::NearChange(_) => DoubtKind::DistantChange,
                _ => DoubtKind::UnclearChange,
            },
            message: format!("{why}; the series are ranked by their own changes instead"),
        }
    }
}

/// Returns the doubt for a diagnosis that explains a change which began long before the diagnosed time.
pub(super) fn distant(onset_ms: i64, time_ms: i64) -> Doubt {
    Doubt {
        kind: DoubtKind::DistantChange,
        message: format!("{UNCLEAR}; this explains its change {}", when(onset_ms, time_ms)),
    }
}

/// Returns the doubt for a diagnosis that explains the beginning of the subject, which may be harmless.
pub(super) fn began(onset_ms: i64, time_ms: i64) -> Doubt {
    Doubt {
        kind: DoubtKind::ShortHistory,
        message: format!(
            "{UNCLEAR}, and has too little history; this explains its beginning {}",
            when(onset_ms, time_ms)
        ),
    }
}

/// Returns the doubt for a diagnosis that explains a gap in the samples of the subject.
pub(super) fn gap(onset_ms: i64, time_ms: i64) -> Doubt {
    Doubt {
        kind: DoubtKind::UnclearChange,
        message: format!(
            "{UNCLEAR}; this explains the gap in its samples {}",
            when(onset_ms, time_ms)
        ),
    }
}

/// Returns the doubt for a diagnosis that compares only `history_ms` before the change.
pub(super) fn short_history(history_ms: i64) -> Doubt {
    Doubt {
        kind: DoubtKind::ShortHistory,
        message: format!(
            "there is too little history: the comparison has only {} of samples from before the change",
            show_seconds(history_ms.max(0))
        ),
    }
}

/// Returns the doubt for a diagnosis whose listed series could just as well have matched by chance.
pub(super) fn no_clear_match() -> Doubt {
    Doubt {
        kind: DoubtKind::NoClearMatch,
        message: "no series stands out from chance; the listed ones may be noise, or changes of another time"
            .to_owned(),
    }
}

/// Formats a time relative to the diagnosis, as in `20m earlier (2026-01-31T14:05:00Z)`. The absolute time is included
/// so that the user can ask about it next.
fn when(at_ms: i64, time_ms: i64) -> String {
    let side = if at_ms <= time_ms { "earlier" } else { "later" };
    let distance = show_seconds(at_ms - time_ms);
    let at = show_time_ms(at_ms / 1_000 * 1_000);
    match (at_ms - time_ms).abs() {
        ..1_000 => format!("then ({at})"),
        _ => format!("{distance} {side} ({at})"),
    }
}

fn show_seconds(duration_ms: i64) -> String {
    show_duration_ms(duration_ms.unsigned_abs() / 1_000 * 1_000)
}
