//! `quorate accept-rollback`: lets an outdated data directory rejoin its cluster.

use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use quorate_cli::print;
use quorate_cluster::{Conflict, DataDir, accept_rollback};

#[derive(Debug, Args)]
pub(crate) struct RollbackArgs {
    /// The data directory of the node that was refused. The node must not run.
    #[arg(value_name = "DIR")]
    dir: PathBuf,
}

/// Runs `quorate accept-rollback`.
pub(crate) fn run(RollbackArgs { dir }: RollbackArgs) -> anyhow::Result<()> {
    ensure!(
        dir.join("db").is_dir(),
        "{} is no node's data directory",
        dir.display()
    );
    let next = match accept_rollback(&DataDir::open(&dir)?)? {
        Conflict::Behind { .. } => "Start its node while the nodes with newer data run.",
        Conflict::Replaced => {
            "It rejoins as soon as it meets a member, so keep those down until you have exported its samples."
        }
        Conflict::PeerForked { .. } | Conflict::Contradicted { .. } | Conflict::Removed { .. } => {
            "It stops again as soon as it meets a node that has gone on with the other history, so keep those down."
        }
    };
    print::text(format_args!("{} may start again. {next}\n", dir.display()))
}
