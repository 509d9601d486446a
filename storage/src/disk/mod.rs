//! What is in RocksDB: rows, their formats, and how they are read and written.

pub(crate) mod archived;
pub(crate) mod block;
pub(crate) mod flushed;
pub(crate) mod index;
pub(crate) mod lookups;
pub(crate) mod meta_row;
pub(crate) mod recover;
pub(crate) mod row_group;
pub(crate) mod rows;
pub(crate) mod series_rows;
pub(crate) mod sst;
pub(crate) mod staged;
pub(crate) mod tombstones;
