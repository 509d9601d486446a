//! `detected_fields` and `detected_field/NAME/values`: the fields that the newest lines have in their structured
//! metadata, JSON or logfmt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use quorate_api::ApiError;
use quorate_attribute::Text;
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_line::{Direction, Entry, Label, LineBatch, LineStream};
use quorate_logql::{Pipeline, json_path, parse_lines};
use quorate_records_api::{LineSearch, query_error};
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{Call, LONG_WORK_BYTES, respond};

const DEFAULT_LIMIT: usize = 1_000;
const MAX_LIMIT: usize = 10_000;
const ERROR: &str = "__error__";
/// The labels that a query's stages add for errors. They are not fields of a line.
const ERROR_LABELS: [&str; 3] = [ERROR, "__error_details__", "__preserve_error__"];

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiDetectedFields")]
pub(crate) struct DetectedFields {
    fields: Vec<DetectedField>,
    limit: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiDetectedField")]
struct DetectedField {
    label: Text,
    /// The type that all values of the field have.
    #[serde(rename = "type")]
    kind: Kind,
    /// The number of the field's distinct values in the lines that were read.
    cardinality: usize,
    /// The parser stages that extract the field. It is `null` for structured metadata.
    parsers: Option<BTreeSet<Parser>>,
    /// The path of JSON keys to the field, taken from the newest line in which `json` finds the field.
    #[serde(rename = "jsonPath", skip_serializing_if = "Option::is_none")]
    json_path: Option<Vec<String>>,
}

/// The information about a field that has been collected from the lines.
#[derive(Default)]
struct Seen {
    values: BTreeSet<Text>,
    parsers: BTreeSet<Parser>,
    json_path: Option<Vec<String>>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiDetectedValues")]
pub(crate) struct DetectedValues {
    values: BTreeSet<Text>,
    limit: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum Kind {
    Int,
    Float,
    Boolean,
    Duration,
    Bytes,
    String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum Parser {
    Json,
    Logfmt,
}

pub(crate) async fn fields(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let limit = limit(&call)?;
        let mut is_cut = false;
        let mut found = BTreeMap::<Text, Seen>::new();
        visit_fields(&call, |(name, value), parser, text| {
            if found.len() == limit && !found.contains_key(&name) {
                is_cut = true;
                return 0;
            }
            let bytes = name.len() + value.len();
            let seen = found.entry(name.clone()).or_default();
            if parser.is_some_and(|parser| seen.parsers.insert(parser) && parser == Parser::Json) {
                seen.json_path = json_path(text, &name);
            }
            if seen.values.insert(value) { bytes } else { 0 }
        })
        .await?;
        let fields = found.into_iter().map(|(label, seen)| DetectedField {
            label,
            kind: Kind::of_all(&seen.values),
            cardinality: seen.values.len(),
            parsers: (!seen.parsers.is_empty()).then_some(seen.parsers),
            json_path: seen.json_path,
        });
        call.json(&DetectedFields {
            fields: fields.collect(),
            limit,
            warnings: cut_warnings(is_cut, limit, "fields"),
        })
    })
    .await
}

pub(crate) async fn values(State(app): State<App>, Path(wanted): Path<String>, request: Request) -> Response {
    respond(&app, request, async move |call| {
        let limit = limit(&call)?;
        let mut values = BTreeSet::new();
        let mut is_cut = false;
        visit_fields(&call, |(name, value), _, _| {
            if *name == *wanted && !values.contains(&value) {
                is_cut |= values.len() == limit;
                values.extend((!is_cut).then_some(value));
            }
            // Report no additional memory. The kept values share the memory of the lines, which is already charged.
            0
        })
        .await?;
        call.json(&DetectedValues {
            values,
            limit,
            warnings: cut_warnings(is_cut, limit, "values"),
        })
    })
    .await
}

fn limit(call: &Call) -> Result<usize, ApiError> {
    match call.params.count("limit")?.or(call.params.count("field_limit")?) {
        None => Ok(DEFAULT_LIMIT),
        Some(limit @ 1..=MAX_LIMIT) => Ok(limit),
        Some(other) => Err(invalid(
            "limit",
            &format!("expected 1 to {MAX_LIMIT}, found {other}"),
        )),
    }
}

fn cut_warnings(is_cut: bool, limit: usize, what: &str) -> Vec<String> {
    Vec::from_iter(is_cut.then(|| format!("the lines have more than {limit} {what}; raise the limit")))
}

/// Calls `visit` for each field of the newest lines, with the parser that extracted the field and the text of the
/// field's line. `visit` returns the number of bytes that it keeps in memory.
async fn visit_fields(
    call: &Call,
    mut visit: impl FnMut(Label, Option<Parser>, &str) -> usize,
) -> Result<(), ApiError> {
    let search = LineSearch {
        query: call.query()?,
        window: call.range()?,
        direction: Direction::Backward,
        limit: call.line_limit("line_limit")?,
        cursor: None,
    };
    let mut found = call.find(search, 0).await?;
    off_worker(found.charge.bytes() > LONG_WORK_BYTES, || {
        let pipeline = |query| {
            parse_lines(query, true)
                .map(|query| query.pipeline())
                .map_err(query_error)
        };
        let mut json = pipeline("{} | json")?;
        let mut logfmt = pipeline("{} | logfmt")?;
        for entry in found.entries {
            let Entry {
                time_ns,
                text,
                labels,
                metadata,
                parsed,
            } = entry;
            let batch = LineBatch {
                times_ns: vec![time_ns],
                streams: vec![Arc::new(LineStream::new(labels, Vec::new()))],
                stream_codes: vec![0],
                text_ends: vec![text.len()],
                texts: text,
                metadata_ends: vec![0],
                ..LineBatch::default()
            };
            let (parser, extracted) = match extract(&mut json, &batch) {
                Some(extracted) => (Parser::Json, extracted),
                None => (Parser::Logfmt, extract(&mut logfmt, &batch).unwrap_or_default()),
            };
            let kept: usize = metadata
                .into_iter()
                .map(|field| visit(field, None, &batch.texts))
                .sum();
            let parsed = parsed
                .into_iter()
                .filter(|(name, _)| !ERROR_LABELS.contains(&&**name));
            let parsed = parsed
                .chain(extracted)
                .map(|field| visit(field, Some(parser), &batch.texts));
            found.charge.grow((kept + parsed.sum::<usize>()) as u64)?;
        }
        Ok(())
    })
}

/// Returns the labels that a parser finds in a batch of one line, or `None` if the parser fails.
fn extract(parser: &mut Pipeline, batch: &LineBatch) -> Option<Vec<Label>> {
    let mut extracted = Vec::new();
    parser.run(batch, &mut |_, entry| {
        extracted = entry.parsed;
        true
    });
    extracted
        .iter()
        .all(|(name, _)| **name != *ERROR)
        .then_some(extracted)
}

impl Kind {
    /// Returns the kind that all values have. Every value must fit, because Logs Drilldown compares and averages
    /// non-string fields, and that fails on any value of another type.
    fn of_all(values: &BTreeSet<Text>) -> Kind {
        let kinds = values
            .iter()
            .filter(|value| !value.is_empty())
            .map(|value| Kind::of(value));
        let common = kinds.reduce(|one, other| match (one, other) {
            _ if one == other => one,
            (Kind::Int | Kind::Float, Kind::Int | Kind::Float) => Kind::Float,
            (Kind::Int | Kind::Bytes, Kind::Int | Kind::Bytes) => Kind::Bytes,
            _ => Kind::String,
        });
        common.unwrap_or(Kind::String)
    }

    fn of(value: &str) -> Kind {
        match value {
            _ if value.parse::<i64>().is_ok() => Kind::Int,
            _ if value.parse::<f64>().is_ok() => Kind::Float,
            "true" | "True" | "TRUE" | "t" | "T" | "false" | "False" | "FALSE" | "f" | "F" => Kind::Boolean,
            _ if quorate_logql::is_duration(value) => Kind::Duration,
            _ if quorate_logql::is_size(value) => Kind::Bytes,
            _ => Kind::String,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_has_the_type_of_all_its_values() {
        for (values, kind) in [
            ("1,-2,", Kind::Int),
            ("1,2.5", Kind::Float),
            ("true,F", Kind::Boolean),
            ("1.5s,2h3m,7µs", Kind::Duration),
            ("1KiB,2 MB,17", Kind::Bytes),
            ("1,1s", Kind::String),
            ("200,OK", Kind::String),
            ("", Kind::String),
        ] {
            assert_eq!(
                Kind::of_all(&values.split(',').map(Text::from).collect()),
                kind,
                "{values}"
            );
        }
    }
}
