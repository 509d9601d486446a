//! Measures how far the cluster is from the state that a command has asked for.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use quorate_client::member::State;
use quorate_client::{MembershipStatus, ReplicaMove};

use super::describe::{name_nodes, obstacles, remaining_bytes, show_bytes, show_seconds, words};
use crate::print::counted;

/// The fixed cost of a move in the estimate, expressed as extra bytes to copy. Moving even an empty group takes several
/// steps.
const MOVE_COST_BYTES: u64 = 16 << 20;

/// What a command waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Goal {
    /// The given nodes hold no replicas.
    Drained(Vec<u64>),
    /// The given nodes are no longer members.
    Removed(Vec<u64>),
    /// No move is under way or planned.
    Settled,
}

impl Goal {
    /// Whether the goal is reached. Fails if somebody has cancelled it.
    pub(super) fn is_reached(&self, status: &MembershipStatus) -> anyhow::Result<bool> {
        let (Goal::Drained(nodes) | Goal::Removed(nodes)) = self else {
            return Ok(status.moves.is_empty() && status.leader_moves.is_empty());
        };
        let mut is_reached = true;
        for member in status.members.iter().filter(|member| nodes.contains(&member.id)) {
            let id = member.id;
            let state = member.state();
            if state == State::Active {
                bail!("node {id} was undrained meanwhile; `quorate audit` shows by whom");
            }
            ensure!(
                state == State::Removing || matches!(self, Goal::Drained(_)),
                "the removal of node {id} was changed to a drain meanwhile; `quorate audit` shows by whom"
            );
            is_reached &= state == State::Drained;
        }
        Ok(is_reached)
    }

    fn concerns(&self, node: Option<u64>) -> bool {
        match self {
            Goal::Drained(nodes) | Goal::Removed(nodes) => node.is_some_and(|node| nodes.contains(&node)),
            Goal::Settled => true,
        }
    }

    fn moves<'a>(&self, status: &'a MembershipStatus) -> Vec<&'a ReplicaMove> {
        let is_needed = |moving: &&ReplicaMove| {
            self.concerns(None) || moving.from_nodes.iter().any(|&node| self.concerns(Some(node)))
        };
        status.moves.iter().filter(is_needed).collect()
    }

    /// Returns a sentence for each thing that blocks the goal.
    pub(super) fn obstacles(&self, status: &MembershipStatus) -> Vec<String> {
        let mut found = obstacles(
            status
                .blocked
                .iter()
                .filter(|blocked| self.concerns(blocked.node)),
        );
        let moves = self.moves(status);
        let targets: BTreeSet<u64> = moves
            .iter()
            .flat_map(|moving| &moving.to_nodes)
            .copied()
            .collect();
        for member in status.members.iter().filter(|member| !member.up) {
            if targets.contains(&member.id) {
                found.push(format!(
                    "Blocked: node {} should receive replicas, and is down.",
                    member.id
                ));
            } else if *self == Goal::Settled {
                found.push(format!(
                    "Node {} is down, so it gets no replicas or leaders.",
                    member.id
                ));
            }
        }
        found
    }

    /// Returns the sentence to print when the goal is reached.
    pub(super) fn result(&self) -> String {
        match self {
            Goal::Drained(nodes) => format!("Drained {}.", name_nodes(nodes)),
            Goal::Removed(nodes) => format!("Removed {} from the cluster.", name_nodes(nodes)),
            Goal::Settled => "No moves are left.".to_owned(),
        }
    }

    /// Returns the advice for a user who stops waiting.
    pub(super) fn advice(&self) -> String {
        let stop = match self {
            Goal::Drained(nodes) | Goal::Removed(nodes) => {
                let ids = words(nodes);
                format!("To stop it, run `quorate cluster undrain {ids}`")
            }
            Goal::Settled => "To stop balancing, run `quorate cluster set rebalance=false`".to_owned(),
        };
        format!("the cluster continues, and `quorate cluster status` shows the moves. {stop}")
    }
}

