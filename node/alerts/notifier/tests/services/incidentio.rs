//! Tests of notifications to a mock of incident.io.

use quorate_alerting::notify::Verdict;
use serde_json::json;

use super::mocks::{Mocks, firing};

#[tokio::test]
async fn the_body_is_a_webhook_s_within_512_kib() {
    let Some(mocks) = Mocks::start() else { return };
    for (alerts, max_alerts, listed, truncated) in [(3, 0, 3, 0), (3, 2, 2, 1), (1_000, 0, 1, 0)] {
        let receiver = format!(
            "incidentio_configs: [{{url: 'http://%HTTP%/source', alert_source_token: token, max_alerts: {max_alerts}}}]"
        );
        let (outcome, requests) = mocks.send(&receiver, &firing(alerts)).await;
        assert_eq!(
            (outcome.verdict, outcome.warning.is_some()),
            (Verdict::Delivered, listed == 1)
        );
        let body = &requests[0]["body"];
        assert_eq!(requests[0]["authorization"], "Bearer token");
        assert_eq!(body["alerts"].as_array().unwrap().len(), listed);
        assert_eq!(
            json!([
                body["version"],
                body["truncatedAlerts"],
                body["commonLabels"]["pod"]
            ]),
            json!(["1", truncated, null])
        );
    }
}
