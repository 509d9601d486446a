//! Secures connections: decides whose certificates are accepted, and whether unencrypted connections are accepted.
//!
//! Enforces ACC-4.

mod check;
mod cluster_ids;
mod expiry;
mod folder;
mod foreign;
mod issue;
mod joining;
mod login;
mod renewal;
mod signed;
mod syslog;
mod watch;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, ensure};
use arc_swap::ArcSwap;
use quorate_config::Config;
use quorate_connections::{socket, subject};
use quorate_fault::mutant;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ServerConfig};
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub use cluster_ids::{ClusterIds, ForeignCluster};
pub use folder::TrustFiles;
pub use issue::{Authority, Issued};
pub use joining::{JoinDialer, NodeCertificate, NodeKey};
pub use renewal::Renewable;
pub use socket::{Remote, Socket, connect_to_peer};
pub use subject::Subject;

use crate::expiries::Expiries;
use crate::{Refusals, WebConfig};
use folder::{Files, Loaded};
use socket::Wire;

/// The first byte of a TLS connection.
const HANDSHAKE: u8 = 0x16;

/// The response to plain HTTP on a port that doesn't accept it. The status is 503, because senders would drop their
/// samples on a 4xx.
const USE_HTTPS: &[u8] = b"HTTP/1.0 503 Service Unavailable\r\ncontent-type: text/plain\r\n\r\nthis port speaks only TLS; use https://\n";

/// The protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// gRPC, which is HTTP/2.
    Grpc,
}

/// Secures the connections of a node, as its configuration says.
pub struct Tls {
    certificates: Option<Arc<Certificates>>,
    web: Option<Arc<WebConfig>>,
    /// Whether this node accepts unencrypted connections, and opens them to nodes that don't support TLS.
    plain: bool,
    refusals: Arc<Refusals>,
}

struct Certificates {
    folder: PathBuf,
    cluster: String,
    current: ArcSwap<Loaded>,
    is_issuer_failing: AtomicBool,
    expiries: Arc<Expiries>,
}

impl Tls {
    /// Reads the certificates that the configuration names.
    ///
    /// # Errors
    /// If a file can't be used. The error names the file.
    pub fn open(config: &Config) -> anyhow::Result<Tls> {
        let web = config
            .web_config_file
            .as_deref()
            .map(WebConfig::open)
            .transpose()?;
        let web = web.map(Arc::new);
        let Some(folder) = config.certificates_dir.clone() else {
            return Ok(Tls { web, ..Tls::none() });
        };
        let location = || format!("certificates_dir {}", folder.display());
        let loaded = Files::read(&folder)
            .and_then(|files| Loaded::new(&files))
            .with_context(location)?;
        let Subject::Node { cluster, node } = loaded.subject.clone() else {
            anyhow::bail!(
                "{}: the certificate is a person's; a node needs its own",
                location()
            );
        };
        // A `node_id` of 0 matches any certificate, because a joining node may let the cluster choose its id.
        ensure!(
            node == config.node_id || config.node_id == 0,
            "{}: the certificate is for node {node}, and node_id is {}",
            location(),
            config.node_id
        );
        Ok(Tls {
            certificates: Some(Arc::new(Certificates {
                folder,
                cluster,
                current: ArcSwap::from_pointee(loaded),
                is_issuer_failing: AtomicBool::new(false),
                expiries: Arc::default(),
            })),
            web,
            plain: config.insecure,
            refusals: Arc::default(),
        })
    }

    /// Verifies this node's certificate in the same way as other nodes will, and as clients will when they connect to
    /// one of `hosts`. Returns warnings.
    ///
    /// # Errors
    /// If other nodes would refuse the certificate.
    pub fn check(&self, hosts: &[&str], now_ms: i64) -> anyhow::Result<Vec<String>> {
        let Some(own) = &self.certificates else {
            return Ok(Vec::new());
        };
        check::verify(&own.current.load(), hosts, now_ms / 1_000)
            .with_context(|| format!("certificates_dir {}", own.folder.display()))
    }

    /// The setup of a node without certificates.
    pub fn none() -> Tls {
        Tls {
            certificates: None,
            web: None,
            plain: true,
            refusals: Arc::default(),
        }
    }

    /// Prometheus's web configuration file, if there is one.
    pub fn web(&self) -> Option<&Arc<WebConfig>> {
        self.web.as_ref()
    }

