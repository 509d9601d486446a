//! The span of a client's request, for the node's own traces.

use http::HeaderMap;
use quorate_api::{Grant, Need, OWN_SPANS, Role};
use tracing::Span;
use tracing::field::Empty;

/// Creates the span for an admitted request. Only a tenant's writes and reads get a span. Requests about traces don't,
/// because storing the span would itself be such a request.
pub fn request_span(name: &str, need: Need, grant: &Grant, headers: &HeaderMap) -> Span {
    let is_traced = || {
        !["trace", "Trace", "tempo", "jaeger"]
            .iter()
            .any(|word| name.contains(word))
    };
    let is_of_tenant = matches!(need, Need::Tenant(Role::Read | Role::Write));
    if !(tracing::span_enabled!(target: OWN_SPANS, tracing::Level::INFO) && is_of_tenant && is_traced()) {
        return Span::none();
    }
    tracing::info_span!(
        target: OWN_SPANS,
        "request",
        otel.name = name,
        tenant = &*grant.tenant,
        traceparent = headers.get("traceparent").and_then(|header| header.to_str().ok()),
        http.response.status_code = Empty,
    )
}
