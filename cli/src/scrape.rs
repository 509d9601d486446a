//! `quorate scrape`: manages scrape configurations and lists targets.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use quorate_client::{ScrapeJob, ScrapeTarget};
use quorate_config::file_errors;
use quorate_config::patterns::matching;
use quorate_scrape_discovery::{Diagnostic, Reading, ScrapeConfig};
use serde_json::{Value, json};

use super::connect::ConnectArgs;
use super::time::show_time;
use super::{print, table};

const NOTHING: &str = "this tenant has no scrape configuration; add one with `quorate scrape apply FILE`";

/// Flags of `quorate scrape`.
#[derive(Debug, Args)]
pub struct ScrapeArgs {
    #[command(subcommand)]
    command: ScrapeCommand,
}

#[derive(Debug, Subcommand)]
enum ScrapeCommand {
    /// Check a Prometheus configuration file, and report every error with its line.
    Check {
        /// The Prometheus configuration file.
        file: PathBuf,
    },
    /// Apply a Prometheus configuration file. It replaces the tenant's scrape jobs, external labels and `alerting`
    /// section.
    Apply {
        /// The Prometheus configuration file.
        file: PathBuf,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the active scrape configuration, without secrets.
    Show(ConnectArgs),
    /// List targets with their health and the node that scrapes them.
    #[command(alias = "list")]
    Targets(TargetsArgs),
    /// Delete the tenant's scrape jobs, external labels and `alerting` section. Stored samples are kept.
    Delete(ConnectArgs),
}

#[derive(Debug, Args)]
struct TargetsArgs {
    /// Show only the targets of this job.
    #[arg(long, value_name = "NAME")]
    job: Option<String>,
    /// Show only targets whose last scrape failed.
    #[arg(long, alias = "failing")]
    failed: bool,
    /// Show the targets that relabelling dropped, with their discovered labels.
    #[arg(long, conflicts_with = "failed")]
    dropped: bool,
    /// Print JSON, with all labels.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate scrape`.
pub async fn run(args: ScrapeArgs) -> anyhow::Result<()> {
    match args.command {
        ScrapeCommand::Check { file } => check(&file),
        ScrapeCommand::Apply { file, connect } => {
            let (text, config) = read(&file)?;
            // Send the original text if possible, so that the node's errors have the right line numbers.
            let text = if config.includes.is_empty() && !config.has_variables {
                text
            } else {
                config.text()
            };
            let applied = connect
                .client()
                .await?
                .set_scrape_config(connect.tenant(), &text)
                .await;
            let jobs = applied.with_context(|| format!("{} is not applied", file.display()))?;
            print::line(format!(
                "jobs of tenant {}: {}",
                connect.tenant(),
                contents(&jobs, &config).join("\n")
            ))
        }
        ScrapeCommand::Show(connect) => {
            let text = connect.client().await?.scrape_config().await?;
            ensure!(!text.is_empty(), NOTHING);
            print::text(text)
        }
        ScrapeCommand::Targets(args) => targets(&args).await,
        ScrapeCommand::Delete(connect) => {
            connect
                .client()
                .await?
                .set_scrape_config(connect.tenant(), "")
                .await?;
            print::line(format!(
                "deleted the scrape jobs, external labels and `alerting` section of tenant {}",
                connect.tenant()
            ))
        }
    }
}

/// Runs `quorate scrape check`.
pub(crate) fn check(file: &Path) -> anyhow::Result<()> {
    let (_, config) = read(file)?;
    let contents = contents(&config.job_names(), &config).join("\n  ");
    print::line(format!("the configuration is valid\n  jobs: {contents}"))
}

/// Returns a line that lists the jobs, and a line for each of the file's alerting settings.
pub(crate) fn contents(jobs: &[String], config: &ScrapeConfig) -> Vec<String> {
    let mut lines = vec![if jobs.is_empty() {
        "none".into()
    } else {
        jobs.join(", ")
    }];
    let alerting = &config.alerting;
    if !alerting.external_labels.is_empty() {
        lines.push(format!("external labels: {}", alerting.external_labels));
    }
    if !alerting.relabelling.is_empty() {
        lines.push("alerts of rules are relabelled".into());
    }
    if !alerting.sets.is_empty() {
        lines.push("alerts of rules are sent to `alertmanagers`; /api/v1/alertmanagers lists them".into());
    }
    lines
}

/// Reads a file for a cluster. Returns its text, and its configuration merged with the files that it includes. Prints
/// warnings.
pub(crate) fn read(file: &Path) -> anyhow::Result<(String, ScrapeConfig)> {
    let (text, config) = read_by(file, ScrapeConfig::read)?;
    ensure!(
        !config.is_empty(),
        "{} has no jobs in `scrape_configs`, no `external_labels` and nothing in `alerting`",
        file.display()
    );
    Ok((text, config))
}

/// Reads the jobs of a file for an agent. Prints warnings.
pub(crate) fn read_jobs(file: &Path) -> anyhow::Result<ScrapeConfig> {
    let (_, config) = read_by(file, |text, reading| {
        ScrapeConfig::read_without_alerting(text, reading, "an agent evaluates no rules")
    })?;
    ensure!(
        !config.job_names().is_empty(),
        "{} has no jobs in `scrape_configs`",
        file.display()
    );
    Ok(config)
}

fn read_by(
    file: &Path,
    read: fn(&str, &Reading) -> Result<ScrapeConfig, Vec<Diagnostic>>,
) -> anyhow::Result<(String, ScrapeConfig)> {
    let text = quorate_config::read_file(file)?;
    let reading = Reading {
        folder: std::path::absolute(file)?.with_file_name(""),
        allowed: None,
        checks_logins: true,
        environment: Some(|name| std::env::var(name).ok()),
    };
    let warn = |file: &Path, config: &mut ScrapeConfig| {
        for warning in config.warnings.drain(..) {
            print::note(format_args!("warning: {}:{warning}", file.display()));
        }
    };
    let mut config = read(&text, &reading).map_err(|diagnostics| file_errors(file, &diagnostics))?;
    warn(file, &mut config);
    for pattern in config.includes.clone() {
        let found = matching(&reading.folder, Path::new(&pattern))?;
        if found.is_empty() {
            print::note(format_args!(
                "warning: {}: no file matches {pattern}",
                file.display()
            ));
        }
        for file in found {
            let text = quorate_config::read_file(&file)?;
            config = config
                .include(&text, &reading)
                .map_err(|diagnostics| file_errors(&file, &diagnostics))?;
            warn(&file, &mut config);
        }
    }
    Ok((text, config))
}

async fn targets(args: &TargetsArgs) -> anyhow::Result<()> {
    let mut all = args.connect.client().await?.targets().await?;
    for problem in &all.problems {
        print::note(format_args!("warning: {}", printable(problem)));
    }
    if let Some(name) = &args.job {
        all.jobs.retain(|job| job.name == *name);
        ensure!(!all.jobs.is_empty(), "there is no job {name}");
    }
    let summary = summary(&all.jobs);
    for job in all.jobs.iter_mut().filter(|_| args.failed) {
        job.targets
            .retain(|target| target.last.as_ref().is_some_and(|last| !last.error.is_empty()));
    }
    if args.json && args.dropped {
        let dropped = all.jobs.iter().flat_map(|job| {
            let row = |target: &ScrapeTarget| json!({"job": job.name, "discoveredLabels": target.discovered_labels});
            job.dropped.iter().map(row)
        });
        return print::line(dropped.collect::<Value>());
    }
    if args.json {
        let targets = all
            .jobs
            .iter()
            .flat_map(|job| job.targets.iter().map(|target| as_json(&job.name, target)));
        return print::line(targets.collect::<Value>());
    }
    if all.jobs.is_empty() {
        return print::line(without_jobs(&all.problems));
    }
    if !args.dropped {
        return print::line(format!("{}\n{summary}", describe(&all.jobs)));
    }
    for target in all.jobs.iter().flat_map(|job| &job.dropped) {
        print::line(format!("{:?}", BTreeMap::from_iter(&target.discovered_labels)))?;
    }
    print::line(summary)
}

/// Returns the message for a tenant without scrape jobs. If there are `problems`, the message points to them instead of
/// to a missing file, because jobs can also come from Kubernetes.
fn without_jobs(problems: &[String]) -> &'static str {
    if problems.is_empty() {
        NOTHING
    } else {
        "this tenant has no scrape jobs; see the warnings"
    }
}

/// Replaces control characters with spaces. Errors quote the output of targets, which must not control the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn health(target: &ScrapeTarget) -> &'static str {
    target
        .last
        .as_ref()
        .map_or("unknown", |last| if last.up { "up" } else { "down" })
}

