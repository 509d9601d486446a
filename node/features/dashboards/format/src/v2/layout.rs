//! Puts the nested rows, tabs and grids of V2 on the one grid of the Classic schema, where rows can't be nested.

use std::collections::{BTreeSet, HashSet};

use serde_json::{Value, json};

use super::{parts, without_nulls};
use crate::json::{list, shortened, text};
use crate::panels::MAX_PANELS;

const COLUMNS: u64 = 24;
/// The height of a row of the grid with its gap, in pixels.
const ROW_PX: u64 = 38;
/// Positions and heights are capped at this value, so that their sums can't overflow.
const MAX_NUMBER: u64 = 100_000;
/// A row's title includes the titles of the enclosing rows and tabs. This is the maximum total number of characters of
/// those enclosing titles.
const MAX_OUTER_CHARS: usize = 200;

const CONDITIONS: &str =
    "Conditions for showing a panel, a row or a tab are ignored, so all of them are shown.";
const REPEATS: &str = "A row or tab is repeated within a repeated one. Only the inner one is repeated here.";
const NAMES: &str =
    "Rows or tabs have variables of the same name. The first one applies to the whole dashboard here.";
const UNPLACED: &str = "The file has panels that its layout doesn't place, or places in a `GridLayoutRow` of Grafana 12.0. They are left out.";
const BAD_REFERENCES: &str =
    "The layout refers to a panel twice, or to one that the file lacks. Those places are left out.";

/// The settings that a layout inherits from the rows and tabs around it.
#[derive(Clone, Default)]
struct Around<'a> {
    title: String,
    repeat: &'a str,
    is_collapsed: bool,
}

/// The panels, rows and variables of a dashboard.
pub(super) struct Flat<'a> {
    elements: &'a Value,
    placed: HashSet<&'a str>,
    names: HashSet<&'a str>,
    /// The first free line of the grid.
    top: u64,
    pub(super) panels: Vec<Value>,
    pub(super) variables: Vec<&'a Value>,
    pub(super) warnings: BTreeSet<&'static str>,
}

fn number(json: &Value) -> Option<u64> {
    json.as_u64().map(|number| number.min(MAX_NUMBER))
}

