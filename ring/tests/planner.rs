//! The planner, with its plans carried out a few moves at a time.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_ring::planner::{
    Cluster, Group, GroupKind, Health, Learners, Node, Obstacle, Plan, PlannedMove, Reason, plan,
};
use quorate_ring::{NodeSpec, RingError, place};

const GB: u64 = 1_000_000_000;
const META: usize = 0;

fn node(id: u64, weight: f64, zone: &str) -> Node {
    Node {
        id,
        weight,
        zone: zone.into(),
        is_draining: false,
        health: Health::Up,
        free_bytes: None,
    }
}

fn group(id: u32, kind: GroupKind, voters: Vec<u64>, bytes: u64) -> Group {
    Group {
        id,
        kind,
        leader: voters[0],
        voters,
        joining: Vec::new(),
        is_moving: false,
        learners: Vec::new(),
        avoided: Vec::new(),
        bytes,
        load: 0,
    }
}

/// A new cluster. The index of a group is its id.
fn bootstrapped(nodes: Vec<Node>, sizes: &[u64], factor: usize) -> Cluster {
    let specs = nodes.iter().map(|node| NodeSpec {
        id: node.id,
        weight: node.weight,
        zone: node.zone.clone(),
    });
    let shards: Vec<u32> = (1..).take(sizes.len()).collect();
    let placement = place(&shards, &specs.collect::<Vec<_>>(), factor).unwrap();
    let mut groups = vec![group(0, GroupKind::Meta, nodes.iter().map(|n| n.id).collect(), 0)];
    let placed = placement.assignments.into_iter().zip(sizes);
    groups.extend(placed.map(|((id, voters), &bytes)| group(id, GroupKind::Shard, voters, bytes)));
    Cluster {
        nodes,
        groups,
        replication_factor: factor,
        rebalance: true,
        resize_meta: true,
    }
}

fn equal(nodes: u64, sizes: &[u64], factor: usize) -> Cluster {
    bootstrapped((1..=nodes).map(|id| node(id, 1.0, "")).collect(), sizes, factor)
}

fn join(cluster: &mut Cluster, weight: f64, zone: &str) {
    let id = cluster.nodes.len() as u64 + 1;
    cluster.nodes.push(node(id, weight, zone));
    cluster.groups[META].learners.push(id);
}

fn max_in_a_zone(cluster: &Cluster, voters: &[u64]) -> usize {
    let zone = |id: u64| &cluster.nodes[id as usize - 1].zone;
    let with = |&id: &u64| voters.iter().filter(|&&other| zone(other) == zone(id)).count();
    voters.iter().map(with).max().unwrap()
}

/// Carries a move out, and checks the properties that every move must have.
fn carry_out(cluster: &mut Cluster, planned: &PlannedMove) {
    let before = cluster.groups[planned.group as usize].voters.clone();
    for &id in &planned.add {
        let target = &cluster.nodes[id as usize - 1];
        assert!(target.health == Health::Up && !target.is_draining, "{planned:?}");
        assert!(!before.contains(&id), "{planned:?}");
    }
    assert!(planned.remove.iter().all(|id| before.contains(id)), "{planned:?}");
    let group = &mut cluster.groups[planned.group as usize];
    group.voters.retain(|id| !planned.remove.contains(id));
    group.voters.extend(&planned.add);
    group.learners.retain(|id| !planned.add.contains(id));
    if group.kind == GroupKind::Meta {
        group.learners.extend(&planned.remove);
    }
    if !group.voters.contains(&group.leader) {
        group.leader = *group.voters.last().unwrap();
    }
    let after = group.voters.clone();
    assert_eq!(after.iter().collect::<BTreeSet<_>>().len(), after.len());
    let was = max_in_a_zone(cluster, &before);
    let is = max_in_a_zone(cluster, &after);
    assert!(planned.reason != Reason::Balance || is <= was, "{planned:?}");
}

/// Plans again after every `at_once` moves, until nothing is left to do. Returns the bytes that were copied.
fn settle(cluster: &mut Cluster, at_once: usize) -> u64 {
    let mut bytes = 0;
    for _ in 0..1_000 {
        let next = plan(cluster).unwrap();
        if next.moves.is_empty() && next.learners.is_empty() && next.leaders.is_empty() {
            return bytes;
        }
        for planned in next.moves.iter().take(at_once) {
            carry_out(cluster, planned);
            bytes += planned.bytes;
        }
        for learners in next.learners {
            cluster.groups[learners.group as usize].learners = learners.nodes;
        }
        for change in next.leaders.iter().take(at_once) {
            let group = &mut cluster.groups[change.group as usize];
            assert!(group.voters.contains(&change.to));
            group.leader = change.to;
        }
    }
    panic!("the plans don't end: {cluster:?}");
}

