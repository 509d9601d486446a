//! Which kinds of faults run together.

use std::time::Duration;

use crate::history::FaultKind::{self, *};
use crate::testbed::Wire;

/// A set of faults for one run, and the configuration of the cluster that they need.
#[derive(Debug, Clone, Copy)]
pub struct Mix {
    /// The name in `--mixes` and in the results.
    pub name: &'static str,
    /// The kinds of faults. Each has to be injected at least once.
    pub kinds: &'static [FaultKind],
    /// The maximum number of faults that run at the same time. Each *lane* is a thread that runs one fault at a time.
    pub lanes: usize,
    /// The kind of network between the nodes. Only `Wire::Switch` can delay, lose, duplicate and reorder packets.
    pub wire: Wire,
    /// Whether flushes are frequent and logs small. The entries that a node has missed are then soon purged from the
    /// other nodes' logs, so that it needs a snapshot.
    pub small_logs: bool,
    /// Longest pause between two faults of a lane.
    pub max_gap: Duration,
    /// Whether the load consists of months of short-lived series with a changing retention, instead of many current
    /// samples.
    pub months: bool,
    /// Whether the cluster has a store, and continually runs backups that move old samples, spans and lines to the
    /// archive in that store.
    pub archive: bool,
    /// If it is `Some(n)`, availability is checked, and every nth fault runs alone and lasts long enough for that.
    pub lasting_every: Option<u64>,
}

impl Mix {
    /// Whether the nodes need the binary that has crash points.
    pub fn has_crash_points(&self) -> bool {
        self.kinds.contains(&FaultKind::CrashPoint)
    }
}

/// The number of lanes for mixes whose faults must not overlap, so that each is measured undisturbed.
const ALONE: usize = 1;
const OVERLAP: usize = 3;
const GAP: Duration = Duration::from_millis(2_500);
const SHORT_GAP: Duration = Duration::from_millis(600);

/// Returns a mix whose faults may overlap, on a bridged network and with logs of the usual length.
const fn mix(name: &'static str, kinds: &'static [FaultKind]) -> Mix {
    Mix {
        name,
        kinds,
        lanes: OVERLAP,
        wire: Wire::Bridge,
        small_logs: false,
        max_gap: GAP,
        months: false,
        archive: false,
        lasting_every: None,
    }
}

/// The mixes that `make jepsen` runs in turn.
pub const ROTATION: [Mix; 14] = [
    Mix {
        lanes: ALONE,
        ..mix("kills", &[KillLeader])
    },
    mix(
        "processes",
        &[
            KillLeader,
            KillRandom,
            KillAll,
            Pause,
            RollingRestart,
            CpuStarvation,
        ],
    ),
    Mix {
        lanes: 2,
        max_gap: SHORT_GAP,
        ..mix("power", &[PowerCutAll, PowerCutOne, KillLeader, SlowDisk])
    },
    Mix {
        max_gap: SHORT_GAP,
        lasting_every: Some(5),
        ..mix(
            "partitions",
            &[
                PartitionMajority,
                PartitionMinority,
                PartitionOneWay,
                PartitionBridge,
                PartitionClients,
                FlappingLink,
                ResetConnections,
                SlowLink,
                KillRandom,
            ],
        )
    },
    Mix {
        wire: Wire::Switch,
        lasting_every: Some(5),
        ..mix(
            "wire",
            &[Delay, Loss, Duplicate, Reorder, PartitionMinority, KillLeader],
        )
    },
    AVAILABILITY,
    mix(
        "clocks",
        &[
            ClockForward,
            ClockBack,
            ClockDrift,
            Pause,
            TransferStorm,
            KillLeader,
        ],
    ),
    Mix {
        small_logs: true,
        ..mix(
            "disks",
            &[
                DiskFull,
                SlowDisk,
                HungDisk,
                FsyncEio,
                PowerCutOne,
                PartitionMajority,
            ],
        )
    },
    Mix {
        small_logs: true,
        ..mix(
            "damage",
            &[TornLogTail, BitRot, WipedDisk, KillRandom, PowerCutAll],
        )
    },
    Mix {
        small_logs: true,
        ..mix(
            "snapshots",
            &[InterruptedSnapshot, WipedDisk, KillLeader, PartitionOneWay],
        )
    },
    mix(
        "leadership",
        &[TransferStorm, RollingRestart, PartitionOneWay, Pause, KillLeader],
    ),
    Mix {
        small_logs: true,
        ..mix(
            "resources",
            &[
                FdExhaustion,
                MemoryPressure,
                CpuStarvation,
                SlowDisk,
                DiskFull,
                KillRandom,
                Pause,
            ],
        )
    },
    MONTHS,
    Mix {
        wire: Wire::Switch,
        small_logs: true,
        max_gap: SHORT_GAP,
        ..mix(
            "everything",
            &[
                KillLeader,
                KillRandom,
                KillAll,
                PowerCutOne,
                PowerCutAll,
                PartitionMajority,
                PartitionMinority,
                PartitionOneWay,
                PartitionBridge,
                PartitionClients,
                FlappingLink,
                Delay,
                Loss,
                Duplicate,
                Reorder,
                SlowLink,
                ResetConnections,
                NarrowLink,
                DistantNode,
                ClosedPort,
                RefusedDials,
                FlappingPair,
                MtuBlackHole,
                DirectedCuts,
                NoDiscovery,
                NoKafka,
                Pause,
                ClockForward,
                ClockBack,
                ClockDrift,
                DiskFull,
                SlowDisk,
                HungDisk,
                FsyncEio,
                TornLogTail,
                BitRot,
                WipedDisk,
                InterruptedSnapshot,
                TransferStorm,
                RollingRestart,
                FdExhaustion,
                MemoryPressure,
                CpuStarvation,
            ],
        )
    },
];

