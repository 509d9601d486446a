//! Opens connections: directly or through a proxy, in the clear or encrypted.

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::Uri;
use hyper::rt::ReadBufCursor;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tower::{Service, ServiceExt as _};

use crate::error::{explain, explain_io};
use crate::handshake::handshake;
use crate::proxy::Proxies;

/// The port of a [`SocksV5`] proxy whose URL has none.
const SOCKS_PORT: u16 = 1080;

/// The service that opens connections for hyper.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) tcp: HttpConnector,
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) server_name: Option<ServerName<'static>>,
    pub(crate) proxies: Arc<Proxies>,
    /// A Unix socket to connect to instead of any host.
    pub(crate) socket: Option<PathBuf>,
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}
type BoxStream = Box<dyn Stream>;

/// An open connection.
pub struct Link {
    io: TokioIo<BoxStream>,
    /// Whether requests must name the whole URL, because a proxy reads them.
    is_proxied: bool,
    pub(crate) speaks_http2: bool,
    host: String,
}

impl Link {
    fn new(stream: BoxStream, to: &Uri) -> Link {
        Link {
            io: TokioIo::new(stream),
            is_proxied: false,
            speaks_http2: false,
            host: to.host().unwrap_or_default().to_owned(),
        }
    }
}

impl Service<Uri> for Connector {
    type Response = Link;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Link>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let connector = self.clone();
        async move { connector.open(to).await }.boxed()
    }
}

/// Connects to the proxy itself.
struct ToProxy(Connector);

impl Service<Uri> for ToProxy {
    type Response = Link;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Link>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, proxy: Uri) -> Self::Future {
        self.0.clone().dial_proxy(proxy)
    }
}

impl Connector {
    pub(crate) async fn open(&self, to: Uri) -> io::Result<Link> {
        if let Some(path) = &self.socket {
            return Ok(Link::new(Box::new(UnixStream::connect(path).await?), &to));
        }
        let is_encrypted = to.scheme_str() == Some("https");
        let proxy = self.proxies.to(&to);
        let is_proxied = proxy.as_ref().is_some_and(|proxy| !is_socks(proxy));
        let stream = match proxy {
            None => self.dial(to.clone()).await?,
            Some(proxy) => {
                let shown = proxy.uri().clone();
                let way = self.clone().through(proxy, to.clone()).await;
                let host = shown.host().unwrap_or_default();
                way.map_err(|error| {
                    io::Error::other(format!("the proxy {shown}: {}", explain(&error, host)))
                })?
            }
        };
        if !is_encrypted {
            return Ok(Link {
                is_proxied,
                ..Link::new(stream, &to)
            });
        }
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => name_of(&to)?,
        };
        let stream = handshake(stream, self.tls.clone(), name, to.host().unwrap_or_default()).await?;
        let speaks_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
        Ok(Link {
            speaks_http2,
            ..Link::new(Box::new(stream), &to)
        })
    }

    /// Opens a TCP connection. The future is boxed, like the futures of the next two methods, because the compiler
    /// can't otherwise prove that they are `Send`.
    fn dial(&self, to: Uri) -> BoxFuture<'static, io::Result<BoxStream>> {
        let dialed = self.tcp.clone().oneshot(to);
        async move {
            let stream = dialed.await.map_err(io::Error::other)?;
            Ok(Box::new(stream.into_inner()) as BoxStream)
        }
        .boxed()
    }

    fn through(self, proxy: Intercept, to: Uri) -> BoxFuture<'static, io::Result<BoxStream>> {
        async move {
            if is_socks(&proxy) {
                let mut socks = SocksV5::new(with_port(proxy.uri())?, self.tcp.clone());
                if let Some((user, password)) = proxy.raw_auth() {
                    socks = socks.with_auth(user.to_owned(), password.to_owned());
                }
                let stream = socks.oneshot(to).await.map_err(io::Error::other)?;
                return Ok(Box::new(stream.into_inner()) as BoxStream);
            }
            if to.scheme_str() != Some("https") {
                let link = self.dial_proxy(proxy.uri().clone()).await?;
                return Ok(link.io.into_inner());
            }
            let headers = self.proxies.connect_header.clone();
            let mut tunnel = Tunnel::new(proxy.uri().clone(), ToProxy(self)).with_headers(headers);
            if let Some(login) = proxy.basic_auth() {
                tunnel = tunnel.with_auth(login.clone());
            }
            let link = tunnel.oneshot(to).await.map_err(io::Error::other)?;
            Ok(Box::new(TokioIo::new(link)) as BoxStream)
        }
        .boxed()
    }

    fn dial_proxy(self, proxy: Uri) -> BoxFuture<'static, io::Result<Link>> {
        async move {
            let stream = self.dial(proxy.clone()).await?;
            if proxy.scheme_str() != Some("https") {
                return Ok(Link::new(stream, &proxy));
            }
            // The `CONNECT` request for a tunnel uses HTTP/1.1, so offer only that protocol to the proxy.
            let mut tls = ClientConfig::clone(&self.tls);
            tls.alpn_protocols = vec![b"http/1.1".to_vec()];
            let host = proxy.host().unwrap_or_default();
            let stream = handshake(stream, Arc::new(tls), name_of(&proxy)?, host).await?;
            Ok(Link::new(Box::new(stream), &proxy))
        }
        .boxed()
    }
}

fn is_socks(proxy: &Intercept) -> bool {
    proxy
        .uri()
        .scheme_str()
        .is_some_and(|scheme| scheme.starts_with("socks"))
}

fn with_port(socks: &Uri) -> io::Result<Uri> {
    if socks.port().is_some() {
        return Ok(socks.clone());
    }
    let socks = format!("socks5://{}:{SOCKS_PORT}/", socks.host().unwrap_or_default());
    socks.parse().map_err(io::Error::other)
}

fn name_of(uri: &Uri) -> io::Result<ServerName<'static>> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(io::Error::other)
}

impl Connection for Link {
    fn connected(&self) -> Connected {
        let connected = Connected::new().proxy(self.is_proxied);
        if self.speaks_http2 {
            connected.negotiated_h2()
        } else {
            connected
        }
    }
}

impl hyper::rt::Read for Link {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let link = self.get_mut();
        Pin::new(&mut link.io)
            .poll_read(context, into)
            .map(|read| match read {
                // Treat an unexpected EOF as a normal end, because many servers close without TLS's `close_notify`. The
                // HTTP layer still notices a body that is shorter than announced.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
                // With TLS 1.3, a server's refusal of our certificate only shows up in a read, so errors of reads get
                // an explanation too.
                read => read.map_err(|error| explain_io(error, &link.host)),
            })
    }
}

impl hyper::rt::Write for Link {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().io).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_shutdown(context)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().io).poll_write_vectored(context, parts)
    }
}
