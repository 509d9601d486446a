//! Adapts every response below `/elasticsearch` to its clients, including the responses from access control.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::response::Response;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use http::{HeaderValue, StatusCode};

/// How long the node delays a failure for rsyslog. Without the delay, rsyslog would retry at once whenever the node is
/// otherwise healthy.
const RSYSLOG_PAUSE: Duration = Duration::from_secs(1);

/// Who has sent a request of Elasticsearch's API.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sender {
    Rsyslog,
    Other,
}

impl Sender {
    pub(crate) fn of(request: &Request) -> Option<Sender> {
        (request.uri().path().split('/').nth(1) == Some("elasticsearch")).then(|| {
            let headers = request.headers();
            let has_its_type = headers
                .get(CONTENT_TYPE)
                .is_some_and(|it| it == "application/json; charset=utf-8");
            if has_its_type && !headers.contains_key(USER_AGENT) {
                Sender::Rsyslog
            } else {
                Sender::Other
            }
        })
    }

    pub(crate) fn adapt(self, response: &mut Response) {
        // Without this header, clients ignore the response, and report that the server is an unknown product.
        let product = HeaderValue::from_static("Elasticsearch");
        response.headers_mut().insert("x-elastic-product", product);
        // Make rsyslog retry by aborting the response. It ignores the status, and removes the lines from its queue
        // after any complete response.
        if self == Sender::Rsyslog && response.status() == StatusCode::SERVICE_UNAVAILABLE {
            let failure = async {
                tokio::time::sleep(RSYSLOG_PAUSE).await;
                Err::<Bytes, _>(std::io::Error::other("the sender has to retry"))
            };
            response.headers_mut().remove(CONTENT_LENGTH);
            *response.body_mut() = Body::from_stream(futures_util::stream::once(failure));
        }
    }
}
