//! Reads one partition: fetches, stores the samples, spans or lines, and only then moves the offset (KFK-1).

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::{ApiError, Caller, WriteApi};
use quorate_backoff::{Backoff, Retries};
use quorate_cluster::DocumentStore;
use quorate_cluster::meta::{DocumentChange, DocumentKind, DocumentOutcome};
use quorate_config::{Config, KafkaStart, KafkaTopic, MessageFormat};
use quorate_fault::mutant;
use quorate_ingest::Batch;
use quorate_ingest::lines::LineFormat;
use quorate_ingest::push::{Context, Format, Naming};
use quorate_ingest::spans::SpanFormat;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_records_api::{LineApi, TraceApi};
use quorate_runtime::{Clock, off_worker};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};

use crate::client::{BrokerError, Fetched, Log, Records, connect, throttled};
use crate::lines::{self, Lines};
use crate::messages::{Batcher, PROTOCOL, Tally};
use crate::metrics::KafkaMetrics;
use crate::monitor::DeniedTopics;
use crate::offset::Offset;
use crate::pending::{Pending, Signal};
use crate::position::{self, Cause, Reset};
use crate::repeats::{Repeats, UNCHECKED_WRITE};
use crate::spans::Spans;
use crate::topology::{Route, Topic};

/// The pause after a failure that leaves the connection open.
const PAUSE: Duration = Duration::from_secs(1);
/// The pauses while connections fail.
const BACKOFF: Backoff = Backoff::new(PAUSE, Duration::from_secs(8));

/// The state that is shared by the readers of all partitions on a node.
pub(crate) struct Shared {
    pub config: Arc<Config>,
    pub naming: Naming,
    /// The topics of the configuration, in its order.
    pub topics: watch::Sender<Vec<Topic>>,
    pub denied: DeniedTopics,
    pub documents: DocumentStore,
    pub write: Arc<dyn WriteApi>,
    pub traces: Arc<dyn TraceApi>,
    pub lines: Arc<dyn LineApi>,
    pub clock: Arc<dyn Clock>,
    pub node_metrics: Arc<Metrics>,
    pub metrics: KafkaMetrics,
    /// A partition holds a permit while it decodes or stores.
    pub write_permits: Semaphore,
    /// Like `write_permits`, but for spans and lines, so that samples never wait for them.
    pub record_permits: Semaphore,
}

/// A batch of decoded messages with spans or lines, taken from one fetch.
struct Decoded<'a, S: Signal> {
    messages: Pending<'a, S>,
    /// The offset after these messages.
    next: i64,
    /// Whether the fetch has more messages, or why they can't be read.
    are_left: io::Result<bool>,
}

pub(crate) struct Partition {
    shared: Arc<Shared>,
    topic: KafkaTopic,
    /// The position of the topic in the configuration.
    topic_index: usize,
    number: i32,
    offset: Offset,
    /// The revision of the offset's document. `None` means that the document must be read before the next fetch.
    revision: Option<u64>,
    /// The last offset that was stored, and when.
    committed: (Offset, Instant),
    retries: Retries,
    /// A leader epoch that the leader has refused as too old.
    fenced_epoch: Option<i32>,
    repeats: Repeats,
}

impl Partition {
    pub(crate) fn new(shared: Arc<Shared>, topic_index: usize, number: i32) -> Partition {
        Partition {
            topic: shared.config.kafka.topics.0[topic_index].clone(),
            shared,
            topic_index,
            number,
            offset: Offset::default(),
            revision: None,
            committed: (Offset::default(), Instant::now()),
            retries: BACKOFF.retries(),
            fenced_epoch: None,
            repeats: Repeats::default(),
        }
    }

