//! Verifies the certificates of servers.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};

use crate::certificate::{Certificate, MIN_RSA_BITS, SigningBan};

/// Why a certificate can't be verified, for cases in which the library has no error or a misleading one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unverifiable {
    #[error(
        "this system has no list of authorities; install one (ca-certificates), or name one in tls_config.ca_file"
    )]
    NoAuthorities,
    #[error(
        "{whose} RSA key has {bits} bits, and at least {MIN_RSA_BITS} are needed; replace the key, or set tls_config.insecure_skip_verify"
    )]
    ShortKey { whose: &'static str, bits: usize },
    #[error(
        "the certificate in tls_config.ca_file that has signed it {0}; name the server's own certificate there"
    )]
    NoAuthority(SigningBan),
}

impl From<Unverifiable> for Error {
    fn from(why: Unverifiable) -> Error {
        CertificateError::Other(OtherError(Arc::new(why))).into()
    }
}

/// Checks the certificates of servers.
#[derive(Debug)]
pub(crate) struct Servers {
    /// The trusted certificates. `None` with `insecure_skip_verify`.
    pub(crate) trusted: Option<Trusted>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
pub(crate) struct Trusted {
    authorities: RootCertStore,
    /// The certificates in `ca_file`, or the system's certificates if that key isn't set.
    listed: Vec<CertificateDer<'static>>,
}

impl Trusted {
    /// Loads the system's certificate authorities. An empty list is no error, because servers without TLS can still be
    /// reached.
    pub(crate) fn of_system() -> Trusted {
        let listed = rustls_native_certs::load_native_certs().certs;
        let mut authorities = RootCertStore::empty();
        authorities.add_parsable_certificates(listed.iter().cloned());
        Trusted { authorities, listed }
    }

    /// Trusts the listed certificates. A certificate that may not sign others isn't used as an authority. It is trusted
    /// only if a server presents that very certificate.
    pub(crate) fn named(listed: Vec<CertificateDer<'static>>) -> Result<Trusted, Error> {
        let mut authorities = RootCertStore::empty();
        for der in &listed {
            let certificate = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
            if certificate.ban_on_signing().is_none() {
                authorities.add(der.clone())?;
            }
        }
        Ok(Trusted { authorities, listed })
    }

    /// Looks for a more exact cause when the library only reports a wrong signature or an unknown signer.
    fn flaw_of_signer(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
    ) -> Option<Unverifiable> {
        let parse = |der: &CertificateDer<'_>| Certificate::parse(der);
        let shown: Vec<_> = between.iter().chain([own]).filter_map(parse).collect();
        let listed: Vec<_> = self.listed.iter().filter_map(parse).collect();
        let has_signed = |signer: &&Certificate| shown.iter().any(|it| it.issuer == signer.subject);
        let mut signers = shown.iter().chain(&listed).filter(has_signed);
        if let Some(bits) = signers.find_map(Certificate::short_rsa_bits) {
            let whose = "its authority's";
            return Some(Unverifiable::ShortKey { whose, bits });
        }
        // Several trusted certificates can have the issuer's name. A ban on signing is the cause only if none of them
        // may sign.
        let bans: Option<Vec<_>> = listed
            .iter()
            .filter(has_signed)
            .map(Certificate::ban_on_signing)
            .collect();
        bans?.pop().map(Unverifiable::NoAuthority)
    }
}

/// Verifies a certificate that is itself in the trusted list. It needs no signer, but has to be valid now and be meant
/// for servers.
fn verify_listed(
    der: &CertificateDer<'_>,
    parsed: &ParsedCertificate<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    // The library checks the validity period first, then the CA flag, then the purpose, and only then looks for a
    // signer. So `UnknownIssuer` means that all other checks have passed.
    match verify_server_cert_signed_by_trust_anchor(parsed, &RootCertStore::empty(), &[], now, &[]) {
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => Ok(()),
        // `openssl req -x509` creates a CA certificate, and people use that as a server's certificate. So accept a CA
        // certificate if it is meant for servers.
        Err(Error::InvalidCertificate(CertificateError::Other(why)))
            if why.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity) =>
        {
            let fit = Certificate::parse(der).filter(Certificate::is_for_servers);
            fit.map(drop).ok_or(CertificateError::InvalidPurpose.into())
        }
        other => other,
    }
}

impl Servers {
    /// Verifies the signature of the handshake, unless `insecure_skip_verify` is set. If the certificate isn't
    /// verified, the signature proves nothing, because an attacker would sign with their own key. Skipping the check
    /// also lets the client connect to servers whose keys or certificates the library can't read.
    fn verify_handshake(
        &self,
        certificate: &CertificateDer<'_>,
        verify: impl FnOnce() -> Result<HandshakeSignatureValid, Error>,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify().map_err(|error| {
            let bits = Certificate::parse(certificate).and_then(|it| it.short_rsa_bits());
            bits.map_or(error, |bits| Unverifiable::ShortKey { whose: "its", bits }.into())
        })
    }
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else {
            return Ok(ServerCertVerified::assertion());
        };
        if trusted.listed.is_empty() {
            return Err(Unverifiable::NoAuthorities.into());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        if trusted.listed.iter().any(|listed| listed == certificate) {
            verify_listed(certificate, &parsed, now)?;
        } else {
            let authorities = &trusted.authorities;
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, authorities, between, now, algorithms)
                .map_err(|error| match error {
                    Error::InvalidCertificate(
                        CertificateError::UnknownIssuer | CertificateError::BadSignature,
                    ) => trusted
                        .flaw_of_signer(certificate, between)
                        .map_or(error, Error::from),
                    other => other,
                })?;
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_handshake(certificate, || {
            verify_tls12_signature(message, certificate, signature, &self.algorithms)
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_handshake(certificate, || {
            verify_tls13_signature(message, certificate, signature, &self.algorithms)
        })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
