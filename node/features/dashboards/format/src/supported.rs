//! What the web UI can show. The web UI reads the same table, `supported.json`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

type Names = Vec<&'static str>;

#[derive(Deserialize)]
#[serde(
    rename_all = "camelCase",
    deny_unknown_fields,
    bound(deserialize = "'de: 'static")
)]
pub(crate) struct Supported {
    /// The current panel types, with their titles in Grafana.
    pub(crate) panels: BTreeMap<&'static str, &'static str>,
    /// The old panel types that Grafana converts to current ones.
    pub(crate) old_panels: Names,
    /// The supported calculations. The percentiles `p1` to `p99` are supported too.
    pub(crate) calculations: Names,
    pub(crate) override_matchers: Names,
    pub(crate) comparisons: Names,
    pub(crate) series_transforms: Names,
    pub(crate) table_transforms: Names,
    pub(crate) value_mappings: Names,
    pub(crate) scales: Names,
    pub(crate) stacking_modes: Names,
    pub(crate) transformations: Names,
    /// The formats that `extractFields` reads.
    pub(crate) field_formats: Names,
    /// The ways in which a logs panel finds repeated lines.
    pub(crate) deduplications: Names,
    pub(crate) conditions: Names,
    /// The maximum number of overrides, of mappings and of thresholds. They are limited because the web UI applies each
    /// of them to each field.
    pub(crate) max_rules: usize,
    pub(crate) max_transformations: usize,
}

pub(crate) static SUPPORTED: LazyLock<Supported> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../supported.json")).expect("the tests read the table")
});
