//! Tempo's API: the names and values of tags, with which editors complete queries.

use std::collections::BTreeSet;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use percent_encoding::percent_decode_str;
use quorate_api::ApiError;
use quorate_attribute::Value;
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_http_server::response::EmptyObject;
use quorate_http_server::success::Success;
use quorate_proto::ErrorCode;
use quorate_records_api::warnings::list_warning;
use quorate_records_api::{Listed, Reply, Selection};
use quorate_span::{Field, Scope};
use quorate_traceql::{INTRINSICS, parse_field};
use serde::Serialize;

use super::call::{Call, respond};
use super::parameters::{SECONDS, window};
use super::response::Protocol;
use super::unfinished_query::without_open_comparisons;

/// Tempo's scope for the fields that are not attributes.
const INTRINSIC: &str = "intrinsic";

/// A list, and the field `metrics` that Tempo sends with it.
#[derive(Serialize)]
struct ListResponse {
    #[serde(flatten)]
    list: List,
    metrics: EmptyObject,
}

/// The items of a response, under the name of their field.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum List {
    TagNames(Vec<String>),
    Scopes(Vec<ScopeTags>),
    TagValues(Vec<String>),
    #[serde(rename = "tagValues")]
    TypedValues(Vec<TypedValue>),
}

#[derive(Serialize)]
struct ScopeTags {
    name: &'static str,
    tags: Vec<String>,
}

/// The text of a value, with Tempo's name for its type. Editors use the type to decide whether to quote the value.
#[derive(Serialize)]
struct TypedValue {
    r#type: &'static str,
    value: String,
}

/// A request for a list, and the warnings that it has caused.
struct Listing<'a> {
    call: &'a Call,
    spans: Selection,
    limit: usize,
    warnings: BTreeSet<String>,
}

impl<'a> Listing<'a> {
    fn new(call: &'a Call) -> Result<Listing<'a>, ApiError> {
        let spans = Selection {
            window: window(&call.params, "start", "end", SECONDS)?,
            query: call.params.get("q").map(str::to_owned),
        };
        Ok(Listing {
            call,
            spans,
            limit: call.params.limit()?.unwrap_or(usize::MAX),
            warnings: BTreeSet::new(),
        })
    }

    /// Lists items with `ask`. The query may be unfinished, because an editor sends it while the user is typing. If the
    /// query is refused, it is tried without its unfinished comparisons, so that its complete conditions still apply,
    /// as in Tempo. If it is still invalid, it is ignored. Both fallbacks add a warning.
    async fn list<T>(&mut self, ask: impl Fn(Selection) -> Reply<'a, Listed<T>>) -> Result<Vec<T>, ApiError> {
        let mut listed = ask(self.spans.clone()).await;
        if let Some(query) = self.spans.query.clone()
            && let Some(why) = refusal(&listed)
        {
            self.spans.query = without_open_comparisons(&query);
            listed = ask(self.spans.clone()).await;
            if refusal(&listed).is_some() && self.spans.query.take().is_some() {
                listed = ask(self.spans.clone()).await;
            }
            self.warnings.insert(match self.spans.query {
                Some(_) => "the unfinished comparisons in the parameter q were ignored".to_owned(),
                None => format!("the parameter q was ignored: {why}"),
            });
        }
        let listed = listed?;
        self.warnings.extend(list_warning(&listed));
        Ok(listed.entries)
    }

    fn success(self, list: List) -> Result<Success, ApiError> {
        let warnings = Vec::from_iter(self.warnings);
        let response = ListResponse {
            list,
            metrics: EmptyObject {},
        };
        let success = Success::object(&response, self.call.tempo_body_warnings(&warnings).to_vec())?;
        Ok(success.warning_of(warnings))
    }

    fn limited<T>(&mut self, entries: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut entries = Vec::from_iter(entries);
        if entries.len() > self.limit {
            entries.truncate(self.limit);
            self.warnings.insert("results truncated due to limit".to_owned());
        }
        entries
    }

    /// Returns the names of tags by scope. `with_intrinsics` says whether the intrinsic fields are included when the
    /// request names no scope.
    async fn tags(&mut self, with_intrinsics: bool) -> Result<Vec<(&'static str, Vec<String>)>, ApiError> {
        let call = self.call;
        let intrinsics = (INTRINSIC, INTRINSICS.iter().map(ToString::to_string).collect());
        let (scopes, intrinsics) = match call.params.get("scope") {
            None | Some("none" | "all") => (Scope::ALL.to_vec(), with_intrinsics.then_some(intrinsics)),
            Some(INTRINSIC) => return Ok(vec![intrinsics]),
            // The scope `trace` has no tags, because all fields of a whole trace are intrinsic.
            Some("trace") => return Ok(Vec::new()),
            Some(name) => {
                let expected = "expected resource, span, event, link, instrumentation or intrinsic";
                let wrong = || invalid("scope", &format!("{expected}, found {name:?}"));
                let scope = Scope::ALL.into_iter().find(|scope| scope.name() == name);
                (vec![scope.ok_or_else(wrong)?], None)
            }
        };
        let keys = self
            .list(|spans| call.apis.traces.keys(&call.caller, spans, call.read))
            .await?;
        let of_scope = |scope: Scope| {
            let keys = keys.iter().filter(|(of, _)| *of == scope);
            (
                scope.name(),
                keys.map(|(_, key)| key.to_string()).collect::<Vec<_>>(),
            )
        };
        let scopes = scopes
            .into_iter()
            .map(of_scope)
            .filter(|(_, keys)| !keys.is_empty());
        Ok(scopes.chain(intrinsics).collect())
    }

    async fn values(&mut self, fields: &[Field]) -> Result<Vec<Value>, ApiError> {
        // An intrinsic that is computed at query time maps to no stored field, so it has no values to list.
        if fields.is_empty() {
            return Ok(Vec::new());
        }
        let call = self.call;
        self.list(|spans| {
            call.apis
                .traces
                .values(&call.caller, fields.to_vec(), spans, call.read)
        })
        .await
    }
}

/// Returns the error's message if the error is the request's fault.
fn refusal<T>(result: &Result<T, ApiError>) -> Option<String> {
    let error = result.as_ref().err()?;
    (error.code == ErrorCode::BadData).then(|| error.message.clone())
}

pub(crate) async fn tags(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async |call: Call| {
        let mut listing = Listing::new(&call)?;
        let scopes = listing.tags(false).await?;
        let names = listing.limited(BTreeSet::from_iter(scopes.into_iter().flat_map(|(_, tags)| tags)));
        listing.success(List::TagNames(names))
    })
    .await
}

