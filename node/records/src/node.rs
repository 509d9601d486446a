//! What writes, reads and background tasks share.

use std::sync::Arc;
use std::time::Instant;

use quorate_api::ApiError;
use quorate_cluster::groups::{GroupClient, Replica, Replicas};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::meta::is_record_group;
use quorate_cluster::{Audit, CurrentView, DocumentStore, Gate, Leaders, Peers, View, propose_error};
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_raft_log::{Committed, GroupId};
use quorate_read::QueryMemory;
use quorate_records::{Command, Store, encode_entry};
use quorate_routing::Router;
use quorate_runtime::Bound;
use tokio::sync::Mutex;

use crate::fills::Fills;
use crate::kind::store_of;
use crate::lease::Lease;
use crate::metrics::GroupMetrics;
use crate::placement::Placement;
use crate::spec::{SignalConfig, SignalSpec};

/// The parts of a node that record groups need.
pub struct NodeServices {
    /// The node's configuration.
    pub config: Arc<Config>,
    /// The node's view of the cluster.
    pub view: Arc<CurrentView>,
    /// The open replicas.
    pub replicas: Arc<Replicas>,
    /// Finds the leaders.
    pub leaders: Arc<Leaders>,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// Admits entries and provides their timestamps.
    pub gate: Arc<Gate>,
    /// The node's memory.
    pub memory: Arc<MemoryBudget>,
    /// The part of the node's memory that reads share with queries.
    pub query_memory: Arc<QueryMemory>,
    /// Chooses the replicas that are read.
    pub router: Router,
    /// The maximum number of reads of one tenant that may wait for a permit.
    pub max_waiting_per_tenant: Bound,
    /// The documents of the meta group, one of which holds the number of groups.
    pub documents: DocumentStore,
    /// Writes deletions to the audit log.
    pub audit: Audit,
    /// The lock that is held during a flush. All signals share it, so that the node needs working memory for only one
    /// flush at a time.
    pub flushing: Arc<Mutex<()>>,
}

pub(crate) struct Node {
    pub(crate) spec: &'static SignalSpec,
    pub(crate) services: NodeServices,
    pub(crate) metrics: GroupMetrics,
    pub(crate) lease: Lease,
    pub(crate) fills: Fills,
}

/// The lower and upper bound on the size at which a group's head is flushed, whatever the memory budget.
const HEAD_BYTES: (u64, u64) = (2 << 20, 16 << 20);
/// The heads of all groups of all signals may together take `1 / BUDGET_PER_HEAD_BYTE` of the memory budget before they
/// are flushed.
const BUDGET_PER_HEAD_BYTE: u64 = 16;

impl Node {
    pub(crate) fn config(&self) -> SignalConfig {
        (self.spec.config)(&self.services.config)
    }

    /// Returns the word that messages use for the signal's records, such as `spans`.
    pub(crate) fn records(&self) -> &'static str {
        self.spec.signal.records
    }

    pub(crate) fn client(&self, group: GroupId) -> GroupClient {
        let NodeServices {
            replicas,
            peers,
            view,
            ..
        } = &self.services;
        GroupClient::new(group, replicas, peers.clone(), view.clone())
    }

    /// If a request failed because damaged replicas have cost its group the quorum, returns the error with a message
    /// that says how to recover. Other errors are returned unchanged.
    pub(crate) fn explained(&self, group: GroupId, mut error: ApiError) -> ApiError {
        let view = self.services.view.get();
        let damage = view.and_then(|view| self.services.replicas.explain_lost_quorum(&view, group));
        if let Some(why) = damage.filter(|_| error.code.retryable()) {
            error.message = why;
        }
        error
    }

    /// The open replicas of the signal's groups, in any role.
    pub(crate) fn stores(&self) -> Vec<(Arc<Replica>, Arc<Store>)> {
        let with_store = |replica: Arc<Replica>| store_of(&replica).map(|store| (replica, store));
        let replicas = self.services.replicas.with_successors();
        let own = replicas
            .into_iter()
            .filter(|replica| self.spec.groups.contains(&replica.id()));
        own.filter_map(with_store).collect()
    }

    /// Waits until the cluster has stored records of the signal.
    pub(crate) async fn placement(&self) -> Placement {
        self.placement_beyond(0).await
    }

    /// Waits until the signal has more than `count` groups.
    pub(crate) async fn placement_beyond(&self, count: u32) -> Placement {
        let read = |view: &View| {
            let placement = Placement::read(self.spec, &view.documents).ok().flatten();
            placement.filter(|placement| placement.count() > count)
        };
        loop {
            if let Some(placement) = read(&*self.services.view.until(|view| read(view).is_some()).await) {
                return placement;
            }
        }
    }

    /// Renews the node's lease if it has expired, so that the view has every group that may take writes now. Only a
    /// renewal needs a request to the meta group.
    pub(crate) async fn hold_lease(&self, deadline: Instant) -> Result<(), ApiError> {
        if self.lease.holds(&self.services.gate) {
            return Ok(());
        }
        self.renew_lease(deadline).await.map_err(|error| {
            let own = self.services.peers.own();
            let name = self.spec.group_name;
            let what = format!("node {own} may not know all {name}s: {}", error.message);
            ApiError::new(error.code, what)
        })
    }

    pub(crate) async fn renew_lease(&self, deadline: Instant) -> Result<(), ApiError> {
        let services = &self.services;
        services.view.known()?;
        let renewed = self
            .lease
            .renew(&services.gate, &services.documents, &services.view);
        let late = |_| ApiError::new(ErrorCode::Timeout, "it lags behind the meta group; retry");
        tokio::time::timeout_at(deadline.into(), renewed)
            .await
            .map_err(late)?
    }

    /// Waits until the view lists all groups of `placement`.
    pub(crate) async fn bootstrapped(
        &self,
        placement: &Placement,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let has_all = |view: &View| placement.groups().all(|group| view.groups.contains_key(&group));
        let bootstrapped = tokio::time::timeout_at(deadline.into(), self.services.view.until(has_all)).await;
        let late = |_| {
            ApiError::new(
                ErrorCode::Starting,
                format!("the {}s are being bootstrapped; retry", self.spec.group_name),
            )
        };
        bootstrapped.map(drop).map_err(late)
    }

    /// The record groups of all signals, in ascending order.
    pub(crate) fn record_groups(&self) -> Vec<GroupId> {
        let view = self.services.view.get();
        let groups = view.iter().flat_map(|view| view.groups.keys().copied());
        groups.filter(|group| is_record_group(*group)).collect()
    }

    /// Returns the uncompressed size at which the head of one group is flushed.
    pub(crate) fn flush_bytes(&self) -> u64 {
        let groups = self.record_groups().len().max(1) as u64;
        (self.services.memory.bytes() / BUDGET_PER_HEAD_BYTE / groups).clamp(HEAD_BYTES.0, HEAD_BYTES.1)
    }

    /// Commits a command at a leading replica. The entry's arrival time comes from this node's clock.
    pub(crate) async fn propose(&self, replica: &Replica, command: &Command) -> Result<Committed, ApiError> {
        let now_ms = self
            .services
            .view
            .removal_clock(self.services.gate.stamp()?)
            .arrival_ms();
        let committed = replica
            .group()
            .propose(encode_entry(self.spec.signal, now_ms, command))
            .await;
        committed.map_err(|error| propose_error(&error))
    }
}

/// Runs blocking work on a separate thread.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work).await.map_err(stopping)
}

/// The error for blocking work that was cancelled.
pub fn stopping(_: impl std::error::Error) -> ApiError {
    ApiError::new(ErrorCode::ShuttingDown, "the node is stopping")
}
