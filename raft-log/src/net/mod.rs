//! Communication between replicas: the transport that a node provides, the messages, and their adapters for openraft.

mod absent;
mod client;
mod commits;
mod conflicts;
mod contradiction;
pub(crate) mod frame;
mod heartbeats;
mod hold;
mod peers;
mod server;
mod snapshot_frame;
mod snapshot_sender;
mod spares;
mod transfers;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_lanes::Lane;
use thiserror::Error;

use crate::position::{GroupId, ReplicaId};

pub(crate) use absent::AbsentMembers;
pub(crate) use client::PeerFactory;
pub(crate) use commits::SentCommitted;
pub(crate) use contradiction::{Contradictions, OnContradiction};
pub(crate) use frame::Control;
pub(crate) use hold::PurgeHolds;
pub(crate) use peers::{LeaderFlags, Peers};
pub use server::Room;
pub(crate) use server::Server;
pub(crate) use spares::Spares;
pub use transfers::TransferStats;
pub(crate) use transfers::Transfers;

/// The lane in which the chunks of a snapshot are read and staged.
fn snapshot_lane(is_large: bool) -> Lane {
    if is_large { Lane::Low } else { Lane::High }
}

/// A replica somewhere in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    /// The group.
    pub group: GroupId,
    /// The replica of that group.
    pub replica: ReplicaId,
}

/// Why a message got no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NetworkError {
    /// The peer's address is unknown, no connection could be made, or the connection was lost.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// No response in time.
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    /// The peer refused the message, for example because it has no such replica, the group has stopped, or the message
    /// is damaged.
    #[error("refused by the peer: {0}")]
    Refused(String),
}

impl From<io::Error> for NetworkError {
    fn from(error: io::Error) -> Self {
        Self::Unreachable(error.to_string())
    }
}

/// The transport between nodes. It carries opaque bytes, in order within a stream, and finds the node of a replica by
/// itself. Every error that it returns is reported to openraft as "unreachable", so that retries back off.
pub trait Network: Send + Sync + 'static {
    /// Returns the rank of a replica. A leader sends entries at once to the followers with the lowest ranks, and treats
    /// the others as spares. Groups that prefer the same node can then share messages.
    fn rank(&self, target: Target) -> u64 {
        target.replica
    }

    /// Returns the id of a replica's node, if it is known. The replicas on one node get their heartbeats in one
    /// message, which is addressed to any of them.
    fn node(&self, _target: Target) -> Option<u64> {
        None
    }

    /// The round trip to a replica, or zero if it is unknown. Followers wait longer for a distant leader.
    fn round_trip(&self, _target: Target) -> Duration {
        Duration::ZERO
    }

    /// Opens the bulk stream to a replica, which has one response per request, in order. The stream ends when
    /// `requests` ends or the connection breaks. The peer passes the stream to
    /// [`RaftLog::handle_append`](crate::RaftLog::handle_append). A stream of the high lane must never queue behind the
    /// bytes of the low lane.
    fn append_stream(
        &self,
        target: Target,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, NetworkError>>, NetworkError>>;

    /// Sends a small message and waits at most `timeout` for the response. The message must never queue behind the
    /// bytes of `append_stream` or `snapshot`, because heartbeats and votes are sent this way. The peer passes the
    /// message to [`RaftLog::handle_control`](crate::RaftLog::handle_control).
    fn control(
        &self,
        target: Target,
        kind: u32,
        payload: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>>;

    /// Sends a snapshot as a header and many frames, and returns the single response. The implementation must apply
    /// backpressure: it takes a frame from `frames` only when the peer can accept it. The peer passes the snapshot to
    /// [`RaftLog::handle_snapshot`](crate::RaftLog::handle_snapshot).
    fn snapshot(
        &self,
        target: Target,
        header: Bytes,
        frames: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>>;
}
