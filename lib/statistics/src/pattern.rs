//! Computes the typical value of a series at each time of the day, and at each time of the week.

use crate::history::{DAY, level};
use crate::quantile::{median, median_of};

/// Divides the values into *parts* of `WIDTH` adjacent points, and returns the median of each part.
pub(crate) fn parts<const WIDTH: usize>(values: &[f64]) -> Vec<f64> {
    let (parts, _) = values.as_chunks::<WIDTH>();
    parts.iter().map(|part| median_of(*part)).collect()
}

/// Returns the daily pattern of a week, and the median of the days' medians.
///
/// For each part of the day, the pattern says how far that part usually is from its day's median. Because each day has
/// its own median, a jump distorts the values of only one day. A part that has values on only one day gets 0.
pub(crate) fn daily(week: &[f64], width: usize) -> (Vec<f64>, f64) {
    let levels: [f64; 7] = std::array::from_fn(|day| level(&week[day * DAY..][..DAY]));
    let mut values = Vec::with_capacity(levels.len() * width);
    let of_part = |first: usize| {
        values.clear();
        for (day, level) in week.chunks(DAY).zip(levels) {
            values.extend(day[first..first + width].iter().map(|value| value - level));
        }
        values.retain(|value| !value.is_nan());
        if values.len() > width {
            median(&mut values)
        } else {
            0.0
        }
    };
    ((0..DAY).step_by(width).map(of_part).collect(), median_of(levels))
}

/// Returns the usual value of each part of the day. If the week has no values, `otherwise` is used as its level.
pub(crate) fn daily_at_level(week: &[f64], width: usize, otherwise: f64) -> Vec<f64> {
    let (relative, level) = daily(week, width);
    let level = if level.is_nan() { otherwise } else { level };
    relative.into_iter().map(|value| level + value).collect()
}

/// Replaces each NaN in `parts`, which cover several days, with the daily pattern's value for that time of day.
pub(crate) fn fill_gaps(parts: &mut [f64], daily: &[f64]) {
    let pairs = parts.iter_mut().zip(daily.iter().cycle());
    pairs
        .filter(|(part, _)| part.is_nan())
        .for_each(|(part, daily)| *part = *daily);
}

/// The values that predict a time of the coming week. They are the values at that time of day on the same weekday of
/// both weeks, and on the days before and after that weekday in the last week.
///
/// Every working day is next to another working day, and every weekend day is next to another weekend day. So similar
/// days are the majority in every time zone, and a single incident or holiday can't decide the result.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SimilarDays {
    same_weekday: [f64; 2],
    adjacent: [f64; 2],
}

impl SimilarDays {
    /// Collects the values for a part of the week, given the parts of two weeks. A part beyond the end of the week
    /// wraps around.
    pub(crate) fn of(parts: &[f64], part: usize) -> SimilarDays {
        let (earlier, last) = parts.split_at(parts.len() / 2);
        let part = part % last.len();
        SimilarDays {
            same_weekday: [earlier[part], last[part]],
            adjacent: adjacent(last, part),
        }
    }

    /// Returns the best single prediction, or NaN if the weekday has no value.
    pub(crate) fn typical(self) -> f64 {
        let [one, other] = self.same_weekday;
        let [before, after] = self.adjacent;
        match (one.is_nan(), other.is_nan()) {
            (true, true) => f64::NAN,
            (false, false) if !(before + after).is_nan() => {
                // This is the median in which the weekday's own values count twice.
                let within = |value: f64| median_of([one, other, value]);
                (within(before) + within(after)) / 2.0
            }
            _ => median_of([one, other, before, after]),
        }
    }

    /// Returns the range between the two middle values of the four, or `None` if a value is missing.
    pub(crate) fn middle(self) -> Option<(f64, f64)> {
        let [a, b] = self.same_weekday;
        let [c, d] = self.adjacent;
        let one = a.min(b).max(c.min(d));
        let other = a.max(b).min(c.max(d));
        (!(a + b + c + d).is_nan()).then_some((one.min(other), one.max(other)))
    }

    /// Returns the value farthest from `from` that the weekday reached in both weeks. Returns `from` if a week has no
    /// value, or if the two values are on different sides of `from`.
    pub(crate) fn reached_twice(self, from: f64) -> f64 {
        let [one, other] = self.same_weekday;
        if (one + other).is_nan() {
            from
        } else {
            median_of([one, other, from])
        }
    }
}

/// Predicts each part of the two weeks from similar days. A part's own value isn't used, so the errors are those of
/// real predictions.
pub(crate) fn from_other_days(parts: &[f64]) -> Vec<f64> {
    let (earlier, last) = parts.split_at(parts.len() / 2);
    let mut predicted = Vec::with_capacity(parts.len());
    for (own, other) in [(earlier, last), (last, earlier)] {
        predicted.extend(other.iter().enumerate().map(|(part, other)| {
            let [before, after] = adjacent(own, part);
            median_of([*other, before, after])
        }));
    }
    predicted
}

/// Returns the values one day before and one day after a part, wrapping around at the ends of the week.
fn adjacent(week: &[f64], part: usize) -> [f64; 2] {
    let all = week.len();
    let day = week.len() / 7;
    [part + all - day, part + day].map(|at| week[if at < all { at } else { at - all }])
}
