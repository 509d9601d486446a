//! Sends one request to one server and receives the response. Connections use the current contents of the certificate
//! files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::PROXY_AUTHORIZATION;
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::ProxyKeys;
use crate::connector::Connector;
use crate::error::{MAX_HEAD_BYTES, MAX_HEADERS, explain};
use crate::proxy::Proxies;
use crate::target::Target;
use crate::tls::{Material, TlsSources};
use crate::{Error, TlsConfig};

/// The timeout for connecting. If a host has several addresses, this time is divided among them.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an idle connection is kept. It is longer than common scrape intervals, so that each request can reuse the
/// previous connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// An HTTP/2 server that has been silent for this long is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

type Connections = legacy::Client<Connector, Full<Bytes>>;

/// A pool of connections to any servers, all made with the same TLS and proxy settings.
pub(crate) struct Transport {
    tls: TlsSources,
    proxies: Arc<Proxies>,
    current: Mutex<Current>,
}

struct Current {
    material: Material,
    connector: Connector,
    connections: Connections,
    /// Why the changed certificate files can't be used. The message is kept so that the same error is logged only once.
    complaint: Option<String>,
}

/// The time by which a response must have arrived.
#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    at: Instant,
    timeout: Duration,
}

impl Deadline {
    pub(crate) fn after(timeout: Duration) -> Deadline {
        Deadline {
            // Cap the timeout at a year, so that the addition can't overflow.
            at: Instant::now() + timeout.min(Duration::from_secs(86_400 * 365)),
            timeout,
        }
    }

    /// Returns this deadline, or `timeout` from now if that is earlier.
    pub(crate) fn within(self, timeout: Duration) -> Deadline {
        std::cmp::min_by_key(self, Deadline::after(timeout), |deadline| deadline.at)
    }

    async fn keep<T>(self, to: &Target, work: impl Future<Output = T>) -> Result<T, Error> {
        let late = |_| Error::Timeout {
            server: to.server(),
            timeout: self.timeout,
        };
        timeout_at(self.at, work).await.map_err(late)
    }
}

impl Transport {
    pub(crate) fn new(
        tls: Option<&TlsConfig>,
        proxy: ProxyKeys<'_>,
        folder: &Path,
        speaks_http2: bool,
    ) -> Result<Transport, Error> {
        let tls = TlsSources::new(tls.unwrap_or(&TlsConfig::default()), folder, speaks_http2)?;
        let proxies = Arc::new(Proxies::new(proxy, |name| std::env::var(name).ok())?);
        let current = Mutex::new(Current::new(&tls, tls.read()?, &proxies)?);
        Ok(Transport {
            tls,
            proxies,
            current,
        })
    }

    /// Sends every request to the Unix socket at `path`.
    pub(crate) fn over_socket(mut self, path: PathBuf) -> Transport {
        let current = self.current.get_mut();
        current.connector.socket = Some(path);
        current.connections = connections(&current.connector);
        self
    }

    /// Reloads the certificates if their files have changed, and uses new connections from then on. If the new
    /// certificates are unusable, the old ones stay in use.
    fn renew(&self) {
        let renewed = self.tls.read().and_then(|material| {
            if self.current.lock().material == material {
                return Ok(None);
            }
            Current::new(&self.tls, material, &self.proxies).map(Some)
        });
        let mut current = self.current.lock();
        match renewed {
            Ok(None) => current.complaint = None,
            Ok(Some(renewed)) => *current = renewed,
            Err(error) => {
                let complaint = error.to_string();
                if current.complaint.as_ref() != Some(&complaint) {
                    tracing::warn!("changed certificates aren't used: {complaint}");
                    current.complaint = Some(complaint);
                }
            }
        }
    }

    /// Reloads the certificates if their files have changed, and returns the connector that uses them. The call blocks,
    /// because it reads the files.
    pub(crate) fn connector(&self) -> Connector {
        self.renew();
        self.current.lock().connector.clone()
    }

