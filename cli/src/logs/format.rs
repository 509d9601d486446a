//! Formats a log line as readable text, or as lossless JSON.

use std::collections::BTreeMap;

use anyhow::Context as _;
use clap::Args;
use jiff::Timestamp;
use quorate_client::{Label, LogLine};
use quorate_line::SERVICE_NAME;
use serde::{Deserialize, Serialize};

use crate::time_range::show_time_ns;
use crate::{print, table};

/// The flags that choose how lines are printed.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(super) struct FormatArgs {
    /// Show all labels and structured metadata of each line, not only its service.
    #[arg(long, conflicts_with_all = ["raw", "json"])]
    pub(super) labels: bool,
    /// Print only the text of each line.
    #[arg(long, conflicts_with = "json")]
    pub(super) raw: bool,
    /// Print a JSON object for each line, as in an export. The result of a metric query has the same format as that of
    /// a PromQL query.
    #[arg(long)]
    pub(super) json: bool,
}

impl FormatArgs {
    pub(super) fn show(self, line: LogLine) -> anyhow::Result<String> {
        if self.json {
            return JsonLine::text_of(line);
        }
        if self.raw {
            return Ok(line.text);
        }
        let all = [&line.labels, &line.metadata, &line.parsed].into_iter().flatten();
        let mut all = all.map(|label| (&*label.name, &*label.value));
        let source = if self.labels {
            format!("{{{}}}", table::show_labels(all))
        } else {
            let service = all.find(|(name, _)| *name == SERVICE_NAME);
            print::one_line(service.map_or("-", |(_, service)| service))
        };
        // Further lines of the text are indented, so that they can't be mistaken for another log line.
        let text = Vec::from_iter(line.text.lines()).join("\n    ");
        Ok(format!("{:<23} {source}  {text}", show_time_ns(line.time_ns)))
    }
}

/// A line of an export.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JsonLine {
    /// The time in RFC 3339. It is a string, because many JSON parsers would round a number of nanoseconds.
    time: String,
    text: String,
    labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    metadata: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    parsed: BTreeMap<String, String>,
}

impl JsonLine {
    pub(super) fn text_of(line: LogLine) -> anyhow::Result<String> {
        let map = |labels: Vec<Label>| {
            labels
                .into_iter()
                .map(|label| (label.name, label.value))
                .collect()
        };
        Ok(serde_json::to_string(&JsonLine {
            time: format!("{:.9}", Timestamp::from_nanosecond(line.time_ns.into())?),
            text: line.text,
            labels: map(line.labels),
            metadata: map(line.metadata),
            parsed: map(line.parsed),
        })?)
    }

    /// Returns the line without its parsed labels, which are not stored.
    pub(super) fn into_stored(self) -> anyhow::Result<LogLine> {
        let time = self.time.parse::<Timestamp>().ok();
        let time_ns = time.and_then(|time| u64::try_from(time.as_nanosecond()).ok());
        let label = |(name, value)| Label { name, value };
        Ok(LogLine {
            time_ns: time_ns.context("expected a time in RFC 3339, from 1970 on")?,
            text: self.text,
            labels: self.labels.into_iter().map(label).collect(),
            metadata: self.metadata.into_iter().map(label).collect(),
            parsed: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(time_ns: u64) -> LogLine {
        let label = |name: &str, value: &str| Label {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        LogLine {
            time_ns,
            text: "it failed\r\n\tat Cart.add\n".to_owned(),
            labels: vec![label("pod", "a \"b\""), label("service_name", "cart\x1b[2J")],
            metadata: vec![label("trace_id", "5b8e")],
            parsed: vec![label("status", "500")],
        }
    }

    #[test]
    fn lines_are_listed() {
        let show = |time_ns, labels, json| {
            let raw = false;
            FormatArgs { labels, raw, json }.show(line(time_ns)).unwrap()
        };
        let text = show(1_000_000_000, false, false) + "\n" + &show(1_002_000_003, true, false);
        assert_listing!("lines", text, show(1_002_000_003, false, true));
    }

    #[test]
    fn json_loses_nothing_that_is_stored() {
        for time_ns in [0, 1_767_000_000_123_456_789, u64::MAX] {
            let json: JsonLine = serde_json::from_str(&JsonLine::text_of(line(time_ns)).unwrap()).unwrap();
            let stored = LogLine {
                parsed: Vec::new(),
                ..line(time_ns)
            };
            assert_eq!(json.into_stored().unwrap(), stored);
        }
    }
}
