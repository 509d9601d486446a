//! Detects that the other members are running but can't connect to this node. The node then gets no entries, which
//! looks like a missing leader.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_proto::{ErrorCode, code_of};
use tokio_util::sync::CancellationToken;
use tonic::Status;

const SUBJECT: &str = "address";
/// How long this node waits for a call from a member. A member probes each node at least every three seconds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// Whether calls have worked in each direction since this node started.
#[derive(Debug, Default)]
pub struct Inbound {
    has_response: AtomicBool,
    called: CancellationToken,
}

impl Inbound {
    pub(crate) fn note_call(&self) {
        self.called.cancel();
    }

    pub(crate) fn note_response(&self) {
        self.has_response.store(true, Ordering::Relaxed);
    }

    /// Counts an `UnknownCaller` refusal as a response. Without certificates, that is how a member refuses a caller
    /// that it can't call back.
    pub(crate) fn note_refusal(&self, refusal: &Status) {
        if code_of(refusal) == ErrorCode::UnknownCaller {
            self.note_response();
        }
    }

    /// Waits until a member calls this node at `address`. If members respond to this node's calls but none of them
    /// calls back, this logs a warning and keeps the node unready until a call arrives.
    pub async fn await_first_call(&self, address: &str, readiness: &Readiness) {
        let reporting = async {
            loop {
                let had_response = self.has_response.load(Ordering::Relaxed);
                tokio::time::sleep(PROBE_TIMEOUT).await;
                if had_response && !mutant!("unreachable_address_unmentioned") {
                    break;
                }
            }
            let reason = format!(
                "the members respond, but can't reach this node at {address}; check grpc_advertise, the DNS and the firewall"
            );
            tracing::warn!("{reason}");
            readiness.wait_for(SUBJECT, reason);
            std::future::pending::<()>().await;
        };
        self.called.run_until_cancelled(reporting).await;
        readiness.done(SUBJECT);
    }
}