    /// Sends a request. The response's body is still to be read.
    pub(crate) async fn exchange(
        self: &Arc<Transport>,
        to: &Target,
        mut request: http::Request<Full<Bytes>>,
        deadline: Deadline,
    ) -> Result<http::Response<Incoming>, Error> {
        if to.is_encrypted() {
            let transport = self.clone();
            blocking(move || transport.renew()).await;
        } else if let Some(login) = self
            .proxies
            .to(&to.uri)
            .as_ref()
            .and_then(|proxy| proxy.basic_auth())
        {
            // This request goes to the proxy in plain text, so it carries the proxy's login itself. With a tunnel, the
            // login is in the `CONNECT` request instead.
            request.headers_mut().insert(PROXY_AUTHORIZATION, login.clone());
        }
        let connections = self.current.lock().connections.clone();
        let sent = deadline.keep(to, connections.request(request)).await?;
        sent.map_err(|error| {
            let server = to.server();
            let host = to.uri.host().unwrap_or_default();
            if error.is_connect() {
                let why = explain(&error, host).to_string();
                return Error::Connect { server, why };
            }
            Error::broken(&error, server, host)
        })
    }
}

/// Reads a response to its end.
pub(crate) async fn read(
    to: &Target,
    body: Incoming,
    max_bytes: usize,
    deadline: Deadline,
) -> Result<Bytes, Error> {
    let body = Limited::new(body, max_bytes).collect();
    let server = to.server();
    match deadline.keep(to, body).await? {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(Error::TooLong { server, max_bytes }),
        Err(error) => Err(Error::broken(&*error, server, to.uri.host().unwrap_or_default())),
    }
}

/// The next bytes of a body, or `None` at its end.
pub(crate) async fn read_next(
    to: &Target,
    body: &mut Incoming,
    deadline: Deadline,
) -> Result<Option<Bytes>, Error> {
    match deadline.keep(to, body.frame()).await? {
        None => Ok(None),
        Some(Ok(frame)) => Ok(Some(frame.into_data().unwrap_or_default())),
        Some(Err(error)) => Err(Error::broken(
            &error,
            to.server(),
            to.uri.host().unwrap_or_default(),
        )),
    }
}

/// Reads as much of a body as arrives in time, up to `max_bytes`. Also returns whether that is the whole body.
pub(crate) async fn read_start(mut body: Incoming, max_bytes: usize, deadline: Deadline) -> (Bytes, bool) {
    let mut start = Vec::new();
    let is_whole = loop {
        match timeout_at(deadline.at, body.frame()).await {
            Ok(None) => break true,
            Ok(Some(Ok(frame))) => start.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Ok(Some(Err(_))) | Err(_) => break false,
        }
        if start.len() > max_bytes {
            start.truncate(max_bytes);
            break false;
        }
    };
    (start.into(), is_whole)
}

/// Runs work that waits for a disk on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The task was cancelled because the runtime is shutting down. Nobody waits for the result any more, so
            // this future never completes.
            Err(_) => std::future::pending().await,
        },
    }
}

impl Current {
    fn new(tls: &TlsSources, material: Material, proxies: &Arc<Proxies>) -> Result<Current, Error> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = Connector {
            tcp,
            tls: tls.build(&material)?,
            server_name: tls.server_name.clone(),
            proxies: proxies.clone(),
            socket: None,
        };
        Ok(Current {
            material,
            connections: connections(&connector),
            connector,
            complaint: None,
        })
    }
}

fn connections(connector: &Connector) -> Connections {
    legacy::Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        // The following options are for compatibility with small devices. Such devices match header names like
        // `Authorization:` case-sensitively, and their responses have malformed headers.
        .http1_title_case_headers(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .http1_max_headers(MAX_HEADERS)
        .http1_max_buf_size(MAX_HEAD_BYTES as usize)
        .http2_max_header_list_size(MAX_HEAD_BYTES)
        .http2_keep_alive_interval(PING_INTERVAL)
        .http2_keep_alive_timeout(PING_TIMEOUT)
        .build(connector.clone())
}
