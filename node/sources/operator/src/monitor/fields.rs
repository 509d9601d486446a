//! Reads the fields of a monitor one by one, so that those which are never read can be named.

use std::cell::RefCell;

use serde_json::{Map, Value};

use crate::report::Findings;

/// The keys of a scrape job, or of a section in it.
pub(super) type Keys = Map<String, Value>;

/// A mapping in a monitor. What is wrong in it is noted, and then counts as absent.
pub(super) struct Fields<'a> {
    /// Where it is, such as `spec.endpoints[0]`.
    pub path: String,
    entries: Keys,
    findings: &'a RefCell<Findings>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(path: String, value: Value, findings: &'a RefCell<Findings>) -> Fields<'a> {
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

    pub(super) fn error(&self, key: &str, what: &str) {
        self.findings
            .borrow_mut()
            .errors
            .push(format!("{}.{key}: {what}", self.path));
    }

    pub(super) fn warn(&self, key: &str, what: &str) {
        self.findings
            .borrow_mut()
            .warnings
            .push(format!("{}.{key}: {what}", self.path));
    }

    /// A value, even an empty one.
    pub(super) fn take_exactly(&mut self, key: &str) -> Option<Value> {
        self.entries.remove(key).filter(|value| !value.is_null())
    }

    /// A value. As for the operator, an empty text is none.
    pub(super) fn take(&mut self, key: &str) -> Option<Value> {
        self.take_exactly(key).filter(|value| *value != "")
    }

    /// Whether [`Fields::take`] would give a value.
    pub(super) fn has(&self, key: &str) -> bool {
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

    pub(super) fn text(&mut self, key: &str) -> Option<String> {
        self.typed(key, "a text", |value| value.as_str().map(str::to_owned))
    }

    pub(super) fn flag(&mut self, key: &str) -> Option<bool> {
        self.typed(key, "true or false", |value| value.as_bool())
    }

    pub(super) fn texts(&mut self, key: &str) -> Vec<String> {
        let texts = self.typed(key, "a list of texts", |value| serde_json::from_value(value).ok());
        texts.unwrap_or_default()
    }

    pub(super) fn section(&mut self, key: &str) -> Option<Fields<'a>> {
        let value = self.take(key)?;
        Some(Fields::new(format!("{}.{key}", self.path), value, self.findings))
    }

    pub(super) fn sections(&mut self, key: &str) -> Vec<Fields<'a>> {
        let items: Option<Vec<Value>> = self.typed(key, "a list", |value| serde_json::from_value(value).ok());
        let items = items.into_iter().flatten().enumerate();
        items
            .map(|(at, item)| Fields::new(format!("{}.{key}[{at}]", self.path), item, self.findings))
            .collect()
    }

    /// The keys that haven't been read.
    pub(super) fn keys(&self) -> Vec<String> {
        self.entries.keys().cloned().collect()
    }

    /// Moves fields to the keys that a scrape job has for them. Their values are checked when the job is read.
    pub(super) fn rename(&mut self, names: &[(&str, &str)], keys: &mut Keys) {
        for (field, key) in names {
            if let Some(value) = self.take(field) {
                keys.insert((*key).to_owned(), value);
            }
        }
    }

    /// Warns of the fields that weren't read. They are no error: a newer definition may give every object a new field.
    pub(super) fn finish(self) {
        for key in self.entries.keys() {
            self.warn(key, "this field is unknown, and has no effect");
        }
    }
}
