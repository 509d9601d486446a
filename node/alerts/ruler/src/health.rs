//! Detects whether alerting has stopped. That has to be reported explicitly, because reads still succeed in that state,
//! and an empty list of alerts would look like good news.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::ErrorCode;
use quorate_ruler_api::LoadedGroup;
use tokio::time::{Instant, sleep};

use crate::message::Message;
use crate::ruler::Ruler;

/// The prefix of every rule's error while the leader is configured not to evaluate rules.
pub(crate) const NOT_EVALUATED: &str = "not evaluated: ";
/// How long the majority may take to respond. This is long enough for an election.
const MAJORITY_WITHIN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);

const QUIET: &str = "no rules are evaluated and no notifications are sent: the cluster was restored from a backup, and \
                     is quiet until an administrator runs `quorate cluster resume`";
const NO_MAJORITY: &str = "alerts may be out of date: this node reaches no majority of the cluster, and unless other \
                           nodes have one, no rules are evaluated and no notifications are sent";

/// Returns the reason why alerting has stopped for all tenants, or `None` if it hasn't.
pub(crate) async fn of_cluster(ruler: &Ruler) -> Option<String> {
    if ruler.is_quiet() {
        return Some(QUIET.to_owned());
    }
    // Retry until the deadline, because an attempt fails at once while the group is being bootstrapped or has no
    // leader.
    let deadline = Instant::now() + MAJORITY_WITHIN;
    while !reaches_majority(ruler, deadline).await {
        if Instant::now() + PAUSE >= deadline {
            return Some(NO_MAJORITY.to_owned());
        }
        sleep(PAUSE).await;
    }
    None
}

/// Returns the reason why alerting has stopped, if that is because the leader is configured not to evaluate rules. Only
/// the leader knows its configuration, so it writes the reason into the error of each rule.
pub(crate) fn of_rules(groups: &[LoadedGroup]) -> Option<String> {
    let mut rules = groups.iter().flat_map(|group| &group.rules);
    let rule = rules.find(|rule| rule.last_error.starts_with(NOT_EVALUATED))?;
    Some(format!("rules are {}", rule.last_error))
}

async fn reaches_majority(ruler: &Ruler, deadline: Instant) -> bool {
    let here = ruler.replica.lock().clone();
    if let Some((_, log)) = here.filter(|(_, log)| log.serves_stale_reads()) {
        return log
            .catch_up(deadline.saturating_duration_since(Instant::now()))
            .await
            .is_ok();
    }
    // A node without a replica can only check whether the nodes that have a replica respond.
    let probe = Message::IsQuiet;
    let mut calls = Vec::new();
    for node in ruler.client.network().holders() {
        calls.push(ruler.client.call_node(node, &probe, deadline));
    }
    let responses = join_all(calls).await;
    let unreachable = responses.iter().filter(|response| {
        // A node that is sending notifications refuses the probe with `Overloaded`, so that code counts as a response.
        matches!(response, Err(failure) if failure.error.code != ErrorCode::Overloaded)
    });
    2 * unreachable.count() < responses.len()
}
