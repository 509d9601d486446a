//! The mistakes, and the order in which the mix plays them.

use std::fmt;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::full::Full;

/// One mistake, made on a fresh cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// Nodes are restored from old images of their disks.
    Images(Images),
    /// Two nodes are restored from images that are only seconds old, while the third node is down.
    YoungImages,
    /// The nodes get empty disks one after another, each as soon as the previous node reports that it is ready.
    DisksInTurn,
    /// A clean-up deletes or shortens files.
    CleanUp(CleanUp, Reach),
    /// All disks are emptied and the cluster is bootstrapped again with the same certificates. Then one node gets its
    /// disk of the first cluster back.
    BootstrappedAgain(Newest),
    /// An operator takes one step after another on a cluster with an archive.
    Archive(Script),
    /// A resource fills up, and the operator follows its runbook. Such scenarios form the mix `full`.
    Full(Full),
}

/// The steps on a cluster with an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Script {
    /// The seed chooses the steps.
    Random,
    /// Like `Random`, but with stores of the given kind.
    RandomIn(StoreKind),
    /// The first backup after a local retention was set fails when it writes its manifest.
    ManifestRefused,
    /// An older backup is restored and then deleted, and the restored cluster's backups fail for days.
    RestoredBackupDeleted,
    /// A rehearsed restore and a copy of a data directory also use the cluster's store, and the nodes differ in their
    /// keys and stores.
    Neighbours,
}

/// Where the stores of a cluster with an archive are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreKind {
    /// In directories.
    Directory,
    /// In the mock bucket, which can also refuse some of the objects.
    Mock,
    /// In a bucket of the `minio` in `PATH`.
    Minio,
}

/// Which images are restored, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Images {
    /// How many nodes get an image.
    pub nodes: usize,
    /// In which state the nodes were copied.
    pub taken: Taken,
    /// Whether the images were taken at the same time.
    pub moments: Moments,
    /// Whether the node with the newest data is running when the others start.
    pub newest: Newest,
}

/// The state of a node whose disk is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taken {
    /// The node is stopped, and started again afterwards.
    Stopped,
    /// The node is paused, as for the snapshot of a virtual machine. It doesn't restart between the taking of the image
    /// and its restore.
    Paused,
}

/// When the images of several nodes are taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moments {
    /// All nodes are stopped or paused together.
    One,
    /// One after another, with writes between.
    Different,
}

/// Whether the node with the newest data is running when the nodes with old disks start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newest {
    /// The node is running.
    Up,
    /// The node comes back later. The other two are a majority meanwhile, and both lack acknowledged samples.
    Away,
}

/// What a clean-up does to a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CleanUp {
    /// The clean-up deletes `IDENTITY`.
    Identity,
    /// The clean-up deletes `*.log` and the journal's segments.
    LogsDeleted,
    /// The clean-up empties `*.log` and the journal's segments.
    LogsEmptied,
    /// The clean-up cuts a segment of the journal at the end of a record.
    SegmentCut,
}

/// Which nodes a clean-up affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// One node.
    One(Newest),
    /// All nodes.
    All,
}

impl Scenario {
    /// The scenarios of each kind of mistake.
    fn by_kind() -> [Vec<Scenario>; Scenario::KINDS] {
        let mut images = vec![Scenario::YoungImages];
        for nodes in 1..=3 {
            for taken in [Taken::Stopped, Taken::Paused] {
                for moments in [Moments::One, Moments::Different] {
                    for newest in [Newest::Up, Newest::Away] {
                        // Skip impossible combinations. A single image can't be taken at different moments, and if
                        // three images are taken at the same moment, no node has the newest data.
                        if !matches!(
                            (nodes, moments, newest),
                            (1, Moments::Different, _) | (3, Moments::One, Newest::Away)
                        ) {
                            images.push(Scenario::Images(Images {
                                nodes,
                                taken,
                                moments,
                                newest,
                            }));
                        }
                    }
                }
            }
        }
        let clean_ups = [
            CleanUp::Identity,
            CleanUp::LogsDeleted,
            CleanUp::LogsEmptied,
            CleanUp::SegmentCut,
        ];
        let reaches = [Reach::One(Newest::Up), Reach::One(Newest::Away), Reach::All];
        let clean_ups = clean_ups
            .into_iter()
            .flat_map(|what| reaches.map(|reach| Scenario::CleanUp(what, reach)));
        let bootstrapped_again = [Newest::Up, Newest::Away].map(Scenario::BootstrappedAgain);
        [
            vec![Scenario::DisksInTurn],
            images,
            clean_ups.collect(),
            bootstrapped_again.to_vec(),
            [
                Script::Random,
                Script::ManifestRefused,
                Script::RestoredBackupDeleted,
                Script::Neighbours,
            ]
            .map(Scenario::Archive)
            .to_vec(),
        ]
    }

