//! Creates certificates. Each cluster has its own certificate authority, whose key stays with the cluster's
//! administrator.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use quorate_api::Scope;
use quorate_runtime::{Clock as _, SystemClock};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SignatureAlgorithm, date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::folder::{AUTHORITIES, CERTIFICATE, KEY, REVOKED};
use super::signed::{AUTHORITY_DAYS, DAY, Signed};
use super::subject::{DOMAIN, joined_name, scope_name};
use super::{ClusterIds, Subject, foreign};

const AUTHORITY_KEY: &str = "ca.key";
const SIGNED: &str = "signed.txt";
/// How far the start of a certificate's validity is backdated, because the clocks of nodes may be behind this machine's
/// clock.
const VALID_BEFORE: Duration = Duration::from_secs(3_600);

/// The first byte of an uncompressed P-256 point. Two coordinates of 32 bytes follow it.
const UNCOMPRESSED: u8 = 4;
pub(super) const PUBLIC_KEY_BYTES: usize = 65;

/// The public key of a node that joins.
struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

/// Signs the certificates of a cluster.
pub struct Authority {
    cluster: String,
    /// The subject and the key id of its certificate.
    issuer: CertificateParams,
    certificate: String,
    key: KeyPair,
    signed: Signed,
}

/// A certificate with its key, as PEM.
pub struct Issued {
    certificate: String,
    key: String,
}

impl Authority {
    /// How long the certificate of a node that joins is valid. It is the default of `cert node`.
    pub const JOINED_LIFETIME: Duration = Duration::from_secs(365 * DAY.as_secs());

    /// A new authority for a cluster.
    pub fn new(cluster: &str) -> anyhow::Result<Authority> {
        let key = KeyPair::generate()?;
        let mut params = authority_params(cluster, &name_of(cluster, &key))?;
        valid(&mut params, DAY * AUTHORITY_DAYS);
        Ok(Authority {
            cluster: cluster.to_owned(),
            certificate: params.self_signed(&key)?.pem(),
            issuer: params,
            key,
            signed: Signed::default(),
        })
    }

