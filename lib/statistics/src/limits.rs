//! The limits: how far a series must be below or above the core of its band to be unusual.
//!
//! Each side has its own limit, which follows from the largest deviation of each day. An incident is the largest deviation
//! of one day only, so it doesn't hide the next one.

use crate::history::{DAY, HOUR, WEEK};
use crate::quantile::{greater, lesser, median, nth, present, quantile};

/// A deviation counts if it lasted this many points, as it must for an alert with `for: 15m`.
const LASTING: usize = 3;
/// The number of points at the end of the history that are ignored. Otherwise an ongoing incident would count as usual
/// before it has become the series' new level.
const UNSETTLED: usize = 12 * HOUR;
/// How far a limit is beyond the usual deviations. Without a margin, what happens every week would exceed it every
/// other week.
pub(crate) const MARGIN: f64 = 1.3;
/// The smallest limit, in median absolute deviations. It is two standard deviations of a normal distribution.
const MIN_DEVIATIONS: f64 = 2.0 * 1.4826;
/// The smallest limit of a series with a rhythm, as a share of its swing. Two calm weeks don't show how much its days
/// vary.
const MIN_SWING_SHARE: f64 = 0.2;
/// For a series without a rhythm, the quantile of last week's deviations that counts as usual. Such a series often has
/// bursts on only a few days, so the quantile excludes only 50 minutes of the week.
const USUAL_SHARE: f64 = 0.995;
/// The additional margin for a series without a rhythm whose single samples last long enough for an alert.
const SPARSE_MARGIN: f64 = 1.15;
/// The largest limit of a series without a rhythm, as a multiple of the deviation that three of four days stayed
/// within.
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

/// Returns the signed deviation that all of these reach in the same direction, or NaN if one is missing.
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

/// The size of the deviations in one direction that at least three of four days stayed within.
fn of_most_days(lasting: &[f64], sign: f64) -> f64 {
    let largest = |day: &[f64]| {
        day.iter()
            .fold(f64::NEG_INFINITY, |max, one| greater(max, sign * one))
    };
    let mut days = Vec::from_iter(lasting.rchunks(DAY).map(largest).filter(|day| day.is_finite()));
    let rank = (3 * days.len()).div_ceil(4).saturating_sub(1);
    nth(&mut days, rank).clamp(0.0, f64::INFINITY)
}

/// Whether a value lasts longer than [`LASTING`] points on average: because samples are rare, or because a function such as
/// `last_over_time` repeats them.
fn is_sparse(values: &[f64]) -> bool {
    let known = present(values.iter().copied());
    known.chunk_by(|one, next| one == next).count() * LASTING < known.len()
}
