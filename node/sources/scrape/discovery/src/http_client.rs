//! The keys of Prometheus's `http_config`, and the HTTP client that is built from them. Jobs and discovery sources have
//! these keys inline, beside their own.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_outgoing::{Client, Error, HttpConfig, Request, Response, StreamedResponse};
use quorate_yaml::Fields;
use tokio::sync::OnceCell;

use crate::keys::{Reading, rewrite};

/// Why a request has no usable response. It never quotes the body: a user who sees the error may have no access to
/// the server.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The client can't be built, or the request failed.
    #[error(transparent)]
    Client(#[from] Error),
    /// A header has a value that HTTP doesn't allow.
    #[error("{name}: {source}")]
    Header {
        /// The name of the header.
        name: &'static str,
        /// What is wrong with the header's value.
        source: http::header::InvalidHeaderValue,
    },
    /// A Unix socket accepts no connection.
    #[error("can't connect to {}: {why}", path.display())]
    Socket {
        /// The path of the socket.
        path: PathBuf,
        /// The operating system's message.
        why: String,
    },
    /// The status is not 200. The text is Prometheus's.
    #[error("server returned HTTP status {0}")]
    Status(StatusCode),
}

/// An HTTP client that is built at its first use. If building it fails, the next use tries again, because its
/// certificate files may appear later.
#[derive(Debug, Clone)]
pub struct HttpClient {
    /// The keys that the client is built from.
    pub config: HttpConfig,
    folder: PathBuf,
    /// A Unix socket to connect to instead of any host.
    socket: Option<PathBuf>,
    client: OnceCell<Client>,
}

impl HttpClient {
    pub(crate) fn read(fields: &mut Fields<'_>, reading: &Reading) -> HttpClient {
        let diagnostics = fields.diagnostics();
        let mut has_keys = false;
        let mut may_read = true;
        let config = HttpConfig::take(fields, |key, node| {
            has_keys = true;
            rewrite(
                &mut node.clone(),
                &mut vec![key.into()],
                &mut |keys, node, text| {
                    if keys
                        .last()
                        .is_some_and(|key| key == "files" || (key.ends_with("_file") && !text.is_empty()))
                    {
                        may_read &= reading.file(node, text, diagnostics).is_some();
                    }
                    String::new()
                },
            );
        });
        let is_checked = reading.checks_logins && may_read && has_keys;
        // Report only errors in the configuration itself, and not errors of reading files. A file may be missing on
        // this machine but exist on the nodes.
        if is_checked && let Err(Error::Config(what)) = Client::new(&config, &reading.folder) {
            fields.error(what);
        }
        HttpClient {
            config,
            folder: reading.folder.clone(),
            socket: None,
            client: OnceCell::new(),
        }
    }

    /// Creates a client. The caller must have resolved the paths in `config`, and checked that they are allowed.
    pub(crate) fn new(config: HttpConfig) -> HttpClient {
        HttpClient {
            config,
            folder: PathBuf::new(),
            socket: None,
            client: OnceCell::new(),
        }
    }

    /// Creates a client for a Unix socket. The caller must have checked that the path is allowed.
    pub(crate) fn over_socket(path: PathBuf) -> HttpClient {
        HttpClient {
            socket: Some(path),
            ..HttpClient::new(HttpConfig::default())
        }
    }

    /// Gets a URL, and fails unless the status is 200.
    #[inline]
    pub async fn get(
        &self,
        url: &str,
        headers: &[(&'static str, &str)],
        timeout: Duration,
        max_response_bytes: usize,
    ) -> Result<Response, HttpError> {
        let get = (Method::GET, Bytes::new());
        let response = self.send(get, url, headers, timeout, max_response_bytes).await?;
        match response.status {
            StatusCode::OK => Ok(response),
            status => Err(HttpError::Status(status)),
        }
    }

    /// Sends a request, and returns the response whatever its status.
    #[inline]
    pub(crate) async fn send(
        &self,
        (method, body): (Method, Bytes),
        url: &str,
        headers: &[(&'static str, &str)],
        timeout: Duration,
        max_response_bytes: usize,
    ) -> Result<Response, HttpError> {
        let client = self.client().await?;
        let mut request = Request {
            method,
            url: url.to_owned(),
            headers: HeaderMap::new(),
            body,
            timeout,
            max_response_bytes,
        };
        for (name, value) in headers {
            let value = HeaderValue::from_bytes(value.as_bytes())
                .map_err(|source| HttpError::Header { name, source })?;
            request.headers.insert(*name, value);
        }
        client
            .send(request)
            .await
            .map_err(|error| match (&self.socket, error) {
                (Some(path), Error::Connect { why, .. }) => HttpError::Socket {
                    path: path.clone(),
                    why,
                },
                (_, error) => error.into(),
            })
    }

    /// Gets a URL, and returns the response whatever its status. The body can be read as it arrives.
    pub(crate) async fn stream(&self, url: &str, timeout: Duration) -> Result<StreamedResponse, HttpError> {
        let request = Request {
            method: Method::GET,
            url: url.to_owned(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            timeout,
            max_response_bytes: usize::MAX,
        };
        Ok(self.client().await?.stream(request).await?)
    }

    #[inline]
    async fn client(&self) -> Result<&Client, Error> {
        let client = self.client.get_or_try_init(async || {
            let config = self.config.clone();
            let folder = self.folder.clone();
            let socket = self.socket.clone();
            let make = move || match socket {
                Some(path) => Client::over_socket(&path),
                None => Client::new(&config, &folder),
            };
            blocking(make).await
        });
        client.await
    }
}

/// Returns `base` with these query parameters.
pub fn with_query<'a>(base: &str, parameters: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    match form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish()
    {
        query if query.is_empty() => base.to_owned(),
        query => format!("{base}?{query}"),
    }
}

/// Escapes a path for use in a URL.
pub fn escape_path(path: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~')
        .remove(b'$')
        .remove(b'&')
        .remove(b'+')
        .remove(b',')
        .remove(b'/')
        .remove(b':')
        .remove(b';')
        .remove(b'=')
        .remove(b'@');
    utf8_percent_encode(path, ESCAPED).to_string()
}

/// Runs slow or blocking work on another thread, so that it doesn't delay Raft's heartbeats on the runtime's workers.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| error.try_into_panic())
    {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, so wait until this task is dropped.
        Err(Err(_)) => std::future::pending().await,
    }
}
