//! Finds out whether a link is down, and then which node can relay for it (AVL-3).

use std::time::Duration;

use super::table::Connectivity;

/// A link is checked if a probe on its open connection takes longer than this.
pub const SUSPECT_AFTER: Duration = Duration::from_secs(1);
/// The time for a new connection, its handshake and one request, with room for a lost packet.
pub const PING_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The relays that one check tries.
const MAX_RELAYS_TRIED: usize = 2;

/// What a check needs of its node. A simulation replaces it.
pub trait Prober: Sync {
    /// The time of the node's [`Connectivity`].
    fn now(&self) -> Duration;

    /// Whether `node` responds within [`PING_TIMEOUT`] on a new connection, directly or through a relay.
    fn ping(&self, node: u64, via: Option<u64>) -> impl Future<Output = bool> + Send;

    /// Changes what is known of the link to `node`. Requests take its new route afterwards.
    fn with_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T;
}

/// Tries a new connection to `node`, and looks for a relay if that fails. Returns whether the link needs no further check.
pub async fn check_link(prober: &impl Prober, node: u64, uses_relays: bool) -> bool {
    let began = prober.now();
    let succeeded = prober.ping(node, None).await;
    let (relay_before, mut is_down) = prober.with_link(node, |links| {
        let (relay, now) = (links.relay(node), prober.now());
        links.dialled(node, succeeded, began, now);
        (relay, links.is_down(node))
    });
    let mut relay = None;
    if is_down && uses_relays {
        let candidates = prober.with_link(node, |links| links.relay_candidates(node, prober.now()));
        // Traffic goes to a relay only after a request has got through it.
        for via in candidates.into_iter().take(MAX_RELAYS_TRIED) {
            if prober.ping(node, Some(via)).await {
                relay = Some(via);
                break;
            }
        }
        is_down = prober.with_link(node, |links| {
            links.set_relay(node, relay, prober.now());
            links.is_down(node)
        });
    }
    match relay {
        _ if relay == relay_before => {}
        Some(relay) => tracing::warn!(
            node,
            relay,
            "the link to a peer is down; another node relays for it"
        ),
        None if is_down => tracing::warn!(
            node,
            "the link to a peer is down, and no node relays for it any more"
        ),
        None => tracing::info!(node, "the link to a peer works again, and needs no relay"),
    }
    succeeded && !is_down
}
