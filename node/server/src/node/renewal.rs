//! Renews the certificate that this node got when it joined. The new certificate comes from a member that has
//! `authority_dir`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use prometheus_client::metrics::gauge::Gauge;
use quorate_access::Tls;
use quorate_backoff::Backoff;
use quorate_cluster::{Peers, Purpose, response_within};
use quorate_metrics::Metrics;
use quorate_proto::internal::RenewRequest;
use quorate_proto::internal::certificates_client::CertificatesClient;
use quorate_proto::with_causes;
use quorate_runtime::{Clock as _, SystemClock, next_tick};

/// How often the certificate's age is checked.
const TICK: Duration = Duration::from_secs(2);
/// The backoff between attempts. The pauses grow long, because each attempt may add a line to the authority's records.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(4), Duration::from_secs(30 * 60));
/// The timeout of a renewal call, which includes a read of the meta group.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Renews the certificate whenever it is due. Never returns.
pub(super) async fn renew_certificate(tls: Arc<Tls>, peers: Arc<Peers>, metrics: Arc<Metrics>) {
    let failing = Gauge::<i64>::default();
    metrics.register(|registry| {
        let help =
            "1 if the automatic renewal of this node's certificate fails, or if a pod can't use its CA";
        registry.register("quorate_certificate_renewal_failing", help, failing.clone());
    });
    let mut retries = BACKOFF.retries();
    let mut pause = TICK;
    let mut waited = Duration::ZERO;
    loop {
        next_tick(TICK).await;
        waited += TICK;
        // Check whether a renewal is due even during the backoff, because an operator may replace the certificate
        // meanwhile.
        let Some(certificate) = tls.due_for_renewal(SystemClock.now_ms()) else {
            failing.set(tls.is_issuer_failing().into());
            retries.reset();
            pause = TICK;
            waited = Duration::ZERO;
            continue;
        };
        if waited < pause {
            continue;
        }
        pause = retries.next_pause();
        waited = Duration::ZERO;
        let renewed = renew(&tls, &peers, certificate).await;
        failing.set(renewed.is_err().into());
        match renewed {
            Ok(()) => tracing::info!("this node's certificate is renewed"),
            Err(error) => tracing::warn!(
                error = with_causes(error.as_ref()),
                retry_in = ?pause,
                "can't renew this node's certificate"
            ),
        }
    }
}

/// Asks the reachable members that can sign certificates one after another, until one of them renews the certificate.
async fn renew(tls: &Arc<Tls>, peers: &Peers, certificate: Vec<u8>) -> anyhow::Result<()> {
    let mut signers = peers.nodes();
    signers.retain(|node| peers.has_authority(node.id) && peers.reachable(node.id));
    ensure!(
        !signers.is_empty(),
        "no member that answers has authority_dir; set it on one, or make a certificate with `cert node`"
    );
    let request = RenewRequest {
        certificate: certificate.into(),
    };
    let mut reasons = Vec::new();
    for signer in signers {
        match renew_at(tls.clone(), peers, signer.id, request.clone()).await {
            Ok(()) => return Ok(()),
            Err(error) => reasons.push(format!(
                "asking node {}: {}",
                signer.id,
                with_causes(error.as_ref())
            )),
        }
    }
    Err(anyhow!(reasons.join("; ")))
}

async fn renew_at(tls: Arc<Tls>, peers: &Peers, signer: u64, request: RenewRequest) -> anyhow::Result<()> {
    let asked = async {
        let mut client = CertificatesClient::new(peers.channel(signer, Purpose::Read)?);
        client.renew(peers.request(request, Some(CALL_TIMEOUT))).await
    };
    let response = response_within(CALL_TIMEOUT, asked).await;
    let renewed = response
        .map_err(|status| anyhow!("{}", status.message()))?
        .into_inner();
    tokio::task::spawn_blocking(move || tls.install_renewed(&renewed.certificate, SystemClock.now_ms()))
        .await?
}
