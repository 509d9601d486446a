//! Reads what is needed to sign in the name of an authority that another program has made, such as Helm or OpenSSL.

use anyhow::{Context as _, anyhow, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyIdMethod, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use yasna::tags::{TAG_IA5STRING, TAG_PRINTABLESTRING};
use yasna::{ASN1Result, BERReaderSeq, Tag};

const SUBJECT_KEY_ID: [u64; 4] = [2, 5, 29, 14];
const BASIC_CONSTRAINTS: [u64; 4] = [2, 5, 29, 19];

/// Parts of a certificate, as DER.
#[derive(Default)]
struct Parts {
    subject: Vec<u8>,
    public_key: Vec<u8>,
    key_id: Option<Vec<u8>>,
    is_authority: bool,
}

/// The cluster's id, and the issuer of the certificates that `key` signs for the first certificate in `pem`.
pub(super) fn describe(pem: &str, key: &KeyPair) -> anyhow::Result<(String, CertificateParams)> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).context("expected a certificate as PEM")?;
    let parts = parts(&der).map_err(|_| anyhow!("the certificate can't be read"))?;
    ensure!(
        parts.is_authority,
        "expected the certificate of an authority, with the basic constraint CA:TRUE"
    );
    ensure!(
        parts.public_key.ends_with(key.public_key_raw()),
        "the first certificate isn't for the private key; put that of the key first"
    );
    let unusable =
        "the subject can't be repeated in other certificates; give the authority only a common name";
    let mut issuer = CertificateParams::default();
    issuer.distinguished_name = name(&parts.subject).context(unusable)?;
    // Verifiers compare names byte by byte, and rcgen writes each attribute once.
    let repeated = self::parts(issuer.self_signed(key)?.der());
    ensure!(
        repeated.is_ok_and(|again| again.subject == parts.subject),
        unusable
    );
    if let Some(id) = parts.key_id {
        issuer.key_identifier_method = KeyIdMethod::PreSpecified(id);
    }
    let hash = digest(&SHA256, &parts.subject);
    let cluster = hash.as_ref().iter().take(16).map(|byte| format!("{byte:02x}"));
    Ok((cluster.collect(), issuer))
}

fn parts(certificate: &[u8]) -> ASN1Result<Parts> {
    yasna::parse_der(certificate, |reader| {
        reader.read_sequence(|reader| {
            let parts = reader.next().read_sequence(signed_part)?;
            skip_rest(reader)?;
            Ok(parts)
        })
    })
}

fn signed_part(reader: &mut BERReaderSeq<'_, '_>) -> ASN1Result<Parts> {
    reader.read_optional(|reader| reader.read_tagged(Tag::context(0), |version| version.read_der()))?;
    // Serial number, algorithm, issuer and validity.
    for _ in 0..4 {
        reader.next().read_der()?;
    }
    let mut parts = Parts {
        subject: reader.next().read_der()?,
        public_key: reader.next().read_der()?,
        ..Parts::default()
    };
    reader.read_optional(|reader| {
        reader.read_tagged(Tag::context(3), |list| {
            list.read_sequence_of(|item| item.read_sequence(|fields| extension(fields, &mut parts)))
        })
    })?;
    Ok(parts)
}

fn extension(reader: &mut BERReaderSeq<'_, '_>, parts: &mut Parts) -> ASN1Result<()> {
    let id = reader.next().read_oid()?;
    reader.read_optional(|critical| critical.read_bool())?;
    let value = reader.next().read_bytes()?;
    if *id.components() == SUBJECT_KEY_ID {
        parts.key_id = Some(yasna::parse_der(&value, |reader| reader.read_bytes())?);
    } else if *id.components() == BASIC_CONSTRAINTS {
        parts.is_authority = yasna::parse_der(&value, |reader| {
            reader.read_sequence(|reader| {
                let is_authority = reader.read_optional(|reader| reader.read_bool())?;
                skip_rest(reader)?;
                Ok(is_authority == Some(true))
            })
        })?;
    }
    Ok(())
}

fn skip_rest(reader: &mut BERReaderSeq<'_, '_>) -> ASN1Result<()> {
    while reader.read_optional(|reader| reader.read_der())?.is_some() {}
    Ok(())
}

fn name(subject: &[u8]) -> Option<DistinguishedName> {
    let attribute =
        |reader: &mut BERReaderSeq<'_, '_>| Ok((reader.next().read_oid()?, reader.next().read_tagged_der()?));
    let sets = yasna::parse_der(subject, |reader| {
        reader.collect_sequence_of(|set| set.collect_set_of(|item| item.read_sequence(attribute)))
    });
    let mut name = DistinguishedName::new();
    for (id, value) in sets.ok()?.into_iter().flatten() {
        let text = str::from_utf8(value.value()).ok()?;
        let value = match value.tag() {
            TAG_PRINTABLESTRING => DnValue::PrintableString(text.try_into().ok()?),
            TAG_IA5STRING => DnValue::Ia5String(text.try_into().ok()?),
            _ => DnValue::Utf8String(text.to_owned()),
        };
        name.push(DnType::from_oid(id.components()), value);
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, IsCa};

    use super::*;

    fn certificate(name: &str, is_ca: IsCa, key: &KeyPair) -> String {
        let mut params = CertificateParams::default();
        let name = DnValue::PrintableString(name.try_into().unwrap());
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationName, "Bücher");
        params.key_identifier_method = KeyIdMethod::PreSpecified(vec![1, 2, 3]);
        params.is_ca = is_ca;
        params.self_signed(key).unwrap().pem()
    }

    #[test]
    fn the_subject_alone_names_the_cluster() {
        let describe = |name| {
            let key = KeyPair::generate().unwrap();
            describe(
                &certificate(name, IsCa::Ca(BasicConstraints::Constrained(0)), &key),
                &key,
            )
            .unwrap()
        };
        let (cluster, issuer) = describe("one");
        assert_eq!(
            issuer.key_identifier_method,
            KeyIdMethod::PreSpecified(vec![1, 2, 3])
        );
        assert_eq!((cluster.len(), &cluster), (32, &describe("one").0));
        assert_ne!(cluster, describe("two").0);
    }

    #[test]
    fn what_cannot_sign_is_refused() {
        let (key, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let authority = IsCa::Ca(BasicConstraints::Unconstrained);
        for (pem, why) in [
            (certificate("a", IsCa::ExplicitNoCa, &key), "CA:TRUE"),
            (certificate("a", authority, &other), "isn't for the private key"),
            (key.serialize_pem(), "expected a certificate"),
            (
                "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n".into(),
                "can't be read",
            ),
        ] {
            let error = describe(&pem, &key).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
