//! The health of the cluster in a few sentences.

use std::collections::BTreeSet;

use quorate_cluster::meta::is_shard;
use quorate_proto::v1::impaired_link::State;
use quorate_proto::v1::problem::Severity;
use quorate_proto::v1::{ImpairedLink, Problem};

use super::facts::Facts;
use super::groups::has_majority;
use super::links;
use super::problem::{counted, inflected, listed};

/// Returns the summary. `problems` must be sorted with the most severe first.
pub(super) fn of(
    facts: &Facts<'_>,
    up: &BTreeSet<u64>,
    leaderless: &[u32],
    links: &[ImpairedLink],
    problems: &[Problem],
) -> String {
    let nodes = &facts.overview.status.nodes;
    let shards = facts.voters.keys().filter(|&&group| is_shard(group)).count();
    let running = format!(
        "{} of {} {} up",
        up.len(),
        counted(nodes.len(), "node"),
        inflected(up.len(), "is", "are")
    );
    let of_links = [State::Down, State::Slow]
        .into_iter()
        .filter_map(|state| links::summary(links, state));

    let stopped = leaderless.iter().filter(|&&group| is_shard(group)).count();
    if stopped > 0 {
        let lacks_majority =
            |(group, voters): (&u32, &Vec<u64>)| is_shard(*group) && !has_majority(voters, up);
        let cause = if facts.voters.iter().any(lacks_majority) {
            format!(": only {running}")
        } else if up.len() < nodes.len() {
            format!(", although {running}, which is enough to elect one")
        } else {
            ", although all nodes are up".to_owned()
        };
        let outage = if stopped == shards {
            format!("No shard has a leader{cause}. Writes are blocked, and only local data can be queried.")
        } else {
            let verb = inflected(stopped, "has", "have");
            format!("{stopped} of {shards} shards {verb} no leader{cause}. Some writes are blocked.")
        };
        return std::iter::once(outage)
            .chain(of_links)
            .collect::<Vec<_>>()
            .join(" ");
    }

    let down: Vec<u64> = nodes
        .iter()
        .map(|node| node.id)
        .filter(|id| !up.contains(id))
        .collect();
    let of_nodes = (!down.is_empty()).then(|| {
        let noun = inflected(down.len(), "Node", "Nodes");
        let verb = inflected(down.len(), "is", "are");
        format!("{noun} {} {verb} unreachable.", listed(&down))
    });
    let outages: Vec<String> = of_nodes.into_iter().chain(of_links).collect();
    let outages = outages.join(" ");
    let led = match shards {
        1 => "the shard has a leader".to_owned(),
        _ => format!("all {shards} shards have a leader"),
    };
    match problems.first().filter(|worst| worst.severity() > Severity::Info) {
        None if nodes.len() == 1 => format!("The cluster is healthy: {led}, and the node is up."),
        None => format!("The cluster is healthy: {led}, and {running}."),
        Some(worst) if outages.is_empty() => worst.summary.clone(),
        Some(worst) if worst.severity() == Severity::Critical => format!("{} {outages}", worst.summary),
        Some(_) => format!("{outages} The cluster is still available: {led}."),
    }
}
