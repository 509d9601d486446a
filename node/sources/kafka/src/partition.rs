//! Reads one partition: fetches, stores the samples or spans, and only then moves the offset (KFK-1).

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::{Caller, WriteApi};
use quorate_cluster::DocumentStore;
use quorate_cluster::meta::{DocumentChange, DocumentKind, DocumentOutcome};
use quorate_config::{Config, KafkaStart, KafkaTopic, MessageFormat};
use quorate_fault::mutant;
use quorate_ingest::Batch;
use quorate_ingest::push::{Context, Format, Naming};
use quorate_ingest::spans::SpanFormat;
use quorate_metrics::Metrics;
use quorate_records_api::TraceApi;
use quorate_runtime::{Clock, off_worker};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::client::{Brokers, Connection, Fetched, Records};
use crate::messages::{Batcher, Tally};
use crate::metrics::KafkaMetrics;
use crate::offset::Offset;
use crate::spans::SpanMessages;

/// The label under which writes are counted.
const PROTOCOL: &str = "kafka";
/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause doubles up to this while connections fail.
const LONGEST_PAUSE: Duration = Duration::from_secs(8);

/// What the partitions of a node share.
pub(crate) struct Shared {
    pub config: Arc<Config>,
    pub naming: Naming,
    pub brokers: Brokers,
    /// The same brokers, whose responses count towards the bytes in flight of spans.
    pub span_brokers: Brokers,
    pub documents: DocumentStore,
    pub write: Arc<dyn WriteApi>,
    pub traces: Arc<dyn TraceApi>,
    pub clock: Arc<dyn Clock>,
    pub node_metrics: Arc<Metrics>,
    pub metrics: KafkaMetrics,
    /// A partition holds a permit while it decodes or stores.
    pub write_permits: Semaphore,
    /// The same for spans, so that samples never wait for them.
    pub span_permits: Semaphore,
}

pub(crate) struct Partition {
    shared: Arc<Shared>,
    topic: KafkaTopic,
    number: i32,
    offset: Offset,
    /// The revision of the offset's document. `None` means that the document has to be read again.
    revision: Option<u64>,
    /// The last offset that was stored, and when.
    committed: (i64, Instant),
    pause: Duration,
}

impl Partition {
    pub(crate) fn new(shared: Arc<Shared>, topic: KafkaTopic, number: i32) -> Partition {
        Partition {
            shared,
            topic,
            number,
            offset: Offset::default(),
            revision: None,
            committed: (0, Instant::now()),
            pause: PAUSE,
        }
    }

    /// Reads until it is dropped, which is safe at any point.
    pub(crate) async fn run(mut self) {
        loop {
            let mut has_fetched = false;
            let Err(error) = self.read(&mut has_fetched).await;
            // This is how a broker ends an expired session (KIP-368). If something else is wrong, the next connection fails.
            if has_fetched && error.kind() == io::ErrorKind::ConnectionAborted {
                continue;
            }
            self.shared
                .metrics
                .failed(&self.topic.name, Some(self.number), error);
            sleep(self.pause).await;
            self.pause = LONGEST_PAUSE.min(self.pause * 2);
        }
    }

