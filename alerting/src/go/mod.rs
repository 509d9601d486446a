//! How Go writes numbers, times and capitals: people's templates count on it.

mod case;
mod number;
mod parse_time;
mod time;

pub(crate) use case::{title, to_lower, to_upper};
pub(crate) use number::{format_exponent, format_float, format_significant, special};
pub(crate) use parse_time::parse_time;
pub(crate) use time::{
    ZERO_TIME_S, format_duration_ns, format_time, local_zone, month_name, show_time, weekday_name, zone_name,
};