    /// Reads the partition until the future is dropped, which is safe at any point.
    pub(crate) async fn run(mut self) {
        let mut topics = self.shared.topics.subscribe();
        let index = self.topic_index;
        let number = self.number;
        loop {
            let route = topics.borrow()[index].route(number);
            let has_moved = |topics: &Vec<Topic>| topics[index].route(number) != route;
            let mut has_fetched = false;
            // A former leader may keep responding without an error, so only the metadata shows when to switch to the
            // new leader.
            let error = tokio::select! {
                Err(error) = self.read(route.as_ref(), &mut has_fetched) => error,
                _ = topics.wait_for(has_moved), if !mutant!("former_kafka_leader_kept") => continue,
            };
            // A broker hangs up when a login session expires (KIP-368), so reconnect without counting a failure. If
            // something else is wrong, the next connection fails.
            if has_fetched && error.kind() == io::ErrorKind::ConnectionAborted {
                continue;
            }
            if BrokerError::of(&error) == Some(BrokerError::FENCED_LEADER_EPOCH) {
                self.fenced_epoch = route.as_ref().and_then(|route| route.leader.epoch);
            }
            if BrokerError::of(&error) == Some(BrokerError::TOPIC_AUTHORIZATION_FAILED) {
                self.shared.denied.lock().insert(index);
            }
            self.shared.metrics.failed(&self.topic.name, Some(number), error);
            let _ = timeout(self.retries.next_pause(), topics.wait_for(has_moved)).await;
        }
    }

    async fn open(&self, route: &Route) -> io::Result<Log> {
        let budget = match self.topic.format {
            MessageFormat::Spans(_) | MessageFormat::Lines(_) => {
                self.shared.node_metrics.span_bytes_in_flight()
            }
            MessageFormat::RemoteWrite | MessageFormat::Push(_) => self.shared.node_metrics.bytes_in_flight(),
        };
        let leader = route.leader.address.as_ref().ok_or_else(no_leader)?;
        Ok(Log {
            connection: connect(leader, &self.shared.config.kafka, budget).await?,
            topic: self.topic.name.clone(),
            partition: self.number,
            // Send no epoch if the leader has refused this one. Before Kafka 2.4, metadata has an old epoch for as long
            // as a partition is being reassigned.
            leader_epoch: route
                .leader
                .epoch
                .filter(|epoch| Some(*epoch) != self.fenced_epoch),
        })
    }

    /// Reads over one connection until that fails.
    async fn read(&mut self, route: Option<&Route>, has_fetched: &mut bool) -> io::Result<!> {
        let route = route.ok_or_else(no_leader)?;
        let log = &mut self.open(route).await?;
        let mut is_validated = false;
        loop {
            if self.revision.is_none() || self.offset.cluster_id != route.cluster_id {
                self.find_offset(log, route).await?;
                is_validated = false;
                continue;
            }
            if !is_validated {
                let is_confirmed = self.shared.topics.borrow()[self.topic_index].is_confirmed;
                let reset = position::validate(log, &self.offset, route, is_confirmed).await?;
                self.offset.topic_id = route.topic_id.or(self.offset.topic_id);
                self.reset(reset).await?;
                is_validated = true;
                continue;
            }
            let stored = self.read_once(log).await?;
            let (committed, since) = &self.committed;
            if self.revision.is_some()
                && self.offset != *committed
                && since.elapsed() >= self.shared.config.kafka.commit_interval
            {
                self.commit(self.revision).await?;
            }
            self.retries.reset();
            *has_fetched = true;
            // Messages that weren't stored are fetched again after the pause, so that they take no memory during the
            // pause.
            if let Err(error) = stored {
                self.shared
                    .metrics
                    .failed(&self.topic.name, Some(self.number), error);
                sleep(PAUSE).await;
            }
        }
    }

    /// Fetches one set of messages and stores them. If the inner `Result` is an error, the connection can still be
    /// used. If the outer `Result` is an error, the connection must be closed.
    async fn read_once(&mut self, log: &mut Log) -> io::Result<io::Result<()>> {
        let pause = self.repeats.pause(Instant::now());
        if !pause.is_zero() {
            sleep(pause).await;
        }
        let reset = match log.fetch(self.offset.next).await? {
            Fetched::Records {
                records,
                end,
                charge: _charge,
            } => {
                // Check for truncation here too, because messages of a new leader epoch may arrive before the metadata
                // shows the election.
                let mut reset = None;
                if records.epoch_at(i64::MAX) > self.offset.epoch {
                    reset = position::find_truncation(log, &self.offset).await?;
                }
                if reset.is_none() {
                    self.repeats.fetched(end);
                    return Ok(self.store_all(&records, end).await);
                }
                reset
            }
            Fetched::Throttled => return Ok(Err(throttled())),
            Fetched::OutOfRange => position::bring_into_range(log, &self.offset).await?,
        };
        self.reset(reset).await?;
        // Pause, so that a broker that refuses every offset isn't asked in a busy loop.
        sleep(PAUSE).await;
        Ok(Ok(()))
    }

