//! Replicas move between nodes under writes and faults.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::settings::REPLACE_AFTER;
use quorate_api::{ApiError, Readiness};
use quorate_cluster::groups::{CallError, GroupClient, GroupHandler, GroupRequest};
use quorate_cluster::meta::{Command, META_GROUP, MemberCommand, MoveCommand, Reply, SettingChange};
use quorate_cluster::table::{Change, Row, Table, TableKind, TableSpec, decode_reply};
use quorate_cluster::{Audit, DocumentStore, Leaders, await_replicas, level, propose_error};
use quorate_controllers::reconcile::{MembershipReconciler, NodeContext, StepOutcome};
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, MembershipChange, MembershipChangeError, TransferError};
use quorate_testbed::{LIMIT, Layout, Node, Testbed, until};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

const GROUP: GroupId = 0x7_0000;
static TABLE: TableSpec = TableSpec {
    name: "the table of keys",
    group: GROUP,
    prefix: b"keys/",
    level: level::HIGHEST,
    ignores_shortages: false,
    leader_lease: Duration::ZERO,
};
/// The timeout of a write. It ends a write to a node that was killed meanwhile.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of steps in a move: add, promote, hand over, switch, finish and remove.
const STEPS: usize = 6;

/// Stores a key.
struct Put(Bytes);

impl GroupRequest for Put {
    type Response = ();
    type Error = !;

    fn encode(&self) -> Result<Bytes, !> {
        Ok(self.0.clone())
    }

    fn decode_response(&self, _: Bytes) -> Result<(), !> {
        Ok(())
    }
}

/// Accepts writes on one node.
struct Frontend {
    leaders: Arc<Leaders>,
    client: GroupClient,
}

impl Frontend {
    async fn put(&self, key: Bytes) -> Result<(), ApiError> {
        let request = Put(key.clone());
        let deadline = Instant::now() + WRITE_TIMEOUT;
        self.client
            .call(&request, deadline, || self.put_here(key.clone()))
            .await
    }

    async fn put_here(&self, key: Bytes) -> Result<(), CallError> {
        let replica = self.leaders.require_leader(GROUP)?;
        let change = Change {
            from: *replica.state::<Table>().unwrap().subscribe().borrow(),
            rows: vec![Row::new(key, Some(Bytes::new()))],
            unpack: Vec::new(),
        };
        let proposed = replica
            .group()
            .propose_within(change.encode().unwrap(), WRITE_TIMEOUT);
        let committed = proposed.await.map_err(|error| propose_error(&error))?;
        let outdated = |_| ApiError::new(ErrorCode::NoLeader, "the table has changed");
        Ok(decode_reply(&committed.reply).map(drop).map_err(outdated)?)
    }
}

impl GroupHandler for Frontend {
    fn groups(&self) -> RangeInclusive<GroupId> {
        GROUP..=GROUP
    }

    fn handle(&self, _: GroupId, key: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move { self.put_here(key).await.map(|()| Bytes::new()) })
    }
}

/// Writes new keys through all running nodes in turn.
#[derive(Default)]
struct Load {
    frontends: Mutex<BTreeMap<u64, Arc<Frontend>>>,
    /// The keys, with the nodes that have acknowledged them.
    acknowledged: Mutex<Vec<(Bytes, u64)>>,
}

impl Load {
    fn add(&self, node: &Node) {
        let host = &node.host;
        let peers = node.peers.clone();
        let frontend = Arc::new(Frontend {
            leaders: node.leaders.clone(),
            client: GroupClient::new(GROUP, &host.replicas, peers, host.view.clone()),
        });
        node.serve(frontend.clone());
        self.frontends.lock().insert(node.id(), frontend);
    }

    async fn run(self: Arc<Self>) {
        let mut pace = tokio::time::interval(Duration::from_millis(20));
        pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        for round in 0..=u64::MAX {
            let frontends = self.frontends.lock().clone();
            for (node, frontend) in frontends {
                pace.tick().await;
                let key = Bytes::from(format!("{round} through {node}"));
                if let Ok(Ok(())) = timeout(WRITE_TIMEOUT, frontend.put(key.clone())).await {
                    self.acknowledged.lock().push((key, node));
                }
            }
        }
    }
}

