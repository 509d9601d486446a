//! Files in Grafana's schema V2.

use serde_json::{Value, json};

use super::parse;

fn kind(kind: &str, spec: Value) -> Value {
    json!({"kind": kind, "spec": spec})
}

fn element(title: &str) -> Value {
    let query = json!({"kind": "DataQuery", "group": "prometheus", "datasource": {"name": "p"}, "spec": {"expr": "up"}});
    let data = json!({
        "queries": [kind("PanelQuery", json!({"refId": "A", "hidden": false, "query": query}))],
        "transformations": [{"kind": "Transformation", "group": "merge", "spec": {"options": {}}}],
        "queryOptions": {"timeFrom": "1h"},
    });
    let visualisation =
        json!({"kind": "VizConfig", "group": "stat", "spec": {"options": {"textMode": "name"}}});
    kind(
        "Panel",
        json!({"title": title, "data": kind("QueryGroup", data), "vizConfig": visualisation}),
    )
}

fn grid(layout: &str, names: &[&str]) -> Value {
    let item = |name: &&str| {
        kind(
            "Item",
            json!({"x": 2, "y": 0, "width": 12, "height": 8, "element": {"name": name}}),
        )
    };
    kind(layout, json!({"items": Vec::from_iter(names.iter().map(item))}))
}

/// The Classic form of a resource with the panels `a` to `e`, and its warnings.
fn converted(mut spec: Value) -> (Value, Vec<String>) {
    spec["title"] = "T".into();
    if spec["elements"].is_null() {
        spec["elements"] = Value::from_iter(["a", "b", "c", "d", "e"].map(|name| (name, element(name))));
    }
    let report = parse(&json!({"kind": "Dashboard", "metadata": {"name": "u"}, "spec": spec}))
        .unwrap()
        .report();
    assert_eq!((report.uid.as_str(), report.shown), ("u", report.panels));
    (
        serde_json::from_str(&report.classic.unwrap()).unwrap(),
        report.warnings,
    )
}

#[test]
fn a_panel_is_the_same_in_each_version_of_the_schema() {
    let source = json!({"type": "prometheus", "uid": "p"});
    let expected = json!([{
        "type": "stat", "title": "a", "timeFrom": "1h", "options": {"textMode": "name"}, "datasource": source,
        "targets": [{"refId": "A", "hide": false, "expr": "up", "datasource": source}],
        "transformations": [{"id": "merge", "options": {}}],
        "gridPos": {"x": 2, "y": 0, "w": 12, "h": 8},
    }]);
    let mut alpha = element("a");
    let data = &mut alpha["spec"]["data"]["spec"];
    data["queries"][0]["spec"]["query"] = kind("prometheus", json!({"expr": "up"}));
    data["queries"][0]["spec"]["datasource"] = source;
    data["transformations"][0] = kind("merge", json!({"id": "merge", "options": {}}));
    alpha["spec"]["vizConfig"] = kind("stat", json!({"options": {"textMode": "name"}}));
    for panel in [element("a"), alpha] {
        let (dashboard, warnings) =
            converted(json!({"elements": {"a": panel}, "layout": grid("GridLayout", &["a"])}));
        assert_eq!((&dashboard["panels"], warnings.len()), (&expected, 0));
    }
}

#[test]
fn a_classic_file_may_have_elements_too() {
    let report = parse(&json!({"title": "T", "elements": {}, "panels": [{"type": "text"}]}))
        .unwrap()
        .report();
    assert_eq!((report.panels, report.classic), (1, None));
}

#[test]
fn nested_rows_and_tabs_become_rows() {
    let row = |title: &str, layout: Value| kind("Row", json!({"title": title, "layout": layout}));
    let mut tabs = [
        row("One", grid("AutoGridLayout", &["b", "c"])),
        row("Two", grid("GridLayout", &["d", "a", "f"])),
    ];
    tabs[0]["spec"]["conditionalRendering"] = kind("Group", json!({"items": [{}]}));
    let mut rows = [
        row("Hidden", grid("GridLayout", &["a"])),
        row("$host", kind("TabsLayout", json!({"tabs": tabs}))),
    ];
    rows[0]["spec"]["hideHeader"] = true.into();
    rows[1]["spec"]["repeat"] = json!({"mode": "variable", "value": "host"});
    let (dashboard, warnings) = converted(json!({"layout": kind("RowsLayout", json!({"rows": rows}))}));
    let describe = |panel: &Value| {
        let position = &panel["gridPos"];
        let inner = &panel["panels"][0]["title"];
        format!(
            "{} {},{} {} {inner}",
            panel["title"], position["x"], position["y"], panel["repeat"]
        )
        .replace('"', "")
    };
    let expected = [
        "a 2,0 null null",
        "$host / One 0,8 host null",
        "b 0,9 null null",
        "c 12,9 null null",
        "$host / Two 0,18 host d",
    ];
    assert_eq!(
        Vec::from_iter(dashboard["panels"].as_array().unwrap().iter().map(describe)),
        expected
    );
    assert!(
        matches!(&warnings[..], [one, two, three] if one.starts_with("Conditions") && two.contains("doesn't place") && three.contains("twice")),
        "{warnings:?}"
    );
}

#[test]
fn variables_annotations_and_times_keep_their_meaning() {
    let query = |spec: Value| json!({"kind": "DataQuery", "group": "prometheus", "spec": spec});
    let host = json!({"name": "host", "hide": "hideVariable", "refresh": "onTimeRangeChanged", "sort": "naturalDesc",
        "query": query(json!({"__legacyStringValue": "label_values(host)"}))});
    let restarts = json!({"name": "Restarts", "enable": true, "query": query(json!({})), "legacyOptions": {"expr": "up == 0"}});
    let (dashboard, _) = converted(json!({
        "variables": [kind("QueryVariable", host), kind("TextVariable", json!({"name": "t", "query": "x"}))],
        "annotations": [kind("AnnotationQuery", restarts)],
        "timeSettings": {"from": "now/d", "to": "now", "timezone": "Asia/Tokyo", "nowDelay": "1m", "autoRefresh": "5s"},
    }));
    let source = json!({"type": "prometheus"});
    let variables = json!([
        {"name": "host", "type": "query", "hide": 2, "refresh": 2, "sort": 8, "query": "label_values(host)", "datasource": source},
        {"name": "t", "type": "textbox", "query": "x"},
    ]);
    assert_eq!(dashboard["templating"]["list"], variables);
    assert_eq!(dashboard["annotations"]["list"][0]["expr"], "up == 0");
    let times = ["/time/from", "/timezone", "/timepicker/nowDelay", "/refresh"]
        .map(|path| dashboard.pointer(path).unwrap());
    assert_eq!(times, ["now/d", "Asia/Tokyo", "1m", "5s"]);
}
