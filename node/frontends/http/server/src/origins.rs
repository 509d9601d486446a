//! CORS: which origins may read responses in a browser, and which may send spans and metrics.

use http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, VARY};
use http::{HeaderMap, HeaderValue, Uri};
use quorate_series::GoRegex;

/// Marks a request whose origin matches `http_write_origin`, and whose route is open to such origins.
#[derive(Clone)]
pub(super) struct OfWriteOrigin;

/// Adds the CORS headers to the response to a request with `OfWriteOrigin`, or to its preflight.
pub(super) fn add_headers_for_writes(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.append(VARY, HeaderValue::from_static("Origin"));
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    for (name, value) in [
        // OpenTelemetry's exporters use `sendBeacon`, which always asks to send credentials.
        ("access-control-allow-credentials", "true"),
        ("access-control-allow-methods", "POST"),
        (
            "access-control-allow-headers",
            "Authorization, Content-Encoding, Content-Type, X-Scope-OrgID",
        ),
        ("access-control-expose-headers", "Retry-After"),
        // Let browsers cache the preflight. Otherwise nearly every batch would need its own.
        ("access-control-max-age", "600"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// The origins that the configuration allows.
#[derive(Debug)]
pub(super) enum Origins {
    All,
    /// The origins that match a pattern. `None` stands for an invalid pattern, and matches nothing. It doesn't occur in
    /// practice, because a configuration with an invalid pattern is refused.
    Matching(Option<GoRegex>),
}

impl Origins {
    pub(super) fn new(pattern: &str) -> Origins {
        match pattern {
            ".*" => Origins::All,
            _ => Origins::Matching(GoRegex::new_anchored(pattern).ok()),
        }
    }

    /// Whether the pattern matches this origin. An empty pattern matches none.
    pub(super) fn contains(&self, origin: &HeaderValue) -> bool {
        !origin.is_empty() && self.allowed_origin(origin).is_some()
    }

    /// Like [`Origins::contains`], except that the pattern `.*` matches only localhost instead of every origin.
    pub(super) fn lists(&self, origin: &HeaderValue) -> bool {
        match self {
            Origins::All => {
                let uri = Uri::try_from(origin.as_bytes()).unwrap_or_default();
                matches!(uri.host(), Some("localhost" | "127.0.0.1" | "[::1]"))
            }
            Origins::Matching(_) => self.contains(origin),
        }
    }

    /// The value of `Access-Control-Allow-Origin` for this origin.
    fn allowed_origin(&self, origin: &HeaderValue) -> Option<HeaderValue> {
        match self {
            Origins::All => Some(HeaderValue::from_static("*")),
            Origins::Matching(pattern) => {
                let text = origin.to_str().ok()?;
                pattern.as_ref()?.is_match(text).then(|| origin.clone())
            }
        }
    }

    /// Adds the CORS headers to a response. They never allow credentials, so another origin can't read with a person's cookie.
    pub(super) fn add_headers(&self, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
        headers.append(VARY, HeaderValue::from_static("Origin"));
        let allowed = match (origin, self) {
            (Some(origin), origins) => origins.allowed_origin(origin),
            (None, Origins::All) => Some(HeaderValue::from_static("*")),
            (None, Origins::Matching(_)) => None,
        };
        let Some(allowed) = allowed else { return };
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        for (name, value) in [
            ("access-control-allow-methods", "GET, POST, OPTIONS"),
            (
                "access-control-allow-headers",
                "Accept, Authorization, Content-Type, If-Match, If-None-Match, Mcp-Method, Mcp-Name, Mcp-Protocol-Version, Origin, X-Scope-OrgID",
            ),
            (
                "access-control-expose-headers",
                "Date, ETag, Quorate-Error-Code, Quorate-Read-Level, Quorate-Read-Report, Quorate-Truncated, Quorate-Warning",
            ),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_for_the_whole_origin() {
        let origins = Origins::new("https?://grafana\\.example\\.org");
        let allowed_origin = |origin: &'static str| origins.allowed_origin(&HeaderValue::from_static(origin));
        let mine = "http://grafana.example.org";
        assert_eq!(allowed_origin(mine), Some(HeaderValue::from_static(mine)));
        assert_eq!(allowed_origin("http://grafana.example.org.evil"), None);
        assert_eq!(allowed_origin("http://evil/http://grafana.example.org"), None);
        let all = Origins::new(".*").allowed_origin(&HeaderValue::from_static("http://any"));
        assert_eq!(all, Some(HeaderValue::from_static("*")));
    }
}
