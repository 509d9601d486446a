//! `quorate rules`: check and test rule files, give them to the cluster, and run them over the past.

mod apply;
mod backfill;
mod list;
mod order;
mod past;
mod replay;
pub(crate) mod sources;

use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_alerting::rule_tests::TestFile;
use quorate_alerting::rules::{Reading, duplicates};
use quorate_query::Features;

use self::sources::{Naming, RuleSet};
use crate::connect::ConnectArgs;
use crate::patterns::matching;
use crate::print;
use crate::table::counted;

/// Flags of `quorate rules`.
#[derive(Debug, Args)]
pub struct RulesArgs {
    #[command(subcommand)]
    command: RulesCommand,
}

#[derive(Debug, Subcommand)]
enum RulesCommand {
    /// Check rule files as promtool does, and report every mistake with its line.
    Check(CheckArgs),
    /// Run the tests in files of promtool's format.
    Test {
        /// Test files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        reading: ReadingArgs,
    },
    /// Have the cluster evaluate rule files: all of them, or none. A file that was applied before is replaced.
    Apply(apply::ApplyArgs),
    /// List the rules and how they are.
    List(list::ListArgs),
    /// Print the rules in force as rule files, one for each namespace.
    Show {
        /// Only this namespace, as `list` shows it.
        namespace: Option<String>,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Delete the rules of a namespace.
    Delete {
        /// The namespace, as `list` shows it.
        namespace: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Write what recording rules would have recorded in the past.
    Backfill(backfill::BackfillArgs),
    /// Show when alert rules would have been pending and firing in the past. Nothing is sent or written.
    Replay(replay::ReplayArgs),
}

/// Flags of `quorate rules check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Rule files, PrometheusRule manifests, folders, or patterns in quotes.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    reading: ReadingArgs,
}

/// How files are read.
#[derive(Debug, Clone, Args)]
struct ReadingArgs {
    /// Experimental parts of PromQL that rules may use, by Prometheus's names and separated by commas.
    #[arg(long = "enable-feature", value_delimiter = ',', value_name = "FEATURE")]
    features: Vec<String>,
    /// Overlook keys that no rule file has.
    #[arg(long)]
    ignore_unknown_fields: bool,
}

impl ReadingArgs {
    fn reading(&self) -> anyhow::Result<Reading> {
        // promtool reads rules and tests alike, so other features are ignored here.
        let promql = self.features.iter().filter(|name| name.starts_with("promql-"));
        let promql: Vec<&String> = promql.collect();
        let features = Features::from_names(&promql).map_err(|error| anyhow::anyhow!("{error}"))?;
        Ok(Reading {
            features,
            ignores_unknown_keys: self.ignore_unknown_fields,
        })
    }
}

/// Runs `quorate rules`.
pub async fn run(args: RulesArgs) -> anyhow::Result<()> {
    match args.command {
        RulesCommand::Check(args) => check(&args),
        RulesCommand::Test { files, reading } => test(&files, reading.reading()?),
        RulesCommand::Apply(args) => apply::run(args).await,
        RulesCommand::List(args) => list::run(args).await,
        RulesCommand::Show { namespace, connect } => list::show(namespace.as_deref(), &connect).await,
        RulesCommand::Delete { namespace, connect } => apply::delete(&namespace, &connect).await,
        RulesCommand::Backfill(args) => backfill::run(args).await,
        RulesCommand::Replay(args) => replay::run(args).await,
    }
}

/// Runs `quorate rules check`.
pub(crate) fn check(args: &CheckArgs) -> anyhow::Result<()> {
    let set = RuleSet::read(&args.files, &Naming::default(), args.reading.reading()?);
    for (file, groups) in &set.files {
        let rules: usize = groups.iter().map(|group| group.rules.len()).sum();
        print::line(format!(
            "{}: {} found",
            file.display(),
            counted(rules as u64, "rule")
        ))?;
        for (name, labels) in duplicates(groups) {
            let labels: Vec<String> = labels
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            print::note(format_args!(
                "{}: warning: {name}{{{}}} is made by several rules",
                file.display(),
                labels.join(", ")
            ));
        }
    }
    print::warnings(&set.warnings);
    if let Some(conflict) = set.conflicts.first() {
        print::note(format_args!(
            "warning: {conflict}, so `apply` needs --root for these files"
        ));
    }
    set.into_groups().map(drop)
}

fn test(files: &[PathBuf], reading: Reading) -> anyhow::Result<()> {
    let mut failures = Vec::new();
    for file in files {
        let failed = test_file(file, reading).unwrap_or_else(|error| vec![format!("{error:#}")]);
        if failed.is_empty() {
            print::line(format!("{}: passed", file.display()))?;
        } else {
            failures.push(format!("{}: failed\n{}", file.display(), failed.join("\n")));
        }
    }
    ensure!(failures.is_empty(), failures.join("\n"));
    Ok(())
}

fn test_file(file: &Path, reading: Reading) -> anyhow::Result<Vec<String>> {
    let text = quorate_config::read_file(file)?;
    let tests = TestFile::read(&text).map_err(|mistakes| {
        let told: Vec<String> = mistakes.iter().map(ToString::to_string).collect();
        anyhow::anyhow!(told.join("\n"))
    })?;
    let folder = file.parent().unwrap_or(Path::new("."));
    let mut paths = Vec::new();
    for pattern in &tests.rule_files {
        let found = matching(folder, Path::new(pattern))?;
        if found.is_empty() {
            print::note(format_args!("warning: no file matches {pattern}"));
        }
        paths.extend(found);
    }
    let set = RuleSet::read(&paths, &Naming::default(), reading);
    print::warnings(&set.warnings);
    Ok(tests.run(&set.into_groups()?, reading.features))
}
