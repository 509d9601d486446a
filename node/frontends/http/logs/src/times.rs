//! Times, ranges and steps, as Loki reads them.

use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_http_server::params::{Params, invalid};
use quorate_records_api::NS_PER_MS;

/// The maximum number of digits of an integer timestamp in seconds. An integer with more digits is read as nanoseconds.
pub(crate) const MAX_SECONDS_DIGITS: usize = 10;
const DEFAULT_SINCE_MS: i64 = 3_600_000;
/// The approximate number of steps of a query that gives no step.
const DEFAULT_STEPS: i64 = 250;
const MAX_STEPS: i64 = 11_000;

/// Returns a time parameter in nanoseconds, if it is given. A time before 1970 becomes 0, because no line is older.
pub(crate) fn time_ns(params: &Params, name: &str) -> Result<Option<u64>, ApiError> {
    let Some(text) = params.get(name) else {
        return Ok(None);
    };
    let Some(ns) = parse_ns(text) else {
        let expected = "expected Unix seconds, Unix nanoseconds or RFC 3339";
        return Err(invalid(name, &format!("{expected}, found {text:?}")));
    };
    Ok(Some(ns.clamp(0, i64::MAX.into()) as u64))
}

fn parse_ns(text: &str) -> Option<i128> {
    if let Ok(whole) = text.parse::<i64>() {
        let unit_ns = if text.len() <= MAX_SECONDS_DIGITS {
            1_000_000_000
        } else {
            1
        };
        return Some(i128::from(whole) * unit_ns);
    }
    match text.parse::<f64>() {
        Ok(seconds) if text.contains('.') => {
            Some(((seconds * 1e3).round() as i128).saturating_mul(NS_PER_MS.into()))
        }
        _ => Some(text.parse::<jiff::Timestamp>().ok()?.as_nanosecond()),
    }
}

/// A duration that is not negative, if it is given.
pub(crate) fn duration_ms(params: &Params, name: &str) -> Result<Option<i64>, ApiError> {
    match params.duration_ms(name)? {
        Some(..0) => Err(invalid(name, "it must not be negative")),
        given => Ok(given),
    }
}

pub(crate) fn to_ns(ms: i64) -> u64 {
    u64::try_from(ms).unwrap_or(0).saturating_mul(NS_PER_MS)
}

pub(crate) fn to_ms(ns: u64) -> i64 {
    (ns / NS_PER_MS) as i64
}

/// Returns the time range that the parameters `start`, `end` and `since` give.
pub(crate) fn range(params: &Params, now_ms: i64) -> Result<Window, ApiError> {
    // Round up, because the clock has only milliseconds, and a line of the current millisecond may already be stored.
    let now_ns = to_ns(now_ms + 1);
    let since_ns = to_ns(duration_ms(params, "since")?.unwrap_or(DEFAULT_SINCE_MS));
    let end_ns = time_ns(params, "end")?.unwrap_or(now_ns);
    let start_ns = time_ns(params, "start")?.unwrap_or(end_ns.min(now_ns).saturating_sub(since_ns));
    if end_ns < start_ns {
        return Err(invalid("end", "it must not be before start; the default is now"));
    }
    Ok(Window { start_ns, end_ns })
}

/// The times at which a range query is evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Steps {
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    pub(crate) step_ms: i64,
}

/// Returns the evaluation times of a range query. The range is widened to multiples of `step`, as Loki does when it
/// splits a query.
pub(crate) fn steps(params: &Params, range: Window) -> Result<Steps, ApiError> {
    let length_ms = to_ms(range.end_ns - range.start_ns);
    let default_ms = (length_ms / 1_000 / DEFAULT_STEPS).max(1) * 1_000;
    let step_ms = duration_ms(params, "step")?.unwrap_or(default_ms);
    if step_ms == 0 {
        return Err(invalid("step", "expected at least 1 ms"));
    }
    if length_ms / step_ms > MAX_STEPS {
        let message = format!("a range has at most {MAX_STEPS} steps; use a larger step");
        return Err(invalid("step", &message));
    }
    Ok(Steps {
        start_ms: to_ms(range.start_ns) / step_ms * step_ms,
        end_ms: range.end_ns.div_ceil(to_ns(step_ms)) as i64 * step_ms,
        step_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn params(url: &str) -> Params {
        Params::new(b"", url.as_bytes()).unwrap()
    }

    #[test]
    fn a_time_is_seconds_nanoseconds_or_rfc_3339() {
        for (text, ns) in [
            ("1700000000", 1_700_000_000_000_000_000),
            ("1700000000.1236", 1_700_000_000_124_000_000),
            ("1700000000000000001", 1_700_000_000_000_000_001),
            ("17000000000", 17_000_000_000),
            ("2023-11-14T23:13:20.000000001%2B01:00", 1_700_000_000_000_000_001),
            ("-5", 0),
            ("1.0e300", i64::MAX as u64),
        ] {
            assert_eq!(
                time_ns(&params(&format!("t={text}")), "t"),
                Ok(Some(ns)),
                "{text}"
            );
        }
        for text in ["now", "1e9", "NaN", "2023-11-14", "99999999999999999999"] {
            assert!(time_ns(&params(&format!("t={text}")), "t").is_err(), "{text}");
        }
    }

    #[test]
    fn since_counts_back_from_the_end_or_from_now_if_that_is_earlier() {
        let seconds = |url| {
            let range = range(&params(url), 9_999_999).ok()?;
            Some((to_ms(range.start_ns) / 1_000, to_ms(range.end_ns) / 1_000))
        };
        assert_eq!(seconds(""), Some((6_400, 10_000)));
        assert_eq!(seconds("since=1m&end=100"), Some((40, 100)));
        assert_eq!(seconds("since=1m&end=20000"), Some((9_940, 20_000)));
        assert_eq!(seconds("since=1m&start=5"), Some((5, 10_000)));
        assert_eq!((seconds("start=2&end=1"), seconds("since=-1")), (None, None));
    }

    #[test]
    fn steps_are_multiples_of_the_step() {
        let steps = |url| {
            let params = params(url);
            let steps = steps(&params, range(&params, 0).unwrap()).ok()?;
            Some([steps.start_ms, steps.end_ms, steps.step_ms])
        };
        assert_eq!(steps("start=61&end=121&step=1m"), Some([60_000, 180_000, 60_000]));
        assert_eq!(steps("start=60&end=120&step=60"), Some([60_000, 120_000, 60_000]));
        assert_eq!(steps("start=0&end=3600"), Some([0, 3_612_000, 14_000]));
        assert_eq!(steps("start=0&end=11000&step=1"), Some([0, 11_000_000, 1_000]));
        assert_eq!(steps("start=0&end=11001&step=1"), None);
        assert_eq!(steps("start=0&end=1&step=0"), None);
    }
}
