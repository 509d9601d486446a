//! The section `traces`.

use std::time::Duration;

use crate::setting::section;
use crate::values::ByteSize;

section! {
    /// How spans are stored and read.
    pub struct TracesConfig {
        /// The number of Raft groups that store spans, from 1 to 64. It is used once, by the node that
        /// receives the first span of the cluster. Later, `quorate cluster set span_groups=N` adds groups.
        pub groups: u32 = 3,
        /// The disk space that spans may take on a node. Beyond it, the oldest spans of the largest tenants are deleted before their
        /// retention ends. With 0, spans and lines share a quarter of the disk; set it if the nodes have disks of
        /// different sizes.
        pub max_disk_bytes: ByteSize = ByteSize(0),
        /// Maximum number of reads of spans that this node runs at once. One tenant may use half of them. A search
        /// needs one read for each span group.
        pub max_concurrent_reads: u32 = 6,
        /// The time between two samples of the metrics that are computed from spans.
        pub metrics_interval: Duration = Duration::from_secs(15),
        /// This node stores its own writes and queries as traces if they take at least this long, or if they
        /// have a sampled `traceparent`. The traces belong to the tenant of the request. With 0, it stores none.
        pub own_min_duration: Duration = Duration::ZERO,
    }
}
