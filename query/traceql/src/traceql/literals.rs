//! Parses string and duration literals in Go's syntax.

use quorate_series::go_duration;
use quorate_series::quote::read_escape;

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
                let length = read_escape(&text.as_bytes()[at + 1..], b'"', &mut bytes).ok();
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

/// Reads a duration such as `1.5s` or `1h30m`. Returns `None` if the text is not a duration, or too long for 64 bits.
pub(super) fn duration_ns(text: &str) -> Option<i64> {
    go_duration::parse_ns(text, true).ok()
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
