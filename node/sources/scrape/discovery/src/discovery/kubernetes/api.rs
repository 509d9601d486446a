//! The requests of the Kubernetes API.

use std::time::Duration;

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderMap, Method, StatusCode};
use quorate_outgoing::{Error, StreamedResponse};
use serde_json::Value;

use crate::discovery::discoverer::TIMEOUT;
use crate::discovery::json::JsonError;
use crate::discovery::meta::text;
use crate::http_client::{HttpClient, HttpError, blocking, with_query};

const VERSION: &str = "/metadata/resourceVersion";
const OBJECTS_PER_PAGE: usize = 500;
/// The size limit for one object, which is more than etcd stores.
pub const MAX_OBJECT_BYTES: usize = 4 << 20;

/// The parameters of a request that select objects.
pub type Selector = Vec<(&'static str, String)>;

/// Why a request failed. The error of a read never quotes the response, because a tenant can direct a read at any
/// server, and could learn that server's data from the error. The error of a write may quote the response, because
/// tenants can't choose the server that a write goes to.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// There is no response, or the response has a status that no other variant covers.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The server is overloaded or broken: the status is 429 or 5xx.
    #[error("{}", HttpError::Status(*status))]
    Unavailable {
        /// The status of the response.
        status: StatusCode,
        /// The response's header `Retry-After`.
        retry_after: Option<Duration>,
    },
    /// The status is 403: the account lacks the permission for a read.
    #[error(
        "{}; the account needs `list` and `watch` there",
        HttpError::Status(StatusCode::FORBIDDEN)
    )]
    Forbidden,
    /// The server doesn't know the object, or its kind.
    #[error("{}", HttpError::Status(StatusCode::NOT_FOUND))]
    NotFound,
    /// The server has refused a change.
    #[error("{}: {message}", HttpError::Status(*status))]
    Refused {
        /// The status of the response.
        status: StatusCode,
        /// The server's reason.
        message: String,
    },
    /// The response is not JSON.
    #[error(transparent)]
    Json(#[from] JsonError),
    /// The response to `list` has no items.
    #[error("the answer is no list of objects")]
    NoList,
    /// One event of a watch exceeds [`Collection::max_bytes`].
    #[error("an object is larger than scrape.max_body_bytes")]
    TooLarge,
    /// The server can't continue a watch, so the objects have to be listed again.
    #[error("the watch has expired")]
    Expired,
    /// The server has ended a watch with an event that is neither a change nor an expiry.
    #[error("the watch has ended with the error code {code}")]
    Ended {
        /// The HTTP status in the event.
        code: u64,
        /// The event's `retryAfterSeconds`, if the code is 429.
        retry_after: Option<Duration>,
    },
}

impl ApiError {
    fn of_response(status: StatusCode, headers: &HeaderMap) -> ApiError {
        match status {
            StatusCode::FORBIDDEN => ApiError::Forbidden,
            StatusCode::NOT_FOUND => ApiError::NotFound,
            _ if status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error() => {
                let seconds = headers
                    .get(RETRY_AFTER)
                    .and_then(|value| value.to_str().ok()?.parse().ok());
                ApiError::Unavailable {
                    status,
                    retry_after: seconds.map(Duration::from_secs),
                }
            }
            _ => ApiError::Http(HttpError::Status(status)),
        }
    }

    fn of_event(status: &Value) -> ApiError {
        match status["code"].as_u64().unwrap_or_default() {
            410 => ApiError::Expired,
            code => {
                let seconds = status["details"]["retryAfterSeconds"].as_u64();
                ApiError::Ended {
                    code,
                    retry_after: seconds.filter(|_| code == 429).map(Duration::from_secs),
                }
            }
        }
    }

    /// Whether the error is a conflict: the object to create already exists, or the object to change has another
    /// version.
    pub fn is_conflict(&self) -> bool {
        matches!(self, ApiError::Refused { status, .. } if *status == StatusCode::CONFLICT)
    }

