//! Formats numbers as Go's `strconv` and `encoding/json` do, because that is what Prometheus's clients expect.

use std::fmt::Write;

/// 2^53. Floats represent every integer below it exactly.
const EXACT_INTEGERS: f64 = 9_007_199_254_740_992.0;

fn push_integer(out: &mut String, value: u64) {
    out.push_str(itoa::Buffer::new().format(value));
}

/// Appends a sample's value as it appears in vectors and matrices. The text has the fewest digits that parse back to
/// the same value. It uses an exponent if the magnitude is below 1e-6 (except for 0) or at least 1e21.
pub fn push_value(out: &mut String, value: f64) {
    let magnitude = value.abs();
    if magnitude != 0.0 && magnitude.is_finite() && !(1e-6..1e21).contains(&magnitude) {
        push_exponent(out, value)
    } else {
        push_decimal(out, value)
    }
}

/// Appends a scalar's value, like Go's `FormatFloat(v, 'f', -1, 64)`. The text has the fewest digits that parse back to
/// the same value, and never an exponent.
pub fn push_decimal(out: &mut String, value: f64) {
    if value.is_nan() {
        return out.push_str("NaN");
    }
    if value.is_infinite() {
        return out.push_str(if value > 0.0 { "+Inf" } else { "-Inf" });
    }
    if value.is_sign_negative() {
        out.push('-');
    }
    let magnitude = value.abs();
    if magnitude < EXACT_INTEGERS && magnitude.fract() == 0.0 {
        push_integer(out, magnitude as u64);
    } else if (1e-5..EXACT_INTEGERS).contains(&magnitude) {
        // In this range `zmij` writes no exponent. If two texts are equally short and equally close to the value, it
        // chooses the even one, as Go does.
        out.push_str(zmij::Buffer::new().format_finite(magnitude));
    } else {
        // Rust's `Display` also writes the shortest digits, and never an exponent. Outside the range above there are no
        // ties between two texts.
        let _infallible = write!(out, "{magnitude}");
    }
}

/// Formats a float like Go's `FormatFloat(v, 'f', -1, 64)`: with the fewest digits that parse back to the same value,
/// and never with an exponent.
pub fn format_decimal(value: f64) -> String {
    let mut text = String::new();
    push_decimal(&mut text, value);
    text
}

/// Formats a float like Go's `%v`. The text has the fewest digits that parse back to the same value. It uses an
/// exponent if the magnitude is below 1e-4 (except for 0) or at least 1e+06.
pub fn format_number(value: f64) -> String {
    if let Some(text) = non_finite(value) {
        return text.to_owned();
    }
    if value == 0.0 || (1e-4..1e6).contains(&value.abs()) {
        return value.to_string();
    }
    let mut text = String::new();
    push_exponent(&mut text, value);
    text
}

/// Returns the text of NaN or an infinity, which is the same in all of Go's formats. Returns `None` for a finite value.
pub fn non_finite(value: f64) -> Option<&'static str> {
    match value {
        _ if value.is_nan() => Some("NaN"),
        f64::INFINITY => Some("+Inf"),
        f64::NEG_INFINITY => Some("-Inf"),
        _ => None,
    }
}

/// Appends a finite number like Go's `FormatFloat(v, 'e', -1, 64)`. The exponent has a sign and at least two digits.
fn push_exponent(out: &mut String, value: f64) {
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, exponent) = match exponent.strip_prefix('-') {
        Some(exponent) => ('-', exponent),
        None => ('+', exponent),
    };
    let _infallible = write!(out, "{digits}e{sign}{exponent:0>2}");
}

/// Appends a sample's timestamp as it appears in vectors and matrices: in seconds, with three decimals unless all three
/// are zero.
pub fn push_timestamp(out: &mut String, timestamp_ms: i64) {
    let sign = if timestamp_ms < 0 { "-" } else { "" };
    let seconds = timestamp_ms.unsigned_abs() / 1_000;
    let rest = timestamp_ms.unsigned_abs() % 1_000;
    out.push_str(sign);
    push_integer(out, seconds);
    if rest > 0 {
        let _infallible = write!(out, ".{rest:03}");
    }
}

/// Appends the timestamp of a scalar or a string. Prometheus writes it as a JSON float, so it has no trailing zeros.
pub fn push_float_timestamp(out: &mut String, timestamp_ms: i64) {
    let before = out.len();
    push_timestamp(out, timestamp_ms);
    if out.get(before..).is_some_and(|text| text.contains('.')) {
        let end = out.trim_end_matches('0').len();
        out.truncate(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn shown(push: impl Fn(&mut String)) -> String {
        let mut out = String::new();
        push(&mut out);
        out
    }

    #[test]
    fn values_like_go() {
        // The expected texts come from Go's `strconv.AppendFloat`, with the format chosen as Prometheus chooses it.
        for (value, want) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.0, "1"),
            (-1.5, "-1.5"),
            (1e-6, "0.000001"),
            (9.99e-7, "9.99e-07"),
            (1e-7, "1e-07"),
            (-1e-7, "-1e-07"),
            (1.234e-100, "1.234e-100"),
            (5e-324, "5e-324"),
            (1e20, "100000000000000000000"),
            (1e21, "1e+21"),
            (-1.5e21, "-1.5e+21"),
            (f64::MAX, "1.7976931348623157e+308"),
            (0.1 + 0.2, "0.30000000000000004"),
            (1_117_016_964_092_066.0 + 0.25, "1117016964092066.2"),
            (1_117_016_964_092_066.0 + 0.75, "1117016964092066.8"),
            (123456789.0, "123456789"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(shown(|out| push_value(out, value)), want);
        }
    }

    proptest! {
        #[test]
        fn numbers_read_back_the_same_and_none_is_shorter(bits: u64, digits: u64, decimals in 0i32..25) {
            for value in [f64::from_bits(bits), digits as f64 / 10f64.powi(decimals)] {
                prop_assume!(value.is_finite());
                let text = shown(|out| push_decimal(out, value));
                prop_assert_eq!(text.parse().map(f64::to_bits), Ok(value.to_bits()));
                prop_assert_eq!(text.len(), format!("{value}").len());
            }
        }
    }

    #[test]
    fn scalars_never_have_an_exponent() {
        assert_eq!(shown(|out| push_decimal(out, 1e-7)), "0.0000001");
        assert_eq!(shown(|out| push_decimal(out, 1e21)), "1000000000000000000000");
        assert_eq!(shown(|out| push_decimal(out, f64::NAN)), "NaN");
    }

    #[test]
    fn timestamps() {
        for (ms, sample, scalar) in [
            (0, "0", "0"),
            (1_435_781_451_781, "1435781451.781", "1435781451.781"),
            (1_500, "1.500", "1.5"),
            (1_050, "1.050", "1.05"),
            (7, "0.007", "0.007"),
            (-1_500, "-1.500", "-1.5"),
            (100_000, "100", "100"),
            (i64::MIN, "-9223372036854775.808", "-9223372036854775.808"),
        ] {
            assert_eq!(shown(|out| push_timestamp(out, ms)), sample);
            assert_eq!(shown(|out| push_float_timestamp(out, ms)), scalar);
        }
    }

    #[test]
    fn writes_what_go_writes() {
        let cases = [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.5, "1.5"),
            (123_456.5, "123456.5"),
            (1e6, "1e+06"),
            (1_234_567.0, "1.234567e+06"),
            (1e21, "1e+21"),
            (1.25e-7, "1.25e-07"),
            (0.0001, "0.0001"),
            (-1e100, "-1e+100"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ];
        for (value, expected) in cases {
            assert_eq!(format_number(value), expected);
        }
    }
}
