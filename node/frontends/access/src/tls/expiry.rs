//! Reads when a certificate is valid, which rustls does not expose.

use rustls::pki_types::CertificateDer;
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, BERReaderSeq, Tag};

/// Returns the last second in which a certificate is valid, as Unix time.
pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<i64> {
    validity(certificate).map(|(_, last)| last)
}

/// Returns the first and the last second in which a certificate is valid, as Unix time.
pub(super) fn validity(certificate: &CertificateDer<'_>) -> Option<(i64, i64)> {
    let seconds = yasna::parse_der(certificate, |reader| {
        reader.read_sequence(|reader| {
            let seconds = reader.next().read_sequence(signed_part)?;
            // Skip the algorithm and the signature.
            skip(reader, 2)?;
            Ok(seconds)
        })
    });
    seconds.ok()
}

fn signed_part(reader: &mut BERReaderSeq<'_, '_>) -> ASN1Result<(i64, i64)> {
    reader.read_optional(|reader| reader.read_tagged(Tag::context(0), |version| version.read_der()))?;
    // Skip the serial number, the algorithm and the issuer.
    skip(reader, 3)?;
    let seconds = reader
        .next()
        .read_sequence(|reader| Ok((time(reader.next())?, time(reader.next())?)))?;
    // Skip the subject, the key, and any extensions.
    while reader.read_optional(|reader| reader.read_der())?.is_some() {}
    Ok(seconds)
}

fn skip(reader: &mut BERReaderSeq<'_, '_>, count: usize) -> ASN1Result<()> {
    (0..count).try_for_each(|_| reader.next().read_der().map(drop))
}

fn time(reader: BERReader<'_, '_>) -> ASN1Result<i64> {
    Ok(match reader.lookahead_tag()? {
        TAG_UTCTIME => reader.read_utctime()?.datetime().unix_timestamp(),
        _ => reader.read_generalized_time()?.datetime().unix_timestamp(),
    })
}
