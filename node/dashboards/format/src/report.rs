//! Which panels of a dashboard the web UI shows.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::json::{named, shortened, text};
use crate::panels::panels_of;

/// The result of checking a dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The dashboard's uid.
    pub uid: String,
    /// Its title.
    pub title: String,
    /// The number of its panels, without rows.
    pub panels: usize,
    /// How many of them the web UI shows.
    pub shown: usize,
    /// The other panels.
    pub problems: Vec<Problem>,
    /// Sentences about parts of the file that are not used.
    pub warnings: Vec<String>,
}

/// A panel that the web UI doesn't show.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// A JSON pointer to the panel in the dashboard, such as `/panels/7/panels/0`.
    pub path: String,
    /// The panel's title. It is foreign text, and may have control characters.
    pub title: String,
    /// What it needs, such as `the panel type "geomap"`.
    pub missing: Vec<String>,
}

impl Report {
    pub(crate) fn of(uid: &str, title: &str, dashboard: &Value) -> Report {
        let mut panels = panels_of(dashboard);
        panels.retain(|panel| !panel.is_row());
        let mut problems = Vec::new();
        for panel in &panels {
            let kind = text(&panel.json["type"]);
            if kind == "alertlist" {
                problems.push(Problem {
                    path: panel.path.clone(),
                    title: shortened(text(&panel.json["title"])),
                    missing: vec![named("panel type", kind)],
                });
            }
        }
        Report {
            uid: uid.to_owned(),
            title: title.to_owned(),
            panels: panels.len(),
            shown: panels.len() - problems.len(),
            problems,
            warnings: Vec::new(),
        }
    }
}
