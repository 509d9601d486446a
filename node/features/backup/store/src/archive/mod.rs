//! The archive in a store: items whose rows are objects like those of backups, and whose directories allow reading single
//! frames of them.

mod cache;
mod directory;
mod fallback;
mod naming;
mod reader;
mod recent;
mod upload;

pub use cache::CacheSpace;
#[cfg(test)]
pub(crate) use directory::StoredDirectory;
pub use fallback::Fallback;
pub use naming::{ItemCheck, LostItem, NamedItems};
pub use reader::{ArchiveReader, ArchiveReads, ArchiveStore};
pub use upload::ItemUpload;
