//! A test server that responds as its test specifies, and records the requests.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::header::{HeaderMap, LOCATION};
use http::{Method, Version};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use quorate_outgoing::{Client, Error, HttpConfig, Request, Response};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// A request that arrived.
#[derive(Debug, Clone)]
pub(crate) struct Asked {
    pub(crate) method: Method,
    /// The URI as it is in the request line. Through a proxy, it includes the server.
    pub(crate) uri: String,
    pub(crate) version: Version,
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
}

impl Asked {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

pub(crate) type Answer = http::Response<Full<Bytes>>;

/// A test server, which ends with the test's runtime.
#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    asked: Arc<Mutex<Vec<Asked>>>,
}

pub(crate) fn answer(status: u16, body: impl Into<String>) -> Answer {
    let mut answer = Answer::new(Full::from(body.into()));
    *answer.status_mut() = status.try_into().unwrap();
    answer
}

pub(crate) fn leads_to(status: u16, location: &str) -> Answer {
    let mut answer = answer(status, "");
    answer
        .headers_mut()
        .insert(LOCATION, location.as_bytes().try_into().unwrap());
    answer
}

impl Server {
    pub(crate) async fn plain(answer: impl Fn(&Asked) -> Answer + Send + Sync + 'static) -> Server {
        Server::start(None, answer).await
    }

    pub(crate) async fn start(
        tls: Option<Arc<ServerConfig>>,
        answer: impl Fn(&Asked) -> Answer + Send + Sync + 'static,
    ) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Server {
            address: listener.local_addr().unwrap(),
            asked: Arc::default(),
        };
        let asked = server.asked.clone();
        let answer = Arc::new(answer);
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let tls = tls.clone();
                let asked = asked.clone();
                let answer = answer.clone();
                tokio::spawn(async move {
                    match tls {
                        None => serve(stream, asked, answer).await,
                        Some(tls) => {
                            // A failed handshake is ignored, because in some tests the client is expected to hang up
                            // here.
                            if let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await {
                                serve(stream, asked, answer).await;
                            }
                        }
                    }
                });
            }
        });
        server
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Returns the requests that have arrived since the last call.
    pub(crate) fn asked(&self) -> Vec<Asked> {
        std::mem::take(&mut self.asked.lock().unwrap())
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    asked: Arc<Mutex<Vec<Asked>>>,
    answer: Arc<impl Fn(&Asked) -> Answer + Send + Sync + 'static>,
) {
    let service = service_fn(move |request: http::Request<Incoming>| {
        let asked = asked.clone();
        let answer = answer.clone();
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            let one = Asked {
                method: head.method,
                uri: head.uri.to_string(),
                version: head.version,
                headers: head.headers,
                body: String::from_utf8(body.to_vec()).unwrap(),
            };
            asked.lock().unwrap().push(one.clone());
            Ok::<_, hyper::Error>(answer(&one))
        }
    });
    // The result is ignored, because a client may hang up at any time.
    let _ended = auto::Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(stream), service)
        .await;
}

/// Creates a client from the text of a configuration file.
pub(crate) fn client(folder: &Path, config: &str) -> Client {
    let config = HttpConfig::from_yaml(config).unwrap();
    Client::new(&config, folder).unwrap()
}

pub(crate) fn request(url: &str) -> Request {
    Request {
        method: Method::POST,
        url: url.to_owned(),
        headers: HeaderMap::new(),
        body: Bytes::from_static(b"hello"),
        timeout: Duration::from_secs(60),
        max_response_bytes: 1_000,
    }
}

/// Sends a request from a task of its own, as real programs do.
pub(crate) async fn send(client: &Client, url: &str) -> Result<Response, Error> {
    let client = client.clone();
    let request = request(url);
    tokio::spawn(async move { client.send(request).await })
        .await
        .unwrap()
}
