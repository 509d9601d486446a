//! Creates documents in Elasticsearch or OpenSearch through the `_bulk` API.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use quorate_outgoing::Error;
use quorate_terminal::print::{counted, one_line};
use serde::Deserialize;
use serde_json::json;

use super::endpoint::{Attempts, Endpoint, MAX_ATTEMPTS, REQUEST_TIMEOUT, retry_after};

/// The size limit of a request, unless a single document is larger. Hosted services accept 10 MiB or more.
const REQUEST_BYTES: usize = 4 << 20;
const REQUEST_DOCUMENTS: usize = 2_000;
/// The size limit of a response. It leaves room for an error of several kilobytes in each item.
const MAX_RESPONSE_BYTES: usize = 32 << 20;
const PATH: &str = "/_bulk?filter_path=items.*.status,items.*.error";

/// A document together with its action line, in the form that the body of a `_bulk` request has.
#[derive(Debug)]
pub struct Document(String);

impl Document {
    /// Builds a document from `source`, which is JSON on one line. The action is `create`, which is the only one that a
    /// data stream accepts.
    pub fn new(index: &str, id: &str, source: &str) -> Document {
        let action = json!({"create": {"_index": index, "_id": id}});
        Document(format!("{action}\n{source}\n"))
    }
}

/// The outcome of sending a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The document was stored.
    Created,
    /// The index already has a document with the same id.
    Exists,
    /// The document was not stored, for this reason, and a retry wouldn't change that.
    Refused(String),
}

#[derive(Deserialize)]
struct BulkResponse {
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    create: ItemResult,
}

#[derive(Deserialize)]
struct ItemResult {
    status: u16,
    error: Option<Cause>,
}

#[derive(Deserialize)]
struct Cause {
    #[serde(rename = "type")]
    kind: Option<String>,
    reason: Option<String>,
    caused_by: Option<Box<Cause>>,
}

impl ItemResult {
    fn reason(&self) -> String {
        let causes = std::iter::successors(self.error.as_ref(), |cause| cause.caused_by.as_deref());
        let texts = causes.flat_map(|cause| [&cause.kind, &cause.reason]).flatten();
        let text = texts.fold(format!("status {}", self.status), |all, text| all + ": " + text);
        one_line(&format!("{text:.1000}"))
    }
}

/// The result of one bulk request.
enum Reply {
    Items(Vec<ItemResult>),
    TooLarge(String),
    /// The request failed. It may succeed later, after the given time if there is one.
    Failed(anyhow::Error, Option<Duration>),
}

/// A server with Elasticsearch's bulk API.
pub struct BulkReceiver {
    endpoint: Endpoint,
    max_attempts: Option<u32>,
    /// Whether connection errors are retried. They are retried only after the server has responded once, because until
    /// then a connection error more likely means a wrong URL. With `never_gives_up`, they are retried from the start.
    known: bool,
    /// The current size limit of a request. It shrinks when the server refuses a request as too large.
    request_bytes: usize,
}

impl BulkReceiver {
    /// Creates a receiver for `url`, which is given without `/_bulk`. `config` is a file in the format of Prometheus's
    /// `http_config`. With `never_gives_up`, the receiver waits indefinitely for a server that is down or overloaded.
    ///
    /// # Errors
    /// If the URL or the file is invalid.
    pub fn new(
        url: &str,
        config: Option<&Path>,
        timeout: Duration,
        never_gives_up: bool,
    ) -> anyhow::Result<BulkReceiver> {
        ensure!(
            !url.contains('@'),
            "other users can see a command line, so put the login into --http-config-file, not into the URL"
        );
        ensure!(
            (url.starts_with("http://") || url.starts_with("https://")) && !url.contains(['?', '#']),
            "expected a URL such as https://elasticsearch:9200, without a query"
        );
        let url = url.trim_end_matches('/').trim_end_matches("/_bulk").to_owned() + PATH;
        Ok(BulkReceiver {
            endpoint: Endpoint::new(&url, config, timeout.max(REQUEST_TIMEOUT))?,
            max_attempts: (!never_gives_up).then_some(MAX_ATTEMPTS),
            known: never_gives_up,
            request_bytes: REQUEST_BYTES,
        })
    }

