//! Reads and exports of a trace that exceeds the size that a search evaluates, or the memory limit of a query.

use quorate_ingest::spans::{SpanLimits, decode_json};
use serde_json::{Value, json};

use crate::support::get;
use crate::support::nodes::Nodes;
use crate::traces::{body, send};

const LARGE: u64 = 0xbad;

/// One node with three small traces, and a large one with this many spans.
fn node_with_large_trace(spans: u64, flags: &[&str]) -> Nodes {
    let nodes = Nodes::new(&Vec::from_iter(flags.iter().map(ToString::to_string))).bootstrapped(1, 1);
    send(&nodes, 1, &body(1..4, 0));
    let span = |id: &u64| {
        let start_ns = (1_000 + id).to_string();
        json!({"traceId": format!("{LARGE:032x}"), "spanId": format!("{id:016x}"), "name": "step",
            "startTimeUnixNano": start_ns, "endTimeUnixNano": start_ns})
    };
    for ids in Vec::from_iter(1..=spans).chunks(10_000) {
        let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
        let scopes = json!([{"spans": Vec::from_iter(ids.iter().map(span))}]);
        send(
            &nodes,
            1,
            &json!({"resourceSpans": [{"resource": resource, "scopeSpans": scopes}]}).to_string(),
        );
    }
    nodes
}

#[test]
fn a_search_warns_of_spans_that_it_left_out_and_returns_large_traces_beside_small_ones() {
    let nodes = node_with_large_trace(100_001, &[]);
    let found = nodes.run("traces search {}|count()>100000 --start 0 --json");
    assert!(
        found.contains("only the first spans of 1 of the traces"),
        "{found}"
    );

    let (_, found) = get(
        nodes.http(1),
        "/jaeger/api/traces",
        &[("service", "shop"), ("start", "0")],
    );
    let found: Value = serde_json::from_str(&found).unwrap();
    let traces = found["data"].as_array().unwrap().iter();
    let sizes = Vec::from_iter(traces.map(|trace| trace["spans"].as_array().unwrap().len()));
    assert_eq!(sizes, [3, 3, 3, quorate_records_api::MAX_SPANS_OF_TRACE]);
}

#[test]
fn a_trace_is_cut_to_fit_the_memory_of_a_query() {
    let nodes = node_with_large_trace(30_000, &["--read-max-memory-bytes-per-query=4MiB"]);
    let (status, trace) = get(nodes.http(1), &format!("/jaeger/api/traces/{LARGE:x}"), &[]);
    assert!(status == 200 && trace.contains("of its 30000 spans"), "{status}");
    assert!((1_000..5_000).contains(&trace.matches("operationName").count()));
    let found = nodes.run("traces search {} --start 0 --json");
    assert!(
        found.contains("only the first spans of 1 of the traces"),
        "{found}"
    );
}

#[test]
fn an_export_has_every_span_once_and_an_import_stores_it_once() {
    // Both the large trace and the list of traces take several pages.
    let nodes = node_with_large_trace(10_001, &["--read-max-memory-bytes-per-query=8MiB"]);
    send(&nodes, 1, &body(10_000..12_000, 0));
    let spans_in = |export: &str| {
        let lines = export
            .lines()
            .map(|line| decode_json(line.as_bytes(), &SpanLimits::DEFAULT, 1 << 20));
        let mut spans = Vec::from_iter(lines.flat_map(|line| line.unwrap().spans));
        spans.sort_by_key(|span| (span.trace_id, span.span_id));
        spans
    };
    let export = nodes.run("traces export --match {}");
    let spans = spans_in(&export);
    assert_eq!(spans.len(), 10_001 + 3 * 2_003);
    assert_eq!(
        spans_in(&nodes.run("traces export --match {status=error}")).len(),
        3 * 200
    );
    // The large trace begins before this range, so it is found twice: among the traces that cross the start of the
    // range, and in a page.
    let late = json!({"traceId": format!("{LARGE:032x}"), "spanId": "f".repeat(16), "endTimeUnixNano": "5000000000"});
    send(
        &nodes,
        1,
        &json!({"resourceSpans": [{"scopeSpans": [{"spans": [late]}]}]}).to_string(),
    );
    assert_eq!(
        spans_in(&nodes.run("traces export --match {} --start 4 --end 6")).len(),
        10_002
    );
    nodes.assert_refused(
        "traces export 1 abc",
        "has no trace 00000000000000000000000000000abc",
    );

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, export).unwrap();
    let import = format!("traces import {} --tenant copy", file.path().display());
    assert_eq!(
        nodes.run(&import),
        "Imported 16010 spans; tenant copy had 0 already.\n"
    );
    assert_eq!(
        nodes.run(&import),
        "Imported 0 spans; tenant copy had 16010 already.\n"
    );
    let copied = spans_in(&nodes.run(&format!("traces export 1 2 3 {LARGE:x} --tenant copy")));
    assert!(copied == spans[..10_010]);

    // Add enough traces that run across the start of the exported range to reach the limit of a search. The export must
    // then report that it may be incomplete.
    let across = (20_000..22_000).map(|trace| {
        json!({"traceId": format!("{trace:032x}"), "spanId": "f".repeat(16),
            "startTimeUnixNano": "10000000000", "endTimeUnixNano": "12000000000"})
    });
    let across = json!({"resourceSpans": [{"scopeSpans": [{"spans": Vec::from_iter(across)}]}]});
    send(&nodes, 1, &across.to_string());
    nodes.assert_refused(
        "traces export --match {} --start 11 --end 13",
        "incomplete, with 2000 spans of 2000 traces: traces that run across",
    );
}
