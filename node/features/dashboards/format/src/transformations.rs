//! The transformations that the web UI applies. `ui/src/dashboard/transformations` implements them.

use serde_json::Value;

use crate::display::{check_reducer, check_reducers};
use crate::json::{Missing, list, named, text};
use crate::supported::SUPPORTED;

pub(crate) fn check(panel: &Value, missing: &mut Missing) {
    // Transformations with another topic than `series` are ignored, with a warning.
    let is_used = |step: &&Value| {
        step.is_object() && step["disabled"] != true && matches!(text(&step["topic"]), "" | "series")
    };
    let steps = list(&panel["transformations"]).iter().filter(is_used);
    let max = SUPPORTED.max_transformations;
    if steps.clone().count() > max {
        missing.add(format!("more than {max} transformations"));
    }
    for step in steps {
        missing.unless_in(&["byRefId"], "frame filter", &step["filter"]["id"]);
        check_options(text(&step["id"]), &step["options"], missing);
    }
}

fn check_options(id: &str, options: &Value, missing: &mut Missing) {
    match id {
        _ if !SUPPORTED.transformations.contains(&id) => missing.add(named("transformation", id)),
        "extractFields" => missing.unless_in(&SUPPORTED.field_formats, "field format", &options["format"]),
        "organize" => missing.unless_in(&["manual"], "field order", &options["orderByMode"]),
        "filterFieldsByName" if options["byVariable"] == true => {
            missing.add("fields chosen by a variable".to_owned());
        }
        "reduce" => {
            missing.unless_in(&[], "field matcher", &options["fields"]["id"]);
            check_reducers(&options["reducers"], missing);
        }
        "groupBy" => {
            let fields = options["fields"].as_object().into_iter().flatten();
            for (_, field) in fields.filter(|(_, field)| field["operation"] == "aggregate") {
                check_reducers(&field["aggregations"], missing);
            }
        }
        "calculateField" => match text(&options["mode"]) {
            "" | "reduceRow" => check_reducer(&options["reduce"]["reducer"], missing),
            "binary" => {
                let binary = &options["binary"];
                missing.unless_in(&["+", "-", "*", "/"], "operator", &binary["operator"]);
                for side in ["left", "right"] {
                    missing.unless_in(&["byName"], "field matcher", &binary[side]["matcher"]["id"]);
                }
            }
            mode => missing.add(named("calculation mode", mode)),
        },
        "filterByValue" => {
            for filter in list(&options["filters"]) {
                missing.unless_in(&SUPPORTED.conditions, "condition", &filter["config"]["id"]);
            }
        }
        "convertFieldType" => {
            for conversion in list(&options["conversions"]) {
                missing.unless_in(
                    &["number", "string", "boolean", "time"],
                    "conversion to",
                    &conversion["destinationType"],
                );
            }
        }
        _ => {}
    }
}
