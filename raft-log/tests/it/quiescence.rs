//! Tests idle groups in virtual time: which messages they send, and that they still work like active groups (RFT-17).

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use openraft::Instant as _;
use quorate_raft_log::{
    AsyncRuntime, DeviceOp, Group, LogDevice, LogKey, MembershipChange, ProposeError, Role, TransferError,
    WriterMode,
};
use quorate_virtual_time::SimRuntime;

use crate::support::cluster::LIMIT;
use crate::support::machine::{MachineDisk, TestMachine};
use crate::support::members::{change, set_voters};
use crate::support::network::{HEARTBEAT, NODE_HEARTBEAT, Node, PRE_VOTE};
use crate::support::{Cluster, GROUP};

type Rt = SimRuntime;
type Moment = <Rt as AsyncRuntime>::Instant;

/// The time between node heartbeats with the default settings.
const BEAT: Duration = Duration::from_millis(300);
const SOON: Duration = Duration::from_millis(5);

/// Lets enough virtual time pass for all of openraft's leases and timeouts to end.
async fn rest() {
    Rt::sleep(10 * BEAT).await;
}

/// Bootstraps a group, commits one command and leaves the group idle. Returns its leader.
async fn form_and_rest(cluster: &mut Cluster<Rt>) -> Node {
    cluster.config.spare_lag_ms = 120;
    cluster.form().await;
    cluster.commit("one").await;
    rest().await;
    cluster.leader().await
}

async fn quiescent() -> (Cluster<Rt>, Node) {
    let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
    let leader = form_and_rest(&mut cluster).await;
    (cluster, leader)
}

/// Returns how many messages were sent, not counting node heartbeats.
fn other_messages(cluster: &Cluster<Rt>) -> u64 {
    let control: usize = (1..NODE_HEARTBEAT)
        .map(|kind| cluster.hub.recorded(kind).len())
        .sum();
    let appends: u64 = cluster.hub.appends().borrow().values().sum();
    control as u64 + appends
}

#[test]
fn many_idle_groups_send_one_message_for_each_pair_of_nodes_and_beat() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = quiescent().await;
        let mut replicas = Vec::new();
        for group in GROUP + 1..=GROUP + 20 {
            for node in cluster.ids() {
                let log = cluster.log(node);
                let replica = cluster.replica(node);
                cluster.hub.home(group, replica, node);
                let machine = TestMachine::open(MachineDisk::default());
                let opened = log.open_group(
                    group,
                    replica,
                    machine,
                    cluster.config.with_initial_voters(&[101, 102, 103]),
                );
                replicas.push((node, opened.await.unwrap()));
            }
        }
        rest().await;
        rest().await;
        replicas.retain(|(_, replica)| replica.status().role == Role::Leader);
        assert_eq!(replicas.len(), 20);
        let leading: BTreeSet<Node> = replicas.iter().map(|(node, _)| *node).chain([leader]).collect();

        let heartbeats = || cluster.hub.recorded(NODE_HEARTBEAT).len();
        let before = (heartbeats(), other_messages(&cluster));
        Rt::sleep(30 * BEAT).await;
        let sent = heartbeats() - before.0;
        let pairs = 2 * leading.len();
        assert!(
            (29 * pairs..=31 * pairs).contains(&sent),
            "{sent} for {pairs} pairs"
        );
        assert_eq!(other_messages(&cluster), before.1);

        // A node keeps sending node heartbeats after one of its leading replicas has stopped. These heartbeats must not
        // prevent the election of a successor.
        let (node, stopped) = replicas.remove(0);
        let terms = |replicas: &[(Node, Group<Rt>)]| {
            let terms = replicas.iter().map(|(_, replica)| replica.status().term);
            terms.collect::<Vec<_>>()
        };
        let before = terms(&replicas);
        let pre_votes = cluster.hub.recorded(PRE_VOTE).len();
        cluster
            .log(node)
            .close_group(stopped.group(), stopped.replica())
            .await;
        Rt::sleep(4 * BEAT).await;
        assert!(cluster.hub.recorded(PRE_VOTE).len() > pre_votes);
        rest().await;
        let leads = |other: Node| {
            let replica = cluster.log(other).group(stopped.group(), cluster.replica(other));
            replica.unwrap().status().role == Role::Leader
        };
        assert!(cluster.others(node).into_iter().any(leads));
        let asked = cluster.hub.recorded(PRE_VOTE).split_off(pre_votes);
        assert!(asked.iter().all(|(target, _)| target.group == stopped.group()));
        assert_eq!(terms(&replicas), before);
        cluster.shutdown().await;
    });
}

