//! Finds the partitions of topics, and reads those whose shards this node leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::WriteApi;
use quorate_cluster::{DocumentStore, Leaders};
use quorate_config::Config;
use quorate_metrics::Metrics;
use quorate_runtime::Clock;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::client::Brokers;
use crate::metrics::KafkaMetrics;
use crate::partition::{Partition, Shared};

/// How often leaders are looked at. No event tells that a majority has fallen silent.
const LOOK: Duration = Duration::from_millis(250);
/// How often brokers are asked for new partitions, and how soon after a first failure.
const REFRESH: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_millis(500);
/// A backlog in many partitions leaves memory and threads for other writes.
const WRITES_AT_ONCE: usize = 8;

/// Each partition with the position of its topic in the configuration.
type Known = Mutex<BTreeSet<(usize, i32)>>;

/// Reads the topics of the configuration until it is dropped. Without any, it only sleeps.
pub fn consume(
    config: Arc<Config>,
    documents: DocumentStore,
    leaders: Arc<Leaders>,
    write: Arc<dyn WriteApi>,
    clock: Arc<dyn Clock>,
    metrics: Arc<Metrics>,
) -> BoxFuture<'static, ()> {
    if config.kafka.topics.0.is_empty() {
        return Box::pin(std::future::pending());
    }
    let shared = Arc::new(Shared {
        naming: config.naming(),
        brokers: Brokers::new(config.kafka.clone(), metrics.bytes_in_flight().clone()),
        metrics: KafkaMetrics::new(&metrics, config.kafka.topics.0.iter().map(|topic| &*topic.name)),
        of_node: metrics,
        turns: Semaphore::new(WRITES_AT_ONCE),
        config,
        documents,
        write,
        clock,
    });
    Box::pin(async move {
        let known = Known::default();
        tokio::join!(
            find_partitions(&shared, &known),
            read_own(&shared, &leaders, &known)
        );
    })
}

async fn find_partitions(shared: &Shared, known: &Known) {
    let mut retry = RETRY;
    loop {
        let mut pause = REFRESH;
        for (position, topic) in shared.config.kafka.topics.0.iter().enumerate() {
            match shared.brokers.layout(&topic.name).await {
                Ok(layout) => {
                    let mut known = known.lock();
                    known.retain(|(of, _)| *of != position);
                    known.extend(layout.leaders.keys().map(|number| (position, *number)));
                }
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

async fn read_own(shared: &Arc<Shared>, leaders: &Leaders, known: &Known) {
    let (topics, most) = (
        &shared.config.kafka.topics.0,
        shared.config.kafka.max_partitions as usize,
    );
    let mut running = BTreeMap::new();
    loop {
        let view = shared.documents.view.until(|_| true).await;
        let is_led: Vec<bool> = view
            .shards()
            .map(|shard| leaders.led_here(shard).is_some())
            .collect();
        // The same on all nodes and in all versions. The partitions of a topic go to the shards in turn.
        let is_own = |&(topic, number): &(usize, i32)| {
            let place = crc32c::crc32c(topics[topic].name.as_bytes()).wrapping_add_signed(number);
            is_led[place as usize % is_led.len()]
        };
        let own: BTreeSet<_> = known.lock().iter().copied().filter(is_own).collect();
        running.retain(|partition, _| own.contains(partition));
        for (topic, number) in own {
            if running.contains_key(&(topic, number)) {
                continue;
            }
            if running.len() == most {
                shared.metrics.failed(
                    &topics[topic].name,
                    Some(number),
                    format_args!("this node reads kafka.max_partitions={most} already"),
                );
                break;
            }
            let partition = Partition::new(shared.clone(), topics[topic].clone(), number);
            running.insert(
                (topic, number),
                AbortOnDropHandle::new(tokio::spawn(partition.run())),
            );
        }
        sleep(LOOK).await;
    }
}