/// The mix of partial network failures, one fault at a time. Each fault lasts long enough for availability to be
/// checked.
pub const AVAILABILITY: Mix = Mix {
    lanes: ALONE,
    wire: Wire::Switch,
    lasting_every: Some(1),
    ..mix(
        "availability",
        &[
            NarrowLink,
            DistantNode,
            ClosedPort,
            RefusedDials,
            FlappingPair,
            MtuBlackHole,
            DirectedCuts,
            NoDiscovery,
            NoKafka,
            PartitionBridge,
        ],
    )
};

/// The mix that tests retention, backfill, deletions and a series limit, while replicas die, fall behind and are
/// rebuilt from snapshots.
pub const MONTHS: Mix = Mix {
    lanes: 2,
    months: true,
    ..mix(
        "months",
        &[
            KillLeader,
            KillRandom,
            PowerCutOne,
            PowerCutAll,
            PartitionMajority,
            PartitionMinority,
            WipedDisk,
            InterruptedSnapshot,
        ],
    )
};

/// Crashes at named places of the code. Needs a binary that has such places.
pub const CRASH_POINTS: Mix = Mix {
    lanes: 2,
    small_logs: true,
    max_gap: SHORT_GAP,
    ..mix("crash-points", &[CrashPoint, KillLeader, PartitionMinority])
};

/// Months of history, spans and lines with an archive, while its store fails and nodes die at each step of archiving.
/// Needs a binary with crash points.
pub const ARCHIVE: Mix = Mix {
    lanes: 2,
    archive: true,
    // Use long pauses, because backups need some time without faults.
    max_gap: Duration::from_secs(6),
    ..mix(
        "archive",
        &[
            StoreAway,
            SlowStore,
            LostResponses,
            KillLeader,
            PowerCutAll,
            PartitionMinority,
            WipedDisk,
            Drain,
            // One crash for each step of archiving.
            CrashPoint,
            CrashPoint,
            CrashPoint,
            CrashPoint,
            CrashPoint,
            CrashPoint,
            CrashPoint,
        ],
    )
};

/// Nothing but power cuts of all voters, back to back.
pub const POWER_CUTS: Mix = Mix {
    lanes: ALONE,
    ..mix("power-cuts", &[PowerCutAll])
};

/// The faults that fit into a test of one minute.
pub const CHAOS: Mix = Mix {
    small_logs: true,
    max_gap: SHORT_GAP,
    ..mix(
        "chaos",
        &[
            PowerCutAll,
            KillLeader,
            PartitionMinority,
            PartitionOneWay,
            PartitionClients,
            ResetConnections,
            Pause,
            ClockForward,
            SlowDisk,
            FsyncEio,
            TornLogTail,
            TransferStorm,
        ],
    )
};

/// Returns the mix with this name.
pub fn by_name(name: &str) -> Option<Mix> {
    let special = [ARCHIVE, CRASH_POINTS, POWER_CUTS, CHAOS];
    ROTATION.into_iter().chain(special).find(|mix| mix.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_found() {
        for mix in ROTATION {
            assert_eq!(
                by_name(mix.name).map(|found| found.kinds),
                Some(mix.kinds),
                "{}",
                mix.name
            );
        }
        assert!(by_name("weather").is_none());
    }

    #[test]
    fn a_round_of_the_archive_has_a_crash_for_each_step() {
        let crashes = ARCHIVE.kinds.iter().filter(|kind| **kind == CrashPoint);
        assert_eq!(crashes.count(), crate::nemesis::crash::WHILE_ARCHIVING.len());
    }

    #[test]
    fn only_a_switch_disturbs_packets() {
        for mix in ROTATION.into_iter().chain([CRASH_POINTS, POWER_CUTS, CHAOS]) {
            let disturbs = [Delay, Loss, Duplicate, Reorder, DistantNode]
                .iter()
                .any(|kind| mix.kinds.contains(kind));
            assert!(!disturbs || matches!(mix.wire, Wire::Switch), "{}", mix.name);
        }
    }

    #[test]
    fn the_rotation_leaves_nothing_out() {
        let everything = ROTATION[ROTATION.len() - 1].kinds;
        for mix in ROTATION {
            for kind in mix.kinds {
                assert!(everything.contains(kind), "{kind:?} of {}", mix.name);
                assert_ne!(*kind, CrashPoint, "only a special binary has it");
            }
        }
    }
}
