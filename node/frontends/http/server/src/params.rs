//! The request parameters of the query API. Parameters from the form and from the URL are merged, and times and
//! durations are parsed as in Prometheus.

use std::time::Duration;

use http::HeaderMap;
use http::header::CACHE_CONTROL;
use jiff::civil::date;
use jiff::fmt::temporal::Pieces;
use quorate_api::{ApiError, Charge, ReadLevel, ReadOptions};
use quorate_config::duration;
use quorate_proto::ErrorCode;

/// The earliest time there is, in milliseconds: Prometheus's `MinTime`.
pub const MIN_TIME_MS: i64 = (i64::MIN / 1_000 + 62_135_596_801) * 1_000;
/// The latest time there is, in milliseconds: Prometheus's `MaxTime`.
pub const MAX_TIME_MS: i64 = (i64::MAX / 1_000 - 62_135_596_801) * 1_000 + 999;
/// The maximum number of points of a series in one response.
pub const MAX_POINTS: i64 = 11_000;
/// The maximum number of parameters in a request.
const MAX_PARAMETERS: usize = 10_000;

/// All parameters of a request. The parameters of the body come first, so they take precedence if only one value is
/// read.
#[derive(Debug, Default)]
pub struct Params {
    pairs: Vec<(String, String)>,
    /// Whether the response must neither be read from a cache nor be stored in one.
    no_store: bool,
    /// The charges for the memory of the request's texts. They are released when the parameters are dropped.
    _charges: Vec<Charge>,
}

impl Params {
    /// Decodes a form body and a URL's query.
    pub fn new(body: &[u8], url_query: &[u8]) -> Result<Params, ApiError> {
        let mut pairs = Vec::new();
        for encoded in [body, url_query] {
            for pair in form_urlencoded::parse(encoded) {
                if pairs.len() == MAX_PARAMETERS {
                    return Err(bad_data(format!("expected at most {MAX_PARAMETERS} parameters")));
                }
                pairs.push((pair.0.into_owned(), pair.1.into_owned()));
            }
        }
        Ok(Params {
            pairs,
            ..Params::default()
        })
    }

    /// Keeps `charges` until the parameters are dropped.
    pub fn with_charges(self, charges: Vec<Charge>) -> Params {
        Params {
            _charges: charges,
            ..self
        }
    }

    /// Heeds `Cache-Control: no-store`, as Mimir and Thanos do.
    pub fn with_headers(self, headers: &HeaderMap) -> Params {
        let mut directives = headers
            .get_all(CACHE_CONTROL)
            .iter()
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        Params {
            no_store: directives.any(|directive| directive.trim().eq_ignore_ascii_case("no-store")),
            ..self
        }
    }

    /// Returns the first value of a parameter. An empty value counts as missing.
    pub fn get(&self, name: &str) -> Option<&str> {
        let first = self.pairs.iter().find(|(key, _)| key == name)?;
        Some(first.1.as_str()).filter(|value| !value.is_empty())
    }

    /// All values of a parameter.
    pub fn all(&self, name: &str) -> Vec<String> {
        self.pairs
            .iter()
            .filter(|(key, _)| key == name)
            .map(|(_, value)| value.clone())
            .collect()
    }

    /// Returns a required time parameter, in Unix milliseconds.
    pub fn time(&self, name: &str) -> Result<i64, ApiError> {
        parse_time_ms(self.get(name).unwrap_or_default()).map_err(|message| invalid(name, &message))
    }

    /// Returns a time parameter in Unix milliseconds, or `default_ms` if it is missing.
    pub fn time_or(&self, name: &str, default_ms: i64) -> Result<i64, ApiError> {
        let Some(text) = self.get(name) else {
            return Ok(default_ms);
        };
        let explain = |message: String| invalid(name, &format!("invalid time value for '{name}': {message}"));
        parse_time_ms(text).map_err(explain)
    }

