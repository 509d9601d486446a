//! A pod signs its own certificates, with the authority that all pods mount.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use quorate_access::Authority;
use quorate_cli::write_admin_certificate;
use quorate_runtime::{Clock as _, SystemClock};

const VALID_DAYS: u32 = 365;
const RENEW_AFTER_MS: i64 = 30 * 86_400_000;
/// How often the authority's files are read.
const ROUND: Duration = Duration::from_secs(10);

/// The certificates of the node and of the administrator, who reaches them with `kubectl exec`.
pub(super) struct Certificates {
    authority_dir: PathBuf,
    folder: PathBuf,
    node: u64,
    hosts: Vec<String>,
    /// The authority that has signed last.
    signer: Authority,
    signed_ms: i64,
}

impl Certificates {
    pub(super) fn issue(
        authority_dir: &Path,
        folder: &Path,
        node: u64,
        hosts: Vec<String>,
    ) -> anyhow::Result<Certificates> {
        let mut new = Certificates {
            authority_dir: authority_dir.to_owned(),
            folder: folder.to_owned(),
            node,
            hosts,
            signer: Authority::open_foreign(authority_dir)?,
            signed_ms: 0,
        };
        new.sign(SystemClock.now_ms())?;
        Ok(new)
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

    /// Signs again once a month, and when the authority changes. The node reloads the files by itself. It never ends.
    pub(super) async fn renew(mut self) {
        let mut complaint = None;
        loop {
            tokio::time::sleep(ROUND).await;
            let failure = self.renew_if_due(SystemClock.now_ms()).err();
            let failure = failure.map(|error| format!("{error:#}"));
            if let Some(error) = failure.as_ref().filter(|_| failure != complaint) {
                tracing::error!(error, "can't renew this pod's certificates");
            }
            complaint = failure;
        }
    }

    fn renew_if_due(&mut self, now_ms: i64) -> anyhow::Result<()> {
        let authority = Authority::open_foreign(&self.authority_dir)?;
        ensure!(
            authority.cluster() == self.signer.cluster(),
            "the authority has another subject, so it is that of another cluster; restore its Secret before any pod restarts"
        );
        if authority.certificate() != self.signer.certificate() {
            (self.signer, self.signed_ms) = (authority, 0);
        }
        match now_ms - self.signed_ms >= RENEW_AFTER_MS {
            true => self.sign(now_ms),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_access::NodeCertificate;

    use super::*;

    #[test]
    fn certificates_are_renewed_monthly_and_never_for_another_cluster() {
        let (secret, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let replace_authority = || {
            Authority::new("c").unwrap().save(secret.path()).unwrap();
            for (from, to) in [("ca.crt", "tls.crt"), ("ca.key", "tls.key")] {
                std::fs::rename(secret.path().join(from), secret.path().join(to)).unwrap();
            }
        };
        let read =
            || ["node", "admin"].map(|name| std::fs::read(folder.path().join(name).join("tls.crt")).unwrap());
        replace_authority();
        let mut certificates = Certificates::issue(secret.path(), folder.path(), 4, Vec::new()).unwrap();
        assert_eq!(NodeCertificate::open(&certificates.of_node()).unwrap().node, 4);
        let (first, due_ms) = (read(), certificates.signed_ms + RENEW_AFTER_MS);
        certificates.renew_if_due(due_ms - 1).unwrap();
        assert_eq!(read(), first);
        certificates.renew_if_due(due_ms).unwrap();
        let second = read();
        assert!(second[0] != first[0] && second[1] != first[1]);

        replace_authority();
        let error = certificates.renew_if_due(due_ms * 2).unwrap_err().to_string();
        assert!(error.contains("another cluster") && read() == second, "{error}");
    }
}
