//! The index of ended series, on disk.
//!
//! An index block is an immutable set of rows with ended series of one tenant: their labels, the bounds of their
//! timestamps, and for each label value the series that have it. Series are ordered as in row groups, by metric number
//! and id, and the block's rows refer to them by their position in that order. In this module, *block* means an index
//! block. A reader fetches the rows that it needs through RocksDB's block cache, so a block takes no memory of its own.

pub(super) mod list;
mod positions;
mod reader;
mod rows;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use list::{EndedState, IndexBlock, IndexBlocks};
pub(crate) use reader::{ALL_TIME, DiskIndex, IndexBlockReader, Selection};
pub(crate) use rows::{EndedSeries, check_row, each_series_of};
pub(crate) use writer::write_block;
