//! Determines the data sources of a dashboard's queries, and which variables the queries need. Quorate answers the
//! queries for any Prometheus or Loki data source, and the metrics queries for any Tempo data source.
//! `ui/src/dashboard/sources.ts` distinguishes Prometheus from Loki.
//!
//! In this file, a *target* is Grafana's term for one query of a panel.

use std::collections::HashMap;

use serde_json::Value;

use crate::json::{Missing, list, named, text};
use crate::references::variables_in;

const PROMETHEUS_TYPES: [&str; 5] = [
    "prometheus",
    "grafana-amazonprometheus-datasource",
    "grafana-azureprometheus-datasource",
    "victoriametrics-datasource",
    "victoriametrics-metrics-datasource",
];
/// A target with one of these keys and without `expr` is for SQL, InfluxDB, Graphite, Elasticsearch or CloudWatch.
const OTHER_QUERY_KEYS: [&str; 7] = [
    "rawSql",
    "query",
    "measurement",
    "target",
    "metrics",
    "metricName",
    "expression",
];
const VARIABLE_TYPES: [&str; 9] = [
    "query",
    "custom",
    "interval",
    "constant",
    "textbox",
    "datasource",
    "adhoc",
    "switch",
    "",
];
pub(crate) const MIXED: &str = "-- Mixed --";
const LOKI: &str = "loki";
pub(crate) const TEMPO: &str = "tempo";

pub(crate) struct Sources<'a> {
    /// The data source type that each variable, or each input of an exported file, stands for.
    types: HashMap<&'a str, &'a str>,
    /// For each variable whose values can't be fetched, the reason. The key is the variable's name.
    unfilled: HashMap<&'a str, String>,
}

impl<'a> Sources<'a> {
    pub(crate) fn of(dashboard: &'a Value) -> Sources<'a> {
        let variables = list(&dashboard["templating"]["list"]);
        let typed = |items: &'a [Value], key: &'static str| {
            let sources = items.iter().filter(|item| item["type"] == "datasource");
            sources.map(move |item| (text(&item["name"]), text(&item[key])))
        };
        let mut sources = Sources {
            types: typed(list(&dashboard["__inputs"]), "pluginId")
                .chain(typed(variables, "query"))
                .collect(),
            unfilled: HashMap::new(),
        };
        for variable in variables {
            let why = match text(&variable["type"]) {
                "query" => match sources.foreign(&variable["datasource"]) {
                    Some(LOKI) => (!is_for_labels(&variable["query"]))
                        .then(|| "a query for Loki other than label_names() and label_values()".to_owned()),
                    kind => kind.map(|kind| named("data source", kind)),
                },
                "custom" if variable["valuesFormat"] == "json" => Some("values in JSON".to_owned()),
                kind => (!VARIABLE_TYPES.contains(&kind)).then(|| named("type", kind)),
            };
            sources
                .unfilled
                .extend(why.map(|why| (text(&variable["name"]), why)));
        }
        sources
    }

    /// Returns the type or name of a data source, or `None` if it could be Prometheus.
    pub(crate) fn foreign(&self, reference: &'a Value) -> Option<&'a str> {
        let name = name_of(reference);
        let of_variable = variables_in(name).find_map(|variable| self.types.get(variable).copied());
        match of_variable.unwrap_or(text(&reference["type"])) {
            // Old files give only the name of a data source, so guess its type from the name.
            "" | "datasource" if name.to_lowercase().contains(LOKI) => Some(LOKI),
            "" | "datasource" => {
                let is_builtin = matches!(name, "grafana" | "-- Grafana --" | "-- Dashboard --" | "__expr__");
                is_builtin.then_some(name)
            }
            kind => (!PROMETHEUS_TYPES.contains(&kind)).then_some(kind),
        }
    }

    /// Like `foreign`, but also returns `None` for Loki and for Grafana's own store of annotations.
    pub(crate) fn foreign_to_annotations(&self, reference: &'a Value) -> Option<&'a str> {
        let foreign = self.foreign(reference);
        foreign.filter(|kind| ![LOKI, "grafana", "-- Grafana --"].contains(kind))
    }

    pub(crate) fn check(&self, panel: &'a Value, missing: &mut Missing) {
        let of_panel = &panel["datasource"];
        for target in list(&panel["targets"])
            .iter()
            .filter(|target| target["hide"] != true)
        {
            // A target's own data source counts only if the panel's data source is unset or mixed. The exception is a
            // Grafana expression (`__expr__`), which always uses its own.
            let own = &target["datasource"];
            let uses_own = matches!(name_of(of_panel), "" | MIXED) || name_of(own) == "__expr__";
            let foreign = self.foreign(if uses_own && !own.is_null() { own } else { of_panel });
            let query = text(&target["query"]);
            let query_type = text(&target["queryType"]);
            let is_traced = foreign != Some(LOKI)
                && text(&target["expr"]).is_empty()
                && matches!(query_type, "" | "traceql")
                && is_trace_metrics(query);
            let expression = if is_traced { query } else { text(&target["expr"]) };
            // The editor of the web UI can add PromQL to any panel. Such a target has no type.
            let is_promql = query_type.is_empty() && query.is_empty();
            if let Some(kind) = foreign.filter(|kind| ![LOKI, TEMPO].contains(kind)) {
                missing.add(named("data source", kind));
            } else if foreign == Some(LOKI) && query_type == "stream" {
                missing.add(named("query type", query_type));
            } else if foreign == Some(TEMPO) && !is_traced && !is_promql {
                missing.add("a query for Tempo that is not a TraceQL metrics query".to_owned());
            } else if expression.is_empty()
                && OTHER_QUERY_KEYS
                    .iter()
                    .any(|key| !target[key].is_null() && target[key] != "")
            {
                missing.add("a query that is neither PromQL nor LogQL".to_owned());
            }
            for variable in variables_in(expression) {
                if let Some(why) = self.unfilled.get(variable) {
                    missing.add(format!("{} with {why}", named("variable", variable)));
                }
            }
        }
    }
}

/// Whether a variable's query for Loki is empty, or calls `label_names` or `label_values`. The query may be a string,
/// or an object that has the string under `query`.
fn is_for_labels(query: &Value) -> bool {
    let written = query.as_str().unwrap_or(text(&query["query"])).trim();
    let function = written.split_once('(').map_or("", |(name, _)| name.trim());
    written.is_empty() || matches!(function, "label_names" | "label_values")
}

/// Whether `query` is a TraceQL metrics query, that is, whether a metrics function follows a pipe. The web UI applies
/// the same rule.
fn is_trace_metrics(query: &str) -> bool {
    let code = without_strings_and_comments(query);
    code.split('|').skip(1).any(|stage| {
        let name = stage.split_once('(').map_or("", |(name, _)| name.trim());
        let is_word = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
        matches!(name, "rate" | "compare") || name.strip_suffix("_over_time").is_some_and(is_word)
    })
}

fn without_strings_and_comments(query: &str) -> String {
    let mut code = String::new();
    let mut rest = query.chars();
    while let Some(character) = rest.next() {
        let end = match character {
            '"' | '\'' | '`' => character,
            '#' => '\n',
            '/' if rest.as_str().starts_with('/') => '\n',
            _ => {
                code.push(character);
                continue;
            }
        };
        while let Some(inner) = rest.next().filter(|inner| *inner != end) {
            if inner == '\\' && matches!(end, '"' | '\'') {
                rest.next();
            }
        }
        code.push(' ');
    }
    code
}

pub(crate) fn name_of(reference: &Value) -> &str {
    reference.as_str().unwrap_or(text(&reference["uid"]))
}