    /// The scheme of links to the HTTP port.
    pub fn http_scheme(&self) -> &'static str {
        if self.has_certificate() { "https" } else { "http" }
    }

    /// Whether the HTTP port has a certificate to show.
    pub fn has_certificate(&self) -> bool {
        self.certificates.is_some() || self.web.as_ref().is_some_and(|web| web.tls().is_some())
    }

    /// The requests that this node has refused.
    pub fn refusals(&self) -> &Arc<Refusals> {
        &self.refusals
    }

    /// Returns the record of when certificates expire.
    pub(crate) fn expiries(&self) -> Option<Arc<Expiries>> {
        Some(self.certificates.as_ref()?.expiries.clone())
    }

    /// The cluster that the certificates are for.
    pub fn cluster(&self) -> Option<&str> {
        self.certificates.as_ref().map(|own| own.cluster.as_str())
    }

    /// Records whether renewing this node's certificate is failing. Only a pod has a task that issues its own
    /// certificate.
    pub fn set_issuer_failing(&self, is_failing: bool) {
        if let Some(own) = &self.certificates {
            own.is_issuer_failing.store(is_failing, Ordering::Relaxed);
        }
    }

    /// Returns the value that [`Tls::set_issuer_failing`] has recorded.
    pub fn is_issuer_failing(&self) -> bool {
        self.certificates
            .as_ref()
            .is_some_and(|own| own.is_issuer_failing.load(Ordering::Relaxed))
    }

    /// Returns the current files that determine which certificates are trusted.
    pub fn trust_files(&self) -> Option<TrustFiles> {
        Some(self.certificates.as_ref()?.current.load().trust_files.clone())
    }

    /// Sets up a connection that a port has accepted.
    pub async fn accept(&self, mut stream: TcpStream, protocol: Protocol) -> io::Result<Socket> {
        if protocol == Protocol::Http
            && let Some(config) = self.web.as_ref().and_then(|web| web.tls())
        {
            require_https(&mut stream).await?;
            let stream = self.handshake(config, stream).await?;
            return Ok(Socket::without_login(stream));
        }
        let Some(own) = &self.certificates else {
            return Ok(stream.into());
        };
        if self.plain && !begins_encrypted(&stream).await? {
            return Ok(stream.into());
        }
        if protocol == Protocol::Http {
            require_https(&mut stream).await?;
        }
        let current = own.current.load_full();
        let config = match protocol {
            Protocol::Http => current.http.clone(),
            Protocol::Grpc => current.grpc.clone(),
        };
        let stream = self.handshake(config, stream).await?;
        Ok(login::by_certificate(stream, own, &current))
    }

    async fn handshake(&self, config: Arc<ServerConfig>, stream: TcpStream) -> io::Result<socket::Encrypted> {
        let from = socket::address(&stream);
        let accepted = TlsAcceptor::from(config).accept(socket::buffered(stream)).await;
        accepted.map(Into::into).inspect_err(|error| {
            let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
            if let Some(rustls::Error::InvalidCertificate(flaw)) = cause {
                let why = match flaw {
                    CertificateError::Revoked => "its certificate was revoked",
                    CertificateError::ExpiredContext { .. } => "its certificate has expired",
                    CertificateError::NotValidYetContext { .. } => "its certificate doesn't count yet",
                    CertificateError::UnknownIssuer => "its certificate is of an unknown authority",
                    _ => "its certificate isn't valid",
                };
                self.refusals.note(from, "", "a connection", why);
            }
        })
    }

    /// Connects to another node. The server must present that node's certificate, unless this node allows plain
    /// connections.
    pub async fn dial(&self, node: u64, address: &str) -> io::Result<Socket> {
        let connect = || async { connect_to_peer(address).await.map(Wire::Tcp) };
        self.secure(node, address, connect).await
    }

    /// As [`Tls::dial`], over a tunnel that `open` makes to that address.
    pub async fn dial_through<F: Future<Output = io::Result<DuplexStream>>>(
        &self,
        node: u64,
        address: &str,
        open: impl Fn() -> F,
    ) -> io::Result<Socket> {
        self.secure(node, address, || async { open().await.map(Wire::Tunnel) })
            .await
    }

    async fn secure<F: Future<Output = io::Result<Wire>>>(
        &self,
        node: u64,
        address: &str,
        connect: impl Fn() -> F,
    ) -> io::Result<Socket> {
        let stream = connect().await?;
        let Some(own) = &self.certificates else {
            return Ok(Socket::plain(stream));
        };
        let name = Subject::Node {
            cluster: own.cluster.clone(),
            node,
        };
        let name = ServerName::try_from(name.name()).map_err(io::Error::other)?;
        let current = own.current.load_full();
        match TlsConnector::from(current.client.clone())
            .connect(name, socket::buffered(stream))
            .await
        {
            Ok(stream) => Ok(login::by_certificate(stream.into(), own, &current)),
            // Fall back to a plain connection. This is allowed while a cluster is switching to TLS, when some nodes
            // have no certificate yet.
            Err(_) if self.plain => Ok(Socket::plain(connect().await?)),
            Err(error) => Err(io::Error::new(
                error.kind(),
                format!("node {node} at {address}: {error}"),
            )),
        }
    }

    /// Whether the certificate that a caller has presented identifies it as `node`. Returns `None` if certificates
    /// can't decide that. This is the case if this node has no certificates, or if it accepts plain connections and the
    /// caller has presented no node certificate.
    pub fn is_node(&self, subject: Option<&Subject>, node: Option<u64>) -> Option<bool> {
        let Some(own) = &self.certificates else {
            return None;
        };
        match subject {
            Some(Subject::Node { cluster, node: shown }) => {
                Some(*cluster == own.cluster && (Some(*shown) == node || mutant!("any_node_certificate")))
            }
            _ if self.plain => None,
            _ => Some(false),
        }
    }
}

/// Tells a client that speaks plain HTTP what to do, and then fails.
async fn require_https(stream: &mut TcpStream) -> io::Result<()> {
    if begins_encrypted(stream).await? {
        return Ok(());
    }
    stream.write_all(USE_HTTPS).await?;
    stream.shutdown().await?;
    // The request is read to its end, because unread bytes would reset the connection before the client has the
    // response.
    tokio::io::copy(stream, &mut tokio::io::sink()).await?;
    Err(io::Error::other("the connection isn't encrypted"))
}

async fn begins_encrypted(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    let read = stream.peek(&mut first).await?;
    Ok(read == 1 && first == [HANDSHAKE])
}

#[cfg(test)]
mod tests;
