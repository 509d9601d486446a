//! Sends by remote write to whichever node takes it.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_outgoing::{Client, Request, Response};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Between two rounds over all nodes.
const PAUSE: Duration = Duration::from_secs(2);
const MAX_ANSWER_BYTES: usize = 1 << 20;
/// A request without samples, in snappy.
const EMPTY_WRITE: &[u8] = &[0];

/// Where an agent's samples go.
#[derive(Debug)]
pub struct Receivers {
    /// With the login.
    pub client: Client,
    /// Of remote write, on nodes of one cluster.
    pub urls: Vec<String>,
    /// `None`: the one that the login is for.
    pub tenant: Option<HeaderValue>,
}

impl Receivers {
    /// Returns when a node has taken the request, or has refused some of it for good (`false`). A wrong login or URL
    /// is waited out: somebody can repair it.
    pub(super) async fn send(&mut self, body: &[u8]) -> bool {
        let mut has_warned = false;
        loop {
            for _ in 0..self.urls.len() {
                let answer = self.client.send(self.request(body)).await;
                let error = match &answer {
                    Ok(answer) if answer.status.is_success() => return true,
                    Ok(answer) => format!(
                        "{}: {:.500}",
                        answer.status,
                        String::from_utf8_lossy(&answer.body).trim()
                    ),
                    Err(error) => error.to_string(),
                };
                if let Ok(answer) = &answer
                    && self.refuses_samples(answer).await
                {
                    tracing::warn!(error, "samples were refused");
                    return false;
                }
                if !has_warned {
                    tracing::warn!(error, "a node takes no samples; they wait in the buffer");
                }
                self.urls.rotate_left(1);
            }
            has_warned = true;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Whether a node has judged the samples. A proxy or a wrong port says 400 and 413 too, and another address may
    /// take them. A node answers in plain text, names the limit that it has, and takes an empty request.
    async fn refuses_samples(&self, answer: &Response) -> bool {
        let is_refusal = match answer.status {
            StatusCode::BAD_REQUEST => true,
            StatusCode::PAYLOAD_TOO_LARGE => {
                let text = String::from_utf8_lossy(&answer.body);
                text.contains("max_") || text.contains("a body of at most")
            }
            _ => false,
        };
        let kind = answer.headers.get("content-type").map(HeaderValue::as_bytes);
        if !is_refusal || !kind.is_some_and(|kind| kind.starts_with(b"text/plain")) {
            return false;
        }
        let empty = self.client.send(self.request(EMPTY_WRITE)).await;
        empty.is_ok_and(|answer| answer.status.is_success())
    }

    fn request(&self, body: &[u8]) -> Request {
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/x-protobuf"));
        headers.insert("content-encoding", HeaderValue::from_static("snappy"));
        headers.insert(
            "x-prometheus-remote-write-version",
            HeaderValue::from_static("0.1.0"),
        );
        if let Some(tenant) = &self.tenant {
            headers.insert("x-scope-orgid", tenant.clone());
        }
        Request {
            method: Method::POST,
            url: self.urls[0].clone(),
            headers,
            body: body.to_vec().into(),
            timeout: TIMEOUT,
            max_answer_bytes: MAX_ANSWER_BYTES,
        }
    }
}
