//! Commands that run without a cluster. They inspect the data of a stopped node, or need no data at all.

pub(crate) mod backup;
mod database;
pub(crate) mod promqltest;
pub(crate) mod raft_log;
pub(crate) mod rollback;
pub(crate) mod storage;
pub(crate) mod tenant;
