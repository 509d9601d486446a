//! Sends the requests of `object_store` through Quorate's HTTP client, so that TLS and proxies work as everywhere else.

use std::path::Path;
use std::time::Duration;

use futures_util::future::BoxFuture;
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use quorate_outgoing::{Client, Error, HttpConfig, Request};

use crate::error::StoreError;
use crate::object::MAX_OBJECT_BYTES;

/// The timeout of one request. It is enough for an object of the usual size at 140 kB/s.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub(crate) struct Connector(Client);

impl Connector {
    /// Creates a connector. `file` has the keys of Prometheus's `http_config`.
    pub(crate) fn new(file: Option<&Path>) -> Result<Connector, StoreError> {
        let wrong = |what: String| StoreError::Config(format!("store.http_config_file: {what}"));
        let config = match file {
            None => HttpConfig::default(),
            Some(file) => {
                let text = quorate_config::read_file(file).map_err(|error| wrong(format!("{error:#}")))?;
                HttpConfig::from_yaml(&text).map_err(|error| wrong(error.to_string()))?
            }
        };
        // Redirects and HTTP/2 are off, because a request's signature is valid for one host, and covers the `Host`
        // header of HTTP/1.
        let config = HttpConfig {
            follow_redirects: false,
            enable_http2: false,
            ..config
        };
        let folder = file.and_then(Path::parent).unwrap_or(Path::new(""));
        Client::new(&config, folder)
            .map(Connector)
            .map_err(|error| wrong(error.to_string()))
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let request = Request {
            method: head.method,
            url: head.uri.to_string(),
            headers: head.headers,
            body: body.collect().await?.to_bytes(),
            timeout: TIMEOUT,
            max_response_bytes: MAX_OBJECT_BYTES,
        };
        let reply = self.0.send(request).await;
        let reply = reply.map_err(|error| HttpError::new(kind_of(&error), error))?;
        let mut response = http::Response::new(reply.body.into());
        *response.status_mut() = reply.status;
        *response.headers_mut() = reply.headers;
        Ok(response)
    }
}

/// Returns the kind of an error, which decides whether the request is retried. Every request of this crate is safe to
/// repeat.
fn kind_of(error: &Error) -> HttpErrorKind {
    match error {
        Error::Connect { .. } => HttpErrorKind::Connect,
        Error::Broken { .. } | Error::Timeout { .. } => HttpErrorKind::Request,
        _ => HttpErrorKind::Unknown,
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for Connector {
    fn call<'a, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>>
    where
        'a: 'b,
    {
        Box::pin(self.send(request))
    }
}
