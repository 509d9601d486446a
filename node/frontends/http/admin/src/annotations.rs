//! `/api/annotations`: Grafana's API for annotations, to which deploy tools post their markers.

use axum::extract::{Path, Request, State};
use axum::response::Response;
use http::request::Parts;
use quorate_api::ApiError;
use quorate_dashboards_api::{Annotation, AnnotationChange, AnnotationFilter, AnnotationPatch};
use quorate_http_server::app::{App, grant};
use quorate_http_server::body::{self, BodyLimits};
use quorate_http_server::long_uri;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::response::to_json;
use quorate_http_server::routes::description::Body::Json;
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::route::Method::{Delete, Get, Patch, Post, Put};
use quorate_http_server::routes::route::{READ, Section, WRITE, route};
use quorate_http_server::routes::schema::Schema::{self, Array, Boolean, Integer, Text};
use quorate_http_server::routes::schema::TEXTS;
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::dashboards::respond_with;

const MAX_BODY_BYTES: u64 = 256 << 10;
/// The default of `limit`, as in Grafana.
const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1_000;
/// A Graphite event's `when` is in seconds. Values from this one up have twelve digits or more, and are refused because
/// they are probably milliseconds.
const MAX_SECONDS: i64 = 100_000_000_000;
/// The maximum number of tags in a search.
const MAX_TAGS: usize = 100;

const ID: Parameter = required("id", Integer, "The id of the annotation.");
const ANNOTATION: Schema = Schema::of::<Found>();
const DONE: Schema = Schema::of::<Done>();

