//! Groups the kinds of faults into families. The faults of a family share a colour.

use crate::history::FaultKind;

/// The part of the system that a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    Power,
    Process,
    Network,
    Disk,
    Clock,
    Scarcity,
    Operation,
}

impl Family {
    pub(crate) const ALL: [Family; 7] = [
        Family::Power,
        Family::Process,
        Family::Network,
        Family::Disk,
        Family::Clock,
        Family::Scarcity,
        Family::Operation,
    ];

    /// The family of a kind.
    pub(crate) fn of(kind: FaultKind) -> Family {
        use FaultKind::*;
        match kind {
            PowerCutOne | PowerCutAll => Family::Power,
            KillLeader | KillRandom | KillAll | Pause | CrashPoint => Family::Process,
            PartitionMajority | PartitionMinority | PartitionOneWay | PartitionBridge | PartitionClients
            | FlappingLink | Delay | Loss | Duplicate | Reorder | SlowLink | ResetConnections
            | NarrowLink | DistantNode | ClosedPort | RefusedDials | FlappingPair | MtuBlackHole
            | DirectedCuts | NoDiscovery | NoKafka | StoreAway | SlowStore | LostResponses => Family::Network,
            DiskFull | SlowDisk | HungDisk | FsyncEio | TornLogTail | BitRot | WipedDisk => Family::Disk,
            ClockForward | ClockBack | ClockDrift => Family::Clock,
            FdExhaustion | CpuStarvation | MemoryPressure => Family::Scarcity,
            InterruptedSnapshot | TransferStorm | RollingRestart | Drain => Family::Operation,
        }
    }

    /// Returns the family's name on the page.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Family::Power => "power",
            Family::Process => "process",
            Family::Network => "network",
            Family::Disk => "disk",
            Family::Clock => "clock",
            Family::Scarcity => "scarcity",
            Family::Operation => "operation",
        }
    }
}

/// Returns a kind's name for display, such as "power cut all" for `power_cut_all`.
pub(crate) fn kind_name(kind: FaultKind) -> String {
    kind.name().replace('_', " ")
}
