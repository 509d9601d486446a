//! Numbers as Go reads them.

/// Reads a number literal: decimal, hexadecimal or octal integers, floats, `Inf` and `NaN` in any case, with digits
/// separated by `_`. Returns `None` if the text isn't a number or is out of range.
pub fn parse_number(text: &str) -> Option<f64> {
    if text.eq_ignore_ascii_case("inf") {
        return Some(f64::INFINITY);
    }
    if text.eq_ignore_ascii_case("nan") {
        return Some(f64::NAN);
    }
    let digits: String = text.chars().filter(|character| *character != '_').collect();
    if let Some(hexadecimal) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        return parse_radix(hexadecimal, 16);
    }
    if let Some(value) = digits.strip_prefix('0').and_then(|octal| parse_radix(octal, 8)) {
        return Some(value);
    }
    if !digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return None;
    }
    digits.parse().ok().filter(|value: &f64| value.is_finite())
}

fn parse_radix(digits: &str, radix: u32) -> Option<f64> {
    let unsigned = digits.starts_with(|first: char| first.is_digit(radix));
    i64::from_str_radix(digits, radix)
        .ok()
        .filter(|_| unsigned)
        .map(|value| value as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_go_reads() {
        let cases = [
            ("1", 1.0),
            (".2", 0.2),
            ("2.", 2.0),
            ("1e3", 1000.0),
            ("1E-3", 0.001),
            ("0x1F", 31.0),
            ("0X_1f", 31.0),
            ("010", 8.0),
            ("08", 8.0),
            ("1_000", 1000.0),
            ("1_2.5_0", 12.5),
            ("iNf", f64::INFINITY),
            ("9223372036854775808", 9_223_372_036_854_775_808.0),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_number(text), Some(expected), "{text}");
        }
        assert!(parse_number("NaN").is_some_and(f64::is_nan));
        for text in [
            "",
            ".",
            "1e999",
            "0x",
            "0xfffffffffffffffff",
            "1e",
            "infinity",
            "0x+1",
        ] {
            assert_eq!(parse_number(text), None, "{text}");
        }
    }
}
