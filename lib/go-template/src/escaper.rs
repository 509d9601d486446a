//! The predefined escapers `html` and `urlquery`, which HTML templates treat specially.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// A function whose result `html/template` knows to be escaped already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Escaper {
    Html,
    UrlQuery,
}

impl Escaper {
    pub(crate) fn named(name: &str) -> Option<Escaper> {
        match name {
            "html" => Some(Escaper::Html),
            "urlquery" => Some(Escaper::UrlQuery),
            _ => None,
        }
    }
}

/// Go's `url.QueryEscape`.
pub fn escape_query(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~')
        .remove(b' ');
    utf8_percent_encode(text, ESCAPED).to_string().replace(' ', "+")
}
