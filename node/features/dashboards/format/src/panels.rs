//! Finds the panels of a dashboard.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::json::{list, text};

/// The maximum number of panels and rows in a file.
pub const MAX_PANELS: usize = 2_000;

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

/// The models of the library panels that a file was exported with, by their uids.
pub(crate) struct Library<'a>(BTreeMap<&'a str, &'a Value>);

impl<'a> Library<'a> {
    /// Reads the library panels from `__elements`, which is an object, or in older files a list. As in the web UI, an
    /// element is identified by the `uid` inside it.
    pub(crate) fn of(dashboard: &'a Value) -> Library<'a> {
        let elements = &dashboard["__elements"];
        let keyed = elements.as_object().into_iter().flat_map(|all| all.values());
        let mut models = BTreeMap::new();
        for element in keyed.chain(list(elements)) {
            let uid = text(&element["uid"]);
            let model = &element["model"];
            if !uid.is_empty() && !matches!(text(&model["type"]), "" | "row") {
                models.insert(uid, model);
            }
        }
        Library(models)
    }

    /// The models, in the order of their uids.
    pub(crate) fn models(&self) -> impl Iterator<Item = &'a Value> {
        self.0.values().copied()
    }

    /// If `panel` is only a reference to a library panel that the file contains, returns that library panel's uid and
    /// model.
    pub(crate) fn find(&self, panel: &'a Value) -> Option<(&'a str, &'a Value)> {
        if !text(&panel["type"]).is_empty() {
            return None;
        }
        let uid = text(&panel["libraryPanel"]["uid"]);
        self.0.get(uid).map(|model| (uid, *model))
    }
}

/// Returns all panels and rows, including nested panels. A collapsed row contains its panels. Before schema version 16,
/// every row did.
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
