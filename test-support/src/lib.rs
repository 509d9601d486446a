//! The one launcher of `quorate` for tests and benchmarks. It knows the program only by its command line.
//!
//! A [`DevCluster`] is a whole cluster that `quorate dev` runs. A [`Server`] is one `quorate server`, for tests that
//! need to choose its flags and when it starts. Both run as a [`process::Process`] on reserved [`ports`], so tests can
//! run in parallel and leave nothing behind.

pub mod command;
mod dev_cluster;
mod environment;
pub mod packages;
pub mod ports;
mod proc_stat;
pub mod process;
pub mod runbook;
pub mod s3;
mod server;
pub mod wait;

pub use dev_cluster::{DevCluster, DevNode};
pub use environment::number_from_env;
pub use proc_stat::ProcStat;
pub use server::Server;
