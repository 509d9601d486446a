//! The folder with a node's certificate. Its files are named as in a Kubernetes secret of the type `tls`.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use quorate_sorting::Order as _;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CipherSuite, ClientConfig, RootCertStore, ServerConfig};
use tokio_util::sync::CancellationToken;

use super::{Subject, expiry};
use crate::pem::certificates;

/// The file with the trusted authorities. It has several authorities while one is replacing another.
pub(super) const AUTHORITIES: &str = "ca.crt";
/// The file with the certificate, followed by any intermediate certificates.
pub(super) const CERTIFICATE: &str = "tls.crt";
/// The private key of the certificate.
pub(super) const KEY: &str = "tls.key";
/// The list of revoked certificates. It may be missing.
pub(super) const REVOKED: &str = "crl.pem";

/// The unparsed contents of the files.
#[derive(PartialEq, Eq)]
pub(super) struct Files {
    authorities: Vec<u8>,
    pub(super) certificate: Vec<u8>,
    key: Vec<u8>,
    revoked: Vec<u8>,
}

impl Files {
    pub(super) fn read(folder: &Path) -> anyhow::Result<Files> {
        let read = |name: &str| {
            let path = folder.join(name);
            fs::read(&path).with_context(|| format!("can't read {}", path.display()))
        };
        let revoked = match fs::exists(folder.join(REVOKED)) {
            Ok(false) => Vec::new(),
            _ => read(REVOKED)?,
        };
        Ok(Files {
            authorities: read(AUTHORITIES)?,
            certificate: read(CERTIFICATE)?,
            key: read(KEY)?,
            revoked,
        })
    }
}

/// The files that determine which certificates are trusted. They hold no secret.
#[derive(Debug, Clone, Default)]
pub struct TrustFiles {
    /// `ca.crt`.
    pub authorities: Vec<u8>,
    /// `crl.pem`; empty if there is none.
    pub revoked: Vec<u8>,
}

/// The TLS configuration that is built from the files.
pub(super) struct Loaded {
    pub(super) http: Arc<ServerConfig>,
    pub(super) grpc: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    /// Verifies the certificates of clients.
    pub(super) trusted: Arc<dyn ClientCertVerifier>,
    /// Verifies the nodes that this node calls.
    pub(super) trusted_servers: Arc<WebPkiServerVerifier>,
    /// The certificate, followed by any intermediate certificates.
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) trust_files: TrustFiles,
    /// Cancelled when these files are replaced by newer ones.
    pub(super) replaced: CancellationToken,
    /// Whom the certificate is for.
    pub(super) subject: Subject,
    /// The last second in which the certificate is valid, as Unix time.
    pub(super) expires: i64,
    /// The earliest expiry among the authorities, in Unix seconds.
    pub(super) authorities_expire: i64,
}

impl Loaded {
    pub(super) fn new(files: &Files) -> anyhow::Result<Loaded> {
        let authorities = certificates(&files.authorities, AUTHORITIES)?;
        let chain = certificates(&files.certificate, CERTIFICATE)?;
        let own = chain.first().context("tls.crt holds no certificate")?;
        let subject = Subject::of(own).with_context(|| {
            let example = Subject::Node {
                cluster: "CLUSTER".into(),
                node: 1,
            };
            format!(
                "{CERTIFICATE} isn't for a node: it needs an alternative DNS name like {}",
                example.name()
            )
        })?;
        let ends = |certificate: &CertificateDer<'_>, name: &str| {
            expiry::of(certificate).with_context(|| format!("{name} holds a certificate without a last day"))
        };
        let expires = ends(own, CERTIFICATE)?;
        let mut authorities_expire = i64::MAX;
        let mut roots = RootCertStore::empty();
        for authority in authorities {
            authorities_expire = authorities_expire.min(ends(&authority, AUTHORITIES)?);
            let added = roots.add(authority);
            added.with_context(|| format!("{AUTHORITIES} holds a certificate that is no authority's"))?;
        }
        let key = PrivateKeyDer::from_pem_slice(&files.key)
            .with_context(|| format!("{KEY} holds no private key"))?;
        let revoked =
            CertificateRevocationListDer::pem_slice_iter(&files.revoked).collect::<Result<Vec<_>, _>>();
        let revoked = revoked.with_context(|| format!("{REVOKED} can't be read"))?;
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        // The fastest cipher suite comes first, as in Go and in browsers.
        provider
            .cipher_suites
            .order_by_key(|one| one.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
        let secured = Secured {
            provider: Arc::new(provider),
            roots: Arc::new(roots),
            revoked,
            chain,
            key,
        };
        let unfit = || format!("{CERTIFICATE}, {KEY} and {AUTHORITIES} don't fit together");
        Ok(Loaded {
            http: secured.server(b"http/1.1").with_context(unfit)?,
            grpc: secured.server(b"h2").with_context(unfit)?,
            client: secured.client().with_context(unfit)?,
            trusted: secured.clients().with_context(unfit)?,
            trusted_servers: secured.servers().with_context(unfit)?,
            chain: secured.chain,
            trust_files: TrustFiles {
                authorities: files.authorities.clone(),
                revoked: files.revoked.clone(),
            },
            replaced: CancellationToken::new(),
            subject,
            expires,
            authorities_expire,
        })
    }
}

struct Secured {
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    revoked: Vec<CertificateRevocationListDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Secured {
    /// Returns the verifier of clients. It also accepts clients without a certificate: what they may do is decided for
    /// each request.
    fn clients(&self) -> anyhow::Result<Arc<dyn ClientCertVerifier>> {
        let clients = WebPkiClientVerifier::builder_with_provider(self.roots.clone(), self.provider.clone())
            .with_crls(self.revoked.iter().cloned())
            .only_check_end_entity_revocation()
            .allow_unknown_revocation_status()
            .allow_unauthenticated()
            .build()?;
        Ok(clients)
    }

    fn server(&self, protocol: &[u8]) -> anyhow::Result<Arc<ServerConfig>> {
        let mut config = ServerConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(self.clients()?)
            .with_single_cert(self.chain.clone(), self.key.clone_key())?;
        // Go's clients refuse gRPC over a connection on which the protocol wasn't negotiated with ALPN.
        config.alpn_protocols = vec![protocol.to_vec()];
        Ok(Arc::new(config))
    }

    fn servers(&self) -> anyhow::Result<Arc<WebPkiServerVerifier>> {
        let servers = WebPkiServerVerifier::builder_with_provider(self.roots.clone(), self.provider.clone())
            .with_crls(self.revoked.iter().cloned())
            .only_check_end_entity_revocation()
            .allow_unknown_revocation_status()
            .build()?;
        Ok(servers)
    }

    fn client(&self) -> anyhow::Result<Arc<ClientConfig>> {
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()?
            .with_webpki_verifier(self.servers()?)
            .with_client_auth_cert(self.chain.clone(), self.key.clone_key())?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }
}
