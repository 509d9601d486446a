//! Shard commands other than writes. They are routed to the shard's leader, which proposes them.

mod clean;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, matcher_from_proto, matcher_to_proto};
use quorate_cluster::groups::CallError;
use quorate_cluster::meta::{Command as MetaCommand, Reply};
use quorate_cluster::{Gate, Leader, Leaders, Peers, Purpose, propose_error};
use quorate_proto::ErrorCode;
use quorate_proto::internal::shard_command_request::Command as Body;
use quorate_proto::internal::{
    MatcherSet, QuotaRequest, SampleDeletion, ShardCommandRequest, ShardCommandResponse,
};
use quorate_replica::{MAX_TOMBSTONE_BYTES, ShardReplica, Shards};
use quorate_storage::{Deletion, MAX_DELETION_MATCHERS, encode_deletion_entry};

use super::quota::Quotas;

/// How often a waiting deletion checks whether the tombstones of older deletions have been removed from the disk.
const TOMBSTONES_POLL: Duration = Duration::from_millis(100);

/// Sends commands to the leaders of shards, and executes the commands that other nodes send.
pub struct ShardCommands {
    shards: Arc<Shards>,
    leaders: Arc<Leaders>,
    peers: Arc<Peers>,
    gate: Arc<Gate>,
    quotas: Quotas,
}

impl ShardCommands {
    /// Creates the service. `gate` provides the timestamps of the entries that are proposed here, and `quotas` asks the
    /// meta group for quota.
    pub fn new(
        shards: Arc<Shards>,
        leaders: Arc<Leaders>,
        peers: Arc<Peers>,
        gate: Arc<Gate>,
        quotas: Quotas,
    ) -> ShardCommands {
        ShardCommands {
            shards,
            leaders,
            peers,
            gate,
            quotas,
        }
    }

    pub(super) fn shards(&self) -> &Arc<Shards> {
        &self.shards
    }

    pub(super) fn leaders(&self) -> &Arc<Leaders> {
        &self.leaders
    }

    /// Deletes samples from every one of `shards`, and returns once each leader has applied the deletion. After an
    /// error, some shards may have applied it, or may still do so until the deadline. Repeating the deletion also
    /// removes what was written since.
    pub async fn delete(
        &self,
        shards: impl Iterator<Item = u32>,
        deletion: &Deletion,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let matchers: usize = deletion.matcher_sets.iter().map(|set| set.len() + 1).sum();
        if matchers > MAX_DELETION_MATCHERS {
            let what = format!("expected at most {MAX_DELETION_MATCHERS} matchers, found {matchers}");
            return Err(ApiError::new(ErrorCode::BadData, what));
        }
        let body = Body::Deletion(to_proto(deletion));
        self.run_on_each(shards, &body, deadline).await
    }

    /// Requests quota for `wanted` more series of a tenant on a shard. Returns whether there is room now.
    pub async fn raise_quota(
        &self,
        shard: u32,
        tenant: &str,
        wanted: u64,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let request = QuotaRequest {
            wanted,
            ..self.quotas.request(tenant)?
        };
        self.run(shard, &Body::Quota(request), deadline).await
    }

    /// Changes limits through the meta group.
    pub async fn set_limits(&self, command: &MetaCommand) -> Result<Reply, ApiError> {
        self.quotas.command(command).await
    }

    /// Writes the limits that this node knows into the log of each of `shards`, so that no shard keeps enforcing older
    /// limits.
    ///
    /// The request names no tenant, so the shards don't report their quotas. Asking for reports here would be
    /// unreliable: a report is valid only in the current epoch, so concurrent changes of limits would keep voiding each
    /// other's reports. The first write that needs quota asks for the reports instead.
    pub async fn spread_limits(
        &self,
        shards: impl Iterator<Item = u32>,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let body = Body::Quota(QuotaRequest {
            meta_index: self.quotas.meta_index(),
            ..self.quotas.request("")?
        });
        self.run_on_each(shards, &body, deadline).await
    }

    /// Runs a command on all `shards` at once. Returns the first error, after all of them have finished.
    async fn run_on_each(
        &self,
        shards: impl Iterator<Item = u32>,
        body: &Body,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let runs = shards.map(|shard| self.run(shard, body, deadline));
        let outcomes = futures_util::future::join_all(runs).await;
        outcomes.into_iter().try_for_each(|done| done.map(drop))
    }

    /// Runs a command on the shard's leader. It is retried until the deadline, even while the quorum seems lost. The
    /// result is `false` only for a quota request that finds the tenant's limit used up.
    async fn run(&self, shard: u32, body: &Body, deadline: Instant) -> Result<bool, ApiError> {
        let try_at = |leader| async move {
            match leader {
                Leader::Here(_) => Ok(self.execute(shard, body.clone(), deadline).await?),
                Leader::Remote(node) => self.call_remote(node, shard, body, deadline).await,
            }
        };
        self.leaders.at_leader(shard, deadline, u32::MAX, try_at).await
    }

