//! The known differences from Loki, which `docs/reference/logql.md` lists.

use serde_json::Value;

/// A cause of different answers, and how it is removed from the JSON of both responses. They must then be equal.
pub(super) type Known = (&'static str, fn(&mut Value));

pub(super) const KNOWN: [Known; 2] = [
    ("the wording of __error_details__", without_error_details),
    ("labels of series with empty values", without_empty_labels),
];

const PARSERS: &[&str] = &["json", "logfmt", "named logfmt", "pattern", "regexp", "unpack"];

/// The known causes that are recognized by the pieces of a query. Each cause lists the alternatives for a first piece,
/// for a later piece, and so on. A cause only applies to a fully simplified query, whose difference goes away if any
/// piece is removed.
const IN_QUERIES: [(&str, &[&[&str]]); 4] = [
    (
        "a line filter that Loki moves before decolorize",
        &[&["decolorize"], &["|=", "!=", "|~", "!~", "|>", "!>"]],
    ),
    (
        "a label filter that Loki moves into the parser",
        &[PARSERS, &["drop", "keep", "label_format"], &["label filter"]],
    ),
    (
        "names that Loki's logfmt misses in an aggregation",
        &[&["sum", "grouping"], &["named logfmt"]],
    ),
    (
        "a key that Loki's second logfmt leaves out for good",
        &[&["logfmt"], &["logfmt"]],
    ),
];

/// The cause of the difference of a simplified query with these pieces, if it is known.
pub(super) fn cause(names: &[&str]) -> Option<&'static str> {
    // The grouping of a range aggregation follows its stages, but acts like a `sum` around it.
    let grouping = names.iter().filter(|name| **name == "grouping");
    let has = |pieces: &[&[&str]]| {
        let mut rest = grouping.clone().chain(names);
        pieces.iter().all(|piece| rest.any(|name| piece.contains(name)))
    };
    IN_QUERIES
        .iter()
        .find(|(_, pieces)| has(pieces))
        .map(|(cause, _)| *cause)
}

/// Removes the details of errors, because Loki passes on the messages of Go's libraries.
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

fn without_empty_labels(json: &mut Value) {
    let all = json.pointer_mut("/data/result").and_then(Value::as_array_mut);
    for series in all.into_iter().flatten() {
        if let Some(Value::Object(labels)) = series.get_mut("metric") {
            labels.retain(|_, value| *value != "");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_needs_all_its_pieces_in_their_order() {
        assert_eq!(cause(&["rate", "decolorize", "|="]), Some(IN_QUERIES[0].0));
        assert_eq!(cause(&["|=", "decolorize"]), None);
        assert_eq!(cause(&["json", "label filter"]), None);
        assert_eq!(
            cause(&["max_over_time of values", "named logfmt", "grouping"]),
            Some(IN_QUERIES[2].0)
        );
        assert_eq!(cause(&["sum", "rate", "logfmt"]), None);
    }
}
