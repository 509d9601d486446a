//! Warns about series that change to or between unusable values, such as NaN or infinity. No statistic can be computed
//! from these values.

use quorate_series::{Labels, STALE_NAN_BITS, show_time_ms};
use quorate_sorting::Order as _;

use super::grid::{MAX_MAGNITUDE, usable};
use super::signal::selector;

/// The maximum number of series that the warning names.
const MAX_NAMED: usize = 3;

/// The first unusable value of a series.
struct Example {
    labels: Labels,
    time_ms: i64,
    value: f64,
}

/// Counts the series with unusable values, and keeps a few examples whose first such value is nearest to `time_ms`.
pub(super) struct Unusable {
    time_ms: i64,
    count: usize,
    nearest: Vec<Example>,
}

/// Returns the first unusable sample, or `None` if there is none. Also returns `None` for a constant series, such as a
/// quantile of an idle summary, which is always NaN.
pub(super) fn first(times_ms: &[i64], values: &[f64]) -> Option<(i64, f64)> {
    let samples = times_ms.iter().copied().zip(values.iter().copied());
    let mut samples = samples.filter(|(_, value)| value.to_bits() != STALE_NAN_BITS);
    let (time_ms, found) = samples.clone().find(|(_, value)| usable(*value).is_nan())?;
    let differs = samples.any(|(_, value)| value != found && !(value.is_nan() && found.is_nan()));
    differs.then_some((time_ms, found))
}

impl Unusable {
    pub(super) fn near(time_ms: i64) -> Unusable {
        Unusable {
            time_ms,
            count: 0,
            nearest: Vec::new(),
        }
    }

    /// Adds a series, with the unusable sample that [`first`] found in it.
    pub(super) fn add(&mut self, labels: &Labels, (time_ms, value): (i64, f64)) {
        let labels = labels.clone();
        self.count += 1;
        self.nearest.push(Example {
            labels,
            time_ms,
            value,
        });
        let distance = |example: &Example| example.time_ms.abs_diff(self.time_ms);
        self.nearest
            .order_by(|a, b| (distance(a), &a.labels).cmp(&(distance(b), &b.labels)));
        self.nearest.truncate(MAX_NAMED);
    }

    /// Returns the warning about such series, if there are any. `whose` says which series were examined.
    pub(super) fn warning(&self, whose: &str) -> Option<String> {
        let show = |example: &Example| {
            let value = match example.value {
                f64::INFINITY => "+Inf".to_owned(),
                f64::NEG_INFINITY => "-Inf".to_owned(),
                value => format!("{value:.3e}"),
            };
            let series = selector(&example.labels);
            let time = show_time_ms(example.time_ms);
            format!("{series} is {value} at {time}")
        };
        (self.count > 0).then(|| {
            format!(
                "values that are NaN, infinite or beyond {MAX_MAGNITUDE:e} were left out of {} of {whose}: {}",
                self.count,
                Vec::from_iter(self.nearest.iter().map(show)).join(", ")
            )
        })
    }
}
