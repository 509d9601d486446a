//! Parses the fields of a certificate. The TLS library reads only version 3, and exposes few fields.

use rustls::pki_types::alg_id::RSA_ENCRYPTION;
use yasna::{ASN1Result, BERReader, BERReaderSeq, Tag};

/// The smallest supported RSA key. The crypto library doesn't verify signatures of shorter keys.
pub(crate) const MIN_RSA_BITS: usize = 2048;

// Object identifiers in DER. They are compared as bytes and not decoded, because an identifier that is derived from a
// UUID fits no integer type.
const KEY_USAGE: &[u8] = &[6, 3, 85, 29, 15];
const BASIC_CONSTRAINTS: &[u8] = &[6, 3, 85, 29, 19];
const EXTENDED_KEY_USAGE: &[u8] = &[6, 3, 85, 29, 37];
const ANY_PURPOSE: &[u8] = &[6, 4, 85, 29, 37, 0];
const SERVER_PURPOSE: &[u8] = &[6, 8, 43, 6, 1, 5, 5, 7, 3, 1];
/// `keyCertSign` in the first byte of the key usage.
const SIGNS_CERTIFICATES: u8 = 0x04;

/// The way in which a certificate declares that it may not sign other certificates.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SigningBan {
    #[error("says that it is no authority (CA:FALSE)")]
    NoAuthority,
    #[error("has a keyUsage without keyCertSign")]
    KeyUsage,
}

/// A certificate of any version of X.509. Names and the key are in DER.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) issuer: Vec<u8>,
    pub(crate) subject: Vec<u8>,
    pub(crate) public_key: Vec<u8>,
    extensions: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Certificate {
    pub(crate) fn parse(der: &[u8]) -> Option<Certificate> {
        let read = yasna::parse_der(der, |reader| {
            reader.read_sequence(|reader| {
                let certificate = reader.next().read_sequence(signed_part)?;
                let _algorithm = reader.next().read_der()?;
                let _signature = reader.next().read_der()?;
                Ok(certificate)
            })
        });
        read.ok()
    }

    /// Returns the reason why the certificate may not sign other certificates, or `None` if it may. A certificate
    /// without the extensions `basicConstraints` and `keyUsage` may sign. Go refuses such a certificate as a root if it
    /// has X.509 version 3, but existing configurations rely on such roots.
    pub(crate) fn ban_on_signing(&self) -> Option<SigningBan> {
        let is_marked = self.extension(BASIC_CONSTRAINTS, |reader| {
            reader.read_sequence(|reader| {
                let is_authority = reader.read_optional(|reader| reader.read_bool())?;
                let _path_length = reader.read_optional(|reader| reader.read_der())?;
                Ok(is_authority == Some(true))
            })
        });
        let may_sign = self.extension(KEY_USAGE, |reader| {
            let (bits, _) = reader.read_bitvec_bytes()?;
            Ok(bits.first().is_some_and(|bits| bits & SIGNS_CERTIFICATES != 0))
        });
        match (is_marked, may_sign) {
            (Some(false), _) => Some(SigningBan::NoAuthority),
            (_, Some(false)) => Some(SigningBan::KeyUsage),
            _ => None,
        }
    }

    /// Whether a server may present the certificate.
    pub(crate) fn is_for_servers(&self) -> bool {
        let is_named = self.extension(EXTENDED_KEY_USAGE, |reader| {
            let purposes = reader.collect_sequence_of(|reader| reader.read_der())?;
            Ok(purposes
                .iter()
                .any(|purpose| purpose == SERVER_PURPOSE || purpose == ANY_PURPOSE))
        });
        is_named.unwrap_or(true)
    }

    /// Returns the size of the certificate's key, if that is an RSA key below [`MIN_RSA_BITS`].
    pub(crate) fn short_rsa_bits(&self) -> Option<usize> {
        let (algorithm, (key, _)) = yasna::parse_der(&self.public_key, |reader| {
            reader.read_sequence(|reader| Ok((reader.next().read_der()?, reader.next().read_bitvec_bytes()?)))
        })
        .ok()?;
        if !algorithm.ends_with(&RSA_ENCRYPTION) {
            return None;
        }
        let ((modulus, _), _exponent) = yasna::parse_der(&key, |reader| {
            reader.read_sequence(|reader| Ok((reader.next().read_bigint_bytes()?, reader.next().read_der()?)))
        })
        .ok()?;
        let bits = 8 * modulus.iter().skip_while(|byte| **byte == 0).count();
        (bits < MIN_RSA_BITS).then_some(bits)
    }

    /// Parses the extension `id` with `read`, and returns the result. Returns `None` if the extension is absent, and
    /// `Some(false)` if it can't be parsed.
    fn extension(&self, id: &[u8], read: impl FnOnce(BERReader<'_, '_>) -> ASN1Result<bool>) -> Option<bool> {
        let (_, value) = self.extensions.iter().find(|(own, _)| own == id)?;
        Some(yasna::parse_ber(value, read).unwrap_or(false))
    }
}

fn signed_part(reader: &mut BERReaderSeq<'_, '_>) -> ASN1Result<Certificate> {
    let _version = reader.read_optional(|reader| reader.read_tagged(Tag::context(0), |it| it.read_u8()))?;
    let mut next = || reader.next().read_der();
    let _serial = next()?;
    let _algorithm = next()?;
    let issuer = next()?;
    let _validity = next()?;
    let mut certificate = Certificate {
        issuer,
        subject: next()?,
        public_key: next()?,
        extensions: Vec::new(),
    };
    while let Some(part) = reader.read_optional(|reader| reader.read_tagged_der())? {
        if part.tag() == Tag::context(3) {
            certificate.extensions = yasna::parse_ber(part.value(), |it| it.collect_sequence_of(extension))?;
        }
    }
    Ok(certificate)
}

fn extension(reader: BERReader<'_, '_>) -> ASN1Result<(Vec<u8>, Vec<u8>)> {
    reader.read_sequence(|reader| {
        let id = reader.next().read_der()?;
        let _is_critical = reader.read_optional(|reader| reader.read_bool())?;
        Ok((id, reader.next().read_bytes()?))
    })
}