/// Another group's node heartbeats also count as confirmations for a single-voter group on the same node. A write to
/// the single-voter group must still not try to renew openraft's lease, because it would wait a whole interval for
/// responses that nobody sends.
#[test]
fn a_write_to_the_only_voter_waits_for_no_heartbeat_on_a_node_with_peers() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = quiescent().await;
        let log = cluster.log(leader);
        let replica = cluster.replica(leader);
        cluster.hub.home(GROUP + 1, replica, leader);
        let machine = TestMachine::open(MachineDisk::default());
        let opened = log.open_group(
            GROUP + 1,
            replica,
            machine,
            cluster.config.with_initial_voters(&[replica]),
        );
        let alone = opened.await.unwrap();
        for _ in 0..3 {
            rest().await;
            let began = Moment::now();
            alone.propose("x".into()).await.unwrap();
            assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
        }
        cluster.shutdown().await;
    });
}

#[test]
fn a_write_to_a_quiescent_group_waits_for_no_heartbeat_and_all_apply_it() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = quiescent().await;
        let heartbeats = cluster.hub.recorded(HEARTBEAT).len();
        for _ in 0..5 {
            let began = Moment::now();
            let written = cluster.group(leader).propose("x".into()).await.unwrap();
            assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
            Rt::sleep(2 * BEAT).await;
            for node in cluster.ids() {
                assert_eq!(cluster.group(node).applied(), Some(written.position));
            }
            // Shift the next write to a different phase of the heartbeat period.
            Rt::sleep(3 * BEAT + BEAT / 5).await;
        }
        assert_eq!(cluster.hub.recorded(HEARTBEAT).len(), heartbeats);
        cluster.shutdown().await;
    });
}

#[test]
fn peers_that_refuse_node_heartbeats_get_those_of_the_group() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = quiescent().await;
        let term = cluster.group(leader).status().term;
        let sent = |kind| cluster.hub.recorded(kind).len();
        let before = (sent(HEARTBEAT), sent(PRE_VOTE));
        cluster.hub.refuse(&[NODE_HEARTBEAT]);
        Rt::sleep(30 * BEAT).await;
        let heartbeats = sent(HEARTBEAT) - before.0;
        assert!(heartbeats >= 2 * 29, "{heartbeats} to two followers");
        assert_eq!(sent(PRE_VOTE), before.1);
        assert_eq!(cluster.group(leader).quorum_lost(), None);
        cluster
            .group(leader)
            .propose_within("two".into(), SOON)
            .await
            .unwrap();
        Rt::sleep(2 * BEAT).await;
        for node in cluster.ids() {
            assert_eq!(cluster.group(node).status().term, term);
            assert_eq!(cluster.machine(node).applied().commands, ["one", "two"]);
        }
        cluster.shutdown().await;
    });
}

#[test]
fn a_follower_of_a_quiescent_group_gets_lost_entries_again() {
    SimRuntime::with_seed(1).block_on(async {
        let (mut cluster, leader) = quiescent().await;
        let torn = cluster.others(leader)[0];
        let status = cluster.group(torn).status();
        cluster.power_cut(torn, 0).await;
        let log = LogKey {
            group: GROUP,
            replica: status.replica,
        };
        let loss = [
            DeviceOp::Truncate(log, status.last_log.unwrap()),
            DeviceOp::Committed(log, None),
        ];
        cluster.disk(torn).mount().write(&loss, true).unwrap();
        cluster.start(torn).await;
        rest().await;
        assert_eq!(cluster.machine(torn).applied().commands, ["one"]);
        assert_eq!(cluster.group(torn).status().term, status.term);
        cluster.shutdown().await;
    });
}

