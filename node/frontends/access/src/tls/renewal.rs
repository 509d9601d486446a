//! Renews the certificate that a node got by joining. The key stays the same, so renewal only has to replace `tls.crt`,
//! which it does atomically.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::EndEntityCert;

use super::folder::{CERTIFICATE, Files, Loaded};
use super::issue::{PUBLIC_KEY_BYTES, write};
use super::subject::joined_name;
use super::{Authority, Subject, Tls, check, expiry};

/// A valid certificate that may be renewed.
#[derive(Debug)]
pub struct Renewable {
    node: u64,
    serial: Vec<u8>,
    public_key: Vec<u8>,
}

impl Renewable {
    /// Signs the successor of the certificate with `authority`, and returns it as PEM. The authority refuses a
    /// certificate that it has revoked, even if the revocation list has reached no node yet. The new certificate is
    /// backdated by `clock_error`, so that it is valid even if this clock is ahead by that much.
    pub fn renew(
        &self,
        authority: &mut Authority,
        hosts: &[String],
        clock_error: Duration,
    ) -> anyhow::Result<String> {
        ensure!(
            !authority.has_revoked(&self.serial),
            "the certificate of node {} is revoked; make a new one with `cert node`",
            self.node
        );
        authority.sign_node_since(
            clock_error,
            self.node,
            hosts,
            &self.public_key,
            Authority::JOINED_LIFETIME,
        )
    }
}

/// Whether the certificate is of the kind that a node gets by joining, and `sixths` sixths of its lifetime have passed.
fn is_due(certificate: &CertificateDer<'_>, cluster: &str, sixths: i64, now_ms: i64) -> bool {
    let joined = joined_name(cluster);
    let has_joined = EndEntityCert::try_from(certificate)
        .is_ok_and(|certificate| certificate.valid_uri_names().any(|name| name == joined));
    let has_aged = |(first, last): (i64, i64)| now_ms / 1_000 >= first + (last - first) * sixths / 6;
    has_joined && expiry::validity(certificate).is_some_and(has_aged)
}

impl Tls {
    /// Returns this node's certificate as DER, if the node got it by joining and two thirds of its lifetime have
    /// passed.
    pub fn due_for_renewal(&self, now_ms: i64) -> Option<Vec<u8>> {
        let own = self.certificates.as_ref()?;
        let current = own.current.load();
        let certificate = current.chain.first()?;
        is_due(certificate, &own.cluster, 4, now_ms).then(|| certificate.to_vec())
    }

    /// Checks the certificate, as DER, that `node` wants renewed.
    pub fn renewable(&self, node: u64, certificate: &[u8], now_ms: i64) -> anyhow::Result<Renewable> {
        let own = self
            .certificates
            .as_ref()
            .context("this node has no certificates")?;
        let certificate = CertificateDer::from(certificate);
        let cluster = own.cluster.clone();
        let trusted = own.current.load().trusted.clone();
        trusted
            .verify_client_cert(&certificate, &[], UnixTime::now())
            .context("the certificate isn't valid any more; make a new one with `cert node`")?;
        ensure!(
            Subject::of(&certificate) == Some(Subject::Node { cluster, node }),
            "the certificate isn't that of node {node}"
        );
        // Nodes renew after two thirds of the lifetime. Requiring only half of it here allows for clock skew.
        ensure!(
            is_due(&certificate, &own.cluster, 3, now_ms),
            "only a certificate that a node got by joining is renewed, and only in the second half of its life"
        );
        let parsed = EndEntityCert::try_from(&certificate).context("the certificate can't be read")?;
        // The public key's curve point is at the end of the structure.
        let key = parsed.subject_public_key_info();
        let public_key = key.last_chunk::<PUBLIC_KEY_BYTES>();
        Ok(Renewable {
            node,
            serial: parsed.serial().to_vec(),
            public_key: public_key
                .context("the certificate has no key of P-256")?
                .to_vec(),
        })
    }