    /// A duration in milliseconds, if given.
    pub fn duration_ms(&self, name: &str) -> Result<Option<i64>, ApiError> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        parse_duration_ms(text)
            .map(Some)
            .map_err(|message| invalid(name, &message))
    }

    /// Returns the parameter `limit`, or `None` if it is missing or 0, which both mean no limit.
    pub fn limit(&self) -> Result<Option<usize>, ApiError> {
        let Some(text) = self.get("limit") else {
            return Ok(None);
        };
        match text.parse::<i64>() {
            Ok(limit) if limit < 0 => Err(invalid("limit", "limit must be non-negative")),
            Ok(0) => Ok(None),
            Ok(limit) => Ok(Some(usize::try_from(limit).unwrap_or(usize::MAX))),
            Err(_) => Err(invalid(
                "limit",
                &format!("cannot parse {text:?} to a whole number"),
            )),
        }
    }

    /// A number that is 0 or more, if given.
    pub fn count(&self, name: &str) -> Result<Option<usize>, ApiError> {
        let wrong = |text| invalid(name, &format!("expected a whole number from 0, found {text:?}"));
        let count = self.get(name).map(|text| text.parse().map_err(|_| wrong(text)));
        count.transpose()
    }

    /// How long the query may take: the requested time, at most `max`.
    pub fn timeout(&self, max: Duration) -> Result<Duration, ApiError> {
        let Some(requested_ms) = self.duration_ms("timeout")? else {
            return Ok(max);
        };
        Ok(Duration::from_millis(u64::try_from(requested_ms).unwrap_or(0)).min(max))
    }

    /// Returns `lookback_delta` in milliseconds. As in Prometheus, the parameter applies only if it is above 0.
    /// Otherwise the configured value applies.
    pub fn lookback_ms(&self) -> Result<Option<i64>, ApiError> {
        let Some(text) = self.get("lookback_delta") else {
            return Ok(None);
        };
        let failed = |message| bad_data(format!("error parsing lookback delta duration: {message}"));
        let lookback_ms = parse_duration_ms(text).map_err(failed)?;
        Ok(Some(lookback_ms).filter(|lookback_ms| *lookback_ms > 0))
    }

    /// Reads the options of a read:
    /// - `read` and `max_staleness`. Either is enough alone, because a bound on staleness implies a bounded read.
    /// - `partial_response`, as in Thanos.
    /// - `push_down`.
    /// - `nocache`, as in VictoriaMetrics.
    pub fn read_options(&self) -> Result<ReadOptions, ApiError> {
        let max_staleness_ms = match self.duration_ms("max_staleness")? {
            None => None,
            Some(ms) if ms > 0 => u64::try_from(ms).ok(),
            Some(_) => return Err(invalid("max_staleness", "expected a duration above 0")),
        };
        let level = match self.get("read") {
            None => max_staleness_ms.map(|_| ReadLevel::Bounded),
            Some(name) => Some(ReadLevel::from_name(name).ok_or_else(|| {
                invalid(
                    "read",
                    &format!("expected linearizable, bounded or local, found {name:?}"),
                )
            })?),
        };
        if max_staleness_ms.is_some() && level != Some(ReadLevel::Bounded) {
            return Err(invalid(
                "max_staleness",
                "expected only together with read=bounded",
            ));
        }
        Ok(ReadOptions {
            level,
            max_staleness_ms,
            partial_response: self.flag("partial_response")?.unwrap_or(false),
            no_push_down: self.flag("push_down")? == Some(false),
            no_cache: self.no_store || self.flag("nocache")?.unwrap_or(false),
        })
    }

    /// Returns a boolean parameter, if it is given. All spellings that Go accepts are accepted.
    pub fn flag(&self, name: &str) -> Result<Option<bool>, ApiError> {
        match self.get(name) {
            None | Some("") => Ok(None),
            Some("1" | "t" | "T" | "true" | "TRUE" | "True") => Ok(Some(true)),
            Some("0" | "f" | "F" | "false" | "FALSE" | "False") => Ok(Some(false)),
            Some(other) => Err(invalid(name, &format!("expected true or false, found {other:?}"))),
        }
    }

    /// Start, end and step of a range query, in milliseconds.
    pub fn range_ms(&self) -> Result<(i64, i64, i64), ApiError> {
        let start_ms = self.time("start")?;
        let end_ms = self.time("end")?;
        if end_ms < start_ms {
            return Err(invalid("end", "end timestamp must not be before start time"));
        }
        let step = self.get("step").unwrap_or_default();
        let step_ms = parse_duration_ms(step).map_err(|message| invalid("step", &message))?;
        if step_ms <= 0 {
            let message =
                "zero or negative query resolution step widths are not accepted. Try a positive integer";
            return Err(invalid("step", message));
        }
        if end_ms.saturating_sub(start_ms) / step_ms > MAX_POINTS {
            let message = "exceeded maximum resolution of 11,000 points per timeseries. \
                           Try decreasing the query resolution (?step=XX)";
            return Err(bad_data(message.into()));
        }
        Ok((start_ms, end_ms, step_ms))
    }
}

/// Returns the error for an invalid parameter, worded as in Prometheus.
pub fn invalid(name: &str, message: &str) -> ApiError {
    bad_data(format!("invalid parameter \"{name}\": {message}"))
}

