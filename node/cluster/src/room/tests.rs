use quorate_proto::ErrorCode;

use super::*;
use crate::meta::{META_GROUP, Move, MoveReason, SHARD_GROUPS, test_cluster};
use crate::view::View;

const MIB: u64 = 1 << 20;
const BUDGET_BYTES: u64 = 100 * MIB;
const RESERVE_BYTES: u64 = 400 * MIB;
const SHARD: GroupId = 1;

/// Node 1 of a cluster of three nodes, which all respond and have room.
struct Node {
    room: Room,
    peers: Arc<Peers>,
    memory: Arc<MemoryBudget>,
}

impl Node {
    fn new() -> Node {
        let node = Node::alone();
        node.peers.answered(2);
        node.peers.answered(3);
        node
    }

    fn alone() -> Node {
        let cluster = test_cluster();
        let peers = Peers::new(1, cluster.nodes.values().cloned());
        let view = Arc::new(CurrentView::default());
        view.set(Arc::new(View::new(&cluster).unwrap()));
        let memory = MemoryBudget::new(BUDGET_BYTES);
        let meta = KindSpec {
            ignores_shortages: true,
            ..KindSpec::new("the meta group", META_GROUP..=META_GROUP)
        };
        let room = Room::default();
        room.attach(RoomContext {
            memory: memory.clone(),
            peers: peers.clone(),
            view,
            kinds: vec![meta, KindSpec::new("shard", SHARD_GROUPS)],
        });
        let node = Node { room, peers, memory };
        node.set_free(1_000 * MIB);
        node
    }

    fn set_free(&self, bytes: u64) {
        self.room.disk().note(bytes, RESERVE_BYTES);
    }

    fn spend_grace(&self) {
        assert!(self.room.takes_entries(SHARD, GRACE_BYTES as usize));
    }
}

#[test]
fn a_shard_takes_data_while_a_majority_has_room() {
    let node = Node::new();
    node.peers.note_shortage(3, Some(Shortage::Disk));
    assert_eq!(
        (node.room.admit(SHARD), node.room.refusal_of_shards()),
        (Ok(()), None)
    );
    node.peers.note_shortage(2, Some(Shortage::MemoryForRecords));
    assert_eq!(node.room.admit(SHARD), Ok(()));

    node.peers.note_shortage(2, Some(Shortage::Memory));
    let refusal = node.room.admit(SHARD).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::DiskReserve);
    assert_eq!(
        refusal.message,
        "shard 1 has no room: node 2 has exceeded memory.budget_bytes, and still uses more than 90 % of it; node 3 has less \
         free disk space than disk_reserve_bytes. Raise memory.budget_bytes, or delete series or rules of the tenant that has \
         grown, as the runbook QuorateMemoryShort shows. Add disk space, delete data, or shorten the retention"
    );
    assert_eq!(node.room.refusal_of_shards(), Some(refusal));
    assert_eq!(node.room.admit_own_metrics(SHARD), Ok(()));
}

#[test]
fn a_node_that_is_down_has_no_room_either() {
    let node = Node::alone();
    assert_eq!(node.room.refusal(SHARD), None, "a lost quorum is no shortage");
    node.peers.answered(3);
    node.peers.note_shortage(3, Some(Shortage::Disk));
    let refusal = node.room.admit(SHARD).unwrap_err().message;
    assert!(
        refusal.contains("disk_reserve_bytes; node 2 doesn't respond"),
        "{refusal}"
    );
}

#[test]
fn a_full_node_follows_only_the_groups_that_need_it() {
    let node = Node::new();
    node.set_free(RESERVE_BYTES - 1);
    assert!(node.room.is_exhausted() && node.room.admit(SHARD).is_err());
    node.spend_grace();
    assert!(!node.room.takes_entries(SHARD, 1));
    assert!(node.room.takes_entries(META_GROUP, 1));

    node.peers.note_shortage(2, Some(Shortage::Disk));
    assert!(node.room.takes_entries(SHARD, 50 << 20));
    node.set_free(RESERVE_BYTES / 4);
    assert!(!node.room.takes_entries(SHARD, 1) && node.room.admit_own_metrics(SHARD).is_err());

    node.set_free(RESERVE_BYTES);
    assert!(node.room.takes_entries(SHARD, 50 << 20));
    node.set_free(0);
    node.spend_grace();
}

#[test]
fn a_node_above_its_budget_follows_and_leads_until_it_is_far_above() {
    let node = Node::new();
    node.memory.note(BUDGET_BYTES / 4 * 5);
    assert_eq!(node.room.own_shortage(), Some(Shortage::Memory));
    assert!(node.room.follows(SHARD) && node.room.admit(SHARD).is_ok());
    node.memory.note(BUDGET_BYTES / 4 * 5 + 1);
    assert!(!node.room.follows(SHARD));
    let refusal = node.room.admit(SHARD).unwrap_err();
    assert_eq!(
        refusal.code,
        ErrorCode::NoLeader,
        "the request waits for the next leader"
    );
    assert!(
        refusal
            .message
            .contains("node 1 has exceeded memory.budget_bytes"),
        "{refusal}"
    );
    node.memory.note(BUDGET_BYTES + 1);
    assert!(!node.room.follows(SHARD));
    node.memory.note(BUDGET_BYTES);
    assert!(node.room.follows(SHARD));
}

