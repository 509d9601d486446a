//! Sends requests by remote write or by Loki's push to the first node that accepts them.

use std::io;
use std::time::Duration;

use http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_outgoing::{Client, Request, Response};

const TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after every node has failed once.
const PAUSE: Duration = Duration::from_secs(2);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// A Snappy-compressed request without samples or lines.
const EMPTY_WRITE: &[u8] = &[0];

/// The remote-write endpoints of an agent.
#[derive(Debug, Clone)]
pub struct RemoteWrite {
    /// The HTTP client, with its credentials.
    pub client: Client,
    /// The remote-write URLs of nodes of one cluster.
    pub urls: Vec<String>,
    /// The tenant. `None` means the tenant of the credentials.
    pub tenant: Option<HeaderValue>,
}

/// The outcome of sending a request once.
pub(crate) enum Attempt {
    Accepted,
    /// A node has permanently rejected some or all of the request's content.
    Rejected {
        is_too_large: bool,
        error: String,
    },
    /// The request should be retried, although it may have been stored. Wrong credentials and wrong URLs have this
    /// outcome too, because an operator can fix them.
    Failed,
}

/// Sends requests of one protocol. It keeps using the same node until a request to that node fails.
pub(crate) struct Sender {
    remote: RemoteWrite,
    has_lines: bool,
    /// The number of failed attempts since a node last accepted or rejected a request.
    failures: usize,
}

impl Sender {
    pub(crate) fn of_samples(remote: RemoteWrite) -> Sender {
        Sender {
            remote,
            has_lines: false,
            failures: 0,
        }
    }

    /// Returns a sender for Loki's push API. Fails if the push URL can't be derived from a remote-write URL.
    pub(crate) fn of_lines(mut remote: RemoteWrite) -> io::Result<Sender> {
        for url in &mut remote.urls {
            let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
            let base = ["/api/v1/write", "/api/v1/push"]
                .iter()
                .find_map(|end| path.strip_suffix(end));
            let what = "logs need URLs that have no path, or one that ends in /api/v1/write";
            let base = base.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, what))?;
            *url = format!("{base}/loki/api/v1/push{query}");
        }
        Ok(Sender {
            has_lines: true,
            ..Sender::of_samples(remote)
        })
    }

    /// Retries until a node accepts the samples (`true`) or permanently rejects some of them (`false`).
    pub(crate) async fn send(&mut self, body: &[u8]) -> bool {
        loop {
            match self.attempt(body, None).await {
                Attempt::Accepted => return true,
                Attempt::Rejected { error, .. } => {
                    tracing::warn!(error, "samples were rejected");
                    return false;
                }
                Attempt::Failed => {}
            }
        }
    }

    /// Sends a request to one node. After a failure, it selects the next node for the next attempt, and pauses if all
    /// nodes have failed.
    pub(crate) async fn attempt(&mut self, body: &[u8], query: Option<&str>) -> Attempt {
        let response = self.remote.client.send(self.request(body, query)).await;
        let failures = std::mem::take(&mut self.failures);
        let error = match &response {
            Ok(response) if response.status.is_success() && is_page(response) => {
                "the response is a web page; check that the address leads to a node".to_owned()
            }
            Ok(response) if response.status.is_success() => {
                self.log_recovery(failures);
                return Attempt::Accepted;
            }
            Ok(response) => format!(
                "{}: {:.500}",
                response.status,
                String::from_utf8_lossy(&response.body).trim()
            ),
            Err(error) => error.to_string(),
        };
        if let Ok(response) = &response
            && self.rejects_content(response).await
        {
            self.log_recovery(failures);
            let is_too_large = response.status == StatusCode::PAYLOAD_TOO_LARGE;
            return Attempt::Rejected { is_too_large, error };
        }
        if failures < self.remote.urls.len() {
            let what = if self.has_lines {
                "the push of logs failed; the lines"
            } else {
                "remote write failed; the samples"
            };
            tracing::warn!(error, "{what} stay in the buffer");
        }
        self.failures = failures + 1;
        self.remote.urls.rotate_left(1);
        if self.failures.is_multiple_of(self.remote.urls.len()) {
            tokio::time::sleep(PAUSE).await;
        }
        Attempt::Failed
    }

    /// Logs that sending works again. Only the first few failures are logged, so without this message the log wouldn't
    /// show when the failures have ended.
    fn log_recovery(&self, failures: usize) {
        if failures > 0 {
            let what = if self.has_lines {
                "the push of logs"
            } else {
                "remote write"
            };
            tracing::info!(failures, "{what} works again");
        }
    }

    /// Whether a node has rejected the content of the request. A proxy or a wrong port can also respond with 400 or
    /// 413, and in that case another address may accept the request.
    ///
    /// The response is taken to come from a node if two conditions hold. First, it is plain text, which for a 413 must
    /// begin with the node's error code. Second, the same address accepts an empty request. For log lines, a 413 from a
    /// proxy counts as a rejection too, because the request can then be split.
    async fn rejects_content(&self, response: &Response) -> bool {
        let is_text = has_type(response, "text/plain");
        let is_rejection = match response.status {
            StatusCode::BAD_REQUEST => is_text,
            StatusCode::PAYLOAD_TOO_LARGE => {
                self.has_lines || is_text && response.body.starts_with(b"too_large:")
            }
            _ => false,
        };
        if !is_rejection {
            return false;
        }
        let empty = self.remote.client.send(self.request(EMPTY_WRITE, None)).await;
        empty.is_ok_and(|response| response.status.is_success())
    }

    fn request(&self, body: &[u8], query: Option<&str>) -> Request {
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/x-protobuf"));
        if !self.has_lines {
            headers.insert("content-encoding", HeaderValue::from_static("snappy"));
            headers.insert(
                "x-prometheus-remote-write-version",
                HeaderValue::from_static("0.1.0"),
            );
        }
        if let Some(tenant) = &self.remote.tenant {
            headers.insert("x-scope-orgid", tenant.clone());
        }
        let mut url = self.remote.urls[0].clone();
        if let Some(query) = query {
            url.push(if url.contains('?') { '&' } else { '?' });
            url.push_str(query);
        }
        Request {
            method: Method::POST,
            url,
            headers,
            body: body.to_vec().into(),
            timeout: TIMEOUT,
            max_response_bytes: MAX_RESPONSE_BYTES,
        }
    }
}

