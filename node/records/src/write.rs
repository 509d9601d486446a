//! Writes and deletions: from the node that receives them to the leaders of their groups.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::{ApiError, Caller};
use quorate_cluster::Leader;
use quorate_cluster::groups::{BatchLimits, Batchers, Proposer, Replica};
use quorate_cluster::table::Blob;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_record_machine::STORED;
use quorate_records::{Command, MAX_PENDING_DELETIONS, Store, encode_part};
use quorate_runtime::{RateLimits, off_worker_at_low_priority};

use crate::disk_refusals;
use crate::kind::store_of;
use crate::message::{Call, Changed, GroupChange, Request};
use crate::node::Node;
use crate::placement::Placement;
use crate::signal::{GroupSignal, Message, split};
use crate::submitted::Submitted;

/// A request whose records take at least this much memory is encoded off the async worker, because the encoding would
/// delay writes of samples.
pub(crate) const LONG_REQUEST_BYTES: usize = 192 << 10;
/// The maximum number of parts of one request that are in flight at a time.
pub(crate) const PARTS_IN_FLIGHT: usize = 6;
/// The number of pending deletions that a tenant may always have, even if other tenants have used up
/// [`MAX_PENDING_DELETIONS`].
const ASSURED_DELETIONS: usize = 10;
/// Writes are refused while a head is larger than `1 + MAX_EXTRA_HEADS` times its flush size, because the disk isn't
/// keeping up.
const MAX_EXTRA_HEADS: u64 = 3;
/// The maximum number of bytes by which a head may exceed its flush size, whatever `MAX_EXTRA_HEADS` allows. A higher
/// limit would only cost memory, because at the highest rates a group receives this much within seconds.
const MAX_EXTRA_BYTES: u64 = 16 << 20;
/// A tenant counts as small if its data in the head is less than the maximum head size divided by this number. A small
/// tenant's writes may exceed that maximum by half, so that another tenant's flood doesn't lock it out.
const HEAD_PER_SMALL_TENANT: u64 = 8;
/// The number of retries after which a request to the leader gives up, if the local replica has lost its quorum.
const LOST_TRIES: u32 = 3;
/// The size limit of a Raft entry of records. It and `ENTRIES_IN_FLIGHT` are lower than for samples, because records
/// share the journal with samples.
const ENTRY_BYTES: usize = 512 << 10;
const ENTRIES_IN_FLIGHT: usize = 2;
const QUEUED_PARTS: usize = 256;

/// Returns the salt of the part at index `index` of a request. Parts that are equal and have the same salt are stored
/// only once. A signal whose reads show equal records only once (`hides_copies`) needs no salt, and gets 0.
fn salt<S: GroupSignal>(fingerprint: u64, index: u64) -> u64 {
    if S::SPEC.signal.hides_copies || mutant!("line_salt_ignored") {
        return 0;
    }
    fingerprint.wrapping_add(index)
}

pub(crate) struct Writer {
    pub(crate) node: Arc<Node>,
    batchers: Batchers<WriteEntries>,
    pub(crate) submitted: Submitted,
    rates: RateLimits,
}

impl Writer {
    pub(crate) fn new(node: Arc<Node>) -> Writer {
        let limits = BatchLimits {
            bytes: ENTRY_BYTES,
            linger: node.services.config.write.linger,
            in_flight: ENTRIES_IN_FLIGHT,
            queue: QUEUED_PARTS,
        };
        Writer {
            batchers: Batchers::new(limits, WriteEntries(node.clone())),
            submitted: Submitted::default(),
            rates: RateLimits::default(),
            node,
        }
    }

    /// Stores records, and returns when all parts are committed (TRC-1). `memory_bytes` is the size of the records in
    /// memory.
    pub(crate) async fn store<S: GroupSignal>(
        &self,
        caller: &Caller,
        records: &[S::Record],
        memory_bytes: usize,
        fingerprint: u64,
    ) -> Result<(), ApiError> {
        if records.is_empty() {
            return Ok(());
        }
        self.admit(&caller.tenant, S::rate_units(records))?;
        let placement = self.placement(caller.deadline).await?;
        let parts = off_worker_at_low_priority(memory_bytes >= LONG_REQUEST_BYTES, || {
            let parts = split::<S>(&placement, &caller.tenant, records).into_iter();
            let encoded = parts.zip(0..).map(|((group, records), index)| {
                (
                    group,
                    encode_part(&caller.tenant, S::table(&records), salt::<S>(fingerprint, index)),
                )
            });
            encoded.collect::<Vec<_>>()
        });
        let send = |(group, part)| self.change::<S>(group, GroupChange::Write(Blob(part)), caller.deadline);
        let mut sent = stream::iter(parts).map(send).buffer_unordered(PARTS_IN_FLIGHT);
        if mutant!("spans_acked_after_first_part") {
            return sent.try_next().await.map(drop);
        }
        sent.try_collect().await
    }

