//! Fetches batches from scripted replicas, on a node that holds no replica itself.

use std::cell::RefCell;
use std::future::{pending, ready};
use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use quorate_cluster::groups::{ReadIndexes, Replicas};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::meta::{Cluster, GroupInfo, ReplicaInfo};
use quorate_cluster::{CurrentView, Gate, Leaders, NodeInfo, Peers, View, level};
use quorate_proto::internal::EvaluatePartResponse;
use quorate_ring::balance::Strategy;
use quorate_ring::{Ring, ShardWeight};
use quorate_routing::{ReplicaPolicy, Router};
use quorate_runtime::{Bound, SystemClock};
use quorate_storage::SelectLimits;
use tokio::net::TcpListener;
use tokio::time::sleep;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use super::*;
use crate::batch::tests::{part, pushed};
use crate::memory::QueryMemory;
use crate::reader::ReaderOptions;
use crate::session::Level;

const OWN: u64 = 1;
const HOLDERS: [u64; 3] = [2, 3, 4];
const SHARDS: u32 = 3 * SHARDS_AT_A_TIME as u32;

struct Node {
    reader: Arc<Reader>,
    session: Session,
}

impl Node {
    async fn new() -> Node {
        Node::with("", 2 * MAX_BYTES).await
    }

    /// Creates a node whose peers are all at `address`.
    async fn with(address: &str, per_query_bytes: u64) -> Node {
        let cluster = cluster(address);
        let view = Arc::new(CurrentView::default());
        view.set(Arc::new(View::new(&cluster).unwrap()));
        let peers = Peers::new(OWN, cluster.nodes.into_values());
        let replicas = Arc::new(Replicas::default());
        let gate = Arc::new(Gate::new(Arc::new(SystemClock)));
        let leaders = Leaders::new(
            replicas.clone(),
            view.clone(),
            peers.clone(),
            gate,
            Strategy::RoundRobin,
        );
        let indexes = Arc::new(ReadIndexes::new(replicas, Arc::new(leaders), peers.clone()));
        let options = ReaderOptions {
            policy: ReplicaPolicy::LocalFirst,
            hedge: true,
            select: SelectLimits::default(),
            memory: QueryMemory::new(MemoryBudget::new(1 << 40), per_query_bytes),
            max_samples: 1_000,
            max_concurrent: 8,
            max_waiting_per_tenant: Bound::NONE,
            push_down: true,
            fit_cache_bytes: 0,
        };
        let reader = Reader::new(Arc::default(), view, peers, indexes, Arc::default(), options);
        let counter = Counter::default();
        let shards = (1..=SHARDS).collect();
        let session = Session::begin(
            reader.indexes(),
            &counter,
            "t".into(),
            Level::Local,
            false,
            shards,
            Instant::now(),
        );
        let session = session.await.unwrap();
        Node { reader, session }
    }

    fn fetcher(&self) -> Fetcher<'_> {
        Fetcher::new(&self.reader, &self.session)
    }

    /// Returns the nodes to which a router sends its next three reads.
    async fn next_nodes(&self, router: &Router) -> Vec<u64> {
        let read = GroupRead {
            group: 1,
            kind: ReadKind::Part,
            deadline: tokio::time::Instant::now(),
        };
        let holders = || Holders::of(&*self.reader.view()?, 1, self.reader.peers());
        let mut nodes = Vec::new();
        for _ in HOLDERS {
            let node = router.read(read, holders, || ready(false), |target| ready(Ok(target.node)));
            nodes.push(node.await.unwrap());
        }
        nodes
    }
}

