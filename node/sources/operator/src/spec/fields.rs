//! Reads the fields of an object one by one, so that the fields that are never read can be reported as unknown.

use std::cell::RefCell;

use serde_json::{Map, Value};

use crate::report::Findings;

/// The message for a field that is never read.
pub(crate) const UNKNOWN: &str = "this field is unknown, and has no effect";

/// The keys of a scrape job or of a notification configuration, or of a section in it.
pub(crate) type Keys = Map<String, Value>;

/// A mapping in an object. A field that is invalid is reported, and then counts as absent.
pub(crate) struct Fields<'a> {
    /// The path of the mapping, such as `spec.endpoints[0]`.
    pub path: String,
    entries: Keys,
    findings: &'a RefCell<Findings>,
}

impl<'a> Fields<'a> {
    pub(crate) fn new(path: String, value: Value, findings: &'a RefCell<Findings>) -> Fields<'a> {
        let mut fields = Fields {
            path,
            entries: Keys::new(),
            findings,
        };
        match value {
            Value::Object(entries) => fields.entries = entries,
            _ => findings
                .borrow_mut()
                .errors
                .push(format!("{}: expected a mapping", fields.path)),
        }
        fields
    }

    pub(crate) fn error(&self, key: &str, what: &str) {
        self.findings
            .borrow_mut()
            .errors
            .push(format!("{}.{key}: {what}", self.path));
    }

    pub(crate) fn warn(&self, key: &str, what: &str) {
        self.findings
            .borrow_mut()
            .warnings
            .push(format!("{}.{key}: {what}", self.path));
    }

    /// Takes a value, even an empty one.
    pub(crate) fn take_exactly(&mut self, key: &str) -> Option<Value> {
        self.entries.remove(key).filter(|value| !value.is_null())
    }

    /// Takes a value. As in the Prometheus operator, an empty text counts as absent.
    pub(crate) fn take(&mut self, key: &str) -> Option<Value> {
        self.take_exactly(key).filter(|value| *value != "")
    }

    /// Whether [`Fields::take`] would give a value.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.entries
            .get(key)
            .is_some_and(|value| !value.is_null() && *value != "")
    }

    fn typed<T>(&mut self, key: &str, expected: &str, read: impl FnOnce(Value) -> Option<T>) -> Option<T> {
        let value = read(self.take(key)?);
        if value.is_none() {
            self.error(key, &format!("expected {expected}"));
        }
        value
    }

    pub(crate) fn text(&mut self, key: &str) -> Option<String> {
        self.typed(key, "a text", |value| value.as_str().map(str::to_owned))
    }

    pub(crate) fn flag(&mut self, key: &str) -> Option<bool> {
        self.typed(key, "true or false", |value| value.as_bool())
    }

    pub(crate) fn texts(&mut self, key: &str) -> Vec<String> {
        let texts = self.typed(key, "a list of texts", |value| serde_json::from_value(value).ok());
        texts.unwrap_or_default()
    }

    pub(crate) fn section(&mut self, key: &str) -> Option<Fields<'a>> {
        let value = self.take(key)?;
        Some(Fields::new(format!("{}.{key}", self.path), value, self.findings))
    }

    pub(crate) fn sections(&mut self, key: &str) -> Vec<Fields<'a>> {
        let items: Option<Vec<Value>> = self.typed(key, "a list", |value| serde_json::from_value(value).ok());
        let items = items.into_iter().flatten().enumerate();
        items
            .map(|(at, item)| Fields::new(format!("{}.{key}[{at}]", self.path), item, self.findings))
            .collect()
    }

    /// The keys that haven't been read.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.entries.keys().cloned().collect()
    }

    /// Moves fields into `keys`, under new names. `names` has pairs of a field and its key. The values are checked
    /// later, when `keys` is parsed.
    pub(crate) fn rename(&mut self, names: &[(&str, &str)], keys: &mut Keys) {
        for (field, key) in names {
            if let Some(value) = self.take(field) {
                keys.insert((*key).to_owned(), value);
            }
        }
    }

    /// Moves all remaining fields to `keys`, converting their names and those of nested fields to snake case. Null and
    /// empty texts are left out. The values are checked later, when `keys` is parsed.
    pub(crate) fn finish_into(&mut self, keys: &mut Keys) {
        keys.extend(with_snake_case_keys(std::mem::take(&mut self.entries)));
    }

    /// Reports each field that wasn't read as an error. This is for child routes and matchers. The CRD doesn't validate
    /// child routes, and if a route's mistyped matchers were ignored, the route would match all alerts.
    pub(crate) fn finish_strictly(self) {
        for key in self.entries.keys() {
            self.error(key, "this field is unknown");
        }
    }

    /// Warns of the fields that weren't read. They aren't errors, because a newer version of the CRD may give every
    /// object a new field.
    pub(crate) fn finish(self) {
        for key in self.entries.keys() {
            self.warn(key, UNKNOWN);
        }
    }
}

/// Sets a key if there is a value.
pub(crate) fn put(keys: &mut Keys, key: &str, value: Option<impl Into<Value>>) {
    keys.extend(value.map(|value| (key.to_owned(), value.into())));
}

fn with_snake_case_keys(entries: Keys) -> Keys {
    fn convert(value: Value) -> Value {
        match value {
            Value::Object(entries) => with_snake_case_keys(entries).into(),
            Value::Array(items) => items.into_iter().map(convert).collect(),
            other => other,
        }
    }
    let given = entries
        .into_iter()
        .filter(|(_, value)| !value.is_null() && *value != "");
    given
        .map(|(field, value)| (snake_case(&field), convert(value)))
        .collect()
}

/// Converts a field's name to snake case: `apiURL` becomes `api_url`, and `httpSDConfigs` becomes `http_sd_configs`.
pub(crate) fn snake_case(field: &str) -> String {
    let letters = Vec::from_iter(field.chars());
    let mut key = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let ends_word = at > 0 && !letters[at - 1].is_ascii_uppercase();
        let ends_abbreviation = at > 0 && letters.get(at + 1).is_some_and(char::is_ascii_lowercase);
        if letter.is_ascii_uppercase() && (ends_word || ends_abbreviation) {
            key.push('_');
        }
        key.push(letter.to_ascii_lowercase());
    }
    key
}