#[rustfmt::skip]
pub(super) fn section() -> Section {
    let routes = vec![
        route(&[Get], "/api/annotations", list)
            .guard(READ, "annotations")
            .describe("List annotations", 200, Json(Array(&ANNOTATION)))
            .details("The newest are first.")
            .parameters(&[
                optional("from", Integer, "The start of the time range, in milliseconds since 1970."),
                optional("to", Integer, "Its end."),
                optional("tags", TEXTS, "A tag that they must have."),
                optional("matchAny", Boolean, "`true` makes one of the tags enough."),
                optional("dashboardUID", Text, "The dashboard that they belong to."),
                optional("panelId", Integer, "The panel that they belong to."),
                optional("type", Text, "`alert` gives none, because alerts have their own history."),
                optional("limit", Integer, "The most to return. Default: 100. At most 1,000."),
            ]),
        route(&[Post], "/api/annotations", add)
            .guard(WRITE, "annotations")
            .describe("Add an annotation", 200, Json(DONE))
            .details("Grafana's field `data`, which its dashboards don't show, isn't stored.")
            .request(Json(Schema::of_request::<Posted>())),
        route(&[Post], "/api/annotations/graphite", add_graphite)
            .guard(WRITE, "annotations")
            .describe("Add an annotation in Graphite's format", 200, Json(DONE))
            .request(Json(Schema::of_request::<GraphiteEvent>())),
        route(&[Get], "/api/annotations/{id}", get)
            .guard(READ, "annotations")
            .describe("Get an annotation", 200, Json(ANNOTATION))
            .parameters(&[ID])
            .errors(&[404]),
        route(&[Put, Patch], "/api/annotations/{id}", update)
            .guard(WRITE, "annotations")
            .describe("Change an annotation", 200, Json(DONE))
            .details("Only the times, the text and the tags can change. What is left out stays, but `PUT` without `tags` removes them. The audit log records a change of somebody else's annotation.")
            .parameters(&[ID])
            .request(Json(Schema::of_request::<Posted>()))
            .errors(&[404]),
        route(&[Delete], "/api/annotations/{id}", delete)
            .guard(WRITE, "annotations")
            .describe("Delete an annotation", 200, Json(DONE))
            .parameters(&[ID])
            .errors(&[404]),
    ];
    Section {
        title: "Annotations",
        introduction: "These routes follow Grafana's API. Dashboards [show what they store](../guides/dashboards.md#mark-deploys-and-alerts).",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

/// An annotation that a search has found. Times are in milliseconds since 1970.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Annotation")]
struct Found {
    id: u64,
    /// The uid of the annotation's dashboard. It is empty unless the annotation belongs to one dashboard.
    #[serde(rename = "dashboardUID")]
    dashboard_uid: String,
    /// The id of the annotation's panel. It is 0 unless the annotation belongs to one panel.
    panel_id: u64,
    time: i64,
    time_end: i64,
    text: String,
    tags: Vec<String>,
    /// Who created the annotation.
    login: String,
    created: i64,
    updated: i64,
}

impl From<Annotation> for Found {
    fn from(annotation: Annotation) -> Found {
        Found {
            id: annotation.id,
            dashboard_uid: annotation.dashboard,
            panel_id: annotation.panel,
            time: annotation.time_ms,
            time_end: annotation.end_ms,
            text: annotation.text,
            tags: annotation.tags,
            login: annotation.created_by,
            created: annotation.created_at_ms,
            updated: annotation.updated_at_ms,
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AnnotationChange")]
struct Done {
    message: &'static str,
    id: u64,
}

/// An annotation as a client posts it. Clients written in Go send 0 or `null` for the fields that they don't set.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Posted {
    /// What happened, in at most 64 KiB. It is required for a new annotation.
    text: Option<String>,
    /// The tags, at most 20.
    tags: Option<Vec<String>>,
    /// The time in milliseconds since 1970. Default: now.
    time: Option<i64>,
    /// The end of a time range.
    time_end: Option<i64>,
    /// The dashboard that shows the annotation. Without this field, dashboards find the annotation by its tags.
    #[serde(rename = "dashboardUID", alias = "dashboardUid")]
    dashboard_uid: Option<String>,
    /// This field is refused unless `dashboardUID` is also given, because Quorate's dashboards have no numeric ids.
    dashboard_id: Option<u64>,
    /// The only panel of that dashboard that shows the annotation.
    panel_id: Option<u64>,
}

#[derive(Deserialize, JsonSchema)]
struct GraphiteEvent {
    /// The first line of the text.
    what: String,
    /// The rest of the text.
    data: Option<String>,
    /// The time in seconds since 1970. Default: now.
    when: Option<i64>,
    tags: Option<GraphiteTags>,
}

/// Tags, as a list or as one string of words that are separated by spaces.
#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum GraphiteTags {
    List(Vec<String>),
    Words(String),
}

fn no_dashboard_id() -> ApiError {
    invalid(
        "dashboardId",
        "dashboards have no numbers here; give dashboardUID",
    )
}

fn filter_of(params: &Params) -> Result<AnnotationFilter, ApiError> {
    let number = |name| Ok::<_, ApiError>(params.count(name)?.filter(|number| *number > 0));
    let time = |name| Ok::<_, ApiError>(number(name)?.map(|time| i64::try_from(time).unwrap_or(i64::MAX)));
    let dashboard = params.get("dashboardUID").filter(|uid| !uid.is_empty());
    if dashboard.is_none() && number("dashboardId")?.is_some() {
        return Err(no_dashboard_id());
    }
    let tags = params.all("tags");
    let limit = number("limit")?.unwrap_or(DEFAULT_LIMIT);
    if tags.len() > MAX_TAGS {
        return Err(invalid("tags", &format!("at most {MAX_TAGS} are allowed")));
    }
    if limit > MAX_LIMIT {
        return Err(invalid(
            "limit",
            &format!("at most {MAX_LIMIT} are allowed; ask for shorter time ranges"),
        ));
    }
    Ok(AnnotationFilter {
        id: None,
        from_ms: time("from")?,
        to_ms: time("to")?,
        dashboard: dashboard.map(str::to_owned),
        panel: number("panelId")?.map(|id| id as u64),
        tags,
        matches_any: params.flag("matchAny")?.unwrap_or(false),
        limit: if params.get("type") == Some("alert") {
            0
        } else {
            limit
        },
    })
}

fn id_of(text: &str) -> Result<u64, ApiError> {
    text.parse()
        .map_err(|_| invalid("id", "expected the number of an annotation"))
}

async fn find(app: &App, head: &Parts, filter: AnnotationFilter) -> Result<Vec<Found>, ApiError> {
    let tenant = &grant(&head.extensions)?.tenant;
    let found = app.backend.apis()?.dashboards.annotations(tenant, filter).await?;
    Ok(found.into_iter().map(Found::from).collect())
}

async fn list(State(app): State<App>, head: Parts) -> Response {
    let listed = async {
        let found = find(
            &app,
            &head,
            filter_of(&Params::new(&[], long_uri::query(&head))?)?,
        )
        .await?;
        off_worker(found.len() > DEFAULT_LIMIT, || to_json(&found))
    };
    respond_with(&app, &head, listed.await)
}

async fn get(State(app): State<App>, Path(id): Path<String>, head: Parts) -> Response {
    let found = async {
        let id = id_of(&id)?;
        let found = find(&app, &head, AnnotationFilter::of_id(id)).await?;
        to_json(found.first().ok_or_else(|| Annotation::not_found(id))?)
    };
    respond_with(&app, &head, found.await)
}

async fn commit(
    app: &App,
    head: &Parts,
    change: Result<AnnotationChange, ApiError>,
    message: &'static str,
) -> Response {
    let done = async {
        let change = change?;
        if !matches!(change, AnnotationChange::Add(_)) {
            app.check_writers_tenant(head)?;
        }
        let id = app
            .backend
            .apis()?
            .dashboards
            .annotate(grant(&head.extensions)?, change)
            .await?;
        to_json(&Done { message, id })
    };
    respond_with(app, head, done.await)
}

/// Reads the body of a request, and makes the change that follows from it.
async fn change<T: DeserializeOwned>(
    app: &App,
    request: Request,
    message: &'static str,
    change_of: impl FnOnce(T, &Parts) -> Result<AnnotationChange, ApiError>,
) -> Response {
    let (head, body) = request.into_parts();
    let limits = BodyLimits {
        max_bytes: MAX_BODY_BYTES,
        ..app.limits.query_body
    };
    let read = body::read_charged(&head.headers, body, limits, app.metrics.read_bytes_in_flight()).await;
    let read = read.map_err(|error| match error.code {
        // Replace the usual message, because it names configuration keys that don't affect this limit.
        ErrorCode::TooLarge => ApiError::new(
            error.code,
            format!("an annotation may have {MAX_BODY_BYTES} bytes of JSON"),
        ),
        _ => error,
    });
    let wrong = |error| {
        ApiError::new(
            ErrorCode::BadData,
            format!("the body is no annotation in JSON: {error}"),
        )
    };
    let given = read.and_then(|(body, _charge)| serde_json::from_slice(&body).map_err(wrong));
    commit(
        app,
        &head,
        given.and_then(|given| change_of(given, &head)),
        message,
    )
    .await
}

async fn add(State(app): State<App>, request: Request) -> Response {
    let change_of = |posted: Posted, head: &Parts| {
        let dashboard = posted.dashboard_uid.unwrap_or_default();
        if dashboard.is_empty() && posted.dashboard_id.is_some_and(|id| id > 0) {
            return Err(no_dashboard_id());
        }
        Ok(AnnotationChange::Add(Annotation {
            dashboard,
            panel: posted.panel_id.unwrap_or(0),
            time_ms: posted.time.unwrap_or(0),
            end_ms: posted.time_end.unwrap_or(0),
            text: posted.text.unwrap_or_default(),
            tags: posted.tags.unwrap_or_default(),
            created_by: grant(&head.extensions)?.who.to_string(),
            ..Annotation::default()
        }))
    };
    change(&app, request, "Annotation added", change_of).await
}

async fn add_graphite(State(app): State<App>, request: Request) -> Response {
    let change_of = |event: GraphiteEvent, head: &Parts| {
        let lines = [event.what]
            .into_iter()
            .chain(event.data.filter(|data| !data.is_empty()));
        Ok(AnnotationChange::Add(Annotation {
            time_ms: match event.when.unwrap_or(0) {
                MAX_SECONDS.. => return Err(invalid("when", "give seconds since 1970")),
                when => when.saturating_mul(1_000),
            },
            text: Vec::from_iter(lines).join("\n"),
            tags: match event.tags {
                Some(GraphiteTags::List(tags)) => tags,
                Some(GraphiteTags::Words(words)) => words.split_whitespace().map(str::to_owned).collect(),
                None => Vec::new(),
            },
            created_by: grant(&head.extensions)?.who.to_string(),
            ..Annotation::default()
        }))
    };
    change(&app, request, "Graphite annotation added", change_of).await
}

async fn update(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    let replaces = request.method() == http::Method::PUT;
    let change_of = |posted: Posted, _: &Parts| {
        let patch = AnnotationPatch {
            time_ms: posted.time.filter(|time| *time != 0),
            end_ms: posted.time_end.filter(|time| *time != 0),
            text: posted.text.filter(|text| !text.is_empty()),
            tags: posted.tags.or(replaces.then(Vec::new)),
        };
        Ok(AnnotationChange::Update(id_of(&id)?, patch))
    };
    let message = if replaces {
        "Annotation updated"
    } else {
        "Annotation patched"
    };
    change(&app, request, message, change_of).await
}

async fn delete(State(app): State<App>, Path(id): Path<String>, head: Parts) -> Response {
    commit(
        &app,
        &head,
        id_of(&id).map(AnnotationChange::Delete),
        "Annotation deleted",
    )
    .await
}
