//! `clean_tombstones`: every shard's leader deletes the samples that the tenant's retention hides, and then every node
//! removes deleted samples from its disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use quorate_api::ApiError;
use quorate_cluster::{CurrentView, Leader, Purpose, propose_error};
use quorate_proto::ErrorCode;
use quorate_proto::internal::{
    CleanTombstonesRequest, CleanTombstonesResponse, DeleteExpiredRequest, DeleteExpiredResponse,
};
use quorate_replica::CleaningError;
use quorate_storage::{Deletion, encode_deletion_entry, encode_write_entry};

use super::{ShardCommands, late};

/// The timeout for a shard to commit an entry, and for a replica to apply it.
const ENTRY_WAIT: Duration = Duration::from_secs(10);
const OLDER: &str = "it runs an older version; upgrade it";
const HELD: &str = "samples that have expired only by a jump of the clock or a downtime stay on disk until the cluster has run for a day";

impl ShardCommands {
    /// Removes deleted samples, and those that the retention of `tenant` hides, from the disks of all nodes. Returns
    /// warnings about the shards and nodes that did not take part. Nodes continue the work after the deadline.
    pub(crate) async fn clean(
        &self,
        current: &CurrentView,
        tenant: &str,
        deadline: Instant,
    ) -> Result<Vec<String>, ApiError> {
        let view = current.known()?;
        let mut request = CleanTombstonesRequest::default();
        let mut warnings = Vec::new();
        if self
            .gate
            .stamp()
            .is_ok_and(|now_ms| view.removal_clock(now_ms).is_holding())
        {
            warnings.push(HELD.to_owned());
        }
        let entry_deadline = deadline.min(Instant::now() + ENTRY_WAIT);
        let deletions = view
            .shards()
            .map(|shard| self.delete_expired(current, shard, tenant, entry_deadline));
        let mut left_out: BTreeMap<String, Vec<u32>> = BTreeMap::new();
        for (shard, deleted) in view.shards().zip(join_all(deletions).await) {
            match deleted {
                Ok(index) => request.indexes.extend([(shard, index)]),
                Err(error) => left_out.entry(error.message).or_default().push(shard),
            }
        }
        for (why, shards) in left_out {
            let shards = named("shard", &shards);
            warnings.push(format!(
                "expired and newly deleted samples of {shards} may still be on disk: {why}"
            ));
        }
        let replicas = view.shards().filter_map(|shard| view.groups.get(&shard));
        let nodes: BTreeSet<u64> = replicas
            .flat_map(|group| group.members())
            .map(|(replica, _)| replica.node)
            .collect();
        let cleanings = nodes
            .iter()
            .map(|node| self.clean_at(*node, request.clone(), deadline));
        let mut working = Vec::new();
        let mut failures = Vec::new();
        for (node, cleaned) in nodes.iter().zip(join_all(cleanings).await) {
            match cleaned {
                Ok(done) if done.behind.is_empty() => {}
                Ok(done) => warnings.push(format!(
                    "node {node} is behind with {}; it removes their deleted samples in the background",
                    named("shard", &done.behind)
                )),
                Err(error) if error.code == ErrorCode::Timeout && Instant::now() >= deadline => {
                    working.push(*node)
                }
                Err(error) if error.code == ErrorCode::Internal => {
                    failures.push(format!("node {node}: {}", error.message))
                }
                Err(error) => warnings.push(format!(
                    "node {node} still has deleted samples on its disk: {}",
                    error.message
                )),
            }
        }
        if !working.is_empty() {
            warnings.insert(
                0,
                format!(
                    "the time is over, and the work goes on at {}; call again to wait for it",
                    named("node", &working)
                ),
            );
        }
        if !failures.is_empty() {
            let what = [failures, warnings].concat().join("; ");
            return Err(ApiError::new(
                ErrorCode::Internal,
                format!("tombstones were not cleaned: {what}"),
            ));
        }
        match working.first() {
            Some(_) => Err(ApiError::new(ErrorCode::Timeout, warnings.join("; "))),
            None => Ok(warnings),
        }
    }

    /// Deletes a tenant's expired samples on a shard. Returns the index of a log entry that comes after all deletions
    /// so far.
    async fn delete_expired(
        &self,
        current: &CurrentView,
        shard: u32,
        tenant: &str,
        deadline: Instant,
    ) -> Result<u64, ApiError> {
        let try_at = |leader| async move {
            let view = current.known()?;
            let own_ms = view.retentions.get(tenant).copied();
            let request = DeleteExpiredRequest {
                shard,
                tenant: tenant.to_owned(),
                retention_ms: own_ms.unwrap_or(view.limits.retention_ms),
            };
            let Leader::Remote(node) = leader else {
                return Ok(self.delete_expired_here(request).await?);
            };
            let asked = self.peers.call(
                node,
                Purpose::Forward,
                request,
                ENTRY_WAIT,
                |mut peer, request| async move { peer.delete_expired(request).await },
            );
            asked.await.map_err(|status| {
                let error = peer_error(&status);
                let what = format!("node {node}, asked as the leader: {}", error.message);
                ApiError::new(error.code, what).into()
            })
        };
        let deleted = self.leaders.at_leader(shard, deadline, u32::MAX, try_at);
        let deleted = tokio::time::timeout_at(deadline.into(), deleted).await;
        Ok(deleted.map_err(|_| late(shard))??.index)
    }

