//! The kinds and phases of faults, as a history records them.

use serde::{Deserialize, Serialize};

/// What is done to a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// SIGKILL of a node that leads.
    KillLeader,
    /// SIGKILL of any node.
    KillRandom,
    /// SIGKILL of all nodes at once.
    KillAll,
    /// One node loses what it has not synced.
    PowerCutOne,
    /// All nodes lose what they have not synced, at once.
    PowerCutAll,
    /// A partition that leaves the leader on the majority side.
    PartitionMajority,
    /// A partition that leaves the leader on the minority side.
    PartitionMinority,
    /// One direction of a link is cut.
    PartitionOneWay,
    /// A partition into two halves that can't reach each other, although one node reaches both.
    PartitionBridge,
    /// Clients don't reach a node that its peers reach.
    PartitionClients,
    /// A link goes down and up again many times a second.
    FlappingLink,
    /// Packets are late.
    Delay,
    /// Packets are lost.
    Loss,
    /// Packets come twice.
    Duplicate,
    /// Packets come in another order.
    Reorder,
    /// A node can send only at a low rate.
    SlowLink,
    /// Connections are reset, again and again.
    ResetConnections,
    /// A node has 1 Mbit/s to and from the others.
    NarrowLink,
    /// A node is a long round trip away from the others.
    DistantNode,
    /// A node's port can't be dialled, but open connections keep working.
    ClosedPort,
    /// Dials in one direction are refused, and their open connections are reset.
    RefusedDials,
    /// The link between two nodes fails and works in turn, for up to a few seconds each time.
    FlappingPair,
    /// The links of a node drop large packets.
    MtuBlackHole,
    /// Arbitrary directed links between nodes lose all packets or refuse dials.
    DirectedCuts,
    /// One node restarts and can't reach the discovery server.
    NoDiscovery,
    /// One node can't reach the Kafka brokers.
    NoKafka,
    /// A process is paused for longer than its lease.
    Pause,
    /// The wall clock jumps ahead.
    ClockForward,
    /// The wall clock jumps back.
    ClockBack,
    /// A node's clock runs faster or slower than real time.
    ClockDrift,
    /// No space is left.
    DiskFull,
    /// Every sync takes long.
    SlowDisk,
    /// No sync returns.
    HungDisk,
    /// A sync fails.
    FsyncEio,
    /// The end of the log is gone or damaged when a node starts.
    TornLogTail,
    /// Bits of a file are flipped while the node is down.
    BitRot,
    /// A node comes back with an empty disk.
    WipedDisk,
    /// A snapshot's sender or receiver dies during the transfer.
    InterruptedSnapshot,
    /// Leadership is transferred again and again.
    TransferStorm,
    /// All nodes are restarted in order, one after another.
    RollingRestart,
    /// No file descriptor is left.
    FdExhaustion,
    /// A process gets a fraction of a core.
    CpuStarvation,
    /// A process crashes at a named point in its code.
    CrashPoint,
    /// Memory is short.
    MemoryPressure,
    /// The store of backups and the archive doesn't respond, or fails every request.
    StoreAway,
    /// Requests to the store take long.
    SlowStore,
    /// Requests to the store take effect, and get no response.
    LostResponses,
    /// All replicas move off a node, and back.
    Drain,
}

impl FaultKind {
    /// Every kind.
    pub const ALL: [FaultKind; 48] = [
        FaultKind::KillLeader,
        FaultKind::KillRandom,
        FaultKind::KillAll,
        FaultKind::PowerCutOne,
        FaultKind::PowerCutAll,
        FaultKind::PartitionMajority,
        FaultKind::PartitionMinority,
        FaultKind::PartitionOneWay,
        FaultKind::PartitionBridge,
        FaultKind::PartitionClients,
        FaultKind::FlappingLink,
        FaultKind::Delay,
        FaultKind::Loss,
        FaultKind::Duplicate,
        FaultKind::Reorder,
        FaultKind::SlowLink,
        FaultKind::ResetConnections,
        FaultKind::NarrowLink,
        FaultKind::DistantNode,
        FaultKind::ClosedPort,
        FaultKind::RefusedDials,
        FaultKind::FlappingPair,
        FaultKind::MtuBlackHole,
        FaultKind::DirectedCuts,
        FaultKind::NoDiscovery,
        FaultKind::NoKafka,
        FaultKind::Pause,
        FaultKind::ClockForward,
        FaultKind::ClockBack,
        FaultKind::ClockDrift,
        FaultKind::DiskFull,
        FaultKind::SlowDisk,
        FaultKind::HungDisk,
        FaultKind::FsyncEio,
        FaultKind::TornLogTail,
        FaultKind::BitRot,
        FaultKind::WipedDisk,
        FaultKind::InterruptedSnapshot,
        FaultKind::TransferStorm,
        FaultKind::RollingRestart,
        FaultKind::FdExhaustion,
        FaultKind::CpuStarvation,
        FaultKind::CrashPoint,
        FaultKind::MemoryPressure,
        FaultKind::StoreAway,
        FaultKind::SlowStore,
        FaultKind::LostResponses,
        FaultKind::Drain,
    ];

