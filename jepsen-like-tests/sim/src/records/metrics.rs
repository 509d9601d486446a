//! Computes span metrics in steps, as a leader does: it commits the start of a step, counts the step's spans, and
//! commits that the step is done. Checkpoints are a feature of the store and not of the signal, so runs with lines take
//! such steps too.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{AsyncRuntime, Group};
use quorate_records::{Checkpoint, Extension, Store};

use super::orders::RecordOrder;
use crate::content::Order;
use crate::network::Address;
use crate::random::Random;
use crate::runtime::NodeRuntime as R;
use crate::world::World;
use crate::world::node::{self, WriteResponse};
use crate::world::records::{arrivals, verify};

const LIMIT: Duration = Duration::from_secs(1);
const STEP_SPANS: usize = 60;
/// The log index after which steps have an `Extension` in their checkpoint, as if the format level were raised at that
/// index.
const EXTENDED_AFTER: u64 = 20;
/// Like `EXTENDED_AFTER`, but for format level 8.
const LEVEL_8_AFTER: u64 = 40;

/// Runs one step of computing span metrics, or finishes the pending step. It pauses between the stages of the step, so
/// that another leader can run its own step meanwhile.
pub async fn step(world: Arc<World>, node: Address, group: Group<R>, store: Arc<Store>, mut random: Random) {
    let commit = async |checkpoint| {
        let order = Order::Records(RecordOrder::Checkpoint(checkpoint));
        let response = node::write(world.clone(), node, group.clone(), order, LIMIT).await;
        matches!(response, WriteResponse::Done(..)) && store.checkpoint() == checkpoint
    };
    let mut step = store.checkpoint();
    if step.pending.is_none() {
        if store.last_arrival() <= step.index {
            return;
        }
        step.pending = Some((store.arrivals(step.index, STEP_SPANS), world.clock_ms(node)));
        step.extension = (step.index > EXTENDED_AFTER).then(|| Extension {
            delayed_after_index: step
                .extension
                .map_or(0, |previous| previous.delayed_through_index),
            delayed_through_index: step.index,
            revision: random.below(1_000),
            level_8_after_index: (step.index > LEVEL_8_AFTER).then_some(LEVEL_8_AFTER),
        });
        R::sleep(Duration::from_millis(random.below(100))).await;
        if !commit(step).await {
            return;
        }
    }
    let Some((through, time_ms)) = step.pending else {
        return;
    };
    world.trace(format_args!("node {node} counts {step:?}"));
    verify(&world, node, &store, "a step of span metrics", |model, index| {
        model.counted(step)?;
        model.check_records(
            world.plan.signal,
            index,
            (step.index, through),
            &arrivals(&world, &store, (step.index, through))?,
        )
    });
    R::sleep(Duration::from_millis(random.below(100))).await;
    commit(Checkpoint {
        index: through,
        time_ms,
        pending: None,
        ..step
    })
    .await;
}
