//! A mock HTTP server on loopback, for blocking and async tests and for benchmarks.
//!
//! It speaks only valid HTTP/1.1. A test that needs a malformed response writes to a socket.

mod bucket;
mod request;
mod response;
#[cfg(test)]
mod tests;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, LazyLock};

use axum::serve::ListenerExt as _;
use parking_lot::Mutex;
use tokio::net::{TcpListener, UnixListener};
use tokio::runtime::{Builder, Runtime};

pub use self::bucket::{Bucket, BucketRequest, Refusal};
pub use self::request::{Incoming, Request};
pub use self::response::Response;

/// Servers have a runtime of their own, so that they respond while a test blocks its thread or pauses its clock.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    runtime.expect("the mock servers can't start their runtime")
});

/// A server on a free port. It listens until the process ends, even if this value is dropped.
#[derive(Debug, Clone)]
pub struct MockServer {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl MockServer {
    /// Starts a server that records each request, and then calls `respond` on a thread of its own. `respond` may block
    /// to delay the response.
    pub fn start(respond: impl Fn(&Request) -> Response + Send + Sync + 'static) -> MockServer {
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let recorded = requests.clone();
        let address = listen(move |incoming| {
            let Some(request) = incoming.blocking_read() else {
                return Response::hang_up();
            };
            recorded.lock().push(request.clone());
            respond(&request)
        });
        MockServer { address, requests }
    }

    /// Returns the server's `host:port`.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// The URL of a path, which is empty or begins with `/`.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// All requests so far, in the order in which their bodies were complete.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }
}

/// Like [`MockServer::start`], but it records nothing, and `respond` decides when the body is read.
pub fn listen(respond: impl Fn(Incoming) -> Response + Send + Sync + 'static) -> SocketAddr {
    let open = || {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let _entered = RUNTIME.enter();
        std::io::Result::Ok((listener.local_addr()?, TcpListener::from_std(listener)?))
    };
    let (address, listener) = open().expect("a mock server can't listen on loopback; check `ulimit -n`");
    let respond = Arc::new(respond);
    RUNTIME.spawn(serve(listener, move |incoming| {
        on_thread(respond.clone(), incoming)
    }));
    address
}

/// Like [`listen`], on a new Unix socket.
pub fn listen_on_socket(path: &Path, respond: impl Fn(Incoming) -> Response + Send + Sync + 'static) {
    let _entered = RUNTIME.enter();
    let listener = UnixListener::bind(path).expect("a mock server can't create its socket");
    let respond = Arc::new(respond);
    let router = router(move |incoming| on_thread(respond.clone(), incoming));
    RUNTIME.spawn(axum::serve(listener, router).into_future());
}

async fn on_thread(
    respond: Arc<impl Fn(Incoming) -> Response + Send + Sync + 'static>,
    incoming: Incoming,
) -> Response {
    let response = RUNTIME.spawn_blocking(move || respond(incoming)).await;
    response.unwrap_or_else(|panic| Response::new(500, panic.to_string()))
}

/// Serves a listener on the caller's runtime until the future is dropped. It records nothing.
pub async fn serve<F>(listener: TcpListener, respond: impl Fn(Incoming) -> F + Clone + Send + Sync + 'static)
where
    F: Future<Output = Response> + Send + 'static,
{
    // Ignore errors: setting the option fails only if the connection is already closed.
    let listener = listener.tap_io(|stream| _ = stream.set_nodelay(true));
    axum::serve(listener, router(respond))
        .await
        .expect("axum retries after an error of the listener");
}

fn router<F>(respond: impl Fn(Incoming) -> F + Clone + Send + Sync + 'static) -> axum::Router
where
    F: Future<Output = Response> + Send + 'static,
{
    axum::Router::new().fallback(move |request: axum::extract::Request| {
        let response = respond(Incoming::new(request));
        async { response.await.0 }
    })
}
