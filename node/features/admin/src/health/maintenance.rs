//! The problems of replicas, backups, upgrades, retention and credentials.

use std::collections::BTreeSet;

use quorate_access::{CredentialKind, Expiring};
use quorate_api::ClusterStatus;
use quorate_proto::v1::problem::{Kind, Severity};
use quorate_proto::v1::{BackupStatus, MembershipStatus, Problem, ReplicaScrub, healing};
use quorate_series::DAY_MS;

use super::facts::Facts;
use super::problem::{self, counted, inflected, listed, sentence};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let mut found = match &facts.membership {
        Some(Ok(status)) => membership(facts, status),
        Some(Err(error)) => vec![unknown("replicas", error)],
        None => Vec::new(),
    };
    match &facts.backups {
        Ok(status) => found.extend(lost_items(status).into_iter().chain(backups(status))),
        Err(error) => found.push(unknown("backups", error)),
    }
    found.extend(upgrade(&facts.overview.status));
    found.extend(delayed_removal(facts.removal_delay_ms));
    found.extend(facts.expiring.iter().map(|one| expiring(one, facts)));
    found
}

/// Reports a credential that has to be replaced. The severity is only `Info`, so that the problem doesn't block scripts
/// that wait for a healthy cluster.
fn expiring(
    Expiring {
        expires_ms,
        kind,
        name,
    }: &Expiring,
    facts: &Facts<'_>,
) -> Problem {
    let when = match usize::try_from((expires_ms - facts.now_ms).div_euclid(DAY_MS)) {
        Ok(0) => "expires within a day".to_owned(),
        Ok(days) => format!("expires in {}", counted(days, "day")),
        Err(_) => "has expired".to_owned(),
    };
    let (what, advice, command) = match kind {
        CredentialKind::Token => (
            format!("The token {name}"),
            "Give its clients a new token with the same name, or revoke it. This lists their roles:",
            "quorate access token list",
        ),
        CredentialKind::ClientCertificate => (
            format!("The client certificate {name}"),
            "Give its clients a new one:",
            "quorate cert client --help",
        ),
        CredentialKind::NodeCertificate => (
            format!("A certificate in {name} of node {}", facts.own),
            "Renew it. The node needs no restart:",
            "quorate cert node --help",
        ),
    };
    Problem {
        command: command.to_owned(),
        ..problem::new(
            Kind::CredentialExpiring,
            Severity::Info,
            format!("{what} {when}."),
            advice,
        )
    }
}

/// Reports that the removal of expired data is a day or more behind, as after a jump of the clocks. A long downtime
/// looks the same and needs no action, so the cluster counts as healthy.
fn delayed_removal(delay_ms: i64) -> Option<Problem> {
    let days = usize::try_from(delay_ms / DAY_MS).ok().filter(|days| *days > 0)?;
    let summary = format!(
        "The clocks have jumped ahead by {}, or the cluster was down for that long.",
        counted(days, "day")
    );
    let advice =
        "If they are wrong, correct them. After a day, the cluster removes what has expired by them.";
    Some(problem::new(Kind::ClockSkew, Severity::Info, summary, advice))
}

fn warning(kind: Kind, summary: &str, detail: &str, advice: &str) -> Problem {
    Problem {
        detail: sentence(detail),
        ..problem::new(kind, Severity::Warning, summary.to_owned(), advice)
    }
}

/// Returns a warning that the state of `subject` is unknown. A check that failed must not look like a healthy result.
fn unknown(subject: &str, error: &str) -> Problem {
    let summary = format!("The state of the {subject} is unknown.");
    warning(Kind::Unknown, &summary, error, "If this lasts, ask another node.")
}

fn membership(facts: &Facts<'_>, status: &MembershipStatus) -> Vec<Problem> {
    let mut found: Vec<Problem> = status
        .scrubs
        .iter()
        .filter_map(|scrub| damage(facts, scrub))
        .collect();
    let setup = |text: &String| warning(Kind::Setup, "The setup of the nodes needs a change.", text, "");
    found.extend(status.warnings.iter().map(setup));
    // Don't report blocked moves while a node is down, because the plan of moves lacks that node's replicas. The real
    // problem is that node, or the link to it.
    if status.members.iter().any(|member| !member.up) {
        return found;
    }
    let obstacles: BTreeSet<_> = status
        .blocked
        .iter()
        .map(|blocked| (blocked.node, &blocked.message))
        .collect();
    found.extend(obstacles.into_iter().map(|(node, message)| {
        let summary = match node {
            Some(node) => format!("Replicas cannot move off node {node}."),
            None => "Replicas cannot be added.".to_owned(),
        };
        warning(Kind::MoveBlocked, &summary, message, "")
    }));
    if let count @ 1.. = status.under_replicated.len() {
        let summary = format!(
            "{} {} under-replicated.",
            counted(count, "group"),
            inflected(count, "is", "are")
        );
        let advice =
            "A replica is missing or is being copied. Stop no node until the cluster has rebuilt it.";
        found.push(problem::new(
            Kind::UnderReplicated,
            Severity::Warning,
            summary,
            advice,
        ));
    }
    found
}

