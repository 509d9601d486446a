//! Prints how long the planner takes for 100 nodes with 1,024 shards.

use std::time::Instant;

use quorate_ring::planner::{Cluster, Group, GroupKind, Health, Node, plan};
use quorate_ring::{NodeSpec, RingError, place};

const NODES: u64 = 100;
const SHARDS: u32 = 1_024;

/// Returns a cluster with shards of 1 to 20 GB, all of which are on the first `initial_nodes` nodes.
fn cluster(initial_nodes: usize) -> Result<Cluster, RingError> {
    let node = |id| Node {
        id,
        weight: 1.0,
        zone: format!("zone-{}", id % 5),
        is_draining: false,
        health: Health::Up,
        free_bytes: None,
    };
    let nodes: Vec<Node> = (1..=NODES).map(node).collect();
    let specs = nodes[..initial_nodes].iter().map(|node| NodeSpec {
        id: node.id,
        weight: node.weight,
        zone: node.zone.clone(),
    });
    let placement = place(&(1..=SHARDS).collect::<Vec<_>>(), &specs.collect::<Vec<_>>(), 3)?;
    let groups = placement.assignments.into_iter().map(|(id, voters)| Group {
        id,
        kind: GroupKind::Shard,
        leader: voters[0],
        voters,
        joining: Vec::new(),
        is_moving: false,
        learners: Vec::new(),
        avoided: Vec::new(),
        bytes: (1_000 + u64::from(id) * 7_919 % 19_000) * 1_000_000,
        load: u64::from(id) * 104_729 % 2_000_000,
    });
    Ok(Cluster {
        groups: groups.collect(),
        nodes,
        replication_factor: 3,
        rebalance: true,
        resize_meta: true,
    })
}

fn main() -> Result<(), RingError> {
    let mut lost_zone = cluster(100)?;
    for node in lost_zone.nodes.iter_mut().filter(|node| node.zone == "zone-0") {
        node.health = Health::Lost;
    }
    for (name, cluster) in [
        ("from equal counts to equal bytes", cluster(100)?),
        ("one node joins", cluster(99)?),
        ("97 nodes join", cluster(3)?),
        ("a zone of 20 nodes is lost", lost_zone),
    ] {
        let start = Instant::now();
        let moves = plan(&cluster)?.moves.len();
        println!("{name}: {moves} moves in {:.1?}", start.elapsed());
    }
    Ok(())
}
