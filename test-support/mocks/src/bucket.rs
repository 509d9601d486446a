//! A bucket in memory with the XML API of GCS. For everything that a store uses, this API is the same as that of S3. A
//! test can set a *rule*, which is a function that sees each request and may refuse it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use axum::body::Bytes;
use parking_lot::Mutex;

use crate::request::Request;
use crate::response::Response;

/// What a rule knows of a request.
#[derive(Debug)]
pub struct BucketRequest<'a> {
    /// The method, such as `GET`.
    pub method: &'a str,
    /// The name of the object, or empty for a listing.
    pub key: &'a str,
    /// Whether the bucket has that object.
    pub exists: bool,
    /// Whether the request is a write that must not replace an object.
    pub is_conditional: bool,
}

/// A rule's decision: the HTTP status and the error code with which a request is refused, or `None` to allow it.
pub type Refusal = Option<(u16, &'static str)>;
type Rule = Box<dyn FnMut(&BucketRequest<'_>) -> Refusal + Send>;

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Bytes>,
    rule: Option<Rule>,
}

/// A bucket, which is empty and has no rule at first. Clones share its objects, and any server can
/// [serve](Self::respond) it.
#[derive(Clone, Default)]
pub struct Bucket(Arc<Mutex<State>>);

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a bucket with {} bytes", self.bytes())
    }
}

impl Bucket {
    /// The value of `store.url` for this bucket. A key prefix may be appended to it.
    pub const URL: &str = "gs://vault";
    /// The content of `store.credentials_file`. `disable_oauth` keeps the client from requesting a token.
    pub const CREDENTIALS: &str =
        r#"{"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true}"#;

    /// Replaces the rule, which sees each request before it has an effect.
    pub fn set_rule(&self, rule: impl FnMut(&BucketRequest<'_>) -> Refusal + Send + 'static) {
        self.0.lock().rule = Some(Box::new(rule));
    }

    /// The size of all objects.
    pub fn bytes(&self) -> usize {
        self.0.lock().objects.values().map(Bytes::len).sum()
    }

    /// Carries a request out.
    pub fn respond(&self, request: &Request) -> Response {
        let response = self.0.lock().respond(request);
        response
            .header("etag", "\"1\"")
            .header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT")
    }
}

impl State {
    fn respond(&mut self, request: &Request) -> Response {
        let path = decoded(request.path());
        let key = path.trim_start_matches("/vault").trim_start_matches('/');
        let seen = BucketRequest {
            method: request.method(),
            key,
            exists: self.objects.contains_key(key),
            is_conditional: !request.header("x-goog-if-generation-match").is_empty(),
        };
        if let Some((status, code)) = self.rule.as_mut().and_then(|rule| rule(&seen)) {
            return refused(status, code);
        }
        match (seen.method, self.objects.get(key).cloned()) {
            ("GET", _) if key.is_empty() => Response::new(200, self.listing(&decoded(request.query()))),
            ("PUT", Some(_)) if seen.is_conditional => refused(412, "PreconditionFailed"),
            ("PUT", _) => {
                self.objects.insert(key.to_owned(), request.body.clone());
                Response::ok()
            }
            (_, None) => refused(404, "NoSuchKey"),
            ("DELETE", Some(_)) => {
                self.objects.remove(key);
                Response::new(204, "")
            }
            (_, Some(object)) => read(object, request.header("range")),
        }
    }

    fn listing(&self, query: &str) -> String {
        let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix="));
        let mut text = "<ListBucketResult>".to_owned();
        for (key, object) in &self.objects {
            if key.starts_with(prefix.unwrap_or_default()) {
                text += &format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    object.len()
                );
            }
        }
        text + "</ListBucketResult>"
    }
}

fn refused(status: u16, code: &str) -> Response {
    Response::new(status, format!("<Error><Code>{code}</Code></Error>"))
}

fn read(object: Bytes, header: &str) -> Response {
    if header.is_empty() {
        return Response::new(200, object);
    }
    let Some(range) = range_of(header, object.len()) else {
        return refused(416, "InvalidRange");
    };
    let extent = format!("bytes {}-{}/{}", range.start, range.end - 1, object.len());
    Response::new(206, object.slice(range)).header("content-range", &extent)
}

/// Returns the range of an object's bytes that the header `Range` asks for, or `None` if there are no such bytes.
fn range_of(header: &str, bytes: usize) -> Option<Range<usize>> {
    let range = match header.strip_prefix("bytes=")?.split_once('-')? {
        ("", count) => bytes.saturating_sub(count.parse().ok()?)..bytes,
        (first, "") => first.parse().ok()?..bytes,
        (first, last) => first.parse().ok()?..bytes.min(last.parse::<usize>().ok()?.saturating_add(1)),
    };
    (!range.is_empty()).then_some(range)
}

/// Percent-decodes `/`, `.` and `-`. The names in a store have no other characters that a client would encode.
fn decoded(target: &str) -> String {
    target.replace("%2F", "/").replace("%2E", ".").replace("%2D", "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_ends_with_its_object() {
        let ranges = ["2-4", "8-20", "7-", "-3", "-30", "10-12"];
        assert_eq!(
            ranges.map(|range| range_of(&format!("bytes={range}"), 10)),
            [
                Some(2..5),
                Some(8..10),
                Some(7..10),
                Some(7..10),
                Some(0..10),
                None
            ]
        );
    }
}
