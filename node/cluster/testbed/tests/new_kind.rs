//! A new kind of Raft group in one file: counters. Each group holds one number, and clients add to it.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures_util::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_cluster::groups::{
    BatchLimits, Batchers, CallError, GroupClient, GroupHandler, GroupKind, GroupRequest, InUse, KindSpec,
    Loaded, Proposer, Replica, ReplicaState, flush_blocking,
};
use quorate_cluster::{Db, Leaders, View, level, propose_error};
use quorate_raft_log::{
    Durable, GroupId, Lane, LogKey, LogPosition, Payload, SnapshotOut, SnapshotReader, SnapshotWriter,
    StateMachine,
};
use quorate_testbed::{LIMIT, Node, Testbed, until};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

const FIRST: GroupId = 0x7_0000;
const SECOND: GroupId = FIRST + 1;
static SPEC: KindSpec = KindSpec {
    lane: Lane::Low,
    ..KindSpec::new("counter", FIRST..=FIRST + 0xff)
};

/// Stores one row for each replica, in the default column family.
struct CounterKind(Arc<Db>);

fn row_key(key: LogKey) -> Vec<u8> {
    [&key.group.to_be_bytes()[..], &key.replica.to_be_bytes()].concat()
}

fn synced() -> rocksdb::WriteOptions {
    let mut options = rocksdb::WriteOptions::default();
    options.set_sync(true);
    options
}

impl GroupKind for CounterKind {
    fn spec(&self) -> &KindSpec {
        &SPEC
    }

    fn wanted_groups(&self, view: &View) -> Vec<GroupId> {
        (FIRST..=SECOND)
            .filter(|_| view.level >= level::HIGHEST)
            .collect()
    }

    fn open(&self, key: LogKey) -> io::Result<Loaded> {
        let stored = self.0.get(row_key(key)).map_err(io::Error::other)?;
        let count = stored.map(|row| Count::decode(row.into())).unwrap_or_default();
        let counter = Counter(Arc::new(Shared {
            db: self.0.clone(),
            key,
            applied: Mutex::new(count.clone()),
            durable: Mutex::new(count),
            applied_commands: Mutex::new(0),
        }));
        Ok(Loaded::new(Arc::new(counter.clone()), |_| counter))
    }

    fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        let rows = self.0.iterator(rocksdb::IteratorMode::Start);
        rows.map(|row| {
            let mut key = Bytes::from(row.map_err(io::Error::other)?.0);
            let group = key.get_u32();
            let replica = key.get_u64();
            Ok(LogKey { group, replica })
        })
        .collect()
    }

    fn erase(&self, key: LogKey, _: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
        let deleted = self.0.delete_opt(row_key(key), &synced());
        Box::pin(std::future::ready(
            deleted.map(|()| true).map_err(io::Error::other),
        ))
    }
}

/// A counter at one position of its log.
#[derive(Clone, Default)]
struct Count {
    value: u64,
    position: Option<LogPosition>,
    membership: Bytes,
}

impl Count {
    fn decode(mut row: Bytes) -> Count {
        Count {
            value: row.get_u64(),
            position: Some(LogPosition::new(row.get_u64(), row.get_u64())),
            membership: row,
        }
    }
}

#[derive(Clone)]
struct Counter(Arc<Shared>);

struct Shared {
    db: Arc<Db>,
    key: LogKey,
    applied: Mutex<Count>,
    /// The stored count. It is locked while the row is written, so that an older state never replaces a newer one.
    durable: Mutex<Count>,
    /// The number of applied commands. It shows the test whether a replica got its value from the log.
    applied_commands: Mutex<u64>,
}

impl Counter {
    /// Stores the applied state. If `installed` is given, it replaces the applied state first.
    fn store(&self, installed: Option<Count>) -> io::Result<Option<u64>> {
        let mut durable = self.0.durable.lock();
        if let Some(installed) = installed {
            *self.0.applied.lock() = installed;
        }
        let count = self.0.applied.lock().clone();
        let Some(at) = count.position else { return Ok(None) };
        let numbers = [count.value, at.term, at.index].map(u64::to_be_bytes);
        let row = [numbers.as_flattened(), &count.membership].concat();
        let written = self.0.db.put_opt(row_key(self.0.key), row, &synced());
        written.map_err(io::Error::other)?;
        *durable = count;
        Ok(Some(at.index))
    }
}

