//! The metrics of the consumer. Producers get no response from Quorate, so every failure is counted and logged.

use std::collections::HashMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate_metrics::Metrics;

/// The shortest time between two log lines with the same message and topic.
const LOG_PAUSE: Duration = Duration::from_secs(60);

type Label = (&'static str, String);

fn labels(topic: &str, partition: i32) -> [Label; 2] {
    [("topic", topic.into()), ("partition", partition.to_string())]
}

/// Registers the consumer's metrics with one series each, so that their reference can be generated without a broker.
pub fn register_example_metrics(of_node: &Metrics) {
    KafkaMetrics::new(of_node, ["example"].into_iter()).set_progress("example", 0, 0, 0);
}

#[derive(Default)]
pub(crate) struct ByTopic(Family<[Label; 1], Counter>);

impl ByTopic {
    pub(crate) fn add(&self, topic: &str, count: u64) {
        self.0.get_or_create(&[("topic", topic.into())]).inc_by(count);
    }
}

#[derive(Default)]
pub(crate) struct KafkaMetrics {
    pub messages: ByTopic,
    pub unreadable: ByTopic,
    pub resets: ByTopic,
    pub truncations: ByTopic,
    failures: ByTopic,
    lag: Family<[Label; 2], Gauge>,
    committed: Family<[Label; 2], Gauge>,
    logged: Mutex<HashMap<(String, &'static str), Instant>>,
}

impl KafkaMetrics {
    pub(crate) fn new<'a>(of_node: &Metrics, topics: impl Iterator<Item = &'a str> + Clone) -> KafkaMetrics {
        let metrics = KafkaMetrics::default();
        of_node.register(|registry| {
            registry.register(
                "quorate_kafka_lag_messages",
                "Messages not yet consumed in a partition that this node reads",
                metrics.lag.clone(),
            );
            registry.register(
                "quorate_kafka_committed_offset",
                "Stored offset of a partition that this node reads",
                metrics.committed.clone(),
            );
            for (name, help, counter) in [
                (
                    "quorate_kafka_messages",
                    "Kafka messages that were consumed",
                    &metrics.messages,
                ),
                (
                    "quorate_kafka_unreadable_messages",
                    "Kafka messages that were skipped because they could not be decoded",
                    &metrics.unreadable,
                ),
                (
                    "quorate_kafka_offset_resets",
                    "Times that an offset was reset because Kafka no longer had its message",
                    &metrics.resets,
                ),
                (
                    "quorate_kafka_log_truncations",
                    "Times that an offset moved back because Kafka had lost messages that were already read",
                    &metrics.truncations,
                ),
                (
                    "quorate_kafka_failures",
                    "Attempts to read or store that failed and are repeated",
                    &metrics.failures,
                ),
            ] {
                registry.register(name, help, counter.0.clone());
                // The series starts at 0, so that `increase` sees its first increment.
                topics.clone().for_each(|topic| counter.add(topic, 0));
            }
        });
        metrics
    }

    pub(crate) fn set_progress(&self, topic: &str, partition: i32, lag: i64, committed: i64) {
        self.lag.get_or_create(&labels(topic, partition)).set(lag.max(0));
        self.committed
            .get_or_create(&labels(topic, partition))
            .set(committed);
    }

    /// Removes the series of a partition that this node no longer reads.
    pub(crate) fn forget(&self, topic: &str, partition: i32) {
        self.lag.remove(&labels(topic, partition));
        self.committed.remove(&labels(topic, partition));
    }

    pub(crate) fn failed(&self, topic: &str, partition: Option<i32>, why: impl Display) {
        self.failures.add(topic, 1);
        self.log(topic, partition, "a topic of Kafka has to wait", why);
    }

    pub(crate) fn log(&self, topic: &str, partition: Option<i32>, what: &'static str, why: impl Display) {
        let key = (topic.to_owned(), what);
        let mut logged = self.logged.lock();
        if logged.get(&key).is_none_or(|then| then.elapsed() >= LOG_PAUSE) {
            logged.insert(key, Instant::now());
            tracing::warn!(topic, partition, %why, "{what}");
        }
    }
}
