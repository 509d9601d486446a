//! What writes, reads and background tasks share.

use std::sync::Arc;
use std::time::Instant;

use quorate_api::{ApiError, WriteApi};
use quorate_cluster::groups::{GroupClient, Replica, Replicas};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::{Audit, CurrentView, DocumentStore, Gate, Leaders, Peers, View, propose_error};
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_raft_log::{Committed, GroupId};
use quorate_read::{QueryMemory, Router};
use quorate_records::{Command, Store, encode_entry};
use quorate_runtime::Bound;

use crate::kind::store_of;
use crate::metrics::TraceMetrics;
use crate::placement::Placement;

/// The parts of a node that span groups need.
pub struct NodeServices {
    /// The node's configuration.
    pub config: Arc<Config>,
    /// The cluster.
    pub view: Arc<CurrentView>,
    /// The open replicas.
    pub replicas: Arc<Replicas>,
    /// Finds the leaders.
    pub leaders: Arc<Leaders>,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// Admits entries, and has their time.
    pub gate: Arc<Gate>,
    /// The node's memory.
    pub memory: Arc<MemoryBudget>,
    /// The part of it that reads share with queries.
    pub query_memory: Arc<QueryMemory>,
    /// Chooses the replicas that are read.
    pub router: Router,
    /// The reads of one tenant that may wait for a permit.
    pub max_waiting_per_tenant: Bound,
    /// Holds the number of groups.
    pub documents: DocumentStore,
    /// Records deletions.
    pub audit: Audit,
    /// Stores the metrics that are computed from spans.
    pub write: Arc<dyn WriteApi>,
}

pub(crate) struct Node {
    pub(crate) services: NodeServices,
    pub(crate) metrics: TraceMetrics,
}

/// A group's spans in memory are flushed at this size, whatever the budget.
const HEAD_BYTES: (u64, u64) = (2 << 20, 32 << 20);
/// The heads of all groups may take this part of the memory budget before they are flushed.
const BUDGET_PER_HEAD_BYTE: u64 = 16;

impl Node {
    pub(crate) fn client(&self, group: GroupId) -> GroupClient {
        let NodeServices {
            replicas,
            peers,
            view,
            ..
        } = &self.services;
        GroupClient::new(group, replicas, peers.clone(), view.clone())
    }

    /// Names the remedy in the error of a request to a group, if the cause is that damage has left the group no quorum.
    pub(crate) fn explained(&self, group: GroupId, mut error: ApiError) -> ApiError {
        let view = self.services.view.get();
        let why = view.and_then(|view| self.services.replicas.explain_lost_quorum(&view, group));
        if let Some(why) = why.filter(|_| error.code.retryable()) {
            error.message = why;
        }
        error
    }

    /// The open replicas of span groups, in any role.
    pub(crate) fn stores(&self) -> Vec<(Arc<Replica>, Arc<Store>)> {
        let with_store = |replica: Arc<Replica>| store_of(&replica).map(|store| (replica, store));
        let replicas = self.services.replicas.with_successors();
        replicas.into_iter().filter_map(with_store).collect()
    }

    /// Waits until the cluster has stored spans.
    pub(crate) async fn placement(&self) -> Placement {
        let read = |view: &View| Placement::read(&view.documents).ok().flatten();
        loop {
            if let Some(placement) = read(&*self.services.view.until(|view| read(view).is_some()).await) {
                return placement;
            }
        }
    }

    /// Waits until the placement of the cluster lists all span groups.
    pub(crate) async fn bootstrapped(&self, placement: Placement, deadline: Instant) -> Result<(), ApiError> {
        let has_all = |view: &View| placement.groups().all(|group| view.groups.contains_key(&group));
        let bootstrapped = tokio::time::timeout_at(deadline.into(), self.services.view.until(has_all)).await;
        let late = |_| ApiError::new(ErrorCode::Starting, "the span groups are being founded; retry");
        bootstrapped.map(drop).map_err(late)
    }

    /// The size at which the head of one group is flushed.
    pub(crate) fn flush_bytes(&self, placement: Placement) -> u64 {
        let share = self.services.memory.bytes() / BUDGET_PER_HEAD_BYTE / u64::from(placement.count);
        share.clamp(HEAD_BYTES.0, HEAD_BYTES.1)
    }
}

/// Commits a command at a replica that leads, with the time of arrival by the clock of `gate`.
pub(crate) async fn propose(
    gate: &Gate,
    view: &CurrentView,
    replica: &Replica,
    command: &Command,
) -> Result<Committed, ApiError> {
    let committed = replica
        .group()
        .propose(encode_entry(
            view.removal_clock(gate.stamp()?).arrival_ms(),
            command,
        ))
        .await;
    committed.map_err(|error| propose_error(&error))
}

/// Runs work that blocks on a thread of its own.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work).await.map_err(stopping)
}

/// The error for blocking work that was cancelled.
pub(crate) fn stopping(_: impl std::error::Error) -> ApiError {
    ApiError::new(ErrorCode::ShuttingDown, "the node is stopping")
}
