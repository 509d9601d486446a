//! `tls_config`: the trusted authorities and the client certificate.

use std::path::Path;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, SupportedProtocolVersion, version};

use crate::certificate::{Certificate, MIN_RSA_BITS};
use crate::secret::Source;
use crate::trust::{Servers, Trusted};
use crate::{Error, Secret, TlsConfig};

/// The settings of the section `tls_config`, with the sources of its certificates and key.
pub(crate) struct TlsSources {
    authorities: Option<Source>,
    certificate: Option<Source>,
    key: Option<Source>,
    /// The server name for the TLS handshake, if it differs from the URL's host.
    pub(crate) server_name: Option<ServerName<'static>>,
    is_checked: bool,
    versions: Vec<&'static SupportedProtocolVersion>,
    protocols: Vec<Vec<u8>>,
}

/// The certificates and the key, as they were read from their sources.
#[derive(PartialEq, Eq)]
pub(crate) struct Material {
    authorities: Option<Vec<u8>>,
    certificate: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
}

fn wrong(what: impl std::fmt::Display) -> Error {
    Error::Config(format!("tls_config: {what}"))
}

impl TlsSources {
    pub(crate) fn new(config: &TlsConfig, folder: &Path, speaks_http2: bool) -> Result<TlsSources, Error> {
        config.check()?;
        let source = |text, file: &Option<_>| Source::of(text, file.as_ref(), folder);
        let name = config.server_name.as_ref().filter(|name| !name.is_empty());
        let server_name = name.map(|name| {
            ServerName::try_from(name.clone()).map_err(|_| wrong(format!("server_name: {name:?} is no host")))
        });
        let both: [&[u8]; 2] = [b"h2", b"http/1.1"];
        let protocols = if speaks_http2 { &both[..] } else { &both[1..] };
        Ok(TlsSources {
            authorities: source(config.ca.as_deref(), &config.ca_file),
            certificate: source(config.cert.as_deref(), &config.cert_file),
            key: source(config.key.as_ref().map(Secret::reveal), &config.key_file),
            server_name: server_name.transpose()?,
            is_checked: !config.insecure_skip_verify.unwrap_or(false),
            versions: versions(config),
            protocols: protocols.iter().map(|name| name.to_vec()).collect(),
        })
    }

    /// Reads the files as they are now.
    pub(crate) fn read(&self) -> Result<Material, Error> {
        let read = |source: &Option<Source>| source.as_ref().map(Source::read_bytes).transpose();
        Ok(Material {
            authorities: read(&self.authorities)?,
            certificate: read(&self.certificate)?,
            key: read(&self.key)?,
        })
    }

    /// Builds the client's TLS configuration.
    pub(crate) fn build(&self, material: &Material) -> Result<Arc<ClientConfig>, Error> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let trusted = self.is_checked.then(|| trusted(material.authorities.as_deref()));
        let servers = Servers {
            trusted: trusted.transpose()?,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&self.versions)
            .map_err(wrong)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(servers));
        let mut config = match (&material.certificate, &material.key) {
            (Some(certificate), Some(key)) => {
                let own = SingleCertAndKey::from(identity(certificate, key, &provider)?);
                builder.with_client_cert_resolver(Arc::new(own))
            }
            _ => builder.with_no_client_auth(),
        };
        config.alpn_protocols = self.protocols.clone();
        Ok(Arc::new(config))
    }
}

/// Returns the allowed TLS versions. The TLS library supports none before 1.2.
fn versions(config: &TlsConfig) -> Vec<&'static SupportedProtocolVersion> {
    match (config.min_version.as_deref(), config.max_version.as_deref()) {
        (Some("TLS13"), _) => vec![&version::TLS13],
        (_, Some("TLS12")) => vec![&version::TLS12],
        _ => vec![&version::TLS12, &version::TLS13],
    }
}

fn trusted(authorities: Option<&[u8]>) -> Result<Trusted, Error> {
    let Some(pem) = authorities else {
        return Ok(Trusted::of_system());
    };
    Trusted::named(certificates(pem, "ca_file")?).map_err(|_| wrong("ca_file holds a damaged certificate"))
}

/// Loads the client certificate and its key, and checks that they match. The library's own check isn't used, because it
/// accepts only certificates of version 3.
fn identity(certificate: &[u8], key: &[u8], provider: &CryptoProvider) -> Result<CertifiedKey, Error> {
    let chain = certificates(certificate, "cert_file")?;
    let own = chain.first().and_then(|der| Certificate::parse(der));
    let own = own.ok_or_else(|| wrong("cert_file holds a damaged certificate"))?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| {
        if String::from_utf8_lossy(key).contains("ENCRYPTED") {
            return wrong("the key in key_file has a password; remove it with `openssl pkey`");
        }
        wrong("key_file holds no private key in PEM")
    })?;
    let key = provider.key_provider.load_private_key(key).map_err(|_| {
        wrong(format!(
            "the key in key_file is not supported; use RSA with {MIN_RSA_BITS} to 8192 bits, P-256, P-384, P-521 or Ed25519"
        ))
    })?;
    if key.public_key().is_some_and(|public| *public != *own.public_key) {
        return Err(wrong(
            "certificate and key don't fit together: the first certificate in cert_file is for another key",
        ));
    }
    Ok(CertifiedKey::new(chain, key))
}

fn certificates(pem: &[u8], name: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(wrong(format!("{name} holds no certificate in PEM"))),
    }
}