#[test]
fn a_full_node_stores_nothing_for_a_leader_that_would_go_on_proposing_data() {
    let node = Node::new();
    node.set_free(RESERVE_BYTES - 1);
    node.peers.note_shortage(2, Some(Shortage::Disk));
    node.peers.note_reports_shortages(3, false);
    assert!(!node.room.follows(SHARD));
    node.peers.note_reports_shortages(3, true);
    assert!(node.room.follows(SHARD));
}

#[test]
fn a_full_node_follows_while_the_voters_change() {
    let mut cluster = test_cluster();
    cluster.groups.get_mut(&SHARD).unwrap().moving = Some(Move {
        id: 1,
        reason: MoveReason::Drain,
        started_ms: 0,
        step: MoveStep::Switching { leaving: Vec::new() },
    });
    let node = Node::new();
    node.set_free(RESERVE_BYTES - 1);
    assert!(!node.room.follows(SHARD));
    let view = &node.room.context.get().unwrap().view;
    view.set(Arc::new(View::new(&cluster).unwrap()));
    assert!(node.room.follows(SHARD));
}

#[test]
fn a_snapshot_uses_the_reserve_only_to_shrink_a_replica_or_to_make_a_majority() {
    let node = Node::new();
    assert_eq!(node.room.snapshot_bytes(SHARD, 0), Some(600 * MIB));
    node.set_free(350 * MIB);
    assert_eq!(node.room.snapshot_bytes(SHARD, 0), Some(0));
    assert_eq!(node.room.snapshot_bytes(SHARD, 70 * MIB), Some(35 * MIB));
    assert_eq!(node.room.snapshot_bytes(SHARD, 700 * MIB), Some(250 * MIB));
    node.peers.note_shortage(2, Some(Shortage::Disk));
    assert_eq!(node.room.snapshot_bytes(SHARD, 0), Some(250 * MIB));
}

#[test]
fn a_compaction_may_use_half_of_the_last_free_space() {
    let node = Node::new();
    assert_eq!(node.room.compaction_floor_bytes(), 100 * MIB);
    node.set_free(10 * MIB);
    assert_eq!(node.room.compaction_floor_bytes(), 5 * MIB);
    assert!(!node.room.has_less_disk_than(10 * MIB) && node.room.has_less_disk_than(10 * MIB + 1));
}

#[test]
fn flushes_get_only_the_space_that_is_free_and_stop_compactions() {
    let disk = DiskSpace::default();
    disk.note(104 * MIB, RESERVE_BYTES);
    let floor_bytes = disk.compaction_floor_bytes();
    let first = disk.claim(60 * MIB).unwrap();
    assert!(disk.has_less_than(floor_bytes));
    assert_eq!(
        disk.claim(40 * MIB + 1).unwrap_err().to_string(),
        "a flush needs 45 MiB of disk space, and 44 MiB are free; add some"
    );
    assert!(disk.claim(40 * MIB).is_ok());
    drop(first);
    assert!(!disk.has_less_than(floor_bytes) && disk.claim(100 * MIB).is_ok());

    disk.note(3 * MIB, RESERVE_BYTES);
    assert!(disk.claim(0).is_err() && disk.has_less_than(disk.compaction_floor_bytes()));
}

#[test]
fn logs_get_shorter_as_the_disk_fills() {
    let disk = DiskSpace::default();
    let at = |free_bytes| {
        disk.note(free_bytes, RESERVE_BYTES);
        (disk.max_log_bytes() / MIB, disk.is_low())
    };
    assert_eq!(at(RESERVE_BYTES + 4_096 * MIB), (256, false));
    assert_eq!(at(2 * RESERVE_BYTES), (25, false));
    assert_eq!(at(2 * RESERVE_BYTES - 1), (24, true));
    assert_eq!(at(0), (4, true));
}

#[test]
fn a_refusal_names_a_remedy_for_each_of_its_causes() {
    let shortfall = Shortfall {
        short: vec![(1, Shortage::Memory), (2, Shortage::Disk), (3, Shortage::Disk)],
        absent: vec![4],
    };
    let refusal = shortfall.refusal("shard 1").message;
    for remedy in [
        "Start the nodes that are down",
        "Add disk space",
        "Raise memory.budget_bytes",
    ] {
        assert_eq!(refusal.matches(remedy).count(), 1, "{refusal}");
    }
}

#[test]
fn a_full_node_catches_up_with_a_group_that_has_shrunk_but_keeps_half_of_its_reserve() {
    let node = Node::new();
    node.set_free(RESERVE_BYTES / 2);
    node.spend_grace();
    assert!(!node.room.takes_entries(SHARD, 1));
    node.room.set_shrunk_groups([SHARD].into());
    assert!(node.room.takes_entries(SHARD, 1));
    assert!(!node.room.takes_entries(SHARD + 1, 1));

    node.set_free(RESERVE_BYTES / 2 - 1);
    assert!(!node.room.takes_entries(SHARD, 1));
    node.set_free(RESERVE_BYTES / 2);
    node.memory.note(2 * BUDGET_BYTES);
    assert!(!node.room.takes_entries(SHARD, 1));
}
