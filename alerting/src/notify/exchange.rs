//! HTTP requests to a notification service, the service's responses, and whether a response means success, a retry or a
//! failure.

use std::pin::Pin;
use std::time::Duration;

use jiff::fmt::rfc2822::DateTimeParser;
use quorate_http_config::HttpConfig;
use serde::Serialize;
use serde_json::Value as Json;

use super::mail::Mail;
use crate::text::escape_query;

/// The future that a method of [`Transport`] returns.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Access to a node's network, files and clock during one attempt to deliver a notification.
pub trait Transport: Sync {
    /// Makes a request. A response is `Ok` whatever its status. An error says why there was no response.
    fn http<'a>(
        &'a self,
        config: &'a HttpConfig,
        request: Request,
    ) -> Pending<'a, Result<ServiceResponse, Verdict>>;

    /// Hands a mail to its server.
    fn mail(&self, mail: Mail) -> Pending<'_, Verdict>;

    /// Reads a file that the configuration names.
    fn read_file<'a>(&'a self, path: &'a str) -> Pending<'a, Result<String, Verdict>>;

    /// Returns the token that an earlier attempt has cached under this key.
    fn cached_token(&self, key: &str) -> Option<String>;

    /// Caches a token in memory. The key must contain the secret for which the token was issued, because all tenants
    /// share the cache.
    fn cache_token(&self, key: &str, token: &str);

    /// Whether there is time left to run another template.
    fn may_render(&self) -> bool;

    /// Runs `work`, which renders a template, on a thread where it blocks no other work.
    fn compute(&self, work: &mut dyn FnMut()) {
        work();
    }
}

/// The HTTP methods that receivers use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of HTTP")]
pub enum Method {
    Get,
    Post,
    Put,
}

/// An HTTP request. The type has no `Debug`, because each part may hold a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The URL that the request is sent to.
    pub url: String,
    /// Headers besides those of `http_config`. A value with a line break is refused, not sent.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
}

impl Request {
    /// A request without a body.
    pub(super) fn new(method: Method, url: impl Into<String>) -> Request {
        Request {
            method,
            url: url.into(),
            headers: Vec::new(),
            body: Vec::new(),
        }
    }

    /// A request with JSON.
    pub(super) fn json(method: Method, url: impl Into<String>, body: &impl Serialize) -> Request {
        Request {
            body: serde_json::to_vec(body)
                .expect("the keys of a body are texts, and memory takes every write"),
            ..Request::new(method, url).header("Content-Type", "application/json")
        }
    }

    /// A POST with a form.
    pub(super) fn form(url: impl Into<String>, fields: &[(&str, &str)]) -> Request {
        let pair = |(name, value): &(&str, &str)| format!("{}={}", escape_query(name), escape_query(value));
        Request {
            body: fields.iter().map(pair).collect::<Vec<_>>().join("&").into_bytes(),
            ..Request::new(Method::Post, url).header("Content-Type", "application/x-www-form-urlencoded")
        }
    }

    pub(super) fn header(mut self, name: &str, value: impl Into<String>) -> Request {
        self.headers.push((name.to_owned(), value.into()));
        self
    }
}

/// Appends `path` to `base`, whether or not `base` ends with a slash. A query string in `base` is kept.
pub(super) fn join_url(base: &str, path: &str) -> String {
    let (base, query) = base.split_once('?').unwrap_or((base, ""));
    with_query(&format!("{}/{path}", base.trim_end_matches('/')), query)
}

/// Returns `url` with the parameters in `query` added, which must be escaped already.
pub(super) fn with_query(url: &str, query: &str) -> String {
    match query {
        "" => url.to_owned(),
        _ if url.contains('?') => format!("{url}&{query}"),
        _ => format!("{url}?{query}"),
    }
}

/// A service's response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceResponse {
    /// The status.
    pub status: u16,
    /// The body, or its beginning.
    pub body: String,
    /// Whether the body is incomplete, because it was too long, arrived too slowly or broke off. If so, only the status
    /// decides whether the request succeeded.
    pub is_cut: bool,
    /// The header `Retry-After`; empty if there is none.
    pub retry_after: String,
}

impl ServiceResponse {
    /// Returns the body as JSON, or null if it isn't JSON.
    pub(super) fn json(&self) -> Json {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Returns the response if its status is 2xx, and otherwise a failure. The failure is temporary for the statuses
    /// 408, 429, and 500 or above, and permanent for all others.
    pub(super) fn accepted(self, now_ms: i64) -> Result<ServiceResponse, Verdict> {
        match self.status {
            200..300 => Ok(self),
            408 | 429 | 500.. => Err(self.later(now_ms)),
            _ => Err(self.never()),
        }
    }

    /// A temporary failure.
    pub(super) fn later(&self, now_ms: i64) -> Verdict {
        Verdict::Later(self.show()).retry_after(&self.retry_after, now_ms)
    }

    /// A permanent failure.
    pub(super) fn never(&self) -> Verdict {
        Verdict::Never(self.show())
    }

    /// Formats the status and the body for an error. The text is shortened only when the attempt ends, after secrets
    /// have been removed from it.
    fn show(&self) -> String {
        match self.body.trim() {
            "" => format!("status {}", self.status),
            body => format!("status {}: {body}", self.status),
        }
    }
}

/// Whether an attempt delivered its notification, and whether to retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The notification was delivered.
    Delivered,
    /// The attempt failed, and a retry may succeed. The text says why.
    Later(String),
    /// The attempt failed, and the receiver asks for this delay before the next request.
    RetryAfter(String, Duration),
    /// There was no response, so the notification may have arrived.
    Unknown(String),
    /// The attempt failed, and a retry would fail too.
    Never(String),
}

impl Verdict {
    /// Adds the delay of a `Retry-After` header to a temporary failure. The header holds seconds or a date.
    pub fn retry_after(self, header: &str, now_ms: i64) -> Verdict {
        let seconds = header
            .parse()
            .ok()
            .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let wait = seconds.or_else(|| {
            let date = DateTimeParser::new().parse_timestamp(header).ok()?;
            u64::try_from(date.as_millisecond().saturating_sub(now_ms))
                .ok()
                .map(Duration::from_millis)
        });
        match (self, wait) {
            (Verdict::Later(why), Some(wait)) => Verdict::RetryAfter(why, wait),
            (verdict, _) => verdict,
        }
    }

    pub(super) fn why_mut(&mut self) -> Option<&mut String> {
        match self {
            Verdict::Delivered => None,
            Verdict::Later(why)
            | Verdict::RetryAfter(why, _)
            | Verdict::Unknown(why)
            | Verdict::Never(why) => Some(why),
        }
    }
}

/// The result of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Whether the notification arrived.
    pub verdict: Verdict,
    /// A value that the group's next notification gets as its `receipt`, such as the id of a chat message. It has at
    /// most 1 KiB and holds no secret.
    pub receipt: Option<String>,
    /// A warning about a notification that was sent: a template is broken, or alerts were left out.
    pub warning: Option<String>,
}