impl<'a> Flat<'a> {
    pub(super) fn of(spec: &'a Value) -> Flat<'a> {
        let mut flat = Flat {
            elements: &spec["elements"],
            placed: HashSet::new(),
            names: HashSet::new(),
            top: 0,
            panels: Vec::new(),
            variables: Vec::new(),
            warnings: BTreeSet::new(),
        };
        flat.add_variables(spec);
        flat.add(&spec["layout"], &Around::default());
        if flat
            .elements
            .as_object()
            .is_some_and(|all| all.len() > flat.placed.len())
        {
            flat.warnings.insert(UNPLACED);
        }
        flat
    }

    fn add_variables(&mut self, owner: &'a Value) {
        for variable in list(&owner["variables"]) {
            if self.names.insert(text(&variable["spec"]["name"])) {
                self.variables.push(variable);
            } else {
                self.warnings.insert(NAMES);
            }
        }
    }

    fn note_conditions(&mut self, spec: &Value) {
        if !list(&spec["conditionalRendering"]["spec"]["items"]).is_empty() {
            self.warnings.insert(CONDITIONS);
        }
    }

    /// Adds the panels of a layout. The recursion is safe because the parser bounds the depth.
    fn add(&mut self, layout: &'a Value, around: &Around<'a>) {
        let spec = &layout["spec"];
        let rows = list(&spec["rows"]);
        let tabs = list(&spec["tabs"]);
        for row in rows {
            self.add_section(&row["spec"], row["spec"]["collapse"] == true, around);
        }
        for (at, tab) in tabs.iter().enumerate() {
            self.add_section(&tab["spec"], at > 0, around);
        }
        if rows.is_empty() && tabs.is_empty() {
            self.add_grid(layout, around);
        }
    }

    fn add_section(&mut self, spec: &'a Value, is_collapsed: bool, outer: &Around<'a>) {
        // Stop adding panels, because a dashboard with this many is refused anyway.
        if self.panels.len() > MAX_PANELS {
            return;
        }
        self.note_conditions(spec);
        self.add_variables(spec);
        let repeat = text(&spec["repeat"]["value"]);
        if !repeat.is_empty() && !outer.repeat.is_empty() {
            self.warnings.insert(REPEATS);
        }
        let own = if spec["hideHeader"] == true {
            String::new()
        } else {
            shortened(text(&spec["title"]))
        };
        let titles = [outer.title.chars().take(MAX_OUTER_CHARS).collect(), own];
        let around = Around {
            title: Vec::from_iter(titles.into_iter().filter(|title: &String| !title.is_empty())).join(" / "),
            repeat: if repeat.is_empty() { outer.repeat } else { repeat },
            is_collapsed: is_collapsed || outer.is_collapsed,
        };
        self.add(&spec["layout"], &around);
    }

    fn add_grid(&mut self, layout: &'a Value, around: &Around<'a>) {
        let has_row = !(self.panels.is_empty() && around.title.is_empty() && around.repeat.is_empty());
        let position = json!({"x": 0, "y": self.top, "w": COLUMNS, "h": 1});
        self.top += u64::from(has_row);
        let mut panels = Vec::new();
        let mut bottom = self.top;
        for (at, item) in list(&layout["spec"]["items"]).iter().enumerate() {
            if item["kind"] == "GridLayoutRow" {
                continue;
            }
            let item = &item["spec"];
            self.note_conditions(item);
            let name = text(&item["element"]["name"]);
            if !self.elements[name].is_object() || !self.placed.insert(name) {
                self.warnings.insert(BAD_REFERENCES);
                continue;
            }
            let ([x, y, w, h], per_row) = match text(&layout["kind"]) {
                "AutoGridLayout" => automatic_position(&layout["spec"], at as u64),
                _ => (
                    ["x", "y", "width", "height"].map(|key| number(&item[key]).unwrap_or(0)),
                    number(&item["repeat"]["maxPerRow"]),
                ),
            };
            let mut panel = parts::panel(&self.elements[name]);
            panel["gridPos"] = json!({"x": x, "y": self.top + y, "w": w, "h": h});
            if item["repeat"].is_object() {
                panel["repeat"] = item["repeat"]["value"].clone();
                panel["repeatDirection"] = item["repeat"]["direction"].as_str().unwrap_or("h").into();
                panel["maxPerRow"] = json!(per_row);
            }
            bottom = bottom.max(self.top + y + h);
            panels.push(without_nulls(panel));
        }
        let is_collapsed = has_row && around.is_collapsed;
        if has_row {
            let inner = if is_collapsed {
                std::mem::take(&mut panels)
            } else {
                Vec::new()
            };
            let repeat = Some(shortened(around.repeat)).filter(|name| !name.is_empty());
            let mut row = json!({"type": "row", "title": around.title, "collapsed": is_collapsed, "repeat": repeat, "gridPos": position});
            row["panels"] = inner.into();
            self.panels.push(without_nulls(row));
        }
        if !is_collapsed {
            self.top = bottom;
        }
        self.panels.extend(panels);
    }
}

/// Returns the `x`, `y`, width and height of the item at index `at` in an automatic grid, and the maximum number of
/// items per line.
fn automatic_position(grid: &Value, at: u64) -> ([u64; 4], Option<u64>) {
    let items = list(&grid["items"]).len() as u64;
    let most = number(&grid["maxColumnCount"]).unwrap_or(3).clamp(1, COLUMNS);
    let columns = most.min(items).max(1);
    let pixels = match text(&grid["rowHeightMode"]) {
        "short" => 168,
        "tall" => 512,
        "custom" => number(&grid["rowHeight"]).unwrap_or(320),
        _ => 320,
    };
    let height = pixels.div_ceil(ROW_PX);
    let edge = |column: u64| column * COLUMNS / columns;
    let column = at % columns;
    (
        [
            edge(column),
            at / columns * height,
            edge(column + 1) - edge(column),
            height,
        ],
        Some(most),
    )
}
