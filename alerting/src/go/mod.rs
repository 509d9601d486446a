//! How Go writes numbers and times: people's templates count on it.

mod number;
mod time;

pub(crate) use number::{format_exponent, format_float, format_significant, special};
pub(crate) use time::{format_duration_ns, format_time, show_time};
