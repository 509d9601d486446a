//! `quorate rules`: checks, tests, applies, backfills and replays rule files.

mod apply;
mod backfill;
mod list;
mod order;
mod past;
mod replay;
pub(crate) use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_alerting::rules::{Language, Reading, duplicates};
use quorate_config::patterns::matching;
use quorate_proto::with_causes;
use quorate_query::Features;
use quorate_rule_tests::TestFile;
use quorate_ruler_files::{Naming, RuleSet};

use crate::connect::ConnectArgs;
use crate::print::{self, counted};

/// Flags of `quorate rules`.
#[derive(Debug, Args)]
pub struct RulesArgs {
    #[command(subcommand)]
    command: RulesCommand,
}

#[derive(Debug, Subcommand)]
enum RulesCommand {
    /// Check rule files of Prometheus or Loki, and report every error with its line.
    Check(CheckArgs),
    /// Run unit tests for rules, in promtool's format.
    Test {
        /// The test files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        reading: ReadingArgs,
    },
    /// Apply rule files atomically, replacing earlier versions of the same files.
    Apply(apply::ApplyArgs),
    /// List rules and their health.
    List(list::ListArgs),
    /// Print the active rules as rule files, one for each namespace.
    Show {
        /// Print only this namespace, as shown by `list`.
        namespace: Option<String>,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Delete the rules of a namespace.
    Delete {
        /// The namespace, as shown by `list`.
        namespace: String,
        #[command(flatten)]
        languages: apply::LanguageArgs,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Evaluate recording rules over a past time range, and store the results.
    Backfill(backfill::BackfillArgs),
    /// Show when alerting rules would have been pending and firing in a past time range. Nothing is sent or stored.
    Replay(replay::ReplayArgs),
}

/// Flags of `quorate rules check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Rule files, PrometheusRule manifests, SLOs, directories, or quoted glob patterns.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Fail if several rules of a file produce the same series or alert.
    #[arg(long)]
    lint_fatal: bool,
    #[command(flatten)]
    reading: ReadingArgs,
}

/// How files are read.
#[derive(Debug, Clone, Args)]
struct ReadingArgs {
    /// Comma-separated experimental PromQL features to allow, named as in Prometheus.
    #[arg(long = "enable-feature", value_delimiter = ',', value_name = "FEATURE")]
    features: Vec<String>,
    /// Ignore unknown fields in rule files.
    #[arg(long)]
    ignore_unknown_fields: bool,
    /// Read all groups as promql or as logql. Default: the language of each group's expressions.
    #[arg(long, value_name = "LANGUAGE")]
    language: Option<Language>,
}

impl ReadingArgs {
    fn reading(&self) -> anyhow::Result<Reading> {
        // promtool accepts all of Prometheus's feature flags, so those that don't concern PromQL are ignored.
        let promql = self.features.iter().filter(|name| name.starts_with("promql-"));
        let promql: Vec<&String> = promql.collect();
        let features = Features::from_names(&promql).map_err(|error| anyhow::anyhow!("{error}"))?;
        Ok(Reading {
            features,
            ignores_unknown_keys: self.ignore_unknown_fields,
            language: self.language,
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
        RulesCommand::Delete {
            namespace,
            languages,
            connect,
        } => apply::delete(&namespace, &languages, &connect).await,
        RulesCommand::Backfill(args) => backfill::run(args).await,
        RulesCommand::Replay(args) => replay::run(args).await,
    }
}

/// Runs `quorate rules check`.
pub(crate) fn check(args: &CheckArgs) -> anyhow::Result<()> {
    let set = RuleSet::read(&args.files, &Naming::default(), args.reading.reading()?);
    let mut has_duplicates = false;
    for (file, groups) in &set.files {
        let rules: usize = groups.iter().map(|group| group.rules.len()).sum();
        print::line(format!(
            "{}: {} found{}",
            file.display(),
            counted(rules as u64, "rule"),
            apply::logql_share(groups)
        ))?;
        for (name, labels) in duplicates(groups) {
            has_duplicates = true;
            let labels: Vec<String> = labels
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            print::note(format_args!(
                "{}: warning: {name}{{{}}} is produced by several rules",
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
    set.into_groups()?;
    ensure!(
        !(args.lint_fatal && has_duplicates),
        "there are duplicate rules, and --lint-fatal is set"
    );
    Ok(())
}

fn test(files: &[PathBuf], reading: Reading) -> anyhow::Result<()> {
    let mut failures = Vec::new();
    for file in files {
        let failed = test_file(file, reading).unwrap_or_else(|error| vec![with_causes(error.as_ref())]);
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
    let tests = TestFile::read(&text).map_err(|diagnostics| {
        let lines: Vec<String> = diagnostics.iter().map(ToString::to_string).collect();
        anyhow::anyhow!(lines.join("\n"))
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
    let groups = set.into_groups()?;
    for group in groups.iter().filter(|group| group.language == Language::LogQl) {
        print::note(format_args!(
            "warning: the group {:?} is in LogQL, so it is not evaluated; give its recorded series as input_series",
            group.name
        ));
    }
    Ok(tests.run(&groups, reading.features))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_rules_fail_only_with_lint_fatal() {
        let dir = tempfile::tempdir().unwrap();
        let passes = |second: &str, lint_fatal| {
            let file = dir.path().join("rules.yml");
            let rules = format!("[{{record: a, expr: up}}, {{record: {second}, expr: up}}]");
            std::fs::write(&file, format!("groups: [{{name: g, rules: {rules}}}]")).unwrap();
            let reading = ReadingArgs {
                features: Vec::new(),
                ignore_unknown_fields: false,
                language: None,
            };
            check(&CheckArgs {
                files: vec![file],
                lint_fatal,
                reading,
            })
            .is_ok()
        };
        assert!(passes("a", false) && passes("b", true) && !passes("a", true));
    }
}
