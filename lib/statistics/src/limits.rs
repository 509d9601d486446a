//! The limits: how far a series must be below or above the core of its band to be unusual.
//!
//! Each side has its own limit, which is derived from the largest deviation of each day. A past incident affects the
//! largest deviation of only one day, so it doesn't widen the limit enough to hide the next incident.

use crate::history::{DAY, HOUR, WEEK};
use crate::quantile::{greater, lesser, median, nth, present, quantile};

/// The number of points for which a deviation must last in order to count. This matches an alert with `for: 15m`.
const LASTING: usize = 3;
/// The number of points at the end of the history whose deviations are ignored. If they were included, an ongoing
/// incident would count as usual even before it has lasted long enough to become the series' new level.
const UNSETTLED: usize = 12 * HOUR;
/// The factor by which a limit exceeds the usual deviations. Without this margin, a deviation that recurs every week
/// would exceed the limit every other week.
pub(crate) const MARGIN: f64 = 1.3;
/// The smallest limit, as a multiple of the median absolute deviation. For a normal distribution, it equals two
/// standard deviations.
const MIN_DEVIATIONS: f64 = 2.0 * 1.4826;
/// The smallest limit of a series with a rhythm, as a share of its swing (see `rhythm::swing`). This floor is needed
/// because two calm weeks don't show how much the series can vary from day to day.
const MIN_SWING_SHARE: f64 = 0.2;
/// For a series without a rhythm, the quantile of last week's deviations that counts as usual. Such a series often has
/// bursts on only a few days, so the quantile is high: it excludes only 50 minutes of the week.
const USUAL_SHARE: f64 = 0.995;
/// The additional margin for a series that has no rhythm, and is so sparse that a single sample lasts long enough to
/// fire an alert.
const SPARSE_MARGIN: f64 = 1.15;
/// The largest limit of a series without a rhythm, as a multiple of the deviation that the series stayed within on
/// three out of four days.
const MAX_BURST: f64 = 4.0;

/// Returns the limits below and above the core. For each point of the history, `residuals` has the value's distance
/// from the pattern, and `deviations` has its distance from the core. `swing` is set if the series has a rhythm.
pub(crate) fn of(values: &[f64], residuals: &[f64], deviations: &[f64], swing: Option<f64>) -> [f64; 2] {
    let settled = deviations[..deviations.len() - UNSETTLED].windows(LASTING);
    let lasting: Vec<f64> = settled.map(lasting).collect();
    let usual = [-1.0, 1.0].map(|sign| of_most_days(&lasting, sign));
    // A statistic without any values is NaN, which `min` and `max` ignore.
    let limits = match swing {
        Some(swing) => usual.map(|usual| (MARGIN * usual).max(MIN_SWING_SHARE * swing)),
        None => {
            let mut sizes = present(lasting[WEEK..].iter().map(|deviation| deviation.abs()));
            let margin = MARGIN * if is_sparse(values) { SPARSE_MARGIN } else { 1.0 };
            let bursts = margin * quantile(&mut sizes, USUAL_SHARE);
            usual.map(|usual| bursts.min(MAX_BURST * usual))
        }
    };
    let noise = MIN_DEVIATIONS
        * median(&mut present(
            residuals[WEEK..].iter().map(|residual| residual.abs()),
        ));
    limits.map(|limit| limit.max(noise))
}

/// Returns the signed deviation that lasted throughout `deviations`. That is the one closest to 0 if all have the same
/// sign, and otherwise 0. Returns NaN if any of them is missing.
fn lasting(deviations: &[f64]) -> f64 {
    let others = deviations[1..].iter().copied();
    let least = others.clone().fold(deviations[0], lesser);
    let most = others.fold(deviations[0], greater);
    let sum: f64 = deviations.iter().sum();
    if sum.is_nan() {
        sum
    } else {
        greater(0.0, least) + lesser(0.0, most)
    }
}

/// Returns the size of the deviation in the direction `sign` that the series stayed within on at least three out of
/// four days.
fn of_most_days(lasting: &[f64], sign: f64) -> f64 {
    let largest = |day: &[f64]| {
        day.iter()
            .fold(f64::NEG_INFINITY, |max, one| greater(max, sign * one))
    };
    let mut days = Vec::from_iter(lasting.rchunks(DAY).map(largest).filter(|day| day.is_finite()));
    let rank = (3 * days.len()).div_ceil(4).saturating_sub(1);
    nth(&mut days, rank).clamp(0.0, f64::INFINITY)
}

/// Whether a value lasts longer than [`LASTING`] points on average. That happens if samples are rare, or if a function
/// such as `last_over_time` repeats them.
fn is_sparse(values: &[f64]) -> bool {
    let known = present(values.iter().copied());
    known.chunk_by(|one, next| one == next).count() * LASTING < known.len()
}
