//! Writes all groups again, ends those whose time is up, and finishes what a dead node has begun.
//!
//! Slots are multiples of the interval, so two nodes that both believe to lead write the same samples. A slot is written
//! half an interval late, from documents that are read after that. So a change that the round misses has a later time,
//! and no old value comes back.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use quorate_api::{ApiError, Caller};
use quorate_cluster::View;
use quorate_cluster::meta::{Document, DocumentsByName};
use quorate_ingest::Batch;
use quorate_metrics::Metrics;
use quorate_runtime::off_worker;

use super::{KIND, LARGE_BYTES, Pushgateway, removal};
use crate::group::{Change, Group};

/// How often a node looks whether it has a slot to write, while there are groups.
const LOOK: Duration = Duration::from_millis(500);
/// For the groups of one tenant.
const TIMEOUT: Duration = Duration::from_secs(20);
/// A tenant that is beyond its rate doesn't hold up the others.
const TENANTS_AT_ONCE: usize = 16;

#[derive(Default)]
pub(super) struct RoundMetrics {
    groups: Gauge,
    failures: Counter,
}

impl RoundMetrics {
    pub(super) fn new(of_node: &Metrics) -> RoundMetrics {
        let metrics = RoundMetrics::default();
        of_node.register(|registry| {
            registry.register(
                "quorate_pushgateway_groups",
                "Pushed groups in the cluster",
                metrics.groups.clone(),
            );
            registry.register(
                "quorate_pushgateway_failed_rounds",
                "Times that pushed groups were not written again",
                metrics.failures.clone(),
            );
        });
        metrics
    }

    fn failed(&self, tenant: Option<&str>, error: &ApiError) {
        self.failures.inc();
        tracing::warn!(tenant, %error, "pushed groups were not written again");
    }
}

impl Pushgateway {
    /// Writes a round in each interval while this node leads the meta group. Sleeps while there are no groups.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        let has_groups = {
            let gauge = self.metrics.groups.clone();
            move |view: &View| {
                gauge.set(
                    view.documents
                        .of_kind(KIND)
                        .map(|(_, all)| all.len() as i64)
                        .sum(),
                );
                gauge.get() > 0
            }
        };
        Box::pin(async move {
            let mut written_ms = 0;
            loop {
                self.documents.view.until(&has_groups).await;
                let slot_ms = self.due_slot_ms();
                if slot_ms != written_ms && self.documents.is_led_here() {
                    written_ms = slot_ms;
                    self.round(slot_ms).await;
                }
                tokio::time::sleep(LOOK).await;
            }
        })
    }

    /// The newest slot that may be written.
    pub(super) fn due_slot_ms(&self) -> i64 {
        (self.clock.now_ms() - self.interval_ms / 2) / self.interval_ms * self.interval_ms
    }

    async fn round(&self, slot_ms: i64) {
        let documents = match self.documents.latest().await {
            Ok(documents) => documents,
            Err(error) => return self.metrics.failed(None, &error),
        };
        let tenants: Vec<_> = documents
            .of_kind(KIND)
            .map(|(tenant, all)| (tenant.clone(), all.clone()))
            .collect();
        let each = |(tenant, all): (Arc<str>, Arc<DocumentsByName>)| async move {
            let caller = Caller {
                tenant,
                deadline: Instant::now() + TIMEOUT,
            };
            if let Err(error) = self.write_again(&caller, &all, slot_ms).await {
                self.metrics.failed(Some(&caller.tenant), &error);
            }
        };
        stream::iter(tenants)
            .for_each_concurrent(TENANTS_AT_ONCE, each)
            .await;
    }

    async fn write_again(
        &self,
        caller: &Caller,
        all: &DocumentsByName,
        slot_ms: i64,
    ) -> Result<(), ApiError> {
        let limits = self.write.decode_limits(&caller.tenant);
        let (mut batch, mut one, mut unfinished) = (self.write.batch()?, Batch::new(), Vec::new());
        for document in all.values() {
            let group = off_worker(document.body.0.len() > LARGE_BYTES, || {
                Group::decode(&document.body)
            })?;
            if group.time_ms >= slot_ms {
                continue;
            }
            if let Err(error) = group.fill(&mut one, slot_ms, &limits) {
                // A limit was lowered. The tenant's other groups go on.
                self.metrics.failed(Some(&caller.tenant), &error.into());
                if self.has_expired(&group) {
                    unfinished.push(document);
                }
                continue;
            }
            if self.has_expired(&group) || group.families.is_empty() || !group.ended.is_empty() {
                unfinished.push(document);
            }
            while !batch.append(&one) {
                self.store(caller, &batch).await?;
                batch.clear();
            }
            tokio::task::coop::consume_budget().await;
        }
        self.store(caller, &batch).await?;
        while let Some(document) = unfinished.pop()
            && Instant::now() < caller.deadline
        {
            self.finish(caller, document, &mut batch).await?;
        }
        Ok(())
    }

    pub(super) fn has_expired(&self, group: &Group) -> bool {
        group.has_expired(self.ttl_ms, self.clock.now_ms())
    }

    /// For a group whose stale markers are stored. A push that came meanwhile wins.
    async fn finish(&self, caller: &Caller, document: &Document, batch: &mut Batch) -> Result<(), ApiError> {
        let group = Group::decode(&document.body)?;
        if group.families.is_empty() {
            // It stayed until now so that a push right after the deletion got a later time.
            self.documents
                .set(removal(caller, &group, document.revision))
                .await?;
        } else if self.has_expired(&group) {
            let group = group.after(Change::Delete, self.clock.now_ms())?;
            group.fill(batch, group.time_ms, &self.write.decode_limits(&caller.tenant))?;
            if self.replace(caller, &group, document.revision).await?.is_some() {
                self.store(caller, batch).await?;
            }
        } else {
            self.forget_ended(caller, group, document.revision).await?;
        }
        Ok(())
    }
}