fn summary(jobs: &[ScrapeJob]) -> String {
    let count = |wanted| {
        jobs.iter()
            .flat_map(|job| &job.targets)
            .filter(|target| health(target) == wanted)
            .count()
    };
    let dropped: u64 = jobs.iter().map(|job| job.dropped_count).sum();
    format!(
        "{} up, {} down, {} not scraped yet, {dropped} dropped",
        count("up"),
        count("down"),
        count("unknown")
    )
}

fn describe(jobs: &[ScrapeJob]) -> String {
    let mut rows = table::table(
        [
            "job",
            "target",
            "state",
            "node",
            "last scrape",
            "duration",
            "samples",
            "error",
        ],
        &[3, 5, 6],
    );
    for job in jobs {
        for target in &job.targets {
            let last = target.last.iter().flat_map(|last| {
                [
                    last.node.to_string(),
                    show_time(last.time_ms, false),
                    format!("{:.0}ms", last.duration_seconds * 1_000.0),
                    last.samples.to_string(),
                    printable(&last.error),
                ]
            });
            let cells = [printable(&job.name), target.url.clone(), health(target).into()]
                .into_iter()
                .chain(last);
            rows.add_row(cells.collect::<Vec<_>>());
        }
    }
    rows.to_string()
}

fn as_json(job: &str, target: &ScrapeTarget) -> Value {
    json!({
        "job": job,
        "url": target.url,
        "health": health(target),
        "labels": target.labels,
        "discoveredLabels": target.discovered_labels,
        "intervalMs": target.interval_ms,
        "last": target.last.as_ref().map(|last| json!({
            "node": last.node,
            "timeMs": last.time_ms,
            "durationSeconds": last.duration_seconds,
            "samples": last.samples,
            "error": last.error,
        })),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_suggested_only_if_no_warning_explains_the_missing_jobs() {
        assert!(without_jobs(&[]).contains("scrape apply"));
        assert!(without_jobs(&["node 1 can't watch".into()]).ends_with("see the warnings"));
    }

    #[test]
    fn targets_are_listed_before_and_after_their_first_scrape() {
        let new = ScrapeTarget {
            url: "http://a:9100/metrics".into(),
            ..ScrapeTarget::default()
        };
        let mut failed = new.clone();
        let last = failed.last.get_or_insert_default();
        last.node = 2;
        last.duration_seconds = 0.25;
        last.error = "HTTP status 401".into();
        let jobs = [ScrapeJob {
            name: "node".into(),
            targets: vec![failed, new],
            ..ScrapeJob::default()
        }];
        assert_listing!("targets", describe(&jobs), as_json("node", &jobs[0].targets[0]));
    }
}
