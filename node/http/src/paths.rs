//! Paths as clients write them.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::header::LOCATION;
use http::uri::PathAndQuery;
use http::{StatusCode, Uri};

/// What proxies keep away from most people, by its path.
const GUARDED: &str = "/api/v1/admin/";

/// The path as the client sent it, on a request whose path was tidied.
#[derive(Clone)]
pub(super) struct SentPath(pub(super) String);

/// Leaves out slashes that come twice or at the end. They come from clients that append `/api/v1/…` to
/// `http://host:port/`. Prometheus redirects such requests; then senders of samples give up, and forms get lost.
/// Here both paths mean the same.
///
/// Only the admin API redirects, so that a proxy that looks at paths sees the one that it knows.
pub(super) async fn tidy(mut request: Request) -> Result<Request, Response> {
    let Some(path) = tidied(request.uri().path()) else {
        return Ok(request);
    };
    let target = match request.uri().query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    };
    if target.starts_with(GUARDED) {
        return Err((StatusCode::PERMANENT_REDIRECT, [(LOCATION, target)]).into_response());
    }
    let sent = SentPath(request.uri().path().to_owned());
    request.extensions_mut().insert(sent);
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = PathAndQuery::try_from(target).ok();
    if let Ok(uri) = Uri::from_parts(parts) {
        *request.uri_mut() = uri;
    }
    Ok(request)
}

/// `None` if nothing is to be left out.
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