    /// Reads over one connection until that fails.
    async fn read(&mut self, has_fetched: &mut bool) -> io::Result<Infallible> {
        let (shared, topic, number) = (self.shared.clone(), self.topic.name.clone(), self.number);
        let brokers = match self.topic.format {
            MessageFormat::Spans(_) => &shared.span_brokers,
            MessageFormat::RemoteWrite | MessageFormat::Push(_) => &shared.brokers,
        };
        let mut layout = brokers.layout(&topic).await?;
        let leader = layout
            .leaders
            .remove(&number)
            .flatten()
            .ok_or_else(|| io::Error::other("the partition has no leader"))?;
        let mut connection = brokers.connect(&leader).await?;
        loop {
            if self.revision.is_none() || self.offset.cluster_id != layout.cluster_id {
                self.find_offset(&mut connection, &layout.cluster_id).await?;
                continue;
            }
            let stored = match connection.fetch(&topic, number, self.offset.next).await? {
                Fetched::Records {
                    records,
                    end,
                    charge: _charge,
                } => self.store_all(&records, end).await,
                Fetched::Throttled => Err(io::Error::other("the broker's quota for this client is used up")),
                Fetched::OutOfRange => {
                    let earliest = connection.offset(&topic, number, KafkaStart::Earliest).await?;
                    let missing = std::mem::replace(&mut self.offset.next, earliest);
                    shared.metrics.resets.add(&topic, 1);
                    self.log(
                        "Kafka doesn't have the next message",
                        format!("going on at offset {earliest}, not {missing}"),
                    );
                    sleep(PAUSE).await;
                    Ok(())
                }
            };
            let (committed, since) = self.committed;
            if self.offset.next != committed && since.elapsed() >= shared.config.kafka.commit_interval {
                self.commit(self.revision).await?;
            }
            (self.pause, *has_fetched) = (PAUSE, true);
            // The messages wait in Kafka, not in our memory.
            if let Err(error) = stored {
                shared.metrics.failed(&topic, Some(number), error);
                sleep(PAUSE).await;
            }
        }
    }

    async fn find_offset(&mut self, connection: &mut Connection, cluster_id: &str) -> io::Result<()> {
        let config = &self.shared.config.kafka;
        let documents = self.shared.documents.latest().await.map_err(io::Error::other)?;
        let document = documents.get(
            DocumentKind::KafkaOffset,
            &self.topic.tenant,
            &self.document_name(),
        );
        let revision = Some(document.map_or(0, |document| document.revision));
        let stored = document
            .map(|document| Offset::decode(&document.body))
            .transpose()?;
        if let Some(offset) = stored.filter(|offset| offset.counts_for(cluster_id, config.generation)) {
            (self.committed.0, self.offset, self.revision) = (offset.next, offset, revision);
            return Ok(());
        }
        let next = connection
            .offset(&self.topic.name, self.number, config.start)
            .await?;
        self.offset = Offset {
            cluster_id: cluster_id.into(),
            generation: config.generation,
            next,
        };
        // Commit at once: for the next reader, `start: latest` would give a later offset and skip messages.
        self.revision = None;
        self.commit(revision).await
    }

    async fn commit(&mut self, expected: Option<u64>) -> io::Result<()> {
        let change = DocumentChange {
            kind: DocumentKind::KafkaOffset,
            tenant: self.topic.tenant.clone(),
            name: self.document_name(),
            body: Some(self.offset.encode()?),
            expected,
        };
        self.revision = match self
            .shared
            .documents
            .compare_and_set(change, None)
            .await
            .map_err(io::Error::other)?
        {
            DocumentOutcome::Stored(revision) => Some(revision),
            // Another node has read it too, during a takeover.
            DocumentOutcome::Conflict(_) => None,
            DocumentOutcome::Full(why) => return Err(io::Error::other(why)),
        };
        self.committed = (self.offset.next, Instant::now());
        Ok(())
    }

    async fn store_all(&mut self, records: &Records, end: i64) -> io::Result<()> {
        let mut are_left = !records.is_empty();
        loop {
            self.shared.metrics.set_progress(
                &self.topic.name,
                self.number,
                end.saturating_sub(self.offset.next),
                self.committed.0,
            );
            if !are_left {
                return Ok(());
            }
            are_left = match self.topic.format {
                MessageFormat::RemoteWrite => self.store_samples(records, None).await?,
                MessageFormat::Push(format) => self.store_samples(records, Some(format)).await?,
                MessageFormat::Spans(format) => self.store_spans(records, format).await?,
            };
        }
    }

