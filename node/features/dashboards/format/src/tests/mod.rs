use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

mod v2;

fn parse(json: &Value) -> Result<Dashboard, Error> {
    Dashboard::parse(&json.to_string())
}

#[test]
fn a_dashboard_is_read_alone_or_inside_the_wrapper_of_the_api() {
    let plain = json!({"uid": "a_1", "title": " Hosts ", "tags": ["linux", 7], "panels": []});
    let wrapped = format!("\u{feff}{}\r\n", json!({"meta": {}, "dashboard": plain}));
    for dashboard in [parse(&plain).unwrap(), Dashboard::parse(&wrapped).unwrap()] {
        assert_eq!((dashboard.uid(), dashboard.title()), ("a_1", "Hosts"));
        assert_eq!(dashboard.tags(), ["linux"]);
    }
}

#[test]
fn a_resource_is_read_from_its_spec() {
    let resource =
        |spec: Value| parse(&json!({"kind": "Dashboard", "metadata": {"name": "x"}, "spec": spec}));
    let named = resource(json!({"title": "a", "panels": [{"type": "geomap"}]})).unwrap();
    assert_eq!(named.uid(), "x");
    assert_eq!(named.report().problems[0].path, "/panels/0");
    let with_uid = resource(json!({"uid": "y", "title": "a", "panels": []})).unwrap();
    assert_eq!(with_uid.uid(), "y");
}

#[test]
fn a_library_panel_is_checked_by_its_model_in_the_file() {
    let good = json!({"uid": "a", "model": {"type": "stat"}});
    let bad = json!({"uid": "b", "model": {"type": "geomap", "title": "Map"}});
    let panels = ["a", "b", "c"].map(|uid| json!({"libraryPanel": {"uid": uid, "name": "L"}}));
    for elements in [json!({"a": good, "b": bad}), json!([good, bad])] {
        let dashboard = json!({"title": "a", "__elements": elements, "panels": panels});
        let problems = parse(&dashboard).unwrap().report().problems;
        let found: Vec<String> = problems
            .iter()
            .map(|problem| format!("{} {}: {}", problem.path, problem.title, problem.missing[0]))
            .collect();
        assert_eq!(
            found,
            [
                "/panels/1 Map: the panel type \"geomap\"",
                "/panels/2 L: the library panel \"L\""
            ]
        );
    }
}

#[test]
fn a_missing_uid_is_derived_from_the_whole_title() {
    let uid = |title: &str| {
        parse(&json!({"title": title, "rows": []}))
            .unwrap()
            .uid()
            .to_owned()
    };
    assert_eq!(uid("Node / CPU"), "node-cpu-2b710a62");
    assert_ne!(uid("Node / CPU"), uid("node cpu"));
    assert_ne!(uid("主机"), uid("集群"));
    assert_eq!(uid(&"a".repeat(255)).len(), 40);
}

