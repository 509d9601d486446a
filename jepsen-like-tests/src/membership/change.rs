//! The changes that an operator makes to the members, and when each is complete.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use quorate_client::member::State;
use quorate_client::{MembershipStatus, SetSettingsRequest};

use super::machines::{LIMIT, Machines};
use crate::wait;

/// How long a node is down before its replicas are rebuilt elsewhere. `Change::Lose` sets this on the cluster.
const REPLACE_AFTER_MS: u64 = 15_000;
/// How long all moves of a change may take.
const MOVES_LIMIT: Duration = Duration::from_secs(600);
/// The interval at which the status is polled when no short step has to be observed.
pub(super) const POLL: Duration = Duration::from_millis(200);

/// A change of the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    /// The given number of nodes join at once.
    Join(usize),
    Drain(u64),
    Undrain(u64),
    Remove(Vec<u64>),
    /// A node is killed for good, and the cluster heals.
    Lose(u64),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Join(1) => write!(f, "add a node"),
            Change::Join(count) => write!(f, "add {count} nodes"),
            Change::Drain(id) => write!(f, "drain node {id}"),
            Change::Undrain(id) => write!(f, "undrain node {id}"),
            Change::Remove(ids) => write!(f, "remove nodes {ids:?}"),
            Change::Lose(id) => write!(f, "kill node {id} for good"),
        }
    }
}

/// A change that has begun.
#[derive(Debug)]
pub(super) struct Progress {
    change: Change,
    /// The log index of the meta group from which a status reflects the change.
    meta_index: u64,
    deadline: Instant,
    /// Why the change wasn't complete at the last poll.
    obstacle: String,
}

impl Progress {
    /// Begins a change.
    pub(super) async fn begin(change: Change, machines: &mut Machines) -> Result<Progress> {
        let client = machines.client()?;
        if let Change::Remove(ids) = &change {
            ids.iter().try_for_each(|id| machines.expect_removal(*id))?;
        }
        // Retry, because the cluster refuses a change as long as it still considers a just-started node to be down.
        let meta_index = wait::until_async(&change, LIMIT, async || {
            Ok(match &change {
                Change::Join(_) => 0,
                Change::Drain(id) => client.drain_nodes(&[*id]).await?,
                Change::Undrain(id) => client.undrain_nodes(&[*id]).await?,
                Change::Remove(ids) => client.remove_nodes(ids).await?,
                Change::Lose(_) => {
                    let settings = SetSettingsRequest {
                        replace_after_ms: Some(REPLACE_AFTER_MS),
                        ..SetSettingsRequest::default()
                    };
                    client.set_settings(settings).await?
                }
            })
        })
        .await?;
        match change {
            Change::Join(count) => {
                for _ in 0..count {
                    machines.join().await?;
                }
            }
            Change::Lose(id) => ensure!(machines.kill(id)?, "node {id} doesn't run"),
            _ => {}
        }
        Ok(Progress {
            change,
            meta_index,
            deadline: Instant::now() + MOVES_LIMIT,
            obstacle: String::new(),
        })
    }

    /// Pauses, and returns the next status that reflects the change. Fails if the change takes too long.
    pub(super) async fn next(
        &mut self,
        machines: &mut Machines,
        pause: Duration,
    ) -> Result<MembershipStatus> {
        loop {
            tokio::time::sleep(pause).await;
            machines.reap()?;
            let status = machines.membership().await;
            if Instant::now() >= self.deadline {
                bail!(
                    "stuck: waited {MOVES_LIMIT:?} to {}: {}; the status: {status:?}",
                    self.change,
                    self.obstacle
                );
            }
            if let Some(status) = status.ok().filter(|status| status.meta_index >= self.meta_index) {
                return Ok(status);
            }
        }
    }

    /// Whether every replica is where it should be. Leaders may still move.
    pub(super) fn is_complete(&mut self, status: &MembershipStatus, machines: &Machines) -> bool {
        let checked = self.check(status, machines);
        checked
            .map_err(|obstacle| self.obstacle = obstacle.to_string())
            .is_ok()
    }

    fn check(&self, status: &MembershipStatus, machines: &Machines) -> Result<()> {
        ensure!(!machines.is_joining(), "a node isn't admitted");
        ensure!(
            status.moves.is_empty() && status.blocked.is_empty(),
            "moves are left"
        );
        for member in &status.members {
            let id = member.id;
            let is_running = machines.is_running(member.id);
            // Wait until the cluster knows which nodes are up. It doesn't rebalance while a node counts as down, so the
            // absence of moves wouldn't prove that it is done.
            ensure!(
                member.up == is_running,
                "node {id} runs: {is_running}; it is up: {}",
                member.up
            );
            let should_hold = is_running && member.state() == State::Active;
            ensure!(
                (member.replicas > 0) == should_hold,
                "node {id} has {} replicas",
                member.replicas
            );
        }
        match &self.change {
            Change::Drain(id) => {
                let member = status.members.iter().find(|member| member.id == *id);
                let state = member.context("the node is no member")?.state();
                ensure!(state == State::Drained, "the node is {state:?}");
            }
            Change::Remove(ids) => {
                for id in ids {
                    ensure!(status.removed.contains(id), "node {id} is still a member");
                    ensure!(!machines.is_running(*id), "the removed node {id} still runs");
                }
            }
            Change::Join(_) | Change::Undrain(_) | Change::Lose(_) => {}
        }
        Ok(())
    }

    /// Ends a change that is complete.
    pub(super) fn finish(self, machines: &mut Machines) -> Result<()> {
        if let Change::Remove(ids) = &self.change {
            ids.iter().try_for_each(|id| machines.release(*id))?;
        }
        machines.await_ready()
    }
}