    /// The number of kinds of mistakes. A [`Scenario::round`] begins with one scenario of each kind.
    pub const KINDS: usize = 5;

    /// Returns every scenario of the mix `operator` once, in an order that depends on the seed. Consecutive scenarios
    /// are of different kinds, as long as several kinds are left.
    pub fn round(seed: u64) -> Vec<Scenario> {
        Scenario::in_turn(Scenario::by_kind(), seed)
    }

    /// Like `round`, but for the mix `full`.
    pub fn round_of_full(seed: u64) -> Vec<Scenario> {
        let kinds = Full::by_kind().map(|kind| kind.into_iter().map(Scenario::Full).collect());
        Scenario::in_turn(kinds, seed)
    }

    fn in_turn(mut kinds: [Vec<Scenario>; Scenario::KINDS], seed: u64) -> Vec<Scenario> {
        let mut rng = StdRng::seed_from_u64(seed);
        kinds.iter_mut().for_each(|scenarios| scenarios.shuffle(&mut rng));
        let mut round = Vec::new();
        while kinds.iter().any(|scenarios| !scenarios.is_empty()) {
            round.extend(kinds.iter_mut().filter_map(Vec::pop));
        }
        round
    }

    /// Every scenario of both mixes.
    pub fn all() -> impl Iterator<Item = Scenario> {
        let full = Full::by_kind().into_iter().flatten().map(Scenario::Full);
        Scenario::by_kind().into_iter().flatten().chain(full)
    }

    /// The scenario of this name.
    pub fn named(name: &str) -> Option<Scenario> {
        Scenario::all().find(|scenario| scenario.to_string() == name)
    }
}

/// Formats the scenario's name, such as `images-2-paused-apart-away`.
impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let away = |newest| match newest {
            Newest::Up => "",
            Newest::Away => "-away",
        };
        match *self {
            Scenario::Images(images) => {
                let taken = match images.taken {
                    Taken::Stopped => "stopped",
                    Taken::Paused => "paused",
                };
                let apart = match images.moments {
                    Moments::One => "",
                    Moments::Different => "-apart",
                };
                write!(f, "images-{}-{taken}{apart}{}", images.nodes, away(images.newest))
            }
            Scenario::YoungImages => f.write_str("images-2-young-away"),
            Scenario::DisksInTurn => f.write_str("disks-in-turn"),
            Scenario::CleanUp(what, reach) => {
                let what = match what {
                    CleanUp::Identity => "identity-deleted",
                    CleanUp::LogsDeleted => "logs-deleted",
                    CleanUp::LogsEmptied => "logs-emptied",
                    CleanUp::SegmentCut => "segment-cut",
                };
                match reach {
                    Reach::One(newest) => write!(f, "{what}-1{}", away(newest)),
                    Reach::All => write!(f, "{what}-3"),
                }
            }
            Scenario::BootstrappedAgain(newest) => write!(f, "bootstrapped-again{}", away(newest)),
            Scenario::Full(full) => full.fmt(f),
            Scenario::Archive(script) => f.write_str(match script {
                Script::Random => "archive-steps",
                Script::RandomIn(StoreKind::Directory) => "archive-steps-in-directories",
                Script::RandomIn(StoreKind::Mock) => "archive-steps-in-the-mock",
                Script::RandomIn(StoreKind::Minio) => "archive-steps-in-minio",
                Script::ManifestRefused => "archive-manifest-refused",
                Script::RestoredBackupDeleted => "archive-backup-deleted",
                Script::Neighbours => "archive-neighbours",
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_every_scenario_once_and_begins_with_every_kind() {
        let round = Scenario::round(7);
        let both = [round.clone(), Scenario::round_of_full(7)].concat();
        assert_eq!(both.len(), Scenario::all().count());
        assert!(Scenario::all().all(|scenario| both.contains(&scenario)));
        for kind in Scenario::by_kind() {
            assert!(
                round[..Scenario::KINDS]
                    .iter()
                    .any(|scenario| kind.contains(scenario))
            );
        }
        assert_eq!(round, Scenario::round(7));
        assert_ne!(round, Scenario::round(8));
    }

    #[test]
    fn each_scenario_is_found_by_its_name() {
        for scenario in Scenario::all() {
            assert_eq!(Scenario::named(&scenario.to_string()), Some(scenario));
        }
    }
}