    /// Returns the kind's name in a history, such as `kill_leader`.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::KillLeader => "kill_leader",
            FaultKind::KillRandom => "kill_random",
            FaultKind::KillAll => "kill_all",
            FaultKind::PowerCutOne => "power_cut_one",
            FaultKind::PowerCutAll => "power_cut_all",
            FaultKind::PartitionMajority => "partition_majority",
            FaultKind::PartitionMinority => "partition_minority",
            FaultKind::PartitionOneWay => "partition_one_way",
            FaultKind::PartitionBridge => "partition_bridge",
            FaultKind::PartitionClients => "partition_clients",
            FaultKind::FlappingLink => "flapping_link",
            FaultKind::Delay => "delay",
            FaultKind::Loss => "loss",
            FaultKind::Duplicate => "duplicate",
            FaultKind::Reorder => "reorder",
            FaultKind::SlowLink => "slow_link",
            FaultKind::ResetConnections => "reset_connections",
            FaultKind::NarrowLink => "narrow_link",
            FaultKind::DistantNode => "distant_node",
            FaultKind::ClosedPort => "closed_port",
            FaultKind::RefusedDials => "refused_dials",
            FaultKind::FlappingPair => "flapping_pair",
            FaultKind::MtuBlackHole => "mtu_black_hole",
            FaultKind::DirectedCuts => "directed_cuts",
            FaultKind::NoDiscovery => "no_discovery",
            FaultKind::NoKafka => "no_kafka",
            FaultKind::Pause => "pause",
            FaultKind::ClockForward => "clock_forward",
            FaultKind::ClockBack => "clock_back",
            FaultKind::ClockDrift => "clock_drift",
            FaultKind::DiskFull => "disk_full",
            FaultKind::SlowDisk => "slow_disk",
            FaultKind::HungDisk => "hung_disk",
            FaultKind::FsyncEio => "fsync_eio",
            FaultKind::TornLogTail => "torn_log_tail",
            FaultKind::BitRot => "bit_rot",
            FaultKind::WipedDisk => "wiped_disk",
            FaultKind::InterruptedSnapshot => "interrupted_snapshot",
            FaultKind::TransferStorm => "transfer_storm",
            FaultKind::RollingRestart => "rolling_restart",
            FaultKind::FdExhaustion => "fd_exhaustion",
            FaultKind::CpuStarvation => "cpu_starvation",
            FaultKind::CrashPoint => "crash_point",
            FaultKind::MemoryPressure => "memory_pressure",
            FaultKind::StoreAway => "store_away",
            FaultKind::SlowStore => "slow_store",
            FaultKind::LostResponses => "lost_responses",
            FaultKind::Drain => "drain",
        }
    }

    /// The kind of this name.
    pub fn from_name(name: &str) -> Option<FaultKind> {
        FaultKind::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

/// Whether a line of the history marks the beginning or the end of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The fault is about to be injected.
    Begin,
    /// The fault is healed. Cut links work again, and killed nodes run and listen.
    End,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_those_of_the_history() {
        let mut names = BTreeSet::new();
        for kind in FaultKind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
            assert_eq!(FaultKind::from_name(kind.name()), Some(kind));
            names.insert(kind.name());
        }
        assert_eq!(names.len(), FaultKind::ALL.len());
    }
}
