//! The problems of single nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::{NoReport, NodeReport, NodeStatus};
use quorate_cluster::LinkState;
use quorate_proto::WRITES_ARE_REFUSED;
use quorate_proto::v1::Problem;
use quorate_proto::v1::problem::{Kind, Severity};

use super::facts::Facts;
use super::problem::{self, sentence};

/// The largest clock skew that is not a problem. The standard alert on clocks has the same threshold.
const MAX_CLOCK_SKEW_MS: u64 = 1_000;
/// A replica is reported as behind if it has more committed entries than this left to apply.
const MAX_LAG_ENTRIES: u64 = 5_000;

pub(super) fn problems(facts: &Facts<'_>, up: &BTreeSet<u64>, lacks_leader: bool) -> Vec<Problem> {
    let committed = committed_indexes(facts);
    let mut found = Vec::new();
    for node in &facts.overview.status.nodes {
        match facts.overview.reports.get(&node.id) {
            _ if !up.contains(&node.id) => found.push(down(facts, node, lacks_leader)),
            Some(Ok(report)) => found.extend(reported(node.id, report, &committed)),
            Some(Err(NoReport::Failed(why))) => found.extend(unreported(facts, node.id, why)),
            Some(Err(NoReport::OlderVersion)) | None => {}
        }
    }
    found.extend(failing_sources(facts, up));
    found
}

pub(super) fn of_node(node: u64, kind: Kind, severity: Severity, predicate: &str, advice: &str) -> Problem {
    Problem {
        nodes: vec![node],
        ..problem::new(kind, severity, format!("Node {node} {predicate}."), advice)
    }
}

fn down(facts: &Facts<'_>, node: &NodeStatus, lacks_leader: bool) -> Problem {
    let members = facts.known_membership().map(|status| status.members.as_slice());
    let member = members
        .unwrap_or_default()
        .iter()
        .find(|member| member.id == node.id);
    let down_for_ms = member.and_then(|member| member.down_for_ms).filter(|ms| *ms > 0);
    let healing = member.and_then(|member| member.healing.as_ref());
    let host = node
        .http
        .rsplit_once(':')
        .map_or(node.http.as_str(), |(host, _)| host);
    // A node that listens on loopback was usually started by `quorate dev`.
    let (example, command) = if host.starts_with("127.") {
        (
            "If it belongs to a development cluster:",
            format!("quorate dev restart {id}", id = node.id),
        )
    } else {
        ("For example:", "systemctl restart quorate".to_owned())
    };
    let advice = format!(
        "If it is running, check its log and the network. Otherwise start it again; it catches up automatically. {example}"
    );
    let severity = if lacks_leader {
        Severity::Critical
    } else {
        Severity::Warning
    };
    Problem {
        since_ms: down_for_ms.map(|ms| facts.before_now_ms(Duration::from_millis(ms))),
        detail: healing
            .map(|healing| sentence(&healing.message))
            .unwrap_or_default(),
        command,
        ..of_node(
            node.id,
            Kind::NodeDown,
            severity,
            &format!("({host}) is unreachable"),
            &advice,
        )
    }
}

/// Returns the problem of a running node that didn't report its state, or `None` if an impaired link from this node
/// explains the missing report.
fn unreported(facts: &Facts<'_>, node: u64, why: &str) -> Option<Problem> {
    let mut links = facts.links.iter();
    if links.any(|link| (link.from, link.to) == (facts.own, node) && link.state != LinkState::Up) {
        return None;
    }
    let advice =
        "It may be starting, stopping or overloaded, or lack its volume. If this lasts, check its log.";
    Some(Problem {
        detail: format!("The reason: {why}."),
        ..of_node(
            node,
            Kind::Unknown,
            Severity::Warning,
            "did not report its state",
            advice,
        )
    })
}

/// Returns, for each group, the highest index that any replica knows to be committed.
fn committed_indexes(facts: &Facts<'_>) -> BTreeMap<u32, u64> {
    let mut highest = BTreeMap::new();
    for replica in facts
        .overview
        .reports
        .values()
        .flatten()
        .flat_map(|report| &report.replicas)
    {
        let index = highest.entry(replica.group).or_insert(0);
        *index = replica.committed_index.max(*index);
    }
    highest
}

fn reported(node: u64, report: &NodeReport, committed: &BTreeMap<u32, u64>) -> Vec<Problem> {
    let warning = |kind, predicate: &str, advice| of_node(node, kind, Severity::Warning, predicate, advice);
    let mut found = Vec::new();
    // A lack of disk space or memory can make many other nodes unready. It is reported only for the nodes that have the
    // shortage.
    let mut waits_for = report.waits_for.clone();
    waits_for.retain(|reason| !reason.starts_with(WRITES_ARE_REFUSED));
    if !waits_for.is_empty() {
        let predicate = format!("is not ready: {}", waits_for.join("; "));
        let advice = "It becomes ready automatically once the cause is resolved.";
        found.push(warning(Kind::NodeNotReady, &predicate, advice));
    }
    if report.clock_skew_ms.unsigned_abs() > MAX_CLOCK_SKEW_MS {
        let predicate = format!("has a clock skew of {:.1} s", report.clock_skew_ms as f64 / 1e3);
        let advice = "Synchronize its clock, for example with chrony:";
        found.push(Problem {
            command: "chronyc makestep".to_owned(),
            ..warning(Kind::ClockSkew, &predicate, advice)
        });
    }
    let lags = report
        .replicas
        .iter()
        .filter_map(|replica| committed.get(&replica.group)?.checked_sub(replica.applied_index));
    if let Some(lag) = lags.max().filter(|lag| *lag > MAX_LAG_ENTRIES) {
        let advice = "It catches up automatically. If the lag persists, its disk or network is too slow.";
        found.push(warning(
            Kind::ReplicaBehind,
            &format!("is {lag} log entries behind"),
            advice,
        ));
    }
    found
}

/// Reports the discovery and Kafka sources that nodes can't read. Sources that fail on all nodes are reported as one
/// problem. Each node that has more failing sources than another gets a problem of its own. Such a node also avoids
/// leadership.
fn failing_sources(facts: &Facts<'_>, up: &BTreeSet<u64>) -> Vec<Problem> {
    let advice = "The node's log names each source and its error. For discovery, see also:";
    let with_command = |problem: Problem| Problem {
        command: "quorate scrape targets".to_owned(),
        ..problem
    };
    let running = facts.failing_sources.iter().filter(|(node, _)| up.contains(node));
    let fewest = running.clone().map(|(_, count)| *count).min().unwrap_or(0);
    let of_all = (fewest > 0).then(|| {
        let summary = "Every node fails to read some discovery or Kafka source.".to_owned();
        problem::new(Kind::SourcesFailing, Severity::Warning, summary, advice)
    });
    let of_single = running.filter(|(_, count)| **count > fewest).map(|(&node, _)| {
        let predicate = match fewest {
            0 => "fails to read discovery or Kafka sources that others can, and misses them in any shard that it leads",
            _ => "knows less of its discovery or Kafka sources than others, and misses them in any shard that it leads",
        };
        of_node(node, Kind::SourcesFailing, Severity::Warning, predicate, advice)
    });
    of_all.into_iter().chain(of_single).map(with_command).collect()
}
