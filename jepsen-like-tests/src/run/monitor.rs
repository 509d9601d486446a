//! While faults are injected, monitors which nodes are leaders, and whether processes exit on their own.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_client::StatusResponse;

use crate::history::{Action, Stage};
use crate::nemesis::claims::Claim;
use crate::nemesis::context::FaultContext;

/// The interval at which leaders are polled.
const LEADERS: Duration = Duration::from_secs(1);
/// The interval at which processes are polled.
const PROCESSES: Duration = Duration::from_millis(100);
/// How long to wait for running faults to release their claim on a node that has died, so that the node can be
/// restarted.
const WAIT_LIMIT: Duration = Duration::from_secs(300);

/// Records the leaders until it is stopped.
pub(super) fn leaders(context: &FaultContext<'_>, stop: &AtomicBool) {
    let stopped = || stop.load(Ordering::Relaxed);
    while !stopped() {
        let running = context
            .ids()
            .into_iter()
            .filter(|id| context.testbed.is_running(*id));
        let statuses: Vec<StatusResponse> = running.filter_map(|id| context.status(id).ok()).collect();
        let leaders = newest_leaders(&statuses);
        context.recorder.record(Stage::Info, Action::Leaders { leaders });
        context.hold(LEADERS, stopped);
    }
}

/// Returns `(group, leader, term)` for the newest term of each group except the meta group. The leader's own status
/// takes precedence over the statuses of other nodes.
fn newest_leaders(statuses: &[StatusResponse]) -> Vec<(u32, Option<u64>, u64)> {
    let mut best: std::collections::BTreeMap<u32, (u64, bool, Option<u64>)> = Default::default();
    for status in statuses {
        for group in status.groups.iter().filter(|group| group.group != 0) {
            let itself = group.leader_node == Some(status.node);
            let known = (group.term, itself, group.leader_node);
            let so_far = best.entry(group.group).or_insert(known);
            // Prefer the higher term, then the leader's own status.
            let rank = |(term, itself, leader): (u64, bool, Option<u64>)| (term, itself, leader.is_some());
            if rank(known) > rank(*so_far) {
                *so_far = known;
            }
        }
    }
    let leader = |(shard, (term, _, leader))| (shard, leader, term);
    best.into_iter().map(leader).collect()
}

/// Records each process that exits although no fault has stopped it, and restarts it as a supervisor would. Returns an
/// error message if a node couldn't be restarted.
pub(super) fn processes(context: &FaultContext<'_>, stop: &AtomicBool) -> Vec<String> {
    let mut troubles = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        for id in context.ids() {
            if has_ended(context, id)
                && let Err(error) = bring_back(context, id)
            {
                troubles.push(format!("node {id} did not come back: {error:#}"));
                return troubles;
            }
        }
        context.hold(PROCESSES, || stop.load(Ordering::Relaxed));
    }
    troubles
}

/// Whether a node has ended by itself. The process has to be checked first. A fault marks a node as down before it
/// stops the process, so if a fault has stopped the process, the second check is sure to see the mark.
fn has_ended(context: &FaultContext<'_>, id: u64) -> bool {
    !context.testbed.is_running(id) && !context.is_down_on_purpose(id)
}

fn bring_back(context: &FaultContext<'_>, id: u64) -> anyhow::Result<()> {
    if !context.is_damaged(id) {
        context.blame_crash(id);
    }
    context.will_be_down(&[id]);
    let Some(_held) = context.claims.take(vec![Claim::Process(id)], WAIT_LIMIT) else {
        anyhow::bail!("a fault held it for {WAIT_LIMIT:?}");
    };
    context.revive(id)
}

#[cfg(test)]
mod tests {
    use quorate_client::GroupStatus;

    use super::*;

    fn view(node: u64, term: u64, leader_node: Option<u64>) -> StatusResponse {
        let group = GroupStatus {
            group: 4,
            term,
            leader_node,
            ..GroupStatus::default()
        };
        StatusResponse {
            node,
            groups: vec![group],
            ..StatusResponse::default()
        }
    }

    #[test]
    fn the_newest_term_counts_and_in_it_whoever_leads() {
        let old = view(1, 3, Some(1));
        let follower = view(2, 4, None);
        let leader = view(3, 4, Some(3));
        assert_eq!(
            newest_leaders(&[old.clone(), follower.clone(), leader]),
            [(4, Some(3), 4)]
        );
        assert_eq!(newest_leaders(&[old, follower]), [(4, None, 4)]);
    }
}
