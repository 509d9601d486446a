//! Tests of reads from scripted replicas, in virtual time.

use std::cell::{Cell, RefCell};
use std::future::ready;

use quorate_cluster::meta::{
    GroupInfo, Members, Move, MoveReason, MoveStep, NodeSettings, NodeState, ReplicaInfo,
};
use tokio::time::sleep;

use super::*;

const OWN: u64 = 9;
const READS: u64 = 10_000;
const ROUND_ROBIN: ReplicaPolicy = ReplicaPolicy::Balanced(Strategy::RoundRobin);

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn replicas(nodes: &[u64]) -> Vec<ReplicaInfo> {
    let on = |&node: &u64| ReplicaInfo { replica: node, node };
    nodes.iter().map(on).collect()
}

fn moving(voters: &[u64], step: MoveStep) -> GroupInfo {
    let mut group = GroupInfo::bootstrapped(replicas(voters), voters[0]);
    group.moving = Some(Move {
        id: 1,
        reason: MoveReason::Balance,
        started_ms: 0,
        step,
    });
    group
}

fn holders(group: &GroupInfo, members: &Members) -> Holders {
    let weights = group.members().map(|(replica, _)| (replica.node, 1.0));
    Holders::new(group, members, weights.collect())
}

fn on(voters: &[u64]) -> Holders {
    holders(
        &GroupInfo::bootstrapped(replicas(voters), voters[0]),
        &Members::default(),
    )
}

fn failed<T>(code: ErrorCode) -> Result<T, ApiError> {
    Err(ApiError::new(code, "scripted"))
}

async fn read<F: Future<Output = Result<u64, ApiError>>>(
    router: &Router,
    holders: impl Fn() -> Holders,
    read_at: impl Fn(Target) -> F,
) -> Result<u64, ErrorCode> {
    let read = GroupRead {
        group: 1,
        kind: ReadKind::Series,
        deadline: Instant::now() + Duration::from_secs(30),
    };
    let found = router
        .read(read, || Ok(holders()), || ready(false), read_at)
        .await;
    found.map_err(|error| error.code)
}

/// Returns the nodes that are asked, in order, if none responds.
async fn asked(holders: Holders) -> Vec<u64> {
    let router = Router::new(OWN, ReplicaPolicy::LocalFirst, true, 1);
    let asked = RefCell::new(Vec::new());
    let read_at = |target: Target| {
        asked.borrow_mut().push(target.node);
        ready(failed(ErrorCode::NoLeader))
    };
    assert_eq!(
        read(&router, || holders.clone(), read_at).await,
        Err(ErrorCode::NoLeader)
    );
    asked.take()
}

#[tokio::test(start_paused = true)]
async fn the_error_of_the_store_is_not_hidden_by_a_node_that_is_down() {
    let router = Router::new(OWN, ReplicaPolicy::LocalFirst, false, 1);
    let read_at = |target: Target| {
        ready(failed(match target.node {
            2 => ErrorCode::ArchiveUnavailable,
            _ => ErrorCode::NoLeader,
        }))
    };
    let found = read(&router, || on(&[OWN, 2, 3]), read_at).await;
    assert_eq!(found, Err(ErrorCode::ArchiveUnavailable));
}

