//! The entry point to a signal's record groups, for the signal's service and for other nodes.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join, try_join_all};
use quorate_api::{ApiError, Caller, Change, ReadOptions};
use quorate_cluster::groups::{CallError, GroupHandler, Replica};
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_records::{Checkpoint, Command};

use crate::erasure::{self, NodeLogs};
use crate::fills::Fills;
use crate::growth;
use crate::lease::Lease;
use crate::maintenance;
use crate::message::{GroupChange, Purpose, Request};
use crate::metrics::GroupMetrics;
use crate::node::{Node, NodeServices};
use crate::placement::Placement;
use crate::read::Reads;
use crate::restore::Restorer;
use crate::signal::GroupSignal;
use crate::write::Writer;

/// The records of one signal in the cluster, as one node serves them.
pub struct RecordGroups<S> {
    node: Arc<Node>,
    writer: Arc<Writer>,
    restorer: Restorer,
    reads: Reads,
    signal: PhantomData<fn() -> S>,
}

impl<S: GroupSignal> RecordGroups<S> {
    /// Creates the service and registers its metrics. The node has to run [`RecordGroups::maintain`], and has to pass
    /// the requests of other nodes to the service.
    pub fn new(services: NodeServices, metrics: &Metrics) -> RecordGroups<S> {
        let node = Arc::new(Node {
            spec: S::SPEC,
            services,
            metrics: GroupMetrics::new(S::SPEC, metrics),
            lease: Lease::default(),
            fills: Fills::default(),
        });
        RecordGroups {
            writer: Arc::new(Writer::new(node.clone())),
            restorer: Restorer::default(),
            reads: Reads::new(node.clone(), metrics),
            node,
            signal: PhantomData,
        }
    }

    /// Returns the node's services.
    pub fn services(&self) -> &NodeServices {
        &self.node.services
    }

    /// Flushes, compacts, expires and erases records, and adds groups. It never returns.
    pub fn maintain(&self, logs: NodeLogs) -> BoxFuture<'static, ()> {
        let maintained = maintenance::run(self.node.clone(), logs);
        join(maintained, self.grow()).map(drop).boxed()
    }

    /// The part of [`RecordGroups::maintain`] that adds groups. It never returns.
    pub fn grow(&self) -> BoxFuture<'static, ()> {
        growth::run(self.writer.clone()).boxed()
    }

    /// Returns the nodes that have not erased all deletions of the tenant, each with the number of pending deletions,
    /// or with `None` if the node doesn't respond.
    pub async fn pending_erasures(&self, caller: &Caller) -> Result<BTreeMap<u64, Option<u64>>, ApiError> {
        match self.reads.placement(true, caller.deadline).await? {
            Some(placement) => erasure::pending(&self.node, placement, &caller.tenant).await,
            None => Ok(BTreeMap::new()),
        }
    }

    /// Waits until the signal has more than `count` groups. A signal has no groups until its first records are stored.
    pub async fn placement_beyond(&self, count: u32) -> Placement {
        self.node.placement_beyond(count).await
    }

    /// Stores records, and returns when all are committed. `memory_bytes` is their size in memory. The first write
    /// creates the groups. A repeated request is stored only once if it has the same `fingerprint`. The fingerprint
    /// doesn't matter for a signal whose reads show equal records only once (`hides_copies`).
    pub async fn store(
        &self,
        caller: &Caller,
        records: &[S::Record],
        memory_bytes: usize,
        fingerprint: u64,
    ) -> Result<(), ApiError> {
        self.writer
            .store::<S>(caller, records, memory_bytes, fingerprint)
            .await
    }

    /// Stores only the records that the tenant doesn't have yet, and returns their number.
    pub async fn restore(
        &self,
        caller: &Caller,
        records: &[S::Record],
        purpose: Purpose,
    ) -> Result<u64, ApiError> {
        self.restorer
            .restore::<S>(&self.writer, caller, records, purpose)
            .await
    }

    /// Reads one replica of each group to which `route` assigns a query, and returns the responses. Before the signal's
    /// first write, there are no groups, and the result is empty.
    pub async fn read(
        &self,
        caller: &Caller,
        options: ReadOptions,
        route: impl FnOnce(Placement) -> Vec<(GroupId, S::Query)>,
    ) -> Result<Vec<S::Response>, ApiError> {
        self.reads.read_groups::<S>(caller, options, route).await
    }

    /// Like `read`, but for a rule. The read is linearizable whatever `read.level` says, so that no alert fires or
    /// resolves on stale data, and it doesn't count toward `max_concurrent_queries`.
    pub async fn read_for_rule(
        &self,
        caller: &Caller,
        route: impl FnOnce(Placement) -> Vec<(GroupId, S::Query)>,
    ) -> Result<Vec<S::Response>, ApiError> {
        let deadline = self.reads.deadline(caller);
        self.reads.read_routed::<S>(caller, true, deadline, route).await
    }

    /// Records a change in the audit log, and deletes records in all groups.
    pub async fn delete(
        &self,
        caller: &Caller,
        deletion: S::Deletion,
        change: Change,
    ) -> Result<(), ApiError> {
        self.node.services.audit.record(change).await?;
        let Some(placement) = self.reads.placement(true, caller.deadline).await? else {
            return Ok(());
        };
        // Validate the deletion here, and not only at the leaders, because a leader of an earlier release could
        // misinterpret a new kind of deletion.
        S::condition(&deletion, self.node.services.view.known()?.level)?;
        let delete = |group| {
            let tenant = caller.tenant.to_string();
            let deletion = deletion.clone();
            self.writer
                .change::<S>(group, GroupChange::Delete { tenant, deletion }, caller.deadline)
        };
        try_join_all(placement.groups().map(delete)).await.map(drop)
    }

    /// Commits a checkpoint at a replica that leads.
    pub async fn checkpoint(&self, replica: &Replica, checkpoint: Checkpoint) -> Result<(), ApiError> {
        self.node
            .propose(replica, &Command::Checkpoint(checkpoint))
            .await
            .map(drop)
    }

    async fn serve(&self, group: GroupId, request: &[u8]) -> Result<Bytes, CallError> {
        let internal = |error: &dyn std::error::Error| {
            let what = format!("a message about {} is malformed: {error}", self.node.records());
            ApiError::new(ErrorCode::Internal, what)
        };
        let leading = || self.node.services.leaders.require_leader(group);
        let response = match postcard::from_bytes(request).map_err(|error| internal(&error))? {
            Request::Change(change) => postcard::to_vec(&self.writer.commit::<S>(&leading()?, change).await?),
            Request::Restore(restore) => postcard::to_vec(
                &self
                    .restorer
                    .commit::<S>(&self.writer, leading()?, restore)
                    .await?,
            ),
            Request::PendingErasures(tenant) => {
                postcard::to_vec(&erasure::pending_here(&self.node, group, &tenant).await?)
            }
            Request::HasQuorum => {
                growth::has_quorum(leading()?).await?;
                Ok(Vec::new())
            }
            Request::Read(read) => postcard::to_vec(&self.reads.here::<S>(group, read).await?),
        };
        Ok(response.map_err(|error| internal(&error))?.into())
    }
}

impl<S: GroupSignal> GroupHandler for RecordGroups<S> {
    fn groups(&self) -> RangeInclusive<GroupId> {
        S::SPEC.groups.clone()
    }

    fn handle(&self, group: GroupId, request: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>> {
        async move { self.serve(group, &request).await }.boxed()
    }
}
