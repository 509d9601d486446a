//! Uses a seed to generate the steps of an operator, and the accidents that happen to a cluster.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// The nodes that have `peers` at first. The others join.
pub(super) const INITIAL_MEMBERS: u64 = 3;

#[derive(Debug, Clone)]
pub(super) enum Step {
    Stop(u64),
    /// Starts every node that doesn't run, with whatever is mounted.
    StartAll,
    /// Restarts these nodes without their volumes.
    StartEmpty(Vec<u64>),
    /// After a power cut, the initial members start without their volumes, and the other nodes start later.
    PowerCut,
    /// Restarts these nodes with their volumes.
    BringBack(Vec<u64>),
    /// The node's volume is gone for good.
    LoseDisk(u64),
    /// Recovers the cluster from these nodes, and gives up all other nodes.
    Recover(Vec<u64>),
    /// Restores a backup into empty directories. `age` is the number of backups that are newer than the restored
    /// backup. The node `forgotten` is at first started without the flag for the restore.
    Restore {
        age: usize,
        forgotten: Option<u64>,
    },
    TakeOver,
    BackUp,
    /// Lets this many hours pass, in which backups are made and thinned.
    Thin(i64),
    /// Moves to a new CA. The first attempt may lack the cluster's id.
    RenewCa {
        forgets_id: bool,
    },
    /// Restarts the nodes with clocks that are wrong by this many years.
    SetClock(i64),
}

#[derive(Debug)]
pub(super) struct Sequence {
    pub(super) nodes: u64,
    pub(super) replication_factor: u32,
    /// The value of `allow_bootstrap` once the cluster exists.
    pub(super) allows_bootstrap: bool,
    /// Each step, and whether the operator waits for its effects.
    pub(super) steps: Vec<(Step, bool)>,
}

impl Sequence {
    pub(super) fn of(seed: u64) -> Sequence {
        let mut random = StdRng::seed_from_u64(seed);
        let nodes = random.random_range(INITIAL_MEMBERS..=5);
        let steps =
            (0..random.random_range(5..=10)).map(|_| (step(&mut random, nodes), random.random_bool(0.8)));
        Sequence {
            nodes,
            steps: steps.collect(),
            replication_factor: if random.random_bool(0.3) { 1 } else { 3 },
            allows_bootstrap: random.random_bool(0.8),
        }
    }
}

fn step(random: &mut StdRng, nodes: u64) -> Step {
    let node = random.random_range(1..=nodes);
    let some = Vec::from_iter((1..=nodes).filter(|other| *other == node || random.random_bool(0.25)));
    match random.random_range(0..24) {
        0..2 => Step::Stop(node),
        2..4 => Step::StartAll,
        4..7 => Step::StartEmpty(some),
        7 => Step::StartEmpty((1..=INITIAL_MEMBERS).collect()),
        8..11 => Step::BringBack(some),
        11 => Step::LoseDisk(node),
        12..14 => Step::Recover(some),
        14 => Step::Restore {
            age: random.random_range(0..3),
            forgotten: random.random_bool(0.3).then_some(node),
        },
        15 => Step::TakeOver,
        16 => Step::BackUp,
        17..19 => Step::Thin(random.random_range(1..60)),
        19 => Step::RenewCa {
            forgets_id: random.random(),
        },
        20..22 => Step::PowerCut,
        _ => Step::SetClock([-3, 0, 3, 3][random.random_range(0..4)]),
    }
}
