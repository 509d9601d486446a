//! `quorate dashboards`: check and store Grafana's dashboard files.

mod files;

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use quorate_client::{ClientError, DashboardReport, DashboardSummary};
use quorate_dashboard_format::Report;
use quorate_dashboards_api::report_message;
use serde::Serialize;
use serde_json::json;

use crate::connect::{ConnectArgs, needs_newer_node};
use crate::print::counted;
use crate::print::{self, one_line};
use crate::table;
use crate::time::show_time;

/// Flags of `quorate dashboards`.
#[derive(Debug, Args)]
pub struct DashboardsArgs {
    #[command(subcommand)]
    command: DashboardsCommand,
}

#[derive(Debug, Subcommand)]
enum DashboardsCommand {
    /// Check dashboard files, and list the panels that can't be shown. The command needs no cluster.
    ///
    /// It fails if a file is invalid or two files have the same uid, but not for panels that can't be shown.
    Check {
        /// Files with Grafana's JSON, or directories that are searched for *.json.
        #[arg(required = true)]
        paths: Vec<PathBuf>,
        /// Print a line of JSON for each file.
        #[arg(long)]
        json: bool,
    },
    /// Store dashboard files in the tenant. Each file replaces the dashboard that has the same uid.
    ///
    /// All files are checked before the first is stored.
    Apply {
        /// Files with Grafana's JSON, or directories that are searched for *.json.
        #[arg(required = true)]
        paths: Vec<PathBuf>,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// List the tenant's dashboards.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the JSON of a dashboard, exactly as it was stored.
    Show {
        /// The uid of the dashboard.
        uid: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Delete a dashboard.
    Delete {
        /// The uid of the dashboard.
        uid: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

/// Runs `quorate dashboards`.
pub async fn run(args: DashboardsArgs) -> anyhow::Result<()> {
    match args.command {
        DashboardsCommand::Check { paths, json } => check(&paths, json),
        DashboardsCommand::Apply { paths, connect } => apply(&paths, &connect).await,
        DashboardsCommand::List { json, connect } => {
            let dashboards = connect.client().await?.dashboards().await.map_err(explained)?;
            print::line(if json {
                as_json(&dashboards)
            } else {
                as_table(&dashboards)
            })
        }
        DashboardsCommand::Show { uid, connect } => {
            let json = connect
                .client()
                .await?
                .dashboard(&uid)
                .await
                .map_err(explained)?
                .json;
            // Convert CRLF to LF for a terminal. Control characters are escaped there, so each line would otherwise end
            // in an escaped CR.
            print::text(if io::stdout().is_terminal() {
                json.replace("\r\n", "\n")
            } else {
                json
            })
        }
        DashboardsCommand::Delete { uid, connect } => {
            connect
                .client()
                .await?
                .delete_dashboard(&uid)
                .await
                .map_err(explained)?;
            print::line(format!("deleted the dashboard {uid}"))
        }
    }
}

fn explained(error: ClientError) -> anyhow::Error {
    needs_newer_node(error, "store dashboards")
}

fn check(paths: &[PathBuf], json: bool) -> anyhow::Result<()> {
    #[derive(Serialize)]
    struct Line {
        file: String,
        #[serde(flatten)]
        report: Report,
    }
    files::read_all(paths, |files::DashboardFile { path, report, .. }| {
        if json {
            let file = path.display().to_string();
            print::line(serde_json::to_string(&Line { file, report })?)
        } else {
            print::line(describe(&path, "checked", &report_message(report)))
        }
    })
}

async fn apply(paths: &[PathBuf], connect: &ConnectArgs) -> anyhow::Result<()> {
    let mut files = Vec::new();
    let read = files::read_all(paths, |file| {
        files.push(file);
        Ok(())
    });
    read.context("no dashboard was changed")?;
    let client = connect.client().await?;
    for (applied, file) in files.iter().enumerate() {
        let saved = client.save_dashboard(&file.json, None).await.map_err(explained);
        let saved = saved.with_context(|| {
            let path = one_line(&file.path.display().to_string());
            format!(
                "can't apply {path} (applied before it: {applied} of {})",
                files.len()
            )
        })?;
        let outcome = if saved.changed { "saved" } else { "unchanged" };
        // Show the node's report, because the node may run a different version than this command.
        print::line(describe(&file.path, outcome, &saved.report.unwrap_or_default()))?;
    }
    Ok(())
}

/// Returns a line about the file, and a line for each part of the dashboard that the web UI can't show.
fn describe(path: &Path, outcome: &str, report: &DashboardReport) -> String {
    let mut lines = vec![format!(
        "{}: {outcome} \"{}\" (uid {}), {} of {} shown",
        path.display(),
        report.title,
        report.uid,
        report.shown,
        counted(report.panels, "panel")
    )];
    lines.extend(report.problems.iter().map(|problem| {
        let missing = problem.missing.join(", ");
        format!(
            "  not shown: \"{}\" ({}) needs {missing}",
            problem.title, problem.path
        )
    }));
    lines.extend(
        report
            .warnings
            .iter()
            .map(|warning| format!("  warning: {warning}")),
    );
    Vec::from_iter(lines.iter().map(|line| one_line(line))).join("\n")
}

fn as_table(dashboards: &[DashboardSummary]) -> String {
    if dashboards.is_empty() {
        return "this tenant has no dashboards; add some with `quorate dashboards apply FILE`".to_owned();
    }
    let mut rows = table::table(["uid", "title", "tags", "changed", "by"], &[]);
    for dashboard in dashboards {
        rows.add_row([
            one_line(&dashboard.uid),
            one_line(&dashboard.title),
            one_line(&dashboard.tags.join(", ")),
            show_time(dashboard.updated_at_ms, true),
            one_line(&dashboard.updated_by),
        ]);
    }
    // People copy the uid, so it is never wrapped.
    if let Some(column) = rows.column_mut(0) {
        column.set_constraint(comfy_table::ColumnConstraint::ContentWidth);
    }
    rows.to_string()
}

/// Formats the dashboards as JSON with the same fields as the HTTP API.
fn as_json(dashboards: &[DashboardSummary]) -> String {
    let objects = dashboards.iter().map(|dashboard| {
        let updated_at = jiff::Timestamp::from_millisecond(dashboard.updated_at_ms).unwrap_or_default();
        json!({
            "uid": dashboard.uid,
            "title": dashboard.title,
            "tags": dashboard.tags,
            "revision": dashboard.revision,
            "updatedAt": updated_at.to_string(),
            "updatedBy": dashboard.updated_by,
            "bytes": dashboard.bytes,
        })
    });
    serde_json::Value::from_iter(objects).to_string()
}

#[cfg(test)]
mod tests {
    use quorate_client::PanelProblem;

    use super::*;

    #[test]
    fn titles_can_neither_control_the_terminal_nor_forge_a_line() {
        let title = "a\x1b[2J\nb".to_owned();
        let report = DashboardReport {
            uid: "u".into(),
            title: title.clone(),
            panels: 2,
            shown: 1,
            problems: vec![PanelProblem {
                path: "/panels/1".into(),
                title: title.clone(),
                missing: vec!["this".into(), "that".into()],
            }],
            warnings: Vec::new(),
        };
        let expected = r#"a.json: saved "a\u001b[2J\nb" (uid u), 1 of 2 panels shown
  not shown: "a\u001b[2J\nb" (/panels/1) needs this, that"#;
        assert_eq!(describe(Path::new("a.json"), "saved", &report), expected);
        let listed = [DashboardSummary {
            tags: vec![title.clone()],
            title,
            ..DashboardSummary::default()
        }];
        assert_listing!("list", as_table(&listed), as_json(&listed));
    }
}
