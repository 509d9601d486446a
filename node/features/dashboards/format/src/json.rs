//! Reads values of a dashboard file. As in the web UI, a value of an unexpected type counts as absent.

use serde_json::Value;

/// Names from a file are cut to this many characters in messages.
const MAX_QUOTED_CHARS: usize = 80;
/// The maximum number of unsupported features that a report names for one panel.
const MAX_MISSING: usize = 8;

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

/// The features that a panel needs and the web UI lacks. Each feature is named once.
#[derive(Default)]
pub(crate) struct Missing(pub(crate) Vec<String>);

impl Missing {
    pub(crate) fn add(&mut self, what: String) {
        if self.0.len() < MAX_MISSING && !self.0.contains(&what) {
            self.0.push(what);
        }
    }

    /// Records `value` as unsupported, if it is set and not among the `known` values.
    pub(crate) fn unless_in(&mut self, known: &[&str], what: &str, value: &Value) {
        let name = text(value);
        if !name.is_empty() && !known.contains(&name) {
            self.add(named(what, name));
        }
    }
}
