//! Numbers as Go writes them.

use quorate_series::number::{format_number, non_finite};

/// Formats a number as Go's `%f` does.
pub(super) fn fixed_six(value: f64) -> String {
    non_finite(value).map_or_else(|| format!("{value:.6}"), str::to_owned)
}

/// Formats a float for OpenMetrics: like [`format_number`], but with `.0` after whole numbers.
pub(super) fn open_metrics(value: f64) -> String {
    let mut text = format_number(value);
    if value.is_finite() && !text.contains(['.', 'e']) {
        text.push_str(".0");
    }
    text
}

#[cfg(test)]
mod tests {
    use quorate_series::number::format_decimal;

    use super::*;

    #[test]
    fn as_go_does() {
        assert_eq!(format_decimal(1e21), "1000000000000000000000");
        assert_eq!(format_decimal(f64::INFINITY), "+Inf");
        assert_eq!(format_decimal(-0.5), "-0.5");
        assert_eq!(fixed_six(f64::NAN), "NaN");
        assert_eq!(fixed_six(1.0), "1.000000");
        assert_eq!(format_number(1e-7), "1e-07");
        assert_eq!(format_number(1.5e300), "1.5e+300");
        assert_eq!(format_number(1234567.0), "1.234567e+06");
        assert_eq!(format_number(123456.5), "123456.5");
        assert_eq!(format_number(0.0), "0");
        assert_eq!(open_metrics(1.0), "1.0");
        assert_eq!(open_metrics(0.99), "0.99");
        assert_eq!(open_metrics(f64::NAN), "NaN");
    }
}