/// A testbed under load.
struct Cluster {
    bed: Testbed,
    load: Arc<Load>,
    writer: JoinSet<()>,
}

impl Cluster {
    async fn start(nodes: u64, replication_factor: u32, is_stepped: bool) -> Cluster {
        let layout = Layout {
            nodes,
            replication_factor,
            is_stepped,
            ..Layout::default()
        };
        let bed = Testbed::start_with(layout, |db| Arc::new(TableKind::new(db, &TABLE))).await;
        bed.leader(GROUP).await;
        let load = Arc::<Load>::default();
        let mut writer = JoinSet::new();
        bed.nodes.iter().for_each(|node| load.add(node));
        writer.spawn(load.clone().run());
        Cluster { bed, load, writer }
    }

    async fn kill(&mut self, node: u64) {
        self.load.frontends.lock().remove(&node);
        self.bed.kill(node).await;
    }

    async fn restart(&mut self, node: u64) {
        self.bed.restart(node).await;
        self.load.add(self.bed.node(node));
    }

    async fn roles(&self) -> [u64; 3] {
        self.bed.roles(GROUP).await.map(Node::id)
    }

    async fn change(&self, command: MoveCommand) {
        assert_eq!(
            self.bed.command(&Command::Move(GROUP, command)).await,
            Reply::Done
        );
    }

