//! The Raft groups that store records (`docs/internals/adr/0028-span-groups.md`). A record is a span or a log line, and
//! each of these two types is a signal. Each signal has groups of its own, and implements [`GroupSignal`] for whatever
//! is specific to it.
//!
//! The first write of a signal bootstraps its groups. A hash of the tenant and the record's key chooses one of the
//! groups that are in use at the record's timestamp. A read runs at one replica of each group that it concerns.

mod admission;
mod disk_limit;
mod disk_refusals;
mod erasure;
mod fills;
mod growth;
mod kind;
mod lease;
mod maintenance;
mod message;
mod metrics;
mod node;
mod placement;
mod read;
mod restore;
mod service;
mod signal;
mod spec;
mod submitted;
#[cfg(test)]
mod testing;
mod write;

pub use erasure::NodeLogs;
pub use kind::store_of;
pub use message::Purpose;
pub use node::{NodeServices, blocking, stopping};
pub use placement::Placement;
pub use quorate_records::Verified;
pub use read::{mismatch, past_ms, read_error};
pub use service::RecordGroups;
pub use signal::{GroupSignal, Message, Parts, split};
pub use spec::{SignalConfig, SignalSpec};
