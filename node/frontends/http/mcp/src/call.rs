//! What all tools share: the node, the caller, and the parsing of times, steps and search words.

use quorate_api::{ApiError, Caller};
use quorate_attribute::Window;
use quorate_backend::Apis;
use quorate_config::time;
use quorate_http_server::params::{MAX_POINTS, invalid, parse_duration_ms};
use quorate_records_api::NS_PER_MS;
use quorate_series::show_time_ms;

const DEFAULT_RANGE_MS: i64 = 3_600_000;
/// The latest time that is accepted. It is in the year 2262, when nanoseconds overflow an `i64`. A time in Unix
/// milliseconds that is mistaken for seconds is far beyond this limit.
const LATEST_MS: i64 = i64::MAX / NS_PER_MS as i64;
/// The maximum number of steps if the call gives no step. For a range of one day, that is one step per minute.
const DEFAULT_STEPS: i64 = 1_440;
const ROUND_STEPS_S: [i64; 11] = [15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 21_600, 86_400];

/// The call of a tool.
pub(crate) struct Call {
    pub(crate) apis: Apis,
    pub(crate) caller: Caller,
    pub(crate) now_ms: i64,
}

/// An inclusive time range in Unix milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Range {
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
}

/// The times at which a range query is evaluated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Steps {
    pub(crate) range: Range,
    pub(crate) step_ms: i64,
}

impl Call {
    /// The time of the argument `time`, if it is given.
    pub(crate) fn time(&self, text: Option<&str>) -> Result<Option<i64>, ApiError> {
        text.map(|text| read_time("time", text, self.now_ms)).transpose()
    }

    /// The range of the arguments `start` and `end`. By default it is the last hour.
    pub(crate) fn range(&self, start: Option<&str>, end: Option<&str>) -> Result<Range, ApiError> {
        // Round to whole seconds, which take fewer characters in the result. Round up, so that no stored data is left
        // out.
        let now_ms = (self.now_ms / 1_000 + 1) * 1_000;
        let end_ms = read_time("end", end.unwrap_or("now"), now_ms)?;
        let start_ms = match start {
            Some(text) => read_time("start", text, now_ms)?,
            None => (end_ms - DEFAULT_RANGE_MS).max(0),
        };
        if end_ms < start_ms {
            let [start, end, now] = [start_ms, end_ms, now_ms].map(show_time_ms);
            return Err(invalid(
                "start",
                &format!("{start} is after the end, {end}; it is now {now}"),
            ));
        }
        Ok(Range { start_ms, end_ms })
    }
}

fn read_time(name: &str, text: &str, now_ms: i64) -> Result<i64, ApiError> {
    match time::parse(text, now_ms) {
        Ok(time_ms @ 0..=LATEST_MS) => Ok(time_ms),
        Ok(_) => Err(invalid(
            name,
            "it is out of range; a number is Unix seconds, not milliseconds",
        )),
        Err(expected) => Err(invalid(name, &expected)),
    }
}

/// A duration above 0 in milliseconds, if it is given.
pub(crate) fn duration_ms(name: &str, text: Option<&str>) -> Result<Option<i64>, ApiError> {
    let read = |text| match parse_duration_ms(text) {
        Ok(duration_ms @ 1..) => Ok(duration_ms),
        _ => Err(invalid(name, "expected a duration like 15s, 5m or 1h30m")),
    };
    text.map(read).transpose()
}

impl Range {
    /// Converts the range to a window for spans and lines. The whole last millisecond is included.
    pub(crate) fn window(self) -> Window {
        Window {
            start_ns: self.start_ms.unsigned_abs() * NS_PER_MS,
            end_ns: (self.end_ms.unsigned_abs() + 1) * NS_PER_MS - 1,
        }
    }

    /// Divides the range into steps of the argument `step`. Without that argument, a step is chosen, and the start is
    /// moved so that the last step falls on the end of the range, because the newest value matters most.
    pub(crate) fn steps(self, step: Option<&str>) -> Result<Steps, ApiError> {
        let length_ms = self.end_ms - self.start_ms;
        let Some(step_ms) = duration_ms("step", step)? else {
            let least_s = length_ms.unsigned_abs().div_ceil(DEFAULT_STEPS as u64 * 1_000) as i64;
            let round_s = ROUND_STEPS_S.into_iter().find(|step_s| *step_s >= least_s);
            let step_ms = round_s.unwrap_or(least_s) * 1_000;
            let start_ms = self.start_ms + length_ms % step_ms;
            let range = Range { start_ms, ..self };
            return Ok(Steps { range, step_ms });
        };
        if length_ms / step_ms > MAX_POINTS {
            let message =
                format!("a range has at most {MAX_POINTS} steps; use a larger step, or leave it out");
            return Err(invalid("step", &message));
        }
        Ok(Steps { range: self, step_ms })
    }
}

/// The argument `search`: words that must all occur, whatever their case.
pub(crate) struct Words(Vec<String>);

impl Words {
    /// The maximum number of words in a search. More would make the search of a long list slow.
    const MAX: usize = 10;

    pub(crate) fn of(search: Option<&str>) -> Result<Words, ApiError> {
        let words = Vec::from_iter(
            search
                .unwrap_or_default()
                .split_whitespace()
                .map(str::to_lowercase),
        );
        if words.len() > Words::MAX {
            return Err(invalid(
                "search",
                &format!("expected at most {} words", Words::MAX),
            ));
        }
        Ok(Words(words))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn are_in(&self, texts: &[&str]) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let text = texts.join(" ").to_lowercase();
        self.0.iter().all(|word| text.contains(word))
    }
}
