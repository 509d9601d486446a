//! `quorate slos`: lists SLOs, and prints their rules. `quorate rules` applies their files.

mod list;
mod warnings;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{bail, ensure};
use clap::Subcommand;
use quorate_alerting::rules::{Reading, write_rules_in_blocks};
use quorate_query::Features;
use quorate_ruler_files::{Naming, RuleSet};

use crate::print;

pub(crate) use warnings::warn_after_apply;

/// The commands of `quorate slos`.
#[derive(Debug, Subcommand)]
pub enum SlosCommand {
    /// List the SLOs with their target, burn rate and remaining error budget.
    List(list::ListArgs),
    /// Print the rules that files of SLOs stand for, as one rule file of Prometheus. It needs no cluster.
    Generate {
        /// Files of SLOs in Quorate's or Sloth's format, directories, or quoted glob patterns.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

/// Runs `quorate slos`.
pub(crate) async fn run(command: SlosCommand) -> anyhow::Result<()> {
    match command {
        SlosCommand::List(args) => list::run(args).await,
        SlosCommand::Generate { files } => generate(&files),
    }
}

fn generate(files: &[PathBuf]) -> anyhow::Result<()> {
    let reading = Reading {
        features: Features::ALL,
        ignores_unknown_keys: false,
        language: None,
    };
    let set = RuleSet::read(files, &Naming::default(), reading);
    print::warnings(&set.warnings);
    let has_slos = !set.slos.is_empty();
    let groups = set.into_groups()?;
    ensure!(has_slos, "the files have no SLO; such a file has the key `slos`");
    let mut names = BTreeSet::new();
    if let Some(repeated) = groups.iter().find(|group| !names.insert(&group.name)) {
        bail!(
            "the files have two groups named {:?}, which one rule file can't hold; name the files one at a time",
            repeated.name
        );
    }
    print::text(write_rules_in_blocks(&groups))
}