    /// Sends documents in as many requests as they need, and returns the outcome of each.
    ///
    /// # Errors
    /// If a whole request is refused permanently, or the attempts are used up. Some documents may be stored.
    pub async fn create(&mut self, documents: &[Document]) -> anyhow::Result<Vec<Outcome>> {
        let mut outcomes = vec![None; documents.len()];
        let mut pending = VecDeque::from_iter(0..documents.len());
        let mut attempts = Attempts::new(self.max_attempts);
        while !pending.is_empty() {
            let mut body = String::new();
            let mut sent = Vec::new();
            while let Some(&at) = pending.front().filter(|_| sent.len() < REQUEST_DOCUMENTS)
                && (sent.is_empty() || body.len() + documents[at].0.len() <= self.request_bytes)
            {
                body.push_str(&documents[at].0);
                sent.extend(pending.pop_front());
            }
            let body_bytes = body.len();
            let mut failure = None;
            match self.post(body, sent.len()).await? {
                Reply::Items(items) => {
                    for (&at, item) in sent.iter().zip(items) {
                        outcomes[at] = match item.status {
                            200..300 => Some(Outcome::Created),
                            409 => Some(Outcome::Exists),
                            429 | 500.. => {
                                failure.get_or_insert_with(|| {
                                    (anyhow!("a document has {}", item.reason()), None)
                                });
                                None
                            }
                            _ => Some(Outcome::Refused(item.reason())),
                        };
                    }
                }
                Reply::TooLarge(why) if sent.len() == 1 => outcomes[sent[0]] = Some(Outcome::Refused(why)),
                Reply::TooLarge(_) => self.request_bytes = body_bytes / 2,
                Reply::Failed(error, wait) => failure = Some((error, wait)),
            }
            if sent.iter().any(|at| outcomes[*at].is_some()) {
                attempts = Attempts::new(self.max_attempts);
            }
            for at in sent.into_iter().rev().filter(|at| outcomes[*at].is_none()) {
                pending.push_front(at);
            }
            if let Some((error, wait)) = failure {
                attempts.pause(error, wait).await?;
            }
        }
        Ok(outcomes.into_iter().flatten().collect())
    }

    async fn post(&mut self, body: String, documents: usize) -> anyhow::Result<Reply> {
        let headers = [("content-type", "application/x-ndjson")];
        let response = match self
            .endpoint
            .post(&headers, body.into(), MAX_RESPONSE_BYTES)
            .await
        {
            Ok(response) => response,
            Err(error @ Error::Connect { .. }) if !self.known => return Err(error.into()),
            Err(error) if error.is_passing() => return Ok(Reply::Failed(error.into(), None)),
            Err(error) => return Err(error.into()),
        };
        self.known = true;
        let summary = || one_line(&self.endpoint.summary(&response));
        match response.status.as_u16() {
            200 => {}
            413 => return Ok(Reply::TooLarge(summary())),
            408 | 429 | 500.. => return Ok(Reply::Failed(anyhow!(summary()), retry_after(&response))),
            401 | 403 => bail!("{}; check the credentials in --http-config-file", summary()),
            _ => bail!(summary()),
        }
        // Validate the body, because a proxy may respond with 200 and a login page.
        let parsed = serde_json::from_slice::<BulkResponse>(&response.body).ok();
        let items = parsed.map(|parsed| parsed.items);
        let items = items.filter(|items| items.len() == documents).with_context(|| {
            let expected = counted(documents as u64, "item");
            format!("expected a response of _bulk with {expected}, but {}", summary())
        })?;
        Ok(Reply::Items(items.into_iter().map(|item| item.create).collect()))
    }
}