#[tokio::test(start_paused = true)]
async fn joining_replicas_and_learners_are_never_asked() {
    let step = MoveStep::CatchingUp {
        joining: replicas(&[OWN]),
        replaced: vec![1],
    };
    let mut group = moving(&[1, 2], step);
    group.learners = replicas(&[3]);
    assert_eq!(asked(holders(&group, &Members::default())).await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn draining_nodes_and_leaving_replicas_are_asked_last() {
    let group = moving(
        &[OWN, 2, 3],
        MoveStep::Switching {
            leaving: replicas(&[1]),
        },
    );
    let mut members = Members::default();
    assert_eq!(asked(holders(&group, &members)).await, [OWN, 2, 3, 1]);
    let draining = NodeSettings {
        state: NodeState::Draining,
        ..NodeSettings::default()
    };
    members.nodes.insert(OWN, draining);
    assert_eq!(asked(holders(&group, &members)).await, [2, 3, OWN, 1]);
}

#[tokio::test(start_paused = true)]
async fn distant_nodes_are_asked_after_the_others_and_before_damaged_replicas() {
    let leaving = replicas(&[4]);
    let group = moving(&[1, 2, 3], MoveStep::Switching { leaving });
    let holders = holders(&group, &Members::default()).demote(|node| node == 2, |node| node == 1);
    assert_eq!(asked(holders).await, [3, 4, 2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_read_of_spans_outlasts_an_election_but_a_full_queue_refuses_it_at_once() {
    let router = Router::new(OWN, ROUND_ROBIN, true, 1).fork();
    let search = async |code, failing_ms| {
        let began = Instant::now();
        let read = GroupRead {
            group: 131_072,
            kind: ReadKind::Search,
            deadline: began + Duration::from_secs(30),
        };
        let read_at = |_| {
            ready(if began.elapsed() < ms(failing_ms) {
                failed(code)
            } else {
                Ok(())
            })
        };
        let found = router
            .read(read, || Ok(on(&[1, 2])), || ready(false), read_at)
            .await;
        (found.map_err(|error| error.code), began.elapsed())
    };
    assert_eq!(search(ErrorCode::NoLeader, 2_500).await.0, Ok(()));
    let (found, took) = search(ErrorCode::NoLeader, 10_000).await;
    assert!(found == Err(ErrorCode::NoLeader) && took <= ELECTION_ENDS_WITHIN);
    assert_eq!(
        search(ErrorCode::Overloaded, 1).await,
        (Err(ErrorCode::Overloaded), ms(0))
    );
}

#[tokio::test(start_paused = true)]
async fn a_read_follows_its_shard_to_new_nodes_and_removed_ones_are_forgotten() {
    let router = Router::new(OWN, ROUND_ROBIN, true, 1);
    let known_at = Instant::now() + ms(300);
    let view = || {
        if Instant::now() < known_at {
            on(&[1, 2])
        } else {
            on(&[4])
        }
    };
    // Node 4, which gets the replica, learns of the move even later than the reading node.
    let read_at = |target: Target| {
        if target.node == 4 && Instant::now() > known_at + ms(100) {
            ready(Ok(4))
        } else {
            ready(failed(ErrorCode::StaleRing))
        }
    };
    assert_eq!(read(&router, view, read_at).await, Ok(4));
    assert!(router.balancer.lock().targets().eq(&[4]));
    assert!(router.balancer.lock().is_healthy(&4));
}

#[tokio::test(start_paused = true)]
async fn a_read_that_fails_at_a_former_holder_is_retried_with_the_newer_view() {
    let router = Router::new(OWN, ROUND_ROBIN, true, 1);
    let holder = Cell::new(1);
    let read_at = |target: Target| match holder.replace(2) {
        1 => ready(failed(ErrorCode::NoLeader)),
        _ => ready(Ok(target.node)),
    };
    assert_eq!(read(&router, || on(&[holder.get()]), read_at).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_view_that_stays_outdated_fails_the_read_soon() {
    let router = Router::new(OWN, ROUND_ROBIN, true, 1);
    let started = Instant::now();
    let found = read(&router, || on(&[1]), |_| ready(failed(ErrorCode::StaleRing))).await;
    assert_eq!(found, Err(ErrorCode::StaleRing));
    assert!(started.elapsed() <= MOVE_SETTLES_WITHIN);
}

/// Returns the 99th percentile of the latency of reads. Each response begins after `latency_ms(node, number of the
/// request)`.
async fn p99(router: &Router, latency_ms: impl Fn(u64, u64) -> u64) -> Duration {
    let requests = Cell::new(0);
    let mut latencies = Vec::new();
    for reads in 1..=READS {
        let started = Instant::now();
        let responses = &Cell::new(0);
        let read_at = |target: Target| {
            let latency = ms(latency_ms(target.node, requests.replace(requests.get() + 1)));
            async move {
                sleep(latency).await;
                target.responds();
                responses.set(responses.get() + 1);
                sleep(ms(3)).await;
                Ok(target.node)
            }
        };
        read(router, || on(&[1, 2, 3]), read_at).await.unwrap();
        latencies.push(started.elapsed());
        assert_eq!(responses.get(), 1, "two responses took memory");
        assert_eq!(requests.get(), reads + router.hedges.get());
        assert!(
            router.hedges.get() * 20 <= reads,
            "over budget after {reads} reads"
        );
    }
    latencies.sort_unstable();
    latencies[latencies.len() * 99 / 100]
}

#[tokio::test(start_paused = true)]
async fn hedging_hides_occasional_stalls() {
    let latency_ms = |_, request: u64| if request % 41 == 40 { 1_000 } else { 10 };
    let router = Router::new(OWN, ROUND_ROBIN, true, 1);
    assert!(p99(&router, latency_ms).await < ms(30));
    assert!(router.hedges_won.get() > 200);
    let without = Router::new(OWN, ROUND_ROBIN, false, 1);
    assert!(p99(&without, latency_ms).await >= ms(1_000));
    assert_eq!(without.hedges.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_budget_holds_when_every_read_is_slower_than_all_before() {
    let router = Router::new(OWN, ROUND_ROBIN, true, 1);
    p99(&router, |_, request| 10 + request).await;
    assert!(router.hedges.get() >= READS / 21, "{}", router.hedges.get());
}

#[tokio::test(start_paused = true)]
async fn with_one_slow_node_least_loaded_halves_the_p99_of_round_robin() {
    let latency_ms = |node, request: u64| if node == 2 { 100 } else { 8 + request % 5 };
    let router = |policy| Router::new(OWN, policy, true, 1);
    let round_robin = p99(&router(ROUND_ROBIN), latency_ms).await;
    let least_loaded = p99(
        &router(ReplicaPolicy::Balanced(Strategy::LeastLoaded)),
        latency_ms,
    )
    .await;
    assert!(
        least_loaded * 2 <= round_robin,
        "{least_loaded:?} against {round_robin:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_hedge_that_fails_doesnt_fail_the_read() {
    for (breaks_off, requests_made) in [(false, 2), (true, 3)] {
        let router = Router::new(OWN, ROUND_ROBIN, true, 1);
        for _ in 0..64 {
            read(&router, || on(&[1, 2]), |_| ready(Ok(0))).await.unwrap();
        }
        let requests = &Cell::new(0);
        let read_at = |target: Target| async move {
            if requests.replace(requests.get() + 1) != 1 {
                sleep(ms(500)).await;
                return Ok(target.node);
            }
            if breaks_off {
                target.responds();
                sleep(ms(1)).await;
            }
            failed(ErrorCode::NoLeader)
        };
        assert_eq!(read(&router, || on(&[1, 2]), read_at).await, Ok(1));
        assert_eq!((router.hedges.get(), requests.get()), (1, requests_made));
    }
}
