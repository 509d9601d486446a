//! Requests metadata from the brokers, on every node. The monitor finds the partitions and their leaders, and checks
//! whether this node can reach the leaders, even while the node owns no partition.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_api::BytesInFlight;
use quorate_backoff::{Backoff, Retries};
use quorate_cluster::Peers;
use quorate_config::{Config, HostPort, KafkaConfig};
use quorate_fault::mutant;
use quorate_proto::UNREAD_SOURCE_WEIGHT;
use quorate_runtime::next_tick;
use quorate_sorting::Order as _;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::client::{BrokerError, Layout, Log, connect};
use crate::metrics::KafkaMetrics;
use crate::topology::{Report, Topic};

/// How often each broker is asked. All nodes ask at the same times, so they notice a dead broker together.
const REFRESH: Duration = Duration::from_secs(2);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(4));
/// A broker that hasn't responded for this long counts as unreachable. Handing this node's partitions over to another
/// node then takes another four seconds.
const UNREACHABLE_AFTER: Duration = Duration::from_millis(3_500);
/// The memory budget for metadata responses. It is separate from the budget for writes, so that a node that is busy
/// with writes doesn't regard the brokers as unreachable.
const MAX_METADATA_BYTES: u64 = 64 << 20;

/// The topics to which a broker has denied this node access, as indexes into the configuration.
///
/// The monitor probes each of these topics with a fetch, even while the node owns none of the topic's partitions. It
/// removes a topic from the set when a broker allows the fetch. Other topics are not probed, because fetches count
/// against a quota, and throttling would delay the metadata.
pub(crate) type DeniedTopics = Arc<Mutex<BTreeSet<usize>>>;

/// What the task of a broker reports.
enum Event {
    /// The response for the topic at this position in the configuration.
    Metadata(usize, io::Result<Layout>),
    Disconnected(io::Error),
}

struct Broker {
    /// For each topic, the last response, or the reason why there is no response. An item is `None` until the first
    /// attempt has ended.
    layouts: Vec<Option<Result<Layout, String>>>,
    added: Instant,
    responded: Option<Instant>,
    _task: AbortOnDropHandle<()>,
}

struct Monitor<'a> {
    config: &'a Arc<Config>,
    /// The topics, in the order of the configuration.
    topics: &'a watch::Sender<Vec<Topic>>,
    denied: &'a DeniedTopics,
    brokers: BTreeMap<HostPort, Broker>,
    events: mpsc::Sender<(HostPort, Event)>,
    budget: BytesInFlight,
}

/// Keeps `topics` up to date. It never returns.
pub(crate) async fn run(
    config: &Arc<Config>,
    topics: &watch::Sender<Vec<Topic>>,
    denied: &DeniedTopics,
    metrics: &KafkaMetrics,
    peers: &Peers,
) {
    let (events, mut received) = mpsc::channel(KafkaConfig::MAX_DISCOVERED_BROKERS);
    let mut monitor = Monitor {
        config,
        topics,
        denied,
        brokers: BTreeMap::new(),
        events,
        budget: BytesInFlight::new(MAX_METADATA_BYTES),
    };
    monitor.choose_brokers();
    let mut tick = Box::pin(next_tick(REFRESH));
    let mut failures = None;
    loop {
        let new = monitor.failures();
        if failures.replace(new) != Some(new) && !mutant!("unreachable_kafka_not_reported") {
            peers.note_failing_sources("kafka", new * UNREAD_SOURCE_WEIGHT);
        }
        tokio::select! {
            Some((broker, event)) = received.recv() => monitor.apply(&broker, event),
            () = &mut tick => {
                monitor.count_missing_topics(metrics);
                tick.set(next_tick(REFRESH));
            }
        }
    }
}