/// The sum of `amount` over the shards of each node.
fn by_node(cluster: &Cluster, amount: impl Fn(&Group, u64) -> u64) -> Vec<u64> {
    let of = |id| {
        let held = cluster.groups[1..].iter().filter(|g| g.voters.contains(&id));
        held.map(|group| amount(group, id)).sum()
    };
    cluster.nodes.iter().map(|node| of(node.id)).collect()
}

fn counts(cluster: &Cluster) -> Vec<u64> {
    by_node(cluster, |_, _| 1)
}

fn obstacles(cluster: &Cluster) -> Vec<(u32, Option<u64>, Obstacle)> {
    let blocked = plan(cluster).unwrap().blocked;
    blocked.iter().map(|b| (b.group, b.node, b.obstacle)).collect()
}

#[test]
fn empty_shards_are_balanced_by_count_with_the_fewest_moves() {
    let mut cluster = equal(3, &[0; 8], 3);
    assert_eq!(plan(&cluster).unwrap(), Plan::default());
    join(&mut cluster, 1.0, "");
    assert_eq!(plan(&cluster).unwrap().moves.len(), 6);
    settle(&mut cluster, 1);
    assert_eq!(counts(&cluster), [6; 4]);
    assert_eq!(by_node(&cluster, |g, id| u64::from(g.leader == id)), [2; 4]);
    assert_eq!(cluster.groups[META].voters, [1, 2, 3]);
    join(&mut cluster, 1.0, "");
    settle(&mut cluster, 1);
    assert!(counts(&cluster).iter().all(|count| (4..=5).contains(count)));
    assert_eq!(cluster.groups[META].voters.len(), 5);
}

#[test]
fn the_second_node_gets_learners_and_the_third_makes_both_voters() {
    let mut cluster = equal(1, &[GB], 1);
    cluster.groups.push(group(2, GroupKind::Other, vec![1], 0));
    cluster.replication_factor = 3;
    join(&mut cluster, 1.0, "");
    let second = plan(&cluster).unwrap();
    let learner = |group| Learners {
        group,
        nodes: vec![2],
    };
    assert_eq!(
        (second.moves, second.learners),
        (vec![], vec![learner(1), learner(2)])
    );
    settle(&mut cluster, 1);
    join(&mut cluster, 1.0, "");
    cluster.nodes[2].health = Health::Down;
    let waiting = plan(&cluster).unwrap();
    assert_eq!((waiting.moves, waiting.learners), (vec![], vec![]));
    cluster.nodes[2].health = Health::Up;
    let promotion = |group, bytes| PlannedMove {
        group,
        add: vec![2, 3],
        remove: vec![],
        reason: Reason::ReplicationFactor,
        bytes,
    };
    let third = plan(&cluster).unwrap();
    assert_eq!(third.moves, [promotion(0, 0), promotion(1, GB), promotion(2, 0)]);
    assert_eq!(third.blocked, []);
}

#[test]
fn the_meta_group_has_an_odd_number_of_voters_in_distinct_zones() {
    let zones = ["a", "a", "a", "b", "c", "d", "e"];
    let mut cluster = bootstrapped(
        (1..).zip(zones).map(|(id, z)| node(id, 1.0, z)).collect(),
        &[0],
        1,
    );
    cluster.resize_meta = false;
    cluster.rebalance = false;
    assert_eq!(plan(&cluster).unwrap(), Plan::default());
    cluster.resize_meta = true;
    cluster.rebalance = true;
    settle(&mut cluster, 1);
    assert_eq!(cluster.groups[META].voters, [1, 4, 5, 6, 7]);
    for (drained, voters) in [(7, 5), (6, 3), (5, 3), (4, 3), (3, 1), (2, 1)] {
        cluster.nodes[drained - 1].is_draining = true;
        settle(&mut cluster, 1);
        assert_eq!(
            cluster.groups[META].voters.len(),
            voters,
            "without node {drained}"
        );
    }
    assert_eq!(plan(&equal(2, &[0; 2], 2)).unwrap(), Plan::default());
}

