//! Moves old data to the archive, as a part of each backup to the cluster's own store
//! (`docs/internals/adr/0037-the-archive.md`).
//!
//! The archive consists of *items*. An item is one piece of a group's data, such as one day of a shard.

mod calls;
mod destination;
mod document;
mod message;
mod overview;
mod reader;
mod replica;
mod run;

pub(crate) use calls::{Calls, FirstKeys};
pub(crate) use destination::{Known, Location, Refusal, check_own, open_copy};
pub(crate) use document::ArchiveState;
pub use document::Lost;
pub(crate) use message::is_request;
pub use overview::SignalUsage;
pub(crate) use overview::{cluster_usage, discard_lost};
pub use reader::{archive_of, archive_reader};
pub(crate) use replica::Replicas;
pub(crate) use run::{Archiving, Outcome};
