//! A connection, encrypted or not.
//!
//! Enforces ACC-4.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_api::Scope;
use quorate_runtime::{Clock as _, SystemClock};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncBufRead as _, AsyncRead, AsyncWrite, BufReader, DuplexStream, ReadBuf};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio_rustls::TlsStream;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::first_connection::first_connection;
use crate::resolver::{Resolver, look_up};
use crate::subject::Subject;

/// The size of the read buffer below TLS. rustls reads 4 KiB at a time, and without a buffer each read would be a
/// system call.
const READ_BUFFER_BYTES: usize = 32 << 10;
/// The idle time after which the kernel sends TCP keep-alive probes on a connection to a peer.
const PROBE_AFTER: Duration = Duration::from_secs(2);
/// The time between two probes that get no response.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The time after which the kernel closes a connection to a peer that acknowledges neither data nor probes.
const DEAD_AFTER: Duration = Duration::from_secs(4);

/// A connection after its TLS handshake.
pub type Encrypted = TlsStream<BufReader<Wire>>;

/// The transport that carries the bytes of a connection.
pub enum Wire {
    /// A direct connection.
    Tcp(TcpStream),
    /// A tunnel through another node.
    Tunnel(DuplexStream),
}

impl From<TcpStream> for Wire {
    fn from(stream: TcpStream) -> Wire {
        Wire::Tcp(stream)
    }
}

impl Wire {
    /// The address of the other side. A tunnel has none.
    pub fn address(&self) -> Option<IpAddr> {
        match self {
            Wire::Tcp(stream) => address(stream),
            Wire::Tunnel(_) => None,
        }
    }
}

