//! Time intervals, during which a route is muted or active.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use quorate_go_template::go::local_zone;
use quorate_series::DAY_MS;
use quorate_yaml::{Diagnostics, Fields, Node};

const WEEKDAYS: [&str; 7] = [
    "sunday",
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
];
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// A time interval. An empty list of ranges matches every value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Interval {
    /// Ranges of minutes of the day. The end of a range is exclusive.
    times: Vec<(i64, i64)>,
    /// Ranges of weekdays, where 0 is Sunday.
    weekdays: Vec<(i64, i64)>,
    /// Ranges of days of the month. A negative day counts from the end of the month.
    days_of_month: Vec<(i64, i64)>,
    months: Vec<(i64, i64)>,
    years: Vec<(i64, i64)>,
    /// The time zone. `None` means UTC.
    location: Option<TimeZone>,
}

impl Interval {
    /// Whether the interval contains a moment.
    pub fn contains(&self, time_ms: i64) -> bool {
        let Ok(moment) = Timestamp::from_millisecond(time_ms) else {
            return false;
        };
        let time = moment.to_zoned_datetime(self.location.clone().unwrap_or(TimeZone::UTC));
        let within = |ranges: &[(i64, i64)], value: i64| {
            ranges.is_empty() || ranges.iter().any(|(from, to)| (*from..=*to).contains(&value))
        };
        let minute = i64::from(time.hour()) * 60 + i64::from(time.minute());
        let in_times =
            self.times.is_empty() || self.times.iter().any(|(from, to)| (*from..*to).contains(&minute));
        in_times
            && self.has_day(&time)
            && within(&self.weekdays, time.weekday().to_sunday_zero_offset().into())
            && within(&self.months, time.month().into())
            && within(&self.years, time.year().into())
    }

    /// Returns the interval with `zone` as its time zone, unless it names its own.
    pub(super) fn or_in(mut self, zone: &TimeZone) -> Interval {
        self.location.get_or_insert_with(|| zone.clone());
        self
    }

    /// Returns the total number of the interval's ranges of times, weekdays, days of the month, months and years.
    pub(super) fn ranges(&self) -> usize {
        let all = [
            &self.times,
            &self.weekdays,
            &self.days_of_month,
            &self.months,
            &self.years,
        ];
        all.into_iter().map(Vec::len).sum()
    }

    /// Returns the next time after `time_ms` at which the result of [`Interval::contains`] may change.
    pub(super) fn next_change_ms(&self, time_ms: i64) -> i64 {
        let Ok(moment) = Timestamp::from_millisecond(time_ms) else {
            return i64::MAX;
        };
        let zone = self.location.clone().unwrap_or(TimeZone::UTC);
        let of_day_ms = (time_ms + i64::from(zone.to_offset(moment).seconds()) * 1_000).rem_euclid(DAY_MS);
        let edges_ms = self
            .times
            .iter()
            .flat_map(|(from, to)| [from * 60_000, to * 60_000]);
        let next_ms = edges_ms
            .filter(|edge_ms| *edge_ms > of_day_ms)
            .fold(DAY_MS, i64::min);
        let clock_change = zone.following(moment).next();
        let clock_change_ms = clock_change.map_or(i64::MAX, |change| change.timestamp().as_millisecond());
        clock_change_ms.min(time_ms + next_ms - of_day_ms)
    }

    fn has_day(&self, time: &ZonedDateTime) -> bool {
        let last = i64::from(time.days_in_month());
        let from_start = |day: i64| if day < 0 { last + day + 1 } else { day };
        let has =
            |(from, to): &(i64, i64)| (from_start(*from)..=from_start(*to)).contains(&time.day().into());
        self.days_of_month.is_empty() || self.days_of_month.iter().any(has)
    }

    /// Parses an interval.
    pub(super) fn read(node: &Node, diagnostics: &Diagnostics) -> Interval {
        let mut fields = Fields::of(node, diagnostics);
        let interval = Interval {
            times: {
                let times = fields.list("times").iter();
                times.filter_map(|time| read_times(time, diagnostics)).collect()
            },
            weekdays: ranges(&mut fields, "weekdays", |text| {
                let at = WEEKDAYS.iter().position(|day| *day == text);
                at.and_then(|at| i64::try_from(at).ok())
                    .ok_or_else(|| IntervalError::Weekday(text.to_owned()))
            }),
            days_of_month: days_of_month(&mut fields),
            months: ranges(&mut fields, "months", |text| {
                let named = MONTHS.iter().position(|month| *month == text);
                let number = named
                    .and_then(|at| i64::try_from(at + 1).ok())
                    .or_else(|| text.parse().ok());
                number
                    .filter(|month| (1..=12).contains(month))
                    .ok_or_else(|| IntervalError::Month(text.to_owned()))
            }),
            years: ranges(&mut fields, "years", |text| {
                text.parse().map_err(|_| IntervalError::Year(text.to_owned()))
            }),
            location: fields.read("location", |name| match name {
                "Local" => Ok(local_zone()),
                _ => TimeZone::get(name),
            }),
        };
        fields.finish();
        interval
    }
}