fn cluster(address: &str) -> Cluster {
    let node = |id| NodeInfo {
        id,
        grpc: address.into(),
        http: String::new(),
        zone: String::new(),
        weight: 1.0,
    };
    let replicas = HOLDERS.map(|node| ReplicaInfo { replica: node, node });
    let group = |shard| (shard, GroupInfo::bootstrapped(replicas.to_vec(), HOLDERS[0]));
    let weights = Vec::from_iter((1..=SHARDS).map(|shard| ShardWeight { shard, weight: 1.0 }));
    Cluster {
        id: "test".into(),
        ring: Ring::build(1, 1, &weights).unwrap().encode(),
        replication_factor: 3,
        limits: Default::default(),
        nodes: (OWN..=4).map(|id| (id, node(id))).collect(),
        groups: (1..=SHARDS).map(group).collect(),
        next_replica: 5,
        joins: BTreeMap::new(),
        tenants: Default::default(),
        level: level::HIGHEST,
        access: Arc::default(),
        scraping: Arc::default(),
        documents: Arc::default(),
        members: Arc::default(),
    }
}

/// Returns the plan of two rules, each with a part that reads the first `shards`.
fn plan(shards: u32) -> Plan {
    let planned = |rule| PlannedPart {
        rule,
        part: part("a"),
        shards: (1..=shards).collect(),
        oldest_ms: 0,
    };
    Plan {
        parts: vec![planned(0), planned(1)],
    }
}

/// Returns a result for the first part that takes exactly `bytes`.
fn result_of(bytes: u64) -> Vec<BatchedResult> {
    let padded = |padding: u64| BatchedResult {
        part: 0,
        response: Some(EvaluatePartResponse {
            metadata: Some(vec![0; padding as usize].into()),
            ..EvaluatePartResponse::default()
        }),
    };
    let overhead = memory_bytes(&padded(bytes)) - bytes;
    let result = padded(bytes - overhead);
    assert_eq!(memory_bytes(&result), bytes);
    vec![result]
}