    /// Moves the offset, if `reset` is given. The new offset is committed at once, because the next reader may be
    /// unable to detect why the offset had to move.
    async fn reset(&mut self, reset: Option<Reset>) -> io::Result<()> {
        let Some(Reset { cause, next }) = reset else {
            return Ok(());
        };
        self.repeats.moved();
        let metrics = &self.shared.metrics;
        let former = std::mem::replace(&mut self.offset.next, next);
        match cause {
            // The offset keeps its epoch, because no message before the new offset has a higher epoch.
            Cause::Truncated => metrics.truncations.add(&self.topic.name, 1),
            Cause::Expired | Cause::Recreated => {
                self.offset.epoch = None;
                metrics.resets.add(&self.topic.name, 1);
            }
        }
        self.log(
            cause.message(),
            format!("reading continues at offset {next}, not {former}"),
        );
        self.commit(self.revision).await
    }

    async fn find_offset(&mut self, log: &mut Log, route: &Route) -> io::Result<()> {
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
        let has_lines = matches!(self.topic.format, MessageFormat::Lines(_));
        let was_read = stored.is_some();
        let reader = has_lines.then(rand::random);
        self.offset = match stored.filter(|offset| offset.counts_for(&route.cluster_id, config.generation)) {
            Some(offset) if has_lines => Offset { reader, ..offset },
            Some(offset) => {
                self.committed.0 = offset.clone();
                self.offset = offset;
                self.revision = revision;
                return Ok(());
            }
            None => Offset {
                cluster_id: route.cluster_id.clone(),
                generation: config.generation,
                next: log.offset(config.start).await?,
                epoch: log.leader_epoch.filter(|_| config.start == KafkaStart::Latest),
                topic_id: route.topic_id,
                reader,
            },
        };
        // Commit at once. Otherwise `start: latest` would give the next reader a later offset, and messages would be
        // skipped. In a topic with lines, the commit also keeps the former reader from beginning another write.
        self.revision = None;
        self.commit(revision).await?;
        if has_lines && was_read {
            self.repeats.taken_over(Instant::now());
        }
        Ok(())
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
            // A conflict means that another node has read the partition too, during a takeover. The document has to be
            // read again.
            DocumentOutcome::Conflict(_) => None,
            DocumentOutcome::Full(why) => return Err(io::Error::other(why)),
        };
        self.committed = (self.offset.clone(), Instant::now());
        Ok(())
    }

    async fn store_all(&mut self, records: &Records, end: i64) -> io::Result<()> {
        let mut are_left = !records.is_empty();
        loop {
            self.shared.metrics.set_progress(
                &self.topic.name,
                self.number,
                end.saturating_sub(self.offset.next),
                self.committed.0.next,
            );
            if !are_left {
                return Ok(());
            }
            are_left = match self.topic.format {
                MessageFormat::RemoteWrite => self.store_samples(records, None).await?,
                MessageFormat::Push(format) => self.store_samples(records, Some(format)).await?,
                MessageFormat::Spans(format) => self.store_spans(records, format).await?,
                MessageFormat::Lines(format) => self.store_lines(records, format).await?,
            };
        }
    }

    /// Stores as many messages as fit into one write. Returns whether `records` has more messages.
    async fn store_samples(&mut self, records: &Records, format: Option<Format>) -> io::Result<bool> {
        let shared = self.shared.clone();
        let _permit = shared.write_permits.acquire().await;
        let limits = &shared.write.decode_limits(&self.topic.tenant);
        let budget = shared.node_metrics.bytes_in_flight();
        let mut batch = shared.write.batch().map_err(io::Error::other)?;
        let mut next = self.offset.next;
        let mut tally = Tally::default();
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
        self.advance(records, next);
        shared.node_metrics.count_skipped(PROTOCOL, tally.skipped_values);
        self.count(tally, outcome.report.refusals());
        are_left
    }

    async fn store_spans(&mut self, records: &Records, format: SpanFormat) -> io::Result<bool> {
        let shared = self.shared.clone();
        let _permit = shared.record_permits.acquire().await;
        let spans = Spans {
            api: &*shared.traces,
            format,
            limits: shared.traces.limits(&self.topic.tenant),
            max_decompressed_bytes: self.max_decompressed_bytes(),
        };
        let batch = self.decode(records, spans, &shared)?;
        self.store_batch(records, batch, &self.caller()).await
    }

    async fn store_lines(&mut self, records: &Records, format: LineFormat) -> io::Result<bool> {
        let shared = self.shared.clone();
        let _permit = shared.record_permits.acquire().await;
        let only_missing = self.repeats.may_be_stored(self.offset.next);
        let lines = Lines {
            api: &*shared.lines,
            format,
            parameters: &shared.config.kafka.topics.0[self.topic_index].options.parameters,
            labels: lines::labels(&self.topic),
            partition: self.number.to_string(),
            limits: shared.lines.limits(&self.topic.tenant),
            max_decompressed_bytes: self.max_decompressed_bytes(),
            now_ms: shared.clock.now_ms(),
            only_missing,
        };
        let batch = self.decode(records, lines, &shared)?;
        let mut caller = self.caller();
        if !only_missing {
            caller.deadline = caller.deadline.min(Instant::now() + UNCHECKED_WRITE);
        }
        // Check the latest document, because a node that was paused or cut off may not know yet that another node has
        // taken the partition over.
        let documents = shared.documents.latest().await.map_err(io::Error::other)?;
        let document = documents.get(
            DocumentKind::KafkaOffset,
            &self.topic.tenant,
            &self.document_name(),
        );
        if document.map(|document| document.revision) != self.revision {
            self.revision = None;
            return Err(io::Error::other("another node has read the partition meanwhile"));
        }
        if Instant::now() >= caller.deadline {
            return Err(io::Error::other("the stored offset could not be read in time"));
        }
        let before = self.repeats;
        self.repeats.writing(batch.next, Instant::now());
        let outcome = self.store_batch(records, batch, &caller).await;
        let cause = |error: &io::Error| Some(error.get_ref()?.downcast_ref::<ApiError>()?.code);
        match outcome.as_ref().map_err(cause) {
            Ok(_) => self.repeats.written(),
            // The tenant's rate limit is checked before any line is sent, so this write has stored nothing.
            Err(Some(ErrorCode::RateLimited)) => self.repeats = before,
            Err(_) => {}
        }
        outcome
    }

    /// Decodes the next messages, up to the limits on the number and the memory of messages that are stored together.
    fn decode<'a, S: Signal>(
        &self,
        records: &Records,
        signal: S,
        shared: &'a Shared,
    ) -> io::Result<Decoded<'a, S>> {
        let max_bytes = self.max_decompressed_bytes();
        let budget = shared.node_metrics.span_bytes_in_flight();
        let mut messages = Pending::new(signal, max_bytes, budget);
        let mut next = self.offset.next;
        let are_left = off_worker(true, || records.read(&mut next, max_bytes, budget, &mut messages));
        if next == self.offset.next {
            return are_left.and(Err(no_whole_batch(next)));
        }
        Ok(Decoded {
            messages,
            next,
            are_left,
        })
    }

    /// Stores spans or lines. Returns whether `records` has more messages.
    async fn store_batch<S: Signal>(
        &mut self,
        records: &Records,
        batch: Decoded<'_, S>,
        caller: &Caller,
    ) -> io::Result<bool> {
        let stored = batch.messages.store(caller).await.map_err(io::Error::other)?;
        self.count(stored.tally, stored.first_rejection);
        if let Some((offset, failure)) = stored.failure {
            self.advance(records, offset);
            return Err(io::Error::other(failure));
        }
        self.advance(records, batch.next);
        batch.are_left
    }

    fn max_decompressed_bytes(&self) -> usize {
        self.shared
            .write
            .decode_limits(&self.topic.tenant)
            .max_decompressed_bytes
    }

    /// Moves the offset past the records before `next`.
    fn advance(&mut self, records: &Records, next: i64) {
        if next > self.offset.next {
            self.offset.next = next;
            self.offset.epoch = records.epoch_at(next - 1);
        }
    }

    fn caller(&self) -> Caller {
        Caller {
            tenant: self.topic.tenant.as_str().into(),
            deadline: Instant::now() + self.shared.config.write.request_timeout,
        }
    }

    /// Adds messages that were stored or skipped to the metrics, and logs the first reason why data wasn't stored.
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

fn no_leader() -> io::Error {
    io::Error::other("the partition has no leader")
}

fn no_whole_batch(offset: i64) -> io::Error {
    io::Error::other(format!("the broker sends no whole batch at offset {offset}"))
}

impl Drop for Partition {
    fn drop(&mut self) {
        self.shared.metrics.forget(&self.topic.name, self.number);
    }
}
