//! Reads the partitions that this node owns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::{Ownership, WorkKey};
use quorate_context::Context;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::metrics::KafkaMetrics;
use crate::monitor;
use crate::partition::{Partition, Shared};
use crate::topology::Topic;

/// How often the node compares the partitions that it owns with those that it reads, if nothing changes. Each
/// comparison counts a failure if the node owns more than `kafka.max_partitions`.
const RECHECK: Duration = Duration::from_secs(30);
/// The maximum number of concurrent writes, so that a backlog in many partitions leaves memory and threads for other
/// writes.
const MAX_CONCURRENT_WRITES: usize = 8;

/// Starts to read the topics of the configuration, if it has any.
pub fn start(context: &Context) {
    let config = &context.config;
    let metrics = &context.metrics;
    if config.kafka.topics.0.is_empty() {
        return;
    }
    let shared = Arc::new(Shared {
        config: config.clone(),
        naming: config.naming(),
        topics: watch::Sender::new(vec![Topic::default(); config.kafka.topics.0.len()]),
        denied: Arc::default(),
        documents: context.documents.clone(),
        write: context.write.clone(),
        traces: context.traces.clone(),
        lines: context.lines.clone(),
        clock: context.clock.clone(),
        node_metrics: metrics.clone(),
        metrics: KafkaMetrics::new(metrics, config.kafka.topics.0.iter().map(|topic| &*topic.name)),
        write_permits: Semaphore::new(MAX_CONCURRENT_WRITES),
        record_permits: Semaphore::new(MAX_CONCURRENT_WRITES),
    });
    let ownership = context.ownership.clone();
    let peers = context.peers.clone();
    let consume = async move {
        tokio::join!(
            monitor::run(
                &shared.config,
                &shared.topics,
                &shared.denied,
                &shared.metrics,
                &peers
            ),
            read_owned(&shared, &ownership)
        );
    };
    context.tasks.essential("kafka", Box::pin(consume));
}

/// Returns the ownership key of a partition. The keys of a topic's partitions are consecutive, so the partitions are
/// assigned to the shards' leaders round-robin. All nodes and all versions must compute the same key.
fn work_key(topic: &str, partition: i32) -> WorkKey<'static> {
    WorkKey::Numbered(crc32c::crc32c(topic.as_bytes()).wrapping_add_signed(partition))
}

async fn read_owned(shared: &Arc<Shared>, ownership: &Ownership) {
    let topics = &shared.config.kafka.topics.0;
    let limit = shared.config.kafka.max_partitions as usize;
    let mut running = BTreeMap::new();
    let mut owners = ownership.subscribe();
    let mut known = shared.topics.subscribe();
    loop {
        // A partition is identified by the position of its topic in the configuration, and by its number.
        let mut owned = BTreeSet::new();
        for (position, topic) in known.borrow_and_update().iter().enumerate() {
            owned.extend(topic.layout.leaders.keys().map(|number| (position, *number)));
        }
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
            let partition = Partition::new(shared.clone(), topic, number);
            running.insert(
                (topic, number),
                AbortOnDropHandle::new(tokio::spawn(partition.run())),
            );
        }
        // Neither channel can close, because both senders outlive this loop.
        tokio::select! {
            _ = owners.changed() => {}
            _ = known.changed() => {}
            () = sleep(RECHECK) => {}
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
