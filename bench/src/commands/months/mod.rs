//! Measures the cost of months of short-lived series, which are sent much faster than real time. `QUORATE_BIN` names
//! another build to measure.

mod deletion;
pub(super) mod quarter;
pub(super) mod queries;
pub(super) mod year;

pub(super) fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

pub(super) fn yes_or_no(holds: bool) -> String {
    if holds { "yes" } else { "NO" }.to_owned()
}
