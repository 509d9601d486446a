//! Implements [`MembershipApi`]: checks an operator's change against the plan, and proposes it to the meta group.

mod commands;
mod scrubs;
mod status;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Change, MembershipApi, MembershipChange};
use quorate_cluster::meta::{Cluster, Command, MemberCommand, NodeState, Reply};
use quorate_cluster::{Audit, CurrentView, Leaders, MetaReplica, Peers};
use quorate_controllers::planner::{Planner, Status};
use quorate_proto::v1::{MembershipStatus, NodeEndpoint, PlanMovesRequest};
use quorate_runtime::{Clock as _, SystemClock};

use commands::MembershipError;

/// The timeout of each step of a linearizable read of the meta state.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Reports the members of the cluster, and carries out an operator's changes to them.
pub struct Membership {
    /// Records changes.
    pub audit: Audit,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// The local view of the meta group's state.
    pub view: Arc<CurrentView>,
    /// The local replica of the meta group.
    pub meta: MetaReplica,
    /// The known leaders of all groups.
    pub leaders: Arc<Leaders>,
    /// Knows the kinds of groups.
    pub replicas: Arc<quorate_cluster::groups::Replicas>,
    /// Plans the moves.
    pub planner: Arc<Planner>,
}

impl Membership {
    /// The meta state as this node has applied it.
    fn cluster(&self) -> Result<Cluster, MembershipError> {
        commands::supported(self.meta.machine.state().cluster)
    }

    /// Returns the plan as it would be after `commands`. Fails if the commands begin to drain or remove a node whose
    /// replicas can't be moved away.
    async fn preview(&self, commands: &[MemberCommand]) -> Result<Status, ApiError> {
        let plan = self.planner.preview(commands).await?;
        let cluster = self.cluster()?;
        let state_of = |node| cluster.members.state(node);
        for node in commands
            .iter()
            .flat_map(|command| commands::drained_by(command, state_of))
        {
            if let Some(blocked) = plan.obstacle_for(node) {
                let obstacle = blocked.obstacle.to_string();
                return Err(MembershipError::Undrainable { node, obstacle }.into());
            }
        }
        Ok(plan)
    }

    fn describe(&self, meta_index: u64, cluster: &Cluster, plan: &Status) -> MembershipStatus {
        let is_leaving = |node| cluster.members.state(node) != NodeState::Active;
        let mut warnings = self.peers.setup_warnings();
        warnings.extend(self.peers.authority_warning(is_leaving));
        let staying = cluster.nodes.keys().filter(|&&node| !is_leaving(node)).count();
        warnings.extend(status::single_copy_warning(cluster.replication_factor, staying));
        MembershipStatus {
            node: self.peers.own(),
            meta_index,
            scrubs: scrubs::describe(cluster, plan),
            warnings,
            ..status::describe(
                cluster,
                plan,
                // Report no leader without a quorum. Raft would go on naming the last leader after the majority is
                // gone.
                |group| {
                    self.leaders
                        .node(group)
                        .filter(|_| self.leaders.lost(group).is_none())
                },
                |group| self.replicas.kind(group).map(|kind| kind.spec().clone()),
                SystemClock.now_ms(),
            )
        }
    }
}

impl MembershipApi for Membership {
    fn status(&self) -> BoxFuture<'_, Result<MembershipStatus, ApiError>> {
        async {
            // The index is read first, so that everything else is at least as new.
            let meta_index = self.meta.machine.applied_index();
            let plan = self.planner.status().await?;
            Ok(self.describe(meta_index, &self.cluster()?, &plan))
        }
        .boxed()
    }

    fn is_changing(&self) -> bool {
        let now_ms = SystemClock.now_ms();
        self.view.get().is_some_and(|view| {
            let members = &view.members;
            let is_special = |&node: &u64| {
                members.state(node) != NodeState::Active || members.is_in_maintenance(node, now_ms)
            };
            let mut groups = view.groups.iter();
            view.nodes.keys().any(is_special)
                || groups.any(|(&id, info)| {
                    info.moving.is_some() || members.scrubs.damaged(id, info).next().is_some()
                })
        })
    }

    fn endpoints(&self) -> Result<Vec<NodeEndpoint>, ApiError> {
        let view = self.view.known()?;
        let endpoints = view.nodes.values().map(|node| NodeEndpoint {
            id: node.id,
            grpc: node.grpc.clone(),
            weight: node.weight,
            active: view.members.state(node.id) == NodeState::Active,
        });
        Ok(endpoints.collect())
    }

    fn plan(&self, change: PlanMovesRequest) -> BoxFuture<'_, Result<MembershipStatus, ApiError>> {
        async move {
            let meta_index = self.meta.catch_up(READ_TIMEOUT).await?;
            let commands = commands::for_plan(change);
            let cluster = commands::applied(self.cluster()?, &commands)?;
            let plan = self.preview(&commands).await?;
            Ok(self.describe(meta_index, &cluster, &plan))
        }
        .boxed()
    }

    fn change(&self, change: MembershipChange, record: Change) -> BoxFuture<'_, Result<u64, ApiError>> {
        async move {
            // Catch up first, because the operator's previous change may have gone through another node.
            let meta_index = self.meta.catch_up(READ_TIMEOUT).await?;
            let cluster = self.cluster()?;
            let Some(command) = commands::for_change(change, &cluster, SystemClock.now_ms())? else {
                return Ok(meta_index);
            };
            let commands = std::slice::from_ref(&command);
            let drained = commands::drained_by(&command, |node| cluster.members.state(node));
            commands::applied(cluster, commands)?;
            if !drained.is_empty() {
                self.preview(commands).await?;
            }
            let command = self.audit.recorded(record, Command::Members(command)).await?;
            if let Reply::Refused(why) = self.meta.command(&self.peers, &command).await? {
                return Err(MembershipError::Refused(why).into());
            }
            self.meta.catch_up(READ_TIMEOUT).await
        }
        .boxed()
    }
}