    pub(crate) fn admit(&self, tenant: &str, units: u64) -> Result<(), ApiError> {
        let rate = self.node.spec.rate;
        let name = self.node.spec.rate.name;
        let per_second = self.node.services.view.known()?.limit(rate, tenant);
        let taken = self.rates.take(tenant, units, per_second, Instant::now());
        taken.map_err(|wait_ms| {
            let what = format!(
                "tenant {tenant} sends more than {name}={per_second} to this node; \
                 to raise the limit: quorate cluster limits set {name}=N --tenant {tenant}"
            );
            ApiError::new(ErrorCode::RateLimited, what).retry_after(wait_ms)
        })
    }

    /// Returns the placement of the groups that take writes. The signal's first write in the cluster stores the
    /// placement.
    pub(crate) async fn placement(&self, deadline: Instant) -> Result<Placement, ApiError> {
        let services = &self.node.services;
        if services.view.known()?.level < self.node.spec.level {
            let what = format!(
                "{} need a newer format level; upgrade all nodes, then run `quorate cluster finalize`",
                self.node.records()
            );
            return Err(ApiError::new(ErrorCode::OutdatedNode, what));
        }
        self.node.hold_lease(deadline).await?;
        let view = services.view.known()?;
        let placement = match Placement::read(self.node.spec, &view.documents)? {
            Some(placement) => placement,
            None => {
                let spec = self.node.spec;
                let count = Placement::set_count(spec, &view).unwrap_or(self.node.config().groups);
                // A conflict is ignored: it means that another node has stored a placement first, and that one is used.
                services
                    .documents
                    .compare_and_set(Placement::new(spec, count).change(0), None)
                    .await?;
                let stored = tokio::time::timeout_at(deadline.into(), self.node.placement()).await;
                stored.map_err(|_| {
                    ApiError::new(ErrorCode::Timeout, "this node lags behind the meta group; retry")
                })?
            }
        };
        self.node.bootstrapped(&placement, deadline).await?;
        self.node.lease.open(placement, &services.gate)
    }

    /// Asks the leader of a group to commit a change. Because of retries, the change may be committed more than once.
    pub(crate) async fn change<S: GroupSignal>(
        &self,
        group: GroupId,
        change: GroupChange<S::Deletion>,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let request = Call::new(Request::Change(change.clone()));
        let here = |replica| {
            let change = change.clone();
            async move { self.commit::<S>(&replica, change).await }
        };
        self.at_leader(group, &request, deadline, here).await.map(drop)
    }

    /// Sends a request to the leader of a group, or calls `here` if this node leads it.
    pub(crate) async fn at_leader<R: Message, D: Message, F: Future<Output = Result<R, ApiError>>>(
        &self,
        group: GroupId,
        request: &Call<R, D>,
        deadline: Instant,
        here: impl Fn(Arc<Replica>) -> F,
    ) -> Result<R, ApiError> {
        let leaders = &self.node.services.leaders;
        let here = &here;
        let try_at = |leader| async move {
            match leader {
                Leader::Here(replica) => Ok(here(replica).await?),
                Leader::Remote(node) => {
                    self.node
                        .client(group)
                        .call_node(node, request, deadline.into())
                        .await
                }
            }
        };
        let committed = leaders.at_leader(group, deadline, LOST_TRIES, try_at);
        let late = |_| {
            let name = self.node.services.replicas.describe(group);
            ApiError::new(
                ErrorCode::Timeout,
                format!("{name} has not committed the request in time; retry"),
            )
        };
        let ended = tokio::time::timeout_at(deadline.into(), committed).await;
        let ended = ended.map_err(late).flatten();
        ended.map_err(|error| self.node.explained(group, error))
    }

