//! The connections and the key of a node that has no certificate yet.

use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use rcgen::KeyPair;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme, WantsVerifier,
};
use tokio_rustls::TlsConnector;

use super::folder::{AUTHORITIES, CERTIFICATE, Files, KEY, Loaded, REVOKED};
use super::issue::write;
use super::socket::{self, Socket};
use super::subject::Subject;
use crate::pem::certificates;

/// Connects a node that joins to a member.
#[derive(Clone)]
pub struct JoinDialer(Option<(Arc<ClientConfig>, ServerName<'static>)>);

impl JoinDialer {
    /// For a cluster without certificates.
    pub fn plain() -> JoinDialer {
        JoinDialer(None)
    }

    /// Returns a dialer that accepts any server. Send nothing secret over its connections, and verify what the server
    /// returns.
    pub fn unverified() -> anyhow::Result<JoinDialer> {
        let verifier = AnyServer(aws_lc_rs::default_provider().signature_verification_algorithms);
        let config = builder()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        JoinDialer::encrypted(config.with_no_client_auth(), "unverified.invalid".into())
    }

    /// Returns a dialer that accepts only the certificate of `node` in `cluster`, signed by one of the `authorities`.
    pub fn trusting(authorities: &[u8], cluster: String, node: u64) -> anyhow::Result<JoinDialer> {
        let mut roots = RootCertStore::empty();
        for authority in certificates(authorities, AUTHORITIES)? {
            roots.add(authority)?;
        }
        let config = builder()?.with_root_certificates(roots).with_no_client_auth();
        JoinDialer::encrypted(config, Subject::Node { cluster, node }.name())
    }

    fn encrypted(mut config: ClientConfig, name: String) -> anyhow::Result<JoinDialer> {
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(JoinDialer(Some((Arc::new(config), ServerName::try_from(name)?))))
    }

    /// Connects to `address`.
    pub async fn dial(&self, address: &str) -> io::Result<Socket> {
        let stream = socket::connect(address).await?;
        let Some((config, name)) = self.0.clone() else {
            return Ok(stream.into());
        };
        let secured = TlsConnector::from(config).connect(name, socket::buffered(stream));
        Ok(Socket::without_login(secured.await?.into()))
    }
}

fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, rustls::Error> {
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
}

#[derive(Debug)]
struct AnyServer(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// The private key of a node that waits for its certificate. It is stored in `certificates_dir`, and never leaves the
/// node.
pub struct NodeKey(KeyPair);

impl NodeKey {
    /// Whether `folder` has a certificate.
    pub fn is_certified(folder: &Path) -> bool {
        folder.join(CERTIFICATE).exists()
    }

    /// Reads the key in `folder`, or generates and stores one.
    pub fn open(folder: &Path) -> anyhow::Result<NodeKey> {
        let path = folder.join(KEY);
        let key = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                std::fs::create_dir_all(folder)
                    .with_context(|| format!("can't create {}", folder.display()))?;
                let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
                write(&path, &key.serialize_pem(), 0o600)?;
                key
            }
            text => {
                let location = || format!("can't read {}", path.display());
                KeyPair::from_pem(&text.with_context(location)?).with_context(location)?
            }
        };
        ensure!(
            key.is_compatible(&rcgen::PKCS_ECDSA_P256_SHA256),
            "{} is no key of P-256; delete it, and the node generates one",
            path.display()
        );
        Ok(NodeKey(key))
    }

    /// The public key, as [`Authority::sign_node`](super::Authority::sign_node) takes it.
    pub fn public(&self) -> &[u8] {
        self.0.public_key_raw()
    }

    /// Stores the certificate for the key, the authorities and the revocation list. The certificate is written last, so
    /// a folder that has one is complete.
    pub fn certify(
        folder: &Path,
        certificate: &[u8],
        authorities: &[u8],
        revoked: &[u8],
    ) -> anyhow::Result<()> {
        for (name, bytes) in [
            (AUTHORITIES, authorities),
            (REVOKED, revoked),
            (CERTIFICATE, certificate),
        ] {
            if !bytes.is_empty() {
                write(&folder.join(name), str::from_utf8(bytes)?, 0o644)?;
            }
        }
        Ok(())
    }
}

/// The certificate that a node had before it joined.
pub struct NodeCertificate {
    /// The cluster that the certificate is for.
    pub cluster: String,
    /// The node that the certificate is for.
    pub node: u64,
    client: Arc<ClientConfig>,
}

impl NodeCertificate {
    /// Reads the files in `folder`.
    pub fn open(folder: &Path) -> anyhow::Result<NodeCertificate> {
        let Loaded { subject, client, .. } = Loaded::new(&Files::read(folder)?)?;
        let Subject::Node { cluster, node } = subject else {
            anyhow::bail!("the certificate is a person's; a node needs its own");
        };
        Ok(NodeCertificate {
            cluster,
            node,
            client,
        })
    }

    /// Returns a dialer that presents this certificate, and accepts only the certificate of `member`.
    pub fn dialer(&self, member: u64) -> anyhow::Result<JoinDialer> {
        let member = Subject::Node {
            cluster: self.cluster.clone(),
            node: member,
        };
        JoinDialer::encrypted(ClientConfig::clone(&self.client), member.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Authority;

    const YEAR: std::time::Duration = Authority::JOINED_LIFETIME;

    #[test]
    fn a_key_is_kept_and_gets_a_certificate_for_its_node_alone() {
        let folder = tempfile::tempdir().unwrap();
        let mut authority = Authority::new("c").unwrap();
        let key = NodeKey::open(folder.path()).unwrap();
        assert_eq!(NodeKey::open(folder.path()).unwrap().public(), key.public());
        assert!(!NodeKey::is_certified(folder.path()));
        for host in ["n1.c.quorate.internal", "N1.c.Quorate.Internal.", "*.example.com"] {
            assert!(
                authority
                    .sign_node(4, &[host.into()], key.public(), YEAR)
                    .is_err(),
                "{host}"
            );
        }
        assert!(authority.sign_node(4, &[], b"no key", YEAR).is_err());

        let signed = authority
            .sign_node(4, &["host-4".into()], key.public(), YEAR)
            .unwrap();
        let saved = tempfile::tempdir().unwrap();
        authority.save(saved.path()).unwrap();
        let authorities = std::fs::read(saved.path().join(AUTHORITIES)).unwrap();
        NodeKey::certify(folder.path(), signed.as_bytes(), &authorities, b"").unwrap();
        let certificate = NodeCertificate::open(folder.path()).unwrap();
        assert_eq!((certificate.cluster.as_str(), certificate.node), ("c", 4));
    }
}
