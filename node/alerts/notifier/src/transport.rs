//! Gives one attempt access to the node's network and files.

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;
use quorate_alerting::notify::{Mail, Method, Pending, Request, ServiceResponse, Transport, Verdict};
use quorate_outgoing::{Client, Error, HttpConfig};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::Instant;

use crate::{NetworkNotifier, mail};

/// The maximum number of bytes that are read of a response's body. If the body is longer, the outcome is decided by the
/// status alone.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// How long the body of a response is waited for once its status is known.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// The total time for which the templates of an attempt may run. Waiting for the network or a disk doesn't count.
const RENDER_TIME: Duration = Duration::from_secs(10);
/// Once an attempt has rendered for this long, its remaining templates run in `block_in_place`, so that they block no
/// other task.
const MAX_INLINE_TIME: Duration = Duration::from_millis(20);
/// The size limit for a file with a secret.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The size limits of the caches. A full cache is emptied, which also removes the entries of old configurations. A
/// token isn't cached if it and its key together exceed `MAX_TOKEN_BYTES`.
const MAX_CLIENTS: usize = 256;
const MAX_TOKENS: usize = 1_024;
const MAX_TOKEN_BYTES: usize = 8 << 10;

pub(crate) struct NodeTransport<'a> {
    notifier: &'a NetworkNotifier,
    /// When the attempt ends.
    deadline: Instant,
    /// The time after which no more templates are run. It leaves enough time to send a plain text instead.
    render_until: Mutex<std::time::Instant>,
}

impl<'a> NodeTransport<'a> {
    pub(crate) fn new(notifier: &'a NetworkNotifier, timeout: Duration) -> NodeTransport<'a> {
        NodeTransport {
            notifier,
            deadline: Instant::now() + timeout,
            render_until: Mutex::new(std::time::Instant::now() + RENDER_TIME),
        }
    }

    /// Awaits `work`, and postpones `render_until` by the time that it took, because waiting doesn't count as
    /// rendering.
    fn waiting<'b, T>(&'b self, work: impl Future<Output = T> + Send + 'b) -> Pending<'b, T> {
        Box::pin(async move {
            let began = std::time::Instant::now();
            let done = work.await;
            *self.render_until.lock() += began.elapsed();
            done
        })
    }

    /// Returns the time until the deadline. It is rounded down to whole milliseconds, because it appears in error
    /// messages.
    fn time_left(&self) -> Duration {
        let left = self.deadline.saturating_duration_since(Instant::now());
        Duration::new(left.as_secs(), left.subsec_millis() * 1_000_000)
    }

    async fn client(&self, config: &HttpConfig) -> Result<Client, Verdict> {
        if let Some(client) = self.notifier.clients.lock().get(config) {
            return Ok(client.clone());
        }
        // Creating a client reads certificates from disk. A failure is retried, because an operator can repair the
        // files.
        let own = config.clone();
        let folder = self.notifier.folder.clone();
        let client =
            spawn_blocking(move || Client::new(&own, &folder).map_err(LoadError::HttpConfig)).await?;
        let mut clients = self.notifier.clients.lock();
        if clients.len() >= MAX_CLIENTS {
            clients.clear();
        }
        Ok(clients.entry(config.clone()).or_insert(client).clone())
    }

    async fn exchange(&self, config: &HttpConfig, request: Request) -> Result<ServiceResponse, Verdict> {
        let client = self.client(config).await?;
        let request = quorate_outgoing::Request {
            method: match request.method {
                Method::Get => http::Method::GET,
                Method::Post => http::Method::POST,
                Method::Put => http::Method::PUT,
            },
            url: request.url,
            headers: headers(request.headers)?,
            body: request.body.into(),
            timeout: self.time_left(),
            max_response_bytes: MAX_RESPONSE_BYTES,
        };
        let response = client.send_for_status(request, BODY_TIMEOUT).await;
        let (response, is_whole) = response.map_err(|error| match error {
            Error::Broken { .. } | Error::Timeout { .. } => Verdict::Unknown(error.to_string()),
            // Other errors are retried, because the server may become reachable and certificates may be replaced.
            _ => Verdict::Later(error.to_string()),
        })?;
        let retry_after = response.headers.get(http::header::RETRY_AFTER);
        Ok(ServiceResponse {
            status: response.status.as_u16(),
            body: String::from_utf8_lossy(&response.body).into_owned(),
            is_cut: !is_whole,
            retry_after: retry_after
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
                .to_owned(),
        })
    }
}

impl Transport for NodeTransport<'_> {
    fn http<'a>(
        &'a self,
        config: &'a HttpConfig,
        request: Request,
    ) -> Pending<'a, Result<ServiceResponse, Verdict>> {
        self.waiting(self.exchange(config, request))
    }

    fn mail(&self, mail: Mail) -> Pending<'_, Verdict> {
        Box::pin(mail::send(mail, &self.notifier.folder, self.time_left()))
    }

    fn read_file<'a>(&'a self, path: &'a str) -> Pending<'a, Result<String, Verdict>> {
        let path = self.notifier.folder.join(path);
        self.waiting(spawn_blocking(move || {
            read_text(&path).map_err(|source| LoadError::File { path, source })
        }))
    }

    fn cached_token(&self, key: &str) -> Option<String> {
        self.notifier.tokens.lock().get(key).cloned()
    }

    fn cache_token(&self, key: &str, token: &str) {
        let mut tokens = self.notifier.tokens.lock();
        if tokens.len() >= MAX_TOKENS {
            tokens.clear();
        }
        if key.len() + token.len() <= MAX_TOKEN_BYTES {
            tokens.insert(key.to_owned(), token.to_owned());
        }
    }

    fn may_render(&self) -> bool {
        std::time::Instant::now() < *self.render_until.lock()
    }

    fn compute(&self, work: &mut dyn FnMut()) {
        let left = self
            .render_until
            .lock()
            .saturating_duration_since(std::time::Instant::now());
        if RENDER_TIME.saturating_sub(left) > MAX_INLINE_TIME {
            block_in_place(work)
        } else {
            work()
        }
    }
}

