//! As much of Kafka's protocol as a reader of single partitions needs, in versions that brokers have from 2.1 on.

mod connection;
mod records;
mod sasl;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::BufMut as _;
use quorate_api::{BytesInFlight, Charge};
use quorate_config::{HostPort, KafkaConfig, KafkaStart};

use self::connection::Api;
pub(crate) use self::connection::Connection;
pub(crate) use self::records::{RecordReader, Records};
use self::wire::{Reader, check, malformed, put_text};

/// The first version with zstd.
const FETCH: Api = Api(1, 10);
const LIST_OFFSETS: Api = Api(2, 2);
/// The first version that can ask for a topic without creating it.
const METADATA: Api = Api(3, 4);

const NONE: i32 = -1;
const READ_COMMITTED: i8 = 1;
const OFFSET_OUT_OF_RANGE: i16 = 1;
/// A broker answers when it has enough bytes or has waited so long, so that writes are few and large.
const FETCH_WAIT_MS: i32 = 500;
const FETCH_MIN_BYTES: i32 = 64 << 10;
const FETCH_MAX_BYTES: i32 = 1 << 20;

/// The brokers of the configuration.
pub(crate) struct Brokers {
    config: KafkaConfig,
    budget: BytesInFlight,
    /// The broker that answered last, which is asked first.
    first: AtomicUsize,
}

/// The partitions of a topic, and their brokers.
pub(crate) struct Layout {
    pub cluster_id: String,
    /// The leader of each partition.
    pub leaders: BTreeMap<i32, Option<HostPort>>,
}

pub(crate) enum Fetched {
    Records {
        records: Records,
        /// The offset after the partition's last message.
        end: i64,
        charge: Charge,
    },
    /// The client has exceeded its quota.
    Throttled,
    OutOfRange,
}

impl Brokers {
    pub(crate) fn new(config: KafkaConfig, budget: BytesInFlight) -> Brokers {
        Brokers {
            config,
            budget,
            first: AtomicUsize::new(0),
        }
    }

    pub(crate) async fn connect(&self, broker: &HostPort) -> io::Result<Connection> {
        let named = |error| io::Error::other(format!("{broker}: {error}"));
        let mut connection = Connection::open(broker, &self.config, self.budget.clone())
            .await
            .map_err(named)?;
        sasl::log_in(&mut connection, &self.config).await.map_err(named)?;
        Ok(connection)
    }

    /// Asks one broker after the other, until one returns the topic's metadata.
    pub(crate) async fn layout(&self, topic: &str) -> io::Result<Layout> {
        let (all, first) = (&self.config.brokers.0, self.first.load(Ordering::Relaxed));
        let mut failures = Vec::new();
        for at in (first..all.len()).chain(0..first) {
            match async { self.connect(&all[at]).await?.layout(topic).await }.await {
                Ok(layout) => {
                    self.first.store(at, Ordering::Relaxed);
                    return Ok(layout);
                }
                Err(error) => failures.push(error.to_string()),
            }
        }
        failures.dedup();
        Err(io::Error::other(failures.join("; ")))
    }
}

impl Connection {
    async fn layout(&mut self, topic: &str) -> io::Result<Layout> {
        let mut request = Vec::new();
        request.put_i32(1);
        put_text(&mut request, topic);
        request.put_u8(0); // allow_auto_topic_creation
        let (answer, _charge) = self.ask(METADATA, &request).await?;
        let mut answer = Reader(&answer);
        let _throttle_ms = answer.i32()?;
        let brokers = BTreeMap::from_iter(answer.list(|it| {
            let (id, host, port, _rack) = (it.i32()?, it.text()?, it.i32()?, it.text()?);
            // A host is copied for each partition.
            let port = u16::try_from(port)
                .ok()
                .filter(|_| host.len() < 256)
                .ok_or_else(malformed)?;
            Ok((
                id,
                HostPort {
                    host: host.into(),
                    port,
                },
            ))
        })?);
        let (cluster_id, _controller, _topics) = (answer.text()?.into(), answer.i32()?, answer.i32()?);
        check(answer.i16()?)?;
        let (_name, _is_internal) = (answer.text()?, answer.take(1)?);
        let leaders = BTreeMap::from_iter(answer.list(|it| {
            let (_error, partition, leader) = (it.i16()?, it.i32()?, it.i32()?);
            let (_replicas, _in_sync) = (it.list(Reader::i32)?, it.list(Reader::i32)?);
            Ok((partition, brokers.get(&leader).cloned()))
        })?);
        Ok(Layout { cluster_id, leaders })
    }

    /// The offset at one end of a partition.
    pub(crate) async fn offset(&mut self, topic: &str, partition: i32, at: KafkaStart) -> io::Result<i64> {
        let mut request = Vec::new();
        request.put_i32(NONE); // replica_id
        request.put_i8(READ_COMMITTED);
        put_partition(&mut request, topic, partition);
        request.put_i64(match at {
            KafkaStart::Earliest => -2,
            KafkaStart::Latest => -1,
        });
        let (answer, _charge) = self.ask(LIST_OFFSETS, &request).await?;
        let mut answer = Reader(&answer);
        let _throttle_ms = answer.i32()?;
        check(error_of(&mut answer, topic, partition)?.ok_or_else(malformed)?)?;
        let _timestamp = answer.i64()?;
        answer.i64()
    }

    pub(crate) async fn fetch(&mut self, topic: &str, partition: i32, offset: i64) -> io::Result<Fetched> {
        let mut request = Vec::new();
        request.put_i32(NONE); // replica_id
        request.put_i32(FETCH_WAIT_MS);
        request.put_i32(FETCH_MIN_BYTES);
        request.put_i32(FETCH_MAX_BYTES);
        request.put_i8(READ_COMMITTED);
        request.put_i32(0); // session_id
        request.put_i32(NONE); // session_epoch
        put_partition(&mut request, topic, partition);
        request.put_i32(NONE); // current_leader_epoch
        request.put_i64(offset);
        request.put_i64(NONE.into()); // log_start_offset
        request.put_i32(FETCH_MAX_BYTES);
        request.put_i32(0); // forgotten_topics_data
        let (bytes, charge) = self.ask(FETCH, &request).await?;
        let mut answer = Reader(&bytes);
        let (_throttle_ms, error, _session) = (answer.i32()?, answer.i16()?, answer.i32()?);
        check(error)?;
        match error_of(&mut answer, topic, partition)? {
            None => return Ok(Fetched::Throttled),
            Some(OFFSET_OUT_OF_RANGE) => return Ok(Fetched::OutOfRange),
            Some(error) => check(error)?,
        }
        let (end, _last_stable, _log_start) = (answer.i64()?, answer.i64()?, answer.i64()?);
        let aborted = answer.list(|it| Ok((it.i64()?, it.i64()?)))?;
        let records = Records::new(bytes.slice_ref(answer.bytes(Reader::i32)?), aborted);
        Ok(Fetched::Records { records, end, charge })
    }
}

/// Writes a list of one topic with a list of one partition.
fn put_partition(request: &mut Vec<u8>, topic: &str, partition: i32) {
    request.put_i32(1);
    put_text(request, topic);
    request.put_i32(1);
    request.put_i32(partition);
}

/// Reads such a list and the error code after it. Returns `None` if it has no topic.
fn error_of(answer: &mut Reader<'_>, topic: &str, partition: i32) -> io::Result<Option<i16>> {
    if answer.i32()? == 0 {
        return Ok(None);
    }
    match (answer.text()?, answer.i32()?, answer.i32()?) == (topic, 1, partition) {
        true => answer.i16().map(Some),
        false => Err(malformed()),
    }
}
