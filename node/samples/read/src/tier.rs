//! Decides whether a read may have to wait for the archive's object store. That is decided from the read's time range,
//! before it takes a permit or memory, because such a read keeps both for as long as the store hangs.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_query::ast::{At, DurationValue, Expr};
use quorate_query::parse::DurationContext;
use quorate_series::DAY_MS;
use quorate_statistics::history::REACH_MS;

/// Where the data of a read may be. Each tier has its own queues and its own share of the memory for queries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tier {
    /// All of the data is on the nodes.
    Local,
    /// Some of the data may be in the archive.
    Archive,
}

impl Tier {
    /// Returns the tier of a read of samples from `oldest_ms` on. `archived_until_ms` isn't called for a read within
    /// the last day, because that day is never archived, whatever `local_retention` is.
    pub(crate) fn of(oldest_ms: i64, now_ms: i64, archived_until_ms: impl FnOnce() -> Option<i64>) -> Tier {
        if oldest_ms < now_ms - DAY_MS && archived_until_ms().is_some_and(|until_ms| oldest_ms <= until_ms) {
            Tier::Archive
        } else {
            Tier::Local
        }
    }

    /// Adds the likely cause to the message of a timeout error, if the query reads the archive.
    pub(crate) fn explain(self, mut error: ApiError) -> ApiError {
        if self == Tier::Archive && error.code == ErrorCode::Timeout {
            error.message +=
                "; it reads archived days, so the store may be slow. What it has read is cached for a retry";
        }
        error
    }
}

/// Returns the end of the last day that backups may archive under this `local_retention`, or `None` if the setting is
/// off.
pub(crate) fn due_until_ms(local_retention_ms: u64, now_ms: i64) -> Option<i64> {
    let before_ms = now_ms.saturating_sub_unsigned(local_retention_ms);
    (local_retention_ms > 0).then(|| before_ms.div_euclid(DAY_MS).saturating_mul(DAY_MS))
}

/// Returns a lower bound for the timestamps of the samples that a query reads. `times` are the query's start, end and
/// step.
pub(crate) fn oldest_read_ms(expr: &Expr, times: (i64, i64, i64), lookback_ms: i64) -> i64 {
    let (start_ms, end_ms, step_ms) = times;
    let query = DurationContext {
        step_ms,
        range_ms: end_ms.saturating_sub(start_ms),
    };
    // A duration that can't be resolved counts as 0 here. The evaluation reports the error.
    let millis = |duration: &DurationValue| duration.resolve_ms(query).unwrap_or(0);
    let moved = |first_ms: i64, at: Option<At>, offset: Option<&DurationValue>| {
        let first_ms = match at {
            None => first_ms,
            Some(At::Timestamp(at_ms)) => at_ms,
            Some(At::Start) => start_ms,
            Some(At::End) => end_ms,
        };
        first_ms.saturating_sub(offset.map_or(0, millis))
    };
    let mut oldest_ms = i64::MAX;
    let mut left = vec![(expr, start_ms)];
    while let Some((expr, mut first_ms)) = left.pop() {
        match expr {
            Expr::VectorSelector(selector) => {
                oldest_ms = oldest_ms.min(moved(first_ms, selector.at, selector.offset.as_ref()));
            }
            Expr::MatrixSelector(matrix) => {
                let end_ms = moved(first_ms, matrix.selector.at, matrix.selector.offset.as_ref());
                oldest_ms = oldest_ms.min(end_ms.saturating_sub(millis(&matrix.range)));
            }
            Expr::Subquery(subquery) => {
                let end_ms = moved(first_ms, subquery.at, subquery.offset.as_ref());
                first_ms = end_ms.saturating_sub(millis(&subquery.range));
            }
            Expr::Call(call) if call.func.has_baseline() => {
                first_ms = first_ms.saturating_sub(REACH_MS);
            }
            _ => {}
        }
        left.extend(expr.children().into_iter().map(|child| (child, first_ms)));
    }
    // The lookback is subtracted for all selectors, because ranges with `anchored` or `smoothed` use it too.
    oldest_ms.saturating_sub(lookback_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: i64 = 60_000;

    #[test]
    fn the_oldest_time_follows_ranges_offsets_and_pinned_times() {
        let times = (100_000 * MINUTE_MS, 100_060 * MINUTE_MS, MINUTE_MS);
        let oldest_ms = |query| oldest_read_ms(&quorate_query::parse(query).unwrap(), times, MINUTE_MS);
        for (query, minutes) in [
            ("up", 99_999),
            ("up - up offset 1d", 99_999 - 1_440),
            ("up offset -10m", 100_009),
            ("rate(a[5m]) / rate(b[10m] offset 1m)", 99_988),
            ("max_over_time(rate(a[5m])[2h:1m] offset 1h)", 99_814),
            ("up @ 600", 9),
            ("rate(a[5m] @ end())", 100_054),
            ("max_over_time((a @ start())[1d:])", 99_999),
            ("max_over_time(a[2m:] @ 600)", 7),
        ] {
            assert_eq!(oldest_ms(query), minutes * MINUTE_MS, "{query}");
        }
        assert!(oldest_ms("vector(1)") > times.1);
        let history_ms = times.0 - oldest_ms("anomaly_score(a)");
        assert!(
            (14 * DAY_MS + 1..15 * DAY_MS).contains(&history_ms),
            "{history_ms}"
        );
    }

    #[test]
    fn only_a_timeout_in_the_archive_names_the_store() {
        let names_store = |tier: Tier, code| tier.explain(ApiError::new(code, "")).message.contains("store");
        assert!(names_store(Tier::Archive, ErrorCode::Timeout));
        assert!(
            !names_store(Tier::Local, ErrorCode::Timeout) && !names_store(Tier::Archive, ErrorCode::BadData)
        );
    }

    #[test]
    fn only_a_read_of_days_that_may_be_archived_is_in_that_tier() {
        let now_ms = 100 * DAY_MS + 5;
        let tier =
            |oldest_ms, days| Tier::of(oldest_ms, now_ms, || due_until_ms(days * DAY_MS as u64, now_ms));
        assert_eq!(tier(90 * DAY_MS + 1, 10), Tier::Local);
        assert_eq!(tier(90 * DAY_MS - 1, 10), Tier::Archive);
        assert_eq!(tier(i64::MIN, 10), Tier::Archive);
        assert_eq!(tier(i64::MIN, 0), Tier::Local);
        let not_asked = || panic!("a recent read takes no lock of a shard");
        assert_eq!(Tier::of(now_ms - DAY_MS, now_ms, not_asked), Tier::Local);
    }
}
