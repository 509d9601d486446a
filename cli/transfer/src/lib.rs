//! Imports samples into a cluster and exports them from it. An interrupted import or export can be resumed.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod export;
mod families;
pub mod import;
pub mod state_file;

pub use families::Families;
pub use import::send::{Sender, Totals};