/// Reads a list of ranges, each written as `a` or `a:b`.
fn ranges(
    fields: &mut Fields<'_>,
    key: &str,
    read: impl Fn(&str) -> Result<i64, IntervalError>,
) -> Vec<(i64, i64)> {
    let diagnostics = fields.diagnostics();
    let mut ranges = Vec::new();
    for (at, text) in fields.texts(key) {
        let lower = text.to_lowercase();
        let (from, to) = lower.split_once(':').unwrap_or((&lower, &lower));
        match (read(from.trim()), read(to.trim())) {
            (Ok(from), Ok(to)) if from <= to || key == "days_of_month" => ranges.push((from, to)),
            (Ok(_), Ok(_)) => diagnostics.at(at, format!("`{key}`: {text} ends before it begins")),
            (Err(error), _) | (_, Err(error)) => diagnostics.at(at, format!("`{key}`: {error}")),
        }
    }
    ranges
}

fn days_of_month(fields: &mut Fields<'_>) -> Vec<(i64, i64)> {
    let diagnostics = fields.diagnostics();
    let node = fields.node;
    let days = ranges(fields, "days_of_month", |text| {
        let day = text.parse().ok();
        day.filter(|day: &i64| *day != 0 && (-31..=31).contains(day))
            .ok_or_else(|| IntervalError::Day(text.to_owned()))
    });
    // One end of a range may count from the start of the month, and the other from the end of the month. So the order
    // of the two days is checked for February, the shortest month.
    let from_start = |day: i64| if day < 0 { 28 + day } else { day };
    for (from, to) in &days {
        if *from < 0 && *to > 0 {
            diagnostics.at(node, "end day must be negative if start day is negative");
        } else if from_start(*from) > from_start(*to) {
            diagnostics.at(node, format!("end day {to} is always before start day {from}"));
        }
    }
    days
}

fn read_times(node: &Node, diagnostics: &Diagnostics) -> Option<(i64, i64)> {
    let mut fields = Fields::of(node, diagnostics);
    let from = fields.read("start_time", minute);
    let to = fields.read("end_time", minute);
    fields.finish();
    match (from, to) {
        (Some(from), Some(to)) if from < to => return Some((from, to)),
        (Some(_), Some(_)) => {
            diagnostics.at(
                node,
                "start time cannot be equal or greater than end time; split a night at 24:00 into two ranges",
            );
        }
        _ => diagnostics.at(node, "both start and end times must be provided"),
    }
    None
}

fn minute(text: &str) -> Result<i64, IntervalError> {
    let parts = text
        .split_once(':')
        .filter(|(hours, minutes)| hours.len() == 2 && minutes.len() == 2);
    let minutes = parts.and_then(|(hours, minutes)| {
        let hours: i64 = hours.parse().ok()?;
        let minutes: i64 = minutes.parse().ok()?;
        let minute = hours * 60 + minutes;
        ((0..60).contains(&minutes) && (0..=24 * 60).contains(&minute)).then_some(minute)
    });
    minutes.ok_or_else(|| IntervalError::Time(text.to_owned()))
}

/// A value of a time interval that can't be parsed. The messages are Alertmanager's.
#[derive(Debug, thiserror::Error)]
enum IntervalError {
    #[error("{0} is not a valid weekday")]
    Weekday(String),
    #[error("{0} is not a valid day of the month: out of range")]
    Day(String),
    #[error("{0} is not a valid month")]
    Month(String),
    #[error("{0} is not a valid year")]
    Year(String),
    #[error("couldn't parse timestamp {0}, invalid format")]
    Time(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contains(interval: &str, time: &str) -> bool {
        let read = Diagnostics::gather(interval, Interval::read).unwrap();
        let time: Timestamp = time.parse().unwrap();
        read.contains(time.as_millisecond())
    }

    #[test]
    fn intervals_hold_what_they_say() {
        let office = "{times: [{start_time: '09:00', end_time: '17:00'}], weekdays: ['Monday:friday'], location: Europe/Berlin}";
        assert!(contains(office, "2026-12-21T08:00:00Z"));
        assert!(!contains(office, "2026-12-21T16:00:00Z"), "the end isn't in it");
        assert!(!contains(office, "2026-12-20T10:00:00Z"), "a Sunday");
        let month_end = "{days_of_month: ['-2:-1'], months: ['february', '4:5'], years: ['2026:2027']}";
        for (time, is_in) in [
            ("2026-02-27T00:00:00Z", true),
            ("2026-02-26T23:59:59Z", false),
            ("2026-05-31T12:00:00Z", true),
            ("2026-06-30T12:00:00Z", false),
            ("2028-02-29T12:00:00Z", false),
        ] {
            assert_eq!(contains(month_end, time), is_in, "{time}");
        }
        assert!(contains("{days_of_month: ['20:31']}", "2026-02-28T00:00:00Z"));
    }

    #[test]
    fn local_is_the_zone_of_the_node() {
        let interval = Diagnostics::gather("{location: Local}", Interval::read).unwrap();
        assert_eq!(interval.location, Some(local_zone()));
    }

    #[test]
    fn impossible_intervals_are_errors() {
        for text in [
            "{times: [{start_time: '17:00', end_time: '09:00'}]}",
            "{times: [{start_time: '9:00', end_time: '10:00'}]}",
            "{times: [{start_time: '09:00'}]}",
            "{weekdays: ['friday:monday']}",
            "{weekdays: [someday]}",
            "{days_of_month: ['0']}",
            "{days_of_month: ['-1:-5']}",
            "{days_of_month: ['-5:3']}",
            "{months: [13]}",
            "{location: Nowhere/City}",
        ] {
            assert!(Diagnostics::gather(text, Interval::read).is_err(), "{text}");
        }
    }
}
