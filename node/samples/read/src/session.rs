//! The state of one query's reads. For each shard, it has the index that a replica must have applied, and a report of
//! what was read.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use quorate_api::{ApiError, ReadLevel, ReadReport, ShardRead};
use quorate_cluster::groups::ReadIndexes;
use quorate_proto::ErrorCode;
use quorate_series::{Matcher, Needs};

use crate::fetched::Fetched;
use crate::memory::{QueryMemory, Received};
use crate::tier::Tier;

/// The timeout of the second request for read indexes. If the first request fails, a query that accepts partial results
/// makes the second request to find out which leaders do answer.
const READ_INDEX_AGAIN: Duration = Duration::from_secs(1);

/// The read level of a query, with its bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// The query sees every write that was acknowledged before it began, and everything that any response had shown by
    /// then.
    Linearizable,
    /// The query sees every write that was acknowledged longer ago than this.
    Bounded(Duration),
    /// The query sees whatever the replica has applied.
    Local,
}

impl Level {
    /// Returns the level as it is reported to the client.
    pub fn reported(self) -> ReadLevel {
        match self {
            Level::Linearizable => ReadLevel::Linearizable,
            Level::Bounded(_) => ReadLevel::Bounded,
            Level::Local => ReadLevel::Local,
        }
    }
}

/// What to read from a shard.
#[derive(Debug, Clone, Copy)]
pub struct ShardQuery<'a> {
    /// The shard.
    pub shard: u32,
    /// A series must pass all of these matchers.
    pub matchers: &'a [Matcher],
    /// The start of the time range in milliseconds, inclusive.
    pub start_ms: i64,
    /// The end of the time range in milliseconds, inclusive.
    pub end_ms: i64,
    /// Which labels and samples the query needs. A replica on another node considers only `newest_only`.
    pub needs: Needs<'a>,
    /// Whether samples are read too, or only labels.
    pub samples: bool,
    /// A replica on another node may stop early, at the end of a series, as soon as it has sent this number of samples.
    pub enough_samples: Option<u64>,
    /// Whether the samples won't be read again soon. This node's replica then keeps them out of the block cache.
    pub is_read_once: bool,
}

/// A query's reads.
pub struct Session {
    /// Whether the query is that of a rule.
    pub(super) is_rule: bool,
    /// Whether the query may read the archive.
    pub(super) tier: Tier,
    /// The query reads no samples older than this. `None` if it reads no samples.
    pub(super) oldest_ms: Option<i64>,
    /// The results of parts that a batch has fetched. Only a rule has any.
    pub(super) fetched: Fetched,
    /// Whether this node has failed to read the archive, so that only other replicas are asked.
    avoids_own: AtomicBool,
    /// The tenant whose data is read.
    pub tenant: Arc<str>,
    /// The read level.
    pub level: Level,
    /// When the query's time is up.
    pub deadline: Instant,
    /// Whether the query accepts a partial result when shards can't be read.
    partial: bool,
    shards: Vec<u32>,
    /// The shards that are missing from the response, each with the reason.
    missing: Mutex<BTreeMap<u32, String>>,
    min_applied: Mutex<BTreeMap<u32, u64>>,
    /// The reads so far, by shard and by the node that was read.
    done: Mutex<BTreeMap<(u32, u64), ShardRead>>,
    received: Mutex<Weak<Received>>,
    received_bytes: Counter,
}