#[test]
fn a_quiescent_group_changes_its_members_and_its_leader_at_once() {
    SimRuntime::with_seed(1).block_on(async {
        let (mut cluster, leader) = quiescent().await;
        let group = cluster.group(leader);
        cluster.add(4, 104);
        cluster.start(4).await;
        change(&group, MembershipChange::AddLearners([104].into()), BEAT)
            .await
            .unwrap();
        rest().await;
        set_voters(&group, &[101, 102, 103, 104], BEAT).await.unwrap();
        rest().await;
        group.transfer_leader(104, BEAT).await.unwrap();
        cluster.commit("two").await;
        rest().await;
        assert_eq!(cluster.leader().await, 4);
        let before = other_messages(&cluster);
        rest().await;
        assert_eq!(other_messages(&cluster), before, "it is quiescent again");
        assert_eq!(cluster.converge(&[1, 2, 3, 4]).await, ["one", "two"]);
        cluster.shutdown().await;
    });
}

/// RFT-12
#[test]
fn a_leader_whose_offer_is_lost_redirects_to_its_successor_instead_of_reporting_no_quorum() {
    for seed in 0..20 {
        SimRuntime::with_seed(seed).block_on(async {
            let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
            // The election after a lost offer takes longer than this timeout.
            cluster.config.quorum_timeout_ms = cluster.config.election_timeout_max_ms;
            let leader = form_and_rest(&mut cluster).await;
            let [target, successor] = cluster.others(leader)[..] else {
                panic!("expected two followers")
            };
            // The target has the whole log, so it gets the offer although it is cut off.
            cluster.hub.isolate(target);
            let group = cluster.group(leader);
            let offered = group.transfer_leader(cluster.replica(target), 2 * SOON).await;
            assert!(
                matches!(offered, Err(TransferError::NotTaken { .. })),
                "{offered:?}"
            );

            let proposed = group.propose_within("two".into(), LIMIT).await;

            assert!(
                matches!(proposed, Err(ProposeError::NotLeader { .. })),
                "seed {seed}: {proposed:?}"
            );
            assert_eq!(cluster.leader_among(&[leader, successor]).await, successor);
            cluster.shutdown().await;
        });
    }
}

#[test]
fn a_leader_whose_openraft_waits_for_its_disk_is_replaced_before_the_disk_counts_as_stalled() {
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        // The queue has room for only one command, so openraft blocks on the second until the first is synced.
        cluster.options.max_queue_bytes = 4_096;
        let leader = form_and_rest(&mut cluster).await;
        cluster.disk(leader).set_sync_delay(15 * BEAT);
        for _ in 0..2 {
            let group = cluster.group(leader);
            let command = Bytes::from(vec![0; 3_000]);
            drop(Rt::spawn(
                async move { group.propose_within(command, LIMIT).await },
            ));
            Rt::sleep(SOON).await;
        }
        let others = cluster.others(leader);
        let elected = Rt::timeout(12 * BEAT, cluster.leader_among(&others)).await;
        assert!(elected.is_ok());
        cluster.disk(leader).set_sync_delay(Duration::ZERO);
        cluster.commit("two").await;
        cluster.converge(&[1, 2, 3]).await;
        cluster.shutdown().await;
    });
}

/// An older release refuses node heartbeats. If that peer is busy, its refusal may arrive only after the leader's
/// timeout.
#[test]
fn peers_that_have_never_answered_a_node_heartbeat_get_those_of_the_group() {
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        cluster.hub.lose(&[NODE_HEARTBEAT]);
        let leader = form_and_rest(&mut cluster).await;
        let state = || {
            (
                cluster.group(leader).status().term,
                cluster.hub.recorded(PRE_VOTE).len(),
            )
        };
        let before = state();
        Rt::sleep(30 * BEAT).await;
        assert_eq!((state(), cluster.group(leader).quorum_lost()), (before, None));
        cluster.shutdown().await;
    });
}

#[test]
fn a_lease_that_was_renewed_from_node_heartbeats_ends_with_their_confirmations() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = quiescent().await;
        let group = cluster.group(leader);
        let lease = Duration::from_millis(cluster.config.election_timeout_max_ms);
        let appends = async || {
            let before = group.last_position();
            assert!(group.propose_within("x".into(), SOON).await.is_err());
            group.last_position() > before
        };
        let heartbeats = cluster.hub.recorded(NODE_HEARTBEAT).len();
        while cluster.hub.recorded(NODE_HEARTBEAT).len() == heartbeats {
            Rt::sleep(SOON).await;
        }
        Rt::sleep(SOON).await;
        cluster.hub.isolate(leader);
        Rt::sleep(lease - 10 * SOON).await;
        assert!(appends().await, "the confirmations still hold");
        Rt::sleep(10 * SOON).await;
        assert!(
            !appends().await,
            "openraft's lease has only just begun, but they have expired"
        );
        cluster.shutdown().await;
    });
}