/// Whether the response is a web page. A proxy may respond to any request with its login or maintenance page and the
/// status 200.
fn is_page(response: &Response) -> bool {
    !response.body.is_empty() && has_type(response, "text/html")
}

fn has_type(response: &Response, media_type: &str) -> bool {
    let sent = response.headers.get("content-type");
    sent.is_some_and(|sent| sent.as_bytes().starts_with(media_type.as_bytes()))
}

#[cfg(test)]
mod tests {
    use quorate_mocks::{MockServer, Response};
    use quorate_outgoing::HttpConfig;

    use super::*;

    /// Responds with 413 and this text, except to an empty request.
    fn too_large(text: &'static str) -> MockServer {
        MockServer::start(move |request| match &request.body[..] {
            EMPTY_WRITE => Response::ok(),
            _ => Response::new(413, text).header("content-type", "text/plain"),
        })
    }

    #[tokio::test]
    async fn a_web_page_is_no_acknowledgement() {
        let page = || Response::new(200, "<html>Sign in</html>").header("content-type", "text/html");
        let proxy = MockServer::start(move |_| page());
        let node = MockServer::start(|_| Response::ok());
        let mut write = Sender::of_samples(RemoteWrite {
            client: Client::new(&HttpConfig::default(), "".as_ref()).unwrap(),
            urls: vec![proxy.url("/"), node.url("/")],
            tenant: None,
        });
        assert!(write.send(b"samples").await);
        assert_eq!(node.requests().len(), 1);
    }

    #[tokio::test]
    async fn only_the_413_of_a_node_drops_samples() {
        for (text, is_sent_on) in [
            ("too_large: 9 samples", false),
            ("exceeds client_max_body_size", true),
        ] {
            let first = too_large(text);
            let second = MockServer::start(|_| Response::ok());
            let mut write = Sender::of_samples(RemoteWrite {
                client: Client::new(&HttpConfig::default(), "".as_ref()).unwrap(),
                urls: vec![first.url("/"), second.url("/")],
                tenant: None,
            });
            assert_eq!(write.send(b"samples").await, is_sent_on, "{text}");
            assert_eq!(second.requests().len(), usize::from(is_sent_on));
        }
    }
}
