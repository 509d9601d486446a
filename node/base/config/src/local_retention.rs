//! Decides which local retentions are refused, and which get a warning. A *local retention* is how long data stays on
//! the nodes before it exists only in the archive. The configuration and `quorate cluster limits set` share these
//! rules.

use quorate_api::Limit;
use quorate_api::limits::{
    LINE_LOCAL_RETENTION, LINE_RETENTION, LOCAL_RETENTION, OOO_WINDOW, RETENTION, SPAN_LOCAL_RETENTION,
    SPAN_RETENTION,
};

use crate::duration::format_ms;

const DAY_MS: u64 = 86_400_000;
/// Samples are archived by whole days, so the shortest `local_retention` is one day.
pub const MIN_SAMPLES_MS: u64 = DAY_MS;
/// How far back `anomaly_score` and `forecast` read, rounded up. They read two weeks that end up to three hours ago.
const HISTORY_MS: u64 = 15 * DAY_MS;

/// The two limits that decide how long one kind of data (samples, spans or lines) stays on the nodes, and how long it
/// is kept at all.
#[derive(Debug, Clone, Copy)]
pub struct LocalRetention {
    /// The name that messages use for this kind of data, such as "samples".
    pub signal: &'static str,
    /// The limit for how long the data stays on the nodes.
    pub limit: &'static Limit,
    /// The limit for how long the data is kept at all.
    pub retention: &'static Limit,
}

/// The local retentions of samples, spans and lines.
pub const ALL: [LocalRetention; 3] = [
    LocalRetention {
        signal: "samples",
        limit: &LOCAL_RETENTION,
        retention: &RETENTION,
    },
    LocalRetention {
        signal: "spans",
        limit: &SPAN_LOCAL_RETENTION,
        retention: &SPAN_RETENTION,
    },
    LocalRetention {
        signal: "lines",
        limit: &LINE_LOCAL_RETENTION,
        retention: &LINE_RETENTION,
    },
];

impl LocalRetention {
    /// Returns the local retention whose limit has this name.
    pub fn named(name: &str) -> Option<LocalRetention> {
        ALL.into_iter().find(|local| local.limit.name == name)
    }

    fn is_of_samples(&self) -> bool {
        self.limit.name == LOCAL_RETENTION.name
    }

    /// Returns why the limit can't have this value, or `None` if it can. `has_store` says whether the node has a
    /// `store.url`, and `has_schedule` whether it has scheduled backups.
    pub fn refusal(&self, value_ms: u64, has_store: bool, has_schedule: bool) -> Option<String> {
        let signal = self.signal;
        if value_ms == 0 {
            None
        } else if self.is_of_samples() && value_ms < MIN_SAMPLES_MS {
            Some(format!(
                "expected 0 or at least {}, because samples are archived by whole days, found {}",
                format_ms(MIN_SAMPLES_MS),
                format_ms(value_ms)
            ))
        } else if !has_store {
            Some(format!(
                "it needs store.url on all nodes, because older {signal} move to that store"
            ))
        } else if !has_schedule {
            Some(format!(
                "it needs a backup.interval above 0 on all nodes, because backups move older {signal} to the store"
            ))
        } else {
            None
        }
    }

    /// Whether the result of `warnings` depends on the limit of this name.
    pub fn depends_on(&self, name: &str) -> bool {
        name == self.limit.name
            || name == self.retention.name
            || (self.is_of_samples() && name == OOO_WINDOW.name)
    }

    /// Returns the warnings about this local retention. `value_ms` gives the cluster's value of a limit.
    pub fn warnings(&self, value_ms: impl Fn(&Limit) -> u64) -> Vec<String> {
        let local_ms = value_ms(self.limit);
        let retention_ms = value_ms(self.retention);
        let local = format_ms(local_ms);
        if local_ms == 0 {
            return Vec::new();
        }
        if local_ms >= retention_ms {
            // A tenant can't keep samples for longer than the cluster's retention, but it can keep spans and lines for
            // longer. So only the warnings about spans and lines mention an exception.
            let exception = if self.is_of_samples() {
                ""
            } else {
                ", except for tenants with a longer one"
            };
            return vec![format!(
                "{local} has no effect, because it isn't shorter than {}={}{exception}",
                self.retention.name,
                format_ms(retention_ms)
            )];
        }
        let mut warnings = Vec::new();
        if self.is_of_samples() && local_ms < value_ms(&OOO_WINDOW) {
            warnings.push(format!(
                "{local} is shorter than ooo_window={}, so late samples for archived days are refused as too old",
                format_ms(value_ms(&OOO_WINDOW))
            ));
        }
        if self.is_of_samples() && local_ms < HISTORY_MS {
            warnings.push(format!(
                "with {local}, anomaly_score and forecast read their two weeks of history from the archive, and fail while \
                 the store is unavailable; {} keeps it local",
                format_ms(HISTORY_MS)
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn a_local_retention_needs_scheduled_backups_and_samples_need_a_day() {
        let [samples, spans, _] = ALL;
        assert_eq!(samples.refusal(0, false, false), None);
        assert_eq!(samples.refusal(DAY_MS, true, true), None);
        assert_eq!(spans.refusal(1_000, true, true), None);
        for (refusal, expected) in [
            (samples.refusal(DAY_MS - 1, true, true), "0 or at least 1d"),
            (spans.refusal(1_000, false, false), "store.url"),
            (spans.refusal(1_000, true, false), "backup.interval"),
        ] {
            assert!(refusal.as_ref().unwrap().contains(expected), "{refusal:?}");
        }
    }

    #[test]
    fn a_local_retention_is_compared_with_the_other_limits() {
        let [samples, _, lines] = ALL;
        let warnings = |local: LocalRetention, local_ms, ooo_window_ms| {
            local.warnings(|limit| match limit.name {
                "ooo_window" => ooo_window_ms,
                name if name == local.limit.name => local_ms,
                _ => 30 * DAY_MS,
            })
        };
        assert!(warnings(samples, 0, HOUR_MS).is_empty());
        assert!(warnings(samples, 15 * DAY_MS, 15 * DAY_MS).is_empty());
        assert!(warnings(lines, 1_000, HOUR_MS).is_empty());
        for (found, expected) in [
            (warnings(samples, 30 * DAY_MS, HOUR_MS), "than retention=30d"),
            (warnings(lines, 31 * DAY_MS, HOUR_MS), "than line_retention=30d"),
            (warnings(samples, 16 * DAY_MS, 17 * DAY_MS), "ooo_window=17d"),
            (warnings(samples, 14 * DAY_MS, HOUR_MS), "anomaly_score"),
        ] {
            assert!(found.len() == 1 && found[0].contains(expected), "{found:?}");
        }
    }
}
