//! Grafana's dashboard files.
//!
//! Quorate stores a file unchanged and interprets it in the web UI, so a later version of Quorate can show more of the
//! same file. This crate reads only a dashboard's uid, title and tags and the texts of its queries, and decides which
//! of its panels the web UI shows.

mod dashboard;
mod display;
mod json;
mod panels;
mod queries;
mod references;
mod report;
mod sources;
mod supported;
#[cfg(test)]
mod tests;
mod transformations;
mod v2;
mod warnings;

pub use dashboard::{Dashboard, Error, MAX_BYTES};
pub use panels::MAX_PANELS;
pub use queries::{Queries, Query, Variable};
pub use references::reference_at;
pub use report::{Problem, Report};
