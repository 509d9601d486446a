//! The steps that an operator takes on a cluster with an archive, and the sequences of steps that seeds generate.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::operator::scenarios::{Script, StoreKind};

/// Why a backup fails. Only the mock bucket has such faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The bucket refuses the data objects.
    Objects,
    /// The bucket accepts everything but the manifest.
    Manifest,
}

/// How an operator overrides the cluster's refusal to write backups to a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Overruling {
    /// `quorate backup create --take-over`.
    Flag,
    /// `quorate backup take-over`, and then `quorate backup accept-store`.
    Commands,
}

/// How a backup to `store.url` is requested.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Request {
    pub(super) overruling: Option<Overruling>,
    pub(super) obstacle: Option<Obstacle>,
}

/// One step of an operator. A step names a store by a number. The number is taken modulo the number of choices, which
/// are the existing stores and one additional empty location.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// Imports samples into old days, and writes spans and lines.
    Write,
    /// Deletes the oldest batch of each signal.
    Delete {
        backs_up: bool,
    },
    /// Sets or unsets the local retentions of samples, spans and lines.
    SetLocal([bool; 3]),
    BackUp(Request),
    /// Makes backups until each signal has data that exists only in the store.
    Archive,
    /// Reads while the store is unavailable.
    ReadWithoutStore,
    /// `quorate backup create --to`.
    BackUpTo(usize),
    /// `quorate backup copy`.
    CopyTo {
        store: usize,
        deletes: bool,
    },
    /// A bit flips in the object with this number. The store is read, copied and checked, and then the object is
    /// repaired.
    Damage(usize),
    /// Deletes all backups but the newest, including the last backups of former histories.
    DeleteBackups,
    /// Lets the schedule make backups until one of them has been pruned.
    Thin,
    /// Lets days pass with one backup each day, until the collector has deleted every object that it is allowed to.
    PassDays(Request),
    /// Changes `store.url`. If the next backup is refused, the operator either copies the old store to the new one, or
    /// goes back to the old store.
    ChangeStore {
        to: usize,
        copies_first: bool,
        overruling: Option<Overruling>,
        goes_back: bool,
    },
    RotateKey,
    /// All disks are lost, and a backup is restored from the cluster's store or from another. `age` is the maximum
    /// number of newer backups to skip.
    Restore {
        from: Option<usize>,
        age: usize,
        doubles_shards: bool,
    },
    /// All nodes but the first are lost.
    Recover,
    /// Like `Recover`, but the other nodes have first archived data while the first node was down.
    RecoverStale,
    /// A second cluster with a newer key is restored from the store, and tries to make a backup there.
    Rehearse,
    /// Backups are made while one node lacks the new key that the others have.
    MixKeys,
    /// Data becomes due for archiving while the first node uses the store, and the others use a copy of it.
    SplitStores,
    /// A node is started on a copy of a data directory and read, as the manual describes. Then it gets the cluster's
    /// `store.url`, and must not be able to make a backup there.
    ReadOldDirectory,
}

#[derive(Debug)]
pub(super) struct Sequence {
    pub(super) nodes: u64,
    pub(super) store_kind: StoreKind,
    pub(super) steps: Vec<Step>,
}

const SET_ALL: Step = Step::SetLocal([true; 3]);
const TAKE_OVER: Request = Request {
    overruling: Some(Overruling::Flag),
    obstacle: None,
};

fn restore(age: usize) -> Step {
    Step::Restore {
        from: None,
        age,
        doubles_shards: false,
    }
}

