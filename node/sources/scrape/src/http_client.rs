//! The keys of `http_config`, which jobs and kinds of discovery have among their own, and the client made of them.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_outgoing::{Client, Error, HttpConfig, Request, Response};
use quorate_yaml::Fields;
use tokio::sync::OnceCell;

use crate::keys::{Reading, rewrite};

/// Made when it is first needed, and again after a failure: its certificates may come later.
#[derive(Debug, Clone)]
pub(crate) struct HttpClient {
    pub config: HttpConfig,
    folder: PathBuf,
    /// A Unix socket that takes the place of every host.
    socket: Option<PathBuf>,
    client: OnceCell<Client>,
}

impl HttpClient {
    pub(crate) fn read(fields: &mut Fields<'_>, reading: &Reading) -> HttpClient {
        let diagnostics = fields.diagnostics();
        let (mut has_keys, mut may_read) = (false, true);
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
        // A file may be missing here and be on the nodes.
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

    /// For a configuration whose paths are resolved and allowed.
    pub(crate) fn new(config: HttpConfig) -> HttpClient {
        HttpClient {
            config,
            folder: PathBuf::new(),
            socket: None,
            client: OnceCell::new(),
        }
    }

    /// For a Unix socket whose path is allowed.
    pub(crate) fn over_socket(path: PathBuf) -> HttpClient {
        HttpClient {
            socket: Some(path),
            ..HttpClient::new(HttpConfig::default())
        }
    }

    /// The answer, if its status is 200. An error never shows the body: who sees it may not be allowed to ask there.
    pub(crate) async fn get(
        &self,
        url: &str,
        headers: &[(&'static str, &str)],
        timeout: Duration,
        max_answer_bytes: usize,
    ) -> Result<Response, String> {
        let get = (Method::GET, Bytes::new());
        let response = self.send(get, url, headers, timeout, max_answer_bytes).await?;
        match response.status {
            StatusCode::OK => Ok(response),
            status => Err(format!("server returned HTTP status {status}")),
        }
    }

    /// The answer, whatever its status.
    pub(crate) async fn send(
        &self,
        (method, body): (Method, Bytes),
        url: &str,
        headers: &[(&'static str, &str)],
        timeout: Duration,
        max_answer_bytes: usize,
    ) -> Result<Response, String> {
        let client = self.client.get_or_try_init(async || {
            let (config, folder, socket) = (self.config.clone(), self.folder.clone(), self.socket.clone());
            let make = move || match socket {
                Some(path) => Client::over_socket(&path),
                None => Client::new(&config, &folder),
            };
            blocking(make).await
        });
        let client = client.await.map_err(|error| error.to_string())?;
        let mut request = Request {
            method,
            url: url.to_owned(),
            headers: HeaderMap::new(),
            body,
            timeout,
            max_answer_bytes,
        };
        for (name, value) in headers {
            let value = HeaderValue::from_str(value).map_err(|error| format!("{name}: {error}"))?;
            request.headers.insert(*name, value);
        }
        client
            .send(request)
            .await
            .map_err(|error| match (&self.socket, error) {
                (Some(path), Error::Connect { why, .. }) => {
                    format!("can't connect to {}: {why}", path.display())
                }
                (_, error) => error.to_string(),
            })
    }
}

/// `base` with parameters.
pub(crate) fn with_query<'a>(base: &str, parameters: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    match form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish()
    {
        query if query.is_empty() => base.to_owned(),
        query => format!("{base}?{query}"),
    }
}

/// A path as it stands in a URL.
pub(crate) fn escape_path(path: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    path.bytes().map(escape).collect()
}

/// Does what takes long or waits for a disk, aside: heartbeats run on the same workers.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| error.try_into_panic())
    {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime stops.
        Err(Err(_)) => std::future::pending().await,
    }
}
