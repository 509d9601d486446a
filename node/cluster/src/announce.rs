//! Updates this node's addresses, zone and weight in the meta state when they differ from the actual ones.

use std::sync::Arc;
use std::time::Duration;

use quorate_runtime::next_tick;
use tokio_util::sync::CancellationToken;

use super::meta::{Command, NodeInfo};
use super::{CurrentView, MetaReplica, Peers};

const TICK: Duration = Duration::from_secs(1);

/// Announces this node's addresses, zone and weight whenever the meta state has different values. It runs until
/// cancelled, because the meta state can become outdated at any time: the node's previous process may have stopped with
/// an announcement still in flight.
pub async fn announce(
    view: Arc<CurrentView>,
    meta: MetaReplica,
    peers: Arc<Peers>,
    own: NodeInfo,
    stop: CancellationToken,
) {
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = next_tick(TICK) => {}
        }
        let Some(view) = view.get() else { continue };
        let wanted = view.members.overridden(own.clone());
        // Announce nothing if the meta state is up to date, or if it lacks this node, which then has to be admitted
        // first.
        let Some(known) = view.nodes.get(&own.id).filter(|known| **known != wanted) else {
            continue;
        };
        let command = Command::UpsertNode(own.clone());
        match meta.command(&peers, &command).await {
            Ok(_) => tracing::info!(?known, ?own, "announced this node's new addresses"),
            Err(e) => tracing::warn!(error = %e, "this node's new addresses are not announced yet"),
        }
    }
}
