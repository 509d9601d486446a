//! Converts a dashboard from Grafana's schema V2 to its Classic schema. It reads `v2alpha1`, `v2beta1` and `v2`.

mod layout;
mod parts;

use serde_json::{Value, json};

use crate::json::{list, text};

/// The Classic version whose panels and transformations mean the same as those of V2.
const SCHEMA_VERSION: u32 = 42;

/// Returns the Classic form of a dashboard's `spec`. Adds a warning to `warnings` for each thing that the Classic
/// schema can't express.
pub(crate) fn classic(spec: &Value, warnings: &mut Vec<String>) -> Value {
    let flat = layout::Flat::of(spec);
    warnings.extend(flat.warnings.iter().map(|warning| (*warning).to_owned()));
    let time = &spec["timeSettings"];
    let mut dashboard = json!({
        "schemaVersion": SCHEMA_VERSION,
        "time": {"from": time["from"], "to": time["to"]},
        "timezone": time["timezone"],
        "weekStart": time["weekStart"],
        "fiscalYearStartMonth": time["fiscalYearStartMonth"],
        "refresh": time["autoRefresh"],
        "timepicker": without_nulls(json!({
            "hidden": time["hideTimepicker"],
            "nowDelay": time["nowDelay"],
            "quick_ranges": time["quickRanges"],
            "refresh_intervals": time["autoRefreshIntervals"],
        })),
        "graphTooltip": position(&["Off", "Crosshair", "Tooltip"], &spec["cursorSync"]),
        "annotations": {"list": Vec::from_iter(list(&spec["annotations"]).iter().map(parts::annotation))},
        "templating": {"list": Vec::from_iter(flat.variables.into_iter().map(parts::variable))},
    });
    dashboard["panels"] = flat.panels.into();
    for key in [
        "title",
        "description",
        "editable",
        "links",
        "liveNow",
        "preload",
        "tags",
        "uid",
    ] {
        dashboard[key] = spec[key].clone();
    }
    without_nulls(dashboard)
}

/// Returns the position of `word` in `words`. The Classic schema stores that number where V2 stores the word.
fn position(words: &[&str], word: &Value) -> Option<usize> {
    words.iter().position(|known| *known == text(word))
}

/// Returns a copy of `json` if it is an object, and otherwise an empty object.
fn object(json: &Value) -> Value {
    json.as_object().cloned().unwrap_or_default().into()
}

fn without_nulls(mut json: Value) -> Value {
    if let Some(keys) = json.as_object_mut() {
        keys.retain(|_, value| !value.is_null());
    }
    json
}