impl Session {
    /// Creates a session. For a linearizable query, this gets the read index of each of `shards`, which are the shards
    /// that the query may touch.
    pub async fn begin(
        indexes: &ReadIndexes,
        received_bytes: &Counter,
        tenant: Arc<str>,
        level: Level,
        partial: bool,
        shards: Vec<u32>,
        deadline: Instant,
    ) -> Result<Session, ApiError> {
        if !matches!(level, Level::Local) {
            indexes.check_only_cluster()?;
        }
        let mut missing = BTreeMap::new();
        let min_applied = match level {
            Level::Linearizable => match indexes.get(&shards, deadline).await {
                Err(error) if partial && error.code.retryable() => {
                    let ask = |shard| async move { indexes.try_once(&[shard], READ_INDEX_AGAIN).await };
                    read_index_of_each(&shards, ask, &mut missing).await
                }
                Err(error) if error.code == ErrorCode::NoQuorum => {
                    return Err(error.without_majority("samples"));
                }
                answered => answered?,
            },
            Level::Bounded(_) | Level::Local => BTreeMap::new(),
        };
        Ok(Session {
            fetched: Fetched::default(),
            is_rule: false,
            tier: Tier::Local,
            oldest_ms: None,
            avoids_own: AtomicBool::new(false),
            tenant,
            level,
            deadline,
            partial,
            missing: Mutex::new(missing),
            shards,
            min_applied: Mutex::new(min_applied),
            done: Mutex::default(),
            received: Mutex::default(),
            received_bytes: received_bytes.clone(),
        })
    }

    /// Sets the tier and the time of the oldest sample that the query reads.
    pub(super) fn reading_from(self, oldest_ms: i64, tier: Tier) -> Session {
        Session {
            oldest_ms: Some(oldest_ms),
            tier,
            ..self
        }
    }

    /// Returns a session for one of the rules that are evaluated together. It has the same read indexes as this one.
    pub(super) fn for_rule(&self, deadline: Instant) -> Session {
        Session {
            is_rule: true,
            fetched: Fetched::default(),
            tier: self.tier,
            oldest_ms: self.oldest_ms,
            avoids_own: AtomicBool::new(false),
            tenant: self.tenant.clone(),
            level: self.level,
            deadline,
            partial: self.partial,
            shards: self.shards.clone(),
            missing: Mutex::new(self.missing.lock().clone()),
            min_applied: Mutex::new(self.min_applied.lock().clone()),
            done: Mutex::default(),
            received: Mutex::default(),
            received_bytes: self.received_bytes.clone(),
        }
    }

    /// Makes further reads avoid the replicas of this node, whose id is `own`. This takes effect only if the session
    /// has read such a replica and accepts no partial result. Returns whether it took effect.
    ///
    /// The router can't do this failover itself: a local read opens the archive only during the evaluation, when the
    /// router can no longer try another replica.
    pub(super) fn avoid_own(&self, own: u64) -> bool {
        // A query that accepts partial results doesn't fail over. Its response would lack the shards that only this
        // node can serve, and would hide the store's error.
        let is_worth = !self.partial && self.done.lock().keys().any(|(_, node)| *node == own);
        self.avoids_own.store(is_worth, Relaxed);
        is_worth
    }

    pub(super) fn avoids_own(&self) -> bool {
        self.avoids_own.load(Relaxed)
    }

    /// The shards that the query may touch.
    pub fn shards(&self) -> &[u32] {
        &self.shards
    }

    /// Whether a shard is known to be missing from the response.
    pub fn is_missing(&self, shard: u32) -> bool {
        self.missing.lock().contains_key(&shard)
    }

    /// Returns the result of reading a shard. If the read failed with a retryable error before the deadline, and the
    /// query accepts partial results, records the shard as missing and returns an empty result.
    pub fn or_missing<T: Default>(&self, shard: u32, read: Result<T, ApiError>) -> Result<T, ApiError> {
        match read {
            // An unavailable archive fails even a query that accepts partial results. All shards use the same store,
            // and omitting every shard that needs the store would hide the local samples of those shards too.
            Err(error) if error.code == ErrorCode::ArchiveUnavailable => Err(error),
            Err(error) if self.partial && error.code.retryable() && self.remaining().is_ok() => {
                self.missing.lock().entry(shard).or_insert(error.message);
                Ok(T::default())
            }
            read => read,
        }
    }

    /// Returns warnings about what is missing from the response.
    pub fn warnings(&self) -> Vec<String> {
        let missing = self.missing.lock();
        let text =
            |(shard, why): (&u32, &String)| format!("partial response: shard {shard} is missing: {why}");
        missing.iter().map(text).collect()
    }

    /// The index that a replica of `shard` must have applied.
    pub fn min_applied(&self, shard: u32) -> u64 {
        self.min_applied.lock().get(&shard).copied().unwrap_or(0)
    }

