//! The frontend as clients see it, over real sockets.

mod access;
mod alerts;
mod connections;
mod elasticsearch;
mod endpoints;
mod line_writes;
mod logs;
mod mcp;
mod prefix;
mod pushes;
mod queries;
mod raw;
mod reference;
mod spans;
mod traces;
mod ui;
mod writes;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use quorate_access::{AccessControl, Tls};
use quorate_api::*;
use quorate_config::{ByteSize, Config};
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_runtime::Clock;
use tokio_util::sync::CancellationToken;

use super::*;
use quorate_fakes::{Fake, NOW_MS};

const MEDIA: &str = "application/x-protobuf";
/// An empty message, compressed.
const NOTHING: &[u8] = &[0];

/// Returns a valid body of this many bytes that has no samples. It is a snappy block with one literal, which holds an
/// unknown protobuf field.
fn body_of(bytes: usize) -> Vec<u8> {
    let varint = |n: usize| [(n as u8) | 0x80, u8::try_from(n >> 7).unwrap()];
    let message = bytes - 5;
    let text = message - 3;
    assert!(text >= 0x80, "a length takes two bytes");
    let mut body = varint(message).to_vec();
    body.push(61 << 2);
    body.extend(u16::try_from(message - 1).unwrap().to_le_bytes());
    body.push((15 << 3) | 2);
    body.extend(varint(text));
    body.resize(bytes, b'x');
    body
}

struct FixedClock;

impl Clock for FixedClock {
    fn now_ms(&self) -> i64 {
        NOW_MS
    }
}

struct Server {
    app: App,
    // Dropped last, which closes the connections.
    runtime: tokio::runtime::Runtime,
    address: SocketAddr,
    backend: Arc<Backend>,
    metrics: Arc<Metrics>,
    fake: Arc<Fake>,
    access: Arc<AccessControl>,
    agent: ureq::Agent,
}

struct Reply {
    status: u16,
    headers: http::HeaderMap,
    body: Vec<u8>,
}

impl Reply {
    fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

fn server() -> Server {
    server_with(|_| {})
}

fn server_with(change: impl FnOnce(&mut Config)) -> Server {
    let server = server_behind(Backend::new(), change);
    server.backend.open(server.fake.apis());
    server
}

/// A server whose backend has no core yet.
fn server_behind(backend: Arc<Backend>, change: impl FnOnce(&mut Config)) -> Server {
    let mut config = Config::default();
    change(&mut config);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let address = listener.local_addr().unwrap();
    let metrics = Metrics::new(&config);
    let fake = Arc::new(Fake::default());
    let access = AccessControl::new(&config, &Tls::none(), Arc::new(FixedClock), &metrics);
    let app = App::new(
        backend.clone(),
        metrics.clone(),
        HttpLimits::new(&config),
        Arc::new(FixedClock),
        access.clone(),
    );
    runtime.spawn(serve(
        listener.into(),
        Arc::new(Tls::none()),
        app.clone(),
        CancellationToken::new(),
    ));
    let agent = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(Duration::from_secs(20)))
        .build()
        .into();
    Server {
        app,
        runtime,
        address,
        backend,
        metrics,
        fake,
        access,
        agent,
    }
}

impl Server {
    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    fn read(outcome: Result<http::Response<ureq::Body>, ureq::Error>) -> Reply {
        let (parts, mut body) = outcome.unwrap().into_parts();
        Reply {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: body.read_to_vec().unwrap(),
        }
    }

    fn get(&self, path: &str) -> Reply {
        Self::read(self.agent.get(self.url(path)).call())
    }

    fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Reply {
        let mut request = self.agent.post(self.url(path));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        Self::read(request.send(body))
    }

    fn write(&self, body: &[u8]) -> Reply {
        self.post(
            "/api/v1/write",
            &[("content-type", MEDIA), ("content-encoding", "snappy")],
            body,
        )
    }

    fn raw(&self, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        stream
    }
}

fn read_all(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}
