//! Discovers the partitions of topics, and reads those that this node owns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::{Ownership, WorkKey};
use quorate_context::Context;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::client::Brokers;
use crate::metrics::KafkaMetrics;
use crate::partition::{Partition, Shared};

/// How often brokers are asked for new partitions.
const REFRESH: Duration = Duration::from_secs(30);
/// The first pause after that has failed. It doubles up to [`REFRESH`].
const RETRY: Duration = Duration::from_millis(500);
/// With this limit, a backlog in many partitions leaves memory and threads for other writes.
const MAX_CONCURRENT_WRITES: usize = 8;

/// Partitions, each as the position of its topic in the configuration and its number.
type Partitions = BTreeSet<(usize, i32)>;

/// Starts to read the topics of the configuration, if it has any.
pub fn start(context: &Context) {
    let (config, metrics) = (&context.config, &context.metrics);
    if config.kafka.topics.0.is_empty() {
        return;
    }
    let shared = Arc::new(Shared {
        config: config.clone(),
        naming: config.naming(),
        brokers: Brokers::new(config.kafka.clone(), metrics.bytes_in_flight().clone()),
        span_brokers: Brokers::new(config.kafka.clone(), metrics.span_bytes_in_flight().clone()),
        documents: context.documents.clone(),
        write: context.write.clone(),
        traces: context.traces.clone(),
        clock: context.clock.clone(),
        node_metrics: metrics.clone(),
        metrics: KafkaMetrics::new(metrics, config.kafka.topics.0.iter().map(|topic| &*topic.name)),
        write_permits: Semaphore::new(MAX_CONCURRENT_WRITES),
        span_permits: Semaphore::new(MAX_CONCURRENT_WRITES),
    });
    let ownership = context.ownership.clone();
    let consume = async move {
        let (found, partitions) = watch::channel(Partitions::new());
        tokio::join!(
            discover(&shared, &found),
            read_owned(&shared, &ownership, partitions)
        );
    };
    context.tasks.essential("kafka", Box::pin(consume));
}

async fn discover(shared: &Shared, partitions: &watch::Sender<Partitions>) {
    let mut retry = RETRY;
    loop {
        let mut pause = REFRESH;
        for (position, topic) in shared.config.kafka.topics.0.iter().enumerate() {
            match shared.brokers.layout(&topic.name).await {
                // This notifies even if nothing is new, so that an exceeded `kafka.max_partitions` keeps counting as a failure.
                Ok(layout) => partitions.send_modify(|partitions| {
                    partitions.retain(|(topic, _)| *topic != position);
                    partitions.extend(layout.leaders.keys().map(|number| (position, *number)));
                }),
                Err(error) => {
                    shared.metrics.failed(&topic.name, None, error);
                    pause = retry;
                }
            }
        }
        sleep(pause).await;
        retry = REFRESH.min(retry * 2);
    }
}

/// The partitions of a topic go to the shards in turn. All nodes and all versions must compute the same key.
fn work_key(topic: &str, partition: i32) -> WorkKey<'static> {
    WorkKey::Numbered(crc32c::crc32c(topic.as_bytes()).wrapping_add_signed(partition))
}

async fn read_owned(
    shared: &Arc<Shared>,
    ownership: &Ownership,
    mut partitions: watch::Receiver<Partitions>,
) {
    let topics = &shared.config.kafka.topics.0;
    let limit = shared.config.kafka.max_partitions as usize;
    let (mut running, mut owners) = (BTreeMap::new(), ownership.subscribe());
    loop {
        let mut owned = partitions.borrow_and_update().clone();
        owned.retain(|&(topic, number)| ownership.owns(work_key(&topics[topic].name, number)));
        running.retain(|partition, _| owned.contains(partition));
        for (topic, number) in owned {
            if running.contains_key(&(topic, number)) {
                continue;
            }
            if running.len() == limit {
                shared.metrics.failed(
                    &topics[topic].name,
                    Some(number),
                    format_args!("this node reads kafka.max_partitions={limit} already"),
                );
                break;
            }
            let partition = Partition::new(shared.clone(), topics[topic].clone(), number);
            running.insert(
                (topic, number),
                AbortOnDropHandle::new(tokio::spawn(partition.run())),
            );
        }
        // Both senders outlive this loop.
        tokio::select! {
            _ = owners.changed() => {}
            _ = partitions.changed() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_has_the_key_that_earlier_releases_compute() {
        // The check value of CRC-32C is 0xe3069283.
        assert!(matches!(work_key("123456789", 2), WorkKey::Numbered(0xe306_9285)));
    }
}
