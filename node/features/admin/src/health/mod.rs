//! Decides what is wrong with the cluster. The command line and the web UI only show the result.

mod facts;
mod groups;
mod links;
mod maintenance;
mod nodes;
mod problem;
mod room;
mod summary;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use quorate_proto::v1::problem::Severity;
use quorate_proto::v1::{ClusterHealth, Problem};
use quorate_sorting::Order as _;

pub(crate) use facts::Facts;

/// The maximum number of problems of one kind that are listed. The rest are only counted. For example, one node that is
/// far from a hundred others has two hundred slow links.
const MAX_PROBLEMS_OF_A_KIND: usize = 20;

/// Assesses the health of the cluster.
pub(crate) fn assess(facts: &Facts<'_>) -> ClusterHealth {
    let up = facts.up_nodes();
    let leaders = groups::leaders(facts, &up);
    let leaderless = groups::leaderless(facts, &up, &leaders);
    let links = links::impaired(facts, &up);

    let mut problems = Vec::from_iter(groups::problem(facts, &leaderless));
    problems.extend(nodes::problems(facts, &up, !leaderless.is_empty()));
    problems.extend(room::problems(facts));
    problems.extend(links.iter().map(links::problem));
    problems.extend(links::refused_connections(facts, &up));
    problems.extend(maintenance::problems(facts));
    problems.order_by_key(|problem| (Reverse(problem.severity()), problem.kind()));

    ClusterHealth {
        node: facts.own,
        healthy: problems
            .iter()
            .all(|problem| problem.severity() == Severity::Info),
        summary: summary::of(facts, &up, &leaderless, &links, &problems),
        problems: limited(&problems),
        links,
        up_nodes: up.into_iter().collect(),
        leaders: leaders.into_iter().collect(),
    }
}

/// Limits the number of problems. Of adjacent problems with the same kind and severity, the first
/// `MAX_PROBLEMS_OF_A_KIND` are kept, and the others are replaced by one problem that counts them.
fn limited(problems: &[Problem]) -> Vec<Problem> {
    let mut kept = Vec::new();
    for alike in problems.chunk_by(|a, b| (a.kind, a.severity) == (b.kind, b.severity)) {
        let (shown, rest) = alike.split_at(alike.len().min(MAX_PROBLEMS_OF_A_KIND));
        kept.extend_from_slice(shown);
        if let Some(first) = rest.first() {
            let mut nodes: Vec<u64> = rest.iter().flat_map(|problem| &problem.nodes).copied().collect();
            nodes.sort_unstable();
            nodes.dedup();
            kept.push(Problem {
                summary: format!("The list omits {} more of this kind.", rest.len()),
                nodes,
                since_ms: None,
                detail: String::new(),
                ..first.clone()
            });
        }
    }
    kept
}
