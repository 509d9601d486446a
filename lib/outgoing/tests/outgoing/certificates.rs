//! Tests of encrypted connections: which servers are trusted, and the errors for those that aren't.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use http::Version;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};

use crate::server::{Server, answer, client, send};

/// Signs certificates.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) pem: String,
}

/// A certificate and its key, as PEM.
pub(crate) struct Issued {
    certificate: String,
    key: String,
}

impl Authority {
    pub(crate) fn new() -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Authority {
            issuer: Issuer::new(params, key),
            pem,
        }
    }

    pub(crate) fn issue(&self, name: &str) -> Issued {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        Issued {
            certificate: params.signed_by(&key, &self.issuer).unwrap().pem(),
            key: key.serialize_pem(),
        }
    }
}

/// Returns a server's TLS configuration. If `clients` names an authority, clients need a certificate.
pub(crate) fn tls(own: &Issued, clients: Option<&Authority>) -> Arc<ServerConfig> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = match clients {
        None => WebPkiClientVerifier::no_client_auth(),
        Some(authority) => {
            let mut roots = RootCertStore::empty();
            roots.add(certificate(&authority.pem)).unwrap();
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone())
                .build()
                .unwrap()
        }
    };
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).unwrap();
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_single_cert(vec![certificate(&own.certificate)], key)
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Arc::new(config)
}

fn certificate(pem: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
}

async fn server(own: &Issued, clients: Option<&Authority>) -> (Server, String) {
    let server = Server::start(Some(tls(own, clients)), |_| answer(200, "hi")).await;
    let url = format!("https://localhost:{}/", server.address.port());
    (server, url)
}

fn write(folder: &Path, name: &str, text: &str) {
    fs::write(folder.join(name), text).unwrap();
}

#[tokio::test]
async fn a_server_is_known_by_its_authority() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new();
    let other = Authority::new();
    let (server, url) = server(&authority.issue("localhost"), None).await;
    write(dir.path(), "ca.crt", &authority.pem);
    write(dir.path(), "other.crt", &other.pem);
    let trusting = "tls_config: {ca_file: ca.crt}";
    assert_eq!(
        send(&client(dir.path(), trusting), &url).await.unwrap().body,
        "hi"
    );
    let old = client(
        dir.path(),
        "{enable_http2: false, tls_config: {ca_file: ca.crt, max_version: TLS12}}",
    );
    send(&old, &url).await.unwrap();
    let versions: Vec<Version> = server.asked().iter().map(|asked| asked.version).collect();
    assert_eq!(versions, [Version::HTTP_2, Version::HTTP_11]);

    for (config, expected) in [
        ("tls_config: {ca_file: other.crt}", "tls_config.ca_file"),
        (
            "tls_config: {ca_file: ca.crt, server_name: other}",
            "tls_config.server_name",
        ),
    ] {
        let error = send(&client(dir.path(), config), &url).await.unwrap_err();
        let said = error.to_string();
        assert!(
            said.contains(expected) && said.contains(&url[..url.len() - 1]),
            "{said}"
        );
        assert!(error.is_passing(), "the file may be put right");
    }
    let blind = client(dir.path(), "tls_config: {insecure_skip_verify: true}");
    assert_eq!(send(&blind, &url).await.unwrap().status, 200);
}

#[tokio::test]
async fn a_certificate_may_be_for_another_name_or_stand_for_itself() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new();
    let (_server, url) = server(&authority.issue("inside.example"), None).await;
    write(dir.path(), "ca.crt", &authority.pem);
    let named = client(
        dir.path(),
        "tls_config: {ca_file: ca.crt, server_name: inside.example}",
    );
    assert_eq!(send(&named, &url).await.unwrap().status, 200);

    // A certificate like those that `openssl req -x509` creates.
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    let own = Issued {
        certificate: params.self_signed(&key).unwrap().pem(),
        key: key.serialize_pem(),
    };
    let (_server, url) = self::server(&own, None).await;
    write(dir.path(), "own.crt", &own.certificate);
    let trusting = client(dir.path(), "tls_config: {ca_file: own.crt}");
    assert_eq!(send(&trusting, &url).await.unwrap().status, 200);
    let elsewhere = url.replace("localhost", "127.0.0.1");
    let said = send(&trusting, &elsewhere).await.unwrap_err().to_string();
    assert!(said.contains("the certificate isn't for 127.0.0.1"), "{said}");
    assert!(
        send(&named, &url).await.is_err(),
        "another authority says nothing about it"
    );
}

#[tokio::test]
async fn a_server_knows_us_by_our_certificate_even_if_it_is_renewed() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new();
    let next = Authority::new();
    let (_server, url) = server(&authority.issue("localhost"), Some(&authority)).await;
    write(dir.path(), "ca.crt", &authority.pem);
    let said = send(&client(dir.path(), "tls_config: {ca_file: ca.crt}"), &url)
        .await
        .unwrap_err()
        .to_string();
    assert!(said.contains("tls_config.cert_file"), "{said}");

    let save = |issued: &Issued| {
        write(dir.path(), "tls.crt", &issued.certificate);
        write(dir.path(), "tls.key", &issued.key);
    };
    save(&authority.issue("us"));
    let known = client(
        dir.path(),
        "tls_config: {ca_file: ca.crt, cert_file: tls.crt, key_file: tls.key}",
    );
    assert_eq!(send(&known, &url).await.unwrap().status, 200);
    // While the new certificate is half written, the old certificate and key stay in use.
    write(dir.path(), "tls.crt", "-----BEGIN");
    assert_eq!(send(&known, &url).await.unwrap().status, 200);
    save(&next.issue("us"));
    assert!(
        send(&known, &url).await.is_err(),
        "the server doesn't know the new authority"
    );
    save(&authority.issue("us"));
    assert_eq!(send(&known, &url).await.unwrap().status, 200);
}
