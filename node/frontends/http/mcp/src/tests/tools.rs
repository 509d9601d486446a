//! The schemas of the tools, their arguments, and what they ask of the node.

use quorate_api::ApiError;
use quorate_fakes::lines::entry;
use quorate_fakes::traces::{ID, START_NS};
use quorate_proto::ErrorCode;

use super::*;

const REFERENCE: &str = include_str!("../../../../../../docs/reference/mcp.md");

#[tokio::test]
async fn schemas_are_plain_and_the_reference_has_their_arguments_and_bounds() {
    let listed = node().post(&[], request("tools/list", json!({}))).await.body;
    // The list of tools must stay short, because it costs tokens in every conversation.
    assert!(
        listed.to_string().len() < 18 << 10,
        "{}",
        listed.to_string().len()
    );
    for tool in listed["result"]["tools"].as_array().unwrap() {
        let name = tool["name"].as_str().unwrap();
        let schema = &tool["inputSchema"];
        assert_eq!(tool["annotations"]["readOnlyHint"], true);
        assert_eq!(schema["additionalProperties"], false);
        // Some providers of models refuse a longer description.
        assert!(
            (80..=1_024).contains(&tool["description"].as_str().unwrap().len()),
            "{name}"
        );
        let row = REFERENCE
            .lines()
            .find(|line| line.starts_with(&format!("| `{name}` |")))
            .unwrap();
        let cells = Vec::from_iter(row.split(" | "));
        let properties = schema["properties"].as_object().unwrap();
        assert_eq!(cells[1].split(", ").count(), properties.len() - 1, "{row}");
        for (argument, property) in properties {
            assert!(
                property["description"].as_str().unwrap().ends_with('.'),
                "{name} {argument}"
            );
            if argument == "limit" {
                assert_eq!(property["type"], "integer");
                assert_eq!(
                    cells[2],
                    format!("{}, {}", property["default"], property["maximum"]),
                    "{name}"
                );
                continue;
            }
            assert_eq!(property["type"], "string");
            let is_required = schema["required"].as_array().unwrap().contains(&json!(argument));
            assert!(cells[1].contains(&format!("`{argument}`")), "{name} {argument}");
            assert_eq!(
                cells[1].contains(&format!("**`{argument}`**")),
                is_required,
                "{name} {argument}"
            );
        }
    }
}

#[tokio::test]
async fn a_wrong_call_says_how_to_correct_it_and_reads_nothing() {
    let node = node();
    let lines = "{a=\"b\"}";
    for (tool, arguments, words) in [
        (
            "query",
            json!({"expr": "up"}),
            "unknown argument \"expr\"; this tool takes limit, query, time",
        ),
        (
            "query",
            json!({"query": "up", "tenant": "b"}),
            "unknown argument \"tenant\"",
        ),
        ("query", json!({"query": ""}), "the argument \"query\" is missing"),
        ("query", json!("up"), "must be an object"),
        ("query", json!({"query": ["up"]}), "expected one string"),
        (
            "query",
            json!({"query": "up", "limit": 201}),
            "a whole number from 1 to 200",
        ),
        (
            "query",
            json!({"query": "up", "limit": 0}),
            "a whole number from 1 to 200",
        ),
        (
            "query",
            json!({"query": "up", "time": "yesterday"}),
            "like now-1h",
        ),
        (
            "query",
            json!({"query": "up", "time": NOW_MS}),
            "not milliseconds",
        ),
        (
            "query_range",
            json!({"query": "up", "start": "now+1h"}),
            "it is now 2023-11-14T22:13:21Z",
        ),
        (
            "query_range",
            json!({"query": "up", "start": "-1d", "step": "1s"}),
            "at most 11000 steps",
        ),
        (
            "query_range",
            json!({"query": "up", "step": "0"}),
            "a duration like 15s",
        ),
        (
            "query_range",
            json!({"query": "up", "order": "up"}),
            "one of highest, lowest",
        ),
        ("list_series", json!({"match": "rate(up[5m])"}), "\"match\""),
        (
            "list_metrics",
            json!({"search": "a ".repeat(11)}),
            "at most 10 words",
        ),
        (
            "list_labels",
            json!({"signal": "traces", "label": "http.route"}),
            "with its scope",
        ),
        ("list_alerts", json!({"match": "{a=~\"(\"}"}), "\"match\""),
        ("diagnose", json!({}), "give an alert, a query or a time"),
        ("query_logs", json!({"query": "error"}), "\"query\""),
        (
            "query_logs",
            json!({"query": lines, "step": "1m"}),
            "only to metric queries",
        ),
        (
            "query_logs",
            json!({"query": lines, "first": "last"}),
            "one of newest, oldest",
        ),
        ("get_trace", json!({"trace_id": "xyz"}), "\"trace_id\""),
    ] {
        let failure = node.failure(tool, arguments).await;
        assert_says(&failure["error"], words);
        assert_eq!(
            (&failure["code"], length(&failure["notes"])),
            (&json!("bad_data"), 1)
        );
    }
    assert!(node.fake.asked.lock().is_empty() && node.lines.asked.lock().is_empty());
    *node.fake.failure.lock() = Some(ApiError::new(ErrorCode::Execution, "\"".repeat(1 << 20)));
    assert_says(
        &node.failure("query", json!({"query": "up"})).await["error"],
        "…[+",
    );
}