#[test]
fn the_meta_group_does_not_grow_so_that_one_zone_has_a_majority() {
    for (zones, voters) in [("abccc", 3), ("abbcc", 5), ("aaaaa", 5)] {
        let nodes = (1..)
            .zip(zones.chars())
            .map(|(id, zone)| node(id, 1.0, &zone.to_string()));
        let mut cluster = bootstrapped(nodes.collect(), &[0], 1);
        cluster.resize_meta = true;
        cluster.rebalance = true;
        settle(&mut cluster, 1);
        assert_eq!(cluster.groups[META].voters.len(), voters, "{zones}");
    }
}

#[test]
fn a_blocked_drain_leaves_the_meta_group_its_voters() {
    let mut cluster = equal(3, &[GB], 3);
    cluster.nodes[2].is_draining = true;
    assert_eq!(plan(&cluster).unwrap().moves, []);
}

#[test]
fn the_rules_group_keeps_three_voters_while_there_are_nodes_for_them() {
    let mut cluster = equal(3, &[0; 3], 1);
    cluster.groups.push(group(4, GroupKind::Other, vec![1, 2, 3], 0));
    assert_eq!(plan(&cluster).unwrap().moves, []);
    cluster.nodes[1].is_draining = true;
    cluster.nodes[2].is_draining = true;
    settle(&mut cluster, 1);
    assert_eq!(cluster.groups[4].voters, [1]);
}

#[test]
fn a_node_that_is_down_keeps_its_replicas_until_it_is_lost_or_drained() {
    let mut cluster = equal(3, &[GB; 4], 3);
    join(&mut cluster, 1.0, "");
    cluster.nodes[0].health = Health::Down;
    assert_eq!(plan(&cluster).unwrap(), Plan::default());
    for (health, is_draining) in [(Health::Lost, false), (Health::Down, true)] {
        cluster.nodes[0].health = health;
        cluster.nodes[0].is_draining = is_draining;
        let moves = plan(&cluster).unwrap().moves;
        assert_eq!(moves.len(), 5);
        assert!(
            moves
                .iter()
                .all(|m| m.reason == Reason::Repair && m.add == [4] && m.remove == [1])
        );
    }
}

#[test]
fn what_cannot_work_has_a_reason() {
    let mut cluster = equal(3, &[10 * GB], 3);
    cluster.nodes[2].health = Health::Lost;
    let too_few = Obstacle::TooFewNodes { nodes: 2, voters: 3 };
    assert_eq!(
        obstacles(&cluster),
        [(0, Some(3), too_few), (1, Some(3), too_few)]
    );
    assert_eq!(plan(&cluster).unwrap().moves, []);
    join(&mut cluster, 1.0, "");
    cluster.nodes[3].free_bytes = Some(10 * GB);
    assert_eq!(
        obstacles(&cluster),
        [(
            1,
            Some(3),
            Obstacle::NoSpace {
                node: 4,
                bytes: 10 * GB
            }
        )]
    );
    cluster.nodes[3].health = Health::Down;
    assert_eq!(obstacles(&cluster)[1], (1, Some(3), Obstacle::TargetsDown));
    cluster.nodes[3] = node(4, 1.0, "");
    cluster.nodes[1].health = Health::Down;
    assert_eq!(obstacles(&cluster)[1], (1, Some(3), Obstacle::NoQuorum));
    cluster.groups[1].learners.push(9);
    assert_eq!(plan(&cluster), Err(RingError::UnknownNode { group: 1, node: 9 }));
}

#[test]
fn repairs_get_the_space_first_and_moves_under_way_count_against_it() {
    let mut cluster = equal(5, &[10 * GB; 3], 3);
    cluster.groups[1].voters = vec![1, 3, 4];
    cluster.groups[2].voters = vec![2, 3, 4];
    cluster.groups[3].voters = vec![3, 4, 5];
    cluster.nodes[0].is_draining = true;
    cluster.nodes[1].health = Health::Lost;
    cluster.nodes[4].free_bytes = Some(15 * GB);
    let full = Obstacle::NoSpace {
        node: 5,
        bytes: 10 * GB,
    };
    assert_eq!(obstacles(&cluster), [(1, Some(1), full)]);
    cluster.groups[3].joining = vec![5];
    cluster.groups[3].is_moving = true;
    assert_eq!(obstacles(&cluster), [(2, Some(2), full), (1, Some(1), full)]);
}

