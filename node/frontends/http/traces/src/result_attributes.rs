//! The attributes in the result of Tempo's search.
//!
//! Grafana makes a column of one scalar type for each key, and its plugin panics on a value that doesn't fit.

use std::collections::{HashMap, HashSet};
use std::mem::discriminant;

use quorate_attribute::{Attribute, Text, Value};
use quorate_traceql::Found;
use serde_json::{Value as Json, json};

use super::otlp::double;

/// Writes the attributes of one response, with one scalar type for each key.
pub(super) struct ResultAttributes {
    /// The keys that have values of several types.
    mixed: HashSet<Text>,
}

impl ResultAttributes {
    pub(super) fn new(traces: &[Found]) -> ResultAttributes {
        let mut types = HashMap::new();
        let mut mixed = HashSet::new();
        for set in traces.iter().flat_map(|found| &found.span_sets) {
            let of_spans = set.spans.iter().flat_map(|span| &span.attributes);
            for Attribute { key, value } in of_spans.chain(&set.attributes) {
                if *types.entry(key).or_insert(discriminant(value)) != discriminant(value) {
                    mixed.insert(key.clone());
                }
            }
        }
        ResultAttributes { mixed }
    }

    /// A list of OTLP's `KeyValue`.
    pub(super) fn json(&self, attributes: &[Attribute]) -> Json {
        let one = |Attribute { key, value }: &Attribute| {
            let is_typed = !self.mixed.contains(key);
            let value = match value {
                Value::Bool(value) if is_typed => json!({"boolValue": value}),
                Value::Int(value) if is_typed => json!({"intValue": value.to_string()}),
                Value::Float(value) if is_typed => json!({"doubleValue": double(*value)}),
                other => json!({"stringValue": other.to_string()}),
            };
            json!({"key": &**key, "value": value})
        };
        attributes.iter().map(one).collect()
    }
}
