//! The way of a query: which shards, which replicas, how fresh; then PromQL over what they hold.

mod activity;
mod ask;
mod by_message;
mod cache;
mod columns;
mod extras;
mod freshness;
mod index;
mod local;
mod parts;
mod pinning;
mod queries;
mod raw;
mod raw_parts;
mod reader;
mod remote;
mod remote_changes;
mod remote_extras;
mod rules;
mod session;
mod source;

pub use by_message::{evaluate_part, read_by_message};
pub use freshness::Freshness;
pub use index::ReadIndexes;
pub use parts::serve_part;
pub use queries::{Queries, QueryLimits};
pub use reader::{Reader, ReaderOptions, ReplicaPolicy, ShardQuery};
pub use remote::serve_shard;
pub use remote_changes::serve_changes;
pub use remote_extras::serve_extras;
pub use session::{Level, Session};
pub use source::LocalCursor;