fn headers(given: Vec<(String, String)>) -> Result<HeaderMap, Verdict> {
    let mut headers = HeaderMap::new();
    for (name, value) in given {
        let (Ok(known), Ok(value)) = (
            name.parse::<HeaderName>(),
            HeaderValue::from_bytes(value.as_bytes()),
        ) else {
            return Err(Verdict::Never(format!(
                "the header {name} has a line break or another control character"
            )));
        };
        headers.insert(known, value);
    }
    Ok(headers)
}

fn read_text(path: &Path) -> std::io::Result<String> {
    let mut text = String::new();
    std::fs::File::open(path)?
        .take(MAX_FILE_BYTES + 1)
        .read_to_string(&mut text)?;
    if text.len() as u64 > MAX_FILE_BYTES {
        return Err(std::io::Error::other(format!(
            "it has more than {MAX_FILE_BYTES} bytes"
        )));
    }
    Ok(text)
}

/// Runs CPU-bound work after moving this thread's other tasks, such as heartbeats, to another thread.
pub(crate) fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Runs file I/O on a blocking thread. An operator can repair a file, so a failure is retried.
async fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LoadError> + Send + 'static,
) -> Result<T, Verdict> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done.map_err(|error| Verdict::Later(error.to_string())),
        Err(error) => Err(Verdict::Later(error.to_string())),
    }
}

/// Why something that the configuration names can't be loaded from disk.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error("http_config: {0}")]
    HttpConfig(quorate_outgoing::Error),
    #[error("can't read {}: {source}", path.display())]
    File {
        path: std::path::PathBuf,
        source: std::io::Error,
    },
}
