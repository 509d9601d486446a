//! Follows files through rotation.
//!
//! A file is identified by its inode and its creation time. Before each read, it is also verified by checksums of its
//! start and of the bytes before the offset. The inode distinguishes files with equal beginnings. The checksums detect
//! a truncation, and identify the copy of the truncated file.

mod content;
mod copies;
mod file;
mod listing;
mod loss;
mod names;
mod set;
mod survey;
#[cfg(test)]
mod tests;

pub(super) use file::POLL;
pub(super) use set::Files;