    /// Stores as many messages as fit into one write. Returns whether some are left.
    async fn store_samples(&mut self, records: &Records, format: Option<Format>) -> io::Result<bool> {
        let shared = self.shared.clone();
        let _permit = shared.write_permits.acquire().await;
        let (limits, budget) = (
            &shared.write.decode_limits(&self.topic.tenant),
            shared.node_metrics.bytes_in_flight(),
        );
        let mut batch = shared.write.batch().map_err(io::Error::other)?;
        let (mut next, mut tally) = (self.offset.next, Tally::default());
        let are_left = off_worker(true, || {
            let context = Context {
                now_ms: shared.clock.now_ms(),
                limits,
                naming: &shared.naming,
                parameters: &[],
            };
            let mut batcher = Batcher {
                format,
                context,
                budget,
                all: &mut batch,
                one: Batch::new(),
                tally: &mut tally,
            };
            records.read(&mut next, limits.max_decompressed_bytes, budget, &mut batcher)
        });
        if next == self.offset.next {
            return are_left.and(Err(no_whole_batch(next)));
        }
        if mutant!("offset_before_samples") {
            self.offset.next = next;
            self.commit(self.revision).await?;
        }
        let mut charge = budget.charge(0).map_err(io::Error::other)?;
        charge
            .grow_by_held(batch.retained_bytes())
            .map_err(io::Error::other)?;
        let caller = self.caller();
        let outcome = shared.write.store(PROTOCOL, &caller, &batch).await;
        if let Some(failure) = outcome.failure {
            return Err(io::Error::other(failure));
        }
        self.offset.next = next;
        shared.node_metrics.count_skipped(PROTOCOL, tally.skipped_values);
        self.count(tally, outcome.report.refusals());
        are_left
    }

    /// Stores the spans of as many messages as may be in flight together. Returns whether some are left.
    async fn store_spans(&mut self, records: &Records, format: SpanFormat) -> io::Result<bool> {
        let shared = self.shared.clone();
        let _permit = shared.span_permits.acquire().await;
        let budget = shared.node_metrics.span_bytes_in_flight();
        let max_bytes = shared
            .write
            .decode_limits(&self.topic.tenant)
            .max_decompressed_bytes;
        let mut messages = SpanMessages::new(
            format,
            shared.traces.limits(&self.topic.tenant),
            max_bytes,
            budget,
        );
        let mut next = self.offset.next;
        let are_left = off_worker(true, || records.read(&mut next, max_bytes, budget, &mut messages));
        if next == self.offset.next {
            return are_left.and(Err(no_whole_batch(next)));
        }
        let stored = messages
            .store(&*shared.traces, PROTOCOL, &self.caller())
            .await
            .map_err(io::Error::other)?;
        self.count(stored.tally, stored.first_rejection);
        if let Some((offset, failure)) = stored.failure {
            self.offset.next = offset;
            return Err(io::Error::other(failure));
        }
        self.offset.next = next;
        are_left
    }

    fn caller(&self) -> Caller {
        Caller {
            tenant: self.topic.tenant.as_str().into(),
            deadline: Instant::now() + self.shared.config.write.request_timeout,
        }
    }

    /// Counts messages that the offset moves past.
    fn count(&self, tally: Tally, first_rejection: Option<String>) {
        let metrics = &self.shared.metrics;
        metrics.messages.add(&self.topic.name, tally.messages);
        metrics.unreadable.add(&self.topic.name, tally.unreadable);
        if let Some(why) = tally.first_unreadable.or(first_rejection) {
            self.log("not all that came from Kafka is stored", why);
        }
    }

    fn document_name(&self) -> String {
        format!("{}/{}", self.topic.name, self.number)
    }

    fn log(&self, what: &'static str, why: String) {
        self.shared
            .metrics
            .log(&self.topic.name, Some(self.number), what, why);
    }
}

fn no_whole_batch(offset: i64) -> io::Error {
    io::Error::other(format!("the broker sends no whole batch at offset {offset}"))
}

impl Drop for Partition {
    fn drop(&mut self) {
        self.shared.metrics.forget(&self.topic.name, self.number);
    }
}