/// Waits for 10 s, and returns how often the leader has tried to reach `node` with anything but a node heartbeat.
async fn attempts_to_reach(cluster: &Cluster<Rt>, node: Node) -> u64 {
    let before = cluster.hub.attempts(node);
    Rt::sleep(Duration::from_secs(10)).await;
    cluster.hub.attempts(node) - before
}

#[test]
fn a_group_is_quiescent_while_a_member_is_down_and_sends_it_the_log_when_it_is_back() {
    for is_purged in [false, true] {
        SimRuntime::with_seed(1).block_on(async {
            let (mut cluster, leader) = quiescent().await;
            let group = cluster.group(leader);
            let down = cluster.others(leader)[0];
            let term = group.status().term;
            cluster.power_cut(down, 0).await;
            group.propose("two".into()).await.unwrap();
            let last = group.propose("three".into()).await.unwrap().position;
            if is_purged {
                cluster.machine(leader).flush();
                group.purge(last.index).await.unwrap();
            }
            rest().await;
            rest().await;
            assert_eq!(group.status().purged.is_some(), is_purged);

            let heartbeats = cluster.hub.recorded(HEARTBEAT).len();
            let attempts = attempts_to_reach(&cluster, down).await;
            assert!(attempts <= 1, "{attempts} attempts");
            let began = Moment::now();
            let last = group.propose("four".into()).await.unwrap().position;
            assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
            assert_eq!(cluster.hub.recorded(HEARTBEAT).len(), heartbeats);

            cluster.start(down).await;
            // A node heartbeat detects that the member is back. After a backoff of up to a second, the leader sends the
            // newest entry or a new snapshot.
            let limit = if is_purged { 7 } else { 5 } * BEAT;
            cluster.group(down).wait_applied(last.index, limit).await.unwrap();
            assert_eq!(
                cluster.machine(down).applied().commands,
                ["one", "two", "three", "four"]
            );
            assert_eq!((group.status().term, group.quorum_lost()), (term, None));
            cluster.shutdown().await;
        });
    }
}

/// The confirmed heartbeats of one group must not count for another group whose other members are down.
#[test]
fn a_group_whose_majority_is_down_has_no_quorum_beside_one_that_has() {
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(5, WriterMode::Task);
        let leader = form_and_rest(&mut cluster).await;
        let nodes = [leader, cluster.others(leader)[0], cluster.others(leader)[1]];
        let mut replicas = Vec::new();
        for node in nodes {
            let log = cluster.log(node);
            let replica = cluster.replica(node);
            cluster.hub.home(GROUP + 1, replica, node);
            let machine = TestMachine::open(MachineDisk::default());
            let mut config = cluster.config.clone();
            if node == nodes[0] {
                config = config.with_initial_voters(&nodes.map(|node| cluster.replica(node)));
            }
            let opened = log.open_group(GROUP + 1, replica, machine, config);
            replicas.push(opened.await.unwrap());
        }
        let small = replicas.swap_remove(0);
        rest().await;
        assert_eq!(small.status().role, Role::Leader);

        cluster.power_cut(nodes[1], 0).await;
        rest().await;
        assert_eq!(small.quorum_lost(), None);
        cluster.power_cut(nodes[2], 0).await;
        for _ in 0..3 {
            rest().await;
            assert!(small.quorum_lost().is_some());
            assert_eq!(cluster.group(leader).quorum_lost(), None);
        }

        cluster.start(nodes[1]).await;
        let log = cluster.log(nodes[1]);
        let replica = cluster.replica(nodes[1]);
        let machine = TestMachine::open(MachineDisk::default());
        let opened = log.open_group(GROUP + 1, replica, machine, cluster.config.clone());
        opened.await.unwrap();
        let began = Moment::now();
        while small.quorum_lost().is_some() {
            assert!(began.elapsed() < 5 * BEAT, "the quorum is still lost");
            Rt::sleep(SOON).await;
        }
        small.propose_within("x".into(), BEAT).await.unwrap();
        cluster.shutdown().await;
    });
}