pub(crate) async fn tags_v2(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async |call: Call| {
        let mut listing = Listing::new(&call)?;
        let scopes = listing.tags(true).await?.into_iter();
        let scopes = Vec::from_iter(scopes.map(|(name, tags)| ScopeTags {
            name,
            tags: listing.limited(tags),
        }));
        listing.success(List::Scopes(scopes))
    })
    .await
}

/// Unescapes a tag a second time. Grafana escapes it twice, so that a slash in it survives Grafana's own proxy.
fn unescaped(tag: String) -> String {
    let again = percent_decode_str(&tag).decode_utf8().map(String::from);
    again.unwrap_or(tag)
}

fn field(tag: &str) -> Result<Vec<Field>, ApiError> {
    match tag {
        // The values of root spans are not stored separately, so the values of all spans are suggested.
        "rootServiceName" | "trace:rootService" => Ok(vec![Field::Service]),
        "rootName" | "trace:rootName" => Ok(vec![Field::Name]),
        _ => parse_field(tag)
            .or_else(|error| unquoted_attribute(tag).ok_or_else(|| invalid("tag", &error.to_string()))),
    }
}

/// Parses a scope and a key that Grafana has joined without the quotes that TraceQL needs, as in `span.my key`.
fn unquoted_attribute(tag: &str) -> Option<Vec<Field>> {
    let (name, key) = tag.split_once('.').filter(|(_, key)| !key.is_empty())?;
    let scopes = match name {
        "" => vec![Scope::Span, Scope::Resource],
        _ => vec![Scope::ALL.into_iter().find(|scope| scope.name() == name)?],
    };
    Some(
        scopes
            .into_iter()
            .map(|scope| Field::Attribute(scope, key.into()))
            .collect(),
    )
}

/// Lists the values of a tag. In this version of the API, the name of a tag has no scope.
pub(crate) async fn values(State(app): State<App>, Path(tag): Path<String>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async move |call: Call| {
        let fields = match unescaped(tag).as_str() {
            "status.code" => vec![Field::Status],
            tag if INTRINSICS.contains(&tag) => field(tag)?,
            key => Scope::ALL
                .map(|scope| Field::Attribute(scope, key.into()))
                .to_vec(),
        };
        let mut listing = Listing::new(&call)?;
        let values = listing.values(&fields).await?;
        let values = listing.limited(BTreeSet::from_iter(
            values.iter().map(|value| typed(&fields, value).value),
        ));
        listing.success(List::TagValues(values))
    })
    .await
}

pub(crate) async fn values_v2(State(app): State<App>, Path(tag): Path<String>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async move |call: Call| {
        let fields = field(&unescaped(tag))?;
        let mut listing = Listing::new(&call)?;
        let values = listing.values(&fields).await?;
        let values = listing.limited(values.iter().map(|value| typed(&fields, value)));
        listing.success(List::TypedValues(values))
    })
    .await
}

fn typed(fields: &[Field], value: &Value) -> TypedValue {
    let r#type = match (fields, value) {
        ([Field::Duration], Value::Int(ns)) => {
            return TypedValue {
                r#type: "duration",
                value: format!("{ns}ns"),
            };
        }
        ([Field::Kind | Field::Status], _) => "keyword",
        (_, Value::Bool(_)) => "bool",
        (_, Value::Int(_)) => "int",
        (_, Value::Float(_)) => "float",
        _ => "string",
    };
    TypedValue {
        r#type,
        value: value.to_string(),
    }
}
