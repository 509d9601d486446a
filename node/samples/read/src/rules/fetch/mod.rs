//! Fetches the results of a batch, with one call for each shard.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_proto::internal::BatchedResult;
use quorate_routing::{GroupRead, Holders, ReadKind, Target};

use super::plan::{Plan, PlannedPart};
use crate::batch::{self, BatchRead, MAX_BYTES, ShardBatch, memory_bytes};
use crate::fetched::{Fetched, FetchedPart};
use crate::memory::Received;
use crate::reader::Reader;
use crate::rounds::SHARDS_AT_A_TIME;
use crate::session::Session;
use crate::tier::Tier;

/// The timeout of one call. Also, no call begins more than this long after the first call, so a batch takes at most
/// twice this time.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// The fetched results of a batch.
pub(super) struct FetchedBatch {
    /// The results by the index of their rule.
    by_rule: BTreeMap<usize, Fetched>,
    /// Accounts for the memory of the results until all rules of the batch are evaluated.
    memory: Received,
}

impl FetchedBatch {
    /// Takes the results of a rule.
    pub(super) fn take(&mut self, rule: usize) -> Fetched {
        self.by_rule.remove(&rule).unwrap_or_default()
    }

    /// Adds one shard's results for `parts`, unless they exceed the shard's share of the batch's memory, or the node
    /// has no memory for them.
    fn add(&mut self, batch: &ShardBatch, parts: &[&PlannedPart], response: ShardResponse) {
        let shard = batch.shard;
        let node = response.node;
        let bytes: u64 = response.results.iter().map(memory_bytes).sum();
        if bytes > batch.max_bytes || self.memory.add(bytes).is_err() {
            tracing::debug!(
                shard,
                node,
                bytes,
                "there is no memory for the results of a batch of rules"
            );
            return;
        }
        for result in response.results {
            if let Some(planned) = parts.get(result.part as usize)
                && let Some(response) = result.response
            {
                self.by_rule.entry(planned.rule).or_default().push(FetchedPart {
                    shard,
                    node,
                    query: planned.part.query.clone(),
                    spec: planned.part.spec,
                    response,
                });
            }
        }
    }
}

struct ShardResponse {
    node: u64,
    results: Vec<BatchedResult>,
}

/// Fetches the batches of the rules that share a session.
pub(super) struct Fetcher<'a> {
    reader: &'a Reader,
    session: &'a Session,
    /// The nodes for which a call has failed. They get no further calls, so that a node that hangs delays the rules
    /// only once.
    avoided: Mutex<BTreeSet<u64>>,
}

impl<'a> Fetcher<'a> {
    pub(super) fn new(reader: &'a Reader, session: &'a Session) -> Fetcher<'a> {
        Fetcher {
            reader,
            session,
            avoided: Mutex::default(),
        }
    }

    /// Returns the results that the shards deliver within the limits of a batch.
    pub(super) async fn fetch(&self, plan: &Plan) -> FetchedBatch {
        self.fetch_by(plan, &async |batch, target| self.call(batch, target).await)
            .await
    }

    /// Like `fetch`, but gets the results from `call` instead of from the replicas.
    async fn fetch_by(
        &self,
        plan: &Plan,
        call: &impl AsyncFn(&ShardBatch, Target) -> Result<Vec<BatchedResult>, ApiError>,
    ) -> FetchedBatch {
        let mut by_shard: BTreeMap<u32, Vec<&PlannedPart>> = BTreeMap::new();
        for part in &plan.parts {
            for shard in &part.shards {
                by_shard.entry(*shard).or_default().push(part);
            }
        }
        let max_bytes = MAX_BYTES / by_shard.len().max(1) as u64;
        let begin_until = tokio::time::Instant::now() + CALL_TIMEOUT;
        let ask = async |(shard, parts): (u32, Vec<_>)| {
            let batch = shard_batch(shard, &parts, max_bytes);
            let response = self.ask_a_replica(&batch, begin_until, call).await?;
            Some((batch, parts, response))
        };
        let mut responses = stream::iter(by_shard).map(ask).buffer_unordered(SHARDS_AT_A_TIME);
        let session = self.session;
        let mut fetched = FetchedBatch {
            by_rule: BTreeMap::new(),
            memory: Received::new(
                self.reader.memory(),
                Tier::Local,
                &session.tenant,
                session.deadline,
            ),
        };
        while let Some(response) = responses.next().await {
            if let Some((batch, parts, response)) = response {
                fetched.add(&batch, &parts, response);
            }
        }
        fetched
    }

    /// Asks one replica for a batch. Returns `None` if `begin_until` has passed, if no replica is left to ask, or if
    /// the call fails. No failure is reported to the router, because even a healthy node can exceed the short timeout
    /// of a batch. Nodes that have really failed are detected later, when the rules ask for their parts separately.
    async fn ask_a_replica(
        &self,
        batch: &ShardBatch,
        begin_until: tokio::time::Instant,
        call: &impl AsyncFn(&ShardBatch, Target) -> Result<Vec<BatchedResult>, ApiError>,
    ) -> Option<ShardResponse> {
        if tokio::time::Instant::now() >= begin_until {
            return None;
        }
        let shard = batch.shard;
        let read = GroupRead {
            group: shard,
            kind: ReadKind::Part,
            deadline: begin_until,
        };
        let holders = || {
            let mut holders = Holders::of(&*self.reader.view()?, shard, self.reader.peers())?;
            let avoided = self.avoided.lock();
            holders.retain(|node| !avoided.contains(&node));
            Ok(holders)
        };
        let read_at = |target: Target| async move {
            let node = target.node;
            let late = |_| Err(ApiError::new(ErrorCode::Timeout, "the replica is too slow"));
            let results = tokio::time::timeout(CALL_TIMEOUT, call(batch, target)).await;
            match results.unwrap_or_else(late) {
                Ok(results) => Ok(Some(ShardResponse { node, results })),
                Err(error) => {
                    tracing::debug!(shard, node, %error, "a batch of rules has failed, so they ask separately");
                    self.avoided.lock().insert(node);
                    Ok(None)
                }
            }
        };
        let router = self.reader.batch_router();
        // The router fails only if no replica is left to ask.
        router
            .read(read, holders, || async { false }, read_at)
            .await
            .ok()?
    }

    async fn call(&self, batch: &ShardBatch, target: Target) -> Result<Vec<BatchedResult>, ApiError> {
        let peers = self.reader.peers();
        if target.node != peers.own() {
            let session = self.session.for_rule(Instant::now() + CALL_TIMEOUT);
            return batch::at_node(peers, &session, batch, target).await;
        }
        // A local shard gets a batch too, because otherwise each of its parts would be handed to another thread
        // separately.
        let read = BatchRead {
            shard: batch.shard,
            tenant: self.session.tenant.clone(),
            level: self.session.level_of(batch.shard),
            min_applied: self.session.min_applied(batch.shard),
            oldest_ms: batch.oldest_ms,
            max_bytes: batch.max_bytes,
            timeout: CALL_TIMEOUT,
        };
        let parts = batch.parts.clone();
        batch::evaluate(self.reader, read, parts.into_iter().map(Some)).await
    }
}

fn shard_batch(shard: u32, parts: &[&PlannedPart], max_bytes: u64) -> ShardBatch {
    let oldest_ms = parts.iter().map(|planned| planned.oldest_ms).min();
    ShardBatch {
        shard,
        parts: parts.iter().map(|planned| planned.part.clone()).collect(),
        oldest_ms: oldest_ms.unwrap_or(i64::MAX),
        max_bytes,
    }
}
