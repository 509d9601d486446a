//! Rewrites all groups in each interval, expires them, and finishes changes that a failed node has begun.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use quorate_api::{ApiError, Caller};
use quorate_cluster::meta::{Document, DocumentsByName};
use quorate_cluster::{Ownership, WorkKey};
use quorate_context::Context;
use quorate_ingest::{Batch, Pace};
use quorate_runtime::off_worker;
use tokio::sync::watch;

use crate::gateway::{KIND, LARGE_BYTES, Pushgateway, removal};
use crate::group::{Change, Group};
use crate::metrics::RewriteMetrics;

/// The timeout for rewriting all groups of one tenant.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of tenants that are written concurrently. Concurrency keeps a tenant that exceeds its rate limit
/// from holding up the others.
const MAX_CONCURRENT_TENANTS: usize = 16;

pub(crate) struct Rewriter {
    gateway: Arc<Pushgateway>,
    ownership: Arc<Ownership>,
    metrics: RewriteMetrics,
}

impl Rewriter {
    pub(crate) fn new(gateway: Arc<Pushgateway>, context: &Context) -> Rewriter {
        Rewriter {
            gateway,
            ownership: context.ownership.clone(),
            metrics: RewriteMetrics::new(&context.metrics),
        }
    }

    pub(crate) async fn run(self) {
        let (counted, groups) = watch::channel(0);
        tokio::join!(self.count_groups(&counted), self.rewrite_periodically(groups));
    }

    async fn count_groups(&self, counted: &watch::Sender<usize>) {
        let mut subscription = self.gateway.documents.subscribe(KIND);
        loop {
            let documents = subscription.changed().await;
            let count: usize = documents.of_kind(KIND).map(|(_, all)| all.len()).sum();
            self.metrics.groups.set(count as i64);
            counted.send_replace(count);
        }
    }

    /// Rewrites all groups in each interval, while there are groups and this node owns the work.
    async fn rewrite_periodically(&self, mut groups: watch::Receiver<usize>) {
        let schedule = self.gateway.schedule;
        let clock = &self.gateway.clock;
        let mut written_ms = 0;
        loop {
            // This can't fail, because the sender outlives this loop.
            let _ = groups.wait_for(|count| *count > 0).await;
            self.ownership.acquired(WorkKey::Singleton).await;
            let now_ms = clock.now_ms();
            if schedule.due_ms(now_ms) == written_ms {
                // A jump of the wall clock during this sleep is harmless: the sleep lasts at most one interval, and the
                // timestamp is computed again afterwards.
                tokio::time::sleep(Duration::from_millis(schedule.until_next_ms(now_ms))).await;
            } else {
                written_ms = schedule.due_ms(now_ms);
                self.rewrite_all(written_ms).await;
            }
        }
    }

    async fn rewrite_all(&self, time_ms: i64) {
        let documents = match self.gateway.documents.latest().await {
            Ok(documents) => documents,
            Err(error) => return self.metrics.failed(None, &error),
        };
        let tenants: Vec<_> = documents
            .of_kind(KIND)
            .map(|(tenant, all)| (tenant.clone(), all.clone()))
            .collect();
        // With `Pace::Background`, a write waits to share a batch with other writes. Allow that only if all tenants run
        // concurrently, because otherwise the waits of the first tenants would hold up the remaining tenants.
        let pace = if tenants.len() <= MAX_CONCURRENT_TENANTS {
            Pace::Background
        } else {
            Pace::Prompt
        };
        let each = |(tenant, all): (Arc<str>, Arc<DocumentsByName>)| async move {
            let caller = Caller {
                tenant,
                deadline: Instant::now() + TIMEOUT,
            };
            if let Err(error) = self.rewrite(&caller, &all, time_ms, pace).await {
                self.metrics.failed(Some(&caller.tenant), &error);
            }
        };
        stream::iter(tenants)
            .for_each_concurrent(MAX_CONCURRENT_TENANTS, each)
            .await;
    }

    /// Rewrites the groups of one tenant. Only the last write uses `pace`, so that delays don't add up.
    async fn rewrite(
        &self,
        caller: &Caller,
        all: &DocumentsByName,
        time_ms: i64,
        pace: Pace,
    ) -> Result<(), ApiError> {
        let limits = self.gateway.write.decode_limits(&caller.tenant);
        let mut batch = self.gateway.write.batch()?;
        let mut one = Batch::new();
        let mut unfinished = Vec::new();
        for document in all.values() {
            let group = off_worker(document.body.0.len() > LARGE_BYTES, || {
                Group::decode(&document.body)
            })?;
            if group.time_ms >= time_ms && !group.is_ahead_of(self.gateway.clock.now_ms()) {
                continue;
            }
            if let Err(error) = group.fill(&mut one, time_ms, &limits) {
                // The group exceeds a limit that was lowered after its push. Skip it, so that the tenant's other groups
                // are still rewritten.
                self.metrics.failed(Some(&caller.tenant), &error.into());
                if self.gateway.has_expired(&group) {
                    unfinished.push(document);
                }
                continue;
            }
            if self.gateway.has_expired(&group)
                || group.families.is_empty()
                || !group.ended.is_empty()
                || self.gateway.is_from_future(&group)
            {
                unfinished.push(document);
            }
            while !batch.append(&one) {
                self.gateway.store(caller, &batch).await?;
                batch.clear();
            }
            tokio::task::coop::consume_budget().await;
        }
        batch.set_pace(pace);
        self.gateway.store(caller, &batch).await?;
        batch.set_pace(Pace::Prompt);
        while let Some(document) = unfinished.pop()
            && Instant::now() < caller.deadline
        {
            self.finish(caller, document, &mut batch).await?;
        }
        Ok(())
    }

    /// Cleans up after a group's stale markers are stored. Depending on the group, this removes a deleted group,
    /// corrects times in the future, expires the group, or clears its list `ended`. A push that arrived meanwhile takes
    /// precedence.
    async fn finish(&self, caller: &Caller, document: &Document, batch: &mut Batch) -> Result<(), ApiError> {
        let mut group = Group::decode(&document.body)?;
        if group.families.is_empty() {
            // The deleted group was kept until now, so that a push right after the deletion would get a later
            // timestamp.
            self.gateway
                .documents
                .compare_and_set(removal(caller, &group, document.revision), None)
                .await?;
        } else if self.gateway.is_from_future(&group) {
            group.set_back(self.gateway.clock.now_ms());
            self.gateway.replace(caller, &group, document.revision).await?;
        } else if self.gateway.has_expired(&group) {
            let group = group.after(Change::Delete, self.gateway.clock.now_ms())?;
            group.fill(
                batch,
                group.time_ms,
                &self.gateway.write.decode_limits(&caller.tenant),
            )?;
            if self
                .gateway
                .replace(caller, &group, document.revision)
                .await?
                .is_some()
            {
                self.gateway.store(caller, batch).await?;
            }
        } else {
            self.gateway
                .forget_ended(caller, group, document.revision)
                .await?;
        }
        Ok(())
    }
}
