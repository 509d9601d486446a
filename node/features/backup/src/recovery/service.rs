//! Implements [`RecoveryApi`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Change, RecoveryApi};
use quorate_backup_store::{Choice, Manifest};
use quorate_cluster::meta::{META_GROUP, Reply, StoredChange, decode_command};
use quorate_cluster::{Binding, Identity, MetaReplica, Peers, framed};
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{PlanRecoveryRequest, RecoveryPlan, SurveyResponse};
use quorate_raft_log::{GroupId, LogKey};
use quorate_replica::RaftLog;
use quorate_sorting::Order as _;

use super::assessment::{self, Assessment, PlanError};
use super::pending::{self, VERSION};
use super::plan::{self, Plan};
use super::source;
use super::survey::{self, Placement, ReplicaSurvey, Survey};
use crate::node::NodeServices;

/// The delay before the node restarts, which gives the response time to be sent.
const RESTART_DELAY: Duration = Duration::from_millis(500);
const MAX_NAMED_GROUPS: usize = 10;

/// A node's part in a recovery.
pub struct Recovery {
    /// The configuration. It names the store from which groups without a survivor are restored.
    pub config: Arc<Config>,
    /// The placement and the replicas.
    pub services: NodeServices,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// The data directory and its identity.
    pub binding: Arc<Binding>,
    /// The local replica of the meta group.
    pub meta: MetaReplica,
    /// The logs of all groups.
    pub log: RaftLog,
    /// The replicas that had a log when the node started.
    pub logs_at_start: Vec<LogKey>,
    /// Replaces the process by a new one.
    pub restart: fn(),
}

fn internal(error: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::Internal, error.to_string())
}

fn refused(error: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::BadData, error.to_string())
}

impl Recovery {
    fn identity(&self) -> Result<Identity, ApiError> {
        self.binding
            .identity()
            .ok_or_else(|| internal("this node belongs to no cluster"))
    }

    /// Whether a node is reachable and has data. The operator may list a reachable node without data as lost, because
    /// such a node could wait forever to be admitted to the cluster.
    fn runs_with_data(&self, node: u64) -> bool {
        self.peers.reachable(node) && !self.peers.is_empty(node)
    }

    /// Returns the open replicas. Fails while a replica that has a log is not open yet, because its group would look as
    /// if it had lost that replica too.
    fn replicas(&self) -> Result<Vec<ReplicaSurvey>, ApiError> {
        let NodeServices {
            view,
            replicas,
            shards,
            ..
        } = &self.services;
        let open = replicas.with_successors();
        let own = self.peers.own();
        let view = view.get();
        for &LogKey { group, replica } in self.logs_at_start.iter().filter(|log| log.group != META_GROUP) {
            // Without a view of the cluster, every log is treated as that of a current replica, because it is unknown
            // which logs are left over from removed replicas.
            let is_held = view.as_ref().is_none_or(|view| {
                let info = view.groups.get(&group);
                info.and_then(|info| info.held_by(own))
                    .is_some_and(|(held, _)| held == replica)
            });
            let is_open = open.iter().any(|open| open.replica() == replica);
            if is_held && !is_open && replicas.damage(group, replica).is_none() {
                let name = replicas.describe(group);
                let what = format!("node {own} has not opened {name} yet; its /-/ready says why");
                return Err(ApiError::new(ErrorCode::Starting, what));
            }
        }
        let surveys = open.iter().map(|open| {
            let shard = shards.replica(open.id(), open.replica());
            ReplicaSurvey {
                group: open.id(),
                replica: open.replica(),
                last: open.group().last_position(),
                voters: open.group().status().voters,
                is_damaged: replicas.damage(open.id(), open.replica()).is_some()
                    || view.as_ref().is_some_and(|view| view.is_damaged(open.id(), own)),
                time_ms: shard
                    .map(|shard| shard.storage().now_ms())
                    .filter(|time_ms| *time_ms > 0),
            }
        });
        Ok(surveys.collect())
    }

