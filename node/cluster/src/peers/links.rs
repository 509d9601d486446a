//! This node's table of links, and its routes to the peers.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::RwLockReadGuard;
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::internal::ConnectivityReport;
use quorate_runtime::tick_time;

use super::Peers;
use crate::connectivity::{Connectivity, LeaderChoice, LinkStatus, Voters};

/// The padding that probes carry in each direction on a link with traffic. The padding makes a link with low bandwidth
/// show as slow: it takes 32 ms at 1 Mbit/s.
const PADDING: &[u8] = &[0; 4_000];
/// The largest cluster size, in nodes, at which probes carry the full padding. In a larger cluster the padding of each
/// probe shrinks, so that the total for all peers stays the same.
const FULLY_PADDED_PEERS: usize = 16;

/// A broken link gets a relay within this time. It covers the wait for the next probe, that probe's timeout, a failed
/// new connection, and Raft's reconnect.
const RELAYED_WITHIN: Duration = Duration::from_secs(6);
/// The margin for late responses. When all peers fail together, a peer's last response may still arrive up to this long
/// after a replica's last contact with a majority. Only later responses show that the peer is still reachable.
const LAST_RESPONSE: Duration = Duration::from_millis(500);

/// Returns the current time on the clock that [`Connectivity`] uses.
pub(crate) fn now() -> Duration {
    tick_time(tokio::time::Instant::now())
}

impl Peers {
    /// What this node knows of all links.
    pub(crate) fn connectivity(&self) -> RwLockReadGuard<'_, Connectivity> {
        self.connectivity.read()
    }

    /// The links of this node, and those that its peers have reported lately. Releases before 0.7 report none.
    pub fn links(&self) -> Vec<LinkStatus> {
        self.connectivity().links(now())
    }

    /// Whether the link to `node` is down, relayed, or much slower than the link to another peer.
    pub fn is_distant(&self, node: u64) -> bool {
        self.connectivity().is_distant(node)
    }

    /// Whether requests get to `node`, directly or through a relay, as far as is known.
    pub fn is_usable(&self, node: u64) -> bool {
        self.connectivity().is_usable(node)
    }

    pub(crate) fn set_uses_relays(&self, uses_relays: bool) {
        self.uses_relays.store(uses_relays, Ordering::Relaxed);
    }

    /// Returns the error with which requests give up when the local replica has had no contact with a majority of
    /// `voters` for the duration `lost`. Returns `None` while a relay is expected to restore the contact.
    pub(crate) fn no_quorum(&self, voters: &[u64], lost: Duration) -> Option<ApiError> {
        if self.expects_relay(voters, lost) {
            return None;
        }
        let why = format!("no majority of its replicas has responded for {lost:.1?}");
        Some(ApiError::no_quorum(why))
    }

    /// Whether requests should wait, although the local replica has had no contact with a majority for the duration
    /// `lost`. They should if relays are enabled, `lost` is below `RELAYED_WITHIN`, and most `voters` have responded to
    /// this node in that time. Then probably only the link to the leader is broken, and that link is about to get a
    /// relay.
    pub(super) fn expects_relay(&self, voters: &[u64], lost: Duration) -> bool {
        let since = lost.saturating_sub(LAST_RESPONSE);
        let responds = |node: &&u64| **node == self.own || self.responded_within(**node, since);
        self.uses_relays.load(Ordering::Relaxed)
            && lost < RELAYED_WITHIN
            && voters.iter().filter(responds).count() * 2 > voters.len()
            && !mutant!("gives_up_before_relay")
    }

    /// The round trip of a request to `node`, if it is known.
    pub fn round_trip(&self, node: u64) -> Option<Duration> {
        self.connectivity().round_trip(node, now())
    }

    /// Lets `choice` compare this node with the other `voters`, by what is known of their links now.
    pub fn update_leader_choice(&self, choice: &mut LeaderChoice, voters: &Voters) {
        let mut able = voters.nodes.clone();
        able.retain(|node| self.may_lead(*node));
        choice.update(&self.connectivity(), voters, |node| able.contains(&node), now());
    }

    /// Records the total `weight` of the sources of one `kind` that this node can't read, such as service discovery
    /// providers. A node whose total over all kinds is greater than another voter's gives up its leadership. The work
    /// that needs those sources then moves to the new leader.
    pub fn note_failing_sources(&self, kind: &'static str, weight: u32) {
        self.connectivity.write().set_failing_sources(kind, weight);
    }

    /// The weight of the sources that `node` can't read, if it has reported that lately.
    pub fn failing_sources(&self, node: u64) -> Option<u32> {
        self.connectivity().failing_sources(node, now())
    }

    /// Returns the padding that makes a probe large enough to detect a link with low bandwidth.
    pub(crate) fn padding(&self) -> Bytes {
        let peers = self.table.read().len().max(FULLY_PADDED_PEERS);
        Bytes::from_static(&PADDING[..PADDING.len() * FULLY_PADDED_PEERS / peers])
    }

    /// This node's report of its links.
    pub(crate) fn own_report(&self, is_padded: bool) -> ConnectivityReport {
        let incarnation = self.incarnation.get().copied().unwrap_or_default();
        let padding = if is_padded { self.padding() } else { Bytes::new() };
        ConnectivityReport {
            padding,
            ..self.connectivity().report(incarnation, now())
        }
    }

    /// Notes what a peer has said of its links.
    pub(crate) fn note_report(&self, node: u64, report: Option<&ConnectivityReport>) {
        if let Some(report) = report {
            self.connectivity.write().reported(node, report, now());
        }
    }

    /// Records the response to a probe that was sent at `began`.
    pub(crate) fn note_response(&self, node: u64, began: Duration) {
        self.connectivity.write().responded(node, began, now());
    }

    /// Records that a probe of `node` is overdue, and has its link checked.
    pub(crate) fn note_overdue_probe(&self, node: u64) {
        self.connectivity.write().note_overdue_probe(node, now());
        self.suspects().add(node);
    }

    /// Forgets the links to nodes that have left the cluster.
    pub(crate) fn forget_former_links(&self) {
        let table = self.table.read();
        self.connectivity.write().retain(|node| table.contains_key(&node));
    }

    /// Runs `change` on the state of the links, and reroutes requests to `node` if its route has changed.
    pub(crate) fn change_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T {
        let mut table = self.table.write();
        let mut connectivity = self.connectivity.write();
        let relay_before = connectivity.relay(node);
        let refused_before = connectivity.refuses_connections(node);
        let changed = change(&mut connectivity);
        let Some(peer) = table.get_mut(&node) else {
            return changed;
        };
        if connectivity.relay(node) != relay_before {
            peer.close_connections();
            match connectivity.relay(node) {
                Some(relay) => tracing::warn!(
                    node,
                    relay,
                    "the link to a peer is down; another node relays for it"
                ),
                None if connectivity.is_down(node) => {
                    tracing::warn!(
                        node,
                        "the link to a peer is down, and no node relays for it any more"
                    );
                }
                None => tracing::info!(node, "the link to a peer works again, and needs no relay"),
            }
        }
        if !refused_before && connectivity.refuses_connections(node) {
            tracing::warn!(
                node,
                "new connections to a peer fail, so its requests share an open one"
            );
        }
        changed
    }
}
