//! Formats floats like Go's `%g` and `%e`, and parses Go's integer literals.

use quorate_series::number::non_finite;

/// Formats a float like Go's `%.Ng`, with `digits` significant digits and without trailing zeros.
pub fn format_significant(value: f64, digits: usize) -> String {
    if let Some(text) = non_finite(value) {
        return text.to_owned();
    }
    let digits = digits.max(1);
    let text = format!("{value:.*e}", digits - 1);
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if exponent < -4 || exponent >= i32::try_from(digits).unwrap_or(i32::MAX) {
        return format!("{}e{}", without_zeros(mantissa), show_exponent(exponent));
    }
    let decimals = i32::try_from(digits).unwrap_or(i32::MAX) - 1 - exponent;
    without_zeros(&format!(
        "{value:.*}",
        usize::try_from(decimals).unwrap_or_default()
    ))
    .to_owned()
}

/// Formats a float like Go's `%.Ne`, where N is `decimals`.
pub fn format_exponent(value: f64, decimals: usize) -> String {
    if let Some(text) = non_finite(value) {
        return text.to_owned();
    }
    let text = format!("{value:.decimals$e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    format!(
        "{mantissa}e{}",
        show_exponent(exponent.parse().unwrap_or_default())
    )
}

fn show_exponent(exponent: i32) -> String {
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{sign}{:02}", exponent.abs())
}

fn without_zeros(text: &str) -> &str {
    if !text.contains('.') {
        return text;
    }
    text.trim_end_matches('0').trim_end_matches('.')
}

/// Parses an integer literal of Go: decimal, or with the prefix `0x`, `0b`, `0o` or `0`.
pub fn parse_integer(text: &str) -> Option<i64> {
    let unsigned = text.trim_start_matches(['+', '-']).to_ascii_lowercase();
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let mut bases = [("0x", 16), ("0b", 2), ("0o", 8), ("0", 8), ("", 10)].into_iter();
    let whole =
        bases.find_map(|(prefix, base)| u64::from_str_radix(unsigned.strip_prefix(prefix)?, base).ok())?;
    i64::try_from(sign * i128::from(whole)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_digits_as_go_writes_them() {
        for (value, text) in [
            (0.0, "0"),
            (1.0, "1"),
            (1234.5678, "1235"),
            (123_456.0, "1.235e+05"),
            (0.000_012_345, "1.234e-05"),
            (0.012_345, "0.01235"),
            (99.999_9, "100"),
            (9_999.9, "1e+04"),
            (f64::NAN, "NaN"),
            (f64::INFINITY, "+Inf"),
            (-2.5, "-2.5"),
        ] {
            assert_eq!(format_significant(value, 4), text, "{value}");
        }
    }
}