    /// The read level that replicas of `shard` must satisfy. It is stricter than the query's after
    /// [`Session::strengthen`].
    pub fn level_of(&self, shard: u32) -> Level {
        match self.level {
            Level::Bounded(_) if self.min_applied.lock().contains_key(&shard) => Level::Linearizable,
            level => level,
        }
    }

    /// Asks the leader of `shard` for its read index, so that a `bounded` read can be served although no replica knows
    /// its own staleness. That is the case after a start, before any replica has had contact with a leader. Returns
    /// `false` if the shard's level is not `bounded`.
    pub async fn strengthen(&self, indexes: &ReadIndexes, shard: u32) -> Result<bool, ApiError> {
        if !matches!(self.level_of(shard), Level::Bounded(_)) {
            return Ok(false);
        }
        let found = indexes.get(&[shard], self.deadline).await?;
        self.min_applied.lock().extend(found);
        Ok(true)
    }

    /// Returns the memory account for series from other nodes. Callers share one account for as long as any of them
    /// holds it.
    pub(crate) fn received(&self, memory: &Arc<QueryMemory>) -> Arc<Received> {
        let mut shared = self.received.lock();
        let new = || Arc::new(Received::new(memory, self.tier, &self.tenant, self.deadline));
        let received = shared.upgrade().unwrap_or_else(new);
        *shared = Arc::downgrade(&received);
        received
    }

    /// Counts the bytes that another node sent.
    pub fn count_received(&self, bytes: usize) {
        self.received_bytes.inc_by(bytes as u64);
    }

    /// Returns the time until the deadline, or a timeout error if it has passed.
    pub fn remaining(&self) -> Result<Duration, ApiError> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            Err(ApiError::new(ErrorCode::Timeout, "query timed out"))
        } else {
            Ok(left)
        }
    }

    /// Records a read. A second read of the same replica is merged into the record of the first.
    pub fn note(&self, read: ShardRead) {
        let mut done = self.done.lock();
        done.entry((read.shard, read.node)).or_insert(read).include(read);
    }

    /// For each shard, the lowest applied index among its reads.
    pub fn applied(&self) -> BTreeMap<u32, u64> {
        let mut applied = BTreeMap::new();
        for read in self.done.lock().values() {
            let least = applied.entry(read.shard).or_insert(read.applied_before);
            *least = read.applied_before.min(*least);
        }
        applied
    }

    /// What was read.
    pub fn report(&self) -> ReadReport {
        ReadReport {
            level: self.level.reported(),
            shards: self.done.lock().values().copied().collect(),
        }
    }
}