impl Sequence {
    pub(super) fn of(script: Script, seed: u64) -> Sequence {
        let failing = |obstacle| Request {
            obstacle: Some(obstacle),
            ..TAKE_OVER
        };
        let steps = match script {
            Script::Random => return Sequence::random(seed),
            Script::RandomIn(store_kind) => {
                return Sequence {
                    store_kind,
                    ..Sequence::random(seed)
                };
            }
            Script::ManifestRefused => vec![
                Step::Write,
                SET_ALL,
                Step::BackUp(failing(Obstacle::Manifest)),
                Step::ReadWithoutStore,
                Step::Archive,
            ],
            Script::Neighbours => return Sequence::with_neighbours(),
            // In this script, later backups rewrite the archived days. So once the restored backup is deleted, no
            // backup refers to the items that the restored cluster uses.
            Script::RestoredBackupDeleted => vec![
                Step::Write,
                SET_ALL,
                Step::Archive,
                // Make one more backup, which is the one that is restored later. The backup that archives a day is
                // unsuitable, because it still has that day as local data.
                Step::BackUp(TAKE_OVER),
                Step::Delete { backs_up: false },
                Step::BackUp(TAKE_OVER),
                Step::BackUp(TAKE_OVER),
                restore(2),
                Step::DeleteBackups,
                Step::PassDays(failing(Obstacle::Objects)),
            ],
        };
        Sequence {
            nodes: 1,
            store_kind: StoreKind::Mock,
            steps,
        }
    }

    fn with_neighbours() -> Sequence {
        Sequence {
            nodes: 3,
            store_kind: StoreKind::Directory,
            steps: vec![
                Step::Write,
                SET_ALL,
                Step::Archive,
                Step::Rehearse,
                Step::MixKeys,
                Step::SplitStores,
                Step::ReadOldDirectory,
                Step::Damage(0),
                Step::RecoverStale,
            ],
        }
    }

    /// Returns a random sequence. It begins by archiving data. In the end, the collector deletes unreferenced objects,
    /// and the store alone has to be enough for a restore.
    fn random(seed: u64) -> Sequence {
        let mut rng = StdRng::seed_from_u64(seed);
        let nodes = if rng.random_ratio(1, 3) { 3 } else { 1 };
        let mut steps = vec![Step::Write, SET_ALL, Step::Archive];
        for _ in 0..rng.random_range(8..=12) {
            steps.push(step(&mut rng, nodes));
        }
        steps.extend([Step::DeleteBackups, Step::PassDays(TAKE_OVER), restore(0)]);
        Sequence {
            nodes,
            store_kind: if rng.random_ratio(2, 3) {
                StoreKind::Mock
            } else {
                StoreKind::Directory
            },
            steps,
        }
    }
}

fn step(rng: &mut StdRng, nodes: u64) -> Step {
    let store = rng.random_range(0..12);
    let obstacles = [Obstacle::Objects, Obstacle::Manifest];
    let overrulings = [Overruling::Flag, Overruling::Commands];
    let request = Request {
        overruling: overrulings.get(rng.random_range(0..3)).copied(),
        obstacle: obstacles.get(rng.random_range(0..8)).copied(),
    };
    match rng.random_range(0..if nodes > 1 { 41 } else { 28 }) {
        0..2 => Step::Write,
        2..5 => Step::Delete {
            backs_up: rng.random_ratio(1, 3),
        },
        5..7 => Step::SetLocal(rng.random()),
        7..10 => Step::BackUp(request),
        10 => Step::ReadWithoutStore,
        11 => Step::BackUpTo(store),
        12 | 25 => Step::CopyTo {
            store,
            deletes: rng.random(),
        },
        13 => Step::DeleteBackups,
        14 => Step::Thin,
        15..17 => Step::PassDays(request),
        17..20 => Step::ChangeStore {
            to: store,
            copies_first: rng.random(),
            overruling: overrulings.get(rng.random_range(0..4)).copied(),
            goes_back: rng.random_ratio(1, 3),
        },
        20 => Step::RotateKey,
        21..24 => Step::Restore {
            from: rng.random_bool(0.5).then_some(store),
            age: rng.random_range(0..3),
            doubles_shards: rng.random_ratio(1, 3),
        },
        24 => Step::Rehearse,
        26..28 => Step::Damage(rng.random_range(0..1_000)),
        28..30 => Step::MixKeys,
        30..32 => Step::SplitStores,
        32..34 => Step::ReadOldDirectory,
        34..38 => Step::RecoverStale,
        _ => Step::Recover,
    }
}