    /// Reads an authority that [`Authority::save`] has written.
    pub fn open(folder: &Path) -> anyhow::Result<Authority> {
        let read = |name: &str| {
            let path = folder.join(name);
            fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))
        };
        let certificate = read(AUTHORITIES)?;
        let key = read(AUTHORITY_KEY)?;
        let location = || folder.join(AUTHORITIES).display().to_string();
        let der = CertificateDer::from_pem_slice(certificate.as_bytes()).with_context(location)?;
        let Some(Subject::Authority { cluster }) = Subject::of(&der) else {
            anyhow::bail!(
                "{}: not the certificate of an authority for a cluster",
                location()
            );
        };
        let key =
            KeyPair::from_pem(&key).with_context(|| folder.join(AUTHORITY_KEY).display().to_string())?;
        let mut name = name_of(&cluster, &key);
        if !der.windows(name.len()).any(|bytes| bytes == name.as_bytes()) {
            // The certificate lacks that name, so the authority has the older form of name, which contains only the
            // cluster's id.
            name = format!("Quorate cluster {cluster}");
        }
        Ok(Authority {
            issuer: authority_params(&cluster, &name)?,
            cluster,
            certificate,
            key,
            signed: Signed::read(&read(SIGNED)?)
                .with_context(|| folder.join(SIGNED).display().to_string())?,
        })
    }

    /// Reads an authority that another program has made, from `tls.crt` and `tls.key`. The first certificate in the
    /// file is used for signing, and all are trusted. Also returns the cluster ids that the authority stands for.
    /// Issued certificates name the id that a new cluster would get, until [`Authority::sign_for`] selects another.
    pub fn open_foreign(folder: &Path) -> anyhow::Result<(Authority, ClusterIds)> {
        let read = |name: &str| {
            let path = folder.join(name);
            fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))
        };
        let location = |name: &str| folder.join(name).display().to_string();
        let certificate = read(CERTIFICATE)?;
        let key = KeyPair::from_pem(&read(KEY)?).with_context(|| location(KEY))?;
        let (ids, issuer) = foreign::describe(&certificate, &key).with_context(|| location(CERTIFICATE))?;
        let authority = Authority {
            cluster: ids.choose(&[]).to_owned(),
            issuer,
            certificate,
            key,
            signed: Signed::default(),
        };
        Ok((authority, ids))
    }

    /// Sets the cluster id for the certificates that the authority signs from now on.
    pub fn sign_for(&mut self, cluster: &str) {
        cluster.clone_into(&mut self.cluster);
    }

    /// Returns the authority's private key, as PEM.
    pub fn private_key(&self) -> String {
        self.key.serialize_pem()
    }

    /// Returns the CA certificates that nodes and clients should trust, as PEM.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Writes the certificate and the key, and the lists of what was signed and revoked. Call this after each change.
    pub fn save(&self, folder: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(folder).with_context(|| format!("can't create {}", folder.display()))?;
        write(&folder.join(AUTHORITY_KEY), &self.key.serialize_pem(), 0o600)?;
        self.save_signed(folder)?;
        self.save_revoked(folder)?;
        write(&folder.join(AUTHORITIES), &self.certificate, 0o644)
    }

    /// Writes only the list of what was signed, which is all that signing changes.
    pub fn save_signed(&self, folder: &Path) -> anyhow::Result<()> {
        write(&folder.join(SIGNED), &self.signed.text(), 0o644)
    }

    /// Revokes all certificates that `subject` has so far, and returns how many of them weren't revoked before. The
    /// revocation takes effect wherever the new list of revoked certificates is installed.
    pub fn revoke(&mut self, subject: &Subject) -> usize {
        self.signed.revoke(subject, now())
    }

    fn save_revoked(&self, folder: &Path) -> anyhow::Result<()> {
        let issuer = Issuer::from_params(&self.issuer, &self.key);
        match self.signed.revoked(&issuer, now())? {
            Some(list) => write(&folder.join(REVOKED), &list, 0o644),
            None => Ok(()),
        }
    }

    /// The cluster's id.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Issues a certificate and a key for a node that is reached under the names and addresses in `hosts`.
    pub fn node(&mut self, node: u64, hosts: &[String], days: u32) -> anyhow::Result<Issued> {
        let (subject, params) = self.node_params(node, hosts)?;
        self.issue(&subject, params, DAY * days)
    }

    /// Fails unless a node that joins may get a certificate for these hosts and this key.
    pub fn check_request(hosts: &[String], public_key: &[u8]) -> anyhow::Result<()> {
        for host in hosts {
            // Refuse wildcards and internal names, because the node could use them to pose as another node.
            ensure!(
                !host.contains('*') && !host.to_ascii_lowercase().contains(DOMAIN),
                "a node that joins gets no certificate for `{host}`; advertise another name"
            );
        }
        ensure!(
            public_key.len() == PUBLIC_KEY_BYTES && public_key.first() == Some(&UNCOMPRESSED),
            "expected a public key of P-256, because the cluster uses certificates"
        );
        Ok(())
    }

    /// Signs a certificate for a joining node, which sends only its public key. Returns the certificate as PEM.
    pub fn sign_node(
        &mut self,
        node: u64,
        hosts: &[String],
        public_key: &[u8],
        lifetime: Duration,
    ) -> anyhow::Result<String> {
        self.sign_node_since(Duration::ZERO, node, hosts, public_key, lifetime)
    }

    /// Like `sign_node`, but backdates the certificate as if it had been valid for `age` already.
    pub(super) fn sign_node_since(
        &mut self,
        age: Duration,
        node: u64,
        hosts: &[String],
        public_key: &[u8],
        lifetime: Duration,
    ) -> anyhow::Result<String> {
        Authority::check_request(hosts, public_key)?;
        let (subject, mut params) = self.node_params(node, hosts)?;
        let joined = SanType::URI(joined_name(&self.cluster).try_into()?);
        params.subject_alt_names.push(joined);
        valid(&mut params, lifetime);
        params.not_before -= age;
        self.sign(&subject, params, &PublicKey(public_key))
    }

    /// Whether a certificate of `node` was revoked at or after `since_ms`, which counts from 1970.
    pub fn has_revoked_since(&self, node: u64, since_ms: i64) -> bool {
        let cluster = self.cluster.clone();
        let last = self.signed.last_revocation(&Subject::Node { cluster, node });
        last.is_some_and(|seconds| seconds.saturating_mul(1_000) >= since_ms.unsigned_abs())
    }

    /// Whether the certificate with this serial number is revoked.
    pub(super) fn has_revoked(&self, serial: &[u8]) -> bool {
        self.signed.is_revoked(serial)
    }

    fn node_params(&self, node: u64, hosts: &[String]) -> anyhow::Result<(Subject, CertificateParams)> {
        let subject = Subject::Node {
            cluster: self.cluster.clone(),
            node,
        };
        let mut names = vec![
            subject.name(),
            "localhost".into(),
            "127.0.0.1".into(),
            "::1".into(),
        ];
        names.extend(hosts.iter().cloned());
        let mut params = CertificateParams::new(names).context("a name can't stand in a certificate")?;
        params
            .distinguished_name
            .push(DnType::CommonName, format!("Quorate node {node}"));
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        Ok((subject, params))
    }

    /// Issues a certificate and a key for a user with the roles in `scopes`.
    pub fn user(&mut self, name: &str, scopes: &[Scope], lifetime: Duration) -> anyhow::Result<Issued> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte);
        ensure!(
            !name.is_empty() && name.len() <= 64 && name.bytes().all(allowed),
            "expected a name of 1 to 64 letters, digits and -_.@, found `{name}`"
        );
        let subject = Subject::User {
            cluster: self.cluster.clone(),
            name: name.to_owned(),
        };
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::URI(subject.name().try_into()?)];
        for scope in scopes {
            let name = scope_name(&self.cluster, scope);
            params.subject_alt_names.push(SanType::URI(name.try_into()?));
        }
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(&subject, params, lifetime)
    }

    fn issue(
        &mut self,
        subject: &Subject,
        mut params: CertificateParams,
        lifetime: Duration,
    ) -> anyhow::Result<Issued> {
        valid(&mut params, lifetime);
        let key = KeyPair::generate()?;
        Ok(Issued {
            certificate: self.sign(subject, params, &key)?,
            key: key.serialize_pem(),
        })
    }

    fn sign(
        &mut self,
        subject: &Subject,
        mut params: CertificateParams,
        key: &impl PublicKeyData,
    ) -> anyhow::Result<String> {
        params.serial_number = Some(self.signed.add(subject));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_params(&self.issuer, &self.key);
        Ok(params.signed_by(key, &issuer)?.pem())
    }

    /// Writes an issued certificate, its key, and this authority's certificate and revocation list into a folder, in
    /// the form that a node or a client reads. Existing files are replaced. A running node loads the files as soon as
    /// they are consistent with each other.
    pub fn save_issued(&self, issued: &Issued, folder: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(folder).with_context(|| format!("can't create {}", folder.display()))?;
        write(&folder.join(AUTHORITIES), &self.certificate, 0o644)?;
        self.save_revoked(folder)?;
        write(&folder.join(KEY), &issued.key, 0o600)?;
        write(&folder.join(CERTIFICATE), &issued.certificate, 0o644)
    }
}

