//! Reads values of a dashboard file. As in the web UI, a value of an unexpected type counts as absent.

use serde_json::Value;

/// Names from a file are cut to this many characters in messages.
const MAX_QUOTED_CHARS: usize = 80;

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn shortened(name: &str) -> String {
    name.chars().take(MAX_QUOTED_CHARS).collect()
}

/// Names something in a message, as in `the panel type "geomap"`. Control characters are escaped.
pub(crate) fn named(what: &str, name: &str) -> String {
    format!("the {what} {:?}", shortened(name))
}
