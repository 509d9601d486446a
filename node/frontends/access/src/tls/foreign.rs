//! Reads the certificate of a CA that another program has made, such as Helm or OpenSSL, so that Quorate can sign
//! certificates with that CA.

use anyhow::{Context as _, anyhow, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use quorate_fault::mutant;
use rcgen::string::PrintableString;
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyIdMethod, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::tags::{TAG_IA5STRING, TAG_PRINTABLESTRING, TAG_UTF8STRING};
use yasna::{ASN1Result, BERReaderSeq, Tag};

use super::{ClusterIds, Subject};

const SUBJECT_KEY_ID: [u64; 4] = [2, 5, 29, 14];
const BASIC_CONSTRAINTS: [u64; 4] = [2, 5, 29, 19];
/// The maximum number of a subject's attributes for which every encoding is tried. That gives at most 6,561 hashes.
const MAX_VARIED_ATTRIBUTES: usize = 8;

/// An attribute of a subject, such as the common name.
struct Attribute {
    id: ObjectIdentifier,
    tag: Tag,
    text: String,
}

/// Parts of a certificate, as DER.
#[derive(Default)]
struct CertificateFields {
    subject: Vec<u8>,
    public_key: Vec<u8>,
    key_id: Option<Vec<u8>>,
    is_authority: bool,
}

/// Reads the first certificate in `pem`, which must be a CA. Returns the cluster ids that it stands for, and the issuer
/// parameters with which `key` can sign certificates as that CA.
pub(super) fn describe(pem: &str, key: &KeyPair) -> anyhow::Result<(ClusterIds, CertificateParams)> {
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
    let subject = attributes(&parts.subject).context(unusable)?;
    issuer.distinguished_name = name(&subject).context(unusable)?;
    // Check that rcgen reproduces the subject exactly. Verifiers compare names byte by byte, and rcgen can't write a
    // subject that has the same attribute twice.
    let repeated = self::parts(issuer.self_signed(key)?.der());
    ensure!(
        repeated.is_ok_and(|again| again.subject == parts.subject),
        unusable
    );
    if let Some(id) = parts.key_id {
        issuer.key_identifier_method = KeyIdMethod::PreSpecified(id);
    }
    // The hashes are accepted as former ids even for a CA that names its cluster, because release 0.6.0 hashed the
    // subject of every CA.
    let hashes: Vec<String> = encodings(&subject)
        .iter()
        .map(|tags| hash(&subject, tags))
        .collect();
    let ids = match Subject::of(&der) {
        _ if mutant!("cluster_id_of_raw_subject") => {
            let tags: Vec<Tag> = subject.iter().map(|attribute| attribute.tag).collect();
            ClusterIds::named(&hash(&subject, &tags))
        }
        Some(Subject::Authority { cluster }) => ClusterIds::new(cluster, hashes),
        _ => {
            let tags: Vec<Tag> = subject.iter().map(Attribute::canonical_tag).collect();
            ClusterIds::new(hash(&subject, &tags), hashes)
        }
    };
    Ok((ids, issuer))
}

impl Attribute {
    /// Returns the string encoding that Go would choose. Using it lets the CAs that Helm made for release 0.6.0 keep
    /// their id.
    fn canonical_tag(&self) -> Tag {
        PrintableString::try_from(self.text.as_str()).map_or(TAG_UTF8STRING, |_| TAG_PRINTABLESTRING)
    }
}

/// Returns every encoding of a subject that release 0.6.0 accepted. Each encoding is a list with one ASN.1 string tag
/// per attribute.
fn encodings(subject: &[Attribute]) -> Vec<Vec<Tag>> {
    let mut all = vec![subject.iter().map(|attribute| attribute.tag).collect::<Vec<_>>()];
    for at in 0..subject.len().min(MAX_VARIED_ATTRIBUTES) {
        let vary = |tags: &Vec<Tag>| {
            [TAG_PRINTABLESTRING, TAG_UTF8STRING, TAG_IA5STRING].map(|tag| {
                let mut varied = tags.clone();
                varied.splice(at..=at, [tag]);
                varied
            })
        };
        all = all.iter().flat_map(vary).collect();
    }
    all
}

/// The cluster id for a subject whose attributes are encoded with these tags.
fn hash(subject: &[Attribute], tags: &[Tag]) -> String {
    let der = yasna::construct_der(|writer| {
        writer.write_sequence(|sets| {
            for (attribute, tag) in subject.iter().zip(tags) {
                let value = TaggedDerValue::from_tag_and_bytes(*tag, attribute.text.clone().into_bytes());
                sets.next().write_set(|set| {
                    set.next().write_sequence(|fields| {
                        fields.next().write_oid(&attribute.id);
                        fields.next().write_tagged_der(&value);
                    });
                });
            }
        });
    });
    let hash = digest(&SHA256, &der);
    let digits = hash.as_ref().iter().take(16).map(|byte| format!("{byte:02x}"));
    digits.collect()
}

fn parts(certificate: &[u8]) -> ASN1Result<CertificateFields> {
    yasna::parse_der(certificate, |reader| {
        reader.read_sequence(|reader| {
            let parts = reader.next().read_sequence(signed_part)?;
            skip_rest(reader)?;
            Ok(parts)
        })
    })
}

fn signed_part(reader: &mut BERReaderSeq<'_, '_>) -> ASN1Result<CertificateFields> {
    reader.read_optional(|reader| reader.read_tagged(Tag::context(0), |version| version.read_der()))?;
    // Skip the serial number, the algorithm, the issuer and the validity.
    for _ in 0..4 {
        reader.next().read_der()?;
    }
    let mut parts = CertificateFields {
        subject: reader.next().read_der()?,
        public_key: reader.next().read_der()?,
        ..CertificateFields::default()
    };
    reader.read_optional(|reader| {
        reader.read_tagged(Tag::context(3), |list| {
            list.read_sequence_of(|item| item.read_sequence(|fields| extension(fields, &mut parts)))
        })
    })?;
    Ok(parts)
}

fn extension(reader: &mut BERReaderSeq<'_, '_>, parts: &mut CertificateFields) -> ASN1Result<()> {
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

fn attributes(subject: &[u8]) -> Option<Vec<Attribute>> {
    let attribute =
        |reader: &mut BERReaderSeq<'_, '_>| Ok((reader.next().read_oid()?, reader.next().read_tagged_der()?));
    let sets = yasna::parse_der(subject, |reader| {
        reader.collect_sequence_of(|set| set.collect_set_of(|item| item.read_sequence(attribute)))
    });
    let attributes = sets.ok()?.into_iter().flatten().map(|(id, value)| {
        let text = str::from_utf8(value.value()).ok()?.to_owned();
        let tag = value.tag();
        Some(Attribute { id, tag, text })
    });
    attributes.collect()
}

fn name(subject: &[Attribute]) -> Option<DistinguishedName> {
    let mut name = DistinguishedName::new();
    for Attribute { id, tag, text } in subject {
        let value = match *tag {
            TAG_PRINTABLESTRING => DnValue::PrintableString(text.as_str().try_into().ok()?),
            TAG_IA5STRING => DnValue::Ia5String(text.as_str().try_into().ok()?),
            _ => DnValue::Utf8String(text.clone()),
        };
        name.push(DnType::from_oid(id.components()), value);
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, IsCa, SanType};

    use super::*;

    fn certificate(name: &str, is_ca: IsCa, key: &KeyPair) -> String {
        let mut params = CertificateParams::default();
        let name = DnValue::PrintableString(name.try_into().unwrap());
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = is_ca;
        params.self_signed(key).unwrap().pem()
    }

    /// Returns the cluster ids of a CA with this common name and these alternative names, and the id that 0.6.0 gave
    /// it.
    fn ids(name: DnValue, names: Vec<SanType>) -> (ClusterIds, String) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationName, "Bücher");
        params.distinguished_name.push(DnType::LocalityName, "Ulm");
        params.key_identifier_method = KeyIdMethod::PreSpecified(vec![1, 2, 3]);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.subject_alt_names = names;
        let certificate = params.self_signed(&key).unwrap();
        let (ids, issuer) = describe(&certificate.pem(), &key).unwrap();
        assert_eq!(issuer.key_identifier_method, params.key_identifier_method);
        let raw = digest(&SHA256, &parts(certificate.der()).unwrap().subject);
        let raw = u128::from_be_bytes(*raw.as_ref().first_chunk().unwrap());
        (ids, format!("{raw:032x}"))
    }

    #[test]
    fn every_encoding_of_a_subject_is_one_cluster_and_opens_the_data_of_the_others() {
        let encoded = [
            DnValue::PrintableString("one".try_into().unwrap()),
            DnValue::Utf8String("one".into()),
            DnValue::Ia5String("one".try_into().unwrap()),
        ];
        let all = encoded.map(|name| ids(name, Vec::new()));
        let (other, _) = ids("two".into(), Vec::new());
        for (ids, _) in &all {
            assert_eq!(ids.choose(&[]), all[0].0.choose(&[]));
            assert!(other.open(ids.choose(&[])).is_err());
            for (_, released) in &all {
                assert!(ids.open(released).is_ok() && other.open(released).is_err());
            }
        }
    }

    #[test]
    fn a_ca_that_names_its_cluster_stands_for_it_and_for_its_released_id() {
        let name = SanType::URI("quorate://named/authority".try_into().unwrap());
        let (ids, released) = ids("one".into(), vec![name]);
        assert_eq!(ids.choose(&[]), "named");
        assert!(ids.open(&released).is_ok());
    }

    #[test]
    fn what_cannot_sign_is_refused() {
        let key = KeyPair::generate().unwrap();
        let other = KeyPair::generate().unwrap();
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
