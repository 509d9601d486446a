//! The headers `ETag`, `If-Match` and `If-None-Match`, for objects that have a revision (RFC 9110, section 13).

use axum::response::Response;
use http::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::{ApiError, Change};
use quorate_proto::ErrorCode;
use quorate_ruler_api::{Precondition, Revisions};

/// The precondition of a request.
pub fn read(headers: &HeaderMap) -> Result<Precondition, ApiError> {
    Ok(Precondition {
        if_match: revisions(headers, &IF_MATCH)?,
        if_none_match: revisions(headers, &IF_NONE_MATCH)?,
    })
}

fn revisions(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Revisions>, ApiError> {
    let values = headers.get_all(name).iter();
    let values: Vec<_> = values
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .collect();
    if values.is_empty() {
        return Ok(None);
    }
    let list = values.join(",");
    if list.trim() == "*" {
        return Ok(Some(Revisions::Any));
    }
    let mut revisions = Vec::new();
    for tag in list.split(',').map(str::trim) {
        // Accept weak tags too. A proxy that compresses a response makes its tag weak, but the revision stays the same.
        let quoted = tag.strip_prefix("W/").unwrap_or(tag);
        let Some(text) = quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
            let what = format!("expected {name}: * or an ETag with its double quotes, found `{tag:.100}`");
            return Err(ApiError::new(ErrorCode::BadData, what));
        };
        // A tag that is not a revision matches nothing.
        revisions.extend(text.parse::<u64>().ok());
    }
    Ok(Some(Revisions::OneOf(revisions)))
}

/// Sets the `ETag` header of a response to `revision`. Does nothing if `revision` is `None`.
pub fn with_etag(mut response: Response, revision: Option<u64>) -> Response {
    if let Some(tag) = revision.and_then(|revision| format!("\"{revision}\"").parse().ok()) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

/// Adds headers that say who saved the returned object and when, if the audit log still has that change.
pub fn with_author(mut response: Response, change: Option<Change>) -> Response {
    let Some(change) = change else {
        return response;
    };
    let headers = response.headers_mut();
    let who = utf8_percent_encode(&change.who, NON_ALPHANUMERIC).to_string();
    if let Ok(who) = who.parse() {
        headers.insert("quorate-saved-by", who);
        headers.insert("quorate-saved-at", HeaderValue::from(change.time_ms));
    }
    response
}

/// Turns the 409 of a conflict into 412, for a request whose precondition was in its headers.
pub fn with_412(mut response: Response) -> Response {
    if response.status() == StatusCode::CONFLICT {
        *response.status_mut() = StatusCode::PRECONDITION_FAILED;
    }
    response
}