    /// Returns the backup from which the groups without a survivor are restored. Returns `None` if there are no such
    /// groups, or if the request asks for no backup.
    async fn source(
        &self,
        request: &PlanRecoveryRequest,
        assessment: &Assessment<'_>,
    ) -> Result<Option<Manifest>, ApiError> {
        let choice: Choice = request.backup.parse().map_err(refused)?;
        if request.without_backup || assessment.lost_groups().is_empty() {
            return match choice {
                Choice::Newest => Ok(None),
                _ => Err(refused(
                    "this recovery restores no group from a backup; leave out --at",
                )),
            };
        }
        let found = source::verified(&self.config.store, choice, assessment).await;
        found.map(Some).map_err(|why| {
            refused(format!(
                "no replica of {} has survived, and the backup can't be used: {why}. Choose an earlier one with --at, or \
                 give up that data with --no-backup",
                self.name(&assessment.lost_groups())
            ))
        })
    }

    /// Returns warnings about alternatives that may lose less data than this recovery, such as restoring a backup.
    async fn warnings(&self, assessment: &Assessment<'_>) -> Vec<String> {
        let empty = self
            .peers
            .others()
            .into_iter()
            .filter(|node| self.peers.is_empty(*node));
        let mut warnings = Vec::from_iter(empty.map(|node| {
            format!("node {node} runs without its data. If its volume only isn't mounted, mounting it loses nothing")
        }));
        match source::newest(&self.config.store, assessment).await {
            Ok(Some(newest)) if !assessment.behind(&newest).is_empty() => warnings.push(format!(
                "backup {} is newer than what the survivors have of {}. Restoring it into empty nodes may lose less. \
                 After a recovery, it is held until `quorate backup release BACKUP`",
                newest.id,
                self.name(&assessment.behind(&newest))
            )),
            Ok(_) => {}
            Err(why) => warnings.push(format!("it is unknown whether a backup is newer than the survivors: {why}")),
        }
        let damaged = assessment.damaged();
        if !damaged.is_empty() {
            warnings.push(format!(
                "the newest surviving replica of {} is damaged, and can't be repaired afterwards. Restoring a backup \
                 into empty nodes may lose less",
                self.name(&damaged)
            ));
        }
        warnings
    }

    fn name(&self, groups: &[GroupId]) -> String {
        let named = groups.iter().take(MAX_NAMED_GROUPS);
        let names: Vec<String> = named
            .map(|group| self.services.replicas.describe(*group))
            .collect();
        match groups.len() - names.len() {
            0 => names.join(", "),
            more => format!("{} and {more} more", names.join(", ")),
        }
    }

    async fn make_plan(
        &self,
        request: PlanRecoveryRequest,
        record: Change,
    ) -> Result<RecoveryPlan, ApiError> {
        let surveys = request
            .surveys
            .iter()
            .map(|bytes| framed::decode(survey::MAGIC, VERSION, bytes));
        let surveys: Result<Vec<Survey>, String> = surveys.collect();
        let mut surveys = surveys.map_err(|why| refused(format!("a survey can't be read: {why}")))?;
        surveys.order_by_key(|survey| survey.node);
        surveys.dedup_by_key(|survey| survey.node);
        let encode = |plan: &Plan| framed::encode(plan::MAGIC, VERSION, plan).map_err(internal);
        let begun = |plan: &Plan, nodes| {
            Ok(RecoveryPlan {
                plan: encode(plan)?,
                nodes,
                has_begun: true,
                ..RecoveryPlan::default()
            })
        };
        if let Some((plan, nodes)) = assessment::unfinished(&surveys) {
            return begun(&plan, nodes);
        }
        let lost: BTreeSet<u64> = request.lost.iter().copied().collect();
        let assessment = match (
            Assessment::new(&lost, &surveys),
            assessment::finished(&lost, &surveys),
        ) {
            (Err(PlanError::Needless), Some(plan)) => return begun(plan, Vec::new()),
            (assessed, _) => assessed.map_err(refused)?,
        };
        let backup = self.source(&request, &assessment).await?;
        let Change {
            time_ms,
            who,
            from,
            what,
        } = record;
        let record = StoredChange {
            time_ms,
            who,
            from,
            what,
        };
        let plan = assessment
            .plan(
                self.config.store.url.is_some(),
                backup.as_ref(),
                record,
                rand::random(),
            )
            .map_err(refused)?;
        let mut groups = assessment.describe(backup.as_ref());
        for group in &mut groups {
            group.name = self.services.replicas.describe(group.group);
        }
        Ok(RecoveryPlan {
            plan: encode(&plan)?,
            nodes: plan.nodes,
            has_begun: false,
            warnings: self.warnings(&assessment).await,
            groups,
        })
    }