/// Returns a name that is unique to an authority's key. Two authorities of a cluster need different names, because a
/// revocation list is looked up by its issuer's name. If the other authority's list were found, every certificate would
/// be refused.
fn name_of(cluster: &str, key: &KeyPair) -> String {
    format!(
        "Quorate cluster {cluster} {:08x}",
        crc32c::crc32c(key.public_key_raw())
    )
}

/// Returns the parameters of an authority's certificate. They must not change, because they determine how issued
/// certificates name their issuer.
fn authority_params(cluster: &str, name: &str) -> anyhow::Result<CertificateParams> {
    let subject = Subject::Authority {
        cluster: cluster.to_owned(),
    };
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::URI(subject.name().try_into()?)];
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn valid(params: &mut CertificateParams, lifetime: Duration) {
    let now = date_time_ymd(1970, 1, 1) + now();
    params.not_before = now - VALID_BEFORE;
    params.not_after = now + lifetime;
}

/// Returns the time since 1970 in whole seconds, which is the precision of certificates.
fn now() -> Duration {
    Duration::from_secs(SystemClock.now_ms().unsigned_abs() / 1_000)
}

pub(super) fn write(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let written = || {
        // Write a temporary file and rename it, since a node may read the file at any moment.
        let aside = path.with_extension("new");
        let mut options = File::options();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(&aside)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&aside, path)?;
        // Sync the folder too. Otherwise a power cut could undo the rename, and a joining node would lose its key, of
        // which there is no other copy.
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
    };
    written().with_context(|| format!("can't write {}", path.display()))
}
