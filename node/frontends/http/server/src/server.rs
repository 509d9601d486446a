//! Accepts HTTP connections up to a limit, drops connections whose client stalls, and closes all connections gracefully
//! at shutdown.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use futures_util::future::BoxFuture;
use http::header::CONNECTION;
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quorate_access::{ClientKind, Connection, Connections, ListenAddrs, Protocol, Remote, Sending, Tls};
use quorate_api::ApiError;
use quorate_ingest::Pace;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::app::App;
use super::long_uri::{self, HeadLimits, Upgrade};
use super::proxy::Proxy;
use super::routes::route::Section;
use super::{body, fallback, response};

/// How long a client may go without reading any of a response.
const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a connection may take to close, unless it is busy.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The service that handles the requests of a connection.
#[derive(Clone)]
struct Frontend {
    routes: TowerToHyperService<Router>,
    proxy: Arc<Proxy>,
}

/// Serves the routes of `sections` on `listener` until `stop`, then lets each connection finish its current request.
/// Returns when the last connection is closed; drop the future to close them at once.
pub fn serve(
    listener: ListenAddrs,
    tls: Arc<Tls>,
    app: App,
    sections: Vec<Section>,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let router = Frontend {
            routes: TowerToHyperService::new(app.router(sections)),
            proxy: app.limits.proxy.clone(),
        };
        let port = Connections::new(
            "http",
            "http_max_connections",
            app.limits.max_connections,
            app.metrics.connections().clone(),
            &app.metrics,
        );
        let connections = TaskTracker::new();
        // Cancelling this token aborts the connections. The guard cancels it when this future is dropped.
        let abort = CancellationToken::new();
        let _abort_on_drop = abort.clone().drop_guard();
        loop {
            let (stream, slot) = tokio::select! {
                () = stop.cancelled() => break,
                accepted = port.accept(&listener) => accepted,
            };
            let router = router.clone();
            let tls = tls.clone();
            let stop = stop.clone();
            let abort = abort.clone();
            let header_timeout = app.limits.header_timeout;
            let head_limits = app.head_limits();
            connections.spawn(async move {
            tokio::select! {
                () = abort.cancelled() => {}
                () = connection(stream, &tls, Arc::new(slot), router, header_timeout, head_limits, stop) => {}
            }
        });
        }
        drop(listener);
        connections.close();
        connections.wait().await;
    })
}

async fn connection(
    stream: TcpStream,
    tls: &Tls,
    slot: Arc<Connection>,
    router: Frontend,
    header_timeout: Duration,
    head_limits: HeadLimits,
    stop: CancellationToken,
) {
    let begun = tokio::select! {
        begun = tokio::time::timeout(header_timeout, tls.accept(stream, Protocol::Http)) => begun,
        () = stop.cancelled() => return,
        () = slot.closing().cancelled() => return,
    };
    let socket = match begun {
        Ok(Ok(socket)) => socket,
        Ok(Err(error)) => return tracing::debug!(%error, "an HTTP connection couldn't be secured"),
        Err(_) => return,
    };
    let remote = socket.remote().clone();
    let io = StallGuard::new(socket, WRITE_STALL_TIMEOUT);
    let unsent = io.unsent.clone();
    let buffer_bytes = head_limits.buffer_bytes();
    let io = long_uri::fit(io, head_limits);
    let upgrade = io.reader().upgrade.clone();
    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(header_timeout)
        .max_buf_size(buffer_bytes)
        .serve_connection(
            TokioIo::new(io),
            service_fn(|request| respond(&slot, remote.clone(), &router, upgrade.clone(), request)),
        )
        .with_upgrades();
    let outcome = tokio::select! {
        outcome = &mut connection => outcome,
        () = async { tokio::select! { () = stop.cancelled() => {}, () = slot.closing().cancelled() => {} } } => {
            Pin::new(&mut connection).graceful_shutdown();
            loop {
                match tokio::time::timeout(CLOSE_TIMEOUT, &mut connection).await {
                    Ok(outcome) => break outcome,
                    // Keep waiting, because a response is still being produced or sent.
                    Err(_) if slot.is_busy() || unsent.load(Ordering::Relaxed) => {}
                    // Close the connection. Only part of a request's headers has arrived, and the rest may never come.
                    Err(_) => return,
                }
            }
        }
    };
    if let Err(error) = &outcome {
        tracing::debug!(%error, "an HTTP connection broke off");
    }
    let timed_out = outcome.is_err_and(|error| error.is_timeout());
    // After an upgrade there is nothing to close, because the handler of the WebSocket owns the stream.
    let Some(parts) = connection.into_parts() else {
        return;
    };
    let stream = parts.io.into_inner();
    tokio::select! {
        () = long_uri::close(stream, timed_out.then_some(header_timeout)) => {}
        () = slot.closing().cancelled() => {}
    }
}

