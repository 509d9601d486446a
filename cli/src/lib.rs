//! The client commands of `quorate`.

#![deny(clippy::print_stdout, clippy::print_stderr)]

/// Compares the text and the JSON of a listing with their snapshot. `INSTA_UPDATE=always` updates the snapshot.
#[cfg(test)]
macro_rules! assert_listing {
    ($name:literal, $text:expr, $json:expr) => {
        insta::assert_snapshot!(
            $name,
            format!("{}\n\n{:#}", $text.trim_end(), $json),
            "text, then JSON"
        )
    };
}

pub mod access;
pub mod agent;
pub mod alerts;
pub mod analysis;
mod archive;
pub mod audit;
pub mod backup;
mod batches;
pub mod cert;
mod chart;
pub mod check;
mod checksums;
pub mod cleaning;
pub mod cluster;
mod command;
mod connect;
mod csv;
pub mod dashboards;
mod deletion;
mod dev;
mod export;
mod export_args;
mod health;
mod import;
mod invite;
mod json;
pub mod labels;
mod limits;
mod line_batches;
mod listing;
mod login;
pub mod logs;
mod membership;
mod output_file;
mod poll;
pub mod query;
mod recover;
mod ruler_health;
pub mod rules;
pub mod scrape;
pub mod series;
mod slos;
mod span_batches;
mod sparkline;
mod table;
mod time;
mod time_range;
pub mod traces;
pub mod tsdb;
pub mod write;

pub use backup::export::{ReadShard, ShardSelection};
pub use backup::restore::source::{
    OmittedRecords, StoredDashboard, TenantReader, TenantRows, TenantSelection,
};
pub use command::Command;
pub use membership::{HookCommand, ID_STEP, MAX_PODS, pod_of, read_replicas, write_admin_certificate};
pub use quorate_terminal::print;
use quorate_terminal::prompt;
