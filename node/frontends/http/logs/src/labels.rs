//! The labels of streams: their names, their values, and the streams themselves.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Path, Request, State};
use axum::response::Response;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_records_api::{LineSelection, Listed, MAX_LISTED};
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{Call, list_warnings, respond};
use crate::streams::label_set;

const ALL_STREAMS: &str = "{}";
/// Loki detects these labels even if their values are ids.
const ALWAYS_DETECTED: [&str; 4] = ["cluster", "instance", "namespace", "pod"];

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiDetectedLabels", rename_all = "camelCase")]
pub(crate) struct DetectedLabels<'a> {
    detected_labels: Vec<DetectedLabel<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct DetectedLabel<'a> {
    label: &'a str,
    /// The number of the label's values.
    cardinality: usize,
}

fn selection(call: &Call) -> Result<LineSelection, ApiError> {
    let mut window = call.range()?;
    // Extend an empty window to the end of its millisecond. To show the context of a line, Grafana asks for the labels
    // at the line's time, which it truncates to milliseconds.
    if window.start_ns == window.end_ns {
        window.end_ns = window.end_ns.saturating_add(999_999 - window.end_ns % 1_000_000);
    }
    Ok(LineSelection {
        query: call.params.get("query").unwrap_or(ALL_STREAMS).to_owned(),
        window,
    })
}

pub(crate) async fn names(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let listed = call
            .apis
            .lines
            .label_names(&call.caller, selection(&call)?, call.read)
            .await?;
        call.data(&listed.entries, list_warnings("labels", &listed))
    })
    .await
}

pub(crate) async fn values(State(app): State<App>, Path(name): Path<String>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let listed = call
            .apis
            .lines
            .label_values(&call.caller, name, selection(&call)?, call.read)
            .await?;
        call.data(&listed.entries, list_warnings("values", &listed))
    })
    .await
}

pub(crate) async fn series(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let mut selectors =
            BTreeSet::from_iter([call.params.all("match[]"), call.params.all("match")].concat());
        if selectors.is_empty() {
            selectors.insert(ALL_STREAMS.to_owned());
        }
        let window = call.range()?;
        let mut streams = BTreeSet::new();
        let mut is_incomplete = false;
        for query in selectors {
            let selection = LineSelection { query, window };
            let listed = call
                .apis
                .lines
                .streams(&call.caller, selection, call.read)
                .await?;
            streams.extend(listed.entries);
            is_incomplete |= listed.is_incomplete || streams.len() > MAX_LISTED;
            while streams.len() > MAX_LISTED {
                streams.pop_last();
            }
        }
        let listed = Listed {
            entries: streams.iter().map(label_set).collect(),
            is_incomplete,
        };
        call.data(&listed.entries, list_warnings("streams", &listed))
    })
    .await
}

pub(crate) async fn detected(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let listed = call
            .apis
            .lines
            .streams(&call.caller, selection(&call)?, call.read)
            .await?;
        let mut labels = BTreeMap::<&str, BTreeSet<&str>>::new();
        for (name, value) in listed.entries.iter().flatten() {
            labels.entry(name).or_default().insert(value);
        }
        labels.retain(|name, values| {
            ALWAYS_DETECTED.contains(name) || !values.iter().all(|value| is_id(value))
        });
        let detected = labels.into_iter().map(|(label, values)| DetectedLabel {
            label,
            cardinality: values.len(),
        });
        call.json(&DetectedLabels {
            detected_labels: detected.collect(),
            warnings: list_warnings("streams", &listed),
        })
    })
    .await
}

/// Whether a value is a number or a UUID.
fn is_id(value: &str) -> bool {
    let digits = || value.bytes().filter(|byte| *byte != b'-');
    value.parse::<f64>().is_ok() || (digits().count() == 32 && digits().all(|byte| byte.is_ascii_hexdigit()))
}