    /// Deletes what a tenant's retention hides, if this node leads the shard. Raising the retention later does not
    /// bring these samples back.
    pub async fn delete_expired_here(
        &self,
        request: DeleteExpiredRequest,
    ) -> Result<DeleteExpiredResponse, ApiError> {
        let DeleteExpiredRequest {
            shard,
            tenant,
            retention_ms,
        } = request;
        quorate_api::check_tenant(&tenant)?;
        let replica = self.leading(shard)?;
        // A retention that was raised a moment ago may not be in the log yet. Refuse until it is, so that samples
        // within the new retention aren't deleted.
        if replica.storage().retention_ms(&tenant) != retention_ms {
            return Err(ApiError::new(
                ErrorCode::Starting,
                "the retention is changing; retry",
            ));
        }
        let now_ms = self.gate.stamp()?;
        let removal_ms = self.quotas.view().removal_clock(now_ms).removal_ms();
        let entry = match replica
            .storage()
            .expired_before(&tenant, retention_ms, removal_ms)
        {
            Some(cut_ms) => {
                let deletion = Deletion {
                    tenant,
                    matcher_sets: vec![Vec::new()],
                    start_ms: i64::MIN,
                    end_ms: cut_ms.saturating_sub(1),
                };
                encode_deletion_entry(now_ms, &deletion)
            }
            // Nothing has expired, so propose an empty entry. It also has an index after all earlier deletions, and it
            // advances the log's time.
            None => encode_write_entry(now_ms, &[]),
        };
        let committed = replica.group().propose(entry).await;
        let index = committed.map_err(|e| propose_error(&e))?.position.index;
        Ok(DeleteExpiredResponse { index })
    }

    async fn clean_at(
        &self,
        node: u64,
        request: CleanTombstonesRequest,
        deadline: Instant,
    ) -> Result<CleanTombstonesResponse, ApiError> {
        let cleaned = async {
            if node == self.peers.own() {
                return self.clean_here(request).await;
            }
            // This timeout is longer than the caller's deadline, so the deadline expires first. The connection's pings
            // detect a peer that stops responding.
            let left = deadline.saturating_duration_since(Instant::now()) + ENTRY_WAIT;
            let asked = self.peers.call(
                node,
                Purpose::Forward,
                request,
                left,
                |mut peer, request| async move { peer.clean_tombstones(request).await },
            );
            asked.await.map_err(|status| peer_error(&status))
        };
        let cleaned = tokio::time::timeout_at(deadline.into(), cleaned).await;
        cleaned.unwrap_or_else(|_| Err(ApiError::new(ErrorCode::Timeout, "the time is over")))
    }

    /// Waits for this node's replicas to apply the entries that the request names, and then removes deleted samples
    /// from the disk. The response lists the shards whose replica didn't apply its entry in time.
    pub async fn clean_here(
        &self,
        request: CleanTombstonesRequest,
    ) -> Result<CleanTombstonesResponse, ApiError> {
        let replicas = self.shards.with_successors().into_iter();
        let waits = replicas.filter_map(|replica| {
            let index = *request.indexes.get(&replica.id())?;
            Some(async move {
                let applied = replica.group().wait_applied(index, ENTRY_WAIT).await;
                applied.err().map(|_| replica.id())
            })
        });
        let waits: Vec<_> = waits.collect();
        let behind = join_all(waits).await.into_iter().flatten().collect();
        self.shards.clean().await.map_err(|error| {
            let code = match error {
                CleaningError::Stopping => ErrorCode::ShuttingDown,
                CleaningError::Failed(_) => ErrorCode::Internal,
            };
            ApiError::new(code, error.to_string())
        })?;
        Ok(CleanTombstonesResponse { behind })
    }
}

fn peer_error(status: &tonic::Status) -> ApiError {
    match (status.code(), quorate_proto::code_of(status)) {
        (tonic::Code::Unimplemented, _) => ApiError::new(ErrorCode::OutdatedNode, OLDER),
        // A failed connection is reported with the code `NoLeader`.
        (_, code @ ErrorCode::NoLeader) => {
            ApiError::new(code, format!("it does not answer ({})", status.message()))
        }
        (_, code) => ApiError::new(code, status.message()),
    }
}

/// Formats a list of numbers for a message, such as "shard 3" or "shards 3, 5".
fn named(kind: &str, numbers: &[impl ToString]) -> String {
    let plural = if numbers.len() > 1 { "s" } else { "" };
    let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    format!("{kind}{plural} {}", numbers.join(", "))
}
