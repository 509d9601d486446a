//! Samples of which processes used the machine's processors.

use serde::{Deserialize, Serialize};

/// The CPU usage from `since_us` until the sample was recorded. It covers the processors that the run may use, and
/// times are summed over them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CpuSample {
    /// When the previous sample was taken, since the history's start.
    pub since_us: u64,
    /// The number of processors.
    pub cpus: u64,
    /// The CPU time of the processes that the run has started: the nodes, and tools such as the Kafka brokers.
    pub nodes_us: u64,
    /// The longest time that any of these processes waited for a processor. A process's wait is the sum of the times in
    /// which its threads were runnable but not running.
    pub waited_us: u64,
    /// The CPU time of processes that are not part of the run. Kernel threads are left out, because they may work for
    /// the run.
    pub outside_us: u64,
    /// The CPU time that the hypervisor has withheld from this machine.
    pub steal_us: u64,
}
