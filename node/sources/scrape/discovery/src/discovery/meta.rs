//! Builds the labels `__meta_…` of a target, mostly from JSON.

use std::borrow::Cow;

use quorate_series::{Labels, LabelsBuilder};
use serde_json::Value;

use super::address::ADDRESS;

/// Returns a name as it appears in a label `__meta_…`: characters other than letters and digits become `_`.
pub fn sanitized(name: &str) -> String {
    name.replace(|sign: char| !sign.is_ascii_alphanumeric(), "_")
}

/// A builder of labels whose names share a prefix.
#[derive(Clone)]
pub(super) struct Meta {
    prefix: &'static str,
    pub labels: LabelsBuilder,
}

impl Meta {
    pub(super) fn new(prefix: &'static str) -> Meta {
        Meta {
            prefix,
            labels: LabelsBuilder::new(),
        }
    }

    /// Sets a label. Its name is [`sanitized`].
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.labels
            .set(&format!("{}{}", self.prefix, sanitized(name)), value);
    }

    /// Sets a label for each name, with the value at its JSON pointer.
    pub(super) fn copy(&mut self, object: &Value, names: &[(&str, &str)]) {
        for (name, pointer) in names {
            self.set(name, &text(object, pointer));
        }
    }

    /// Sets a label for each entry of a mapping.
    pub(super) fn copy_all(&mut self, prefix: &str, mapping: &Value) {
        for (name, value) in mapping.as_object().into_iter().flatten() {
            self.set(&format!("{prefix}_{name}"), &text(value, ""));
        }
    }

    /// Returns the labels of the target at this address. The port may be empty.
    pub(super) fn at(mut self, host: &str, port: &str) -> Labels {
        self.labels.set(ADDRESS, &host_port(host, port)).build()
    }
}

pub(super) fn host_port(host: &str, port: &str) -> String {
    match port {
        "" => host.to_owned(),
        _ if host.contains(':') => format!("[{host}]:{port}"),
        _ => format!("{host}:{port}"),
    }
}

/// Returns the string, number or boolean at a JSON pointer as a text. Returns an empty text for anything else.
pub(super) fn text<'a>(object: &'a Value, pointer: &str) -> Cow<'a, str> {
    match object.pointer(pointer) {
        Some(Value::String(text)) => text.into(),
        Some(value @ (Value::Number(_) | Value::Bool(_))) => value.to_string().into(),
        _ => "".into(),
    }
}

/// The list at a JSON pointer; empty if there is none.
pub(super) fn items<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object
        .pointer(pointer)
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}
