//! The section `logs`.

use crate::setting::section;
use crate::values::ByteSize;

section! {
    /// How log lines are stored and read.
    pub struct LogsConfig {
        /// The number of Raft groups that store lines, from 1 to 64. It is used once, by the node that
        /// receives the first line of the cluster. Later, `quorate cluster set line_groups=N` adds groups.
        pub groups: u32 = 3,
        /// The disk space that lines may take on a node. Beyond it, the oldest lines of the largest tenants are deleted before their
        /// retention ends. With 0, lines and spans share a quarter of the disk.
        pub max_disk_bytes: ByteSize = ByteSize(0),
        /// Maximum number of reads of lines that this node runs at once. One tenant may use half of them. A query needs
        /// one read for each line group.
        pub max_concurrent_reads: u32 = 6,
        /// Whether this node also stores its own log output, as the stream `{service_name="quorate"}` of the tenant
        /// `default`. `quorate dev` turns this on.
        pub store_own: bool = false,
    }
}
