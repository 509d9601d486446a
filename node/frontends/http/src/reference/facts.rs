//! Facts derived from the route table, which both formats of the reference use: Markdown and OpenAPI.

use std::collections::BTreeSet;

use quorate_api::{Need, Role};
use quorate_http_server::response::ErrorBody;
use quorate_http_server::routes::description::{Body, ErrorFormat, Parameter};
use quorate_http_server::routes::parameters::READ_OPTIONS;
use quorate_http_server::routes::route::{Method, Route, Section};
use quorate_http_server::routes::schema::Schema::{self, Enum, Object, Text};
use quorate_http_server::routes::schema::TEXTS;

/// The first line of both files.
pub(super) const NOTICE: &str =
    "Generated from the routes in node/frontends/http. To update it, run make reference.";

/// Every error status that a route may name.
pub(super) const STATUSES: &[(u16, &str)] = &[
    (
        400,
        "A parameter or the body is invalid, or some samples were refused for good.",
    ),
    (401, "The request has no valid credential."),
    (403, "The credential lacks the role."),
    (404, "The object does not exist."),
    (409, "The object is not at the revision that the request expects."),
    (412, "`If-Match` or `If-None-Match` does not hold."),
    (413, "The body exceeds a limit."),
    (414, "The path is too long."),
    (415, "The content type or the content encoding is not supported."),
    (
        422,
        "The query is valid, but it can't be evaluated or it exceeds a limit.",
    ),
    (431, "The headers are too large or too many."),
    (
        503,
        "The request can't be served now. If there is a `Retry-After`, send it again.",
    ),
    (505, "The HTTP version is not 1.0 or 1.1."),
];

pub(super) const PROMETHEUS_ERROR: Schema = Schema::of::<ErrorBody<'_>>();

pub(crate) fn method_name(method: Method) -> &'static str {
    match method {
        Method::Get => "GET",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Patch => "PATCH",
        Method::Delete => "DELETE",
    }
}

/// The role as `quorate access` writes it.
pub(super) fn role(need: Need) -> String {
    match need {
        Need::Nothing => "none".to_owned(),
        Need::Login => "any".to_owned(),
        Need::Tenant(role) => format!("{}@TENANT", role.name()),
        Need::Cluster(role) => format!("{}@*", role.name()),
    }
}

/// Turns the router's wildcard parameters, `{*name}`, into plain `{name}`.
pub(super) fn template(path: &str) -> String {
    path.replace("{*", "{")
}

pub(super) fn is_in_path(route: &Route, parameter: &Parameter) -> bool {
    template(&route.paths[0]).contains(&format!("{{{}}}", parameter.name))
}

/// The statuses with which a route may fail.
pub(crate) fn error_statuses(route: &Route) -> BTreeSet<u16> {
    let description = &route.description;
    let implied = [
        (
            400,
            description.request.is_some() || !description.parameters.is_empty(),
        ),
        // A route for a tenant can fail with 400, because the name of the tenant may be invalid.
        (400, matches!(route.need, Need::Tenant(_))),
        (401, route.need != Need::Nothing),
        (403, matches!(route.need, Need::Tenant(_) | Need::Cluster(_))),
        (412, description.is_conditional),
        (413, description.request.is_some()),
        (503, route.need != Need::Nothing),
    ];
    let implied = implied
        .into_iter()
        .filter_map(|(status, applies)| applies.then_some(status));
    implied
        .chain(description.errors.iter().copied())
        .filter(|status| *status != description.status)
        .collect()
}

/// Returns the format of a route's error with this status. The errors of access control, 401 and 403, have formats of
/// their own.
pub(super) fn error_format(section: &Section, route: &Route, status: u16) -> ErrorFormat {
    match status {
        401 | 403 if route.rpc.is_some() => ErrorFormat::OfProtocol,
        401 | 403 if route.need == Need::Tenant(Role::Write) => ErrorFormat::Text,
        401 | 403 => ErrorFormat::Prometheus,
        _ => route.description.error_format.unwrap_or(section.error_format),
    }
}

/// The shape of an error, if it is known to be JSON.
pub(crate) fn error_schema(section: &Section, route: &Route, status: u16) -> Option<Schema> {
    match error_format(section, route, status) {
        ErrorFormat::Prometheus => Some(PROMETHEUS_ERROR),
        ErrorFormat::JsonString => Some(Text),
        ErrorFormat::Text | ErrorFormat::OfProtocol => None,
    }
}

/// The whole shape of a body, if it is JSON.
pub(crate) fn body_schema(body: Body) -> Option<Schema> {
    match body {
        Body::Json(schema) => Some(schema),
        Body::Data(data) => {
            let fields = [
                ("status", Enum(&["success"])),
                ("data", data),
                ("warnings?", TEXTS),
                ("infos?", TEXTS),
            ];
            // A schema needs `'static` fields. Leaking them is harmless, because this runs only in tests.
            Some(Object(Vec::from(fields).leak()))
        }
        Body::Empty | Body::Media(..) | Body::Form => None,
    }
}

/// Whether a parameter is one of the read options, which the reference lists only once.
pub(super) fn is_read_option(parameter: &Parameter) -> bool {
    let is_same = |option: &Parameter| (option.name, option.meaning) == (parameter.name, parameter.meaning);
    READ_OPTIONS.iter().any(is_same)
}