fn bad_data(message: String) -> ApiError {
    ApiError::new(ErrorCode::BadData, message)
}

/// Parses a time into Unix milliseconds. The text is either seconds as a float, RFC 3339, or one of the two texts that
/// Prometheus writes for its minimum and maximum time.
pub fn parse_time_ms(text: &str) -> Result<i64, String> {
    let unreadable = || format!("cannot parse {text:?} to a valid timestamp");
    if let Ok(seconds) = text.parse::<f64>() {
        let ms = (seconds * 1_000.0).round();
        let representable = ms.is_finite() && ms >= MIN_TIME_MS as f64 && ms <= MAX_TIME_MS as f64;
        return if representable {
            Ok(ms as i64)
        } else {
            Err(unreadable())
        };
    }
    match text {
        "-292273086-05-16T16:47:06Z" => return Ok(MIN_TIME_MS),
        "292277025-08-18T07:12:54.999999999Z" | "+292277025-08-18T07:12:54.999999999Z" => {
            return Ok(MAX_TIME_MS);
        }
        _ => {}
    }
    date_ms(text).ok_or_else(unreadable)
}

/// Parses an RFC 3339 time. It supports times up to the last second of the year 9999, which some clients use to mean
/// "forever". `jiff::Timestamp` isn't used, because its range ends a day before that.
fn date_ms(text: &str) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    let offset = pieces.to_numeric_offset()?;
    let local = pieces.date().to_datetime(pieces.time()?);
    let since_1970 = local.duration_since(date(1970, 1, 1).at(0, 0, 0, 0)).as_nanos();
    let ms = i64::try_from(since_1970.div_euclid(1_000_000)).ok()?;
    Some(ms - i64::from(offset.seconds()) * 1_000)
}

