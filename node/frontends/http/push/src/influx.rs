//! The requests that clients of InfluxDB send before they write. A write needs no organization, bucket or database
//! here, so whichever one a client asks for is reported to exist, and creating one changes nothing.

use axum::Json;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{StatusCode, Uri};
use quorate_api::{ApiError, Charge};
use quorate_http_server::app::App;
use quorate_http_server::response::EmptyArray;
use quorate_http_server::{body, response};
use serde::Serialize;

use super::error_bodies::{CodedError, ErrorMessage};
use super::receiver::parameters;
use super::replies::INFLUX_VERSION;

/// Clients check that an id has 16 hexadecimal digits, not all of them 0.
const ID: &str = "0000000000000001";
/// The maximum number of statements in a query. This bounds the size of the response, because the result of each
/// statement can be as large as the request.
const MAX_STATEMENTS: usize = 20;
const NO_INFLUXQL: &str = "Quorate answers no InfluxQL; ask in PromQL at /api/v1/query";

#[derive(Serialize)]
struct Health {
    name: &'static str,
    status: &'static str,
    checks: EmptyArray,
}

#[derive(Serialize)]
struct QueryResults<'a> {
    results: Vec<StatementResult<'a>>,
}

#[derive(Serialize)]
struct StatementResult<'a> {
    statement_id: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    series: Vec<Table<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'static str>,
}

/// A result of InfluxQL with one column.
#[derive(Serialize)]
struct Table<'a> {
    name: &'static str,
    columns: [&'static str; 1],
    values: Vec<[&'a str; 1]>,
}

#[derive(Serialize)]
struct Organizations {
    orgs: [Organization; 1],
}

#[derive(Serialize)]
struct Organization {
    id: String,
    name: String,
    status: &'static str,
}

#[derive(Serialize)]
struct Buckets<'a> {
    buckets: Vec<Bucket<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Bucket<'a> {
    id: &'static str,
    #[serde(rename = "orgID")]
    organization_id: &'static str,
    r#type: &'static str,
    name: &'a str,
    /// A bucket has no retention of its own; the tenant's retention applies.
    retention_rules: EmptyArray,
}

pub(crate) async fn ping() -> Response {
    (StatusCode::NO_CONTENT, [INFLUX_VERSION]).into_response()
}

pub(crate) async fn health(State(app): State<App>) -> Response {
    let is_ready = app.backend.pending().is_empty();
    let health = Health {
        name: "quorate",
        status: if is_ready { "pass" } else { "fail" },
        checks: [],
    };
    let status = if is_ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, Json(health)).into_response()
}

/// Answers the InfluxQL that clients send before they write: Telegraf creates its database, and others check whether it
/// exists.
pub(crate) async fn query(State(app): State<App>, request: Request) -> Response {
    let (head, form, _charge) = match read(&app, request).await {
        Ok(read) => read,
        Err(error) => return response::refused(&error),
    };
    let field = |wanted: &str| {
        let sources = [head.uri.query().unwrap_or_default().as_bytes(), form.as_ref()];
        let mut fields = sources.into_iter().flat_map(form_urlencoded::parse);
        let found = fields.find(|(name, value)| name == wanted && !value.is_empty());
        found.map(|(_, value)| value.into_owned())
    };
    let text = field("q").unwrap_or_default().to_ascii_uppercase();
    let mut names = vec!["_internal".to_owned()];
    let configured = app.limits.naming.influx_databases.iter().cloned();
    for name in configured.chain(field("db")) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let mut results = Vec::new();
    for (id, statement) in statements(&text).enumerate() {
        if id == MAX_STATEMENTS {
            let error = format!("a query has at most {MAX_STATEMENTS} statements");
            return respond(StatusCode::BAD_REQUEST, ErrorMessage { error: &error });
        }
        results.push(run_statement(id, statement, &names));
    }
    if results.iter().all(|result| result.error.is_some()) {
        return respond(StatusCode::BAD_REQUEST, ErrorMessage { error: NO_INFLUXQL });
    }
    respond(StatusCode::OK, QueryResults { results })
}

fn run_statement<'a>(statement_id: usize, statement: &str, databases: &'a [String]) -> StatementResult<'a> {
    let mut result = StatementResult {
        statement_id,
        series: Vec::new(),
        error: None,
    };
    let mut words = statement.split_whitespace();
    match (words.next(), words.next()) {
        (Some("CREATE"), Some(_)) => {}
        (Some("SHOW"), Some("DATABASES")) => result.series.push(Table {
            name: "databases",
            columns: ["name"],
            values: databases.iter().map(|name| [name.as_str()]).collect(),
        }),
        _ => result.error = Some(NO_INFLUXQL),
    }
    result
}

/// Splits a text at the semicolons outside of quotes.
fn statements(text: &str) -> impl Iterator<Item = &str> {
    let mut quote = None;
    let mut is_escaped = false;
    let parts = text.split(move |sign: char| {
        match (quote, sign) {
            (None, '"' | '\'') => quote = Some(sign),
            (Some(open), _) if sign == open && !is_escaped => quote = None,
            _ => {}
        }
        is_escaped = sign == '\\' && !is_escaped;
        sign == ';' && quote.is_none()
    });
    parts.filter(|part| !part.trim().is_empty())
}

pub(crate) async fn organizations(uri: Uri) -> Response {
    let organization = Organization {
        id: parameter(&uri, "orgID").unwrap_or_else(|| ID.into()),
        name: parameter(&uri, "org").unwrap_or_else(|| "quorate".into()),
        status: "active",
    };
    respond(StatusCode::OK, Organizations { orgs: [organization] })
}

pub(crate) async fn buckets(State(app): State<App>, uri: Uri) -> Response {
    let requested = parameter(&uri, "name").map(|name| vec![name]);
    let names = requested.as_ref().unwrap_or(&app.limits.naming.influx_databases);
    let buckets: Vec<_> = names.iter().map(|name| bucket(name)).collect();
    respond(StatusCode::OK, Buckets { buckets })
}

pub(crate) async fn create_bucket(State(app): State<App>, request: Request) -> Response {
    #[derive(serde::Deserialize)]
    struct NewBucket {
        name: String,
    }
    match read(&app, request).await {
        Ok((_, body, _charge)) => match serde_json::from_slice::<NewBucket>(body.as_ref()) {
            Ok(wanted) => respond(StatusCode::CREATED, bucket(&wanted.name)),
            Err(_) => respond(
                StatusCode::BAD_REQUEST,
                CodedError {
                    code: "invalid",
                    message: "expected a JSON object with the name of the bucket",
                },
            ),
        },
        Err(error) => response::refused(&error),
    }
}

fn bucket(name: &str) -> Bucket<'_> {
    Bucket {
        id: ID,
        organization_id: ID,
        r#type: "user",
        name,
        retention_rules: [],
    }
}

fn parameter(uri: &Uri, wanted: &str) -> Option<String> {
    let mut all = parameters(uri).into_iter();
    Some(all.find(|(name, value)| name == wanted && !value.is_empty())?.1)
}

async fn read(app: &App, request: Request) -> Result<(Parts, impl AsRef<[u8]> + use<>, Charge), ApiError> {
    let (head, unread) = request.into_parts();
    let budget = app.metrics.read_bytes_in_flight();
    let (body, charge) = body::read_charged(&head.headers, unread, app.limits.query_body, budget).await?;
    Ok((head, body, charge))
}

fn respond(status: StatusCode, body: impl Serialize) -> Response {
    (status, [INFLUX_VERSION], Json(body)).into_response()
}
