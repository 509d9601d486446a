//! Changes pushed groups, and stores the resulting samples and stale markers (PGW-1).

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::{
    ApiError, Caller, GroupPush, GroupingKey, PushedGroup, PushgatewayApi, WriteApi, WriteReport, hold,
};
use quorate_cluster::DocumentStore;
use quorate_cluster::meta::{Document, DocumentChange, DocumentKind, DocumentOutcome};
use quorate_context::Context;
use quorate_fault::mutant;
use quorate_ingest::Batch;
use quorate_proto::ErrorCode;
use quorate_runtime::{Clock, off_worker};
use quorate_series::MAX_CLOCK_LAG_MS;
use tokio::sync::Mutex;

use crate::exposition::Exposition;
use crate::group::{self, Change, Group, WIDEST_LIMITS};
use crate::schedule::Schedule;

pub(crate) const KIND: DocumentKind = DocumentKind::PushGroup;
/// The value of the label `protocol` in the metrics that count writes.
const PROTOCOL: &str = "pushgateway";
/// The size above which a body is parsed off the async worker, because parsing it takes milliseconds.
pub(crate) const LARGE_BYTES: usize = 64 << 10;
/// The number of locks, and so the maximum number of changes that a node works on at once.
const LOCKS: usize = 32;

/// The service that changes and lists the pushed groups on this node.
pub struct Pushgateway {
    pub(crate) documents: DocumentStore,
    pub(crate) write: Arc<dyn WriteApi>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) schedule: Schedule,
    ttl_ms: i64,
    /// The locks that serialise changes, chosen by a hash of the group. Without them, only one of several concurrent
    /// changes to a group would win, and the failed attempts of the others would fill the Raft log.
    locks: [Mutex<()>; LOCKS],
    hasher: RandomState,
}

impl Pushgateway {
    pub(crate) fn new(context: &Context) -> Pushgateway {
        let ms = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        Pushgateway {
            documents: context.documents.clone(),
            write: context.write.clone(),
            clock: context.clock.clone(),
            schedule: Schedule {
                interval_ms: ms(context.config.pushgateway.interval),
            },
            ttl_ms: ms(context.config.pushgateway.ttl),
            locks: Default::default(),
            hasher: RandomState::new(),
        }
    }

    pub(crate) fn has_expired(&self, group: &Group) -> bool {
        let clock = self.documents.removal_clock(self.clock.now_ms());
        group.has_expired(self.ttl_ms, clock.now_for(group.since_ms()))
    }

    /// Whether a group was pushed while the clock was too far ahead, so that its time to live has not begun yet.
    pub(crate) fn is_from_future(&self, group: &Group) -> bool {
        let clock = self.documents.removal_clock(self.clock.now_ms());
        group.since_ms() > clock.arrival_ms() + MAX_CLOCK_LAG_MS
    }

