//! Follows files through rotation.
//!
//! A file is known by its inode and time of birth, and before each read by checksums of its start and of the bytes before
//! the offset. The inode distinguishes files with equal beginnings. The checksums notice a truncation, and find the copy.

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