#[test]
fn other_files_are_refused_with_the_reason() {
    let deep = "[".repeat(100_000);
    let cases = [
        ("{\"title\": ", "line 1 column 10"),
        (&deep, "recursion limit"),
        ("[]", "not a Grafana dashboard"),
        (r#"{"title": "a", "groups": []}"#, "not a Grafana dashboard"),
        (r#"{"panels": []}"#, "`title`"),
        (r#"{"title": "a", "uid": "a/b", "panels": []}"#, "\"a/b\""),
        (r#"{"title": "a", "uid": "..", "panels": []}"#, "`uid`"),
        (r#"{"title": "a", "uid": 7, "panels": []}"#, "`uid` 7"),
    ];
    for (file, expected) in cases {
        let message = Dashboard::parse(file).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn files_are_accepted_up_to_their_limits() {
    let with_panels = |count| json!({"title": "a", "panels": vec![json!({"type": "text"}); count]});
    assert_eq!(
        parse(&with_panels(MAX_PANELS)).unwrap().report().shown,
        MAX_PANELS
    );
    assert!(matches!(
        parse(&with_panels(MAX_PANELS + 1)),
        Err(Error::TooManyPanels(_))
    ));

    let mut file = with_panels(0).to_string();
    file.push_str(&" ".repeat(MAX_BYTES - file.len()));
    assert!(Dashboard::parse(&file).is_ok());
    file.push(' ');
    assert!(matches!(Dashboard::parse(&file), Err(Error::TooLarge(_))));
}

#[test]
fn panels_are_found_in_collapsed_and_in_old_rows() {
    let other = json!({"type": "geomap", "title": "Map"});
    let dashboard = json!({
        "title": "a",
        "panels": [{"type": "text"}, null, {"type": "row", "panels": [other]}],
        "rows": [{"panels": [{"type": "text"}, other]}],
    });
    let report = parse(&dashboard).unwrap().report();
    assert_eq!((report.panels, report.shown), (4, 2));
    let paths: Vec<&str> = report
        .problems
        .iter()
        .map(|problem| problem.path.as_str())
        .collect();
    assert_eq!(paths, ["/panels/2/panels/0", "/rows/0/panels/1"]);
    assert_eq!(report.problems[0].missing, ["the panel type \"geomap\""]);
}

/// Returns the unsupported features of `panel`, after putting it in a dashboard with some variables.
fn missing(panel: Value) -> Vec<String> {
    let variables = json!([
        {"name": "metrics", "type": "datasource", "query": "prometheus"},
        {"name": "logs", "type": "datasource", "query": "loki"},
        {"name": "app", "type": "query", "datasource": {"uid": "${logs}"}, "query": {"type": 1, "label": "app"}},
        {"name": "user", "type": "query", "datasource": "${DS_SQL}"},
        {"name": "top", "type": "query", "datasource": "$logs", "query": "query_result(up)"},
        {"name": "pod", "type": "query", "datasource": "Loki", "query": "label_values({a=\"b\"}, pod)"},
        {"name": "apps", "type": "query", "datasource": "$metrics"},
    ]);
    let inputs = json!([{"name": "DS_SQL", "type": "datasource", "pluginId": "postgres"}]);
    let dashboard =
        json!({"title": "a", "__inputs": inputs, "templating": {"list": variables}, "panels": [panel]});
    let problems = parse(&dashboard).unwrap().report().problems;
    problems.into_iter().flat_map(|problem| problem.missing).collect()
}

#[test]
fn a_panel_that_grafana_has_yet_to_convert_is_checked_as_the_old_one() {
    let panel = json!({"type": "timeseries", "autoMigrateFrom": "graph", "xaxis": {"mode": "series"}});
    assert_eq!(missing(panel), ["the x-axis mode \"series\""]);
}

#[test]
fn only_queries_for_a_prometheus_or_a_loki_are_shown() {
    let of = |source: Value, target: Value| {
        missing(json!({"type": "stat", "datasource": source, "targets": [target]})).join(", ")
    };
    let up = || json!({"expr": "up{app=~\"$apps\"}"});
    for source in [
        json!(null),
        json!("Prometheus"),
        json!("$metrics"),
        json!({"type": "prometheus", "uid": "x"}),
    ] {
        assert_eq!(of(source, up()), "");
    }
    let lines = || json!({"expr": "{app=~\"$app\", pod=\"$pod\"} |= `x`", "queryType": "range"});
    for source in [
        json!(null),
        json!("My Loki"),
        json!("$logs"),
        json!({"type": "loki", "uid": "x"}),
    ] {
        assert_eq!(of(source, lines()), "");
    }
    assert_eq!(
        of(json!({"type": "loki", "uid": "${DS_SQL}"}), lines()),
        "the data source \"postgres\""
    );
    assert_eq!(
        of(
            json!("$logs"),
            json!({"expr": "{a=\"b\"}", "queryType": "stream"})
        ),
        "the query type \"stream\""
    );
    assert_eq!(
        of(json!("$logs"), json!({"expr": "{a=\"$top\"}"})),
        "the variable \"top\" with a query for Loki other than label_names() and label_values()"
    );
    assert_eq!(of(json!("${DS_SQL}"), json!({})), "the data source \"postgres\"");
    assert_eq!(
        of(
            json!("-- Mixed --"),
            json!({"datasource": "$DS_SQL", "expr": "{}"})
        ),
        "the data source \"postgres\""
    );
    assert_eq!(
        of(json!("$metrics"), json!({"datasource": "$DS_SQL", "expr": "up"})),
        ""
    );
    assert_eq!(
        of(
            json!("$metrics"),
            json!({"datasource": {"type": "__expr__", "uid": "__expr__"}})
        ),
        "the data source \"__expr__\""
    );
    assert_eq!(
        of(json!("Influx"), json!({"measurement": "cpu"})),
        "a query that is neither PromQL nor LogQL"
    );
    assert_eq!(of(json!("$DS_SQL"), json!({"expr": "{}", "hide": true})), "");
    assert_eq!(
        of(json!(null), json!({"expr": "up{app='[[user]]'}"})),
        "the variable \"user\" with the data source \"postgres\""
    );
}

#[test]
fn of_the_queries_for_a_tempo_only_metrics_are_shown() {
    let of = |source: Value, target: Value| {
        missing(json!({"type": "stat", "datasource": source, "targets": [target]})).join(", ")
    };
    let tempo = || json!({"type": "tempo", "uid": "x"});
    let refused = "a query for Tempo that is not a TraceQL metrics query";
    // A test of the web UI reads the same cases.
    let cases: Value = serde_json::from_str(include_str!(
        "../../../../../../ui/tests/trace_metrics_queries.json"
    ))
    .unwrap();
    for (kind, expected) in [("metrics", ""), ("others", refused)] {
        for query in cases[kind].as_array().unwrap() {
            let target = json!({"queryType": "traceql", "query": query});
            assert_eq!(of(tempo(), target), expected, "{query}");
        }
    }
    let rate = || json!({"query": "{} | rate()"});
    assert_eq!(of(json!("Tempo"), rate()), "");
    assert_eq!(
        of(json!("$logs"), rate()),
        "a query that is neither PromQL nor LogQL"
    );
    assert_eq!(of(tempo(), json!({"expr": "up"})), "");
    assert_eq!(
        of(
            tempo(),
            json!({"queryType": "serviceMap", "query": "{} | rate()"})
        ),
        refused
    );
    assert_eq!(
        of(tempo(), json!({"query": "{ .app = \"$user\" } | rate()"})),
        "the variable \"user\" with the data source \"postgres\""
    );
}

#[test]
fn whatever_would_change_the_meaning_is_named() {
    let cases = [
        (
            json!({"type": "table", "transformations": [{"id": "spatial"}, {"id": "merge"}, {"id": "x", "disabled": true}]}),
            "the transformation \"spatial\"",
        ),
        (
            json!({"type": "table", "transformations": [{"id": "calculateField", "options": {"mode": "windowFunctions"}}]}),
            "the calculation mode \"windowFunctions\"",
        ),
        (
            json!({"type": "stat", "options": {"reduceOptions": {"calcs": ["p95", "p100", "p100"]}}}),
            "the calculation \"p100\"",
        ),
        (
            json!({"type": "graph", "xaxis": {"mode": "series"}}),
            "the x-axis mode \"series\"",
        ),
        (
            json!({"type": "table", "fieldConfig": {"defaults": {"custom": {"cellOptions": {"type": "image"}}}}}),
            "the cell type \"image\"",
        ),
        (
            json!({"type": "stat", "fieldConfig": {"overrides": [{"matcher": {"id": "first"}}]}}),
            "the override matcher \"first\"",
        ),
        (
            json!({"type": "logs", "options": {"dedupStrategy": "fuzzy"}}),
            "the deduplication \"fuzzy\"",
        ),
        (
            json!({"type": "table", "transformations": [{"id": "extractFields", "options": {"format": "xml"}}]}),
            "the field format \"xml\"",
        ),
        (
            json!({"libraryPanel": {"name": "CPU"}}),
            "the library panel \"CPU\"",
        ),
        (json!({"type": "\u{1b}[2J"}), "the panel type \"\\u{1b}[2J\""),
    ];
    for (panel, expected) in cases {
        assert_eq!(missing(panel), [expected]);
    }
}

#[test]
fn an_ignored_setting_is_named_once_unless_it_changes_nothing() {
    let warnings = |mut dashboard: Value| {
        dashboard["title"] = "a".into();
        parse(&dashboard).unwrap().report().warnings
    };
    let logs = |options: Value| json!({"type": "logs", "title": "L", "options": options});
    let neutral = json!({"type": "timeseries", "options": {"timezone": ["browser"]}, "timeCompare": ""});
    let own = json!({"name": "Own", "builtIn": 1, "datasource": {"type": "grafana", "uid": "-- Grafana --"}});
    let harmless = json!({
        "panels": [neutral, logs(json!({"displayedFields": [], "enableInfiniteScrolling": false}))],
        "annotations": {"list": [own, {"name": "Restarts", "datasource": "Prometheus"}]},
    });
    assert_eq!(warnings(harmless), [""; 0]);

    let fields = logs(json!({"displayedFields": ["pod"]}));
    let property = json!({"id": "custom.stacking", "value": {"mode": "normal"}});
    let stacked = json!({"type": "histogram", "title": "H", "fieldConfig": {"overrides": [{"properties": [property]}]}});
    let dashboard = json!({
        "panels": [fields, fields, stacked, {"type": "text", "title": "${__user.email}"}],
        "annotations": {"list": [{"name": "Orders", "datasource": {"type": "postgres"}}]},
    });
    let expected = [
        "The annotations \"Orders\" are not shown, because they need the data source \"postgres\".",
        "The histogram setting `custom.stacking.mode` is ignored, in \"H\".",
        "The logs setting `displayedFields` is ignored, in \"L\" and 1 more.",
        "The variable `__user.email` has no value in Quorate.",
    ];
    assert_eq!(warnings(dashboard), expected);
}

/// Generates arbitrary JSON from the keys and words that the check looks for.
fn any_json() -> impl Strategy<Value = Value> {
    let words = "type|row|panels|spec|rows|tabs|items|element|name|layout|kind|data|queries|query|targets|datasource|uid|id|options|transformations|fieldConfig|overrides|graph|table|stat|list|\\$.|é";
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i8>().prop_map(Value::from),
        words.prop_map(Value::from)
    ];
    leaf.prop_recursive(6, 200, 6, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            prop::collection::vec((words, inner), 0..6).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn anything_in_the_schema_v2_has_a_classic_form(elements in any_json(), layout in any_json(), variables in any_json()) {
        let spec = json!({"title": "a", "elements": {"": elements}, "layout": layout, "annotations": variables, "variables": variables});
        let report = parse(&spec).unwrap().report();
        prop_assert_eq!(Dashboard::parse(&report.classic.unwrap()).unwrap().report().problems, report.problems);
    }

    #[test]
    fn every_panel_is_shown_or_has_a_problem(panels in prop::collection::vec(any_json(), 0..8), templating in any_json()) {
        let dashboard = json!({"title": "a", "panels": panels, "templating": templating});
        let report = parse(&dashboard).unwrap().report();
        prop_assert_eq!(report.panels, report.shown + report.problems.len());
        for problem in report.problems {
            prop_assert!(dashboard.pointer(&problem.path).is_some_and(Value::is_object));
        }
    }
}
