//! The resources that a node can run short of.

/// Why a node has no room for more data. Later variants are worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shortage {
    /// The node is close to its memory budget, so it has no room for spans and log lines.
    MemoryForRecords,
    /// The node has exceeded its memory budget, and hasn't dropped well below it since.
    Memory,
    /// The node's free disk space is below the reserve.
    Disk,
}

impl Shortage {
    /// Describes the shortage as the rest of a sentence that begins with the node, such as "has less free disk space
    /// than disk_reserve_bytes".
    pub fn predicate(self) -> &'static str {
        match self {
            Shortage::MemoryForRecords => {
                "uses more than 80 % of memory.budget_bytes, and keeps the rest for samples"
            }
            Shortage::Memory => "has exceeded memory.budget_bytes, and still uses more than 90 % of it",
            Shortage::Disk => "has less free disk space than disk_reserve_bytes",
        }
    }

    /// Returns what an operator can do about the shortage, as a sentence without its full stop.
    pub fn remedy(self) -> &'static str {
        match self {
            Shortage::MemoryForRecords | Shortage::Memory => {
                "Raise memory.budget_bytes, or delete series or rules of the tenant that has grown, as the runbook QuorateMemoryShort shows"
            }
            Shortage::Disk => "Add disk space, delete data, or shorten the retention",
        }
    }
}

/// Whether the free space of a disk is less than twice its reserve. The node then purges its Raft logs early, and the
/// status shows a warning.
pub fn is_disk_low(free_bytes: u64, reserve_bytes: u64) -> bool {
    free_bytes / 2 < reserve_bytes
}
