//! Warns about dashboard settings that the web UI ignores, if ignoring them changes the information that is shown.
//!
//! `settings.json` classifies every setting of Grafana's schema: it is honoured, changes only the looks, or causes a
//! warning. A test in `ui/oracle` compares that file with the schema.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::Value;

use crate::json::{list, shortened, text};
use crate::panels::{Library, panels_of};
use crate::sources::Sources;

/// A report has at most this many warnings about annotations.
const MAX_ANNOTATIONS: usize = 8;
/// Grafana's built-in variables that have no value in Quorate.
const UNKNOWN_VARIABLES: [&str; 5] = ["__namespace", "__org.id", "__theme", "__user.email", "__user.id"];

#[derive(Deserialize)]
struct Settings {
    /// For the path of each setting, the values that cause no warning because they change nothing. `false` and empty
    /// values never cause a warning.
    warned: BTreeMap<String, Vec<Value>>,
}

/// The contents of `settings.json`, keyed by the part of a file (such as `panel` or `variable`) or by the type of a
/// panel.
static SETTINGS: LazyLock<BTreeMap<String, Settings>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../settings.json")).expect("the tests read the table")
});

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(keys) => !keys.is_empty(),
        Value::Bool(true) | Value::Number(_) => true,
    }
}

fn at_path<'a>(json: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(json, |json, key| &json[key])
}

/// The ignored settings, keyed by part and path. Each value is the name of the first element that uses the setting, and
/// the number of elements that use it.
#[derive(Default)]
struct Ignored(BTreeMap<(&'static str, &'static str), (String, usize)>);

impl Ignored {
    /// Records which ignored settings of `part` the element named `owner` uses. `value_of` finds a setting by its path.
    fn check<'a>(&mut self, part: &str, owner: &str, value_of: impl Fn(&str) -> &'a Value) {
        let Some((part, settings)) = SETTINGS.get_key_value(part) else {
            return;
        };
        for (path, neutral) in &settings.warned {
            let value = value_of(path);
            if is_set(value) && !neutral.contains(value) {
                self.0
                    .entry((part, path))
                    .or_insert_with(|| (shortened(owner), 0))
                    .1 += 1;
            }
        }
    }

    fn check_keys(&mut self, part: &str, owner: &str, json: &Value) {
        self.check(part, owner, |path| at_path(json, path));
    }

    fn check_panel(&mut self, panel: &Value) {
        let kind = text(&panel["type"]);
        let title = text(&panel["title"]);
        let config = &panel["fieldConfig"];
        self.check_keys("panel", title, panel);
        self.check_keys("field", title, &config["defaults"]);
        self.check(kind, title, |path| {
            let owner = if path.starts_with("custom.") {
                &config["defaults"]
            } else {
                &panel["options"]
            };
            at_path(owner, path)
        });
        let mut thresholds = vec![&config["defaults"]["thresholds"]];
        for rule in list(&config["overrides"]) {
            self.check_keys("matcher", title, &rule["matcher"]);
            for property in list(&rule["properties"]) {
                let id = text(&property["id"]);
                let value = &property["value"];
                thresholds.extend((id == "thresholds").then_some(value));
                let value_of = |path: &str| match path.strip_prefix(id) {
                    Some("") => value,
                    rest => rest
                        .and_then(|rest| rest.strip_prefix('.'))
                        .map_or(&Value::Null, |rest| at_path(value, rest)),
                };
                self.check("field", title, value_of);
                self.check(kind, title, value_of);
            }
        }
        for step in thresholds
            .iter()
            .flat_map(|thresholds| list(&thresholds["steps"]))
        {
            self.check_keys("threshold", title, step);
        }
        for step in list(&panel["transformations"]) {
            self.check_keys("transformation", title, step);
        }
    }

    fn sentences(self) -> impl Iterator<Item = String> {
        self.0.into_iter().map(|((part, path), (first, count))| {
            let more = if count > 1 {
                format!(" and {} more", count - 1)
            } else {
                String::new()
            };
            format!("The {part} setting `{path}` is ignored, in {first:?}{more}.")
        })
    }
}

/// The warnings about the Classic form of a dashboard.
pub(crate) fn of_settings<'a>(dashboard: &'a Value, sources: &Sources<'a>) -> Vec<String> {
    let mut ignored = Ignored::default();
    let mut warnings = Vec::new();
    ignored.check_keys("dashboard", text(&dashboard["title"]), dashboard);
    for variable in list(&dashboard["templating"]["list"]) {
        ignored.check_keys("variable", text(&variable["name"]), variable);
    }
    for layer in list(&dashboard["annotations"]["list"]) {
        let name = text(&layer["name"]);
        ignored.check_keys("annotation", name, layer);
        if let Some(kind) = sources
            .foreign_to_annotations(&layer["datasource"])
            .filter(|_| warnings.len() < MAX_ANNOTATIONS)
        {
            let name = shortened(name);
            let kind = shortened(kind);
            warnings.push(format!(
                "The annotations {name:?} are not shown, because they need the data source {kind:?}."
            ));
        }
    }
    let panels = panels_of(dashboard);
    let library = Library::of(dashboard);
    let all = panels.iter().map(|panel| panel.json).chain(library.models());
    all.for_each(|panel| ignored.check_panel(panel));
    if panels.iter().any(|panel| panel.json["alert"].is_object()) {
        warnings.push("The alerts of panels are not evaluated; write alerting rules for them.".to_owned());
    }
    warnings.extend(ignored.sentences());
    warnings
}

/// The warnings about the built-in variables in the text of a file.
pub(crate) fn of_variables(file: &str) -> impl Iterator<Item = String> {
    let used = UNKNOWN_VARIABLES
        .iter()
        .filter(|name| file.contains(&format!("${{{name}")));
    used.map(|name| format!("The variable `{name}` has no value in Quorate."))
}
