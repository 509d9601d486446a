//! The attributes in the result of Tempo's search.
//!
//! Grafana makes a column of one scalar type for each key, and its plugin panics on a value that doesn't fit.

use std::collections::{HashMap, HashSet};
use std::mem::discriminant;

use quorate_attribute::{Attribute, Text, Value};
use quorate_traceql::Found;

use super::tempo_series::{TempoLabel, TempoNumber, TempoValue};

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

    /// Converts attributes to OTLP's `KeyValue`. All values of a key with mixed types become strings.
    pub(super) fn convert(&self, attributes: &[Attribute]) -> Vec<TempoLabel> {
        let convert = |Attribute { key, value }: &Attribute| {
            let is_typed = !self.mixed.contains(key);
            let value = match value {
                Value::Bool(value) if is_typed => TempoValue::Bool(*value),
                Value::Int(value) if is_typed => TempoValue::Int(value.to_string()),
                Value::Float(value) if is_typed => TempoValue::Double(TempoNumber(*value)),
                other => TempoValue::Text(other.to_string()),
            };
            TempoLabel {
                key: key.to_string(),
                value,
            }
        };
        attributes.iter().map(convert).collect()
    }
}
