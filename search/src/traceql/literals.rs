//! Strings and durations, as Go writes them.

/// Reads the string that `text` starts with. Returns it and its length in `text`, or what was expected.
pub(super) fn string(text: &str) -> Result<(String, usize), &'static str> {
    if let Some(rest) = text.strip_prefix('`') {
        let (raw, _) = rest.split_once('`').ok_or("a string with a closing backtick")?;
        return Ok((raw.replace('\r', ""), raw.len() + 2));
    }
    let mut bytes = Vec::new();
    let mut at = 1;
    loop {
        match text.as_bytes().get(at) {
            None | Some(b'\n') => return Err("a string with a closing quote"),
            Some(b'"') => break,
            Some(b'\\') => {
                let length = escape(&text[at + 1..], &mut bytes);
                at += 1 + length.ok_or("a string with valid escapes (write \\\\ for a backslash)")?;
            }
            Some(&byte) => {
                bytes.push(byte);
                at += 1;
            }
        }
    }
    let string = String::from_utf8(bytes).map_err(|_| "a string of valid UTF-8")?;
    Ok((string, at + 1))
}

/// Appends what the text after a backslash stands for, and returns its length.
fn escape(text: &str, bytes: &mut Vec<u8>) -> Option<usize> {
    let number = |start: usize, end: usize, radix: u32| {
        let digits = text.get(start..end).filter(|digits| !digits.starts_with('+'))?;
        u32::from_str_radix(digits, radix).ok()
    };
    let (byte, length) = match *text.as_bytes().first()? {
        b'a' => (0x07, 1),
        b'b' => (0x08, 1),
        b'f' => (0x0c, 1),
        b'n' => (b'\n', 1),
        b'r' => (b'\r', 1),
        b't' => (b'\t', 1),
        b'v' => (0x0b, 1),
        byte @ (b'\\' | b'"') => (byte, 1),
        b'x' => (u8::try_from(number(1, 3, 16)?).ok()?, 3),
        b'0'..=b'7' => (u8::try_from(number(0, 3, 8)?).ok()?, 3),
        letter @ (b'u' | b'U') => {
            let length = if letter == b'u' { 5 } else { 9 };
            let character = char::from_u32(number(1, length, 16)?)?;
            bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            return Some(length);
        }
        _ => return None,
    };
    bytes.push(byte);
    Some(length)
}

/// Reads a duration such as `1.5s` or `1h30m`. `None` if it is none, or too long for 64 bits.
pub(super) fn duration_ns(mut text: &str) -> Option<i64> {
    const SECOND: u128 = 1_000_000_000;
    const DAY: u128 = 86_400 * SECOND;
    // Further digits are less than a nanosecond, even of a year.
    const FRACTION_DIGITS: usize = 18;
    let mut total: i64 = 0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_alphabetic()).unwrap_or(rest.len()));
        let unit_ns = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => SECOND,
            "m" => 60 * SECOND,
            "h" => 3600 * SECOND,
            "d" => DAY,
            "w" => 7 * DAY,
            "y" => 365 * DAY,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if number == "." || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS)];
        let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
        let part_ns = digits.checked_mul(unit_ns)? / 10u128.pow(fraction.len() as u32);
        total = total.checked_add(i64::try_from(part_ns).ok()?)?;
        text = rest;
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_have_the_escapes_of_go() {
        let read = |text| string(text).map(|(string, _)| string);
        assert_eq!(
            read(r#""a\n\\\"\x41\101\u00e9\U0001F600é""#).unwrap(),
            "a\n\\\"AAé😀é"
        );
        assert_eq!(string(r"`\d+` rest"), Ok((r"\d+".to_owned(), 5)));
        for text in [
            r#""\d""#,
            r#""\xff""#,
            r#""\x+1""#,
            r#""\400""#,
            r#""\ud800""#,
            r#""\xé""#,
            "\"a\\",
            "`",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_are_exact() {
        assert_eq!(duration_ns("1h30m"), Some(5_400_000_000_000));
        assert_eq!(duration_ns("1.001s"), Some(1_001_000_000));
        assert_eq!(duration_ns(".5µs"), Some(500));
        assert_eq!(duration_ns("9223372036854775807ns"), Some(i64::MAX));
        for text in [
            "9223372036854775808ns",
            "293y",
            "1",
            "1x",
            "1s2",
            "1.2.3s",
            "1s.s",
        ] {
            assert_eq!(duration_ns(text), None, "{text}");
        }
    }
}
