//! Forecasts. A forecast is the sum of a level, a slope, a daily or weekly pattern, and a share of the series' present
//! *departure*. The departure is the difference between the series and the sum of the first three terms. The share is
//! called *persistence*. It says how much of a departure has usually remained in the past, after a time as long as the
//! forecast's horizon.

use crate::history::{DAY, HOUR, History, POINT_MS, WEEK, held, level, point_at};
use crate::pattern::{self, SimilarDays};
use crate::profile::Profile;
use crate::quantile::{median, median_of, present};
use crate::{growth, rhythm};

/// The number of points in half an hour. A pattern has a value for each half hour, and is interpolated between these
/// values.
const WIDTH: usize = HOUR / 2;
const DAY_PARTS: usize = DAY / WIDTH;
const WEEK_PARTS: usize = WEEK / WIDTH;
/// The number of recent points over which the slope is measured, as the median of the day-to-day changes. A jump, such
/// as the cleanup of a disk, affects only a quarter of these changes, so the median ignores it.
const SLOPE_POINTS: usize = 4 * DAY;
/// A series has a slope only if its median day-to-day change is this many times the median absolute deviation of those
/// changes.
const SLOPE_DEVIATIONS: f64 = 1.5;
/// The number of recent points that show whether growth has stopped. Growth has stopped if their median day-to-day
/// change is less than `STOPPED_SHARE` of the usual change. A disk cleanup isn't mistaken for a stop, because it makes
/// those changes large.
const STOPPED_POINTS: usize = 6 * HOUR;
const STOPPED_SHARE: f64 = 0.2;
/// The present departure is the median of this many points, so that a single spike doesn't move the forecast.
const PRESENT: usize = 3;
/// The horizons for which persistence is measured, in points.
const HORIZONS: [usize; 3] = [HOUR, 4 * HOUR, DAY];
/// The candidate values of persistence. The first one wins a tie, so a series that has never moved before is expected
/// to stay at its new value.
const SHARES: [f64; 5] = [1.0, 0.75, 0.5, 0.25, 0.0];

/// The model from which a series is forecast.
#[derive(Clone, PartialEq, Debug)]
pub struct Trend {
    /// The point at which the level applies.
    end: i64,
    level: f64,
    /// The change from one point to the next.
    slope: f64,
    daily: Profile<i16, DAY_PARTS>,
    /// How the weekdays differ from the daily pattern.
    weekly: Profile<i8, WEEK_PARTS>,
    /// The share of a departure that is left after each of the horizons.
    persistence: [f32; HORIZONS.len()],
    /// Whether forecasts may be below zero. They may if the history has a negative value. They also may for a declining
    /// series, so that an alert can ask when the series will reach zero.
    may_be_negative: bool,
    hold: u8,
}

impl Trend {
    pub(crate) fn of(history: &History) -> Trend {
        let week = &history.values[WEEK..];
        let Course {
            slope,
            pattern,
            repeats_weekly,
        } = Course::of(&history.values);
        let of_days =
            |part: usize| median_of::<7>(std::array::from_fn(|day| pattern[day * DAY_PARTS + part]));
        let days: [f64; DAY_PARTS] = std::array::from_fn(of_days);
        let mut trend = Trend {
            end: history.end,
            level: 0.0,
            slope,
            daily: Profile::of(|part| days[part]),
            weekly: Profile::of(|part| pattern[part] - days[part % DAY_PARTS]),
            persistence: [1.0; HORIZONS.len()],
            may_be_negative: slope < 0.0 || !history.is_never_negative(),
            hold: history.hold as u8,
        };
        let usual = |at: usize| trend.usual(at as f64 - WEEK as f64);
        let mut residuals = Vec::from_iter(week.iter().enumerate().map(|(at, value)| value - usual(at)));
        trend.level = level(&residuals);
        if trend.level.is_nan() {
            // The series had no values in the last week, so take the level from the whole history.
            trend.level = level(&history.values);
        } else if repeats_weekly {
            // An unusual last day is as likely to be a holiday as the start of a new level. So the level is set halfway
            // between the last day's median and the whole week's median.
            trend.level = trend
                .level
                .midpoint(median(&mut present(residuals.iter().copied())));
        }
        // Persistence is measured only without a slope. With a slope, a departure persists in full, because a series
        // that accumulates has no level to return to.
        if slope == 0.0 {
            residuals.iter_mut().for_each(|value| *value -= trend.level);
            trend.persistence = persistence(&residuals).map(|share| share as f32);
        }
        trend
    }

    /// Returns the value of the pattern `ahead` points after the end of the history.
    fn seasonal(&self, ahead: f64) -> f64 {
        let width = WIDTH as f64;
        let position = (ahead - (width - 1.0) / 2.0).rem_euclid(WEEK as f64) / width;
        let of = |part: usize| self.daily.get(part) + self.weekly.get(part);
        let before = of(position as usize);
        let after = of(position as usize + 1);
        before + (after - before) * position.fract()
    }

    fn usual(&self, ahead: f64) -> f64 {
        self.level + self.slope * ahead + self.seasonal(ahead)
    }

    /// Returns the share of a departure that is left after `points` points.
    fn persisting(&self, points: f64) -> f64 {
        let mut before = (0.0, 1.0);
        for (horizon, share) in HORIZONS.into_iter().zip(self.persistence) {
            let horizon = horizon as f64;
            let share = f64::from(share);
            if points <= horizon {
                return before.1 + (share - before.1) * (points - before.0) / (horizon - before.0);
            }
            before = (horizon, share);
        }
        // Beyond the last horizon the departure keeps fading, unless it had not faded at all by that horizon.
        before.1 / (1.0 + (1.0 - before.1) * (points / before.0 - 1.0))
    }

