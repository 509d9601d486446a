//! The known differences from Loki. None excuses a query: its cause is removed from both responses, which must then be equal.

use serde_json::Value;

/// A cause of different answers, and how it is removed from the JSON of a response.
pub(super) type Known = (&'static str, fn(&mut Value));

pub(super) const KNOWN: [Known; 1] = [("the wording of __error_details__", without_error_details)];

/// Loki passes on the messages of Go's libraries.
fn without_error_details(json: &mut Value) {
    match json {
        Value::Array(items) => items.iter_mut().for_each(without_error_details),
        Value::Object(fields) => {
            fields.remove("__error_details__");
            fields.values_mut().for_each(without_error_details);
        }
        _ => {}
    }
}
