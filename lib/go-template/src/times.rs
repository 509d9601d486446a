//! The methods of Go's `time.Time`, `time.Duration`, `time.Month`, `time.Weekday` and `time.Location`.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, ZonedDateTime};

use crate::budget::Budget;
use crate::error::{ExecError, check_no_arguments};
use crate::go::{ZERO_TIME_S, format_time, local_zone, zone_name};
use crate::value::Value;

const SECOND_NS: i64 = 1_000_000_000;

/// Calls a method. Returns `None` if the value has no method of this name.
pub(crate) fn call(
    value: &Value,
    name: &str,
    arguments: &[Value],
    budget: &mut Budget,
) -> Option<Result<Value, ExecError>> {
    let property = match (value, name) {
        (
            Value::Time(_) | Value::Duration(_) | Value::Month(_) | Value::Weekday(_) | Value::Zone(_),
            "String",
        ) => Some(value.to_string().into()),
        (Value::Time(time), _) => time_property(time, name),
        (Value::Duration(nanoseconds), _) => duration_property(*nanoseconds, name),
        _ => return None,
    };
    match (property, value, name) {
        (Some(property), ..) => Some(check_no_arguments(arguments).map(|()| property)),
        (None, Value::Time(time), _) => time_method(time, name, arguments, budget),
        (None, Value::Duration(own), "Truncate" | "Round") => Some(one_duration(arguments).map(|unit| {
            // `Round` and `Truncate` both work on the absolute value, so `Round` rounds halves away from zero.
            let size = to_multiple(own.unsigned_abs().into(), unit, name == "Round");
            Value::Duration(saturated(size * i128::from(own.signum())))
        })),
        _ => None,
    }
}

fn time_property(time: &ZonedDateTime, name: &str) -> Option<Value> {
    let since_1970 = |unit_ns: i128| Value::Int(saturated(nanoseconds_of(time).div_euclid(unit_ns)));
    Some(match name {
        "UTC" => time.with_time_zone(TimeZone::UTC).into(),
        "Local" => time.with_time_zone(local_zone()).into(),
        "Location" => Value::Zone(time.time_zone().clone()),
        "Unix" => since_1970(SECOND_NS.into()),
        "UnixMilli" => since_1970(1_000_000),
        "UnixMicro" => since_1970(1_000),
        // Wrap around on overflow, as Go does. An overflow happens for Go's zero time, which is the end time of an
        // alert that has no end.
        "UnixNano" => Value::Int(
            time.timestamp()
                .as_second()
                .wrapping_mul(SECOND_NS)
                .wrapping_add(time.timestamp().subsec_nanosecond().into()),
        ),
        "Year" => Value::Int(time.year().into()),
        "Month" => Value::Month(time.month().into()),
        "Day" => Value::Int(time.day().into()),
        "YearDay" => Value::Int(time.day_of_year().into()),
        "Weekday" => Value::Weekday(time.weekday().to_sunday_zero_offset().into()),
        "Hour" => Value::Int(time.hour().into()),
        "Minute" => Value::Int(time.minute().into()),
        "Second" => Value::Int(time.second().into()),
        "Nanosecond" => Value::Int(time.subsec_nanosecond().into()),
        "IsZero" => Value::Bool(since_year_1(time) == 0),
        "IsDST" => Value::Bool(time.time_zone().to_offset_info(time.timestamp()).dst().is_dst()),
        _ => return None,
    })
}

fn time_method(
    time: &ZonedDateTime,
    name: &str,
    arguments: &[Value],
    budget: &mut Budget,
) -> Option<Result<Value, ExecError>> {
    let after_other = || match arguments {
        [Value::Time(other)] => Ok(nanoseconds_of(time) - nanoseconds_of(other)),
        _ => Err(ExecError::Expected("a time")),
    };
    Some(match (name, arguments) {
        ("Format", [Value::Text(layout)]) => format(time, layout, budget),
        ("Format", _) => Err(ExecError::Expected("a layout")),
        ("In", [Value::Zone(zone)]) => Ok(time.with_time_zone(zone.clone()).into()),
        ("In", _) => Err(ExecError::Expected("the Location of a time")),
        ("Before", _) => after_other().map(|after| Value::Bool(after < 0)),
        ("After", _) => after_other().map(|after| Value::Bool(after > 0)),
        ("Equal", _) => after_other().map(|after| Value::Bool(after == 0)),
        ("Compare", _) => after_other().map(|after| Value::Int(saturated(after.signum()))),
        ("Sub", _) => after_other().map(|after| Value::Duration(saturated(after))),
        ("Add", _) => one_duration(arguments).and_then(|by| moved(time, by.into())),
        ("Truncate" | "Round", _) => one_duration(arguments).and_then(|unit| {
            let since = since_year_1(time);
            moved(time, to_multiple(since, unit, name == "Round") - since)
        }),
        ("AddDate", _) => match arguments.iter().map(whole).collect::<Option<Vec<_>>>().as_deref() {
            Some(&[years, months, days]) => {
                let added = add_date(time, years, months, days);
                added.map(Value::from).ok_or(ExecError::TimeOutOfRange)
            }
            _ => Err(ExecError::Expected("years, months and days")),
        },
        _ => return None,
    })
}