    async fn call_remote(
        &self,
        node: u64,
        shard: u32,
        body: &Body,
        deadline: Instant,
    ) -> Result<bool, CallError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let failed = |e: tonic::Status| match e.code() {
            tonic::Code::DeadlineExceeded => late(shard),
            _ => ApiError::new(
                quorate_proto::code_of(&e),
                format!("command at node {node}: {}", e.message()),
            ),
        };
        let request = ShardCommandRequest {
            shard,
            timeout_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
            command: Some(body.clone()),
        };
        let reply = self.peers.call(
            node,
            Purpose::Forward,
            request,
            left,
            |mut peer, request| async move { peer.command(request).await },
        );
        let reply = reply.await.map_err(failed)?;
        if reply.code.is_empty() {
            return Ok(reply.granted);
        }
        let mut failure = CallError::from_peer(&reply.code, reply.message, reply.leader_node);
        failure.error.retry_after_ms = reply.retry_after_ms;
        Err(failure)
    }

    /// Carries out a command of a peer, if this node leads the shard.
    pub async fn serve(&self, request: ShardCommandRequest) -> ShardCommandResponse {
        let shard = request.shard;
        let wait = Duration::from_millis(request.timeout_ms.into());
        let done = match request.command {
            Some(body) => self.execute(shard, body, Instant::now() + wait).await,
            None => Err(ApiError::new(
                ErrorCode::BadData,
                "the command is unknown to this node; upgrade it",
            )),
        };
        let error = match done {
            Ok(granted) => {
                return ShardCommandResponse {
                    granted,
                    ..ShardCommandResponse::default()
                };
            }
            Err(error) => error,
        };
        ShardCommandResponse {
            leader_node: (error.code == ErrorCode::NotLeader)
                .then(|| self.leaders.node(shard))
                .flatten(),
            code: error.code.name().into(),
            message: error.message,
            granted: false,
            retry_after_ms: error.retry_after_ms,
        }
    }

    /// Executes a command on the leader.
    async fn execute(&self, shard: u32, body: Body, deadline: Instant) -> Result<bool, ApiError> {
        let done = tokio::time::timeout_at(deadline.into(), self.execute_here(shard, body, deadline)).await;
        done.unwrap_or_else(|_| Err(late(shard)))
    }

    /// The local replica of a shard, if it leads.
    fn leading(&self, shard: u32) -> Result<Arc<ShardReplica>, ApiError> {
        let other = || {
            ApiError::new(
                ErrorCode::NotLeader,
                format!("this node does not lead shard {shard}"),
            )
        };
        self.shards
            .get(shard)
            .filter(|replica| replica.leads())
            .ok_or_else(other)
    }

    async fn execute_here(&self, shard: u32, body: Body, deadline: Instant) -> Result<bool, ApiError> {
        let replica = self.leading(shard)?;
        match body {
            Body::Deletion(deletion) => self
                .delete_here(&replica, deletion, deadline)
                .await
                .map(|()| true),
            Body::Quota(request) => {
                let ask = |other, request, until| self.request_quota(other, request, until);
                self.quotas.execute(&replica, request, &ask, deadline).await
            }
        }
    }

    /// Sends a quota request to the leader of a shard. The future is boxed because it is recursive: one shard's request
    /// causes requests to others.
    fn request_quota(
        &self,
        shard: u32,
        request: QuotaRequest,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<bool, ApiError>> {
        async move { self.run(shard, &Body::Quota(request), deadline).await }.boxed()
    }

    async fn delete_here(
        &self,
        replica: &ShardReplica,
        deletion: SampleDeletion,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let deletion = from_proto(deletion)?;
        if replica.storage().archived_tombstone_bytes() >= MAX_TOMBSTONE_BYTES {
            let what = format!(
                "shard {} has more than {} MiB of tombstones for archived days; retry after `quorate backup create` has rewritten those",
                replica.id(),
                MAX_TOMBSTONE_BYTES >> 20
            );
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        while replica.storage().tombstone_bytes() >= MAX_TOMBSTONE_BYTES {
            if Instant::now() + 2 * TOMBSTONES_POLL >= deadline {
                let what = format!(
                    "shard {} is still removing earlier deletions from its disk: their tombstones take more than {} MiB; retry",
                    replica.id(),
                    MAX_TOMBSTONE_BYTES >> 20
                );
                return Err(ApiError::new(ErrorCode::Overloaded, what));
            }
            tokio::time::sleep(TOMBSTONES_POLL).await;
        }
        let entry = encode_deletion_entry(self.gate.stamp()?, &deletion);
        let proposed = replica.group().propose(entry).await;
        proposed.map(drop).map_err(|e| propose_error(&e))
    }
}

fn late(shard: u32) -> ApiError {
    ApiError::no_quorum(format!("shard {shard} did not answer in time"))
}

fn to_proto(deletion: &Deletion) -> SampleDeletion {
    let set = |set: &Vec<quorate_series::Matcher>| MatcherSet {
        matchers: set.iter().map(matcher_to_proto).collect(),
    };
    SampleDeletion {
        tenant: deletion.tenant.clone(),
        matcher_sets: deletion.matcher_sets.iter().map(set).collect(),
        start_ms: deletion.start_ms,
        end_ms: deletion.end_ms,
    }
}

fn from_proto(deletion: SampleDeletion) -> Result<Deletion, ApiError> {
    quorate_api::check_tenant(&deletion.tenant)?;
    let set = |set: MatcherSet| set.matchers.iter().map(matcher_from_proto).collect();
    Ok(Deletion {
        tenant: deletion.tenant,
        matcher_sets: deletion
            .matcher_sets
            .into_iter()
            .map(set)
            .collect::<Result<_, _>>()?,
        start_ms: deletion.start_ms,
        end_ms: deletion.end_ms,
    })
}
