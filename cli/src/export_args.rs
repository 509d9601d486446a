//! The flags that the exports of traces and of lines share.

use std::path::PathBuf;

use clap::Args;

use crate::connect::{ConnectArgs, ReadArgs};
use crate::output_file::Output;
use crate::time_range::RangeArgs;

#[derive(Debug, Args)]
pub(crate) struct RecordExportArgs {
    #[command(flatten)]
    pub(crate) range: RangeArgs,
    /// Write to this file. Default: stdout.
    #[arg(long, value_name = "FILE")]
    output_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) read: ReadArgs,
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

impl RecordExportArgs {
    pub(crate) fn open(&self) -> anyhow::Result<Output> {
        Output::open(self.output_file.as_deref())
    }
}
