//! Keeps the peer table and the file `MEMBERS` up to date with the meta state.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::binding::Binding;
use crate::member_list::MemberList;
use crate::meta::{MetaMachine, MetaState};
use crate::peers::Peers;

/// The pause before a failed write of the member list is retried.
const RETRY: Duration = Duration::from_secs(5);

/// Gives `peers` the member list of each state that `machine` applies. It never ends.
pub async fn follow_members(
    machine: MetaMachine,
    mut states: watch::Receiver<Arc<MetaState>>,
    peers: Arc<Peers>,
) {
    loop {
        if let Some(member_list) = machine.read(|index, state| MemberList::of(index, state.cluster.as_ref()?))
        {
            peers.adopt(member_list);
        }
        if states.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Stores each new member list of `peers`, whether it is from the meta state or from a peer. It never ends.
pub async fn store_members(binding: Arc<Binding>, peers: Arc<Peers>) {
    let mut member_lists = peers.member_lists();
    loop {
        let member_list = member_lists.borrow_and_update().clone();
        if let Some((member_list, identity)) = member_list.zip(binding.identity()) {
            let binding = binding.clone();
            let stored = tokio::task::spawn_blocking(move || member_list.write(binding.dir(), &identity));
            if let Ok(Err(error)) = stored.await {
                tracing::error!(%error, "can't store the list of members; it is tried again");
                tokio::time::sleep(RETRY).await;
                continue;
            }
        }
        // This can't fail, because the sender lives as long as `peers`.
        let _ = member_lists.changed().await;
    }
}
