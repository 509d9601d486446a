//! Reads traces by Jaeger's API, searches them by Tempo's, and reads the metrics that count their spans.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::ReadLevel;
use serde_json::Value;

use super::reader::{Reader, SETTLED_TIMEOUT, items};
use crate::cluster::{Node, client_of};
use crate::history::{
    Action, FoundTrace, Level, Moment, RecordCall, RecordOperation, Recorder, Signal, SpanSearch,
};
use crate::spans::{COUNTED, PARTS, SPANS, TraceKey, operation_of, span_id, tenant_of, time_before_s};
use crate::wait;

/// The maximum number of traces that a search returns.
const SEARCH_LIMIT: u32 = 2_000;

pub(super) fn fetch(reader: &Reader, level: Level, trace: TraceKey) -> Result<FoundTrace> {
    let path = format!("/jaeger/api/v3/traces/{}", trace.id());
    let response = reader.get(tenant_of(trace.writer), level, &path, &[])?;
    Ok(compare(trace, &response["result"]))
}

pub(super) fn search(
    reader: &Reader,
    moment: Moment,
    tenant: &str,
    rounds: Range<u32>,
    part: Option<u8>,
) -> Result<()> {
    let query = part.map_or_else(|| "{}".to_owned(), |part| format!("{{ span.part = {part} }}"));
    let mut parameters = vec![("q", query), ("limit", SEARCH_LIMIT.to_string())];
    // The first range of rounds has no start time and the last has no end time, so that spans that nobody sent are
    // found whatever their time.
    if rounds.start > 0 {
        parameters.push(("start", time_before_s(rounds.start).to_string()));
    }
    if rounds.end < u32::MAX {
        parameters.push(("end", time_before_s(rounds.end).to_string()));
    }
    let began_us = reader.recorder.now_us();
    let response = reader.get(tenant, moment.level, "/tempo/api/search", &parameters)?;
    let traces = response["traces"].as_array().context("a search has no traces")?;
    let mut found = Vec::new();
    let mut strangers = Vec::new();
    for trace in traces {
        match trace["traceID"].as_str().and_then(TraceKey::from_id) {
            Some(key) => found.push(key),
            None => strangers.push(trace.to_string()),
        }
    }
    found.sort_unstable();
    let search = SpanSearch {
        tenant: tenant.to_owned(),
        rounds,
        part,
        found,
        strangers,
    };
    reader.record(began_us, RecordCall::Search(moment, search));
    Ok(())
}

/// Returns a copy of `object` with its attributes sorted by key, because their order has no meaning.
fn with_sorted_attributes(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(attributes) = object.get_mut("attributes").and_then(Value::as_array_mut) {
        attributes.sort_by(|left, right| left["key"].as_str().cmp(&right["key"].as_str()));
    }
    object
}

/// Compares a trace in OTLP's JSON with the spans that were sent for it.
fn compare(trace: TraceKey, response: &Value) -> FoundTrace {
    let mut spans = Vec::new();
    let mut altered = Vec::new();
    let mut strangers = Vec::new();
    for of_resource in items(&response["resourceSpans"]) {
        let resource = with_sorted_attributes(&of_resource["resource"]);
        let scopes = items(&of_resource["scopeSpans"]).iter();
        for span in scopes.flat_map(|scope| items(&scope["spans"])) {
            let Some(index) = (0..SPANS).find(|index| span["spanId"] == span_id(*index)) else {
                strangers.push(span.to_string());
                continue;
            };
            spans.push(index);
            if with_sorted_attributes(span) != trace.span(index) || resource != trace.resource(index) {
                altered.push(format!("{span} of {resource}"));
            }
        }
    }
    spans.sort_unstable();
    FoundTrace {
        trace,
        records: spans,
        altered,
        strangers,
    }
}

/// Waits until a node's span metrics have counted all `stored` spans, and records the metrics.
pub(super) async fn read_counts(reader: &Reader, node: &Node, stored: u64, limit: Duration) -> Result<()> {
    let began_us = reader.recorder.now_us();
    let mut newest = None;
    let counted = wait::until_async("span metrics", limit, async || {
        let total: u64 = newest.insert(calls(node).await?).iter().sum();
        ensure!(total >= stored, "they count {total} of {stored} spans");
        Ok(())
    })
    .await;
    // If the counts never reach `stored`, they are recorded anyway, and the checker reports what is missing.
    let Some(calls) = newest else { return counted };
    reader.record(began_us, RecordCall::Calls(calls));
    Ok(())
}

/// Returns the newest values of the span counters, summed for each part of a trace. The samples' timestamps are
/// ignored, because clocks may have been wrong.
async fn calls(node: &Node) -> Result<Vec<u64>> {
    let client = client_of(node)?.with_tenant(COUNTED)?;
    let mut calls = Vec::new();
    for part in (0..PARTS).map(operation_of) {
        let selector = format!("traces_spanmetrics_calls_total{{span_name='{part}'}}");
        let response = client
            .read(&selector, 0, i64::MAX / 2, ReadLevel::Linearizable)
            .await?;
        let newest = response.series.iter().filter_map(|series| series.values.last());
        calls.push(newest.sum::<f64>() as u64);
    }
    Ok(calls)
}

/// Counts the series and samples that the span metrics add to the shards.
pub async fn metrics_size(node: &Node, recorder: &Recorder) -> Result<Action> {
    let client = client_of(node)?.with_timeout(SETTLED_TIMEOUT);
    let client = client.with_tenant(COUNTED)?;
    let began_us = recorder.now_us();
    let mut series = 0;
    let mut samples = 0;
    for selector in ["{__name__!=''}", "{__delta__='raw'}"] {
        let response = client
            .read(selector, 0, i64::MAX / 2, ReadLevel::Linearizable)
            .await?;
        series += response.series.len() as u64;
        samples += response
            .series
            .iter()
            .map(|one| one.values.len() as u64)
            .sum::<u64>();
    }
    Ok(Action::Records(Box::new(RecordOperation {
        signal: Signal::Spans,
        node: node.id,
        began_us,
        call: RecordCall::MetricsSize { series, samples },
        error: None,
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_difference_from_what_was_sent_is_noticed() {
        let trace = TraceKey {
            writer: 1,
            round: 7,
            position: 0,
        };
        let mut sent: Value = serde_json::from_str(&trace.request(2).body()).unwrap();
        sent["resourceSpans"].as_array_mut().unwrap().truncate(1);
        let changed = |pointer: &str| {
            let mut response = sent.clone();
            *response["resourceSpans"][0].pointer_mut(pointer).unwrap() = "1".into();
            let found = compare(trace, &response);
            (found.records, found.altered.len(), found.strangers.len())
        };
        assert_eq!(changed("/scopeSpans"), (vec![], 0, 0));
        assert_eq!(changed("/scopeSpans/0/spans/0/spanId"), (vec![5], 0, 1));
        assert_eq!(changed("/scopeSpans/0/spans/1/events/0/name"), (vec![4, 5], 1, 0));
        assert_eq!(
            changed("/resource/attributes/0/value/stringValue"),
            (vec![4, 5], 2, 0)
        );
    }
}