    async fn push_or_delete(
        &self,
        caller: &Caller,
        in_path: GroupingKey,
        push: Option<GroupPush<'_>>,
    ) -> Result<WriteReport, ApiError> {
        let mut key = in_path.clone();
        key.retain(|_, value| !value.is_empty());
        let lock = &self.locks[self.hasher.hash_one((&caller.tenant, &key)) as usize % LOCKS];
        let _guard = tokio::time::timeout_at(caller.deadline.into(), lock.lock())
            .await
            .map_err(|_| busy())?;
        let Some(push) = push else {
            return self
                .apply(caller, &key, Change::Delete, &Exposition::default())
                .await;
        };
        let pushed = async {
            let exposition = off_worker(push.body.len() > LARGE_BYTES, || {
                Exposition::read(&push, &in_path)
            })?;
            let change = Change::Push {
                families: &exposition.families,
                keeps_others: push.keeps_others,
                ttl_ms: push.ttl_ms,
            };
            self.apply(caller, &key, change, &exposition).await
        };
        let pushed = pushed.await;
        if pushed
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::Rejected)
        {
            // An error in recording the failure is ignored, because the sender needs to see why the push was rejected.
            let _ = self
                .apply(caller, &key, Change::Failure, &Exposition::default())
                .await;
        }
        pushed
    }

    async fn apply(
        &self,
        caller: &Caller,
        key: &GroupingKey,
        change: Change<'_>,
        exposition: &Exposition,
    ) -> Result<WriteReport, ApiError> {
        let name = group::name(key);
        let mut batch = hold(caller.deadline, || async { self.write.batch() }).await?;
        while Instant::now() < caller.deadline {
            let documents = hold(caller.deadline, || self.documents.latest()).await?;
            let old = documents.get(KIND, &caller.tenant, &name);
            if old.is_none() && matches!(change, Change::Delete) {
                return Ok(WriteReport::default());
            }
            let is_large = old.is_none_or(|old| old.body.0.len() > LARGE_BYTES);
            let group = off_worker(is_large, || {
                self.prepare(caller, key, old, change, exposition, &mut batch)
            })?;
            let Some(revision) = self
                .replace(caller, &group, old.map_or(0, |old| old.revision))
                .await?
            else {
                continue;
            };
            // If the change was slow, the periodic rewrite may meanwhile have stored the old group's samples at a later
            // timestamp, which would hide the new samples. In that case, repeat the change.
            if self.schedule.due_ms(self.clock.now_ms()) >= group.time_ms {
                continue;
            }
            let report = self.store(caller, &batch).await?;
            // An error is ignored, because the next periodic rewrite removes the ended series too.
            let _ = self.forget_ended(caller, group, revision).await;
            return Ok(report);
        }
        Err(busy())
    }

    /// Returns the changed group, and puts its samples into `batch`.
    fn prepare(
        &self,
        caller: &Caller,
        key: &GroupingKey,
        old: Option<&Document>,
        change: Change<'_>,
        exposition: &Exposition,
        batch: &mut Batch,
    ) -> Result<Group, ApiError> {
        let mut old = match old {
            Some(old) => Group::decode(&old.body)?,
            None => Group {
                key: key.clone(),
                ..Group::default()
            },
        };
        // Expire the group here. The periodic rewrite normally does that, but it skips a group that has just changed,
        // so frequent refused pushes would keep the group alive.
        if matches!(change, Change::Failure) && self.has_expired(&old) {
            old = Group {
                ttl_ms: old.ttl_ms,
                ..old.after(Change::Delete, self.clock.now_ms())?
            };
        }
        let group = old.after(change, self.clock.now_ms())?;
        let limits = self.write.decode_limits(&caller.tenant);
        group.fill(batch, group.time_ms, &limits)?;
        // Use the widest limits instead of `limits`, because the stale markers may already have taken the batch beyond
        // `limits`. The metadata is bounded by the size limit of the body.
        exposition.describe(batch, &WIDEST_LIMITS)?;
        // Validate the series, except for those that only get a stale marker: a lowered limit must not keep a group
        // from being replaced.
        let mut canonical = Vec::new();
        for series in batch.iter().take(batch.len() - group.ended.len()) {
            series
                .canonicalize(&limits, &mut canonical)
                .map_err(|error| ApiError::new(ErrorCode::Rejected, error.to_string()))?;
        }
        Ok(group)
    }

    /// Stores the group and returns its new revision. Returns `None` if the stored revision isn't `expected`, which
    /// means that another change came first.
    pub(crate) async fn replace(
        &self,
        caller: &Caller,
        group: &Group,
        expected: u64,
    ) -> Result<Option<u64>, ApiError> {
        let change = DocumentChange {
            body: Some(group.encode()?),
            expected: (!mutant!("push_overwrites_push")).then_some(expected),
            ..removal(caller, group, expected)
        };
        change
            .check_size()
            .map_err(|why| ApiError::new(ErrorCode::TooLarge, format!("{why}; push to several groups")))?;
        match hold(caller.deadline, || {
            self.documents.compare_and_set(change.clone(), None)
        })
        .await?
        {
            DocumentOutcome::Stored(revision) => Ok(Some(revision)),
            DocumentOutcome::Conflict(_) => Ok(None),
            DocumentOutcome::Full(why) => Err(ApiError::new(
                ErrorCode::Overloaded,
                format!("{why}; delete groups, or set pushgateway.ttl"),
            )),
        }
    }

    /// Clears a group's list `ended`. Call this only after the stale markers of this revision are stored.
    pub(crate) async fn forget_ended(
        &self,
        caller: &Caller,
        mut group: Group,
        revision: u64,
    ) -> Result<(), ApiError> {
        if !group.ended.is_empty() {
            group.ended.clear();
            self.replace(caller, &group, revision).await?;
        }
        Ok(())
    }

    pub(crate) async fn store(&self, caller: &Caller, batch: &Batch) -> Result<WriteReport, ApiError> {
        let attempt = || async {
            let outcome = self.write.store(PROTOCOL, caller, batch).await;
            outcome.failure.map_or(Ok(outcome.report), Err)
        };
        hold(caller.deadline, attempt).await
    }
}

pub(crate) fn removal(caller: &Caller, group: &Group, expected: u64) -> DocumentChange {
    DocumentChange {
        kind: KIND,
        tenant: caller.tenant.to_string(),
        name: group::name(&group.key),
        body: None,
        expected: Some(expected),
    }
}

fn busy() -> ApiError {
    ApiError::new(
        ErrorCode::Timeout,
        "the group wasn't changed within write.request_timeout; retry",
    )
}

impl PushgatewayApi for Pushgateway {
    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        key: GroupingKey,
        push: Option<GroupPush<'a>>,
    ) -> BoxFuture<'a, Result<WriteReport, ApiError>> {
        Box::pin(self.push_or_delete(caller, key, push))
    }

    fn groups<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, Result<Vec<PushedGroup>, ApiError>> {
        let listed = |document: &Document| -> Result<_, ApiError> {
            let group = Group::decode(&document.body)?;
            let [pushed_ms, failed_ms] = group.push_times_ms();
            let families: Vec<_> = group
                .families
                .into_iter()
                .map(|(name, family)| (name, family.pushed_ms))
                .collect();
            Ok((!families.is_empty()).then_some(PushedGroup {
                key: group.key,
                pushed_ms,
                failed_ms,
                families,
            }))
        };
        Box::pin(async move {
            let documents = self.documents.latest().await?;
            let all = documents
                .of_tenant(KIND, tenant)
                .into_iter()
                .flat_map(|all| all.values());
            off_worker(true, || {
                all.filter_map(|document| listed(document).transpose()).collect()
            })
        })
    }
}
