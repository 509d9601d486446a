//! TLS for protocols other than HTTP.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::TlsConfig;
use crate::handshake::{Records, handshake};
use crate::tls::TlsSources;
use crate::transport::blocking;

/// Starts TLS on a connection to `host`, with the current contents of the certificate files.
pub fn encrypt<'a>(
    stream: TcpStream,
    host: &'a str,
    config: &'a TlsConfig,
) -> BoxFuture<'a, io::Result<TlsStream<Records<TcpStream>>>> {
    Box::pin(async move {
        let sources = TlsSources::new(config, Path::new(""), false).map_err(io::Error::other)?;
        let name = match &sources.server_name {
            Some(name) => name.clone(),
            None => ServerName::try_from(host.to_owned()).map_err(io::Error::other)?,
        };
        let mut ours = blocking(move || sources.build(&sources.read()?))
            .await
            .map_err(io::Error::other)?;
        Arc::make_mut(&mut ours).alpn_protocols.clear();
        handshake(stream, ours, name, host).await
    })
}
