//! A line as a document in the Elastic Common Schema, with its index and its id.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use quorate_client::LogLine;
use quorate_line::{DETECTED_LEVEL, SERVICE_NAME};
use serde_json::{Value, json};
use xxhash_rust::xxh3::Xxh3;

const ECS_VERSION: &str = "8.11.0";
/// The fields that Kibana knows, each with the labels that can fill it. The first of these labels that a line has is
/// used.
const FIELDS: [(&[&str], &[&str]); 8] = [
    (&["service", "name"], &[SERVICE_NAME]),
    (&["log", "level"], &[DETECTED_LEVEL]),
    (&["host", "name"], &["host", "host_name", "hostname"]),
    (
        &["container", "name"],
        &["container", "container_name", "k8s_container_name"],
    ),
    (&["kubernetes", "namespace"], &["namespace", "k8s_namespace_name"]),
    (&["kubernetes", "pod", "name"], &["pod", "k8s_pod_name"]),
    (&["trace", "id"], &["trace_id"]),
    (&["span", "id"], &["span_id"]),
];
/// The maximum number of distinct lines with the same timestamp. Each takes about 50 bytes of memory while the lines
/// with that timestamp are exported.
const MAX_SIMULTANEOUS: usize = 5_000_000;

pub(super) fn time_of(line: &LogLine) -> anyhow::Result<Timestamp> {
    Ok(Timestamp::from_nanosecond(line.time_ns.into())?)
}

/// Returns the JSON document of a line. An index refuses a document in which a field has another type than in earlier
/// documents. So every value is a string, and dots in label names are replaced, because a dot would turn the part
/// before it into an object.
pub(super) fn source(line: &LogLine) -> anyhow::Result<String> {
    let mut labels = BTreeMap::new();
    for label in [&line.labels, &line.metadata, &line.parsed].into_iter().flatten() {
        let mut name = label.name.replace('.', "_");
        while labels.contains_key(&name) {
            name.push_str("_extracted");
        }
        labels.insert(name, label.value.as_str());
    }
    if labels.get(DETECTED_LEVEL) == Some(&"unknown") {
        labels.remove(DETECTED_LEVEL);
    }
    let mut source = json!({
        "@timestamp": format!("{:.9}", time_of(line)?),
        "message": line.text,
        "ecs": {"version": ECS_VERSION},
    });
    for (path, names) in FIELDS {
        if let Some(value) = names.iter().find_map(|name| labels.remove(*name)) {
            *path.iter().fold(&mut source, |object, key| &mut object[*key]) = value.into();
        }
    }
    if !labels.is_empty() {
        source["labels"] = Value::from_iter(labels);
    }
    Ok(source.to_string())
}

/// The name of an index or a data stream, in which `strftime`'s fields stand for a line's date in UTC.
#[derive(Debug, Clone)]
pub(super) struct IndexPattern(pub(super) String);

impl IndexPattern {
    pub(super) fn parse(text: &str) -> anyhow::Result<IndexPattern> {
        let pattern = IndexPattern(text.to_owned());
        let name = pattern.name(Timestamp::UNIX_EPOCH)?;
        let is_forbidden = |sign: char| sign.is_uppercase() || r#"\/*?"<>| ,#:{}"#.contains(sign);
        ensure!(
            (1..=255).contains(&name.len())
                && !name.contains(is_forbidden)
                && !name.starts_with(['-', '_', '+']),
            "`{name}` is no name of an index; expected one in lower case, such as logs-shop-default or shop-%Y.%m.%d"
        );
        Ok(pattern)
    }

    pub(super) fn name(&self, time: Timestamp) -> anyhow::Result<String> {
        jiff::fmt::strtime::format(&self.0, time).context("expected fields of a date such as %Y.%m.%d")
    }
}

/// The document id of a line. It depends only on the line, so every run of an export produces the same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Id {
    pub(super) time_ns: u64,
    /// A hash of the line's whole content.
    pub(super) content: u128,
    /// The number of equal lines before this one.
    pub(super) copy: u32,
}

impl std::fmt::Display for Id {
    /// Writes the id with the time first, because Lucene looks up ascending ids faster.
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{:016x}{:032x}-{}", self.time_ns, self.content, self.copy)
    }
}

