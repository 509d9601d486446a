//! Ships the lines of files and of the journal (`docs/reference/agent-logs.md`).
//!
//! One thread reads the lines into a buffer on disk, and one task sends them from there. Neither shares a lock with the
//! code that handles samples.

mod batch;
mod checkpoints;
mod clock;
mod config;
mod export_format;
mod files;
mod follow;
mod journal;
mod options;
mod preview;
mod queue;
mod ship;
mod shipping;
mod stats;
mod text;

pub use config::{GlobError, LogsConfig};
pub use options::LogsOptions;
pub use preview::preview_logs;
pub(crate) use shipping::Shipping;
pub(crate) use stats::Stats;