/// Returns the read indexes that `ask` finds. For each shard without a read index, notes the reason in `missing`. Each
/// shard gets a request of its own, because a request for several shards reports only its first failure.
async fn read_index_of_each<F: Future<Output = (BTreeMap<u32, u64>, Option<ApiError>)>>(
    shards: &[u32],
    ask: impl Fn(u32) -> F,
    missing: &mut BTreeMap<u32, String>,
) -> BTreeMap<u32, u64> {
    let replies = join_all(shards.iter().copied().map(ask)).await;
    let mut found = BTreeMap::new();
    for (shard, (indexes, failure)) in shards.iter().zip(replies) {
        if let Some(index) = indexes.get(shard) {
            found.insert(*shard, *index);
        } else {
            let why = failure.map_or_else(
                || "its leader sent no read index".to_owned(),
                |error| error.message,
            );
            missing.insert(*shard, why);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(deadline: Instant) -> Session {
        Session {
            is_rule: false,
            fetched: Fetched::default(),
            tier: Tier::Local,
            oldest_ms: None,
            avoids_own: AtomicBool::new(false),
            tenant: "t".into(),
            level: Level::Bounded(Duration::from_secs(1)),
            deadline,
            partial: false,
            missing: Mutex::default(),
            shards: vec![1, 2],
            min_applied: Mutex::new(BTreeMap::from([(1, 7)])),
            done: Mutex::default(),
            received: Mutex::default(),
            received_bytes: Counter::default(),
        }
    }

    #[test]
    fn repeated_reads_of_a_replica_are_reported_as_one_that_spans_them() {
        let session = session(Instant::now() + Duration::from_secs(60));
        let read = |shard, node, applied_before, applied_after, staleness_ms| ShardRead {
            shard,
            node,
            applied_before,
            applied_after,
            staleness_ms,
        };
        session.note(read(2, 1, 5, 6, Some(10)));
        session.note(read(1, 1, 9, 9, Some(0)));
        session.note(read(2, 3, 4, 8, Some(40)));
        session.note(read(2, 1, 4, 5, Some(20)));
        let report = session.report();
        assert_eq!(report.level, ReadLevel::Bounded);
        let other = read(2, 3, 4, 8, Some(40));
        assert_eq!(
            report.shards,
            [read(1, 1, 9, 9, Some(0)), read(2, 1, 4, 6, Some(20)), other]
        );
        session.note(read(2, 1, 9, 9, None));
        session.note(read(2, 1, 9, 9, Some(1)));
        let report = session.report();
        assert_eq!(
            report.shards[1..],
            [read(2, 1, 4, 9, None), other],
            "one age is not known"
        );
        session.note(read(1, 2, 3, 3, None));
        assert_eq!(session.applied(), BTreeMap::from([(1, 3), (2, 4)]));
        assert_eq!((session.min_applied(1), session.min_applied(2)), (7, 0));
        assert_eq!(session.level_of(1), Level::Linearizable);
        assert_eq!(session.level_of(2), session.level);
    }

    #[test]
    fn a_partial_answer_says_what_is_missing() {
        let mut session = session(Instant::now() + Duration::from_secs(60));
        let failed = |code| Err::<u32, _>(ApiError::new(code, "away"));
        assert!(session.or_missing(1, failed(ErrorCode::NoLeader)).is_err());
        session.partial = true;
        for code in [
            ErrorCode::QueryLimit,
            ErrorCode::ArchiveUnavailable,
            ErrorCode::ArchiveLost,
        ] {
            assert!(session.or_missing(1, failed(code)).is_err());
        }
        assert!(session.warnings().is_empty() && !session.is_missing(1));
        assert_eq!(session.or_missing(1, failed(ErrorCode::NoLeader)), Ok(0));
        assert_eq!(session.or_missing(2, Ok(7)), Ok(7));
        assert!(session.is_missing(1));
        assert_eq!(session.warnings(), ["partial response: shard 1 is missing: away"]);
    }

    #[tokio::test]
    async fn each_missing_shard_has_its_own_reason() {
        let ask = |shard: u32| async move {
            if shard == 2 {
                return (BTreeMap::from([(shard, 7)]), None);
            }
            let error = ApiError::new(ErrorCode::NoLeader, format!("shard {shard} has no leader"));
            (BTreeMap::new(), Some(error))
        };
        let mut session = session(Instant::now());
        let found = read_index_of_each(&[1, 2, 3], ask, session.missing.get_mut()).await;
        assert_eq!(found, BTreeMap::from([(2, 7)]));
        assert_eq!(
            session.warnings(),
            [
                "partial response: shard 1 is missing: shard 1 has no leader",
                "partial response: shard 3 is missing: shard 3 has no leader"
            ]
        );
    }

    #[test]
    fn concurrent_reads_of_other_nodes_share_the_limit_of_their_query() {
        let session = session(Instant::now() + Duration::from_secs(60));
        let memory = QueryMemory::new(quorate_cluster::memory::MemoryBudget::new(1 << 40), 1_000);
        let reads = [session.received(&memory), session.received(&memory)];
        reads[0].add(600).unwrap();
        reads[1].add(400).unwrap();
        assert_eq!(reads[1].add(1).unwrap_err().code, ErrorCode::QueryLimit);
        drop(reads);
        session.received(&memory).add(1_000).unwrap();
    }

    #[test]
    fn time_that_is_up_is_a_timeout() {
        let late = session(Instant::now());
        assert_eq!(late.remaining().map_err(|e| e.code), Err(ErrorCode::Timeout));
        assert!(
            session(Instant::now() + Duration::from_secs(60))
                .remaining()
                .is_ok()
        );
    }
}