/// Returns the shards whose result the first rule finds in the batch.
fn batched_shards(plan: &Plan, mut batch: FetchedBatch) -> Vec<u32> {
    let fetched = batch.take(0);
    let part = pushed(&plan.parts[0].part);
    (1..=SHARDS)
        .filter(|shard| part.take_from(&fetched, *shard).is_some())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn each_shard_gets_one_call_and_each_rule_only_its_own_results() {
    let node = Node::new().await;
    let mut plan = plan(2);
    plan.parts[0].shards = vec![2];
    let calls = RefCell::new(Vec::new());
    let call = async |batch: &ShardBatch, _| {
        calls.borrow_mut().push((batch.shard, batch.parts.len()));
        Ok(result_of(1_000))
    };
    let mut batch = node.fetcher().fetch_by(&plan, &call).await;
    assert_eq!(calls.take(), [(1, 1), (2, 2)]);
    let second = batch.take(1);
    let mut later = plan.parts[1].part.clone();
    later.spec.start_ms += 1;
    assert!(pushed(&later).take_from(&second, 1).is_none());
    assert!(pushed(&part("b")).take_from(&second, 1).is_none());
    assert!(pushed(&plan.parts[1].part).take_from(&second, 2).is_none());
    assert!(pushed(&plan.parts[1].part).take_from(&second, 1).is_some());
    assert_eq!(batched_shards(&plan, batch), [2]);
}

#[tokio::test(start_paused = true)]
async fn the_results_of_all_shards_together_stay_within_the_limit() {
    let node = Node::new().await;
    let plan = plan(4);
    let full = async |batch: &ShardBatch, _| Ok(result_of(batch.max_bytes));
    let batch = node.fetcher().fetch_by(&plan, &full).await;
    assert_eq!(batch.memory.bytes(), MAX_BYTES);
    assert_eq!(batched_shards(&plan, batch), [1, 2, 3, 4]);
    let over = async |batch: &ShardBatch, _| Ok(result_of(batch.max_bytes + u64::from(batch.shard == 3)));
    let batch = node.fetcher().fetch_by(&plan, &over).await;
    assert_eq!(batched_shards(&plan, batch), [1, 2, 4]);
}

#[tokio::test(start_paused = true)]
async fn results_that_the_memory_of_queries_refuses_are_left_out() {
    let plan = plan(2);
    let call = async |_: &ShardBatch, _| Ok(result_of(1_000));
    for (per_query_bytes, batched) in [(2_000, 2), (1_999, 1)] {
        let node = Node::with("", per_query_bytes).await;
        let batch = node.fetcher().fetch_by(&plan, &call).await;
        assert_eq!(batched_shards(&plan, batch).len(), batched);
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_is_given_up_after_its_timeout() {
    let node = Node::new().await;
    let plan = plan(2);
    let call = async |batch: &ShardBatch, _| {
        sleep(CALL_TIMEOUT + Duration::from_millis((batch.shard - 1).into())).await;
        Ok(result_of(1_000))
    };
    let batch = node.fetcher().fetch_by(&plan, &call).await;
    assert_eq!(batched_shards(&plan, batch), [1]);
}

#[tokio::test(start_paused = true)]
async fn no_call_begins_after_the_timeout_and_the_waiting_shards_fail_no_node() {
    let node = Node::new().await;
    let plan = plan(SHARDS);
    for (delay, rounds) in [(CALL_TIMEOUT - Duration::from_millis(1), 2), (CALL_TIMEOUT, 1)] {
        let call = async |_: &ShardBatch, _| {
            sleep(delay).await;
            Ok(result_of(1_000))
        };
        let fetcher = node.fetcher();
        let began = tokio::time::Instant::now();
        let batch = fetcher.fetch_by(&plan, &call).await;
        assert_eq!(began.elapsed(), delay * rounds);
        assert_eq!(
            batched_shards(&plan, batch).len(),
            SHARDS_AT_A_TIME * rounds as usize
        );
        assert!(fetcher.avoided.lock().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_hangs_delays_only_the_first_batch() {
    let node = Node::new().await;
    let plan = plan(6);
    let call = async |_: &ShardBatch, target: Target| {
        if target.node == HOLDERS[0] {
            pending::<()>().await;
        }
        Ok(result_of(1_000))
    };
    let fetcher = node.fetcher();
    let began = tokio::time::Instant::now();
    assert_eq!(
        batched_shards(&plan, fetcher.fetch_by(&plan, &call).await).len(),
        4
    );
    assert_eq!(
        batched_shards(&plan, fetcher.fetch_by(&plan, &call).await).len(),
        6
    );
    assert_eq!(began.elapsed(), CALL_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn an_expired_batch_marks_no_node_as_failed() {
    let node = Node::new().await;
    let call = async |_: &ShardBatch, _| pending().await;
    let plan = plan(1);
    assert!(batched_shards(&plan, node.fetcher().fetch_by(&plan, &call).await).is_empty());
    for router in [node.reader.router(), node.reader.batch_router()] {
        assert_eq!(BTreeSet::from_iter(node.next_nodes(router).await), HOLDERS.into());
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_leaves_the_router_of_queries_as_it_is() {
    let node = Node::new().await;
    let before = node.next_nodes(node.reader.router()).await;
    let call = async |_: &ShardBatch, _| {
        sleep(CALL_TIMEOUT / 2).await;
        Ok(result_of(1_000))
    };
    let plan = plan(1);
    assert_eq!(
        batched_shards(&plan, node.fetcher().fetch_by(&plan, &call).await),
        [1]
    );
    assert_eq!(node.next_nodes(node.reader.router()).await, before);
}

#[tokio::test]
async fn nodes_without_the_method_are_asked_only_once() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = Node::with(&listener.local_addr().unwrap().to_string(), MAX_BYTES).await;
    let without_methods = Server::builder().add_routes(Routes::default());
    tokio::spawn(without_methods.serve_with_incoming(TcpIncoming::from(listener)));
    let plan = plan(3);
    let fetcher = node.fetcher();
    assert!(batched_shards(&plan, fetcher.fetch(&plan).await).is_empty());
    assert_eq!(*fetcher.avoided.lock(), HOLDERS.into());
    let unexpected = async |_: &ShardBatch, _| panic!("a node was asked again");
    assert!(batched_shards(&plan, fetcher.fetch_by(&plan, &unexpected).await).is_empty());
}
