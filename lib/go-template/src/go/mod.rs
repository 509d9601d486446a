//! Go's formatting of numbers, times and letter case, on which users' templates rely.

mod case;
mod number;
mod parse_time;
mod time;

pub use case::{title, to_lower, to_upper};
pub use number::{format_exponent, format_significant, parse_integer};
pub use parse_time::{ParseTimeError, parse_time};
pub use time::{
    ZERO_TIME_S, format_duration_ns, format_time, local_zone, month_name, show_time, weekday_name, zone_name,
};