impl ReplicaState for Counter {
    fn flush(&self) -> BoxFuture<'_, io::Result<Option<u64>>> {
        let counter = self.clone();
        flush_blocking(move || counter.store(None))
    }

    fn close(&self) -> InUse {
        InUse::while_shared(&self.0)
    }
}

impl StateMachine for Counter {
    fn durable(&self) -> io::Result<Durable> {
        let count = self.0.durable.lock();
        Ok(Durable {
            position: count.position,
            membership: count.position.map(|_| count.membership.clone()),
        })
    }

    /// Applies an entry. A command is a list of amounts, one byte each.
    fn apply(&self, position: LogPosition, payload: Payload<'_>, _: bool) -> io::Result<Bytes> {
        let mut count = self.0.applied.lock();
        match payload {
            Payload::Command(amounts) => {
                count.value += amounts.iter().copied().map(u64::from).sum::<u64>();
                *self.0.applied_commands.lock() += 1;
            }
            Payload::Membership(membership) => count.membership = membership,
            Payload::Blank => {}
        }
        count.position = Some(position);
        Ok(Bytes::new())
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        let count = self.0.durable.lock();
        Ok(SnapshotOut {
            position: count.position.ok_or(io::ErrorKind::NotFound)?,
            membership: count.membership.clone(),
            chunks: Box::new(Outgoing(Some(count.value))),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        Ok(Box::new(Incoming(self.clone(), 0)))
    }
}

struct Outgoing(Option<u64>);

impl SnapshotReader for Outgoing {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        Ok(self.0.take().map(|value| value.to_be_bytes().to_vec().into()))
    }
}

struct Incoming(Counter, u64);

impl SnapshotWriter for Incoming {
    fn write(&mut self, mut chunk: Bytes) -> io::Result<()> {
        self.1 = chunk.get_u64();
        Ok(())
    }

    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        let count = Count {
            value: self.1,
            position: Some(position),
            membership,
        };
        self.0.store(Some(count)).map(drop)
    }
}

/// A request that adds an amount. The response is the index of its entry.
struct Add(u8);

impl GroupRequest for Add {
    type Response = u64;
    type Error = bytes::TryGetError;

    fn encode(&self) -> Result<Bytes, Self::Error> {
        Ok(vec![self.0].into())
    }

    fn decode_response(&self, mut response: Bytes) -> Result<u64, Self::Error> {
        response.try_get_u64()
    }
}

struct Additions;

impl Proposer for Additions {
    type Outcome = u64;

    async fn propose(&self, replica: &Replica, parts: Vec<Bytes>) -> Result<Vec<u64>, ApiError> {
        let committed = replica.group().propose(parts.concat().into()).await;
        let index = committed.map_err(|error| propose_error(&error))?.position.index;
        Ok(vec![index; parts.len()])
    }
}

/// The feature on one node.
struct Counters {
    leaders: Arc<Leaders>,
    batchers: Batchers<Additions>,
    clients: [GroupClient; 2],
}

impl Counters {
    fn start(node: &Node) -> Arc<Counters> {
        let limits = BatchLimits {
            bytes: 1 << 10,
            linger: Duration::ZERO,
            in_flight: 1,
            queue: 1 << 10,
        };
        let host = &node.host;
        let client = |group| GroupClient::new(group, &host.replicas, node.peers.clone(), host.view.clone());
        let counters = Arc::new(Counters {
            leaders: node.leaders.clone(),
            batchers: Batchers::new(limits, Additions),
            clients: [FIRST, SECOND].map(client),
        });
        node.serve(counters.clone());
        counters
    }

    async fn add(&self, group: GroupId, amount: u8) -> Result<u64, ApiError> {
        let client = &self.clients[(group - FIRST) as usize];
        let here = || self.add_here(group, vec![amount].into());
        client.call(&Add(amount), Instant::now() + LIMIT, here).await
    }

    async fn add_here(&self, group: GroupId, amount: Bytes) -> Result<u64, CallError> {
        let replica = self.leaders.require_leader(group)?;
        Ok(self.batchers.submit(&replica, amount).await?)
    }
}

