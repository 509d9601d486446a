//! The Classic forms of panels, variables and annotations.

use serde_json::{Value, json};

use super::{object, position, without_nulls};
use crate::json::{list, text};
use crate::sources::MIXED;

/// Returns the type of a query, a visualisation or a transformation. Before `v2beta1`, the type was in `kind`.
fn type_of(json: &Value) -> &Value {
    if json["group"].is_string() {
        &json["group"]
    } else {
        &json["kind"]
    }
}

/// Returns the data source of a query. Before `v2beta1`, it was stored in the query's `owner`.
fn source_of(query: &Value, owner: &Value) -> Value {
    if owner["datasource"].is_object() {
        return owner["datasource"].clone();
    }
    let kind = Some(text(type_of(query)))
        .filter(|kind| !kind.is_empty() && *kind != "DataQuery" && !kind.ends_with("Variable"));
    match (kind, &query["datasource"]["name"]) {
        (None, Value::Null) => Value::Null,
        (kind, uid) => without_nulls(json!({"type": kind, "uid": uid})),
    }
}

fn target(query: &Value) -> Value {
    let spec = &query["spec"];
    let mut target = object(&spec["query"]["spec"]);
    target["refId"] = spec["refId"].clone();
    target["hide"] = spec["hidden"].clone();
    target["datasource"] = source_of(&spec["query"], spec);
    without_nulls(target)
}

fn transformation(step: &Value) -> Value {
    let mut classic = object(&step["spec"]);
    if classic["id"].is_null() {
        classic["id"] = type_of(step).clone();
    }
    classic
}

/// Converts a panel, without its position on the grid.
pub(super) fn panel(element: &Value) -> Value {
    let spec = &element["spec"];
    let data = &spec["data"]["spec"];
    let visualisation = &spec["vizConfig"];
    let mut panel = object(&data["queryOptions"]);
    for key in [
        "id",
        "title",
        "description",
        "links",
        "transparent",
        "libraryPanel",
    ] {
        panel[key] = spec[key].clone();
    }
    if element["kind"] == "LibraryPanel" {
        return without_nulls(panel);
    }
    let targets = Vec::from_iter(list(&data["queries"]).iter().map(target));
    let first = targets
        .first()
        .map_or(&Value::Null, |target| &target["datasource"]);
    panel["datasource"] = if targets.iter().all(|target| target["datasource"] == *first) {
        first.clone()
    } else {
        json!({"type": "datasource", "uid": MIXED})
    };
    panel["targets"] = targets.into();
    panel["transformations"] = list(&data["transformations"])
        .iter()
        .map(transformation)
        .collect();
    panel["type"] = type_of(visualisation).clone();
    panel["options"] = visualisation["spec"]["options"].clone();
    panel["fieldConfig"] = visualisation["spec"]["fieldConfig"].clone();
    // Grafana keeps the settings of an old panel here until the panel's plugin has converted them. If they are present,
    // use them and the old type.
    let old = &visualisation["spec"]["options"]["__angularMigration"];
    if let Some(keys) = old["originalOptions"].as_object() {
        for (key, value) in keys {
            panel[key] = value.clone();
        }
        panel["type"] = old["autoMigrateFrom"].clone();
        panel["options"] = Value::Null;
    }
    without_nulls(panel)
}

pub(super) fn variable(given: &Value) -> Value {
    const ORDERS: [&str; 9] = [
        "disabled",
        "alphabeticalAsc",
        "alphabeticalDesc",
        "numericalAsc",
        "numericalDesc",
        "alphabeticalCaseInsensitiveAsc",
        "alphabeticalCaseInsensitiveDesc",
        "naturalAsc",
        "naturalDesc",
    ];
    let spec = &given["spec"];
    let mut variable = object(spec);
    let kind = text(&given["kind"])
        .trim_end_matches("Variable")
        .to_ascii_lowercase();
    variable["hide"] = json!(position(
        &["dontHide", "hideLabel", "hideVariable", "inControlsMenu"],
        &spec["hide"]
    ));
    variable["refresh"] = json!(position(
        &["never", "onDashboardLoad", "onTimeRangeChanged"],
        &spec["refresh"]
    ));
    variable["sort"] = json!(position(&ORDERS, &spec["sort"]));
    match kind.as_str() {
        "query" => {
            let query = &spec["query"]["spec"];
            let plain = Some(&query["__legacyStringValue"]).filter(|plain| plain.is_string());
            variable["query"] = plain.unwrap_or(query).clone();
            variable["datasource"] = source_of(&spec["query"], spec);
        }
        "adhoc" | "groupby" => variable["datasource"] = source_of(given, spec),
        "datasource" => variable["query"] = spec["pluginId"].clone(),
        "switch" => {
            let option = |value: &Value| json!({"text": value, "value": value});
            variable["options"] = json!([option(&spec["enabledValue"]), option(&spec["disabledValue"])]);
            variable["current"] = option(&spec["current"]);
        }
        _ => {}
    }
    variable["type"] = if kind == "text" {
        "textbox".into()
    } else {
        kind.into()
    };
    without_nulls(variable)
}

pub(super) fn annotation(given: &Value) -> Value {
    let spec = &given["spec"];
    let mut layer = object(&spec["legacyOptions"]);
    for key in ["name", "enable", "hide", "iconColor", "filter", "mappings"] {
        layer[key] = spec[key].clone();
    }
    layer["datasource"] = source_of(&spec["query"], spec);
    layer["target"] = spec["query"]["spec"].clone();
    if spec["builtIn"] == true {
        layer["builtIn"] = 1.into();
        layer["type"] = "dashboard".into();
    }
    without_nulls(layer)
}
