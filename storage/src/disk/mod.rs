//! What is in RocksDB: rows, their formats, and how they are read and written.

pub(crate) mod flushed;
pub(crate) mod generation;
pub(crate) mod index;
pub(crate) mod lookups;
pub(crate) mod meta_row;
pub(crate) mod recover;
pub(crate) mod rows;
pub(crate) mod series_rows;
pub(crate) mod slab;
pub(crate) mod sst;
pub(crate) mod staged;
pub(crate) mod tombstones;
