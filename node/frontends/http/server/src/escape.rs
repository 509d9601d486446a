//! Escapes metric and label names that aren't plain identifiers. This is needed in URL paths, and for scrapers that can
//! read only plain names.

use std::borrow::Cow;
use std::fmt::Write;

/// How such names are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Escaping {
    /// Names are written unchanged, in quotes.
    None,
    /// `a.b` is `a_b`.
    Underscores,
    /// `a.b` is `a_dot_b`.
    Dots,
    /// `a.b` is `U__a_2e_b`, which can be undone.
    Values,
}

impl Escaping {
    const NAMES: [(&'static str, Escaping); 4] = [
        ("allow-utf-8", Escaping::None),
        ("underscores", Escaping::Underscores),
        ("dots", Escaping::Dots),
        ("values", Escaping::Values),
    ];

    /// Parses the name that an escaping has in `Accept` and `Content-Type`.
    pub fn from_name(name: &str) -> Option<Escaping> {
        let known = Self::NAMES.iter().find(|(known, _)| *known == name);
        known.map(|(_, escaping)| *escaping)
    }

    /// Returns the escaping's name in the parameter `escaping` of a media type.
    pub fn name(self) -> &'static str {
        let known = Self::NAMES.iter().find(|(_, escaping)| *escaping == self);
        known.map_or("", |(name, _)| name)
    }

    /// Escapes the name of a metric or, if `colons` is false, of a label. Plain names stay as they are.
    pub fn escape(self, name: &str, colons: bool) -> Cow<'_, str> {
        if self == Escaping::None || is_plain(name, colons) {
            return name.into();
        }
        let mut out = String::with_capacity(name.len() + 8);
        if self == Escaping::Values {
            out.push_str("U__");
        }
        for (at, character) in name.char_indices() {
            let is_plain = is_plain_at(character, at, colons);
            match (self, character) {
                (Escaping::Dots | Escaping::Values, '_') => out.push_str("__"),
                _ if is_plain => out.push(character),
                (Escaping::Dots, '.') => out.push_str("_dot_"),
                (Escaping::Dots, _) => out.push_str("__"),
                (Escaping::Values, _) => {
                    let _infallible = write!(out, "_{:x}_", u32::from(character));
                }
                _ => out.push('_'),
            }
        }
        out.into()
    }
}

/// Whether a name can be written without quotes.
pub fn is_plain(name: &str, colons: bool) -> bool {
    let mut characters = name.char_indices();
    !name.is_empty() && characters.all(|(at, character)| is_plain_at(character, at, colons))
}

fn is_plain_at(character: char, at: usize, colons: bool) -> bool {
    character.is_ascii_alphabetic()
        || character == '_'
        || (character == ':' && colons)
        || (character.is_ascii_digit() && at > 0)
}

/// Undoes Prometheus's value-encoding escaping (`U__http_2e_status` is `http.status`). A name that isn't escaped, or is
/// escaped incorrectly, is returned unchanged.
pub fn unescape_label_name(name: &str) -> String {
    name.strip_prefix("U__")
        .and_then(unescape)
        .unwrap_or_else(|| name.to_string())
}

fn unescape(escaped: &str) -> Option<String> {
    let mut out = String::with_capacity(escaped.len());
    let mut rest = escaped;
    while let Some((plain, after)) = rest.split_once('_') {
        out.push_str(plain);
        match after.strip_prefix('_') {
            // A double underscore stands for a single one.
            Some(after) => {
                out.push('_');
                rest = after;
            }
            // Otherwise the underscore begins a code point of up to five hexadecimal digits, which ends with another
            // underscore.
            None => {
                let (digits, after) = after.split_once('_')?;
                if digits.len() >= 6 || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                    return None;
                }
                out.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
                rest = after;
            }
        }
    }
    out.push_str(rest);
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_as_scrapers_expect() {
        for (name, underscores, dots, values) in [
            ("http_requests", "http_requests", "http_requests", "http_requests"),
            (
                "http.requests_a",
                "http_requests_a",
                "http_dot_requests__a",
                "U__http_2e_requests__a",
            ),
            ("1é", "__", "____", "U___31__e9_"),
            ("a:b", "a:b", "a:b", "a:b"),
        ] {
            assert_eq!(Escaping::Underscores.escape(name, true), underscores);
            assert_eq!(Escaping::Dots.escape(name, true), dots);
            assert_eq!(Escaping::Values.escape(name, true), values);
            assert_eq!(Escaping::None.escape(name, true), name);
            assert_eq!(unescape_label_name(values), name);
        }
        assert_eq!(
            Escaping::Underscores.escape("a:b", false),
            "a_b",
            "no name of a label"
        );
    }

    #[test]
    fn names() {
        for (escaped, plain) in [
            ("job", "job"),
            ("U__job", "job"),
            ("U__http_2e_status", "http.status"),
            ("U__a__b", "a_b"),
            ("U___1F600_", "\u{1F600}"),
            ("U__label_20_with_20_space", "label with space"),
            // Names that are escaped incorrectly stay unchanged.
            ("U__a_", "U__a_"),
            ("U__a_zz_", "U__a_zz_"),
            ("U__a_d800_", "U__a_d800_"),
            ("U__a_1234567_", "U__a_1234567_"),
            ("U__", ""),
        ] {
            assert_eq!(unescape_label_name(escaped), plain, "{escaped}");
        }
    }
}
