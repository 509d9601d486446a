//! `/api/v1/dashboards` and `/api/v1/dashboard_check`.

use axum::extract::{Path, Request, State};
use axum::response::Response;
use bytes::Bytes;
use http::request::Parts;
use quorate_alerting::notify::show_time;
use quorate_api::{ApiError, Charge};
use quorate_dashboards_api::{MAX_BYTES, Report, Summary, as_text};
use quorate_http_server::app::{App, grant};
use quorate_http_server::body::{self, BodyLimits};
use quorate_http_server::long_uri;
use quorate_http_server::params::Params;
use quorate_http_server::precondition::{self, with_412, with_etag};
use quorate_http_server::response::{self, Rfc3339, to_json};
use quorate_http_server::routes::description::Body::{self, Data, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::route::Method::{Delete, Get, Post};
use quorate_http_server::routes::route::{READ, RULES, Section, route};
use quorate_http_server::routes::schema::Schema::{self, Array, Integer, Null, Text};
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::Serialize;

/// A response is compressed in pieces of this size, so that other tasks run in between.
const PIECE_BYTES: usize = 64 << 10;

const UID: Parameter = required("uid", Text, "The uid of the dashboard.");
const FILE: Body = Media(
    &["application/json"],
    "Grafana's JSON in UTF-8: a dashboard, or an object that has it under the key `dashboard`",
);
const DASHBOARD: Schema = Schema::of::<Dashboard>();

#[rustfmt::skip]
pub(super) fn section() -> Section {
    let routes = vec![
        route(&[Get], "/api/v1/dashboards", list)
            .guard(READ, "dashboards")
            .describe("List dashboards", 200, Data(Array(&DASHBOARD)))
            .details("They are sorted by title, and have neither `json` nor `report`."),
        route(&[Get], "/api/v1/dashboards/{uid}", get)
            .guard(READ, "dashboards")
            .describe("Get a dashboard", 200, Data(DASHBOARD))
            .with_etag()
            .parameters(&[UID, optional("revision", Integer, "The revision of one of its versions. Default: the newest.")])
            .errors(&[404]),
        route(&[Get], "/api/v1/dashboards/{uid}/versions", versions)
            .guard(READ, "dashboards")
            .describe("List the versions of a dashboard", 200, Data(Array(&DASHBOARD)))
            .details("The newest is first. To go back to one, get it by its `revision`, and save its `json`.")
            .parameters(&[UID])
            .errors(&[404]),
        route(&[Post], "/api/v1/dashboards", save)
            .guard(RULES, "dashboards")
            .describe("Save a dashboard", 200, Data(DASHBOARD))
            .conditional()
            .details("Its uid is the file's `uid`, or is derived from its title. Saving the stored text again changes nothing. The response has no `json`.")
            .parameters(&[optional("revision", Integer, "The revision that the stored dashboard must have, or 0 if it must not exist. Default: replace any.")])
            .request(FILE)
            .errors(&[409]),
        route(&[Delete], "/api/v1/dashboards/{uid}", delete)
            .guard(RULES, "dashboards")
            .describe("Delete a dashboard", 200, Data(Null))
            .conditional()
            .parameters(&[UID])
            .errors(&[404]),
        route(&[Post], "/api/v1/dashboard_check", check)
            .guard(READ, "dashboards")
            .describe("Check which panels of a dashboard are shown", 200, Data(Schema::of::<Report>()))
            .details("Nothing is stored.")
            .request(FILE),
    ];
    Section {
        title: "Dashboards",
        introduction: "These routes are Quorate's own. They store [Grafana's dashboard files](../guides/dashboards.md), unchanged and by tenant.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Dashboard {
    uid: String,
    title: String,
    tags: Vec<String>,
    revision: u64,
    updated_at: Rfc3339,
    updated_by: String,
    bytes: u64,
    /// The text that was saved, byte for byte. It may begin with a byte order mark.
    #[serde(skip_serializing_if = "Option::is_none")]
    json: Option<String>,
    /// For a file in Grafana's schema V2, the same dashboard in the Classic schema, to which `report` refers.
    #[serde(skip_serializing_if = "Option::is_none")]
    classic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<Report>,
}

impl Dashboard {
    fn new(summary: Summary, json: Option<String>, mut report: Option<Report>) -> Dashboard {
        Dashboard {
            uid: summary.uid,
            title: summary.title,
            tags: summary.tags,
            revision: summary.revision,
            updated_at: Rfc3339(show_time(summary.updated_at_ms)),
            updated_by: summary.updated_by,
            bytes: summary.bytes,
            classic: report
                .as_mut()
                .filter(|_| json.is_some())
                .and_then(|report| report.classic.take()),
            json,
            report,
        }
    }
}

async fn list(State(app): State<App>, head: Parts) -> Response {
    let listed = async {
        let tenant = &grant(&head.extensions)?.tenant;
        let summaries = app.backend.apis()?.dashboards.list(tenant).await?.into_iter();
        Ok(Vec::from_iter(
            summaries.map(|summary| Dashboard::new(summary, None, None)),
        ))
    };
    respond(&app, &head, listed.await)
}

async fn versions(State(app): State<App>, Path(uid): Path<String>, head: Parts) -> Response {
    let listed = async {
        let tenant = &grant(&head.extensions)?.tenant;
        let summaries = app
            .backend
            .apis()?
            .dashboards
            .versions(tenant, &uid)
            .await?
            .into_iter();
        Ok(Vec::from_iter(
            summaries.map(|summary| Dashboard::new(summary, None, None)),
        ))
    };
    respond(&app, &head, listed.await)
}

async fn get(State(app): State<App>, Path(uid): Path<String>, head: Parts) -> Response {
    let found = async {
        let dashboards = &app.backend.apis()?.dashboards;
        let tenant = &grant(&head.extensions)?.tenant;
        let (summary, json) = match Params::new(&[], long_uri::query(&head))?.count("revision")? {
            Some(revision) => dashboards.version(tenant, &uid, revision as u64).await?,
            None => dashboards.get(tenant, &uid).await?,
        };
        let _charge = app.metrics.read_bytes_in_flight().charge(summary.bytes)?;
        let report = dashboards.check(tenant, &json).await?;
        Ok(Dashboard::new(summary, Some(json), Some(report)))
    };
    let found: Result<Dashboard, ApiError> = found.await;
    let revision = found.as_ref().ok().map(|dashboard| dashboard.revision);
    with_etag(respond(&app, &head, found), revision)
}

async fn save(State(app): State<App>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let saved = async {
        let (file, _charge) = read_file(&app, &head, body).await?;
        let revision = Params::new(&[], long_uri::query(&head))?.count("revision")?;
        let by = grant(&head.extensions)?;
        let revision = revision.map(|revision| revision as u64);
        let dashboards = &app.backend.apis()?.dashboards;
        let json = as_text(&file)?;
        let precondition = precondition::read(&head.headers)?;
        let revision = match revision {
            revision if precondition.is_empty() => revision,
            None => {
                let uid = dashboards.check(&by.tenant, json).await?.uid;
                let stored = stored_revision(&app, &by.tenant, &uid).await?;
                precondition.check(format!("the dashboard {uid:?}"), stored)?;
                Some(stored.unwrap_or(0))
            }
            Some(_) => {
                let what = "the parameter revision can't be combined with If-Match or If-None-Match";
                return Err(ApiError::new(ErrorCode::BadData, what));
            }
        };
        let saved = dashboards.save(by, json, revision).await?;
        Ok(Dashboard::new(saved.summary, None, Some(saved.report)))
    };
    let response = respond(&app, &head, saved.await);
    if precondition::read(&head.headers).is_ok_and(|precondition| precondition.is_empty()) {
        return response;
    }
    with_412(response)
}

/// Returns the revision of a stored dashboard. The caller checks the request's precondition against this revision, and
/// the leader then makes the change only if the revision is still the same.
async fn stored_revision(app: &App, tenant: &str, uid: &str) -> Result<Option<u64>, ApiError> {
    let summaries = app.backend.apis()?.dashboards.list(tenant).await?;
    let stored = summaries.iter().find(|summary| summary.uid == uid);
    Ok(stored.map(|summary| summary.revision))
}

async fn delete(State(app): State<App>, Path(uid): Path<String>, head: Parts) -> Response {
    let deleted = async {
        let by = grant(&head.extensions)?;
        let precondition = precondition::read(&head.headers)?;
        let mut revision = None;
        if !precondition.is_empty() {
            let stored = stored_revision(&app, &by.tenant, &uid).await?;
            // The deletion of a missing dashboard fails with 404, whatever the precondition is.
            if stored.is_some() {
                precondition.check(format!("the dashboard {uid:?}"), stored)?;
            }
            revision = Some(stored.unwrap_or(0));
        }
        app.backend.apis()?.dashboards.delete(by, &uid, revision).await
    };
    with_412(respond(&app, &head, deleted.await))
}

async fn check(State(app): State<App>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let report = async {
        let (file, _charge) = read_file(&app, &head, body).await?;
        let tenant = &grant(&head.extensions)?.tenant;
        app.backend
            .apis()?
            .dashboards
            .check(tenant, as_text(&file)?)
            .await
    };
    respond(&app, &head, report.await)
}

async fn read_file(app: &App, head: &Parts, body: axum::body::Body) -> Result<(Bytes, Charge), ApiError> {
    let limits = BodyLimits {
        max_bytes: MAX_BYTES as u64,
        ..app.limits.query_body
    };
    let read = body::read_charged(&head.headers, body, limits, app.metrics.read_bytes_in_flight()).await;
    read.map_err(|error| match error.code {
        // Replace the usual message, because it names configuration keys that don't affect this limit.
        ErrorCode::TooLarge => ApiError::new(
            error.code,
            format!("a dashboard may have {MAX_BYTES} bytes; remove its indentation, or split it"),
        ),
        _ => error,
    })
}

fn respond(app: &App, head: &Parts, result: Result<impl Serialize, ApiError>) -> Response {
    let text = result.and_then(|data| off_worker(true, || to_json(&data)));
    respond_with(app, head, text.map(|data| response::enveloped(&data, &[])))
}

/// Responds with JSON. A large response is charged to the tenant's memory budget until it has been sent.
pub(super) fn respond_with(app: &App, head: &Parts, json: Result<impl Into<Bytes>, ApiError>) -> Response {
    let response = json.and_then(|json| {
        let tenant = &grant(&head.extensions)?.tenant;
        let mut rest = app.metrics.responses().charge_body(tenant, json)?;
        let pieces = std::iter::from_fn(move || {
            let piece = rest.split_to(rest.len().min(PIECE_BYTES));
            (!piece.is_empty()).then_some(piece)
        });
        Ok(response::write_json(pieces, body::takes_gzip(&head.headers)))
    });
    response.unwrap_or_else(|error| response::failure(&error))
}
