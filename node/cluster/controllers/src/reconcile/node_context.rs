//! Connects a [`MembershipReconciler`] to a node's replicas and peers.

use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::groups::Replica;
use quorate_cluster::meta::{Command, GroupInfo, Members, MoveCommand, Reply};
use quorate_cluster::{MetaReplica, Peers};
use quorate_fault::mutant;
use quorate_raft_log::{Group, ReplicaId, TokioRuntime, TransferError};
use tokio::time::Instant;

use super::membership::{MembershipReconciler, READ_TIMEOUT, StepContext, StepError};

/// The [`StepContext`] of a replica on this node.
pub struct NodeContext {
    replica: Arc<Replica>,
    meta: MetaReplica,
    peers: Arc<Peers>,
    created: Instant,
}

impl MembershipReconciler<NodeContext> {
    /// A reconciler for the group of `replica`.
    pub fn new(replica: Arc<Replica>, meta: MetaReplica, peers: Arc<Peers>) -> Self {
        MembershipReconciler::with_context(NodeContext {
            replica,
            meta,
            peers,
            created: Instant::now(),
        })
    }
}

impl StepContext for NodeContext {
    type Runtime = TokioRuntime;

    fn group(&self) -> &Group<TokioRuntime> {
        self.replica.group()
    }

    fn now(&self) -> Duration {
        self.created.elapsed()
    }

    fn leader_lease(&self) -> Duration {
        self.replica.spec().leader_lease
    }

    fn may_lead(&self, node: u64) -> bool {
        self.peers.may_lead(node)
    }

    async fn placement(&self) -> Result<Option<(GroupInfo, Arc<Members>)>, StepError> {
        if !mutant!("old_view_undoes_removal") {
            self.meta.catch_up(READ_TIMEOUT).await?;
        }
        let cluster = self.meta.machine.state().cluster;
        Ok(cluster.and_then(|mut c| Some((c.groups.remove(&self.replica.id())?, c.members))))
    }

    async fn propose(&self, command: MoveCommand) -> Result<(), StepError> {
        let command = Command::Move(self.replica.id(), command);
        match self.meta.command(&self.peers, &command).await? {
            Reply::Refused(why) => Err(StepError::Refused(why)),
            _ => Ok(()),
        }
    }

    async fn transfer_leader(&self, to: ReplicaId) -> Result<(), TransferError> {
        self.replica.transfer_leader(to).await
    }
}
