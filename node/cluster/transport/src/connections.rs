//! Adapts the connections of the gRPC port for tonic, and enforces the limit on their number.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{Stream, stream};
use http::{Request, Response};
use quorate_access::{ClientKind, Connection, GrpcPort, Protocol, Remote, Sending, Socket};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::Status;
use tonic::body::Body;
use tonic::transport::server::Connected;
use tower::{Layer, Service};

use crate::guard::is_guarded;

/// The timeout for the TLS handshake of a new connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of connections that have finished their TLS handshake and wait to be served.
const READY: usize = 16;

/// Returns an endless stream of the connections of `port`. The stream yields no errors, because tonic would retry at
/// once after each error, and would spin forever if no file descriptors are left.
pub(super) fn incoming(port: GrpcPort) -> impl Stream<Item = io::Result<Io>> {
    let (ready, connections) = mpsc::channel(READY);
    tokio::spawn(async move {
        loop {
            let (stream, info) = tokio::select! {
                () = ready.closed() => return,
                accepted = port.accept() => accepted,
            };
            let tls = port.tls().clone();
            let ready = ready.clone();
            // Each connection has its own task, so that none waits for another's handshake.
            tokio::spawn(async move {
                let closing = info.closing().clone();
                let secured = tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(stream, Protocol::Grpc));
                let socket = tokio::select! {
                    secured = secured => secured,
                    () = closing.cancelled() => return,
                };
                match socket {
                    Ok(Ok(socket)) => {
                        let info = ConnectionInfo {
                            connection: Arc::new(info),
                            remote: socket.remote().clone(),
                        };
                        let closing = Box::pin(closing.cancelled_owned());
                        // The send fails only if the server has stopped.
                        let _ = ready
                            .send(Io {
                                socket,
                                closing,
                                info,
                            })
                            .await;
                    }
                    Ok(Err(error)) => tracing::debug!(%error, "a gRPC connection couldn't be secured"),
                    Err(_) => tracing::debug!("a gRPC connection wasn't secured in time"),
                }
            });
        }
    });
    stream::unfold(connections, |mut connections| async {
        let io = connections.recv().await?;
        Some((Ok(io), connections))
    })
}

/// A connection. It ends when it is evicted to make room for other connections.
pub(super) struct Io {
    socket: Socket,
    closing: Pin<Box<WaitForCancellationFutureOwned>>,
    info: ConnectionInfo,
}

/// The information about a connection that is attached to each of its requests.
#[derive(Clone)]
pub(super) struct ConnectionInfo {
    connection: Arc<Connection>,
    remote: Arc<Remote>,
}

impl Connected for Io {
    type ConnectInfo = ConnectionInfo;

    fn connect_info(&self) -> ConnectionInfo {
        self.info.clone()
    }
}

impl AsyncRead for Io {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.closing.as_mut().poll(context).is_ready() {
            // The connection was evicted. Report the end of the stream, as if the client had closed it. Only idle
            // connections are evicted, so no request is interrupted.
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Io {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

/// A layer that distinguishes busy connections from idle ones, and refuses clients while all connections are busy.
#[derive(Clone, Copy)]
pub(super) struct ConnectionLimit;

impl<S> Layer<S> for ConnectionLimit {
    type Service = Counted<S>;

    fn layer(&self, inner: S) -> Counted<S> {
        Counted { inner }
    }
}

/// The services behind [`ConnectionLimit`].
#[derive(Clone)]
pub(super) struct Counted<S> {
    inner: S,
}

impl<S> Service<Request<Body>> for Counted<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Sending<Body>>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Self::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let info = request.extensions_mut().remove::<ConnectionInfo>();
        let kind = kind(request.uri().path());
        let info = info.map(|ConnectionInfo { connection, remote }| {
            request.extensions_mut().insert(remote);
            connection.begin(kind)
        });
        match info.transpose() {
            Ok(busy) => {
                let answering = self.inner.call(request);
                Box::pin(async move {
                    let response = answering.await?;
                    Ok(response.map(|body| Sending::new(body, busy)))
                })
            }
            Err(error) => {
                let response: Response<Body> = Status::from(error).into_http();
                Box::pin(async { Ok(response.map(|body| Sending::new(body, None))) })
            }
        }
    }
}

/// Returns the kind of caller that uses the gRPC method at `path`.
fn kind(path: &str) -> ClientKind {
    if is_guarded(path) {
        ClientKind::Peer
    } else if path.starts_with("/quorate.v1.Write/")
        || path.starts_with("/quorate.v1.Query/")
        || path.starts_with("/opentelemetry.")
    {
        ClientKind::Client
    } else {
        // The remaining methods serve health checks, `quorate cluster`, and nodes that join.
        ClientKind::Operator
    }
}
