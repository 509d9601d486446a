//! A cluster in one process: real groups over disks and a network the test controls.
#![allow(unreachable_pub)] // as in a crate of its own

pub mod cluster;
#[allow(dead_code)] // the crate's unit tests use another part of it
pub mod machine;
pub mod members;
pub mod network;

pub use cluster::{Cluster, GROUP};
