//! The types and encodings of a shard's Raft log: entries, the limits that they set, exemplars, metadata and columns of
//! native histograms.
//!
//! `storage` applies the entries and stores the rows. This crate knows nothing of RocksDB, series in memory or flushes.

pub mod counts;
pub mod entry;
pub mod exemplar_rows;
pub mod exemplars;
pub mod frame;
pub mod histograms;
pub mod limits;
pub mod metadata;

#[cfg(test)]
use quorate_golden as golden;
#[cfg(test)]
quorate_histogram_strategies::define!();
