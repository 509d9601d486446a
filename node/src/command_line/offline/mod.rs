//! Commands that run without a cluster: they look at the data of a node that doesn't run, or need none.

pub(crate) mod backup;
mod database;
pub(crate) mod promqltest;
pub(crate) mod raft_log;
pub(crate) mod rollback;
pub(crate) mod storage;
pub(crate) mod tenant;
