//! The parameters of the trace APIs. Each API has its own units of time.

use std::collections::BTreeMap;

use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_http_server::params::{Params, invalid};
use quorate_records_api::MAX_TRACES;
use quorate_span::{IdError, TraceId};

/// How an API writes times.
#[derive(Debug, Clone, Copy)]
pub(super) enum TimeFormat {
    /// A whole number of units since the Unix epoch. The fields are the unit's name and its length in nanoseconds.
    Unix(&'static str, u64),
    Rfc3339,
}

pub(super) const SECONDS: TimeFormat = TimeFormat::Unix("seconds", 1_000_000_000);
pub(super) const MICROSECONDS: TimeFormat = TimeFormat::Unix("microseconds", 1_000);

impl TimeFormat {
    /// Parses a time, and returns the first and the last nanosecond that it covers at its precision.
    fn parse(self, text: &str) -> Result<(u64, u64), String> {
        match self {
            TimeFormat::Unix(unit, unit_ns) => {
                let first = text
                    .parse::<u64>()
                    .ok()
                    .and_then(|count| count.checked_mul(unit_ns));
                let first =
                    first.ok_or_else(|| format!("expected a time in whole Unix {unit}, found {text:?}"))?;
                Ok((first, first.saturating_add(unit_ns - 1)))
            }
            TimeFormat::Rfc3339 => {
                let wrong = |_| format!("expected a time such as 2026-11-21T12:00:00Z, found {text:?}");
                let time = text.parse::<jiff::Timestamp>().map_err(wrong)?;
                let time_ns = u64::try_from(time.as_nanosecond().max(0)).unwrap_or(u64::MAX);
                Ok((time_ns, time_ns))
            }
        }
    }
}

/// Returns the window between two time parameters. If a parameter is missing, the window is unbounded on that side.
pub(super) fn window(
    params: &Params,
    start: &str,
    end: &str,
    format: TimeFormat,
) -> Result<Window, ApiError> {
    let time = |name| {
        let parsed = params.get(name).map(|text| format.parse(text));
        parsed.transpose().map_err(|message| invalid(name, &message))
    };
    let window = Window {
        start_ns: time(start)?.map_or(0, |(first, _)| first),
        end_ns: time(end)?.map_or(u64::MAX, |(_, last)| last),
    };
    if window.start_ns <= window.end_ns {
        Ok(window)
    } else {
        Err(invalid(end, &format!("it must not be before {start}")))
    }
}

/// Returns the minimum and the maximum duration in nanoseconds. The parameters are in Go's syntax. As in Jaeger and
/// Tempo, 0 sets no bound.
pub(super) fn durations(
    params: &Params,
    min: &str,
    max: &str,
) -> Result<(Option<u64>, Option<u64>), ApiError> {
    let duration = |name| -> Result<Option<u64>, ApiError> {
        let Some(text) = params.get(name).filter(|text| *text != "0") else {
            return Ok(None);
        };
        let parsed = text.parse::<jiff::SignedDuration>().ok();
        let ns = parsed.and_then(|duration| i64::try_from(duration.as_nanos()).ok());
        let wrong = || {
            invalid(
                name,
                &format!("expected a duration such as 1.5s, 100ms or 500us, found {text:?}"),
            )
        };
        let ns = ns.and_then(|ns| u64::try_from(ns).ok()).ok_or_else(wrong)?;
        Ok((ns > 0).then_some(ns))
    };
    match (duration(min)?, duration(max)?) {
        (Some(min_ns), Some(max_ns)) if max_ns < min_ns => {
            Err(invalid(max, &format!("it must not be less than {min}")))
        }
        bounds => Ok(bounds),
    }
}

/// Returns the maximum number of traces that the parameter `name` asks for, or `default` if it is missing or 0. Fails
/// above `MAX_TRACES`.
pub(super) fn trace_limit(params: &Params, name: &str, default: usize) -> Result<usize, ApiError> {
    match params.count(name)? {
        None | Some(0) => Ok(default),
        Some(limit @ ..=MAX_TRACES) => Ok(limit),
        Some(limit) => Err(invalid(
            name,
            &format!("expected at most {MAX_TRACES}, found {limit}"),
        )),
    }
}

pub(super) fn trace_id(name: &str, text: &str) -> Result<TraceId, ApiError> {
    text.parse()
        .map_err(|error: IdError| invalid(name, &error.to_string()))
}

/// Parses all values of a repeated parameter as trace ids.
pub(super) fn trace_ids(params: &Params, name: &str) -> Result<Vec<TraceId>, ApiError> {
    params.all(name).iter().map(|text| trace_id(name, text)).collect()
}

/// Parses each value of a parameter as a JSON object of attributes, and returns all their keys and values.
pub(super) fn json_tags(params: &Params, name: &str) -> Result<Vec<(String, String)>, ApiError> {
    let mut tags = Vec::new();
    for text in params.all(name).iter().filter(|text| !text.is_empty()) {
        let expected = r#"expected a JSON object of strings, such as {"error":"true"}"#;
        let wrong = |error| invalid(name, &format!("{expected}: {error}"));
        tags.extend(serde_json::from_str::<BTreeMap<String, String>>(text).map_err(wrong)?);
    }
    Ok(tags)
}

pub(super) fn required<'a>(params: &'a Params, name: &str) -> Result<&'a str, ApiError> {
    params.get(name).ok_or_else(|| invalid(name, "it is required"))
}

/// Fails if any of these parameters is set.
pub(super) fn refuse(params: &Params, names: &[&str], why: &str) -> Result<(), ApiError> {
    let set = names.iter().find(|name| params.get(name).is_some());
    set.map_or(Ok(()), |name| Err(invalid(name, why)))
}