    /// Checks that every running node accepts writes, that each replica has all acknowledged keys, and that no node
    /// stores a replica that the placement lacks.
    async fn check(&self) {
        self.bed.settle(GROUP).await;
        let before = self.load.acknowledged.lock().len();
        let running = || self.bed.nodes.iter().filter(|node| node.is_running());
        until("a write through each node", || {
            let acknowledged = self.load.acknowledged.lock();
            running().all(|node| acknowledged[before..].iter().any(|(_, by)| *by == node.id()))
        })
        .await;
        let acknowledged = self.load.acknowledged.lock().clone();
        for node in running() {
            let held = node.placement(GROUP).unwrap().held_by(node.id());
            let wanted = Vec::from_iter(held.map(|held| held.0));
            let deadline = Instant::now() + LIMIT;
            while !node
                .stored(GROUP)
                .await
                .iter()
                .map(|key| &key.replica)
                .eq(&wanted)
            {
                assert!(
                    Instant::now() < deadline,
                    "node {} doesn't store just {wanted:?}",
                    node.id()
                );
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let index = node.indexes.get(&[GROUP], deadline.into_std()).await.unwrap()[&GROUP];
            if held.is_some() {
                let replica = node.host.replicas.until_open(GROUP).await;
                replica.group().wait_applied(index, LIMIT).await.unwrap();
                let rows = replica.state::<Table>().unwrap().state().rows;
                let lost = acknowledged.iter().find(|(key, _)| !rows.contains_key(key));
                assert_eq!(lost, None, "on node {}", node.id());
            }
        }
    }

    async fn stop(mut self) {
        self.writer.shutdown().await;
        self.bed.stop().await;
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Victim {
    Source,
    Target,
    GroupLeader,
    MetaLeader,
}

/// Runs one move for each of the `STEPS` steps. In each move, the victim is killed before a different step.
async fn kill_at_each_step(victim: Victim) {
    let mut cluster = Cluster::start(4, 3, true).await;
    for steps in 0..STEPS {
        let [leader, follower, target] = cluster.roles().await;
        // If the victim is the group's leader, the follower's replica is the one that moves. `Victim::Source` covers
        // killing a leader whose own replica moves.
        let source = if victim == Victim::GroupLeader {
            follower
        } else {
            leader
        };
        cluster.bed.begin_move(GROUP, &[target], &[source]).await;
        for _ in 0..steps {
            cluster.bed.advance(GROUP).await;
        }
        let killed = match victim {
            Victim::Source => source,
            Victim::Target => target,
            Victim::GroupLeader => cluster.bed.leader(GROUP).await.id(),
            Victim::MetaLeader => cluster.bed.leader(META_GROUP).await.id(),
        };
        eprintln!("killing node {killed}, the {victim:?}, after {steps} steps from {source} to {target}");
        cluster.kill(killed).await;
        if killed == target {
            // The move may have to wait for its target, so this step may fail.
            let _ = cluster.bed.step(GROUP).await;
        } else {
            cluster.bed.settle(GROUP).await;
        }
        cluster.restart(killed).await;
        cluster.check().await;
        let placed = cluster.bed.node(source).placement(GROUP).unwrap();
        assert!(
            placed.on(target).is_some() && placed.held_by(source).is_none(),
            "{placed:?}"
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_move_survives_a_kill_of_its_source_at_each_step() {
    kill_at_each_step(Victim::Source).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_move_survives_a_kill_of_its_target_at_each_step() {
    kill_at_each_step(Victim::Target).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_move_survives_a_kill_of_its_leader_at_each_step() {
    kill_at_each_step(Victim::GroupLeader).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn a_move_survives_a_kill_of_the_meta_leader_at_each_step() {
    kill_at_each_step(Victim::MetaLeader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_copy_moves_and_a_learner_stays_one_until_it_is_moved_to() {
    let cluster = Cluster::start(3, 1, false).await;
    let first = cluster.bed.leader(GROUP).await.id();
    let [second, third] = [first % 3 + 1, (first + 1) % 3 + 1];
    cluster.change(MoveCommand::SetLearners(vec![third])).await;
    cluster.bed.begin_move(GROUP, &[second], &[first]).await;
    cluster.check().await;
    assert_eq!(cluster.bed.leader(GROUP).await.id(), second);
    assert!(cluster.bed.node(third).host.replicas.get(GROUP).is_none());

    cluster.bed.begin_move(GROUP, &[first, third], &[]).await;
    cluster.check().await;
    let learner = &cluster.bed.node(third).host.replicas;
    assert!(learner.get(GROUP).unwrap().serves_stale_reads());
    assert_eq!(learner.erased(), 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_replica_is_erased_whether_or_not_it_was_a_member() {
    let cluster = Cluster::start(3, 2, true).await;
    let [_, source, target] = cluster.roles().await;
    let node = cluster.bed.node(target);
    for (erased, was_member) in [(1, false), (2, true)] {
        cluster.bed.begin_move(GROUP, &[target], &[source]).await;
        let joining = node.host.replicas.until_open(GROUP).await;
        if was_member {
            cluster.bed.advance(GROUP).await;
            joining.group().wait_applied(1, LIMIT).await.unwrap();
        }
        assert!(!joining.serves() && node.host.replicas.get(GROUP).is_none());
        drop(joining);
        let readiness = Arc::<Readiness>::default();
        let ready = await_replicas(node.host.clone(), node.meta.clone(), target, readiness);
        timeout(LIMIT, ready).await.unwrap();
        let id = node.placement(GROUP).unwrap().moving.unwrap().id;
        cluster.change(MoveCommand::Cancel { id }).await;
        cluster.check().await;
        until("the erasure", || node.host.replicas.erased() == erased).await;
    }
    cluster.stop().await;
}

/// Takes the steps of a move that can't go forward, until the move is reverted. Returns how long that took.
async fn time_to_revert(mut reconciler: MembershipReconciler<NodeContext>) -> Duration {
    let began = Instant::now();
    while !matches!(reconciler.step().await, Ok(StepOutcome::Advanced)) {
        assert!(began.elapsed() < LIMIT, "the move isn't reverted");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    began.elapsed()
}

/// Kills the target of a move just after its promotion, and expects the group to end up with its original voters.
async fn lose_the_promoted_target(copies: u32) {
    let mut cluster = Cluster::start(u64::from(copies.max(2)) + 1, copies, true).await;
    let leader = cluster.bed.leader(GROUP).await.id();
    let before = cluster.bed.node(leader).placement(GROUP).unwrap();
    let target = (1..).find(|&node| before.on(node).is_none()).unwrap();
    cluster.bed.begin_move(GROUP, &[target], &[leader]).await;
    let node = cluster.bed.node(leader);
    while node.placement(GROUP).unwrap().leaving().is_empty() {
        cluster.bed.advance(GROUP).await;
        // This command also serves as a barrier, because `command` returns only when all views are up to date.
        let set = Command::Members(MemberCommand::Set(vec![SettingChange::new(
            &REPLACE_AFTER,
            1_000,
        )]));
        assert_eq!(cluster.bed.command(&set).await, Reply::Done);
    }
    cluster.kill(target).await;
    let node = cluster.bed.leader(GROUP).await;
    let replica = node.host.replicas.get(GROUP).unwrap();
    let reconciler = MembershipReconciler::new(replica, node.meta.clone(), node.peers.clone());
    assert!(time_to_revert(reconciler).await >= Duration::from_secs(1));
    cluster.check().await;
    let after = cluster.bed.node(leader).placement(GROUP).unwrap();
    assert_eq!(after.members().count(), before.replicas.len(), "{after:?}");
    assert!(before.replicas.iter().all(|voter| after.replicas.contains(voter)));
    // The target erases its replica when it is back.
    cluster.restart(target).await;
    cluster.check().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_copy_stays_if_its_target_is_lost_after_the_promotion() {
    lose_the_promoted_target(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn several_copies_stay_if_the_target_is_lost_after_the_promotion() {
    lose_the_promoted_target(2).await;
    lose_the_promoted_target(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_that_a_voter_was_behind_before_a_move_does_not_count() {
    let mut cluster = Cluster::start(3, 3, true).await;
    let set = Command::Members(MemberCommand::Set(vec![SettingChange::new(
        &REPLACE_AFTER,
        1_000,
    )]));
    assert_eq!(cluster.bed.command(&set).await, Reply::Done);
    let leader = cluster.bed.leader(GROUP).await;
    let id = leader.id();
    let replica = leader.host.replicas.get(GROUP).unwrap();
    let mut reconciler = MembershipReconciler::new(replica, leader.meta.clone(), leader.peers.clone());
    let staying = id % 3 + 1;
    let leaving = (id + 1) % 3 + 1;
    cluster.kill(staying).await;
    let began = Instant::now();
    while reconciler.step().await.is_err() {
        assert!(began.elapsed() < LIMIT, "the group isn't probed");
    }
    cluster.restart(staying).await;
    cluster.bed.begin_move(GROUP, &[], &[leaving]).await;
    let placement = || cluster.bed.node(id).placement(GROUP).unwrap();
    while placement().leaving().is_empty() {
        cluster.bed.advance(GROUP).await;
        // This command also serves as a barrier, because `command` returns only when all views are up to date.
        assert_eq!(cluster.bed.command(&set).await, Reply::Done);
    }
    cluster.kill(staying).await;
    assert!(time_to_revert(reconciler).await >= Duration::from_secs(1));
    cluster.restart(staying).await;
    cluster.check().await;
    cluster.stop().await;
}

/// Checks MOV-1.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_an_old_view_does_not_undo_a_removal() {
    let cluster = Cluster::start(4, 3, true).await;
    let bed = &cluster.bed;
    let [leader, _, target] = cluster.roles().await;
    let meta_leader = bed.leader(META_GROUP).await.id();
    let mut followers = bed.node(leader).placement(GROUP).unwrap().replicas;
    followers.retain(|held| held.node != leader);
    followers.sort_by_key(|held| held.node == meta_leader);
    let stale = bed.node(followers[0].node);
    let removed = followers[1];
    stale.host.log.close_group(META_GROUP, stale.meta.replica).await;
    bed.begin_move(GROUP, &[target], &[removed.node]).await;
    bed.settle(GROUP).await;

    let replica = stale.host.replicas.get(GROUP).unwrap();
    let leading = bed.leader(GROUP).await.host.replicas.get(GROUP).unwrap();
    leading
        .group()
        .transfer_leader(replica.replica(), LIMIT)
        .await
        .unwrap();
    replica.catch_up(LIMIT).await.unwrap();
    let before = replica.group().membership();
    assert!(stale.placement(GROUP).unwrap().replicas.contains(&removed));
    let meta = stale.meta.clone();
    let peers = stale.peers.clone();
    let stepped = MembershipReconciler::new(replica.clone(), meta, peers)
        .step()
        .await;
    assert_eq!(replica.group().membership(), before);
    assert!(stepped.unwrap_err().to_string().contains("meta group"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_demoted_meta_leader_works_as_a_learner_and_can_vote_again() {
    let mut cluster = Cluster::start(3, 2, false).await;
    let demoted = cluster.bed.leader(META_GROUP).await.id();
    cluster.bed.begin_move(META_GROUP, &[], &[demoted]).await;
    cluster.bed.settle(META_GROUP).await;
    cluster.bed.node(demoted).host.replicas.flush_all().await;
    cluster.kill(demoted).await;
    cluster.restart(demoted).await;

    let node = cluster.bed.node(demoted);
    let view = node.host.view.clone();
    let peers = node.peers.clone();
    let meta = node.meta.clone();
    let ready = await_replicas(node.host.clone(), meta.clone(), demoted, Arc::default());
    timeout(LIMIT, ready).await.unwrap();
    assert!(meta.group.membership().learners.contains(&meta.replica));
    let documents = DocumentStore::new(view.clone(), peers.clone(), meta.clone());
    let change = quorate_api::Change {
        time_ms: 1,
        who: "a learner".into(),
        from: String::new(),
        what: String::new(),
    };
    Audit { peers, view, meta }.record(change).await.unwrap();
    documents.latest().await.unwrap();
    let access = node.meta.machine.state().cluster.unwrap().access;
    assert_eq!(
        access.changes().len(),
        1,
        "a linearizable read has applied the record"
    );

    cluster.bed.begin_move(META_GROUP, &[demoted], &[]).await;
    cluster.bed.settle(META_GROUP).await;
    until("its vote", || node.meta.group.has_vote()).await;
    cluster.check().await;
    cluster.stop().await;
}

/// Checks MOV-1.
#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_was_decided_for_an_earlier_membership_is_refused() {
    let cluster = Cluster::start(3, 2, true).await;
    let [leader, _, target] = cluster.bed.roles(GROUP).await;
    let group = leader.host.replicas.get(GROUP).unwrap().group().clone();
    let earlier = group.membership();
    cluster.change(MoveCommand::SetLearners(vec![target.id()])).await;
    cluster.bed.settle(GROUP).await;
    let now = group.membership();
    let undo = MembershipChange::RemoveLearners(now.learners.clone());
    let changed = group.change_membership_if(&earlier, undo, LIMIT).await;
    assert!(
        matches!(changed, Err(MembershipChangeError::Refused(_))),
        "{changed:?}"
    );
    assert_eq!(group.membership(), now);
    cluster.stop().await;
}

/// A leader stops leading as soon as it offers its leadership to another replica. If the leader were the only voter
/// by then, no leader would ever be elected again. So the transfer must be refused.
#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_not_offered_to_a_replica_that_is_losing_its_vote() {
    let cluster = Cluster::start(3, 2, true).await;
    let [leader, follower, _] = cluster.bed.roles(GROUP).await;
    let group = leader.host.replicas.get(GROUP).unwrap().group().clone();
    let other = leader.placement(GROUP).unwrap().on(follower.id()).unwrap();
    let noted = group.membership();
    let alone = MembershipChange::SetVoters([group.replica()].into());
    let (changed, transferred) = tokio::join!(
        biased;
        group.change_membership_if(&noted, alone, LIMIT),
        group.transfer_leader(other, LIMIT),
    );
    assert_eq!(
        (changed, transferred),
        (Ok(()), Err(TransferError::NotVoter(other)))
    );
    cluster.stop().await;
}
