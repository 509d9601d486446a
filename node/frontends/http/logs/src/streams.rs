//! Lines in Loki's JSON.

use std::collections::BTreeMap;

use quorate_line::{Entry, Label};
use schemars::JsonSchema;
use serde::Serialize;

/// Names with their values.
pub(crate) type LabelSet<'a> = BTreeMap<&'a str, &'a str>;

/// Lines that have the same labels.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiStream")]
pub(crate) struct Stream<'a> {
    /// The labels. Without `categorize-labels`, they include structured metadata and parsed labels.
    stream: LabelSet<'a>,
    values: Vec<Row<'a>>,
}

/// A line: its time in Unix nanoseconds and its text. With `categorize-labels`, its structured metadata and parsed
/// labels follow.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
enum Row<'a> {
    Plain(String, &'a str),
    Categorized(String, &'a str, Categories<'a>),
}

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiCategories", rename_all = "camelCase")]
struct Categories<'a> {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    structured_metadata: LabelSet<'a>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    parsed: LabelSet<'a>,
}

pub(crate) fn label_set<'a>(labels: impl IntoIterator<Item = &'a Label>) -> LabelSet<'a> {
    labels
        .into_iter()
        .map(|(name, value)| (&**name, &**value))
        .collect()
}

/// The field `encodingFlags`.
pub(crate) fn encoding_flags(is_categorized: bool) -> &'static [&'static str] {
    if is_categorized {
        &["categorize-labels"]
    } else {
        &[]
    }
}

fn row(entry: &Entry, is_categorized: bool) -> (LabelSet<'_>, Row<'_>) {
    let time = entry.time_ns.to_string();
    if !is_categorized {
        let labels = entry.labels.iter().chain(&entry.metadata).chain(&entry.parsed);
        return (label_set(labels), Row::Plain(time, &entry.text));
    }
    let categories = Categories {
        structured_metadata: label_set(&entry.metadata),
        parsed: label_set(&entry.parsed),
    };
    (
        label_set(&entry.labels),
        Row::Categorized(time, &entry.text, categories),
    )
}

/// Returns one stream for each set of labels, sorted by labels. The lines within a stream keep their order.
pub(crate) fn by_labels(entries: &[Entry], is_categorized: bool) -> Vec<Stream<'_>> {
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for (labels, row) in entries.iter().map(|entry| row(entry, is_categorized)) {
        streams.entry(labels).or_default().push(row);
    }
    streams
        .into_iter()
        .map(|(stream, values)| Stream { stream, values })
        .collect()
}

/// Groups only adjacent lines into streams, and so keeps the order of all lines. The clients of a tail show lines in
/// the order in which a message has them.
pub(crate) fn in_order(entries: &[Entry], is_categorized: bool) -> Vec<Stream<'_>> {
    let mut streams = Vec::<Stream<'_>>::new();
    for (labels, row) in entries.iter().map(|entry| row(entry, is_categorized)) {
        match streams.last_mut() {
            Some(last) if last.stream == labels => last.values.push(row),
            _ => streams.push(Stream {
                stream: labels,
                values: vec![row],
            }),
        }
    }
    streams
}