#[tokio::test]
async fn times_are_relative_and_values_are_taken_as_models_send_them() {
    let node = node();
    let result = node
        .call(
            "query",
            json!({"query": "up", "time": 1_600_000_000, "limit": "5"}),
        )
        .await;
    assert_eq!(result, json!({"time": "2020-09-13T12:26:40Z", "value": 1e-7}));
    node.call("query", json!({"query": "up", "time": "now-1m", "limit": null}))
        .await;
    assert!(node.asked().contains(&format!("time_ms: {}", NOW_MS - 60_000)));
    let end_ms: i64 = 1_700_000_001_000;
    for (start, step, before_s, step_s) in [
        ("", "", 3_600, 15),
        ("now-1d", "", 86_400, 60),
        ("-7d", "", 604_800, 600),
        ("-100s", "", 90, 15),
        ("-100s", "30", 100, 30),
        ("-11000s", "1s", 11_000, 1),
    ] {
        node.call(
            "query_range",
            json!({"query": "up", "start": start, "step": step}),
        )
        .await;
        let expected = format!(
            "start_ms: {}, end_ms: {end_ms}, step_ms: {}",
            end_ms - before_s * 1_000,
            step_s * 1_000
        );
        assert!(node.asked().contains(&expected), "{}", node.asked());
    }
}

#[tokio::test]
async fn names_of_all_signals_are_listed() {
    let node = node();
    node.lines
        .entries
        .lock()
        .extend([entry(START_NS, "shop", "a"), entry(START_NS, "pay", "b")]);
    for (arguments, list, expected) in [
        (json!({"search": "JOB"}), "labels", json!(["job"])),
        (json!({"signal": "logs"}), "labels", json!(["service_name"])),
        (
            json!({"signal": "logs", "label": "service_name"}),
            "values",
            json!(["pay", "shop"]),
        ),
        (
            json!({"signal": "traces"}),
            "labels",
            json!(["resource.service.name", "span.\"a/b\""]),
        ),
        (
            json!({"signal": "traces", "label": "span.\"a/b\""}),
            "values",
            json!([i64::MAX.to_string()]),
        ),
    ] {
        assert_eq!(node.call("list_labels", arguments).await[list], expected);
    }
    let series = node.call("list_series", json!({"match": "up", "limit": 2})).await;
    assert!(node.asked().contains("max_results: Some(3)"));
    assert_eq!(series["series"][1], json!({"__name__": "up", "job": "b"}));
    assert_says(&series["notes"], "`series` has 2, and there are more");
    assert_says(
        &node.call("list_metrics", json!({"search": "none"})).await["notes"],
        "Nothing was found",
    );
}

#[tokio::test]
async fn a_list_of_names_passes_its_limit_down_unless_it_is_searched() {
    let node = node();
    for tool in ["list_labels", "list_metrics"] {
        for (arguments, is_limited) in [
            (json!({"limit": 1}), true),
            (json!({"limit": 1, "search": "job"}), false),
        ] {
            node.fake.asked.lock().clear();
            node.call(tool, arguments).await;
            let asked = node.fake.asked.lock().join("\n");
            assert_eq!(asked.contains("max_results: Some(2)"), is_limited, "{asked}");
        }
    }
    let first = node.call("list_labels", json!({"limit": 1})).await;
    assert_says(&first["notes"], "`labels` has 1, and there are more");
    let all = node.call("list_labels", json!({"limit": 2})).await;
    assert_eq!(all["labels"], json!(["__name__", "job"]));
    assert!(all["notes"].is_null(), "{all}");
}

#[tokio::test]
async fn a_trace_is_found_summarized_and_opened() {
    let node = node();
    let found = node.call("search_traces", json!({"query": "{}"})).await;
    assert_eq!(found["traces"][0]["trace_id"], ID.to_string());
    assert_eq!(
        found["traces"][0]["first_matched"][0]["attributes"],
        json!({"code": 500})
    );
    let late = node.call("search_traces", json!({"query": "late"})).await;
    assert_says(&late["warnings"], "ran out of time");
    assert!(
        late["notes"].is_null(),
        "an unfinished search doesn't show that nothing matches"
    );
    let trace = node.call("get_trace", json!({"trace_id": "ab"})).await;
    assert_eq!(trace["failed_spans"][0]["error"], "declined");
    assert_eq!(trace["slowest_spans"][0]["self_ms"], 2.9975);
    let span = node
        .call("get_trace", json!({"trace_id": "ab", "span_id": "2"}))
        .await;
    assert_eq!(
        [&span["resource"]["service.name"], &span["events"][0]["name"]],
        ["pay", "retry"]
    );
    for arguments in [
        json!({"trace_id": "1"}),
        json!({"trace_id": "ab", "span_id": "9"}),
    ] {
        assert_eq!(node.failure("get_trace", arguments).await["code"], "not_found");
    }
}

#[tokio::test]
async fn the_list_of_alerts_says_when_alerting_has_stopped() {
    let node = node();
    let stopped = quorate_ruler_api::RulerResponse::Health(Some("no majority".to_owned()));
    node.fake.watch_answers.lock().push(stopped);
    let result = node.outcome("list_alerts", json!({}), false).await;
    assert_eq!(result["stoppage"], "no majority");
    assert!(result["notes"].to_string().contains("out of date"), "{result}");
}