fn damage(facts: &Facts<'_>, scrub: &ReplicaScrub) -> Option<Problem> {
    let error = format!("The error: {}.", scrub.damage.as_ref()?.trim_end_matches('.'));
    let kind = facts.kind_of(scrub.group);
    let summary = format!(
        "The replica of {kind} {} on node {} is damaged.",
        scrub.group, scrub.node
    );
    let (severity, detail) = match &scrub.repair {
        Some(repair) if repair.state() == healing::State::Blocked => (
            Severity::Critical,
            format!("{} {error}", sentence(&repair.message)),
        ),
        Some(repair) => (
            Severity::Warning,
            format!("{} {error}", sentence(&repair.message)),
        ),
        None => (Severity::Warning, error),
    };
    Some(Problem {
        nodes: vec![scrub.node],
        detail,
        ..problem::new(
            Kind::ReplicaDamaged,
            severity,
            summary,
            "Check the disk of that node.",
        )
    })
}

fn lost_items(status: &BackupStatus) -> Option<Problem> {
    let count = usize::try_from(status.lost_items)
        .ok()
        .filter(|count| *count > 0)?;
    let summary = format!(
        "{} of the archive {} a missing or damaged object.",
        counted(count, "item"),
        inflected(count, "has", "have")
    );
    let advice = "Bring the objects back from a copy of the store, or give their data up. To list them, run:";
    Some(Problem {
        detail: "Queries that need this data fail, and nothing more is archived.".to_owned(),
        command: "quorate archive status".to_owned(),
        ..problem::new(Kind::ArchiveLost, Severity::Critical, summary, advice)
    })
}

fn backups(status: &BackupStatus) -> Vec<Problem> {
    if let Some(quiet) = &status.quiet {
        let summary = format!(
            "The cluster was restored from backup {}, and is quiet.",
            quiet.backup
        );
        let detail = "it does not scrape, evaluate rules, notify or make backups";
        let advice = "Resume it only if the former cluster is off, or both will:";
        return vec![Problem {
            command: "quorate cluster resume".to_owned(),
            ..warning(Kind::ClusterQuiet, &summary, detail, advice)
        }];
    }
    if !status.stopped.is_empty() {
        let (advice, command) = if status.uses_archive {
            ("Without them, the archive can't be read or kept.", "")
        } else {
            (
                "If backups have stopped on purpose, run:",
                "quorate backup disable",
            )
        };
        let advice = format!("Give all nodes the same sections store and backup. {advice}");
        return vec![Problem {
            command: command.to_owned(),
            ..warning(Kind::Backup, "Backups have stopped.", &status.stopped, &advice)
        }];
    }
    let of_backup = |summary: &str, why: &str| Problem {
        command: "quorate backup status".to_owned(),
        ..warning(Kind::Backup, summary, why, "For the details, run:")
    };
    if let Some(failed) = &status.failed {
        return vec![of_backup("The last backup has failed.", &failed.error)];
    }
    let warnings = status.newest.iter().flat_map(|newest| &newest.warnings);
    warnings
        .map(|text| of_backup("The last backup has a warning.", text))
        .collect()
}

/// Reports an upgrade that is in progress or not finalized. This is only information, so that a script can check the
/// cluster's health after upgrading each node.
fn upgrade(status: &ClusterStatus) -> Option<Problem> {
    let mut versions: BTreeSet<&str> = status.nodes.iter().map(|node| node.version.as_str()).collect();
    versions.remove("");
    if versions.len() > 1 {
        let summary = format!("The nodes run different versions: {}.", listed(versions));
        let advice = "This is expected during an upgrade. Upgrade the remaining nodes.";
        return Some(problem::new(Kind::Upgrade, Severity::Info, summary, advice));
    }
    (status.format_level < status.highest_format_level).then(|| {
        let summary = "The last upgrade is not finalized yet, so you can still roll back.".to_owned();
        let advice = "It is finalized automatically after finalize_after. To finalize it now:";
        Problem {
            command: "quorate cluster finalize".to_owned(),
            ..problem::new(Kind::Upgrade, Severity::Info, summary, advice)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabling_backups_is_not_advised_with_an_archive() {
        let command = |uses_archive| {
            let status = BackupStatus {
                stopped: "no node has store.url".into(),
                uses_archive,
                ..BackupStatus::default()
            };
            backups(&status).remove(0).command
        };
        assert_eq!([command(false), command(true)], ["quorate backup disable", ""]);
    }
}
