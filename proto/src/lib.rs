//! The wire protocol: generated gRPC code and the one table of error codes.
//!
//! `v1` is public and stable; `internal` is spoken between nodes of one cluster only.

/// The public services.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod v1 {
    tonic::include_proto!("quorate.v1");
}

/// Node-to-node services.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod internal {
    tonic::include_proto!("quorate.internal.v1");
}

mod error_chain;
mod error_code;
#[cfg(feature = "json")]
mod json;
mod status;

pub use error_chain::{append_causes, with_causes};
pub use error_code::ErrorCode;
pub use status::{RETRY_AFTER_MS, code_of, status, status_with_wait};

/// The encoded `FileDescriptorSet` of every service, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The path of every method of every service, as in `/quorate.v1.Write/Write`.
pub const METHODS: &[&str] = include!(concat!(env!("OUT_DIR"), "/methods.rs"));

/// Metadata key and HTTP header of the tenant.
pub const TENANT_HEADER: &str = "x-scope-orgid";
/// Metadata key of a write or a stream of writes. If its value is `true`, the out-of-order window doesn't apply to the
/// samples.
pub const BACKFILL_HEADER: &str = "quorate-backfill";
/// Metadata key of a deletion or a change of limits. If its value is `true`, the cluster doesn't make a backup first.
pub const NO_BACKUP_HEADER: &str = "quorate-no-backup";
/// The beginning of `RuleStatus::last_error` while the rule's group is suspended.
pub const RULE_SUSPENDED: &str = "suspended: ";
/// The beginning of a node's reason for not being ready, if the reason is that a shard is out of space.
pub const WRITES_ARE_REFUSED: &str = "writes are refused";
/// The tenant of requests without [`TENANT_HEADER`].
pub const DEFAULT_TENANT: &str = "default";
/// Metadata key of the sender's cluster id on node-to-node calls.
pub const CLUSTER_ID_HEADER: &str = "quorate-cluster-id";
/// Metadata key of the sender's node id on node-to-node calls.
pub const NODE_ID_HEADER: &str = "quorate-node-id";
/// Metadata key of the newest format level that the sender of a node-to-node call knows. If it is absent, the sender
/// knows only the formats of the first release.
pub const FORMAT_LEVEL_HEADER: &str = "quorate-format-level";
/// Metadata key by which a process proves its node identity to its peers. The value has 32 hexadecimal digits.
pub const PASS_HEADER: &str = "quorate-pass";
/// Metadata key in the refusal of a node-to-node call. Its presence means that the caller was removed from the cluster.
pub const REMOVED_HEADER: &str = "quorate-removed";
/// Metadata key with the [`ErrorCode`] name on a failed call.
pub const ERROR_CODE_HEADER: &str = "quorate-error";
/// Metadata key of a failed call. Its value is the number of milliseconds to wait before a retry.
pub const RETRY_AFTER_MS_HEADER: &str = "quorate-retry-after-ms";

/// How much a source (Kafka or a discovery provider) adds to a node's count of failing sources, if the node has read
/// nothing from that source. A failing provider whose targets are merely stale adds only 1, because old targets are
/// better than none.
pub const UNREAD_SOURCE_WEIGHT: u32 = 1_000;
