//! Dials other nodes, with the same TLS configuration that the node's ports use.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use hyper_util::rt::TokioIo;
use quorate_access::{JoinDialer, Socket, Tls};
use quorate_cluster::{CONNECT_TIMEOUT, Connect, Dial};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::transport::{Channel, Endpoint, Error, Uri};
use tower::service_fn;

use crate::relay::open_tunnel;

/// Returns the function with which [`quorate_cluster::Peers`] makes its connections.
pub fn connect(tls: Arc<Tls>) -> Connect {
    Box::new(move |endpoint, dial| {
        let tls = tls.clone();
        endpoint
            .connect_with_connector_lazy(service_fn(move |_: Uri| open(tls.clone(), dial.clone()).boxed()))
    })
}

async fn open(tls: Arc<Tls>, dial: Dial) -> io::Result<TokioIo<Routed>> {
    let opening = async {
        match &dial.relay {
            Some(route) => {
                tls.dial_through(dial.node, &dial.address, || open_tunnel(route, dial.node))
                    .await
            }
            None => tls.dial(dial.node, &dial.address).await,
        }
    };
    // The endpoint's own timeout is longer than this one. If the endpoint's timeout fired first, it would drop this
    // future before the failure is reported.
    let opening = tokio::time::timeout(CONNECT_TIMEOUT, opening);
    let opened = dial
        .closed
        .run_until_cancelled(opening)
        .await
        .ok_or_else(rerouted)?;
    let socket = opened.unwrap_or_else(|late| Err(late.into())).inspect_err(|_| {
        if let Some(suspects) = &dial.suspects {
            suspects.add(dial.node);
        }
    })?;
    let closed = Box::pin(dial.closed.cancelled_owned());
    Ok(TokioIo::new(Routed { socket, closed }))
}

fn rerouted() -> io::Error {
    io::Error::new(
        io::ErrorKind::ConnectionAborted,
        "the peer is reached by another route now",
    )
}

/// A connection that fails when its peer gets another route, so that nothing keeps waiting on a broken link.
struct Routed {
    socket: Socket,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl AsyncRead for Routed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.closed.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(rerouted()));
        }
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Routed {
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

/// Connects a node that joins to the member at `address`.
pub async fn connect_to_join(dialer: JoinDialer, address: &str) -> Result<Channel, Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    let address = Arc::<str>::from(address);
    let connector = service_fn(move |_: Uri| {
        let dialer = dialer.clone();
        let address = address.clone();
        async move { dialer.dial(&address).await.map(TokioIo::new) }
    });
    endpoint.connect_with_connector(connector).await
}
