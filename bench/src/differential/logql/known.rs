//! The known differences from Loki, which `docs/reference/logql.md` lists.

use serde_json::Value;

/// A known cause of different answers, and a function that removes its effect from the JSON of a response. Both
/// responses must be equal after that.
pub(super) type Known = (&'static str, fn(&mut Value));

pub(super) const KNOWN: [Known; 2] = [
    ("the wording of __error_details__", without_error_details),
    ("labels of series with empty values", without_empty_labels),
];

const PARSERS: &[&str] = &["json", "logfmt", "named logfmt", "pattern", "regexp", "unpack"];

/// Known differences that are recognized by a query's operators and stages. A query matches if it has one name from
/// each list, in order. Use this only on minimized queries, which are queries in which every piece is needed to show
/// the difference.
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

/// Returns the known cause of a difference, if there is one. `names` are the pieces of the minimized query.
pub(super) fn cause(names: &[&str]) -> Option<&'static str> {
    // Put the grouping of a range aggregation first. It is written after the stages, but acts like a `sum` around the
    // aggregation.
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
