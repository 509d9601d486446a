//! Records what an authority has signed, so that it can be revoked. Each certificate has a line with its serial number,
//! its subject, and when it was revoked.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::Context as _;
use rcgen::{
    CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber,
    date_time_ymd,
};

use super::Subject;

/// How long an authority, and its list of revoked certificates, is valid.
pub(super) const AUTHORITY_DAYS: u32 = 3_650;
pub(super) const DAY: Duration = Duration::from_secs(86_400);

/// The certificates that one authority has signed.
#[derive(Default)]
pub(super) struct Signed(Vec<Entry>);

struct Entry {
    serial: u128,
    subject: String,
    /// When the certificate was revoked, in seconds since 1970.
    revoked: Option<u64>,
}

impl Signed {
    pub(super) fn read(text: &str) -> anyhow::Result<Signed> {
        let entry = |line: &str| {
            let mut words = line.split(' ');
            Some(Entry {
                serial: u128::from_str_radix(words.next()?, 16).ok()?,
                subject: words.next()?.to_owned(),
                revoked: words.next().map(|seconds| seconds.parse()).transpose().ok()?,
            })
        };
        let entries = text.lines().enumerate().map(|(at, line)| {
            entry(line).with_context(|| format!("line {} isn't a serial number with a name", at + 1))
        });
        Ok(Signed(entries.collect::<anyhow::Result<_>>()?))
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for Entry {
            serial,
            subject,
            revoked,
        } in &self.0
        {
            let revoked = revoked.map(|seconds| format!(" {seconds}")).unwrap_or_default();
            // Writing to a string can't fail.
            let _ = writeln!(text, "{serial:032x} {subject}{revoked}");
        }
        text
    }

    /// Records a new certificate for `subject`, and returns its serial number.
    pub(super) fn add(&mut self, subject: &Subject) -> SerialNumber {
        // The standard requires a positive serial number.
        let serial = rand::random::<u128>() >> 1;
        self.0.push(Entry {
            serial,
            subject: subject.name(),
            revoked: None,
        });
        number(serial)
    }

    /// Revokes all certificates that a subject has so far, and returns how many of them weren't revoked before.
    pub(super) fn revoke(&mut self, subject: &Subject, now: Duration) -> usize {
        let name = subject.name();
        let held = self
            .0
            .iter_mut()
            .filter(|entry| entry.subject == name && entry.revoked.is_none());
        held.map(|entry| entry.revoked = Some(now.as_secs())).count()
    }

    /// Whether the certificate with this serial number is revoked.
    pub(super) fn is_revoked(&self, serial: &[u8]) -> bool {
        let serial = serial
            .iter()
            .fold(0, |number: u128, byte| (number << 8) | u128::from(*byte));
        self.0
            .iter()
            .any(|entry| entry.serial == serial && entry.revoked.is_some())
    }

    /// When a certificate of `subject` was last revoked, in seconds since 1970.
    pub(super) fn last_revocation(&self, subject: &Subject) -> Option<u64> {
        let name = subject.name();
        let held = self.0.iter().filter(|entry| entry.subject == name);
        held.filter_map(|entry| entry.revoked).max()
    }

    /// Returns the signed list of revoked certificates as PEM, or `None` if none is revoked.
    pub(super) fn revoked(
        &self,
        issuer: &Issuer<'_, &KeyPair>,
        now: Duration,
    ) -> anyhow::Result<Option<String>> {
        let time = |since_1970| date_time_ymd(1970, 1, 1) + since_1970;
        let revoked = self.0.iter().filter_map(|entry| {
            Some(RevokedCertParams {
                serial_number: number(entry.serial),
                revocation_time: time(Duration::from_secs(entry.revoked?)),
                reason_code: None,
                invalidity_date: None,
            })
        });
        let revoked_certs: Vec<_> = revoked.collect();
        if revoked_certs.is_empty() {
            return Ok(None);
        }
        let list = CertificateRevocationListParams {
            this_update: time(now),
            // The list is valid for as long as an authority is, because nodes have nowhere to fetch a newer list from.
            next_update: time(now + DAY * AUTHORITY_DAYS),
            crl_number: number(u128::from(now.as_secs())),
            issuing_distribution_point: None,
            revoked_certs,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(Some(list.signed_by(issuer)?.pem()?))
    }
}

fn number(serial: u128) -> SerialNumber {
    let bytes = serial.to_be_bytes();
    let significant = bytes
        .iter()
        .position(|byte| *byte != 0)
        .unwrap_or(bytes.len() - 1);
    SerialNumber::from_slice(bytes.get(significant..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_read_as_it_is_written() {
        let node = Subject::Node {
            cluster: "c".into(),
            node: 3,
        };
        let mut signed = Signed::default();
        signed.add(&node);
        assert_eq!(signed.revoke(&node, Duration::from_secs(5)), 1);
        signed.add(&node);
        let text = signed.text();
        assert_eq!(Signed::read(&text).unwrap().text(), text);
        assert!(
            text.lines().next().unwrap().ends_with("n3.c.quorate.internal 5"),
            "{text}"
        );
        assert!(Signed::read("xyz").is_err_and(|error| error.to_string().contains("line 1")));
    }
}