/// Parses a duration into milliseconds. The text is either seconds as a float, or a Prometheus duration such as `5m`.
pub fn parse_duration_ms(text: &str) -> Result<i64, String> {
    let unreadable = || format!("cannot parse {text:?} to a valid duration");
    if let Ok(seconds) = text.parse::<f64>() {
        let ms = seconds * 1_000.0;
        // Refuse durations that overflow 64 bits of nanoseconds, as Prometheus does.
        if ms.is_nan() || ms.abs() > i64::MAX as f64 / 1e6 {
            return Err(format!("{}. It overflows int64", unreadable()));
        }
        return Ok(ms as i64);
    }
    let duration = duration::parse(text).ok_or_else(unreadable)?;
    let ms = i64::try_from(duration.as_nanos()).map(|ns| ns / 1_000_000);
    ms.map_err(|_| unreadable())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn params(body: &str, url: &str) -> Params {
        Params::new(body.as_bytes(), url.as_bytes()).unwrap()
    }

    #[test]
    fn body_and_url_are_merged_and_the_body_wins() {
        let merged = params("query=a%2Bb&match%5B%5D=x", "query=c&match[]=y&time=1&empty=");
        assert_eq!(merged.get("query"), Some("a+b"));
        assert_eq!(merged.all("match[]"), ["x", "y"]);
        assert_eq!(merged.get("time"), Some("1"));
        assert_eq!((merged.get("empty"), merged.get("none")), (None, None));
        let many = "a=1&".repeat(MAX_PARAMETERS + 1);
        assert!(Params::new(many.as_bytes(), b"").is_err());
    }

    #[test]
    fn times() {
        for (text, ms) in [
            ("0", 0),
            ("1435781451.781", 1_435_781_451_781),
            ("1.0005", 1_001),
            ("-1.5", -1_500),
            ("1e3", 1_000_000),
            ("2015-06-03T13:21:58.555Z", 1_433_337_718_555),
            ("2015-06-03T14:21:58.555+01:00", 1_433_337_718_555),
            ("1969-12-31T23:59:59.9995Z", -1),
            ("9999-12-31T23:59:59Z", 253_402_300_799_000),
            ("-292273086-05-16T16:47:06Z", MIN_TIME_MS),
            ("292277025-08-18T07:12:54.999999999Z", MAX_TIME_MS),
        ] {
            assert_eq!(parse_time_ms(text), Ok(ms), "{text}");
        }
        for text in [
            "",
            "x",
            "NaN",
            "inf",
            "1e300",
            "2015-06-03",
            "2015-06-03T13:21:58",
            "30s",
        ] {
            assert!(parse_time_ms(text).is_err(), "{text}");
        }
        assert_eq!(params("", "").time_or("time", 5), Ok(5));
        assert_eq!(
            params("", "start=x").time("start").unwrap_err().message,
            "invalid parameter \"start\": cannot parse \"x\" to a valid timestamp"
        );
        assert_eq!(
            params("", "time=x").time_or("time", 5).unwrap_err().message,
            "invalid parameter \"time\": invalid time value for 'time': cannot parse \"x\" to a valid timestamp"
        );
    }

    #[test]
    fn durations() {
        for (text, ms) in [
            ("15", 15_000),
            ("0.5", 500),
            ("1m", 60_000),
            ("1h30m", 5_400_000),
            ("-1", -1_000),
            ("300ms", 300),
        ] {
            assert_eq!(parse_duration_ms(text), Ok(ms), "{text}");
        }
        for text in ["", "x", "1e300", "NaN", "-inf", "1 m", "300y"] {
            assert!(parse_duration_ms(text).is_err(), "{text}");
        }
    }

    #[test]
    fn ranges() {
        let range = |url: &str| params("", url).range_ms().map_err(|error| error.message);
        assert_eq!(range("start=0&end=11000&step=1"), Ok((0, 11_000_000, 1_000)));
        assert!(
            range("start=0&end=11001&step=1")
                .unwrap_err()
                .starts_with("exceeded maximum resolution")
        );
        assert!(
            range("start=2&end=1&step=1")
                .unwrap_err()
                .contains("must not be before")
        );
        for step in ["0", "-1", "0.0001"] {
            assert!(
                range(&format!("start=0&end=1&step={step}"))
                    .unwrap_err()
                    .contains("zero or negative"),
                "{step}"
            );
        }
        assert!(range("end=1&step=1").unwrap_err().contains("\"start\""));
        assert!(range("start=0&end=1").unwrap_err().contains("\"step\""));
        // The longest range must not overflow.
        let all = format!("start={}&end={}&step=1", MIN_TIME_MS / 1_000, MAX_TIME_MS / 1_000);
        assert!(range(&all).is_err());
    }

    #[test]
    fn read_options() {
        let read = |url: &str| params("", url).read_options();
        assert_eq!(read(""), Ok(ReadOptions::default()));
        assert_eq!(
            read("read=local"),
            Ok(ReadOptions {
                level: Some(ReadLevel::Local),
                ..ReadOptions::default()
            })
        );
        let partial = ReadOptions {
            partial_response: true,
            no_push_down: true,
            no_cache: true,
            ..ReadOptions::default()
        };
        assert_eq!(read("partial_response=true&push_down=0&nocache=1"), Ok(partial));
        assert_eq!(
            read("partial_response=false&push_down=1"),
            Ok(ReadOptions::default())
        );
        let mut headers = HeaderMap::new();
        for (value, no_cache) in [("no-cache, max-age=0", false), ("max-age=0, No-Store", true)] {
            headers.insert(CACHE_CONTROL, value.parse().unwrap());
            let read = params("", "").with_headers(&headers).read_options();
            assert_eq!(read.map(|read| read.no_cache), Ok(no_cache), "{value}");
        }
        let bounded = ReadOptions {
            level: Some(ReadLevel::Bounded),
            max_staleness_ms: Some(5_000),
            ..ReadOptions::default()
        };
        assert_eq!(read("read=bounded&max_staleness=5s"), Ok(bounded));
        assert_eq!(read("max_staleness=5"), Ok(bounded));
        for url in [
            "read=strong",
            "read=local&max_staleness=5s",
            "max_staleness=0",
            "max_staleness=x",
            "partial_response=maybe",
        ] {
            assert!(read(url).is_err(), "{url}");
        }
    }

    #[test]
    fn limits_and_timeouts() {
        assert_eq!(params("", "limit=5").limit(), Ok(Some(5)));
        assert_eq!(params("", "limit=0").limit(), Ok(None));
        assert!(params("", "limit=-1").limit().is_err());
        assert!(params("", "limit=x").limit().is_err());
        let max = Duration::from_secs(30);
        assert_eq!(params("", "").timeout(max), Ok(max));
        assert_eq!(params("", "timeout=1s").timeout(max), Ok(Duration::from_secs(1)));
        assert_eq!(params("", "timeout=1h").timeout(max), Ok(max));
        assert_eq!(params("", "lookback_delta=1m").lookback_ms(), Ok(Some(60_000)));
        assert_eq!(params("", "lookback_delta=0").lookback_ms(), Ok(None));
        assert_eq!(
            params("", "lookback_delta=x").lookback_ms().unwrap_err().message,
            "error parsing lookback delta duration: cannot parse \"x\" to a valid duration"
        );
    }
}
