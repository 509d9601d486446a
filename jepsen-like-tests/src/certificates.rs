//! Creates the certificates of a test cluster, and loads the client certificates with which tests connect to it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use quorate_client::{ClientBuilder, TlsConfig};
use tonic::transport::{self, ClientTlsConfig, Identity};
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, parse_pem};

use crate::command;

/// Runs `quorate cert` with `words` and `--out`. The certificates stay valid even if clocks jump a year ahead.
pub fn make(program: &Path, words: &[&str], out: &Path) -> Result<()> {
    let mut make = Command::new(program);
    make.arg("cert")
        .args(words)
        .args(["--days", "3650", "--out"])
        .arg(out);
    command::output(&mut make)?;
    Ok(())
}

/// The TLS credentials of a client, from a folder that [`make`] has written.
#[derive(Debug, Clone)]
pub struct Login {
    folder: PathBuf,
    pub(crate) http: ureq::tls::TlsConfig,
    pub(crate) grpc: ClientTlsConfig,
}

impl Login {
    /// Reads a folder.
    pub fn read(folder: &Path) -> Result<Login> {
        let read = |name: &str| {
            std::fs::read(folder.join(name)).with_context(|| format!("{name} in {}", folder.display()))
        };
        let mut authorities = Vec::new();
        for item in parse_pem(&read("ca.crt")?) {
            if let PemItem::Certificate(authority) = item? {
                authorities.push(authority);
            }
        }
        let own = [Certificate::from_pem(&read("tls.crt")?)?];
        let own = ClientCert::new_with_certs(&own, PrivateKey::from_pem(&read("tls.key")?)?);
        let http = ureq::tls::TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .root_certs(authorities.into())
            .client_cert(Some(own));
        Ok(Login {
            folder: folder.to_owned(),
            http: http.build(),
            grpc: ClientTlsConfig::new()
                .ca_certificate(transport::Certificate::from_pem(read("ca.crt")?))
                .identity(Identity::from_pem(read("tls.crt")?, read("tls.key")?)),
        })
    }

    pub(crate) fn secure(&self, client: ClientBuilder) -> ClientBuilder {
        client.tls_config(TlsConfig {
            ca_file: Some(self.folder.join("ca.crt")),
            cert_file: Some(self.folder.join("tls.crt")),
            key_file: Some(self.folder.join("tls.key")),
            ..TlsConfig::default()
        })
    }
}