    /// Stores a renewed certificate, given as PEM, and uses it from now on. Fails and changes nothing if peers would
    /// refuse the certificate.
    pub fn install_renewed(&self, certificate: &[u8], now_ms: i64) -> anyhow::Result<()> {
        let own = self
            .certificates
            .as_ref()
            .context("this node has no certificates")?;
        let mut files = Files::read(&own.folder)?;
        files.certificate = certificate.to_vec();
        let unusable = "the renewed certificate can't be used";
        let loaded = Loaded::new(&files).context(unusable)?;
        check::verify(&loaded, &[], now_ms / 1_000).context(unusable)?;
        ensure!(
            loaded.subject == own.current.load().subject,
            "{unusable}: it is for {}",
            loaded.subject.name()
        );
        write(&own.folder.join(CERTIFICATE), str::from_utf8(certificate)?, 0o644)?;
        own.current.swap(Arc::new(loaded)).replaced.cancel();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_config::Config;
    use quorate_runtime::{Clock as _, SystemClock};

    use super::*;
    use crate::NodeKey;

    fn after_days(days: i64) -> i64 {
        SystemClock.now_ms() + days * 86_400_000
    }

    fn open(folder: &Path) -> Tls {
        let config = Config {
            certificates_dir: Some(folder.to_owned()),
            ..Config::default()
        };
        Tls::open(&config).unwrap()
    }

    /// Returns the TLS setup of node 4, with a certificate of the kind that a node gets by joining.
    fn joined(authority: &mut Authority, folder: &Path) -> Tls {
        authority.save(folder).unwrap();
        let key = NodeKey::open(folder).unwrap();
        let signed = authority.sign_node(4, &[], key.public(), Authority::JOINED_LIFETIME);
        NodeKey::certify(folder, signed.unwrap().as_bytes(), b"", b"").unwrap();
        open(folder)
    }

    #[test]
    fn only_a_certificate_of_a_join_is_due_after_two_thirds_of_its_life() {
        let folder = tempfile::tempdir().unwrap();
        let mut authority = Authority::new("c").unwrap();
        let tls = joined(&mut authority, folder.path());
        assert!(tls.due_for_renewal(after_days(243)).is_none());
        assert!(tls.due_for_renewal(after_days(244)).is_some());
        let issued = authority.node(4, &[], 365).unwrap();
        authority.save_issued(&issued, folder.path()).unwrap();
        assert!(open(folder.path()).due_for_renewal(after_days(364)).is_none());
    }

    #[test]
    fn a_certificate_is_renewed_for_its_node_alone_and_not_after_its_revocation() {
        let folder = tempfile::tempdir().unwrap();
        let mut authority = Authority::new("c").unwrap();
        let tls = joined(&mut authority, folder.path());
        let late = after_days(300);
        let first = tls.due_for_renewal(late).unwrap();
        assert!(tls.renewable(5, &first, late).is_err());
        assert!(tls.renewable(4, &first, after_days(1)).is_err());
        assert!(tls.renewable(4, b"no certificate", late).is_err());
        let renewable = tls.renewable(4, &first, late).unwrap();

        let foreign = renewable
            .renew(&mut Authority::new("c").unwrap(), &[], Duration::ZERO)
            .unwrap();
        assert!(tls.install_renewed(foreign.as_bytes(), after_days(0)).is_err());
        assert_eq!(open(folder.path()).due_for_renewal(late).as_ref(), Some(&first));
        let renewed = renewable.renew(&mut authority, &[], Duration::ZERO).unwrap();
        tls.install_renewed(renewed.as_bytes(), after_days(0)).unwrap();
        assert_ne!(tls.due_for_renewal(late), Some(first));
        assert_eq!(
            open(folder.path()).due_for_renewal(late),
            tls.due_for_renewal(late)
        );

        let cluster = "c".to_owned();
        authority.revoke(&Subject::Node { cluster, node: 4 });
        let refused = renewable.renew(&mut authority, &[], Duration::ZERO).unwrap_err();
        assert!(refused.to_string().contains("is revoked"), "{refused}");
        assert!(authority.has_revoked_since(4, after_days(-1)));
        assert!(!authority.has_revoked_since(4, after_days(1)) && !authority.has_revoked_since(5, 0));
    }
}