/// Responds to a request. The request is refused if its connection is beyond the limit and all other connections are
/// busy.
fn respond(
    slot: &Arc<Connection>,
    remote: Arc<Remote>,
    router: &Frontend,
    upgrade: Upgrade,
    mut request: Request<Incoming>,
) -> impl Future<Output = Result<Response<Body>, !>> + use<> {
    request.extensions_mut().insert(remote);
    let path = request.uri().path();
    let below = router.proxy.below(path);
    let is_probe = |path| matches!(path, "/-/healthy" | "/-/ready" | "/metrics");
    let kind = if is_probe(path) || below.is_some_and(is_probe) {
        ClientKind::Operator
    } else {
        ClientKind::Client
    };
    let admitted = match slot.begin(kind) {
        Ok(busy) => {
            if let Some(idle_for) = busy.idle_for() {
                request.extensions_mut().insert(Pace::AfterIdle(idle_for));
            }
            Ok((busy, router.routes.call(request)))
        }
        Err(error) => Err((error, request)),
    };
    async move {
        match admitted {
            Ok((busy, responding)) => {
                let response = fallback::naming_methods(responding.await?);
                if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                    upgrade.get_or_init(|| busy);
                    return Ok(response);
                }
                Ok(response.map(|body| Body::new(Sending::new(body, Some(busy)))))
            }
            Err((error, request)) => Ok(refuse_overloaded(&error, request).await),
        }
    }
}

/// The response to a request on an overloaded port, in the format that its client reads.
async fn refuse_overloaded(error: &ApiError, request: Request<Incoming>) -> Response<Body> {
    let (head, body) = request.into_parts();
    body::refuse(&head.headers, Body::new(body)).await;
    // Match the end of the path, because these paths may have a prefix.
    let writes = ["/api/v1/write", "/api/v1/push", "/api/v1/receive"];
    let mut response = if writes.iter().any(|path| head.uri.path().ends_with(path)) {
        response::refused(error)
    } else {
        response::failure(error)
    };
    let close = HeaderValue::from_static("close");
    response.headers_mut().insert(CONNECTION, close);
    response
}

/// A stream whose writes fail once the other side has read nothing for a while. Without it, a client that stops reading
/// would hold its response in memory for ever.
struct StallGuard<S> {
    stream: S,
    timeout: Duration,
    stalled: Option<Pin<Box<Sleep>>>,
    /// Whether a write is waiting for the other side to read.
    unsent: Arc<AtomicBool>,
}

impl<S> StallGuard<S> {
    fn new(stream: S, timeout: Duration) -> StallGuard<S> {
        StallGuard {
            stream,
            timeout,
            stalled: None,
            unsent: Arc::default(),
        }
    }

    /// Passes on the result of a write. A write that is pending for too long fails.
    fn watch<T>(&mut self, context: &mut Context<'_>, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if self.stalled.is_some() == outcome.is_ready() {
            self.unsent.store(outcome.is_pending(), Ordering::Relaxed);
        }
        if outcome.is_ready() {
            self.stalled = None;
            return outcome;
        }
        let deadline = Instant::now() + self.timeout;
        let timer = self
            .stalled
            .get_or_insert_with(|| Box::pin(tokio::time::sleep_until(deadline)));
        ready!(timer.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the client reads no more",
        )))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for StallGuard<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for StallGuard<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.watch(context, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.watch(context, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_flush(context);
        self.watch(context, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_shutdown(context);
        self.watch(context, outcome)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stalled_reader_is_cut_off() {
        let (near, mut far) = tokio::io::duplex(10);
        let mut guarded = StallGuard::new(near, Duration::from_secs(30));
        guarded.write_all(b"0123456789").await.unwrap();
        let started = Instant::now();
        let error = guarded.write_all(b"more").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(started.elapsed().as_secs(), 30);
        // A client that keeps reading, however slowly, keeps its connection.
        let mut buffer = [0; 10];
        far.read_exact(&mut buffer).await.unwrap();
        guarded.write_all(b"abc").await.unwrap();
    }
}
