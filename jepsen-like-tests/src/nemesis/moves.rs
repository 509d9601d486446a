//! Replicas move off a node and back.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_client::{Client, MembershipStatus, SetSettingsRequest};
use rand::rngs::StdRng;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;
use crate::cluster::client_of_all;
use crate::wait;

/// How long all moves in one direction may take.
const MOVED: Duration = Duration::from_secs(100);
const POLL: Duration = Duration::from_millis(200);

/// A fault in which a node is drained and undrained. Every node has a replica of every group, so the replication factor
/// is lowered meanwhile.
pub(super) struct Drain {
    victim: u64,
    ids: Vec<u64>,
}

impl Drain {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Drain {
        Drain {
            victim: context.some_node(rng),
            ids: context.ids(),
        }
    }
}

impl Fault for Drain {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    /// Claims all processes, because with the lower replication factor no group can tolerate the loss of a node.
    fn claims(&self) -> Vec<Claim> {
        let processes = self.ids.iter().map(|id| Claim::Process(*id));
        processes.chain([Claim::Data, Claim::Cuts]).collect()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        let change = async |client: &Client| {
            set_factor(client, self.ids.len() - 1).await?;
            Ok(client.drain_nodes(&[self.victim]).await?)
        };
        move_until(context, change, |status| {
            let mut groups = status.groups.iter();
            groups.all(|group| !group.voters.contains(&self.victim))
        })
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        let change = async |client: &Client| {
            client.undrain_nodes(&[self.victim]).await?;
            set_factor(client, self.ids.len()).await
        };
        move_until(context, change, |status| {
            let mut groups = status.groups.iter();
            groups.all(|group| group.voters.len() == self.ids.len())
        })?;
        context.await_complete(&self.ids)
    }
}

async fn set_factor(client: &Client, factor: usize) -> Result<u64> {
    let settings = SetSettingsRequest {
        replication_factor: Some(factor.try_into()?),
        allow_fewer_replicas: true,
        ..SetSettingsRequest::default()
    };
    Ok(client.set_settings(settings).await?)
}

/// Calls `change`, which returns the index of its entry in the meta group's log, and waits until the replicas have
/// moved.
fn move_until(
    context: &FaultContext<'_>,
    change: impl AsyncFn(&Client) -> Result<u64>,
    is_placed: impl Fn(&MembershipStatus) -> bool,
) -> Result<()> {
    let runtime = context.runtime();
    let client = runtime.block_on(async { client_of_all(&context.testbed.nodes()).connect() })?;
    // Retry, because the cluster refuses a change as long as it still considers a just-started node to be down.
    let index = wait::until_every(POLL, "a change of the placement", MOVED, || {
        runtime.block_on(change(&client))
    })?;
    wait::until_every(POLL, "the end of the moves", MOVED, || {
        let status = runtime.block_on(client.membership())?;
        ensure!(
            status.meta_index >= index && status.moves.is_empty() && is_placed(&status),
            "moves: {:?}; blocked: {:?}",
            status.moves,
            status.blocked
        );
        Ok(())
    })
}
