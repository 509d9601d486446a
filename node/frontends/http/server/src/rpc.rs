//! Supports routes whose requests name their operation in the body (RPC routes). Their path alone isn't specific enough
//! for the audit log and the request metrics.

use std::borrow::Cow;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use http::header::EXPECT;
use http::{Extensions, HeaderMap, Uri};
use quorate_api::ApiError;

use crate::body;

/// The maximum size of a body that is parsed before its sender is authenticated.
const MAX_NAMED_BYTES: usize = 16 << 10;
/// How long admission waits for the body of an RPC request.
const BODY_WAIT: Duration = Duration::from_secs(1);

/// The functions that admission needs for an RPC route.
#[derive(Clone, Copy)]
pub struct Rpc {
    /// Returns the operation that a body asks for, if that operation is known.
    pub operation: fn(&[u8]) -> Option<&'static str>,
    /// Builds the response to a request that was not admitted, given the request's headers.
    pub refusal: fn(&HeaderMap, &ApiError) -> Response,
}

/// A response extension with the label and the status under which the request metrics count the request. They replace
/// the route's label and the response's status.
#[derive(Debug, Clone, Copy)]
pub struct CountedAs {
    /// The label `handler`.
    pub label: &'static str,
    /// The label `code`.
    pub status: u16,
}

#[derive(Clone, Copy)]
struct Operation(&'static str);

impl Rpc {
    /// Finds the operation in the body, and records it in the request's extensions. Only the first piece of the body is
    /// examined, which the connection has buffered anyway, so a client without a credential can't use up memory. If
    /// that piece doesn't name an operation, nothing is recorded.
    pub(crate) async fn name_operation(self, request: Request) -> Request {
        if request.headers().contains_key(EXPECT) {
            return request;
        }
        let (mut head, body) = request.into_parts();
        let mut pieces = body.into_data_stream().fuse();
        let first = tokio::time::timeout(BODY_WAIT, pieces.next())
            .await
            .ok()
            .flatten();
        if let Some(Ok(bytes)) = &first
            && bytes.len() <= MAX_NAMED_BYTES
            && let Some(name) = (self.operation)(bytes)
        {
            head.extensions.insert(Operation(name));
        }
        Request::from_parts(head, Body::from_stream(stream::iter(first).chain(pieces)))
    }

    pub(crate) async fn refused(self, error: &ApiError, request: Request) -> Response {
        let (head, body) = request.into_parts();
        body::refuse(&head.headers, body).await;
        (self.refusal)(&head.headers, error)
    }
}

/// Returns the path of a request for the record of a refusal, with the request's operation if it has one.
pub(crate) fn audited_path<'a>(uri: &'a Uri, extensions: &Extensions) -> Cow<'a, str> {
    match extensions.get::<Operation>() {
        Some(Operation(name)) => format!("{} {name}", uri.path()).into(),
        None => uri.path().into(),
    }
}
