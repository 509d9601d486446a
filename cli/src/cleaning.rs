//! `quorate cleaning`: relabelling, deduplication and aggregation of pushed samples, and the rules for log lines.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use clap::{Args, Subcommand};
use quorate_clean::Cleaning;
use quorate_client::GetCleaningResponse;
use quorate_config::file_errors;
use serde_json::{Value, json};

use super::connect::ConnectArgs;
use super::time::show_time;
use super::{print, table};

/// Flags of `quorate cleaning`.
#[derive(Debug, Args)]
pub struct CleaningArgs {
    #[command(subcommand)]
    command: CleaningCommand,
}

#[derive(Debug, Subcommand)]
enum CleaningCommand {
    /// Check a cleaning file, and show how it transforms example series and log lines.
    Check(CheckArgs),
    /// Apply a cleaning file to the tenant, replacing the previous one.
    Apply {
        /// The cleaning file.
        file: PathBuf,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the tenant's active cleaning file.
    Show(ConnectArgs),
    /// Show the elected replica of each HA pair, and the progress of aggregation.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Delete the tenant's cleaning file. Stored samples and lines are not changed.
    Delete(ConnectArgs),
}

/// Flags of `quorate cleaning check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// The cleaning file.
    file: PathBuf,
    /// Example series, such as 'up{job="node"}'. The result for each is printed.
    series: Vec<String>,
    /// An example log line. What would be stored for it is printed. Can be repeated.
    #[arg(long = "line", value_name = "TEXT", allow_hyphen_values = true)]
    lines: Vec<String>,
    /// The labels of the example lines.
    #[arg(
        long,
        value_name = "LABELS",
        default_value = r#"{service_name="unknown_service"}"#,
        requires = "lines"
    )]
    stream: String,
}

/// Runs `quorate cleaning`.
pub async fn run(args: CleaningArgs) -> anyhow::Result<()> {
    match args.command {
        CleaningCommand::Check(args) => check(&args),
        CleaningCommand::Apply { file, connect } => {
            let (text, cleaning) = read(&file)?;
            let applied = connect
                .client()
                .await?
                .set_cleaning(connect.tenant(), &text)
                .await;
            applied.with_context(|| format!("can't apply {}", file.display()))?;
            print::line(format!(
                "cleaning of tenant {}: {}",
                connect.tenant(),
                cleaning.steps().join(", ")
            ))
        }
        CleaningCommand::Show(connect) => print::text(applied(&connect).await?.yaml),
        CleaningCommand::Status { json: true, connect } => print::line(as_json(&applied(&connect).await?)),
        CleaningCommand::Status { connect, .. } => print::line(status(&applied(&connect).await?)),
        CleaningCommand::Delete(connect) => {
            connect.client().await?.set_cleaning(connect.tenant(), "").await?;
            print::line(format!(
                "samples and lines of tenant {} are now stored unchanged",
                connect.tenant()
            ))
        }
    }
}

/// Runs `quorate cleaning check`.
pub(crate) fn check(
    CheckArgs {
        file,
        series,
        lines,
        stream,
    }: &CheckArgs,
) -> anyhow::Result<()> {
    let (_, cleaning) = read(file)?;
    print::line(format!("the file is valid: {}", cleaning.steps().join(", ")))?;
    for series in series {
        let lines = cleaning
            .explain(series)
            .map_err(|why| anyhow!("{series} is not a valid series: {why}"))?;
        print::line(format!("{series}\n  {}", lines.join("\n  ")))?;
    }
    for line in lines {
        let stored = cleaning
            .explain_line(stream, line)
            .map_err(|why| anyhow!("--stream {stream} is not valid: {why}"))?;
        print::line(match stored {
            None => format!("{line}\n  is dropped"),
            Some(text) if text == *line => format!("{line}\n  is stored unchanged"),
            Some(text) => format!("{line}\n  is stored as {text}"),
        })?;
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<(String, Cleaning)> {
    let text = quorate_config::read_file(file)?;
    let cleaning = Cleaning::read(&text).map_err(|diagnostics| file_errors(file, &diagnostics))?;
    Ok((text, cleaning))
}

async fn applied(connect: &ConnectArgs) -> anyhow::Result<GetCleaningResponse> {
    let applied = connect.client().await?.cleaning().await?;
    ensure!(
        !applied.yaml.is_empty(),
        "this tenant has no cleaning file; add one with `quorate cleaning apply FILE`"
    );
    Ok(applied)
}

fn status(applied: &GetCleaningResponse) -> String {
    let mut rows = table::table(["pair", "elected", "since", "last seen"], &[]);
    for one in &applied.elected {
        rows.add_row([
            one.pair.escape_debug().to_string(),
            one.replica.escape_debug().to_string(),
            show_time(one.elected_ms, true),
            show_time(one.renewed_ms, true),
        ]);
    }
    let mut out = if applied.elected.is_empty() {
        "no replica of an HA pair is elected".to_owned()
    } else {
        rows.to_string()
    };
    if let Some(until_ms) = applied.aggregated_until_ms {
        out += &format!("\naggregated until {}", show_time(until_ms, true));
    }
    if !applied.aggregation_problem.is_empty() {
        out += &format!("\nresults are missing: {}", applied.aggregation_problem);
    }
    out
}

fn as_json(applied: &GetCleaningResponse) -> Value {
    let elected = applied.elected.iter().map(|one| {
        json!({"pair": one.pair, "replica": one.replica, "electedMs": one.elected_ms, "renewedMs": one.renewed_ms})
    });
    json!({
        "elected": elected.collect::<Value>(),
        "aggregatedUntilMs": applied.aggregated_until_ms,
        "aggregationProblem": Some(&applied.aggregation_problem).filter(|problem| !problem.is_empty()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_has_elections_and_aggregation() {
        let applied = GetCleaningResponse {
            yaml: String::new(),
            elected: vec![quorate_client::ElectedReplica {
                pair: "eu".into(),
                replica: "b".into(),
                elected_ms: 1_000,
                renewed_ms: 9_000,
            }],
            aggregated_until_ms: Some(60_000),
            aggregation_problem: "node 2 is down".into(),
        };
        assert_listing!("status", status(&applied), as_json(&applied));
    }
}
