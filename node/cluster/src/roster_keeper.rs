//! Keeps the peer table and the file `MEMBERS` up to date with the meta state.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::binding::Binding;
use crate::meta::{MetaMachine, MetaState};
use crate::peers::Peers;
use crate::roster::Roster;

/// When a roster that couldn't be stored is tried again.
const RETRY: Duration = Duration::from_secs(5);

/// Gives `peers` the roster of each state that `machine` applies. It never ends.
pub async fn follow_members(
    machine: MetaMachine,
    mut states: watch::Receiver<Arc<MetaState>>,
    peers: Arc<Peers>,
) {
    loop {
        if let Some(roster) = machine.read(|index, state| Roster::of(index, state.cluster.as_ref()?)) {
            peers.adopt(roster);
        }
        if states.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Stores each new roster of `peers`, whether it is from the meta state or from a peer. It never ends.
pub async fn store_members(binding: Arc<Binding>, peers: Arc<Peers>) {
    let mut rosters = peers.rosters();
    loop {
        let roster = rosters.borrow_and_update().clone();
        if let Some((roster, identity)) = roster.zip(binding.identity()) {
            let binding = binding.clone();
            let stored = tokio::task::spawn_blocking(move || roster.write(binding.dir(), &identity));
            if let Ok(Err(error)) = stored.await {
                tracing::error!(%error, "can't store the list of members; it is tried again");
                tokio::time::sleep(RETRY).await;
                continue;
            }
        }
        // The sender lives as long as `peers`.
        let _ = rosters.changed().await;
    }
}
