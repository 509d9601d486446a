//! Normalizes, rewrites and redirects the paths that clients send.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::LOCATION;
use http::uri::PathAndQuery;
use http::{Extensions, Method, StatusCode, Uri};

use super::proxy::Proxy;
use super::ui::{MOVED, VIEWS, dashboard_view, wants_html};

/// The prefix of the admin API. Proxies restrict access to it by its path.
const GUARDED: &str = "/api/v1/admin/";

/// The path as the client sent it, without the route prefix. A request has this extension if `tidy` or `strip_prefix`
/// has changed its path.
#[derive(Clone)]
struct SentPath(String);

fn sent_path<'a>(extensions: &'a Extensions, uri: &'a Uri) -> &'a str {
    extensions.get::<SentPath>().map_or(uri.path(), |sent| &sent.0)
}

/// Returns the URL of `path` relative to the URL of the request. A relative URL works behind a proxy that strips a
/// prefix, and can't name another host.
pub(super) fn relative(extensions: &Extensions, uri: &Uri, path: &str) -> String {
    let depth = sent_path(extensions, uri).matches('/').count().saturating_sub(1);
    let up = if depth == 0 {
        "./".to_owned()
    } else {
        "../".repeat(depth)
    };
    up + path.trim_start_matches('/')
}

/// Removes repeated and trailing slashes, so that such a path means the same as the clean one. Clients produce them by
/// appending `/api/v1/…` to `http://host:port/`.
///
/// Prometheus redirects such requests instead. That makes senders of samples give up, and loses the body of a form.
pub(super) async fn tidy(State(proxy): State<Arc<Proxy>>, mut request: Request) -> Result<Request, Response> {
    if let Some(mut path) = tidied(request.uri().path()) {
        let sent = request.uri().path().to_owned();
        // If a browser requests the route prefix with a trailing slash, keep the slash. The browser then gets the web
        // UI even if the prefix is also the path of a route, such as /metrics.
        if path == proxy.prefix() && sent.ends_with('/') && wants_html(request.headers()) {
            path.push('/');
        }
        request.extensions_mut().insert(SentPath(sent));
        set_path(&mut request, &path);
    }
    settle(request)
}

/// Removes the route prefix from a path that `tidy` has normalized.
pub(super) async fn strip_prefix(
    State(proxy): State<Arc<Proxy>>,
    mut request: Request,
) -> Result<Request, Response> {
    let Some(path) = proxy.below(request.uri().path()).map(str::to_owned) else {
        return Ok(request);
    };
    // Refuse the admin API below a prefix that comes only from the external URL, and not from `http_route_prefix`.
    // Otherwise a request for /q/q/api/v1/admin/ would get past a proxy that strips /q and guards /q/api/v1/admin/.
    if path.starts_with(GUARDED) && !proxy.keeps_prefix {
        let text = "the admin API is below a prefix only if http_route_prefix names it\n";
        return Err((StatusCode::NOT_FOUND, text).into_response());
    }
    let mut sent = sent_path(request.extensions(), request.uri());
    for segment in proxy.prefix().split('/').skip(1) {
        sent = sent
            .trim_start_matches('/')
            .strip_prefix(segment)
            .unwrap_or_default();
    }
    if sent.is_empty() {
        // The request is for the prefix without a trailing slash. Redirect it, because the web UI's relative URLs need
        // that slash.
        let last = proxy.prefix().rsplit('/').next().unwrap_or_default();
        return Err(redirect(StatusCode::FOUND, &format!("./{last}/"), request.uri()));
    }
    let sent = SentPath(sent.to_owned());
    request.extensions_mut().insert(sent);
    set_path(&mut request, if path.is_empty() { "/" } else { &path });
    settle(request)
}

