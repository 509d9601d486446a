//! Changes groups, and stores what follows from a change (PGW-1).

mod rounds;

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::{
    ApiError, Caller, GroupPush, GroupingKey, PushedGroup, PushgatewayApi, WriteApi, WriteReport, hold,
};
use quorate_cluster::DocumentStore;
use quorate_cluster::meta::{Document, DocumentChange, DocumentKind, DocumentOutcome};
use quorate_config::PushgatewayConfig;
use quorate_fault::mutant;
use quorate_ingest::Batch;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_runtime::{Clock, off_worker};
use tokio::sync::Mutex;

use self::rounds::RoundMetrics;
use crate::group::{self, Change, Group, WIDEST_LIMITS};
use crate::page::Page;

const KIND: DocumentKind = DocumentKind::PushGroup;
/// Under which writes are counted.
const PROTOCOL: &str = "pushgateway";
/// More bytes take milliseconds.
const LARGE_BYTES: usize = 64 << 10;
/// Most changes that a node works on at once.
const TURNS: usize = 32;

/// The groups, as this node serves them.
pub struct Pushgateway {
    documents: DocumentStore,
    write: Arc<dyn WriteApi>,
    clock: Arc<dyn Clock>,
    interval_ms: i64,
    ttl_ms: i64,
    /// By the hash of a group. Of changes at the same time only one wins, and the others would fill the log in vain.
    turns: [Mutex<()>; TURNS],
    hasher: RandomState,
    metrics: RoundMetrics,
}

impl Pushgateway {
    /// Takes pushes. [`Pushgateway::run`] writes them again.
    pub fn new(
        config: &PushgatewayConfig,
        documents: DocumentStore,
        write: Arc<dyn WriteApi>,
        clock: Arc<dyn Clock>,
        metrics: &Metrics,
    ) -> Pushgateway {
        let ms = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        Pushgateway {
            documents,
            write,
            clock,
            interval_ms: ms(config.interval),
            ttl_ms: ms(config.ttl),
            turns: Default::default(),
            hasher: RandomState::new(),
            metrics: RoundMetrics::new(metrics),
        }
    }

    async fn take(
        &self,
        caller: &Caller,
        in_path: GroupingKey,
        push: Option<GroupPush<'_>>,
    ) -> Result<WriteReport, ApiError> {
        let mut key = in_path.clone();
        key.retain(|_, value| !value.is_empty());
        let turn = &self.turns[self.hasher.hash_one((&caller.tenant, &key)) as usize % TURNS];
        let _turn = tokio::time::timeout_at(caller.deadline.into(), turn.lock())
            .await
            .map_err(|_| busy())?;
        let Some(push) = push else {
            return self.apply(caller, &key, Change::Delete, &Page::default()).await;
        };
        let pushed = async {
            let page = off_worker(push.page.len() > LARGE_BYTES, || Page::read(&push, &in_path))?;
            let change = Change::Push {
                families: &page.families,
                keeps_others: push.keeps_others,
                ttl_ms: push.ttl_ms,
            };
            self.apply(caller, &key, change, &page).await
        };
        let pushed = pushed.await;
        if pushed
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::Rejected)
        {
            // What is wrong with the push matters more to its sender than whether this worked.
            let _ = self.apply(caller, &key, Change::Failure, &Page::default()).await;
        }
        pushed
    }

    async fn apply(
        &self,
        caller: &Caller,
        key: &GroupingKey,
        change: Change<'_>,
        page: &Page,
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
                self.prepare(caller, key, old, change, page, &mut batch)
            })?;
            let Some(revision) = self
                .replace(caller, &group, old.map_or(0, |old| old.revision))
                .await?
            else {
                continue;
            };
            // It took so long that a round may have written the old group at a later time.
            if self.due_slot_ms() >= group.time_ms {
                continue;
            }
            let report = self.store(caller, &batch).await?;
            // If this fails, the next round does it.
            let _ = self.forget_ended(caller, group, revision).await;
            return Ok(report);
        }
        Err(busy())
    }

    /// The changed group, with its samples in `batch`.
    fn prepare(
        &self,
        caller: &Caller,
        key: &GroupingKey,
        old: Option<&Document>,
        change: Change<'_>,
        page: &Page,
        batch: &mut Batch,
    ) -> Result<Group, ApiError> {
        let mut old = match old {
            Some(old) => Group::decode(&old.body)?,
            None => Group {
                key: key.clone(),
                ..Group::default()
            },
        };
        // Rounds leave a group alone that has just changed, so frequent refusals would keep it for ever.
        if matches!(change, Change::Failure) && self.has_expired(&old) {
            old = Group {
                ttl_ms: old.ttl_ms,
                ..old.after(Change::Delete, self.clock.now_ms())?
            };
        }
        let group = old.after(change, self.clock.now_ms())?;
        let limits = self.write.decode_limits(&caller.tenant);
        group.fill(batch, group.time_ms, &limits)?;
        // The stale markers may be beyond `limits` already, and a page has its own bound.
        page.describe(batch, &WIDEST_LIMITS)?;
        // Not the ended ones: a lowered limit must not keep a group from being replaced.
        let mut canonical = Vec::new();
        for series in batch.iter().take(batch.len() - group.ended.len()) {
            series
                .canonicalize(&limits, &mut canonical)
                .map_err(|error| ApiError::new(ErrorCode::Rejected, error.to_string()))?;
        }
        Ok(group)
    }

    /// The new revision. `None` if another change came first.
    async fn replace(&self, caller: &Caller, group: &Group, expected: u64) -> Result<Option<u64>, ApiError> {
        let change = DocumentChange {
            body: Some(group.encode()?),
            expected: (!mutant!("push_overwrites_push")).then_some(expected),
            ..removal(caller, group, expected)
        };
        change
            .check_size()
            .map_err(|why| ApiError::new(ErrorCode::TooLarge, format!("{why}; push to several groups")))?;
        match hold(caller.deadline, || self.documents.set(change.clone())).await? {
            DocumentOutcome::Stored(revision) => Ok(Some(revision)),
            DocumentOutcome::Conflict(_) => Ok(None),
            DocumentOutcome::Full(why) => Err(ApiError::new(
                ErrorCode::Overloaded,
                format!("{why}; delete groups, or set pushgateway.ttl"),
            )),
        }
    }

    /// Only when the stale markers of this revision are stored.
    async fn forget_ended(&self, caller: &Caller, mut group: Group, revision: u64) -> Result<(), ApiError> {
        if !group.ended.is_empty() {
            group.ended.clear();
            self.replace(caller, &group, revision).await?;
        }
        Ok(())
    }

    async fn store(&self, caller: &Caller, batch: &Batch) -> Result<WriteReport, ApiError> {
        let attempt = || async {
            let outcome = self.write.store(PROTOCOL, caller, batch).await;
            outcome.failure.map_or(Ok(outcome.report), Err)
        };
        hold(caller.deadline, attempt).await
    }
}

fn removal(caller: &Caller, group: &Group, expected: u64) -> DocumentChange {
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
        Box::pin(self.take(caller, key, push))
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
