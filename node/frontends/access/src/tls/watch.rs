//! Reloads renewed certificates while the node runs, and warns before one expires.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate_metrics::Metrics;
use quorate_proto::with_causes;
use quorate_runtime::{Clock as _, SystemClock, next_tick};

use super::check::verify;
use super::folder::{AUTHORITIES, CERTIFICATE, Files, Loaded};
use super::{Certificates, Tls};
use crate::expiries::CredentialKind;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const DAY: i64 = 86_400;
/// The numbers of days before an expiry at which the node warns, once each.
const ANNOUNCED_DAYS: [i64; 4] = [30, 7, 1, 0];

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Which {
    file: &'static str,
}

impl Tls {
    /// Reloads the certificates and warns of their expiry, for as long as the node runs.
    pub fn watch(self: Arc<Self>, metrics: Arc<Metrics>) -> BoxFuture<'static, ()> {
        Box::pin(self.follow_files(metrics))
    }

    async fn follow_files(self: Arc<Self>, metrics: Arc<Metrics>) {
        let insecure = Gauge::<i64>::default();
        insecure.set(i64::from(self.plain));
        let expires = Family::<Which, Gauge>::default();
        let unusable = Gauge::<i64>::default();
        metrics.register(|registry| {
            registry.register(
                "quorate_insecure",
                "1 if this node accepts unencrypted connections",
                insecure,
            );
            registry.register(
                "quorate_certificate_expiry_timestamp_seconds",
                "When certificates of this node expire, by file",
                expires.clone(),
            );
            registry.register(
                "quorate_certificates_unusable",
                "1 if the certificate files have changed and can't be loaded, so that the previous ones are still in use",
                unusable.clone(),
            );
        });
        if let Some(web) = self.web.clone() {
            tokio::spawn(async move {
                let mut complaint = None;
                loop {
                    next_tick(CHECK_INTERVAL).await;
                    let failed = web.reload().err().map(|error| with_causes(error.as_ref()));
                    if let Some(error) = failed.as_ref().filter(|_| failed != complaint) {
                        tracing::error!(%error, "can't use the new file; the one before stays in force");
                    }
                    complaint = failed;
                }
            });
        }
        let Some(own) = &self.certificates else {
            return std::future::pending().await;
        };
        let mut announced = [i64::MAX; 2];
        let mut seen = None;
        let mut verified_minute = None;
        let mut flaw = None;
        loop {
            match own.reload(&mut seen) {
                Some(Ok(())) => {
                    unusable.set(0);
                    announced = [i64::MAX; 2];
                    verified_minute = None;
                }
                Some(Err(error)) => {
                    unusable.set(1);
                    let folder = own.folder.display();
                    tracing::error!(%folder, error = %with_causes(error.as_ref()), "can't use the new certificates; those before stay in force");
                }
                None => {}
            }
            let current = own.current.load();
            let now_s = SystemClock.now_ms() / 1_000;
            // Verify this node's certificate every minute. If it was issued under a wrong clock, peers refuse it, and
            // nothing else would say why the node is cut off.
            if verified_minute.replace(now_s / 60) != Some(now_s / 60) && now_s < current.expires {
                let found = verify(&current, &[], now_s).err().map(|error| error.to_string());
                if let Some(error) = found.as_ref().filter(|_| found != flaw) {
                    tracing::error!(folder = %own.folder.display(), "{error}");
                }
                flaw = found;
            }
            let ends = [
                (CERTIFICATE, current.expires),
                (AUTHORITIES, current.authorities_expire),
            ];
            for ((file, end), announced) in ends.into_iter().zip(&mut announced) {
                expires.get_or_create(&Which { file }).set(end);
                own.expiries
                    .note_certificate(CredentialKind::NodeCertificate, file, (0, end), now_s * 1_000);
                announce(file, end - now_s, announced);
            }
            next_tick(CHECK_INTERVAL).await;
        }
    }
}

impl Certificates {
    /// Reloads the files if they differ from `seen`, their contents at the last attempt. Returns `None` if there is
    /// nothing new to load or to report.
    pub(super) fn reload(&self, seen: &mut Option<Files>) -> Option<anyhow::Result<()>> {
        let files = match Files::read(&self.folder) {
            Ok(files) => files,
            // Clearing `seen` logs the error only once, and makes the files load again when they reappear, even if they
            // are unchanged.
            Err(error) => return seen.take().map(|_| Err(error)),
        };
        if seen.as_ref() == Some(&files) {
            return None;
        }
        let loaded = Loaded::new(&files).and_then(|loaded| {
            let known = self.current.load().subject.clone();
            anyhow::ensure!(
                loaded.subject == known,
                "{CERTIFICATE} is for somebody else: {}",
                loaded.subject.name()
            );
            self.current.swap(Arc::new(loaded)).replaced.cancel();
            Ok(())
        });
        *seen = Some(files);
        Some(loaded)
    }
}

fn announce(file: &str, seconds_left: i64, announced: &mut i64) {
    let due = ANNOUNCED_DAYS
        .into_iter()
        .rfind(|days| seconds_left <= days * DAY);
    let Some(days) = due.filter(|days| days < announced) else {
        return;
    };
    *announced = days;
    match days {
        0 => tracing::error!(
            file,
            "a certificate has expired, and nobody connects to this node any more; make a new one with `cert node`, \
             the node takes it over by itself"
        ),
        _ => tracing::warn!(
            file,
            days_left = seconds_left / DAY,
            "a certificate expires soon; make a new one with `cert node`, the node takes it over by itself"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_is_announced_30_7_and_1_days_ahead() {
        let mut announced = i64::MAX;
        let hours = (-48..40 * 24).rev().filter(|hours| {
            let before = announced;
            announce(CERTIFICATE, hours * 3_600, &mut announced);
            announced != before
        });
        assert_eq!(hours.collect::<Vec<_>>(), [30 * 24, 7 * 24, 24, 0]);
    }
}