    /// Whether a watch that has failed with this error can resume at its last version. After any other error, resuming
    /// at that version could fail for ever.
    pub(super) fn is_transient(&self) -> bool {
        matches!(
            self,
            ApiError::Http(HttpError::Client(_))
                | ApiError::Unavailable {
                    status: StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE,
                    ..
                }
                | ApiError::Ended { code: 429, .. }
        )
    }

    /// How long the server has asked the client to wait.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        match self {
            ApiError::Unavailable { retry_after, .. } | ApiError::Ended { retry_after, .. } => *retry_after,
            _ => None,
        }
    }
}

/// The objects of one kind, in one namespace or in all.
pub struct Collection {
    /// The API path.
    pub path: String,
    /// The selector that chooses among the objects at the path.
    pub selector: Selector,
    /// The maximum size of one page of a list, and of one event of a watch.
    pub max_bytes: usize,
}

/// An API server, and the client for it.
pub struct Api {
    pub(super) url: String,
    pub(super) client: HttpClient,
}

impl Api {
    /// Gets the object at a path, whose parts must be escaped already.
    pub async fn get(&self, path: &str, max_bytes: usize) -> Result<Value, ApiError> {
        let url = format!("{}{path}", self.url);
        let headers = [("accept", "application/json")];
        let get = (Method::GET, Bytes::new());
        let response = self.client.send(get, &url, &headers, TIMEOUT, max_bytes).await?;
        if response.status != StatusCode::OK {
            return Err(ApiError::of_response(response.status, &response.headers));
        }
        Ok(blocking(move || serde_json::from_slice(&response.body).map_err(JsonError::from)).await?)
    }

    /// Creates an object in the collection at a path.
    pub async fn create(&self, path: &str, object: &Value) -> Result<(), ApiError> {
        self.change(Method::POST, path, "application/json", object).await
    }

    /// Changes an object by a merge patch.
    pub async fn patch(&self, path: &str, patch: &Value) -> Result<(), ApiError> {
        self.change(Method::PATCH, path, "application/merge-patch+json", patch)
            .await
    }

    /// Deletes an object, with the API's `DeleteOptions`.
    pub async fn delete(&self, path: &str, options: &Value) -> Result<(), ApiError> {
        self.change(Method::DELETE, path, "application/json", options)
            .await
    }

    async fn change(&self, method: Method, path: &str, media: &str, body: &Value) -> Result<(), ApiError> {
        let url = format!("{}{path}", self.url);
        let request = (method, body.to_string().into());
        let headers = [("accept", "application/json"), ("content-type", media)];
        let sent = self
            .client
            .send(request, &url, &headers, TIMEOUT, MAX_OBJECT_BYTES);
        let response = sent.await?;
        match response.status {
            status if status.is_success() => Ok(()),
            StatusCode::NOT_FOUND => Err(ApiError::NotFound),
            status => {
                let reason = serde_json::from_slice(&response.body).unwrap_or_default();
                let message = text(&reason, "/message").chars().take(1_000).collect();
                Err(ApiError::Refused { status, message })
            }
        }
    }

    /// Lists all objects, and returns the version at which a watch continues. `convert` runs on a blocking thread, page
    /// by page.
    pub async fn list<T: Send + 'static>(
        &self,
        collection: &Collection,
        convert: impl Fn(Value) -> T + Copy + Send + 'static,
    ) -> Result<(Vec<T>, String), ApiError> {
        let mut objects = Vec::new();
        let mut next = String::new();
        let mut limit = OBJECTS_PER_PAGE;
        loop {
            let path = collection.path_with(&[("limit", &limit.to_string()), ("continue", &next)]);
            let mut page = match self.get(&path, collection.max_bytes).await {
                // Retry with smaller pages, so that a few large objects don't keep all others from being listed.
                Err(ApiError::Http(HttpError::Client(Error::TooLong { .. }))) if limit > 1 => {
                    limit = limit.div_ceil(10);
                    continue;
                }
                page => page?,
            };
            let items = page.get_mut("items").ok_or(ApiError::NoList)?;
            let items = items.as_array_mut().map(std::mem::take).unwrap_or_default();
            objects.extend(blocking(move || items.into_iter().map(convert).collect::<Vec<T>>()).await);
            next = text(&page, "/metadata/continue").into();
            if next.is_empty() {
                return Ok((objects, text(&page, VERSION).into()));
            }
        }
    }

    /// Begins a watch for the changes after a version. The server is asked to end it after `duration`.
    pub(super) async fn watch(
        &self,
        collection: &Collection,
        version: String,
        duration: Duration,
    ) -> Result<Watch, ApiError> {
        let path = collection.path_with(&[
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("timeoutSeconds", &duration.as_secs().to_string()),
            ("resourceVersion", &version),
        ]);
        let response = self
            .client
            .stream(&format!("{}{path}", self.url), duration + TIMEOUT)
            .await?;
        match response.status {
            StatusCode::OK => Ok(Watch {
                version,
                response: Some(response),
                unread: Vec::new(),
                max_bytes: collection.max_bytes,
            }),
            StatusCode::GONE => Err(ApiError::Expired),
            status => Err(ApiError::of_response(status, &response.headers)),
        }
    }
}

