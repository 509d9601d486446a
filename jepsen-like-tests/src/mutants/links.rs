//! Scenarios with partial network failures. The availability checker examines their histories.

use anyhow::Result;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::stage::Stage;
use crate::availability::MIN_HOLD;
use crate::history::{FaultKind, Impairment, Link};
use crate::nemesis::{self, context::FaultContext};
use crate::workload::services::Services;

/// Plays a scenario in which no other node can dial the leader of a shard. A relay doesn't help, because no relay can
/// dial the leader either.
pub(super) async fn undialled_leader(stage: &Stage) -> Result<()> {
    refuse(stage, |leader, link| link.to == leader).await
}

/// Plays a scenario in which one node gets the messages of all leaders, but can't dial any node.
pub(super) async fn node_that_cannot_dial(stage: &Stage) -> Result<()> {
    refuse(stage, |leader, link| link.from == leader).await
}

/// Plays a scenario in which node 1 can't dial node 2, node 2 can't dial node 3, and node 3 can't dial node 1. All
/// nodes have equally good links, and whichever node leads, one other node needs a relay to reach it.
pub(super) async fn refusals_in_a_circle(stage: &Stage) -> Result<()> {
    refuse(stage, |_, link| link.to == link.from % 3 + 1).await
}

/// Refuses the dials on the links that `is_refused` chooses. Its first argument is the leader of shard 1.
async fn refuse(stage: &Stage, is_refused: impl Fn(u64, Link) -> bool) -> Result<()> {
    let services = Services::start(&stage.testbed, None, &stage.recorder).await?;
    let leader = stage.leader_of(1).await?;
    let links = Link::among(&stage.testbed.ids()).into_iter();
    let refused = links.filter(|link| is_refused(leader, *link));
    let refused = refused.map(Impairment::Refused).collect();
    let context = FaultContext::new(&stage.testbed, stage.recorder.clone(), Handle::current())?;
    block_in_place(|| nemesis::impair(&context, FaultKind::RefusedDials, refused, MIN_HOLD, stage.seed))?;
    services.stop().await
}
