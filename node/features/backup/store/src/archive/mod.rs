//! The archive in a store. The rows of an item are stored in objects, like those of backups. Each item has a directory,
//! with which single frames of these objects can be read.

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
