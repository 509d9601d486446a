//! The requests that read the log of one partition from its leader.

use std::io;

use bytes::BufMut as _;
use quorate_api::Charge;
use quorate_config::KafkaStart;

use super::connection::{Api, Connection};
use super::records::Records;
use super::wire::{BrokerError, Reader, check, known_epoch, malformed, put_text};

/// The first version of `Fetch` that supports zstd.
const FETCH: Api = Api(1, 10);
const LIST_OFFSETS: Api = Api(2, 2);
/// The first version that needs no permission on the cluster (Kafka 2.3).
const OFFSET_FOR_LEADER_EPOCH: Api = Api(23, 3);

const NONE: i32 = -1;
const READ_COMMITTED: i8 = 1;
const OFFSET_OUT_OF_RANGE: i16 = 1;

/// The size limits of a fetch. A broker responds when it has `min_bytes` or has waited for `wait_ms`. It sends at least
/// one whole batch.
struct FetchSize {
    wait_ms: i32,
    min_bytes: i32,
    max_bytes: i32,
}

/// The fetch size for normal reading. It is large, so that the messages are stored in few, large writes.
const MANY_BATCHES: FetchSize = FetchSize {
    wait_ms: 500,
    min_bytes: 64 << 10,
    max_bytes: 1 << 20,
};
const ONE_BATCH: FetchSize = FetchSize {
    wait_ms: 0,
    min_bytes: 1,
    max_bytes: 1,
};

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

/// The log of a partition at its leader.
pub(crate) struct Log {
    pub connection: Connection,
    pub topic: String,
    pub partition: i32,
    /// The leader epoch that is sent with requests. A broker that knows a different epoch refuses the requests
    /// (KIP-320).
    pub leader_epoch: Option<i32>,
}

impl Log {
    /// Returns the offset at the start or at the end of the log, as `at` says.
    pub(crate) async fn offset(&mut self, at: KafkaStart) -> io::Result<i64> {
        let mut request = Vec::new();
        request.put_i32(NONE); // replica_id
        request.put_i8(READ_COMMITTED);
        self.put_partition(&mut request);
        request.put_i64(match at {
            KafkaStart::Earliest => -2,
            KafkaStart::Latest => -1,
        });
        let (response, _charge) = self.connection.call(LIST_OFFSETS, &request).await?;
        let mut response = Reader(&response);
        let _throttle_ms = response.i32()?;
        check(self.error_of(&mut response)?.ok_or_else(malformed)?)?;
        let _timestamp = response.i64()?;
        response.i64()
    }

    pub(crate) async fn fetch(&mut self, offset: i64) -> io::Result<Fetched> {
        self.fetch_up_to(offset, MANY_BATCHES).await
    }

    /// Whether the client may read the topic. Any broker can answer this, even one that doesn't lead the partition,
    /// because brokers check the permission before anything else. A throttled fetch gives `false`.
    pub(crate) async fn may_read(&mut self) -> io::Result<bool> {
        match self.fetch_up_to(i64::MAX, ONE_BATCH).await {
            Ok(fetched) => Ok(!matches!(fetched, Fetched::Throttled)),
            Err(error) => match BrokerError::of(&error) {
                Some(code) => Ok(code != BrokerError::TOPIC_AUTHORIZATION_FAILED),
                None => Err(error),
            },
        }
    }

    /// Returns the leader epoch in which the message at `offset` was written, or `None` if there is no such message or
    /// it has no epoch.
    pub(crate) async fn epoch_at(&mut self, offset: i64) -> io::Result<Option<i32>> {
        match self.fetch_up_to(offset, ONE_BATCH).await? {
            Fetched::Records { records, .. } => Ok(records.epoch_at(offset)),
            Fetched::Throttled => Err(throttled()),
            Fetched::OutOfRange => Ok(None),
        }
    }

    /// Returns the offset at which the first epoch after `epoch` begins, or the log's end. Returns `None` if the broker
    /// can't tell.
    pub(crate) async fn end_of_epoch(&mut self, epoch: i32) -> io::Result<Option<i64>> {
        if !self.connection.supports(OFFSET_FOR_LEADER_EPOCH) {
            return Ok(None);
        }
        let mut request = Vec::new();
        request.put_i32(NONE); // replica_id
        self.put_partition(&mut request);
        request.put_i32(self.leader_epoch.unwrap_or(NONE));
        request.put_i32(epoch);
        let (response, _charge) = self.connection.call(OFFSET_FOR_LEADER_EPOCH, &request).await?;
        let mut response = Reader(&response);
        let _throttle_ms = response.i32()?;
        if (response.i32()?, response.text()?, response.i32()?) != (1, self.topic.as_str(), 1) {
            return Err(malformed());
        }
        check(response.i16()?)?;
        let _partition = response.i32()?;
        let found_epoch = response.i32()?;
        let end = response.i64()?;
        Ok(known_epoch(found_epoch).and(Some(end)).filter(|end| *end >= 0))
    }

    async fn fetch_up_to(&mut self, offset: i64, size: FetchSize) -> io::Result<Fetched> {
        let mut request = Vec::new();
        request.put_i32(NONE); // replica_id
        request.put_i32(size.wait_ms);
        request.put_i32(size.min_bytes);
        request.put_i32(size.max_bytes);
        request.put_i8(READ_COMMITTED);
        request.put_i32(0); // session_id
        request.put_i32(NONE); // session_epoch
        self.put_partition(&mut request);
        request.put_i32(self.leader_epoch.unwrap_or(NONE));
        request.put_i64(offset);
        request.put_i64(NONE.into()); // log_start_offset
        request.put_i32(size.max_bytes);
        request.put_i32(0); // forgotten_topics_data
        let (bytes, charge) = self.connection.call(FETCH, &request).await?;
        let mut response = Reader(&bytes);
        let _throttle_ms = response.i32()?;
        let error = response.i16()?;
        let _session = response.i32()?;
        check(error)?;
        match self.error_of(&mut response)? {
            None => return Ok(Fetched::Throttled),
            Some(OFFSET_OUT_OF_RANGE) => return Ok(Fetched::OutOfRange),
            Some(error) => check(error)?,
        }
        let end = response.i64()?;
        let _last_stable = response.i64()?;
        let _log_start = response.i64()?;
        let aborted = response.list(|it| Ok((it.i64()?, it.i64()?)))?;
        let records = Records::new(bytes.slice_ref(response.bytes(Reader::i32)?), aborted);
        Ok(Fetched::Records { records, end, charge })
    }

    /// Writes a list of one topic with a list of one partition.
    fn put_partition(&self, request: &mut Vec<u8>) {
        request.put_i32(1);
        put_text(request, &self.topic);
        request.put_i32(1);
        request.put_i32(self.partition);
    }

    /// Reads the start of a response for one topic and one partition, and returns the partition's error code. Returns
    /// `None` if the response lists no topic.
    fn error_of(&self, response: &mut Reader<'_>) -> io::Result<Option<i16>> {
        if response.i32()? == 0 {
            return Ok(None);
        }
        if (response.text()?, response.i32()?, response.i32()?) != (self.topic.as_str(), 1, self.partition) {
            return Err(malformed());
        }
        response.i16().map(Some)
    }
}

pub(crate) fn throttled() -> io::Error {
    io::Error::other("the broker's quota for this client is used up")
}