/// Handles the tidied paths that need a redirect or a rewrite before they are routed.
#[allow(
    clippy::result_large_err,
    reason = "axum takes a response in place of the request"
)]
fn settle(mut request: Request) -> Result<Request, Response> {
    let extensions = request.extensions();
    let uri = request.uri();
    let path = uri.path();
    let sent = sent_path(extensions, uri);
    let to = |status, path| Err(redirect(status, &relative(extensions, uri, path), uri));
    // Redirect instead of rewriting, because a proxy that guards the admin API by its path has to see the canonical
    // path.
    if path != sent && path.starts_with(GUARDED) {
        return to(StatusCode::PERMANENT_REDIRECT, path);
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(request);
    }
    if let Some((_, view)) = MOVED.iter().find(|(old, _)| *old == path) {
        return to(StatusCode::FOUND, view);
    }
    if let Some(view) = dashboard_view(uri) {
        return Err((
            StatusCode::FOUND,
            [(LOCATION, relative(extensions, uri, &view).into_bytes())],
        )
            .into_response());
    }
    // `/query` has two meanings. It is the query view in Prometheus 3, and InfluxDB's clients send their queries to it
    // with the parameter `q`.
    let has = |wanted: &str| {
        let mut parameters = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        parameters.any(|(name, _)| name == wanted)
    };
    let is_graph = path == "/query" && !has("q") && (has("g0.expr") || wants_html(request.headers()));
    // Redirect to the path without the trailing slash, because the web UI loads its files by relative URLs.
    if sent.ends_with('/') && (is_graph || VIEWS.contains(&path)) {
        return to(StatusCode::FOUND, path);
    }
    if is_graph {
        set_path(&mut request, "/graph");
    } else if let Some(escaped) = with_escaped_name(path) {
        set_path(&mut request, &escaped);
    }
    Ok(request)
}

/// Escapes the slashes in the name of a tag or a service. Grafana puts such names into paths without escaping them.
fn with_escaped_name(path: &str) -> Option<String> {
    const AROUND_NAMES: [(&str, &str); 3] = [
        ("/tempo/api/v2/search/tag/", "/values"),
        ("/tempo/api/search/tag/", "/values"),
        ("/jaeger/api/services/", "/operations"),
    ];
    AROUND_NAMES.iter().find_map(|(before, after)| {
        let name = path.strip_prefix(before)?.strip_suffix(after)?;
        name.contains('/')
            .then(|| format!("{before}{}{after}", name.replace('/', "%2F")))
    })
}

fn with_query(path: &str, uri: &Uri) -> String {
    uri.query()
        .map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"))
}

fn redirect(status: StatusCode, path: &str, uri: &Uri) -> Response {
    (status, [(LOCATION, with_query(path, uri).into_bytes())]).into_response()
}

/// Replaces the path of a request. The request keeps its path if the new one is too long.
fn set_path(request: &mut Request, path: &str) {
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = PathAndQuery::try_from(with_query(path, request.uri())).ok();
    if parts.path_and_query.is_some()
        && let Ok(uri) = Uri::from_parts(parts)
    {
        *request.uri_mut() = uri;
    }
}

/// Returns the path without repeated and trailing slashes, or `None` if it is already clean.
fn tidied(path: &str) -> Option<String> {
    if path == "/" || !(path.contains("//") || path.ends_with('/')) {
        return None;
    }
    let mut tidy = String::with_capacity(path.len());
    for part in path.split('/').filter(|part| !part.is_empty()) {
        tidy.push('/');
        tidy.push_str(part);
    }
    Some(if tidy.is_empty() { "/".to_owned() } else { tidy })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn superfluous_slashes_go() {
        for (path, tidy) in [
            ("/", None),
            ("/api/v1/query", None),
            ("//", Some("/")),
            ("//api/v1/query", Some("/api/v1/query")),
            ("/api//v1///query/", Some("/api/v1/query")),
            ("/api/v1/label/a%2F%2Fb/values", None),
            ("/x/../y", None),
            ("*", None),
        ] {
            assert_eq!(tidied(path).as_deref(), tidy, "{path}");
        }
    }
}
