//! What a stored dashboard may read.

use quorate_dashboard_format::Dashboard;
use quorate_query::parse::quote;

use super::query::{Reading, Selection};
use super::variables::Variables;
use crate::advise::run::NAME;

/// Returns what each query of the dashboard may read. The second result holds what applies to all queries, such as the
/// labels that the dashboard needs in all of their metrics.
pub(super) fn readings(dashboard: &Dashboard) -> (Vec<Reading>, Reading) {
    let queries = dashboard.queries();
    let variables = Variables::new(&queries.variables);
    let mut readings = Vec::new();
    let mut shared = Reading::default();
    for label in &queries.added_labels {
        shared.label(label, &variables);
    }
    if queries.lacks_library_panel {
        shared.selections.insert((Selection::Unknown, false));
    }
    for query in &queries.all {
        let mut reading = match call(query.text) {
            Some(("label_values", inside)) => {
                match inside.rsplit_once(',').filter(|(_, end)| !end.contains('}')) {
                    Some((series, label)) => Reading::of(&format!("sum by ({label}) ({series})"), &variables),
                    None if inside.contains('{') => Reading::of(inside, &variables),
                    None => {
                        shared.label(inside.trim(), &variables);
                        continue;
                    }
                }
            }
            Some(("metrics", part)) => {
                let pattern = quote(format!(".*(?:{}).*", part.trim()).as_bytes());
                Reading::of(&format!("sum({{{NAME}=~{pattern}}})"), &variables)
            }
            _ => Reading::of(query.text, &variables),
        };
        if query.is_foreign {
            // The query's data source is not Prometheus. Keep only the metric names, because the selectors in LogQL's
            // braces select no metrics. Names still count, because a data source plugin of an unknown type may use
            // PromQL.
            reading
                .selections
                .retain(|(selection, _)| matches!(selection, Selection::Name(_)));
        }
        readings.push(reading);
    }
    (readings, shared)
}

/// Splits a variable's query into its function and its arguments.
fn call(query: &str) -> Option<(&str, &str)> {
    let (function, rest) = query.split_once('(')?;
    Some((function.trim(), rest.trim_end().strip_suffix(')')?))
}
