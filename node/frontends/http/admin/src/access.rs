//! The routes for the current login and the limits of its tenant, and the administrators' routes for credentials and
//! the audit log.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{Request, State};
use http::request::Parts;
use quorate_access::Presented;
use quorate_api::{ApiError, LimitValue, Need, RefusedBy, RefusedRequests, Role, Scope};
use quorate_backend::Apis;
use quorate_config::show_limit_to_people;
use quorate_http_server::app::{App, grant, tenant};
use quorate_http_server::response::{Envelope, JsonResult, Rfc3339};
use quorate_http_server::routes::description::ErrorFormat;
use quorate_http_server::routes::route::Method::Get;
use quorate_http_server::routes::route::{ADMIN_ALL, READ, Section, typed_route};
use quorate_runtime::{Clock as _, SystemClock};
use quorate_series::show_time_ms;
use schemars::JsonSchema;
use serde::Serialize;

pub(super) fn section() -> Section {
    let routes = vec![
        typed_route(&[Get], "/api/v1/status/caller", caller)
            .guard(Need::Login, "status")
            .describe("Get the login of the request"),
        typed_route(&[Get], "/api/v1/status/limits", limits)
            .guard(READ, "status")
            .describe("Get the limits of a tenant"),
        typed_route(&[Get], "/api/v1/access/tokens", tokens)
            .guard(ADMIN_ALL, "status")
            .describe("List the tokens, without their secrets"),
        typed_route(&[Get], "/api/v1/access/users", users)
            .guard(ADMIN_ALL, "status")
            .describe("List the users"),
        typed_route(&[Get], "/api/v1/access/changes", changes)
            .guard(ADMIN_ALL, "status")
            .describe("List the audited changes, the oldest first"),
        typed_route(&[Get], "/api/v1/access/refusals", refusals)
            .guard(ADMIN_ALL, "status")
            .describe("List the requests that each node has refused"),
    ];
    Section {
        title: "Access and limits",
        introduction: "These routes are Quorate's own, and only read. The `quorate` command changes credentials and limits.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

pub(super) fn texts(scopes: &[Scope]) -> Vec<String> {
    scopes.iter().map(Scope::to_string).collect()
}

pub(super) fn time(time_ms: i64) -> Rfc3339 {
    Rfc3339(show_time_ms(time_ms))
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Caller {
    /// The name of the login. It is null if the cluster needs no login.
    name: Option<Arc<str>>,
    scopes: Vec<String>,
    /// The tenant of a request that names none.
    tenant: String,
    /// The tenants that the login may read. For `read@*`, these are the tenants that have limits or credentials.
    tenants: BTreeSet<String>,
    /// Whether the login is that of a person who has signed in.
    has_session: bool,
    /// Whether this node checks no credentials, because of the key `insecure`.
    admits_everybody: bool,
    /// The node's clock, in Unix milliseconds.
    time: i64,
}

async fn caller(State(app): State<App>, request: Request) -> JsonResult<Caller> {
    let grant = grant(request.extensions())?;
    let presented = Presented::of(request.headers(), request.extensions());
    let (name, scopes, tenant) = match app.access.permissions(&presented)? {
        Some(login) => (Some(grant.who.clone()), login.scopes, login.tenant),
        None => (None, vec![Scope::ADMIN], grant.tenant.to_string()),
    };
    let readable = scopes
        .iter()
        .filter(|scope| scope.allows(Role::Read, scope.tenant.as_deref()));
    let mut tenants: BTreeSet<String> = readable.filter_map(|scope| scope.tenant.clone()).collect();
    if grant.reads_all {
        tenants.insert(tenant.clone());
        // Ignore errors. A starting node can't list the other tenants yet, but the web UI must still learn who is
        // logged in.
        tenants.extend(app.backend.apis().and_then(named_tenants).unwrap_or_default());
    }
    let admits_everybody = app.access.admits_everybody() && name.is_none();
    Envelope::of(&Caller {
        name,
        scopes: texts(&scopes),
        tenant,
        tenants,
        has_session: app
            .access
            .session(&presented)
            .is_some_and(|session| *session.who() == *grant.who),
        admits_everybody,
        time: SystemClock.now_ms(),
    })
}

/// The tenants that have limits or credentials. A cluster keeps no list of all its tenants.
fn named_tenants(apis: &Apis) -> Result<Vec<String>, ApiError> {
    let of_tokens = apis.access.tokens()?.into_iter().flat_map(|token| token.scopes);
    let of_users = apis.access.users()?.into_iter().flat_map(|user| user.scopes);
    let of_people = apis
        .access
        .sessions()?
        .into_iter()
        .flat_map(|session| session.scopes);
    let named = of_tokens
        .chain(of_users)
        .chain(of_people)
        .filter_map(|scope| scope.tenant);
    Ok(named.chain(apis.cluster.limits(None)?.tenants).collect())
}

#[derive(Serialize, JsonSchema)]
struct TenantLimits {
    tenant: Arc<str>,
    limits: Vec<Limit>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Limit {
    name: &'static str,
    value: String,
    /// Whether the limit was set specifically for this tenant.
    own: bool,
    /// Whether a tenant can have a value of its own.
    by_tenant: bool,
}

async fn limits(State(app): State<App>, head: Parts) -> JsonResult<TenantLimits> {
    let show = |LimitValue { limit, value, own }| Limit {
        name: limit.name,
        value: show_limit_to_people(limit.name, limit.is_time, value),
        own,
        by_tenant: limit.by_tenant,
    };
    let tenant = tenant(&head.extensions)?;
    let limits = app.backend.apis()?.cluster.limits(Some(&tenant))?.limits;
    let limits = limits.into_iter().map(show).collect();
    Envelope::of(&TenantLimits { tenant, limits })
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Token {
    id: String,
    name: String,
    scopes: Vec<String>,
    created_at: Rfc3339,
    expires_at: Rfc3339,
}

async fn tokens(State(app): State<App>) -> JsonResult<Vec<Token>> {
    let tokens = app.backend.apis()?.access.tokens()?.into_iter();
    Envelope::of(&Vec::from_iter(tokens.map(|token| Token {
        id: token.id,
        name: token.name,
        scopes: texts(&token.scopes),
        created_at: time(token.created_ms),
        expires_at: time(token.expires_ms),
    })))
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct User {
    name: String,
    scopes: Vec<String>,
    created_at: Rfc3339,
}

async fn users(State(app): State<App>) -> JsonResult<Vec<User>> {
    let users = app.backend.apis()?.access.users()?.into_iter();
    Envelope::of(&Vec::from_iter(users.map(|user| User {
        name: user.name,
        scopes: texts(&user.scopes),
        created_at: time(user.created_ms),
    })))
}

#[derive(Serialize, JsonSchema)]
struct AuditedChange {
    time: Rfc3339,
    who: String,
    from: String,
    what: String,
}

async fn changes(State(app): State<App>) -> JsonResult<Vec<AuditedChange>> {
    let changes = app.backend.apis()?.access.changes()?.into_iter();
    Envelope::of(&Vec::from_iter(changes.map(|change| AuditedChange {
        time: time(change.time_ms),
        who: change.who,
        from: change.from,
        what: change.what,
    })))
}

#[derive(Serialize, JsonSchema)]
struct NodeRefusals {
    node: u64,
    refusals: Vec<Refusal>,
    /// Why the node did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Refusal {
    first: Rfc3339,
    last: Rfc3339,
    times: u64,
    who: String,
    from: String,
    what: String,
    why: String,
}

async fn refusals(State(app): State<App>) -> JsonResult<Vec<NodeRefusals>> {
    let show = |refused: RefusedRequests| Refusal {
        first: time(refused.first_ms),
        last: time(refused.last_ms),
        times: refused.times,
        who: refused.who,
        from: refused.from,
        what: refused.what,
        why: refused.why,
    };
    let of_node = |(node, refused): RefusedBy| NodeRefusals {
        node,
        error: refused.as_ref().err().cloned(),
        refusals: refused.into_iter().flatten().map(show).collect(),
    };
    let nodes = app.backend.apis()?.access.refusals().await;
    Envelope::of(&nodes.into_iter().map(of_node).collect())
}
