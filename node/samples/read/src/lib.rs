//! The read path: chooses shards and replicas that are fresh enough, and evaluates PromQL over them.

mod activity;
mod by_message;
mod cache;
mod columns;
mod extras;
mod fits;
mod freshness;
mod local;
mod memory;
mod parts;
mod queries;
mod queues;
mod reader;
mod remote;
mod remote_changes;
mod remote_extras;
mod replica_request;
mod rounds;
mod rules;
mod serve;
mod session;
mod shard_pruning;
mod source;
mod tenant_limits;
mod tier;
mod usage;

pub use by_message::{evaluate_part, read_by_message};
pub use freshness::Freshness;
pub use local::LocalCursor;
pub use memory::{CancelOnDrop, Lease, QueryMemory};
pub use queries::{Queries, QueryLimits};
pub use reader::{Reader, ReaderOptions};
pub use serve::{serve_changes, serve_extras, serve_part, serve_shard};
pub use session::{Level, Session, ShardQuery};
pub use tenant_limits::TenantLimits;
pub use usage::{LastRead, Read, Usage};