#[test]
fn the_balance_does_not_fill_a_small_disk() {
    let mut cluster = equal(3, &[GB; 40], 3);
    join(&mut cluster, 1.0, "");
    cluster.nodes[3].free_bytes = Some(11 * GB);
    assert_eq!(plan(&cluster).unwrap().moves.len(), 8);
}

#[test]
fn the_balance_takes_replicas_only_off_the_full_nodes_of_a_shard() {
    let mut cluster = equal(3, &[1 << 20; 8], 3);
    join(&mut cluster, 1.0, "");
    cluster.nodes[1].free_bytes = Some(0);
    cluster.nodes[2].free_bytes = Some(0);
    let mut moves = plan(&cluster).unwrap().moves;
    moves.retain(|planned| planned.group != 0);
    assert!(!moves.is_empty());
    assert!(
        moves.iter().all(|planned| !planned.remove.contains(&1)),
        "{moves:?}"
    );
}

#[test]
fn only_a_repair_crowds_a_zone_and_that_is_undone_later() {
    let zones = ["a", "b", "c", "a", "c"];
    let mut cluster = bootstrapped(
        (1..).zip(zones).map(|(id, z)| node(id, 1.0, z)).collect(),
        &[GB],
        3,
    );
    cluster.groups[1].voters = vec![1, 2, 3];
    cluster.nodes[4].free_bytes = Some(0);
    cluster.nodes[2].is_draining = true;
    assert_eq!(
        obstacles(&cluster),
        [(1, Some(3), Obstacle::NoSpace { node: 5, bytes: GB })]
    );
    cluster.nodes[2].health = Health::Lost;
    settle(&mut cluster, 1);
    assert_eq!(cluster.groups[1].voters, [1, 2, 4]);
    cluster.nodes[4].free_bytes = None;
    settle(&mut cluster, 1);
    assert_eq!(max_in_a_zone(&cluster, &cluster.groups[1].voters), 1);
}

#[test]
fn leaders_follow_the_load() {
    let mut cluster = equal(3, &[GB; 9], 3);
    for group in &mut cluster.groups[1..] {
        group.load = if group.leader == 1 { 900_000 } else { 100_000 };
    }
    let mut fixed = cluster.clone();
    fixed.rebalance = false;
    assert_eq!(plan(&fixed).unwrap(), Plan::default());
    settle(&mut cluster, 1);
    let led = by_node(&cluster, |g, id| if g.leader == id { g.load } else { 0 });
    assert!(
        led.iter().all(|load| load.abs_diff(1_100_000) <= 110_000),
        "{led:?}"
    );
}

/// In this cluster, there is a move that improves the balance only together with a later move. If a plan began with
/// that move, the next plan would undo it.
#[test]
fn a_plan_that_is_only_begun_is_not_undone() {
    let weights = [
        2.722_428, 2.423_956, 9.723_661, 0.386_147, 0.494_707, 0.1, 1.946_411,
    ];
    let megabytes = [
        0, 0, 0, 0, 0, 27_832, 23_322, 0, 0, 0, 64_034, 0, 0, 5_404, 0, 43_158,
    ];
    let mut cluster = bootstrapped(in_zones(&weights, 1), &megabytes.map(|mb| mb * 1_000_000), 3);
    assert!(settle(&mut cluster, 1) > 0);
}

#[derive(Debug, Clone)]
enum Event {
    Join(f64, usize),
    Drain(usize),
    Lose(usize),
    Factor(usize),
}

fn event(weights: std::ops::Range<f64>) -> impl Strategy<Value = Event> {
    prop_oneof![
        (weights, 0..9_usize).prop_map(|(weight, zone)| Event::Join(weight, zone)),
        (0..99_usize).prop_map(Event::Drain),
        (0..99_usize).prop_map(Event::Lose),
        (1..=5_usize).prop_map(Event::Factor),
    ]
}

fn happen(cluster: &mut Cluster, event: &Event, zones: usize) {
    let count = cluster.nodes.len();
    match *event {
        Event::Join(weight, zone) => join(cluster, weight, &(zone % zones).to_string()),
        Event::Drain(index) => cluster.nodes[index % count].is_draining = true,
        Event::Lose(index) => cluster.nodes[index % count].health = Health::Lost,
        Event::Factor(factor) => cluster.replication_factor = factor,
    }
}

