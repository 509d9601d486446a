//! Finds the panels of a dashboard.

use serde_json::Value;

use crate::json::list;

/// A panel or a row.
pub(crate) struct Panel<'a> {
    /// A JSON pointer into the dashboard.
    pub(crate) path: String,
    pub(crate) json: &'a Value,
}

impl Panel<'_> {
    pub(crate) fn is_row(&self) -> bool {
        self.json["type"] == "row"
    }
}

/// All panels and rows. A collapsed row holds its panels, and before schema version 16 every row did.
pub(crate) fn panels_of(dashboard: &Value) -> Vec<Panel<'_>> {
    let mut found = Vec::new();
    for panel in children(dashboard, "") {
        let inner = panel.is_row().then(|| children(panel.json, &panel.path));
        found.push(panel);
        found.extend(inner.into_iter().flatten());
    }
    for (index, row) in list(&dashboard["rows"]).iter().enumerate() {
        found.extend(children(row, &format!("/rows/{index}")));
    }
    found
}

fn children<'a>(parent: &'a Value, path: &str) -> Vec<Panel<'a>> {
    let panels = list(&parent["panels"]).iter().enumerate();
    panels
        .filter(|(_, json)| json.is_object())
        .map(|(index, json)| Panel {
            path: format!("{path}/panels/{index}"),
            json,
        })
        .collect()
}
