//! The links that are down or slow.

use std::collections::BTreeSet;

use quorate_cluster::LinkState;
use quorate_fault::mutant;
use quorate_proto::v1::impaired_link::State;
use quorate_proto::v1::problem::{Kind, Severity};
use quorate_proto::v1::{ImpairedLink, Problem};
use quorate_sorting::Order as _;

use super::facts::Facts;
use super::problem::{self, inflected, listed};

/// The maximum number of links of each state that the summary names. If there are more, the summary gives only their
/// number.
const MAX_NAMED: usize = 3;

/// Returns the links between running nodes that are down or slow. The links of a node that is down are left out,
/// because that node is reported as a single problem.
pub(super) fn impaired(facts: &Facts<'_>, up: &BTreeSet<u64>) -> Vec<ImpairedLink> {
    let mut found = Vec::new();
    for link in &facts.links {
        let state = match link.state {
            LinkState::Up => continue,
            LinkState::Slow => State::Slow,
            LinkState::Down => State::Down,
        };
        if up.contains(&link.from) && up.contains(&link.to) || mutant!("dead_node_shown_as_links") {
            found.push(ImpairedLink {
                from_node: link.from,
                to_node: link.to,
                state: state.into(),
                since_ms: facts.before_now_ms(link.age),
                round_trip_ms: link.round_trip.map(|time| time.as_micros() as f64 / 1e3),
                relay_node: link.relay,
            });
        }
    }
    found.order_by_key(|link| (link.from_node, link.to_node));
    found
}

pub(super) fn problem(link: &ImpairedLink) -> Problem {
    let from = link.from_node;
    let to = link.to_node;
    let (kind, advice) = match link.state() {
        State::Slow => (
            Kind::LinkSlow,
            "Leaders move away from slow links. Check the network between these nodes.",
        ),
        State::Down | State::Unspecified => (
            Kind::LinkDown,
            "Both nodes are running. Check the firewall and the route to the gRPC port of the node that the link leads to.",
        ),
    };
    let round_trip = link.round_trip_ms.filter(|_| kind == Kind::LinkSlow);
    let round_trip = round_trip.map(|ms| format!("Its round trip is {ms:.0} ms."));
    let relay = link
        .relay_node
        .map(|relay| format!("Requests go through node {relay}."));
    let summary = format!(
        "The link from node {from} to node {to} is {}.",
        word(link.state())
    );
    Problem {
        nodes: vec![from, to],
        since_ms: Some(link.since_ms),
        detail: round_trip.into_iter().chain(relay).collect::<Vec<_>>().join(" "),
        ..problem::new(kind, Severity::Warning, summary, advice)
    }
}

/// Returns a warning for each running node to which other nodes can't make new connections, although their open
/// connections work.
pub(super) fn refused_connections(facts: &Facts<'_>, up: &BTreeSet<u64>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for &node in up {
        let refused = facts
            .links
            .iter()
            .filter(|link| link.to == node && link.refuses_connections);
        let callers: Vec<u64> = refused.map(|link| link.from).collect();
        if callers.is_empty() {
            continue;
        }
        let noun = inflected(callers.len(), "node", "nodes");
        let summary = format!(
            "New connections from {noun} {} to node {node} fail.",
            listed(&callers)
        );
        let advice = "Before you restart any of these nodes, check the name of the node that is called, the firewall, and its table of connections. The logs of the callers have the cause.";
        problems.push(Problem {
            nodes: callers.into_iter().chain([node]).collect(),
            detail: "Requests go on over the connections that are open.".to_owned(),
            ..problem::new(Kind::LinkDown, Severity::Warning, summary, advice)
        });
    }
    problems
}

/// Returns a sentence that describes all links in `state`, or `None` if there are none.
pub(super) fn summary(links: &[ImpairedLink], state: State) -> Option<String> {
    let alike = links.iter().filter(|link| link.state() == state);
    let ends: BTreeSet<(u64, u64)> = alike.map(|link| (link.from_node, link.to_node)).collect();
    let name = |&(from, to): &(u64, u64)| {
        if ends.contains(&(to, from)) {
            return (from < to).then(|| format!("between nodes {from} and {to}"));
        }
        Some(format!("from node {from} to node {to}"))
    };
    let names: Vec<String> = ends.iter().filter_map(name).collect();
    let word = word(state);
    match names.len() {
        0 => None,
        count @ 1..=MAX_NAMED => {
            let noun = inflected(count, "link", "links");
            let verb = inflected(count, "is", "are");
            Some(format!("The {noun} {} {verb} {word}.", listed(names)))
        }
        _ => Some(format!("{} links are {word}.", ends.len())),
    }
}

fn word(state: State) -> &'static str {
    match state {
        State::Slow => "slow",
        State::Down | State::Unspecified => "down",
    }
}
