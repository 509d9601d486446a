//! Carries `raft-log`'s opaque messages over gRPC. There are separate connections for the log entries of each lane, for
//! heartbeats and votes, and for snapshots.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use quorate_proto::internal::SnapshotFrame;
use quorate_proto::internal::raft_client::RaftClient;
use quorate_raft_log::{Lane, Network, NetworkError, ReplicaId, Target};

use super::append_links::AppendLinks;
use super::control_links::ControlLinks;
use super::links::failed;
use super::meta::META_GROUP;
use super::peers::{MAX_MESSAGE_BYTES, Peers, Purpose};
use super::view::CurrentView;

/// The network of this node's replicas.
pub struct Transport {
    peers: Arc<Peers>,
    view: Arc<CurrentView>,
    /// The replicas of the meta group as this node's identity names them. They are needed before the meta state is
    /// known.
    meta_replicas: Vec<(u64, ReplicaId)>,
    appends: AppendLinks,
    low_appends: AppendLinks,
    controls: Arc<ControlLinks>,
}

impl Transport {
    /// Finds replicas by the current view and, for the meta group, by the node's identity.
    pub fn new(peers: Arc<Peers>, view: Arc<CurrentView>, meta_replicas: Vec<(u64, ReplicaId)>) -> Transport {
        Transport {
            appends: AppendLinks::new(peers.clone(), Purpose::Log),
            low_appends: AppendLinks::new(peers.clone(), Purpose::LowLog),
            controls: Arc::new(ControlLinks::new(peers.clone())),
            peers,
            view,
            meta_replicas,
        }
    }

    fn node_of(&self, target: Target) -> Result<u64, NetworkError> {
        let placed = self
            .view
            .get()
            .and_then(|view| view.node_of(target.group, target.replica));
        let initial = || {
            let known = self
                .meta_replicas
                .iter()
                .find(|(_, replica)| *replica == target.replica);
            known
                .filter(|_| target.group == META_GROUP)
                .map(|(node, _)| *node)
        };
        // The member list is the fallback for the meta group, because the membership in the meta log may be ahead of
        // the view.
        let listed = || match target.group {
            META_GROUP => self.peers.node_of_meta_replica(target.replica),
            _ => None,
        };
        placed.or_else(listed).or_else(initial).ok_or_else(|| {
            NetworkError::Unreachable(format!(
                "no node is known for replica {} of group {}",
                target.replica, target.group
            ))
        })
    }
}

impl Network for Transport {
    /// Ranks a target by how far its node id comes after this node's id. So each node prefers the node with the next
    /// id, which spreads the work evenly. Nodes whose link is down, relayed or slow come last.
    fn rank(&self, target: Target) -> u64 {
        self.node_of(target).map_or(u64::MAX, |node| {
            let after_own = node.wrapping_sub(self.peers.own()) & (u64::MAX >> 1);
            after_own | u64::from(self.peers.is_distant(node)) << 63
        })
    }

    fn round_trip(&self, target: Target) -> Duration {
        let node = self.node_of(target).ok();
        node.and_then(|node| self.peers.round_trip(node))
            .unwrap_or_default()
    }

    fn node(&self, target: Target) -> Option<u64> {
        self.node_of(target).ok()
    }

    fn append_stream(
        &self,
        target: Target,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, NetworkError>>, NetworkError>> {
        let links = match lane {
            Lane::High => &self.appends,
            Lane::Low => &self.low_appends,
        };
        let opened = self
            .node_of(target)
            .and_then(|node| links.open(node, target, requests));
        std::future::ready(opened).boxed()
    }

    fn control(
        &self,
        target: Target,
        kind: u32,
        payload: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let node = self.node_of(target);
        let controls = self.controls.clone();
        async move { controls.send(node?, target, kind, payload, timeout).await }.boxed()
    }

    fn snapshot(
        &self,
        target: Target,
        header: Bytes,
        frames: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let channel = self
            .node_of(target)
            .and_then(|node| self.peers.channel(node, Purpose::Snapshot).map_err(failed));
        let first = SnapshotFrame {
            group: target.group,
            target_replica: target.replica,
            header,
            ..SnapshotFrame::default()
        };
        let frames = frames.map(|chunk| SnapshotFrame {
            chunk,
            ..SnapshotFrame::default()
        });
        let all = futures_util::stream::once(std::future::ready(first))
            .chain(frames)
            .boxed();
        let request = self.peers.request(Messages(all), None);
        async move {
            // This call needs no timeout. raft-log limits the transfer itself: it requires progress while the snapshot
            // is sent, and limits the time of the installation.
            let mut client = RaftClient::new(channel?).max_encoding_message_size(MAX_MESSAGE_BYTES);
            Ok(client
                .snapshot(request)
                .await
                .map_err(failed)?
                .into_inner()
                .payload)
        }
        .boxed()
    }
}

/// A wrapper around a boxed stream. With the bare stream, the compiler can't prove that the calls' futures are `Send`.
struct Messages<T>(BoxStream<'static, T>);

impl<T> Stream for Messages<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        self.0.poll_next_unpin(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::test_cluster;

    /// The test never yields, so no connection is made.
    #[tokio::test]
    async fn each_lane_has_its_own_connection_for_entries() {
        for lane in [Lane::High, Lane::Low] {
            let peers = Peers::new(1, test_cluster().nodes.into_values());
            let transport = Transport::new(peers.clone(), Arc::default(), vec![(2, 7)]);
            let target = Target {
                group: META_GROUP,
                replica: 7,
            };
            drop(transport.append_stream(target, lane, futures_util::stream::pending().boxed()));
            let used = [Purpose::Log, Purpose::LowLog].map(|purpose| peers.has_channel(2, purpose));
            assert_eq!(used, [lane == Lane::High, lane == Lane::Low]);
        }
    }
}
