//! Parses a `Content-Type`, and accepts what Go's `mime.ParseMediaType` accepts, as Prometheus does.

use std::collections::HashMap;

/// The characters that end a token, besides spaces and control characters (RFC 2045).
const SPECIALS: &str = "()<>@,;:\\\"/[]?=";

/// Returns the media type in lower case, without its parameters. Returns `None` if a parameter is malformed, or has two
/// values.
pub(crate) fn media_type(header: &str) -> Option<String> {
    let (name, mut rest) = header.split_at(header.find(';').unwrap_or(header.len()));
    let mut parameters = HashMap::new();
    while !matches!(rest.trim(), "" | ";") && !quorate_fault::mutant!("malformed_type_accepted") {
        let (key, after_key) = token(rest.trim_start().strip_prefix(';')?.trim_start())?;
        let (value, after_value) = value(after_key.trim_start().strip_prefix('=')?.trim_start())?;
        if *parameters
            .entry(key.to_ascii_lowercase())
            .or_insert_with(|| value.clone())
            != value
        {
            return None;
        }
        rest = after_value;
    }
    Some(name.trim().to_ascii_lowercase())
}

/// The token at the start, and what follows it.
fn token(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c: char| !c.is_ascii_graphic() || SPECIALS.contains(c));
    Some(text.split_at(end.unwrap_or(text.len()))).filter(|(token, _)| !token.is_empty())
}

/// The token or quoted string at the start, and what follows it.
fn value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        return token(text).map(|(token, rest)| (token.to_owned(), rest));
    };
    let mut value = String::new();
    let mut chars = quoted.chars();
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            // A backslash escapes only the characters in `SPECIALS`. Before any other character, it stands for itself.
            '\\' if chars.as_str().starts_with(|c| SPECIALS.contains(c)) => value.extend(chars.next()),
            other => value.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_go_parses_names_a_format() {
        for header in [
            "text/plain",
            " Text/Plain ; version=0.0.4;charset = utf-8",
            "text/plain;",
            "text/plain; a=b ; ",
            "text/plain; a=\"\"",
            "text/plain; a=\"b, c; \\\"ü\\x\"",
            "text/plain; a=b; A=\"b\"",
            "text/plain; a=b; a*=c",
        ] {
            assert_eq!(media_type(header).as_deref(), Some("text/plain"), "{header}");
        }
        for header in [
            "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3",
            "text/plain; version",
            "text/plain; version=",
            "text/plain; =1",
            "text/plain;; a=b",
            "text/plain; a=b c",
            "text/plain; a=ü",
            "text/plain; a=\"b",
            "text/plain; a=\"b\\\"",
            "text/plain; a=b; A=c",
        ] {
            assert_eq!(media_type(header), None, "{header}");
        }
    }
}