fn in_zones(weights: &[f64], zones: usize) -> Vec<Node> {
    let nodes = (1..).zip(weights);
    nodes
        .map(|(id, &w)| node(id, w, &(id as usize % zones).to_string()))
        .collect()
}

/// Returns the bytes that each node should hold if every group has three replicas. `zones` is 1 or 3.
fn ideal(cluster: &Cluster, zones: usize) -> Vec<f64> {
    let weight = |node: &Node| {
        if node.is_draining || node.health == Health::Lost {
            0.0
        } else {
            node.weight
        }
    };
    let mut of_zone = BTreeMap::new();
    for node in &cluster.nodes {
        *of_zone.entry(&node.zone).or_insert(0.0) += weight(node);
    }
    let per_zone = cluster.groups.iter().map(|g| g.bytes as f64).sum::<f64>() * 3.0 / zones as f64;
    let nodes = cluster.nodes.iter();
    nodes
        .map(|node| per_zone * weight(node) / of_zone[&node.zone])
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// A shard is at most about 3 % of a node's share here.
    #[test]
    fn a_change_moves_little_and_ends_within_a_tenth_of_the_weights(
        weights in prop::collection::vec(1.0..1.5, 6..=8),
        sizes in prop::collection::vec(GB..2 * GB, 160),
        zones in prop::sample::select(vec![1_usize, 3]),
        event in event(1.0..1.5).prop_filter("the factor stays", |e| !matches!(e, Event::Factor(_))),
    ) {
        let mut cluster = bootstrapped(in_zones(&weights, zones), &sizes, 3);
        settle(&mut cluster, usize::MAX);
        happen(&mut cluster, &event, zones);
        let before = by_node(&cluster, |g, _| g.bytes);
        let ideal = ideal(&cluster, zones);
        let minimum: f64 = ideal.iter().zip(before).map(|(ideal, held)| (ideal - held as f64).max(0.0)).sum();
        let moved = settle(&mut cluster, 16) as f64;
        prop_assert!(moved <= 1.15 * minimum, "{} times the ideal", moved / minimum);
        for (held, ideal) in by_node(&cluster, |g, _| g.bytes).into_iter().zip(ideal) {
            prop_assert!((held as f64 - ideal).abs() <= 0.1 * ideal, "{} for {}", held, ideal);
        }
        prop_assert!(cluster.groups[1..].iter().all(|g| max_in_a_zone(&cluster, &g.voters) == 3 / zones));
    }

    #[test]
    fn any_history_comes_to_rest_and_what_is_left_has_a_reason(
        weights in prop::collection::vec(0.1..10.0, 3..=8),
        sizes in prop::collection::vec(prop_oneof![Just(0), 0..100 * GB], 1..24),
        zones in 1..=5_usize,
        events in prop::collection::vec((event(0.1..10.0), any::<bool>()), 1..8),
        at_once in 1..4_usize,
    ) {
        let mut cluster = bootstrapped(in_zones(&weights, zones), &sizes, 3);
        cluster.groups.iter_mut().for_each(|group| group.load = group.bytes % 1_000_000);
        for (event, settles) in &events {
            happen(&mut cluster, event, zones);
            if *settles {
                settle(&mut cluster, at_once);
            }
        }
        settle(&mut cluster, at_once);
        let blocked = plan(&cluster).unwrap().blocked;
        for group in &cluster.groups {
            let is_blocked = |node| blocked.iter().any(|b| b.group == group.id && b.node == node);
            for node in cluster.nodes.iter().filter(|n| n.is_draining || n.health == Health::Lost) {
                prop_assert_eq!(group.voters.contains(&node.id), is_blocked(Some(node.id)));
            }
            let has_factor = group.voters.len() == cluster.replication_factor;
            prop_assert!(group.kind == GroupKind::Meta || has_factor != is_blocked(None));
        }
    }

    #[test]
    fn sizes_that_waver_move_nothing_back(
        nodes in 4..=7_u64,
        wavering in prop::collection::vec(prop::collection::vec(0..GB / 100, 8), 10),
    ) {
        let mut cluster = equal(3, &[GB; 8], 3);
        (3..nodes).for_each(|_| join(&mut cluster, 1.0, ""));
        settle(&mut cluster, 2);
        for more in wavering {
            cluster.groups[1..].iter_mut().zip(more).for_each(|(group, more)| group.bytes = GB + more);
            prop_assert_eq!(plan(&cluster).unwrap(), Plan::default());
        }
    }
}