/// Assigns ids to lines, which must come in time order.
#[derive(Default)]
pub(super) struct Ids {
    time_ns: u64,
    /// How often each content hash has occurred at `time_ns`.
    copies: HashMap<u128, u32>,
}

impl Ids {
    pub(super) fn next(&mut self, line: &LogLine) -> anyhow::Result<Id> {
        if std::mem::replace(&mut self.time_ns, line.time_ns) != line.time_ns {
            self.copies = HashMap::new();
        }
        let content = content(line);
        let copies = self.copies.entry(content).or_default();
        let copy = std::mem::replace(copies, *copies + 1);
        ensure!(
            self.copies.len() <= MAX_SIMULTANEOUS,
            "more than {MAX_SIMULTANEOUS} different lines have the time {}; export fewer streams at once",
            time_of(line)?
        );
        Ok(Id {
            time_ns: line.time_ns,
            content,
            copy,
        })
    }
}

/// Hashes the content of a line. The hash is part of the document id. If it changed, a repeated export would store its
/// lines a second time.
fn content(line: &LogLine) -> u128 {
    let mut hash = Xxh3::new();
    hash.update(&line.time_ns.to_le_bytes());
    // The separators 0xfe and 0xff never occur in UTF-8.
    for labels in [&line.labels, &line.metadata, &line.parsed] {
        let mut pairs = Vec::from_iter(labels.iter().map(|label| [&label.name, &label.value]));
        pairs.sort_unstable();
        for text in pairs.into_iter().flatten() {
            hash.update(text.as_bytes());
            hash.update(&[0xff]);
        }
        hash.update(&[0xfe]);
    }
    hash.update(line.text.as_bytes());
    hash.digest128()
}

#[cfg(test)]
mod tests {
    use quorate_client::Label;

    use super::*;

    fn line(time_ns: u64, text: &str) -> LogLine {
        let labels = |pairs: &[(&str, &str)]| {
            let label = |&(name, value): &(&str, &str)| Label {
                name: name.into(),
                value: value.into(),
            };
            pairs.iter().map(label).collect()
        };
        LogLine {
            time_ns,
            text: text.into(),
            labels: labels(&[("pod", "cart-0"), ("service_name", "cart"), ("zone", "a")]),
            metadata: labels(&[("detected_level", "warn"), ("trace_id", "5b8e"), ("zone", "b")]),
            parsed: labels(&[("status", "500")]),
        }
    }

    #[test]
    fn a_document_has_the_names_of_ecs_and_loses_nothing() {
        let source = source(&line(1_000_000_001, "a\n\"b\"")).unwrap();
        assert!(!source.contains('\n'));
        assert_eq!(
            serde_json::from_str::<Value>(&source).unwrap(),
            json!({
                "@timestamp": "1970-01-01T00:00:01.000000001Z",
                "message": "a\n\"b\"",
                "ecs": {"version": ECS_VERSION},
                "service": {"name": "cart"},
                "log": {"level": "warn"},
                "kubernetes": {"pod": {"name": "cart-0"}},
                "trace": {"id": "5b8e"},
                "labels": {"zone": "a", "zone_extracted": "b", "status": "500"},
            })
        );
    }

    #[test]
    fn equal_lines_are_numbered_and_ids_never_change() {
        let mut ids = Ids::default();
        let lines = [line(1, "a"), line(1, "b"), line(1, "a"), line(2, "a")];
        let ids = lines.map(|line| ids.next(&line).unwrap());
        assert_eq!(ids.map(|id| id.copy), [0, 0, 1, 0]);
        assert_eq!(
            ids.map(|id| id.content == ids[0].content),
            [true, false, true, false]
        );
        assert_eq!(
            ids[2].to_string(),
            "0000000000000001a088360e02b9a90b55d456520fa2c09e-1"
        );
    }

    #[test]
    fn an_index_is_named_by_the_date_in_utc() {
        let name = |pattern| IndexPattern::parse(pattern)?.name(Timestamp::from_second(86_400)?);
        assert_eq!(name("shop-%Y.%m.%d").unwrap(), "shop-1970.01.02");
        for wrong in ["", "Shop", "a/b", "_a", "a-%", "a-%{+yyyy}"] {
            assert!(name(wrong).is_err(), "{wrong}");
        }
    }
}
