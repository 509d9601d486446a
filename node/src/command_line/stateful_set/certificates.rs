//! A pod signs its own certificates, with the authority that all pods mount.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use quorate_access::{Authority, Tls};
use quorate_cli::write_admin_certificate;
use quorate_fault::mutant;
use quorate_proto::with_causes;
use quorate_runtime::{Clock as _, SystemClock};

const VALID_DAYS: u32 = 365;
const RENEW_AFTER_MS: i64 = 30 * 86_400_000;
/// How often the authority's files are read.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The Secret with the CA.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Secret {
    /// A directory with the certificate and key of the cluster's CA (tls.crt, tls.key).
    #[arg(long = "authority", id = "authority", value_name = "DIR")]
    dir: PathBuf,
    /// The name of the Secret that is mounted there, for error messages.
    #[arg(
        long = "authority-secret",
        default_value = "quorate-authority",
        value_name = "NAME"
    )]
    name: String,
}

impl Secret {
    /// Opens the CA for a pod that has data. `stored` is the id of the cluster that the data belongs to.
    pub(super) fn open(&self, stored: &str) -> anyhow::Result<Authority> {
        let (mut authority, ids) = Authority::open_foreign(&self.dir)?;
        let cluster = ids.open(stored);
        authority.sign_for(cluster.map_err(|foreign| anyhow!(foreign.for_pods(&self.name)))?);
        Ok(authority)
    }

    /// Opens the CA for an empty pod. `reported` has the cluster ids that its peers have reported.
    pub(super) fn open_for_empty(&self, reported: &[String]) -> anyhow::Result<Authority> {
        let (mut authority, ids) = Authority::open_foreign(&self.dir)?;
        authority.sign_for(ids.choose(reported));
        Ok(authority)
    }
}

/// The certificates of the node and of the administrator. The administrator uses theirs through `kubectl exec`.
pub(super) struct Certificates {
    secret: Secret,
    folder: PathBuf,
    node: u64,
    hosts: Vec<String>,
    /// The authority that signed the current certificates.
    signer: Authority,
    signed_ms: i64,
}

impl Certificates {
    pub(super) fn issue(
        secret: &Secret,
        signer: Authority,
        folder: &Path,
        node: u64,
        hosts: Vec<String>,
    ) -> anyhow::Result<Certificates> {
        let mut new = Certificates {
            secret: secret.clone(),
            folder: folder.to_owned(),
            node,
            hosts,
            signer,
            signed_ms: 0,
        };
        new.sign(SystemClock.now_ms())?;
        Ok(new)
    }

    /// The cluster that the certificates name.
    pub(super) fn cluster(&self) -> &str {
        self.signer.cluster()
    }

    /// The node's `certificates_dir`.
    pub(super) fn of_node(&self) -> PathBuf {
        self.folder.join("node")
    }

    fn sign(&mut self, now_ms: i64) -> anyhow::Result<()> {
        let issued = self.signer.node(self.node, &self.hosts, VALID_DAYS)?;
        self.signer.save_issued(&issued, &self.of_node())?;
        write_admin_certificate(&mut self.signer, &self.folder.join("admin"))?;
        self.signed_ms = now_ms;
        Ok(())
    }

    /// Renews the certificates once a month, and whenever the authority changes. The node reloads the files by itself.
    /// Never returns.
    pub(super) async fn renew(mut self, tls: Arc<Tls>) {
        let mut complaint = None;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let failure = self.check(&tls, SystemClock.now_ms());
            if let Some(error) = failure.as_ref().filter(|_| failure != complaint) {
                tracing::error!(
                    error,
                    "can't renew this pod's certificates, and a restart may fail"
                );
            }
            complaint = failure;
        }
    }

    /// Renews the certificates if that is due, and returns the error message if it fails.
    fn check(&mut self, tls: &Tls, now_ms: i64) -> Option<String> {
        let failure = self.renew_if_due(now_ms).err();
        tls.set_issuer_failing(failure.is_some() && !mutant!("failed_renewal_only_logged"));
        failure.map(|error| with_causes(error.as_ref()))
    }

    fn renew_if_due(&mut self, now_ms: i64) -> anyhow::Result<()> {
        let authority = self.secret.open(self.cluster())?;
        if authority.certificate() != self.signer.certificate() {
            self.signer = authority;
            self.signed_ms = 0;
        }
        // Also renew if the age is negative. That happens after the clock was set back, and the certificates then
        // aren't valid yet.
        if (0..RENEW_AFTER_MS).contains(&(now_ms - self.signed_ms)) {
            return Ok(());
        }
        self.sign(now_ms)
    }
}

#[cfg(test)]
mod tests {
    use quorate_config::Config;

    use super::*;

    #[test]
    fn certificates_follow_the_month_and_the_ca_and_another_clusters_ca_is_reported() {
        let mounted = tempfile::tempdir().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let secret = Secret {
            dir: mounted.path().to_owned(),
            name: "ca".into(),
        };
        let replace_ca = |cluster: &str| {
            let authority = Authority::new(cluster).unwrap();
            std::fs::write(secret.dir.join("tls.crt"), authority.certificate()).unwrap();
            std::fs::write(secret.dir.join("tls.key"), authority.private_key()).unwrap();
        };
        let read =
            || ["node", "admin"].map(|name| std::fs::read(folder.path().join(name).join("tls.crt")).unwrap());
        replace_ca("c");
        let signer = secret.open_for_empty(&[]).unwrap();
        let mut certificates = Certificates::issue(&secret, signer, folder.path(), 4, Vec::new()).unwrap();
        let config = Config {
            node_id: 4,
            certificates_dir: Some(certificates.of_node()),
            ..Config::default()
        };
        let tls = Tls::open(&config).unwrap();
        assert_eq!(tls.cluster(), Some("c"));
        let first = read();
        let due_ms = certificates.signed_ms + RENEW_AFTER_MS;
        assert_eq!(certificates.check(&tls, due_ms - 1), None);
        assert_eq!(read(), first);
        assert_eq!(certificates.check(&tls, due_ms), None);
        let second = read();
        assert!(second[0] != first[0] && second[1] != first[1]);

        assert_eq!(certificates.check(&tls, due_ms - 1), None);
        assert_ne!(read(), second, "the clock was set back");
        let second = read();

        replace_ca("d");
        let error = certificates.check(&tls, due_ms).unwrap();
        assert!(error.contains("--cluster-id c --secret ca"), "{error}");
        assert!(tls.is_issuer_failing() && read() == second);

        replace_ca("c");
        assert_eq!(certificates.check(&tls, due_ms), None);
        assert!(!tls.is_issuer_failing() && read() != second);
    }
}
