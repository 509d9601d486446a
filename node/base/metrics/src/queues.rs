//! The metrics of the queues in which tenants wait.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_runtime::{FairQueue, QueueStats};

/// A gauge's name, its help text, and the function that reads its value from a queue's statistics.
type QueueGauge = (&'static str, &'static str, fn(&QueueStats) -> usize);

const GAUGES: [QueueGauge; 2] = [
    (
        "quorate_queue_running",
        "Requests that have a slot, by queue",
        |queue| queue.running,
    ),
    (
        "quorate_queue_waiting",
        "Requests that wait for a slot, by queue",
        |queue| queue.waiting,
    ),
];

/// The queues of a node. Clones share the list.
#[derive(Debug, Clone, Default)]
pub(crate) struct Queues(Arc<Mutex<Vec<FairQueue>>>);

impl Queues {
    pub(crate) fn add(&self, queue: &FairQueue) {
        self.0.lock().push(queue.clone());
    }
}

impl Collector for Queues {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let queues: Vec<QueueStats> = self.0.lock().iter().map(FairQueue::stats).collect();
        if queues.is_empty() {
            return Ok(());
        }
        for (name, help, read) in GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for queue in &queues {
                let labels = [("queue", queue.name)];
                ConstGauge::new(read(queue) as u64).encode(family.encode_family(&labels)?)?;
            }
        }
        let help = "Requests that got no slot, by queue and reason: full, if too many of their tenant were waiting, or timeout";
        let mut family =
            encoder.encode_descriptor("quorate_queue_refused", help, None, MetricType::Counter)?;
        for queue in &queues {
            for (reason, count) in [("full", queue.refused), ("timeout", queue.timed_out)] {
                let labels = [("queue", queue.name), ("reason", reason)];
                ConstCounter::new(count).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
