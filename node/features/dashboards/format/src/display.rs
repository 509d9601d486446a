//! The panel types and options that the web UI draws. `ui/src/dashboard/panels` implements them.

use serde_json::Value;

use crate::json::{Missing, list, named, text};
use crate::supported::SUPPORTED;

fn check_count(rules: &Value, what: &str, missing: &mut Missing) {
    let max = SUPPORTED.max_rules;
    if list(rules).len() > max {
        missing.add(format!("more than {max} {what}"));
    }
}

pub(crate) fn check_reducer(id: &Value, missing: &mut Missing) {
    let percentile = text(id).strip_prefix('p');
    if !percentile.is_some_and(|digits| (1..100).any(|known| known.to_string() == digits)) {
        missing.unless_in(&SUPPORTED.calculations, "calculation", id);
    }
}

pub(crate) fn check_reducers(ids: &Value, missing: &mut Missing) {
    list(ids).iter().for_each(|id| check_reducer(id, missing));
}

/// Returns the type that a panel's settings are written for. When Grafana migrates an old panel, it changes the type at
/// once, but converts the settings only when the panel is first shown.
fn type_of(panel: &Value) -> &str {
    let old = text(&panel["autoMigrateFrom"]);
    if SUPPORTED.old_panels.contains(&old) {
        old
    } else {
        text(&panel["type"])
    }
}

/// Checks that the web UI supports a panel's type. Returns false for an unknown type, whose other keys can't be
/// interpreted.
pub(crate) fn check_type(panel: &Value, missing: &mut Missing) -> bool {
    let kind = type_of(panel);
    if panel["libraryPanel"].is_object() && kind.is_empty() {
        missing.add(named("library panel", text(&panel["libraryPanel"]["name"])));
        return false;
    }
    let is_supported = SUPPORTED.panels.contains_key(kind) || SUPPORTED.old_panels.contains(&kind);
    if !is_supported {
        missing.add(named("panel type", kind));
    }
    is_supported
}

pub(crate) fn check_options(panel: &Value, missing: &mut Missing) {
    let kind = type_of(panel);
    let options = &panel["options"];
    let has_options = options.as_object().is_some_and(|keys| !keys.is_empty());
    match kind {
        "timeseries" => check_reducers(&options["legend"]["calcs"], missing),
        "stat" | "gauge" | "bargauge" | "piechart" => {
            check_reducers(&options["reduceOptions"]["calcs"], missing)
        }
        "table" | "table-old" if kind == "table-old" || (panel["styles"].is_array() && !has_options) => {
            missing.unless_in(
                &SUPPORTED.table_transforms,
                "table transform",
                &panel["transform"],
            );
        }
        "table" if options["footer"]["show"] == true => {
            check_reducers(&options["footer"]["reducer"], missing)
        }
        "graph" => {
            missing.unless_in(&["time"], "x-axis mode", &panel["xaxis"]["mode"]);
            for series in list(&panel["seriesOverrides"]) {
                missing.unless_in(
                    &SUPPORTED.series_transforms,
                    "series transform",
                    &series["transform"],
                );
            }
        }
        "histogram"
            if list(&panel["targets"])
                .iter()
                .any(|target| target["format"] == "heatmap" && target["hide"] != true) =>
        {
            missing.add("a histogram of a query in the heatmap format".to_owned());
        }
        "logs" => missing.unless_in(
            &SUPPORTED.deduplications,
            "deduplication",
            &options["dedupStrategy"],
        ),
        "barchart" if !text(&options["colorByField"]).is_empty() => {
            missing.add("bars coloured by another field".to_owned());
        }
        _ => {}
    }
    check_field_config(kind, &panel["fieldConfig"], missing);
}

fn check_field_config(kind: &str, config: &Value, missing: &mut Missing) {
    check_property(kind, "mappings", &config["defaults"]["mappings"], missing);
    check_property(kind, "thresholds", &config["defaults"]["thresholds"], missing);
    check_count(&config["overrides"], "overrides", missing);
    for (id, value) in config["defaults"]["custom"].as_object().into_iter().flatten() {
        check_property(kind, &format!("custom.{id}"), value, missing);
    }
    for rule in list(&config["overrides"]) {
        let matcher = &rule["matcher"];
        missing.unless_in(&SUPPORTED.override_matchers, "override matcher", &matcher["id"]);
        if matcher["id"] == "byValue" {
            check_reducer(&matcher["options"]["reducer"], missing);
            missing.unless_in(&SUPPORTED.comparisons, "comparison", &matcher["options"]["op"]);
        }
        for property in list(&rule["properties"]) {
            check_property(kind, text(&property["id"]), &property["value"], missing);
        }
    }
}

/// Checks one property of a panel's fields. Any property that isn't checked here is either supported by the web UI, or
/// changes only how the panel looks.
fn check_property(kind: &str, id: &str, value: &Value, missing: &mut Missing) {
    match (kind, id) {
        (_, "thresholds") => check_count(&value["steps"], "thresholds", missing),
        (_, "mappings") => {
            check_count(value, "value mappings", missing);
            for mapping in list(value) {
                missing.unless_in(&SUPPORTED.value_mappings, "value mapping", &mapping["type"]);
            }
        }
        ("timeseries", "custom.scaleDistribution") => {
            missing.unless_in(&SUPPORTED.scales, "scale", &value["type"])
        }
        ("timeseries", "custom.transform") => {
            missing.unless_in(&SUPPORTED.series_transforms, "series transform", value)
        }
        ("timeseries", "custom.stacking") => {
            missing.unless_in(&SUPPORTED.stacking_modes, "stacking mode", &value["mode"])
        }
        ("table", "custom.footer.reducers") => check_reducers(value, missing),
        ("table", "custom.footer") => check_reducers(&value["reducers"], missing),
        ("table", "custom.cellOptions" | "custom.displayMode") => {
            let cell = value.as_str().unwrap_or(text(&value["type"]));
            if matches!(cell, "sparkline" | "image") {
                missing.add(named("cell type", cell));
            }
        }
        _ => {}
    }
}