    /// Returns the forecast for `seconds` after `time_ms`, which is in Unix milliseconds. `value` is the series' value
    /// at `time_ms`, and `recent` has its values at the points up to then. Returns `None` if `value` is NaN, infinite,
    /// or too large to be usable.
    pub fn forecast(&self, time_ms: i64, value: f64, recent: &[f64], seconds: f64) -> Option<f64> {
        if !crate::is_usable(value) {
            return None;
        }
        let last = (point_at(time_ms) - self.end) as f64;
        let now = last + time_ms.rem_euclid(POINT_MS) as f64 / POINT_MS as f64;
        let earlier = (1..PRESENT).filter_map(|back| {
            let value = held(&recent[..recent.len().saturating_sub(back)], self.hold.into())?;
            Some(value - self.usual(last - back as f64))
        });
        let departure = median(&mut present(earlier.chain([value - self.usual(now)])));
        let points = seconds * 1000.0 / POINT_MS as f64;
        let forecast = self.usual(now + points) + departure * self.persisting(points.abs());
        Some(if self.may_be_negative || value < 0.0 {
            forecast
        } else {
            forecast.clamp(0.0, f64::INFINITY)
        })
    }
}

/// The slope and the pattern that a series is expected to follow. The level is not included.
struct Course {
    /// The change from one point to the next.
    slope: f64,
    /// The pattern: for each part of the coming week, the offset from the straight line of the slope.
    pattern: Vec<f64>,
    /// Whether the series returns to the values of earlier weeks.
    repeats_weekly: bool,
}

impl Course {
    fn of(values: &[f64]) -> Course {
        let (earlier, week) = values.split_at(WEEK);
        let slope = slope(week);
        let parts = pattern::parts::<WIDTH>(values);
        if let Some(mut grown) = growth::by_weekday(&parts, slope != 0.0) {
            let each_part = grown[WEEK_PARTS - 1] / WEEK_PARTS as f64;
            let numbered = grown.iter_mut().zip(1u32..);
            numbered.for_each(|(grown, parts)| *grown -= each_part * f64::from(parts));
            return Course {
                slope: each_part / WIDTH as f64,
                pattern: grown,
                repeats_weekly: false,
            };
        }
        // The days just before or after a weekend can look like a slope. Such a slope is ignored if the series is still
        // close to its level of a week ago.
        let since_last_week = level(&Vec::from_iter(
            week.iter().zip(earlier).map(|(now, then)| now - then),
        ));
        let is_level = slope == 0.0 || since_last_week.abs() < slope.abs() * (SLOPE_POINTS / 2) as f64;
        if !since_last_week.is_nan() && is_level && rhythm::swing(values).is_some() {
            return Course {
                slope: 0.0,
                pattern: weekly_pattern(week, &parts),
                repeats_weekly: true,
            };
        }
        Course {
            slope,
            pattern: daily_pattern(week, slope).repeat(7),
            repeats_weekly: false,
        }
    }
}

/// The value of each part of the week, relative to the level.
fn weekly_pattern(week: &[f64], parts: &[f64]) -> Vec<f64> {
    let level = level(week);
    let mut weekly = Vec::from_iter((0..WEEK_PARTS).map(|part| SimilarDays::of(parts, part).typical()));
    if weekly.iter().any(|value| value.is_nan()) {
        pattern::fill_gaps(&mut weekly, &pattern::daily_at_level(week, WIDTH, level));
    }
    weekly.iter_mut().for_each(|value| *value -= level);
    weekly
}

/// The value of each part of the day, relative to a line with this slope.
fn daily_pattern(week: &[f64], slope: f64) -> Vec<f64> {
    let flat = |(at, value): (usize, &f64)| value - slope * at as f64;
    pattern::daily(&Vec::from_iter(week.iter().enumerate().map(flat)), WIDTH).0
}

/// Returns the slope as the change from one point to the next, or 0 if the days don't show a consistent slope.
fn slope(week: &[f64]) -> f64 {
    let mut changes = present((WEEK - SLOPE_POINTS..WEEK).map(|at| week[at] - week[at - DAY]));
    if changes.len() < HOUR / 2 {
        return 0.0;
    }
    let change = median(&mut changes);
    let latest = (WEEK - STOPPED_POINTS..WEEK).map(|at| (week[at] - week[at - DAY]).abs());
    if median(&mut present(latest)) < STOPPED_SHARE * change.abs() {
        return 0.0;
    }
    changes.iter_mut().for_each(|one| *one = (*one - change).abs());
    if change.abs() > SLOPE_DEVIATIONS * median(&mut changes) {
        change / DAY as f64
    } else {
        0.0
    }
}

/// For each horizon, returns the persistence that would have given the least absolute error over the week. The
/// persistence of a horizon never exceeds that of a shorter horizon.
fn persistence(residuals: &[f64]) -> [f64; HORIZONS.len()] {
    let departures: Vec<f64> = residuals
        .windows(PRESENT)
        .map(|last| median_of::<PRESENT>(std::array::from_fn(|at| last[at])))
        .collect();
    let mut max = 1.0;
    HORIZONS.map(|horizon| {
        let mut errors = [0.0; SHARES.len()];
        let pairs = departures.iter().zip(&residuals[PRESENT - 1 + horizon..]);
        for (departure, later) in pairs.filter(|(departure, later)| !(*departure + *later).is_nan()) {
            for (error, share) in errors.iter_mut().zip(SHARES) {
                *error += (later - share * departure).abs();
            }
        }
        let best = errors.into_iter().zip(SHARES).min_by(|a, b| a.0.total_cmp(&b.0));
        max = best.map_or(max, |(_, share)| share.min(max));
        max
    })
}
