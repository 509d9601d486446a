//! Stores the [removal clock](crate::RemovalClock) while this node leads the meta group, and logs when it holds removal back.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::Role;
use quorate_runtime::next_tick;
use quorate_series::{show_duration_ms, show_time_ms};

use crate::document_store::DocumentStore;
use crate::health::Gate;
use crate::level;
use crate::meta_replica::MetaReplica;
use crate::removal::{RemovalClock, replacement};
use crate::view::CurrentView;

const TICK: Duration = Duration::from_secs(1);

/// Stores the removal clock when it is due and this node leads the meta group. Never returns.
pub async fn store_removal_clock(
    view: Arc<CurrentView>,
    documents: DocumentStore,
    meta: MetaReplica,
    gate: Arc<Gate>,
) {
    let mut was_holding = false;
    loop {
        let view = view.until(|view| view.level >= level::REMOVAL_TIME).await;
        if let Ok(wall_ms) = gate.stamp() {
            let clock = view.removal_clock(wall_ms);
            if std::mem::replace(&mut was_holding, clock.is_holding()) != clock.is_holding() {
                report(&clock);
            }
            let stored = view.stored_clock.as_ref();
            if stored.is_none_or(|stored| stored.is_outdated_by(&clock))
                && meta.group.status().role == Role::Leader
            {
                let change = replacement(&view.documents, &clock);
                if let Err(error) = documents.compare_and_set(change, None).await {
                    tracing::warn!(%error, "the removal time is not stored yet");
                }
            }
        }
        next_tick(TICK).await;
    }
}

fn report(clock: &RemovalClock) {
    if !clock.is_holding() {
        return tracing::info!("expired data is removed by the clock again");
    }
    tracing::warn!(
        "the clock is {} ahead of elapsed time, because it is wrong or the cluster was down; until the cluster has run for \
         a day, data is removed as if it were {}. If the clock is wrong, correct it before then",
        show_duration_ms(clock.delay_ms().unsigned_abs() / 60_000 * 60_000),
        show_time_ms(clock.removal_ms())
    );
}