    fn admit_deletion(&self, replica: &Replica, tenant: &str) -> Result<(), ApiError> {
        let is_full = |store: Arc<Store>| {
            store.pending_deletions() >= MAX_PENDING_DELETIONS
                && store.unerased_deletions(tenant) >= ASSURED_DELETIONS
        };
        if !store_of(replica).is_some_and(is_full) {
            return Ok(());
        }
        let what = format!(
            "{MAX_PENDING_DELETIONS} deletions of {} are not erased yet",
            self.node.records()
        );
        let of_archive = replica
            .archivable()
            .map_or(0, |state| state.usage(None).pending_deletions);
        // The error is retryable only if the pending deletions are local, because compaction erases local records while
        // a client retries. Archived records are erased by the next backup, which may be an hour away.
        Err(if of_archive < MAX_PENDING_DELETIONS as u64 {
            ApiError::new(ErrorCode::Overloaded, format!("{what}; retry later"))
        } else {
            let advice = "they wait for a backup to rewrite the archive, so run `quorate backup create` and repeat this one";
            ApiError::new(ErrorCode::Disabled, format!("{what}; {advice}"))
        })
    }

    /// Commits a change at a leading replica.
    pub(crate) async fn commit<S: GroupSignal>(
        &self,
        replica: &Arc<Replica>,
        change: GroupChange<S::Deletion>,
    ) -> Result<Changed, ApiError> {
        match change {
            GroupChange::Write(Blob(part)) => {
                if let Some(store) = store_of(replica) {
                    disk_refusals::admit(&self.node, replica, &store, &part)?;
                }
                self.commit_part(replica, part).await?;
            }
            GroupChange::Delete { tenant, deletion } => {
                let (filter, window) = S::condition(&deletion, self.node.services.view.known()?.level)?;
                self.admit_deletion(replica, &tenant)?;
                let command = Command::Delete {
                    tenant,
                    filter,
                    window,
                };
                // The reply to a deletion is empty, unless the replicas can't decode it.
                if !self.node.propose(replica, &command).await?.reply.is_empty() {
                    let what = "the conditions of the deletion are nested too deeply, so nothing was deleted; split it";
                    return Err(ApiError::new(ErrorCode::BadData, what));
                }
            }
        }
        Ok(Changed::Committed)
    }

    pub(crate) async fn commit_part(&self, replica: &Arc<Replica>, part: Bytes) -> Result<(), ApiError> {
        let gate = &self.node.services.gate;
        gate.stamp()?;
        gate.room().admit(replica.id())?;
        self.check_head(replica, &part)?;
        let part = self.submitted.track(replica.id(), part);
        self.batchers.submit(replica, part).await?
    }

    fn check_head(&self, replica: &Replica, part: &[u8]) -> Result<(), ApiError> {
        let is_full = |store: Arc<Store>| {
            is_head_full(self.node.flush_bytes(), store.stats().plain_head_bytes, || {
                store.head_bytes_of_sender(part)
            })
        };
        if !store_of(replica).is_some_and(is_full) {
            return Ok(());
        }
        let what = format!(
            "node {} gets {} faster than it can flush them; retry",
            self.node.services.peers.own(),
            self.node.records()
        );
        Err(ApiError::new(ErrorCode::Overloaded, what))
    }
}

/// Whether a head is too full to take more records from a tenant that has `tenant_bytes` in it.
fn is_head_full(flush_bytes: u64, head_bytes: u64, tenant_bytes: impl FnOnce() -> u64) -> bool {
    let max_bytes = flush_bytes + MAX_EXTRA_BYTES.min(MAX_EXTRA_HEADS * flush_bytes);
    head_bytes > max_bytes
        && (head_bytes > max_bytes + max_bytes / 2 || tenant_bytes() >= max_bytes / HEAD_PER_SMALL_TENANT)
}

struct WriteEntries(Arc<Node>);

impl Proposer for WriteEntries {
    type Outcome = Result<(), ApiError>;

    async fn propose(&self, replica: &Replica, parts: Vec<Bytes>) -> Result<Vec<Self::Outcome>, ApiError> {
        let count = parts.len();
        let reply = self.0.propose(replica, &Command::Write(parts)).await?.reply;
        let outcome = |at: usize| match reply.get(at) {
            Some(&STORED) => Ok(()),
            _ => Err(ApiError::new(
                ErrorCode::Internal,
                format!(
                    "the leader can't read the {} that another node has sent it",
                    self.0.records()
                ),
            )),
        };
        Ok((0..count).map(outcome).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::is_head_full;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_full_head_refuses_its_large_tenants_first() {
        for (flush_bytes, max_bytes) in [(2 * MIB, 8 * MIB), (16 * MIB, 32 * MIB)] {
            let is_full = |head_bytes, tenant_bytes| is_head_full(flush_bytes, head_bytes, || tenant_bytes);
            assert!(!is_full(max_bytes, max_bytes) && is_full(max_bytes + 1, max_bytes / 8));
            assert!(!is_full(max_bytes / 2 * 3, max_bytes / 8 - 1) && is_full(max_bytes / 2 * 3 + 1, 0));
        }
    }
}