/// Estimates the progress towards a goal by how much of the planned work is no longer pending.
#[derive(Debug, Default)]
pub(super) struct Estimate {
    /// The largest amount of remaining work that has been seen so far, in bytes.
    total: u64,
}

impl Estimate {
    /// Returns the progress line. `elapsed` is the time since the command began to wait.
    pub(super) fn line(&mut self, goal: &Goal, status: &MembershipStatus, elapsed: Duration) -> String {
        let moves = goal.moves(status);
        if moves.is_empty() {
            return match goal {
                Goal::Settled => format!(
                    "{} left",
                    counted(status.leader_moves.len() as u64, "leader transfer")
                ),
                _ => "waiting for the cluster".to_owned(),
            };
        }
        let count = moves.len() as u64;
        let bytes = remaining_bytes(moves);
        let left = bytes.saturating_add(count * MOVE_COST_BYTES);
        self.total = self.total.max(left);
        let done = (self.total - left) as f64;
        let percent = 100.0 * done / self.total as f64;
        let time = if self.total > left {
            format!(
                ", about {}",
                show_seconds((elapsed.as_millis() as f64 * left as f64 / done) as u64)
            )
        } else {
            String::new()
        };
        let bar = "#".repeat((percent / 5.0) as usize);
        format!(
            "[{bar:<20}] {percent:.0} %, left: {}, {}{time}",
            counted(count, "move"),
            show_bytes(bytes)
        )
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::Member;

    use super::*;

    fn status(state: Option<State>, moves_from: &[u64]) -> MembershipStatus {
        let member = |id, state: State| Member {
            id,
            state: state.into(),
            ..Member::default()
        };
        let moving = |&from| ReplicaMove {
            from_nodes: vec![from],
            to_nodes: vec![1],
            bytes: 1_000_000,
            ..ReplicaMove::default()
        };
        let fourth = state.map(|state| member(4, state));
        MembershipStatus {
            members: [member(1, State::Active)].into_iter().chain(fourth).collect(),
            moves: moves_from.iter().map(moving).collect(),
            ..MembershipStatus::default()
        }
    }

    #[test]
    fn a_goal_is_reached_pending_or_cancelled() {
        let drained = Goal::Drained(vec![4]);
        let removed = Goal::Removed(vec![4]);
        for (state, is_drained, is_removed) in [
            (Some(State::Active), None, None),
            (Some(State::Draining), Some(false), None),
            (Some(State::Drained), Some(true), None),
            (Some(State::Removing), Some(false), Some(false)),
            (None, Some(true), Some(true)),
        ] {
            let status = status(state, &[2]);
            assert_eq!(drained.is_reached(&status).ok(), is_drained, "{state:?}");
            assert_eq!(removed.is_reached(&status).ok(), is_removed, "{state:?}");
            assert!(!Goal::Settled.is_reached(&status).unwrap());
        }
    }

    #[test]
    fn the_estimate_follows_the_moves_of_the_goal() {
        let goal = Goal::Drained(vec![4]);
        let mut estimate = Estimate::default();
        let first = estimate.line(&goal, &status(None, &[4, 4, 4, 4, 2]), Duration::ZERO);
        assert!(first.ends_with("] 0 %, left: 4 moves, 4MB"), "{first}");
        let later = estimate.line(&goal, &status(None, &[4, 2]), Duration::from_secs(30));
        assert!(later.ends_with("] 75 %, left: 1 move, 1MB, about 10s"), "{later}");
    }

    #[test]
    fn a_target_that_is_down_is_an_obstacle() {
        let goal = Goal::Drained(vec![4]);
        assert_eq!(goal.obstacles(&status(None, &[2])), [""; 0]);
        let expected = ["Blocked: node 1 should receive replicas, and is down."];
        assert_eq!(goal.obstacles(&status(None, &[4])), expected);
    }
}
