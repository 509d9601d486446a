//! The store of backups: a directory or a bucket with encrypted objects, and the manifests that name them.
//!
//! This crate handles rows of bytes, without knowing what they mean. `docs/reference/formats.md` describes the bytes.

mod archive;
mod backend;
mod bucket;
mod catalog;
mod collector;
mod connector;
mod copy;
mod error;
mod headers;
mod keys;
mod lifecycle;
mod manifest;
mod object;
mod owner;
mod paced;
mod recheck;
mod rekey;
mod retention;
mod store;
#[cfg(test)]
mod tests;
mod unwritten;
mod verify;
mod versions;
mod writer;

pub use archive::{
    ArchiveReader, ArchiveReads, ArchiveStore, CacheSpace, Fallback, ItemCheck, ItemUpload, LostItem,
    NamedItems,
};
pub use collector::{Collected, Pass};
pub use copy::{Copied, CopyProgress, Followed};
pub use error::StoreError;
pub use headers::{HeaderState, opens_header};
pub use lifecycle::{Listed, State, Thinned};
pub use manifest::{
    BackupId, Choice, GroupEntry, GroupIndex, Manifest, ObjectRef, Reason, Samples, SectionEntry,
};
pub use object::Rows;
pub use recheck::Recheck;
pub use rekey::KeyChange;
pub use retention::{Candidate, GRACE_MS, Hold, Kept, Verdict, thin};
pub use store::BackupStore;
pub use unwritten::Unwritten;
pub use verify::{Inventory, Problem};
pub use writer::{GroupWriter, Written};
