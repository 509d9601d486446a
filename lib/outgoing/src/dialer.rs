//! Opens encrypted connections for gRPC, in the same way as for HTTP.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::io::AsyncReadExt as _;
use tower::Service;

use crate::ProxyKeys;
use crate::connector::Link;
use crate::error::explain;
use crate::transport::{Transport, blocking};
use crate::{Error, TlsConfig};

/// A connector for tonic. Each new connection uses the latest contents of the certificate files, and goes through the
/// proxy that the environment variables name, if any.
#[derive(Clone)]
pub struct Dialer(Arc<Transport>);

impl std::fmt::Debug for Dialer {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Dialer")
    }
}

impl Dialer {
    /// Creates a connector. Relative paths in `config` are resolved against the working directory.
    ///
    /// # Errors
    /// If keys contradict each other, or certificates can't be read.
    pub fn new(config: &TlsConfig) -> Result<Dialer, Error> {
        let proxy = ProxyKeys {
            url: None,
            except: None,
            from_environment: true,
            connect_header: None,
        };
        let transport = Transport::new(Some(config), proxy, Path::new(""), true)?;
        Ok(Dialer(Arc::new(transport)))
    }

    /// Tests whether a connection to `host:port` can be opened.
    ///
    /// # Errors
    /// If nothing listens there, or if one side refuses the other's certificate.
    pub async fn knock(&self, address: &str) -> io::Result<()> {
        let mut link = TokioIo::new(self.clone().dial(address.to_owned()).await?);
        // Only the server's first bytes show whether it accepted our certificate. A closed connection is no error,
        // because the server may just be busy.
        match link.read_u8().await {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(error),
            _ => Ok(()),
        }
    }

    async fn dial(self, address: String) -> io::Result<Link> {
        let to: Uri = format!("https://{address}").parse().map_err(io::Error::other)?;
        let connector = blocking(move || self.0.connector()).await;
        let failed = |error: io::Error| io::Error::other(explain(&error, to.host().unwrap_or_default()));
        let link = connector.open(to.clone()).await.map_err(failed)?;
        if link.speaks_http2 {
            Ok(link)
        } else {
            Err(io::Error::other(
                "speaks HTTP, not gRPC, for which a node has another port",
            ))
        }
    }
}

impl Service<Uri> for Dialer {
    type Response = Link;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Link>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let address = to.authority().map(ToString::to_string).unwrap_or_default();
        self.clone().dial(address).boxed()
    }
}
