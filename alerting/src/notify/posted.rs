//! Reads the JSON that clients post to Alertmanager's API: alerts and silences.

use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::civil::date;
use jiff::fmt::temporal::Pieces;
use quorate_series::{LabelError, Labels};
use serde::Deserialize;

use super::{Alert, Silence, SilenceMatcher};

/// The maximum number of invalid alerts that the error message of a batch names.
const MAX_NAMED_ALERTS: usize = 10;
/// The maximum number of characters of the input that an error message quotes.
const MAX_QUOTED_CHARS: usize = 200;

/// Why a body is refused as a whole.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PostedError {
    /// The body is not JSON, or has the wrong shape.
    #[error("expected {expected}: {why}")]
    Shape {
        /// What the API route expects.
        expected: &'static str,
        /// What is wrong, and where.
        why: String,
    },
    /// A time can't be read.
    #[error("{field}: expected a time such as 2026-01-31T14:05:00Z, found {found:?}")]
    Time {
        /// The name of the field.
        field: &'static str,
        /// The value of the field.
        found: String,
    },
    /// A silence has annotations, which nodes don't store.
    #[error("annotations: a silence can't have any here; put their text into the comment")]
    SilenceAnnotations,
}

/// Why one alert of a batch is left out.
#[derive(Debug, thiserror::Error)]
enum InvalidAlert {
    #[error("at least one label pair required")]
    NoLabels,
    #[error("invalid label set: {0}")]
    Labels(#[from] LabelError),
    #[error("invalid annotations: one has no name")]
    AnnotationName,
    #[error("start time must be before end time")]
    EndsBeforeStart,
}

/// A batch of alerts. As in Alertmanager, the valid alerts are accepted even if others are refused.
#[derive(Debug, PartialEq)]
pub struct PostedAlerts {
    /// The valid alerts. A time that the client left out is 0.
    pub alerts: Vec<Alert>,
    /// A message that says which alerts are invalid, and why. `None` if all alerts are valid.
    pub refusal: Option<String>,
}

/// A new silence, or a change to an existing silence.
#[derive(Debug, PartialEq, Eq)]
pub struct PostedSilence {
    /// The id of the silence to change, or `None` for a new silence.
    pub id: Option<String>,
    /// The silence, not yet validated by [`Silence::check`].
    pub silence: Silence,
}

/// Labels or annotations. A value may be `null`, which Go reads as an empty string.
type Texts = BTreeMap<String, Option<String>>;

/// A posted alert. Alertmanager's keys are case-insensitive, because Go's JSON decoder ignores case. The aliases accept
/// some of the other spellings.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AlertJson {
    #[serde(alias = "Labels")]
    labels: Option<Texts>,
    #[serde(alias = "Annotations")]
    annotations: Option<Texts>,
    #[serde(alias = "StartsAt", alias = "startsat")]
    starts_at: Option<String>,
    #[serde(alias = "EndsAt", alias = "endsat")]
    ends_at: Option<String>,
    #[serde(rename = "generatorURL", alias = "generatorUrl", alias = "GeneratorURL")]
    generator_url: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SilenceJson {
    id: Option<String>,
    matchers: Vec<MatcherJson>,
    starts_at: String,
    ends_at: String,
    created_by: String,
    comment: String,
    annotations: Option<Texts>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MatcherJson {
    name: String,
    value: String,
    is_regex: bool,
    /// Whether the matcher is positive (`=` or `=~`). Old clients leave this field out, which means `true`.
    is_equal: Option<bool>,
}

/// Reads the body of `POST /api/v2/alerts`.
pub fn read_alerts(body: &[u8], now_ms: i64) -> Result<PostedAlerts, PostedError> {
    let posted: Vec<Option<AlertJson>> = parse(body, "a list of alerts")?;
    let total = posted.len();
    let mut alerts = Vec::new();
    let mut named = Vec::new();
    for (number, json) in (1_usize..).zip(posted) {
        let json = json.unwrap_or_default();
        let starts_at_ms = time_ms("startsAt", json.starts_at.as_deref().unwrap_or_default())?;
        let ends_at_ms = time_ms("endsAt", json.ends_at.as_deref().unwrap_or_default())?;
        match alert(json, starts_at_ms, ends_at_ms, now_ms) {
            Ok(alert) => alerts.push(alert),
            Err(why) if named.len() < MAX_NAMED_ALERTS => named.push(format!("alert {number}: {why}")),
            Err(_) => {}
        }
    }
    let refusal = (!named.is_empty()).then(|| {
        let taken = alerts.len();
        let named = named.join("; ");
        format!("{taken} of {total} alerts were taken; {named}")
    });
    Ok(PostedAlerts { alerts, refusal })
}

fn alert(json: AlertJson, starts_at_ms: i64, ends_at_ms: i64, now_ms: i64) -> Result<Alert, InvalidAlert> {
    let pairs = json.labels.into_iter().flatten();
    let labels = Labels::from_pairs(pairs.filter_map(|(name, value)| Some((name, value?))))?;
    if labels.is_empty() {
        return Err(InvalidAlert::NoLabels);
    }
    let annotations = json.annotations.into_iter().flatten();
    let annotations: BTreeMap<_, _> = annotations
        .map(|(name, text)| (name, text.unwrap_or_default()))
        .collect();
    if annotations.contains_key("") {
        return Err(InvalidAlert::AnnotationName);
    }
    if ends_at_ms != 0 && ends_at_ms < starts_at_ms {
        return Err(InvalidAlert::EndsBeforeStart);
    }
    // If the client gave no start time, the start time stays 0 here, and is later set to the time at which the alert
    // was received. But if the alert has already ended, its end time is used as its start time.
    let begins_at_end = starts_at_ms == 0 && ends_at_ms <= now_ms;
    Ok(Alert {
        labels,
        annotations: annotations.into(),
        starts_at_ms: if begins_at_end { ends_at_ms } else { starts_at_ms },
        ends_at_ms,
        updated_at_ms: 0,
        generator_url: json.generator_url.unwrap_or_default().into(),
    })
}

/// Reads the body of `POST /api/v2/silences`.
pub fn read_silence(body: &[u8]) -> Result<PostedSilence, PostedError> {
    let json: SilenceJson = parse(body, "a silence")?;
    if json.annotations.is_some_and(|texts| !texts.is_empty()) {
        return Err(PostedError::SilenceAnnotations);
    }
    let matchers = json.matchers.into_iter().map(|matcher| SilenceMatcher {
        name: matcher.name,
        value: matcher.value,
        is_regex: matcher.is_regex,
        is_equal: matcher.is_equal.unwrap_or(true),
    });
    Ok(PostedSilence {
        id: json.id.filter(|id| !id.is_empty()),
        silence: Silence {
            matchers: matchers.collect(),
            starts_at_ms: time_ms("startsAt", &json.starts_at)?,
            ends_at_ms: time_ms("endsAt", &json.ends_at)?,
            updated_at_ms: 0,
            created_by: json.created_by,
            comment: json.comment,
        },
    })
}

fn parse<'a, T: Deserialize<'a>>(body: &'a [u8], expected: &'static str) -> Result<T, PostedError> {
    serde_json::from_slice(body).map_err(|error| PostedError::Shape {
        expected,
        why: shortened(&error.to_string()),
    })
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_QUOTED_CHARS).collect()
}

/// Parses a time into Unix milliseconds, from 0 to the end of the year 9999. An empty text and Go's zero time are 0,
/// and a time without an offset is in UTC.
fn time_ms(field: &'static str, text: &str) -> Result<i64, PostedError> {
    if text.is_empty() {
        return Ok(0);
    }
    let pieces = Pieces::parse(text).ok();
    let pieces = pieces.filter(|pieces| pieces.offset().is_some() || pieces.time_zone_annotation().is_none());
    let pieces = pieces.ok_or_else(|| PostedError::Time {
        field,
        found: shortened(text),
    })?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let local_ms = local.duration_since(date(1970, 1, 1).at(0, 0, 0, 0)).as_millis();
    let offset_seconds = pieces.to_numeric_offset().map_or(0, |offset| offset.seconds());
    // People write 9999-12-31 for "never". That date is one day after the latest time that can be formatted, so later
    // times are clamped to that time.
    let last_ms = Timestamp::MAX.as_second() * 1_000;
    let time_ms = i64::try_from(local_ms - i128::from(offset_seconds) * 1_000).unwrap_or(last_ms);
    // The result 0 means "no time", which Go writes as the year 1. A time after the year 1 and before 1970 is a real
    // time in the past, so it is clamped to 1 instead of 0.
    Ok(time_ms.clamp(i64::from(local.year() > 1), last_ms))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::notify::show_time;

    const NOW_MS: i64 = 1_800_000_000_000;

    fn read(body: &serde_json::Value) -> PostedAlerts {
        read_alerts(body.to_string().as_bytes(), NOW_MS).unwrap()
    }

    #[test]
    fn null_stands_for_what_is_left_out() {
        let with_nulls = read(&json!([{
            "labels": {"alertname": "BackupLate", "empty": "", "nothing": null},
            "annotations": null, "startsAt": null, "endsAt": null, "generatorURL": null,
        }]));
        assert_eq!(
            with_nulls,
            read(&json!([{"labels": {"alertname": "BackupLate"}}]))
        );
        assert_eq!((with_nulls.alerts.len(), with_nulls.refusal), (1, None));
    }

    #[test]
    fn times_have_the_forms_that_alertmanager_takes_and_stay_in_range() {
        for (text, expected) in [
            ("2026-01-31T14:05:06.789123456Z", "2026-01-31T14:05:06.789Z"),
            ("2026-01-31T14:05:06+01:00", "2026-01-31T13:05:06.000Z"),
            ("2026-01-31T14:05:06.5-0230", "2026-01-31T16:35:06.500Z"),
            ("2026-01-31T14:05:06.123456", "2026-01-31T14:05:06.123Z"),
            ("2026-01-31 14:05:06", "2026-01-31T14:05:06.000Z"),
            ("2026-01-31T14:05Z", "2026-01-31T14:05:00.000Z"),
            ("2026-01-31", "2026-01-31T00:00:00.000Z"),
            ("1970-01-01T00:00:00Z", "1970-01-01T00:00:00.001Z"),
            ("0001-01-01T00:00:00.000Z", "0001-01-01T00:00:00Z"),
            ("-009999-01-01T00:00:00+25:59", "0001-01-01T00:00:00Z"),
            ("9999-12-31T23:59:59-25:59", "9999-12-30T22:00:00.000Z"),
        ] {
            assert_eq!(show_time(time_ms("endsAt", text).unwrap()), expected, "{text}");
        }
        for text in [
            "soon",
            "2026-02-30",
            "10000-01-01",
            "2026-01-31T14:05[Asia/Tokyo]",
        ] {
            let error = time_ms("endsAt", text).unwrap_err().to_string();
            assert!(error.starts_with("endsAt: expected a time"), "{error}");
        }
    }

    #[test]
    fn valid_alerts_of_a_batch_are_kept_and_the_others_named() {
        let posted = read(&json!([
            {"labels": {"alertname": ""}},
            {"labels": {"alertname": "Good"}},
            null,
            {"labels": {"a": "b"}, "startsAt": "2026-01-02", "endsAt": "2026-01-01"},
            {"labels": {"a": "b"}, "annotations": {"": "c"}},
        ]));
        assert_eq!(posted.alerts[0].labels.get("alertname"), Some("Good"));
        assert_eq!(
            posted.refusal.unwrap(),
            "1 of 5 alerts were taken; alert 1: at least one label pair required; \
             alert 3: at least one label pair required; alert 4: start time must be before end time; \
             alert 5: invalid annotations: one has no name"
        );
        let many = read(&json!(vec![json!({}); 1_000])).refusal.unwrap();
        assert_eq!(many.matches("required").count(), MAX_NAMED_ALERTS);
    }

    #[test]
    fn an_alert_that_has_ended_does_not_begin_after_its_end() {
        let start = |end: &str| read(&json!([{"labels": {"a": "b"}, "endsAt": end}])).alerts[0].starts_at_ms;
        assert_eq!(start("1970-01-02"), 86_400_000);
        assert_eq!(start("2100-01-01"), 0);
    }

    #[test]
    fn a_silence_may_have_empty_annotations_only() {
        let with = |annotations: serde_json::Value| {
            let silence = json!({
                "id": "", "matchers": [{"name": "a", "value": "b", "isRegex": false, "isEqual": null}],
                "startsAt": "2026-01-31T14:05:00", "endsAt": "9999-12-31T23:59:59Z",
                "createdBy": "me", "comment": "", "annotations": annotations,
            });
            read_silence(silence.to_string().as_bytes())
        };
        let posted = with(json!({})).unwrap();
        assert!(posted.id.is_none() && posted.silence.matchers[0].is_equal);
        assert_eq!(with(json!(null)), Ok(posted));
        assert_eq!(with(json!({"ticket": "7"})), Err(PostedError::SilenceAnnotations));
    }
}
