//! Counters that are sent as deltas. Each delta is sent until two nodes have acknowledged it, and has to count once (STO-21).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_client::{Client, ReadLevel};
use serde_json::{Value, json};

use super::now_ms;
use super::send::CALL_TIMEOUT;
use crate::checker::Violation;
use crate::cluster::Node;
use crate::http::Http;
use crate::wait;

/// The number of counters. Each is a target of its own, so that they are in several shards.
const COUNTERS: u32 = 16;
const INTERVAL: Duration = Duration::from_millis(500);
/// How long a delta is retried until a node acknowledges it.
const LIMIT: Duration = Duration::from_secs(120);

/// A running sender. Unless it is stopped, it continues as long as the cluster lives.
#[derive(Debug)]
pub struct Deltas {
    stop: Arc<AtomicBool>,
    /// The sending task. It returns the sum of the deltas that it sent to each counter.
    sender: JoinHandle<Result<u64>>,
}

impl Deltas {
    /// Starts sending by OpenTelemetry to each node in turn.
    pub fn start(nodes: &[Node], tenant: &'static str) -> Deltas {
        let nodes: Vec<Http> = nodes.iter().map(|node| node.http_client(CALL_TIMEOUT)).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let sender = std::thread::spawn(move || {
            let mut nodes = nodes.iter().cycle();
            let mut delta = 0;
            let mut sum = 0;
            while !stopped.load(Ordering::Relaxed) {
                delta += 1;
                let body = request(delta, now_ms()).to_string();
                for _ in 0..2 {
                    wait::until(format_args!("delta {delta} to be acknowledged"), LIMIT, || {
                        send(nodes.next().context("there is no node")?, tenant, &body)
                    })?;
                }
                sum += delta;
                std::thread::sleep(INTERVAL);
            }
            Ok(sum)
        });
        Deltas { stop, sender }
    }

    /// Stops, and compares the counters in the client's tenant with what was sent.
    pub async fn check(self, client: &Client) -> Result<Vec<Violation>> {
        self.stop.store(true, Ordering::Relaxed);
        let ended = tokio::task::spawn_blocking(|| self.sender.join()).await?;
        let sent = ended.map_err(|_| anyhow!("the sender of deltas panicked"))??;
        let mut violations = Vec::new();
        for series in 0..COUNTERS {
            let selector = format!("orders_total{{instance='{series}'}}");
            let response = client
                .read(&selector, 0, i64::MAX / 2, ReadLevel::Linearizable)
                .await?;
            let found = response
                .series
                .first()
                .and_then(|series| series.values.last().copied());
            if found != Some(sent as f64) {
                violations.push(Violation::WrongSum { series, found, sent });
            }
        }
        Ok(violations)
    }
}

fn send(node: &Http, tenant: &str, body: &str) -> Result<()> {
    let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
    let response = node.post("/v1/metrics", &headers, body.as_bytes())?;
    ensure!(response.status == 200, "{} {}", response.status, response.text());
    Ok(())
}

/// Returns an OTLP request with the same delta for every counter.
fn request(delta: u64, time_ms: i64) -> Value {
    let point = json!({"timeUnixNano": format!("{time_ms}000000"), "asInt": delta.to_string()});
    let sum = json!({"aggregationTemporality": 1, "isMonotonic": true, "dataPoints": [point]});
    let resource = |counter: u32| {
        let attribute = |key, value: &str| json!({"key": key, "value": {"stringValue": value}});
        let attributes = [
            attribute("service.name", "shop"),
            attribute("service.instance.id", &counter.to_string()),
        ];
        json!({"resource": {"attributes": attributes}, "scopeMetrics": [{"metrics": [{"name": "orders", "sum": sum}]}]})
    };
    json!({"resourceMetrics": Vec::from_iter((0..COUNTERS).map(resource))})
}