impl Monitor<'_> {
    fn apply(&mut self, address: &HostPort, event: Event) {
        let Some(broker) = self.brokers.get_mut(address) else {
            return;
        };
        let (positions, new) = match event {
            Event::Metadata(position, layout) => {
                broker.responded = Some(Instant::now());
                (position..position + 1, layout)
            }
            Event::Disconnected(error) => (0..broker.layouts.len(), Err(error)),
        };
        let new = Some(new.map_err(|error| error.to_string()));
        let changed: Vec<usize> = positions
            .filter(|position| broker.layouts[*position] != new)
            .collect();
        for position in &changed {
            broker.layouts[*position].clone_from(&new);
        }
        if changed.is_empty() {
            return;
        }
        for position in changed {
            let merged = self.topics.borrow()[position].merged(self.reports(position));
            self.topics.send_if_modified(|topics| {
                let has_changed = topics[position] != merged;
                topics[position] = merged;
                has_changed
            });
        }
        self.choose_brokers();
    }

    /// Returns the brokers' reports on a topic. The reports of the configured brokers come first.
    fn reports(&self, position: usize) -> Vec<Report<'_>> {
        let reports = self.brokers.iter().filter_map(|(address, broker)| {
            Some(Report {
                broker: address,
                is_bootstrap: self.config.kafka.brokers.0.contains(address),
                layout: broker.layouts[position].as_ref()?.as_ref().ok()?,
            })
        });
        let mut reports: Vec<_> = reports.collect();
        reports.order_by_key(|report| !report.is_bootstrap);
        reports
    }

    fn leaders(&self) -> BTreeSet<HostPort> {
        let topics = self.topics.borrow();
        let leaders = topics.iter().flat_map(|topic| topic.layout.leaders.values());
        let addresses: BTreeSet<&HostPort> = leaders.filter_map(|leader| leader.address.as_ref()).collect();
        addresses.into_iter().cloned().collect()
    }

    /// Chooses the brokers to poll: the configured brokers, and some of the brokers that their metadata lists. The
    /// configured brokers alone aren't enough, because they might all have stale metadata.
    fn choose_brokers(&mut self) {
        let bootstrap = &self.config.kafka.brokers.0;
        let leaders = self.leaders();
        let named: BTreeSet<HostPort> = self
            .topics
            .borrow()
            .iter()
            .flat_map(|topic| topic.layout.brokers.iter().cloned())
            .collect();
        let discovered = leaders
            .iter()
            .chain(named.difference(&leaders))
            .filter(|broker| !bootstrap.contains(broker))
            .take(KafkaConfig::MAX_DISCOVERED_BROKERS);
        let chosen: BTreeSet<&HostPort> = bootstrap.iter().chain(discovered).collect();
        self.brokers.retain(|address, _| chosen.contains(address));
        for address in chosen {
            self.brokers.entry(address.clone()).or_insert_with(|| {
                let poller = Poller {
                    config: self.config.clone(),
                    address: address.clone(),
                    budget: self.budget.clone(),
                    denied: self.denied.clone(),
                    events: self.events.clone(),
                };
                Broker {
                    layouts: vec![None; self.config.kafka.topics.0.len()],
                    added: Instant::now(),
                    responded: None,
                    _task: AbortOnDropHandle::new(tokio::spawn(poller.run())),
                }
            });
        }
    }

    /// Returns this node's failure score (KFK-3). The score is 3 if no broker is reachable. Otherwise, an unreachable
    /// leader adds 1, and a denied topic adds 1.
    ///
    /// The score doesn't grow with the number of unreachable leaders. A node that starts during an outage knows no
    /// leaders, and would otherwise seem healthier than the other nodes.
    fn failures(&self) -> u32 {
        let is_recent = |time: Instant| time.elapsed() < UNREACHABLE_AFTER;
        if !self
            .brokers
            .values()
            .any(|broker| broker.responded.is_some_and(is_recent))
        {
            return 3;
        }
        let mut unreachable = self
            .brokers
            .iter()
            .filter(|(_, broker)| !is_recent(broker.responded.unwrap_or(broker.added)));
        let lacks_leader = unreachable.any(|(address, _)| self.leaders().contains(address));
        u32::from(lacks_leader) + u32::from(!self.denied.lock().is_empty())
    }

    /// Counts a failure for each topic for which all brokers have returned an error.
    fn count_missing_topics(&self, metrics: &KafkaMetrics) {
        for (position, topic) in self.config.kafka.topics.0.iter().enumerate() {
            let errors: Option<BTreeSet<&str>> = self
                .brokers
                .values()
                .map(|broker| {
                    broker.layouts[position]
                        .as_ref()?
                        .as_ref()
                        .err()
                        .map(String::as_str)
                })
                .collect();
            if let Some(errors) = errors {
                metrics.failed(&topic.name, None, Vec::from_iter(errors).join("; "));
            }
        }
    }
}

/// Requests the metadata of all topics from one broker.
struct Poller {
    config: Arc<Config>,
    address: HostPort,
    budget: BytesInFlight,
    denied: DeniedTopics,
    events: mpsc::Sender<(HostPort, Event)>,
}

impl Poller {
    async fn run(self) {
        let mut retries = BACKOFF.retries();
        loop {
            let Err(error) = self.poll(&mut retries).await;
            // A broker hangs up when a login session expires (KIP-368), so the first hang-up doesn't count as a
            // failure.
            if retries.failures() > 0 || error.kind() != io::ErrorKind::ConnectionAborted {
                self.send(Event::Disconnected(error)).await;
            }
            sleep(retries.next_pause()).await;
        }
    }

    /// Polls over one connection until that fails.
    async fn poll(&self, retries: &mut Retries) -> io::Result<!> {
        let config = &self.config.kafka;
        let mut connection = connect(&self.address, config, &self.budget).await?;
        loop {
            for (position, topic) in config.topics.0.iter().enumerate() {
                let layout = connection.layout(&topic.name).await;
                if layout.as_ref().err().and_then(BrokerError::of)
                    == Some(BrokerError::TOPIC_AUTHORIZATION_FAILED)
                {
                    self.denied.lock().insert(position);
                }
                match layout {
                    Err(error) if BrokerError::of(&error).is_none() => return Err(error),
                    layout => self.send(Event::Metadata(position, layout)).await,
                }
                if self.denied.lock().contains(&position) {
                    let mut log = Log {
                        connection,
                        topic: topic.name.clone(),
                        partition: 0,
                        leader_epoch: None,
                    };
                    if log.may_read().await? {
                        self.denied.lock().remove(&position);
                    }
                    connection = log.connection;
                }
            }
            retries.reset();
            next_tick(REFRESH).await;
        }
    }

    async fn send(&self, event: Event) {
        // This can't fail, because the receiver lives longer than this task.
        let _ = self.events.send((self.address.clone(), event)).await;
    }
}
