//! The problems of the cluster as text, and the verdict of `quorate cluster status --check`.

use anyhow::{Context as _, bail};
use quorate_client::problem::{Kind, Severity};
use quorate_client::{Client, ClientError, ClusterHealth, Problem};

use crate::membership::show_seconds;
use crate::print;
use crate::time::show_second;

/// Fetches the cluster's health. Without `--check`, a failure results in `None` instead of an error, because the rest
/// of the status is needed most when the cluster is unhealthy.
pub(crate) async fn fetch(client: &Client, is_check: bool) -> anyhow::Result<Option<ClusterHealth>> {
    let error: ClientError = match client.health().await {
        Ok(health) => return Ok(Some(health)),
        Err(error) => error,
    };
    if is_check && error.is_unknown_method() {
        bail!(
            "the node runs an older version, which can't check the cluster; name an upgraded node with --endpoint"
        );
    }
    if is_check {
        return Err(error).context("can't check the cluster");
    }
    if !error.is_unknown_method() {
        print::note(format_args!(
            "warning: the problems of nodes and links are unknown: {error}"
        ));
    }
    Ok(None)
}

/// Fails unless the cluster is healthy.
pub(crate) fn verdict(health: &ClusterHealth) -> anyhow::Result<()> {
    anyhow::ensure!(health.healthy, "the cluster is not healthy");
    Ok(())
}

/// Formats all problems with their advice, and the summary.
pub(crate) fn report(health: &ClusterHealth, now_ms: i64) -> String {
    let mut text = String::new();
    // Advice that consecutive problems share is printed only once.
    for alike in health
        .problems
        .chunk_by(|a, b| (&a.advice, &a.command) == (&b.advice, &b.command))
    {
        text.extend(alike.iter().map(|problem| line(problem, now_ms)));
        if let Some(Problem { advice, command, .. }) = alike.first().filter(|first| !first.advice.is_empty())
        {
            let command = Some(command).filter(|command| !command.is_empty());
            let command = command.map(|command| format!(" `{command}`")).unwrap_or_default();
            text += &format!("  {}\n", print::one_line(&format!("{advice}{command}")));
        }
    }
    // The summary is left out if it just repeats the first problem, as it may when there is only one.
    if health
        .problems
        .first()
        .is_none_or(|first| first.summary != health.summary)
    {
        text += &format!("{}\n", print::one_line(&health.summary));
    }
    text
}

/// Formats the problems that the other parts of `quorate cluster status` don't show.
pub(crate) fn remarks(health: &ClusterHealth, now_ms: i64) -> String {
    let shown_elsewhere = [
        Kind::NoLeader,
        Kind::NodeDown,
        Kind::ReplicaDamaged,
        Kind::UnderReplicated,
        Kind::MoveBlocked,
        Kind::Setup,
        Kind::ClusterQuiet,
        Kind::Backup,
        Kind::Upgrade,
    ];
    let problems = health
        .problems
        .iter()
        .filter(|problem| !shown_elsewhere.contains(&problem.kind()));
    problems.map(|problem| line(problem, now_ms)).collect()
}

fn line(problem: &Problem, now_ms: i64) -> String {
    let severity = match problem.severity() {
        Severity::Critical => "Critical",
        Severity::Warning | Severity::Unspecified => "Warning",
        Severity::Info => "Note",
    };
    let since = problem.since_ms.map(|since_ms| {
        let age = show_seconds(now_ms.saturating_sub(since_ms).max(0).unsigned_abs());
        format!(" (since {}, for {age})", show_second(since_ms))
    });
    let summary = problem.summary.trim_end_matches('.');
    let since = since.unwrap_or_default();
    let text = format!("{severity}: {summary}{since}. {}", problem.detail);
    print::one_line(text.trim_end()) + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_named_with_their_time_and_share_their_advice() {
        let link = |summary: &str| Problem {
            kind: Kind::LinkDown.into(),
            severity: Severity::Warning.into(),
            summary: summary.into(),
            since_ms: Some(1_000),
            detail: "Requests go through node 3.".into(),
            advice: "Check the firewall.".into(),
            ..Problem::default()
        };
        let backup = Problem {
            kind: Kind::Backup.into(),
            summary: "The last backup has failed.".into(),
            detail: "First\nsecond.".into(),
            advice: "Run:".into(),
            command: "quorate backup status".into(),
            ..Problem::default()
        };
        let health = ClusterHealth {
            summary: "Two links are down.".into(),
            problems: vec![link("A is down."), link("B is down."), backup],
            ..ClusterHealth::default()
        };
        let since = show_second(1_000);
        let links = ["A", "B"]
            .map(|name| {
                format!("Warning: {name} is down (since {since}, for 1m30s). Requests go through node 3.\n")
            })
            .concat();
        assert_eq!(remarks(&health, 91_000), links);
        assert_eq!(
            report(&health, 91_000),
            links
                + "  Check the firewall.\nWarning: The last backup has failed. First\\nsecond.\n  \
                   Run: `quorate backup status`\nTwo links are down.\n"
        );
        assert!(verdict(&health).is_err());
    }
}
