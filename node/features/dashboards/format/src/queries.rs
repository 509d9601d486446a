//! Collects all queries that a dashboard may send to a data source, whether or not the web UI shows their results.

use serde_json::Value;

use crate::json::{list, text};
use crate::panels::{Library, panels_of};
use crate::sources::{MIXED, Sources, TEMPO, name_of};

/// The keys that hold a query, in targets, variables and annotations.
const QUERY_KEYS: [&str; 4] = ["expr", "expression", "query", "definition"];
/// The types of variables whose `query` field holds a list of values instead of a query.
const LISTING_TYPES: [&str; 5] = ["custom", "interval", "constant", "textbox", "datasource"];
/// The value of a variable's `current` field if all of its values are selected.
const ALL: &str = "$__all";

/// The queries of a dashboard, and the variables and labels that are inserted into them.
#[derive(Debug, Default)]
pub struct Queries<'a> {
    /// The queries of all panels, variables and annotations, including hidden and disabled ones.
    pub all: Vec<Query<'a>>,
    /// The variables, and the constants of a file that was exported for sharing.
    pub variables: Vec<Variable<'a>>,
    /// The labels that ad hoc filters and groupings add to every query.
    pub added_labels: Vec<String>,
    /// Whether the dashboard refers to a library panel whose queries are not in the file.
    pub lacks_library_panel: bool,
}

/// One query. Its references to variables aren't expanded.
#[derive(Debug, PartialEq, Eq)]
pub struct Query<'a> {
    /// The text of the query as it is written. It need not be valid.
    pub text: &'a str,
    /// Whether the query's data source is known not to be Prometheus.
    pub is_foreign: bool,
}

/// A variable and its possible values.
#[derive(Debug, PartialEq, Eq)]
pub struct Variable<'a> {
    /// The name of the variable, without `$`.
    pub name: &'a str,
    /// The distinct values that the file lists for the variable. They may refer to other variables.
    pub values: Vec<String>,
    /// Whether the variable can have further values, from a query or from the user.
    pub is_open: bool,
}

impl<'a> Queries<'a> {
    pub(crate) fn of(dashboard: &'a Value) -> Queries<'a> {
        let library = Library::of(dashboard);
        let is_lacking = |panel: &Value| {
            panel["libraryPanel"].is_object() && panel["targets"].is_null() && library.find(panel).is_none()
        };
        let mut queries = Queries {
            lacks_library_panel: panels_of(dashboard).iter().any(|panel| is_lacking(panel.json)),
            ..Queries::default()
        };
        queries.collect(dashboard, &Sources::of(dashboard), Source::Unnamed);
        let inputs = list(&dashboard["__inputs"]).iter();
        for variable in inputs.chain(list(&dashboard["templating"]["list"])) {
            let found = Variable::of(variable);
            if variable["type"] == "groupby" {
                queries.added_labels.extend(found.values.iter().cloned());
            }
            let filters = list(&variable["filters"])
                .iter()
                .chain(list(&variable["baseFilters"]));
            queries
                .added_labels
                .extend(filters.map(|filter| text(&filter["key"]).to_owned()));
            queries.variables.push(found);
        }
        queries
    }

    /// Collects the queries from every nesting level of `json`, so that a query is found in any layout and any plugin.
    /// The JSON parser bounds the depth of the recursion.
    fn collect(&mut self, json: &'a Value, sources: &Sources<'a>, outer: Source<'a>) {
        for item in list(json) {
            self.collect(item, sources, outer);
        }
        let Some(object) = json.as_object() else {
            return;
        };
        if LISTING_TYPES.contains(&text(&json["type"])) && object.contains_key("name") {
            return;
        }
        // Grafana's own expressions are skipped, because they read only the results of other queries.
        let names = [name_of(&json["datasource"]), text(&json["datasource"]["type"])];
        if names.contains(&"__expr__") && !object.contains_key("targets") {
            return;
        }
        let source = outer.with(&json["datasource"], sources);
        for (key, value) in object {
            match value.as_str() {
                Some(text) if QUERY_KEYS.contains(&key.as_str()) && !text.is_empty() => {
                    // An `expr` in a Tempo panel doesn't count as foreign, because the web UI's editor can add PromQL
                    // to such a panel.
                    let is_foreign =
                        matches!(source, Source::Foreign(kind) if kind != TEMPO || key != "expr");
                    self.all.push(Query { text, is_foreign });
                }
                // The panels of a row don't inherit the row's data source.
                _ if key == "panels" => self.collect(value, sources, Source::Unnamed),
                _ => self.collect(value, sources, source),
            }
        }
    }
}

/// The data source of the queries at and below some level of the file.
#[derive(Clone, Copy)]
enum Source<'a> {
    Unnamed,
    Prometheus,
    Foreign(&'a str),
}

impl<'a> Source<'a> {
    /// Combines this source with the data source `reference` of a deeper level. The result is Prometheus if either is
    /// Prometheus, because Grafana's versions differ in whether the data source of a panel or that of its target (its
    /// query) takes precedence.
    fn with(self, reference: &'a Value, sources: &Sources<'a>) -> Source<'a> {
        let name = name_of(reference);
        if name == MIXED || (name.is_empty() && text(&reference["type"]).is_empty()) {
            return self;
        }
        match (self, sources.foreign(reference)) {
            (Source::Prometheus, _) | (_, None) => Source::Prometheus,
            (_, Some(kind)) => Source::Foreign(kind),
        }
    }
}

impl<'a> Variable<'a> {
    fn of(json: &'a Value) -> Variable<'a> {
        let kind = text(&json["type"]);
        let mut values = Vec::new();
        match kind {
            "custom" | "interval" => values.extend(listed(text(&json["query"]))),
            "constant" | "textbox" => add_values(&json["query"], &mut values),
            _ => {}
        }
        for key in ["value", "current", "options"] {
            add_values(&json[key], &mut values);
        }
        values.extend(Some(text(&json["allValue"]).to_owned()).filter(|all| !all.is_empty()));
        values.retain(|value| value != ALL);
        values.sort_unstable();
        values.dedup();
        Variable {
            name: text(&json["name"]),
            values,
            is_open: !matches!(kind, "custom" | "interval" | "constant"),
        }
    }
}

/// Parses the values in a list such as `a, b\,c, text : value`.
fn listed(query: &str) -> Vec<String> {
    let value = |entry: &str| {
        let value = entry.rsplit_once(" : ").map_or(entry, |(_, value)| value);
        value.trim().replace('\0', ",")
    };
    let entries = query.replace("\\,", "\0");
    let values = entries.split(',').map(value);
    values.filter(|value| !value.is_empty()).collect()
}

/// Adds the values in `json`, which may be a plain value, an option with a `value` field, or a list of these.
fn add_values(json: &Value, values: &mut Vec<String>) {
    match json {
        Value::String(value) => values.push(value.clone()),
        Value::Number(value) => values.push(value.to_string()),
        Value::Array(items) => items.iter().for_each(|item| add_values(item, values)),
        Value::Object(_) => add_values(&json["value"], values),
        Value::Null | Value::Bool(_) => {}
    }
}
