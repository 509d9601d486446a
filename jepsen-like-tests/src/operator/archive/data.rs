//! The data of a sequence: numbered batches of old samples, of spans and of lines.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::http::{Http, Response};
use crate::retention::DAY_MS;
use crate::workload::now_ms;

/// The number of series in a batch, which is enough for each shard to get some.
const SERIES: u64 = 8;
/// The ages of the samples, in days. Each series has one sample of each age. All ages are beyond a local retention of
/// one day.
const AGES_DAYS: [i64; 2] = [3, 6];
const LINES: u64 = 5;
const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Samples,
    Spans,
    Lines,
}

/// The number of samples, traces or lines that a read has returned of each batch.
pub(super) type Found = BTreeMap<u64, u64>;

impl Kind {
    pub(super) const ALL: [Kind; 3] = [Kind::Samples, Kind::Spans, Kind::Lines];

    /// Returns the number of samples, traces or lines that a read returns for a complete batch.
    pub(super) fn batch_size(self) -> u64 {
        match self {
            Kind::Samples => SERIES * AGES_DAYS.len() as u64,
            Kind::Spans => 1,
            Kind::Lines => LINES,
        }
    }

    /// Returns the name of the setting for this kind's local retention, and the shortest value of that setting.
    pub(super) fn local_retention(self) -> (&'static str, &'static str) {
        match self {
            Kind::Samples => ("local_retention", "1d"),
            Kind::Spans => ("span_local_retention", "1s"),
            Kind::Lines => ("line_local_retention", "1s"),
        }
    }

    /// Writes a batch. An attempt that is repeated with the same time stores nothing twice.
    pub(super) fn write(self, http: &Http, batch: u64, at_ms: i64) -> Result<()> {
        let time_ns = format!("{at_ms}000000");
        let response = match self {
            Kind::Samples => {
                let mut text = String::new();
                for (series, days) in (0..SERIES).flat_map(|series| AGES_DAYS.map(|days| (series, days))) {
                    let old_ms = at_ms - days * DAY_MS;
                    writeln!(
                        text,
                        "old{{batch=\"{batch}\",instance=\"{batch}-{series}\"}} 1 {old_ms}"
                    )?;
                }
                http.post("/api/v1/import/prometheus?backfill=true", &[], text.as_bytes())
            }
            Kind::Spans => {
                let span = json!({
                    "traceId": format!("{batch:032x}"), "spanId": "0000000000000001", "name": "old",
                    "startTimeUnixNano": time_ns, "endTimeUnixNano": time_ns,
                });
                let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]});
                http.post("/v1/traces", &JSON, body.to_string().as_bytes())
            }
            Kind::Lines => {
                let values = Vec::from_iter((0..LINES).map(|line| json!([time_ns, format!("line {line}")])));
                let body = json!({"streams": [{"stream": {"batch": batch.to_string()}, "values": values}]});
                http.post(crate::lines::PUSH, &JSON, body.to_string().as_bytes())
            }
        };
        succeeded(response?).map(drop)
    }

    pub(super) fn delete(self, http: &Http, batch: u64, backs_up: bool) -> Result<()> {
        let selector = format!("{{batch=\"{batch}\"}}");
        let (path, mut parameters) = match self {
            Kind::Samples => ("/api/v1/admin/tsdb/delete_series", vec![("match[]", selector)]),
            Kind::Spans => (
                "/api/v1/admin/traces/delete",
                vec![("trace_id", format!("{batch:032x}"))],
            ),
            Kind::Lines => (
                "/loki/api/v1/delete",
                vec![("query", selector), ("start", start_s())],
            ),
        };
        parameters.push(("no_backup", (!backs_up).to_string()));
        succeeded(http.post(&target(path, &parameters), &[], &[])?).map(drop)
    }

    pub(super) fn read(self, http: &Http) -> Result<Found> {
        let (path, mut parameters) = match self {
            Kind::Samples => ("/api/v1/query", vec![("query", "old[10d]".to_owned())]),
            Kind::Spans => (
                "/tempo/api/search",
                vec![("q", "{}".to_owned()), ("limit", "1000".to_owned())],
            ),
            Kind::Lines => (
                "/loki/api/v1/query_range",
                vec![
                    ("query", "{batch=~\".+\"}".to_owned()),
                    ("start", start_s()),
                    ("limit", "1000".to_owned()),
                ],
            ),
        };
        parameters.push(("read", "linearizable".to_owned()));
        let response = succeeded(http.get(&target(path, &parameters))?)?;
        let json: Value = serde_json::from_slice(&response.body)?;
        let results = match self {
            Kind::Spans => &json["traces"],
            Kind::Samples | Kind::Lines => &json["data"]["result"],
        };
        let mut found = Found::new();
        for result in results
            .as_array()
            .with_context(|| format!("no results in {json}"))?
        {
            let (batch, radix) = match self {
                Kind::Samples => (&result["metric"]["batch"], 10),
                Kind::Spans => (&result["traceID"], 16),
                Kind::Lines => (&result["stream"]["batch"], 10),
            };
            let batch = u64::from_str_radix(batch.as_str().unwrap_or_default(), radix);
            let count = result["values"].as_array().map_or(1, Vec::len);
            *found
                .entry(batch.with_context(|| format!("no batch in {result}"))?)
                .or_default() += count as u64;
        }
        Ok(found)
    }
}

/// A time before all lines, in Unix seconds.
fn start_s() -> String {
    ((now_ms() - DAY_MS) / 1_000).to_string()
}

fn target(path: &str, parameters: &[(&str, String)]) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    format!("{path}?{}", query.extend_pairs(parameters).finish())
}

fn succeeded(response: Response) -> Result<Response> {
    ensure!(response.status < 300, "{} {}", response.status, response.text());
    Ok(response)
}
