//! Reports the node's readiness through gRPC's standard health service.

use std::time::Duration;

use quorate_proto::v1::query_server::SERVICE_NAME as QUERY;
use quorate_proto::v1::write_server::SERVICE_NAME as WRITE;
use quorate_runtime::next_tick;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use super::Frontend;

/// How often the readiness of a node that is not ready is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How often the readiness of a ready node is checked. A shutdown is reported at once.
const READY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Frontend {
    /// Keeps the status of the whole server and of the services Write and Query up to date. Never ends.
    pub async fn report_health(self, reporter: HealthReporter) {
        let mut reported = None;
        loop {
            let ready = self.is_ready();
            if reported != Some(ready) {
                let status = if ready {
                    ServingStatus::Serving
                } else {
                    ServingStatus::NotServing
                };
                for service in ["", WRITE, QUERY] {
                    reporter.set_service_status(service, status).await;
                }
                reported = Some(ready);
            }
            tokio::select! {
                () = next_tick(if ready { READY_CHECK_INTERVAL } else { CHECK_INTERVAL }) => {}
                () = self.gate.closing(), if ready => {}
            }
        }
    }

    fn is_ready(&self) -> bool {
        let started = self.apis.get();
        started.is_some_and(|apis| (apis.pending)().is_empty()) && !self.gate.closed()
    }
}
