//! How shortages are reported to peers and to clients.

use quorate_api::{ApiError, Shortage};
use quorate_proto::{ErrorCode, internal};

/// How long senders are asked to wait.
const RETRY_AFTER_MS: u64 = 2_000;

/// The voters of a group that have no room for its data.
#[derive(Debug, Default)]
pub(super) struct Shortfall {
    /// The nodes that respond, each with its shortage.
    pub(super) short: Vec<(u64, Shortage)>,
    /// The nodes that don't respond.
    pub(super) absent: Vec<u64>,
}

impl Shortfall {
    /// Returns the error for a write to the group named `group`. The message names each node, the resource that it
    /// lacks, and a remedy.
    pub(super) fn refusal(&self, group: &str) -> ApiError {
        let mut remedies = Vec::new();
        if !self.absent.is_empty() {
            remedies.push("Start the nodes that are down");
        }
        for (_, shortage) in &self.short {
            if !remedies.contains(&shortage.remedy()) {
                remedies.push(shortage.remedy());
            }
        }
        self.error(format!(
            "{group} has no room: {}. {}",
            self.causes(),
            remedies.join(". ")
        ))
    }

    /// Like `refusal`, but for a group that commits nothing, so that no deletion can help.
    pub(super) fn stall(&self, group: &str) -> ApiError {
        let resource = match self.worst() {
            Shortage::Disk => "disk space",
            Shortage::Memory | Shortage::MemoryForRecords => "memory",
        };
        self.error(format!(
            "{group} commits nothing, not even a deletion: {}. Add {resource} there, or start the nodes that are down",
            self.causes()
        ))
    }

    fn causes(&self) -> String {
        let mut causes = Vec::new();
        for (node, shortage) in &self.short {
            causes.push(format!("node {node} {}", shortage.predicate()));
        }
        for node in &self.absent {
            causes.push(format!("node {node} doesn't respond"));
        }
        causes.join("; ")
    }

    fn worst(&self) -> Shortage {
        let shortages = self.short.iter().map(|(_, shortage)| *shortage);
        shortages.max().unwrap_or(Shortage::Disk)
    }

    fn error(&self, what: String) -> ApiError {
        let code = match self.worst() {
            Shortage::Disk => ErrorCode::DiskReserve,
            Shortage::Memory | Shortage::MemoryForRecords => ErrorCode::Overloaded,
        };
        ApiError::new(code, what).retry_after(RETRY_AFTER_MS)
    }
}

/// The value of the field `shortage` in messages between nodes.
pub fn shortage_to_proto(shortage: Option<Shortage>) -> i32 {
    let value = match shortage {
        None => internal::Shortage::None,
        Some(Shortage::MemoryForRecords) => internal::Shortage::MemoryForRecords,
        Some(Shortage::Memory) => internal::Shortage::Memory,
        Some(Shortage::Disk) => internal::Shortage::Disk,
    };
    value.into()
}

/// The inverse of [`shortage_to_proto`]. A node that doesn't set the field counts as having room.
pub fn shortage_from_proto(value: internal::Shortage) -> Option<Shortage> {
    match value {
        internal::Shortage::Unspecified | internal::Shortage::None => None,
        internal::Shortage::MemoryForRecords => Some(Shortage::MemoryForRecords),
        internal::Shortage::Memory => Some(Shortage::Memory),
        internal::Shortage::Disk => Some(Shortage::Disk),
    }
}