impl Collection {
    fn path_with(&self, parameters: &[(&str, &str)]) -> String {
        let selector = self.selector.iter().map(|(name, value)| (*name, &**value));
        let all = selector.chain(parameters.iter().copied());
        with_query(&self.path, all.filter(|(_, value)| !value.is_empty()))
    }
}

/// A change of one object.
pub struct Event<T> {
    /// Whether the object is gone. Otherwise it is new or has changed.
    pub is_deleted: bool,
    /// The last state of the object.
    pub object: T,
}

/// A running watch.
pub(super) struct Watch {
    /// The version of the last event, at which the next watch continues.
    pub version: String,
    /// The streamed response, or `None` once the watch has ended.
    response: Option<StreamedResponse>,
    /// The bytes of the next event that have arrived so far. Each event is a line.
    unread: Vec<u8>,
    max_bytes: usize,
}

impl Watch {
    /// Waits for the next events, or returns `None` if the server has ended the watch. `convert` runs on a blocking
    /// thread.
    pub(super) async fn events<T: Send + 'static>(
        &mut self,
        convert: impl Fn(Value) -> T + Send + 'static,
    ) -> Result<Option<Vec<Event<T>>>, ApiError> {
        let Some(lines) = self.lines().await? else {
            return Ok(None);
        };
        let mut version = self.version.clone();
        let parse = move || {
            let mut events = Vec::new();
            for event in serde_json::Deserializer::from_slice(&lines).into_iter::<Value>() {
                let mut event = event.map_err(JsonError::from)?;
                let object = event.get_mut("object").map(Value::take).unwrap_or_default();
                if !text(&object, VERSION).is_empty() {
                    version = text(&object, VERSION).into();
                }
                let is_deleted = match event["type"].as_str() {
                    Some("BOOKMARK") => continue,
                    Some("ADDED" | "MODIFIED") => false,
                    Some("DELETED") => true,
                    _ => return Err(ApiError::of_event(&object)),
                };
                events.push(Event {
                    is_deleted,
                    object: convert(object),
                });
            }
            Ok((events, version))
        };
        let (events, version) = blocking(parse).await?;
        self.version = version;
        Ok(Some(events))
    }

    /// Returns the next complete lines. At the end of the response, returns the remaining bytes, and after that `None`.
    async fn lines(&mut self) -> Result<Option<Vec<u8>>, ApiError> {
        let Some(response) = &mut self.response else {
            return Ok(None);
        };
        while let Some(chunk) = response.chunk().await.map_err(HttpError::from)? {
            if let Some(end) = chunk.iter().rposition(|byte| *byte == b'\n') {
                self.unread.extend_from_slice(&chunk[..end]);
                return Ok(Some(std::mem::replace(
                    &mut self.unread,
                    chunk[end + 1..].to_vec(),
                )));
            }
            self.unread.extend_from_slice(&chunk);
            if self.unread.len() > self.max_bytes {
                return Err(ApiError::TooLarge);
            }
        }
        self.response = None;
        Ok(Some(std::mem::take(&mut self.unread)))
    }
}
