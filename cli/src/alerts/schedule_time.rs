//! Parses and formats times in the time zone of an on-call schedule, which is also the zone that the schedule's layers
//! are written in.

use anyhow::{Context as _, bail};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use quorate_client::OnCallSchedule;

use crate::time::{parse_time, show_second};

/// A time on the command line.
#[derive(Debug, Clone, Copy)]
pub(super) enum ScheduleTime {
    /// An exact time, in Unix milliseconds.
    Exact(i64),
    /// A date and time without a zone.
    Local(DateTime),
}

impl ScheduleTime {
    /// Parses a time on the command line, for clap.
    pub(super) fn parse(text: &str) -> Result<ScheduleTime, String> {
        parse_time(text).map(ScheduleTime::Exact).or_else(|expected| {
            let local = DateTime::strptime("%Y-%m-%d %H:%M", text);
            let wrong = |_| format!("{expected}, or one in the schedule's zone like '2027-01-05 18:00'");
            local.map(ScheduleTime::Local).map_err(wrong)
        })
    }

    /// Returns the time in Unix milliseconds. A local time is interpreted in the zone of `schedules`, which must all
    /// have the same zone.
    pub(super) fn in_zone_of(self, schedules: &[OnCallSchedule]) -> anyhow::Result<i64> {
        let local = match self {
            ScheduleTime::Exact(time_ms) => return Ok(time_ms),
            ScheduleTime::Local(local) => local,
        };
        let shown = local.strftime("%Y-%m-%d %H:%M");
        let advice = local.strftime("give its offset from UTC, as in %Y-%m-%dT%H:%M:00+01:00");
        let Some(first) = schedules.first() else {
            bail!(
                "{shown} has no time zone, and this tenant has no such schedule; check its name and --tenant"
            );
        };
        let location = &first.location;
        if schedules.iter().any(|other| other.location != *location) {
            bail!("{shown} has no time zone, and the schedules have several; {advice}");
        }
        let zone = TimeZone::get(location).with_context(|| {
            format!("this machine doesn't know the time zone {location} of {shown}; {advice}")
        })?;
        let Ok(time) = zone.to_ambiguous_timestamp(local).unambiguous() else {
            bail!("the clocks of {location} skip or repeat {shown}; {advice}");
        };
        Ok(time.as_millisecond())
    }
}

/// Formats a time with the name of its zone. The zone is the schedule's, or UTC if there is no schedule or this machine
/// doesn't know the schedule's zone.
pub(super) fn show(time_ms: i64, schedule: Option<&OnCallSchedule>) -> String {
    let zone = schedule.and_then(|schedule| TimeZone::get(&schedule.location).ok());
    let Ok(time) = Timestamp::from_millisecond(time_ms) else {
        return show_second(time_ms);
    };
    let zoned = time.to_zoned_datetime(zone.unwrap_or(TimeZone::UTC));
    zoned.strftime("%Y-%m-%d %H:%M:%S %Z").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_a_zone_has_that_of_the_schedule() {
        let [berlin, tokyo] = ["Europe/Berlin", "Asia/Tokyo"].map(|location| OnCallSchedule {
            location: location.into(),
            ..OnCallSchedule::default()
        });
        let both = [berlin, tokyo];
        let read = |text, schedules| ScheduleTime::parse(text).unwrap().in_zone_of(schedules);
        let evening = read("2027-01-05 18:00", &both[..1]).unwrap();
        assert_eq!(evening, read("2027-01-05T17:00:00Z", &both).unwrap());
        assert_eq!(show(evening, both.first()), "2027-01-05 18:00:00 CET");
        assert_eq!(show(evening, None), "2027-01-05 17:00:00 UTC");
        for (text, schedules, why) in [
            ("2027-01-05 18:00", &both[..], "have several"),
            ("2027-01-05 18:00", &[], "no such schedule"),
            ("2027-03-28 02:30", &both[..1], "skip or repeat"),
            ("2027-10-31 02:30", &both[..1], "skip or repeat"),
        ] {
            let refusal = read(text, schedules).unwrap_err().to_string();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
