//! Responses to requests that match no route.

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::{ALLOW, CONTENT_LENGTH};
use http::{HeaderValue, Method, StatusCode};
use quorate_api::Need;

use crate::admission;
use crate::app::App;

/// Returns the response to an `OPTIONS` request. It has no CORS headers yet, because those are added to every response
/// later.
fn preflight() -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// Returns the 404 for an unknown path. It is plain text and begins with the same words as in Prometheus, because
/// clients look for those words.
pub(super) async fn not_found(State(app): State<App>, mut request: Request) -> Response {
    if request.method() == Method::OPTIONS && request.uri().path().starts_with("/api/v1/") {
        return preflight();
    }
    // Run admission first. As in Prometheus, if the web configuration file has users, a client without a login must not
    // learn which paths exist.
    if let Err(error) = admission::admit(&app, Need::Nothing, &mut request).await {
        return admission::refused(Need::Nothing, &error, request).await;
    }
    let text = "404 page not found\nThe page is at /, queries are at /api/v1/query and remote write is at /api/v1/write. \
                Behind a proxy that keeps a prefix in the path, set http_route_prefix.\n";
    (StatusCode::NOT_FOUND, text).into_response()
}

/// Responds to a request whose path exists only for another method. That includes the CORS preflight, which uses
/// `OPTIONS`.
pub(super) async fn wrong_method(method: Method) -> Response {
    if method == Method::OPTIONS {
        return preflight();
    }
    (StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n").into_response()
}

/// Adds the methods that the path accepts to the text of a 405. This is a separate step, because the router adds the
/// `Allow` header only after all handlers and layers have run.
pub(super) fn naming_methods(mut response: Response) -> Response {
    if response.status() == StatusCode::METHOD_NOT_ALLOWED
        && let Some(Ok(methods)) = response.headers().get(ALLOW).map(HeaderValue::to_str)
    {
        let text = format!(
            "Method Not Allowed\nThis path takes {}.\n",
            methods.replace(',', ", ")
        );
        response.headers_mut().insert(CONTENT_LENGTH, text.len().into());
        *response.body_mut() = text.into();
    }
    response
}
