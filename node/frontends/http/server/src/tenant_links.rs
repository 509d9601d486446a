//! Redirects `/tenants/NAME/…` to the web UI with that tenant selected. The links in a tenant's notifications begin
//! with this path.

use axum::extract::{Path, Request};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::LOCATION;
use http::request::Parts;
use quorate_api::{ApiError, check_tenant};
use quorate_proto::ErrorCode;
use serde::Deserialize;

use super::ui::VIEWS;
use super::{long_uri, paths};
use crate::response;

#[derive(Deserialize)]
pub(super) struct Link {
    tenant: String,
    #[serde(default)]
    view: String,
}

pub(super) async fn redirect(Path(link): Path<Link>, request: Request) -> Response {
    let (head, _) = request.into_parts();
    match location(&link, &head) {
        Ok(location) => (StatusCode::FOUND, [(LOCATION, location.into_bytes())]).into_response(),
        Err(error) => response::failure(&error),
    }
}

/// Returns the target of the redirect. It has no fragment, so the browser keeps the fragment of the link.
fn location(Link { tenant, view }: &Link, head: &Parts) -> Result<String, ApiError> {
    check_tenant(tenant)?;
    if !view.is_empty() && !VIEWS.iter().any(|known| known.strip_prefix('/') == Some(view)) {
        let what =
            "only views of the page are below /tenants; APIs take the tenant from the header X-Scope-OrgID";
        return Err(ApiError::new(ErrorCode::NotFound, what));
    }
    let view = paths::relative(&head.extensions, &head.uri, view);
    let others = form_urlencoded::parse(long_uri::query(head)).filter(|(name, _)| name != "tenant");
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(others)
        .append_pair("tenant", tenant)
        .finish();
    Ok(format!("{view}?{query}"))
}
