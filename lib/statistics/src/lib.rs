//! Baselines, forecasts, clustering and correlation, as pure functions of columns of numbers.
//!
//! Results are the same to the last bit on every machine: only the operations that IEEE 754 defines exactly are used.

pub mod band;
pub mod correlation;
pub mod fit;
mod growth;
pub mod history;
mod limits;
pub mod outliers;
mod pattern;
mod profile;
pub mod quantile;
pub mod random;
mod rhythm;
pub mod trend;

/// The largest magnitude of a score. Scores are clamped to it, so that they stay finite even if the history has no
/// variation at all.
pub const MAX_SCORE: f64 = 1e6;

/// The largest magnitude of a usable value. Larger values count as missing, because sums of them could overflow.
const MAX_VALUE: f64 = 1e300;

/// Whether statistics can be computed from a value. NaN, infinities and values beyond ±1e300 count as missing.
pub fn is_usable(value: f64) -> bool {
    value.abs() <= MAX_VALUE
}

/// Returns a deviation in units of its limit. The limit may be zero.
fn score(deviation: f64, limit: f64) -> f64 {
    if deviation == 0.0 {
        0.0
    } else {
        (deviation / limit).clamp(-MAX_SCORE, MAX_SCORE)
    }
}

/// Maps a number to a random-looking number, without collisions. This is the finalizer of SplitMix64.
#[inline]
pub fn scattered(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