impl GroupHandler for Counters {
    fn groups(&self) -> RangeInclusive<GroupId> {
        SPEC.ids.clone()
    }

    fn handle(&self, group: GroupId, amount: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move { Ok(self.add_here(group, amount).await?.to_be_bytes().to_vec().into()) })
    }
}

struct Cluster {
    bed: Testbed,
    counters: Vec<Arc<Counters>>,
}

impl Cluster {
    async fn start() -> Cluster {
        let bed = Testbed::start(|db| Arc::new(CounterKind(db))).await;
        let counters = bed.nodes.iter().map(Counters::start).collect();
        Cluster { bed, counters }
    }

    async fn add(&self, node: &Node, group: GroupId, amount: u8) -> Result<u64, ApiError> {
        let at = usize::try_from(node.id()).unwrap() - 1;
        self.counters[at].add(group, amount).await
    }
}

/// Reads a counter linearizably at a node's own replica.
async fn read(node: &Node, group: GroupId) -> u64 {
    let replica = node.host.replicas.until_open(group).await;
    replica.catch_up(LIMIT).await.unwrap();
    replica.state::<Counter>().unwrap().0.applied.lock().value
}

#[tokio::test(flavor = "multi_thread")]
async fn its_groups_are_bootstrapped_written_through_any_node_and_read_by_read_index() {
    let cluster = Cluster::start().await;
    for (group, amount) in [(FIRST, 1), (SECOND, 10)] {
        let [leader, follower, outsider] = cluster.bed.roles(group).await;
        let mut last = 0;
        for node in [leader, follower, outsider] {
            last = cluster.add(node, group, amount).await.unwrap();
        }
        assert_eq!(read(follower, group).await, 3 * u64::from(amount));
        assert!(outsider.host.replicas.get(group).is_none());
        let indexes = outsider
            .indexes
            .get(&[group], std::time::Instant::now() + LIMIT)
            .await;
        assert_eq!(indexes.unwrap()[&group], last);
    }
    cluster.bed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_requests_share_entries() {
    let cluster = Cluster::start().await;
    let leader = cluster.bed.leader(FIRST).await;
    let additions = (0..100).map(|_| cluster.add(leader, FIRST, 1));
    let mut entries = try_join_all(additions).await.unwrap();
    entries.dedup();
    assert!(entries.len() < 100, "{entries:?}");
    assert_eq!(read(leader, FIRST).await, 100);
    cluster.bed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn its_log_is_purged_and_a_replica_moves_by_snapshot_and_is_erased() {
    /// More entries than a flush leaves in the log.
    const ENTRIES: u64 = 600;
    let cluster = Cluster::start().await;
    let [leader, follower, outsider] = cluster.bed.roles(FIRST).await;
    let first = cluster.add(leader, FIRST, 1).await.unwrap();
    let leading = leader.host.replicas.get(FIRST).unwrap();
    let entries = (1..ENTRIES).map(|_| leading.group().propose_within(vec![1].into(), LIMIT));
    try_join_all(entries).await.unwrap();
    let is_purged = || {
        leading
            .group()
            .status()
            .purged
            .is_some_and(|at| at.index >= first)
    };
    until("a flush and a purge", is_purged).await;

    let leaving = follower.host.replicas.until_open(FIRST).await;
    leaving.flush().await.unwrap();
    cluster.bed.move_replica(FIRST, follower, outsider).await;
    assert_eq!(read(outsider, FIRST).await, ENTRIES);
    let arrived = outsider.host.replicas.get(FIRST).unwrap();
    assert!(*arrived.state::<Counter>().unwrap().0.applied_commands.lock() < ENTRIES);

    until("the old replica to be closed", || leaving.is_closed()).await;
    assert_eq!(follower.stored(FIRST).await.len(), 1, "the test still holds it");
    drop(leaving);
    until("it to be erased", || follower.host.replicas.erased() == 1).await;
    assert_eq!(follower.stored(FIRST).await, []);
    cluster.add(follower, FIRST, 1).await.unwrap();
    assert_eq!(read(outsider, FIRST).await, ENTRIES + 1);
    cluster.bed.stop().await;
}