/// Implements Go's `time.Time.Format`.
pub(crate) fn format(time: &ZonedDateTime, layout: &str, budget: &mut Budget) -> Result<Value, ExecError> {
    // Formatting looks up each byte of the layout in the table of layout elements, and writes at most three bytes for
    // it.
    budget.items(layout.len())?;
    budget.room_for(3 * layout.len())?;
    Ok(format_time(time, layout).into())
}

fn duration_property(nanoseconds: i64, name: &str) -> Option<Value> {
    // The integer part and the fraction are computed separately, as in Go, so that the last digits of the result are
    // the same as Go's.
    let of =
        |unit: i64| Value::Float((nanoseconds / unit) as f64 + (nanoseconds % unit) as f64 / unit as f64);
    Some(match name {
        "Hours" => of(3_600 * SECOND_NS),
        "Minutes" => of(60 * SECOND_NS),
        "Seconds" => of(SECOND_NS),
        "Milliseconds" => Value::Int(nanoseconds / 1_000_000),
        "Microseconds" => Value::Int(nanoseconds / 1_000),
        "Nanoseconds" => Value::Int(nanoseconds),
        "Abs" => Value::Duration(nanoseconds.saturating_abs()),
        _ => return None,
    })
}

/// Returns a value as an integer. Whole floats count too, because Go accepts a constant such as `28800e9` as an
/// integer.
fn whole(value: &Value) -> Option<i64> {
    const RANGE: std::ops::Range<f64> = i64::MIN as f64..i64::MAX as f64;
    match value {
        Value::Float(number) if number.fract() == 0.0 && RANGE.contains(number) => Some(*number as i64),
        other => other.as_integer(),
    }
}

fn one_duration(arguments: &[Value]) -> Result<i64, ExecError> {
    match arguments {
        [duration] => whole(duration),
        _ => None,
    }
    .ok_or(ExecError::Expected(
        "a duration, or a whole number of nanoseconds",
    ))
}

fn saturated(number: i128) -> i64 {
    i64::try_from(number).unwrap_or(if number < 0 { i64::MIN } else { i64::MAX })
}

fn nanoseconds_of(time: &ZonedDateTime) -> i128 {
    time.timestamp().as_nanosecond()
}

fn since_year_1(time: &ZonedDateTime) -> i128 {
    nanoseconds_of(time) - i128::from(ZERO_TIME_S) * i128::from(SECOND_NS)
}

/// Rounds down to a multiple of `unit`, or to the nearest multiple if `nearest` is set. If `unit` isn't positive, the
/// number is returned unchanged.
fn to_multiple(number: i128, unit: i64, nearest: bool) -> i128 {
    let unit = i128::from(unit.max(1));
    let rest = number.rem_euclid(unit);
    number - rest + if nearest && 2 * rest >= unit { unit } else { 0 }
}

fn moved(time: &ZonedDateTime, by_ns: i128) -> Result<Value, ExecError> {
    let by = SignedDuration::from_nanos(saturated(by_ns));
    let moment: Timestamp = time
        .timestamp()
        .checked_add(by)
        .map_err(|_| ExecError::TimeOutOfRange)?;
    Ok(moment.to_zoned_datetime(time.time_zone().clone()).into())
}

/// Adds years, months and days. Days beyond the end of a month carry into the next one: a month after 31 October is 1
/// December.
fn add_date(time: &ZonedDateTime, years: i64, months: i64, days: i64) -> Option<ZonedDateTime> {
    let month = (i128::from(time.year()) + i128::from(years)) * 12
        + i128::from(time.month() - 1)
        + i128::from(months);
    let year = i16::try_from(month.div_euclid(12)).ok()?;
    let first = Date::new(year, i8::try_from(month.rem_euclid(12) + 1).ok()?, 1).ok()?;
    let days = jiff::Span::new()
        .try_days(days.checked_add((time.day() - 1).into())?)
        .ok()?;
    let civil = first.checked_add(days).ok()?.to_datetime(time.time());
    civil.to_zoned_datetime(time.time_zone().clone()).ok()
}

/// Implements Go's `time.LoadLocation`.
pub(crate) fn zone(name: &str) -> Result<TimeZone, ExecError> {
    match name {
        "" | "UTC" => Ok(TimeZone::UTC),
        "Local" => Ok(local_zone()),
        _ => TimeZone::get(name)
            .ok()
            .filter(|zone| !zone_name(zone).is_empty())
            .ok_or_else(|| ExecError::UnknownTimeZone(name.into())),
    }
}