/// Calls a method on the stream inside a `Wire`, whichever variant it is.
macro_rules! on_wire {
    ($wire:expr, $method:ident $(, $argument:expr)*) => {
        match $wire.get_mut() {
            Wire::Tcp(stream) => Pin::new(stream).$method($($argument),*),
            Wire::Tunnel(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl AsyncRead for Wire {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        on_wire!(self, poll_read, context, buffer)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        on_wire!(self, poll_write, context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        on_wire!(self, poll_write_vectored, context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        on_wire!(self, poll_flush, context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        on_wire!(self, poll_shutdown, context)
    }
}

/// Opens a TCP connection that sends small writes at once (`TCP_NODELAY`).
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Opens a connection that fails soon after its peer or link has died. The kernel detects that with keep-alive probes,
/// so an idle connection doesn't wake this process.
pub async fn connect_to_peer(address: &str) -> io::Result<TcpStream> {
    static RESOLVER: LazyLock<Resolver> = LazyLock::new(Resolver::default);
    let addresses = RESOLVER.resolve(address, look_up).await?;
    let stream = first_connection(&addresses, connect).await?;
    let probes = TcpKeepalive::new()
        .with_time(PROBE_AFTER)
        .with_interval(PROBE_INTERVAL);
    SockRef::from(&stream).set_tcp_keepalive(&probes)?;
    SockRef::from(&stream).set_tcp_user_timeout(Some(DEAD_AFTER))?;
    Ok(stream)
}

/// Adds the read buffer that a wire needs below TLS.
pub fn buffered(wire: impl Into<Wire>) -> BufReader<Wire> {
    BufReader::with_capacity(READ_BUFFER_BYTES, wire.into())
}

/// A connection that a port has accepted, or that this node has opened to another node.
pub struct Socket {
    stream: Stream,
    remote: Arc<Remote>,
    shown: Option<Box<Shown>>,
}

/// Verifies a certificate against the current certificate files. If it is valid, returns a token that is cancelled when
/// those files are replaced.
pub type Verify = Box<dyn Fn() -> Option<CancellationToken> + Send + Sync>;

/// The certificate that the other side has presented. The connection stays open only while the certificate is valid.
pub struct Shown {
    last_s: Option<i64>,
    verify: Verify,
    /// Completes when the files that verified the certificate are replaced.
    replaced: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl Shown {
    /// Tracks a certificate that is valid until the Unix time `last_s`, or indefinitely if that is `None`. `verify` is
    /// called when the token `replaced` is cancelled.
    pub fn new(last_s: Option<i64>, replaced: CancellationToken, verify: Verify) -> Shown {
        Shown {
            last_s,
            verify,
            replaced: Box::pin(replaced.cancelled_owned()),
        }
    }

    fn counts(&mut self, context: &mut Context<'_>) -> bool {
        while self.replaced.as_mut().poll(context).is_ready() {
            let Some(replaced) = (self.verify)() else {
                return false;
            };
            self.replaced.set(replaced.cancelled_owned());
        }
        self.last_s
            .is_none_or(|last_s| SystemClock.now_ms() / 1_000 <= last_s)
    }
}

/// The other side of a connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remote {
    /// The IP address of the other side.
    pub address: Option<IpAddr>,
    /// The subject of the certificate that the other side has shown.
    pub subject: Option<Subject>,
    /// The roles that the certificate names.
    pub scopes: Vec<Scope>,
}

enum Stream {
    Plain(Wire),
    Encrypted(Box<Encrypted>),
}

impl Socket {
    /// Returns the other side of the connection. Requests carry this value among their extensions.
    pub fn remote(&self) -> &Arc<Remote> {
        &self.remote
    }
}

impl From<TcpStream> for Socket {
    fn from(stream: TcpStream) -> Socket {
        Socket::plain(stream.into())
    }
}

impl Socket {
    /// A connection without encryption.
    pub fn plain(wire: Wire) -> Socket {
        Socket {
            remote: Arc::new(Remote {
                address: wire.address(),
                ..Remote::default()
            }),
            stream: Stream::Plain(wire),
            shown: None,
        }
    }

    /// Creates an encrypted connection on which a client certificate doesn't count as a login. This is for connections
    /// whose TLS is configured by the web configuration file, and for the connections of a joining node.
    pub fn without_login(stream: Encrypted) -> Socket {
        Socket {
            remote: Arc::new(Remote {
                address: stream.get_ref().0.get_ref().address(),
                ..Remote::default()
            }),
            stream: Stream::Encrypted(Box::new(stream)),
            shown: None,
        }
    }

    /// An encrypted connection, which lasts only while the certificate that was `shown` is valid.
    pub fn encrypted(stream: Encrypted, remote: Remote, shown: Option<Shown>) -> Socket {
        Socket {
            remote: Arc::new(remote),
            stream: Stream::Encrypted(Box::new(stream)),
            shown: shown.map(Box::new),
        }
    }
}

/// The address of the other side.
pub fn address(stream: &TcpStream) -> Option<IpAddr> {
    stream.peer_addr().ok().map(|address| address.ip().to_canonical())
}

/// Calls a method on the stream of a socket, whether it is encrypted or not.
macro_rules! either {
    ($socket:expr, $method:ident $(, $argument:expr)*) => {
        match &mut $socket.get_mut().stream {
            Stream::Plain(stream) => Pin::new(stream).$method($($argument),*),
            Stream::Encrypted(stream) => Pin::new(stream.as_mut()).$method($($argument),*),
        }
    };
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.shown.as_mut().is_some_and(|shown| !shown.counts(context)) {
            // The certificate is no longer valid, so report the end of the stream, as if the other side had closed it.
            return Poll::Ready(Ok(()));
        }
        // Wait for bytes in the buffer below TLS before calling rustls. HTTP/2 polls several times for each message,
        // usually with nothing to read, and rustls is slow to find that out.
        if let Stream::Encrypted(stream) = &mut self.stream
            && let (below, session) = stream.get_mut()
            && session.wants_read()
        {
            std::task::ready!(Pin::new(below).poll_fill_buf(context))?;
        }
        either!(self, poll_read, context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, poll_write, context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self, poll_write_vectored, context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            Stream::Plain(stream) => stream.is_write_vectored(),
            Stream::Encrypted(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.stream {
            Stream::Encrypted(stream) if !stream.get_ref().1.wants_write() => Poll::Ready(Ok(())),
            _ => either!(self, poll_flush, context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_shutdown, context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_kernel_watches_connections_to_peers() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = connect_to_peer(&listener.local_addr().unwrap().to_string())
            .await
            .unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), PROBE_AFTER);
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(DEAD_AFTER));
    }
}
