//! Sets up TLS as the web configuration file asks, which uses Go's names for the settings.

use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig, SignatureScheme,
    SupportedProtocolVersion, version,
};
use webpki::EndEntityCert;

use super::file::{Material, TlsSection};
use crate::pem::certificates;

/// The cipher suites that Go knows, and that the file may name without effect. The TLS library doesn't offer the old
/// suites, and the three suites of TLS 1.3 are always enabled.
const OLD_SUITES: [&str; 11] = [
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
];
const CURVES: [(&str, &str); 4] = [
    ("X25519", "X25519"),
    ("CurveP256", "secp256r1"),
    ("CurveP384", "secp384r1"),
    ("CurveP521", "secp521r1"),
];
/// The TLS versions, the oldest first. Every current client refuses the first two.
const VERSIONS: [&str; 4] = ["TLS10", "TLS11", "TLS12", "TLS13"];

/// The server's side of TLS.
pub(super) fn server(section: &TlsSection, material: &Material) -> anyhow::Result<Arc<ServerConfig>> {
    let provider = Arc::new(provider(section)?);
    let chain = certificates(&material.certificate, "tls_server_config: cert or cert_file")?;
    let key =
        PrivateKeyDer::from_pem_slice(&material.key).context("tls_server_config: there is no private key")?;
    let clients = clients(section, material.client_authorities.as_deref(), &provider)?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions(section)?)?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key)
        .context("tls_server_config: certificate and key don't fit together")?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

fn provider(section: &TlsSection) -> anyhow::Result<CryptoProvider> {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    if let Some(wanted) = section.cipher_suites.as_ref().filter(|wanted| !wanted.is_empty()) {
        let name = |suite: &rustls::SupportedCipherSuite| format!("{:?}", suite.suite());
        for wanted in wanted {
            let is_known = OLD_SUITES.contains(&wanted.as_str())
                || provider.cipher_suites.iter().any(|suite| name(suite) == *wanted);
            ensure!(
                is_known,
                "tls_server_config.cipher_suites: unknown cipher {wanted}"
            );
        }
        // As in Go, the list of cipher suites applies only to TLS 1.2.
        provider
            .cipher_suites
            .retain(|suite| suite.tls13().is_some() || wanted.contains(&name(suite)));
    }
    if let Some(wanted) = section
        .curve_preferences
        .as_ref()
        .filter(|wanted| !wanted.is_empty())
    {
        let mut groups = Vec::new();
        for wanted in wanted {
            let Some((_, name)) = CURVES.iter().find(|(known, _)| known == wanted) else {
                bail!("tls_server_config.curve_preferences: unknown curve {wanted}");
            };
            let group = provider
                .kx_groups
                .iter()
                .find(|group| format!("{:?}", group.name()) == *name);
            groups.extend(group);
        }
        ensure!(
            !groups.is_empty(),
            "tls_server_config.curve_preferences: none of these is offered"
        );
        provider.kx_groups = groups;
    }
    Ok(provider)
}

fn versions(section: &TlsSection) -> anyhow::Result<Vec<&'static SupportedProtocolVersion>> {
    let version_index = |wanted: &Option<String>, default: usize| match wanted.as_deref() {
        None | Some("") => Ok(default),
        Some(wanted) => {
            let known = VERSIONS.iter().position(|known| *known == wanted);
            known.with_context(|| format!("tls_server_config: unknown TLS version {wanted}"))
        }
    };
    let min = version_index(&section.min_version, 2)?;
    let max = version_index(&section.max_version, 3)?;
    let all = [(2, &version::TLS12), (3, &version::TLS13)];
    let wanted: Vec<_> = all
        .into_iter()
        .filter(|(at, _)| (min..=max).contains(at))
        .map(|(_, version)| version)
        .collect();
    ensure!(
        !wanted.is_empty(),
        "tls_server_config: no version from min_version to max_version is offered; allow TLS12"
    );
    Ok(wanted)
}

fn clients(
    section: &TlsSection,
    authorities: Option<&[u8]>,
    provider: &Arc<CryptoProvider>,
) -> anyhow::Result<Arc<dyn ClientCertVerifier>> {
    let (mandatory, is_checked) = match section.client_auth_type.as_deref().unwrap_or_default() {
        "" | "NoClientCert" => {
            ensure!(
                authorities.is_none(),
                "tls_server_config: client_ca needs a client_auth_type"
            );
            ensure!(
                section.client_allowed_sans.is_none(),
                "tls_server_config: client_allowed_sans needs a client_auth_type"
            );
            return Ok(WebPkiClientVerifier::no_client_auth());
        }
        "RequestClientCert" => (false, false),
        "RequireAnyClientCert" | "RequireClientCert" => (true, false),
        "VerifyClientCertIfGiven" => (false, true),
        "RequireAndVerifyClientCert" => (true, true),
        other => bail!("tls_server_config: invalid client_auth_type {other}"),
    };
    let mut roots = RootCertStore::empty();
    let authorities = authorities.unwrap_or_default();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities).filter_map(Result::ok));
    // Without an authority, no certificate can be checked, so none is accepted.
    let chain = (is_checked && !roots.is_empty())
        .then(|| WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build())
        .transpose()?;
    Ok(Arc::new(Clients {
        mandatory,
        is_checked,
        chain,
        names: section.client_allowed_sans.clone(),
        provider: provider.clone(),
    }))
}

/// Decides which clients may connect, based on their certificates. These certificates never count as a login.
#[derive(Debug)]
struct Clients {
    mandatory: bool,
    is_checked: bool,
    chain: Option<Arc<dyn ClientCertVerifier>>,
    /// If set, a certificate must have one of these alternative names.
    names: Option<Vec<String>>,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain
            .as_ref()
            .map_or(&[], |chain| chain.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match &self.chain {
            Some(chain) => {
                chain.verify_client_cert(certificate, between, now)?;
            }
            None if self.is_checked => {
                return Err(Error::General(
                    "there is no client_ca to check a certificate by".into(),
                ));
            }
            None => {}
        }
        if let Some(names) = &self.names {
            let parsed = EndEntityCert::try_from(certificate);
            let parsed = parsed.map_err(|_| Error::General("an unreadable certificate".into()))?;
            let mut shown = parsed.valid_dns_names().chain(parsed.valid_uri_names());
            if !shown.any(|shown| names.iter().any(|name| name == shown)) {
                return Err(Error::General(
                    "none of client_allowed_sans is in the certificate".into(),
                ));
            }
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
