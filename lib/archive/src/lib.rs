//! The archive as a state machine sees it (`docs/internals/adr/0037-the-archive.md`).
//!
//! An *item* is an immutable list of rows in the store of backups, such as a shard's samples of one day. Its rows are
//! read in pieces called *frames*, and its *directory* says where each frame begins. A state machine keeps only an
//! [`ItemRef`]. It reads items through an [`Archive`], and implements [`Archivable`] so that a backup can write items.

mod item;
mod reading;
mod rows;
mod writing;

pub use item::{Directory, ItemRef};
pub use reading::{Archive, ArchiveError, NoArchive};
pub use rows::{Frame, LAST_PIECE, Row, pieces, push_row, take_row};
pub use writing::{Archivable, ArchiveUsage, Digest, Draft, ItemWriter, Prepared};
