//! Sends by remote write to whichever node takes it.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_outgoing::{Client, Request};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Between two rounds over all nodes.
const PAUSE: Duration = Duration::from_secs(2);
const MAX_ANSWER_BYTES: usize = 1 << 20;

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
                if answer.is_ok_and(|answer| {
                    matches!(
                        answer.status,
                        StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE
                    )
                }) {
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