    /// Refuses a plan that is for other nodes, or that is out of date.
    fn check(&self, plan: &Plan, identity: &Identity) -> Result<(), ApiError> {
        let own = identity.node_id;
        let is_open = |LogKey { group, replica }: LogKey| self.log.group(group, replica).is_ok();
        let has_chosen = plan
            .forced
            .iter()
            .all(|(node, replica)| *node != own || is_open(*replica));
        let has_meta = plan.forces_meta()
            || plan.roster.meta_replicas.get(&own).is_some_and(|&replica| {
                let group = META_GROUP;
                is_open(LogKey { group, replica })
            });
        if !identity.is_of(&plan.cluster_id, &plan.former_origin)
            || !plan.nodes.contains(&own)
            || !has_chosen
            || !has_meta
        {
            return Err(refused(format!(
                "the plan is not for node {own} as it is now; run the command again"
            )));
        }
        // Only the first node refuses the plan if a lost node has returned. Once the first node has applied the plan,
        // the other nodes have to apply it too.
        let has_returned = |node: &u64| !plan.nodes.contains(node) && self.runs_with_data(*node);
        match self.peers.others().into_iter().find(has_returned) {
            Some(node) if plan.nodes.first() == Some(&own) => Err(refused(PlanError::Alive(node))),
            _ => Ok(()),
        }
    }

    async fn apply_plan(&self, plan: &[u8]) -> Result<(), ApiError> {
        let plan: Result<Plan, String> = framed::decode(plan::MAGIC, VERSION, plan);
        let plan = plan.map_err(|why| refused(format!("the plan can't be read: {why}")))?;
        if pending::applied(self.binding.dir()).map_err(internal)?.as_ref() == Some(&plan) {
            return Ok(());
        }
        let identity = self.identity()?;
        self.check(&plan, &identity)?;
        let command = decode_command(&plan.command).map_err(refused)?;
        if !plan.forces_meta()
            && plan.nodes.first() == Some(&identity.node_id)
            && let Reply::Refused(why) = self.meta.command(&self.peers, &command).await?
        {
            return Err(refused(why));
        }
        // This empty write syncs the log, because the next start applies the plan to the logs as they are on the disk.
        self.log.write_rider(Vec::new()).await.map_err(internal)?;
        let binding = self.binding.clone();
        let restart = self.restart;
        // This runs in its own task, so that a client that disconnects can't cancel it between writing the file and
        // restarting.
        let stored = tokio::spawn(async move {
            tokio::task::spawn_blocking(move || pending::store(binding.dir(), &plan, &identity))
                .await
                .map_err(internal)?
                .map_err(internal)?;
            tokio::spawn(async move {
                tokio::time::sleep(RESTART_DELAY).await;
                tracing::warn!("restarting to apply the plan of a recovery");
                restart();
            });
            Ok(())
        });
        stored.await.map_err(internal)?
    }
}

impl RecoveryApi for Recovery {
    fn survey(&self) -> Result<SurveyResponse, ApiError> {
        let identity = self.identity()?;
        let peers = &self.peers;
        let survey = Survey {
            node: identity.node_id,
            cluster_id: identity.cluster_id,
            origin: identity.origin,
            reachable: peers
                .others()
                .into_iter()
                .filter(|node| self.runs_with_data(*node))
                .collect(),
            placement: self
                .meta
                .machine
                .read(|index, state| Some(Placement::of(index, state.cluster.as_ref()?))),
            replicas: self.replicas()?,
            applied: pending::applied(self.binding.dir()).map_err(internal)?,
        };
        Ok(SurveyResponse {
            node: survey.node,
            origin: survey.origin.clone(),
            members: peers
                .nodes()
                .into_iter()
                .map(|node| (node.id, node.grpc))
                .collect(),
            survey: framed::encode(survey::MAGIC, VERSION, &survey).map_err(internal)?,
        })
    }

    fn plan(
        &self,
        request: PlanRecoveryRequest,
        record: Change,
    ) -> BoxFuture<'_, Result<RecoveryPlan, ApiError>> {
        Box::pin(self.make_plan(request, record))
    }

    fn apply(&self, plan: Vec<u8>) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move { self.apply_plan(&plan).await })
    }
}
