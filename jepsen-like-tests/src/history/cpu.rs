//! Samples of which processes used the machine's processors.

use serde::{Deserialize, Serialize};

/// The use of the processors that a run may use, from `since_us` until the sample was recorded. Times are summed over
/// the processors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CpuSample {
    /// When the previous sample was taken, since the history's start.
    pub since_us: u64,
    /// The number of processors.
    pub cpus: u64,
    /// The time of the processes that the run has started: the nodes, and tools such as the Kafka brokers.
    pub nodes_us: u64,
    /// How long the threads of one such process were runnable without a processor, for the one that waited most.
    pub waited_us: u64,
    /// The time of processes that are not part of the run. Kernel threads are left out, because they may work for the
    /// run.
    pub outside_us: u64,
    /// The time that the hypervisor has withheld.
    pub steal_us: u64,
}
