//! Which panels of a dashboard the web UI shows.

use std::collections::HashMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::json::{Missing, shortened, text};
use crate::panels::{Library, panels_of};
use crate::sources::Sources;
use crate::{display, transformations, warnings};

/// The result of checking a dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DashboardReport")]
pub struct Report {
    /// The dashboard's uid.
    pub uid: String,
    /// Its title.
    pub title: String,
    /// The number of its panels, without rows.
    pub panels: usize,
    /// How many of them the web UI shows.
    pub shown: usize,
    /// The panels that the web UI doesn't show.
    pub problems: Vec<Problem>,
    /// Sentences about parts of the file that are not used.
    pub warnings: Vec<String>,
    /// For a file in the schema V2, the JSON of its Classic form, which the web UI shows.
    #[serde(skip)]
    pub classic: Option<String>,
}

/// A panel that the web UI doesn't show.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PanelProblem")]
pub struct Problem {
    /// A JSON pointer to the panel in the dashboard, such as `/panels/7/panels/0`.
    pub path: String,
    /// The panel's title. It is untrusted text from the file, and may have control characters.
    pub title: String,
    /// The unsupported features that the panel needs, such as `the panel type "geomap"`.
    pub missing: Vec<String>,
}

impl Report {
    pub(crate) fn of(uid: &str, title: &str, dashboard: &Value) -> Report {
        let mut panels = panels_of(dashboard);
        panels.retain(|panel| !panel.is_row());
        let sources = Sources::of(dashboard);
        let library = Library::of(dashboard);
        // Many panels may refer to the same library panel, whose model can be large. So each model is checked only
        // once.
        let mut checked: HashMap<&str, Vec<String>> = HashMap::new();
        let mut problems = Vec::new();
        for panel in &panels {
            let (json, missing) = match library.find(panel.json) {
                Some((key, model)) => {
                    let missing = checked.entry(key).or_insert_with(|| missing_of(model, &sources));
                    (model, missing.clone())
                }
                None => (panel.json, missing_of(panel.json, &sources)),
            };
            if !missing.is_empty() {
                let name = text(&panel.json["libraryPanel"]["name"]);
                problems.push(Problem {
                    path: panel.path.clone(),
                    title: shortened(json["title"].as_str().unwrap_or(name)),
                    missing,
                });
            }
        }
        Report {
            uid: uid.to_owned(),
            title: title.to_owned(),
            panels: panels.len(),
            shown: panels.len() - problems.len(),
            problems,
            warnings: warnings::of_settings(dashboard, &sources),
            classic: None,
        }
    }
}

fn missing_of(panel: &Value, sources: &Sources<'_>) -> Vec<String> {
    let mut missing = Missing::default();
    // Grafana leaves a query in panels of these types but doesn't run it, so the query isn't checked.
    let has_queries = !matches!(text(&panel["type"]), "text" | "alertlist" | "dashlist");
    if display::check_type(panel, &mut missing) && has_queries {
        sources.check(panel, &mut missing);
        transformations::check(panel, &mut missing);
        display::check_options(panel, &mut missing);
    }
    missing.0
}
