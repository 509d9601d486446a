//! The settings for logs.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::config::LogsConfig;
use crate::pods::Pods;

/// The settings for logs.
#[derive(Debug)]
pub struct LogsOptions {
    /// The files and the journal to read.
    pub config: LogsConfig,
    /// The labels of all streams.
    pub labels: BTreeMap<String, String>,
    /// The pods whose labels are added to the lines of their log files.
    pub pods: Option<Arc<Pods>>,
    /// The size limit of the buffer of lines.
    pub max_buffer_bytes: u64,
    /// The maximum number of files that stay open. Any further files are opened for each read.
    pub max_open_files: usize,
}
