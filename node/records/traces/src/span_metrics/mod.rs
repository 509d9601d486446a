//! Computes rates, errors, durations and the service graph from spans, and stores them as ordinary metrics.
//!
//! The leader of a group counts the spans of its log in *steps*. For each step, it first commits a checkpoint with a
//! timestamp. It then writes the counts as deltas at that timestamp, and commits a checkpoint that marks the step as
//! done. A new leader repeats an unfinished step with the same deltas, which count only once (TRC-5).

mod active;
mod copies;
mod count;
mod series;
pub(crate) mod settings;
mod step;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_api::limits::MAX_SPAN_OPERATIONS;
use quorate_api::{ApiError, Caller};
use quorate_cluster::groups::Replica;
use quorate_fault::{crash_point, mutant};
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, Lane, run_in_lane};
use quorate_record_groups::{stopping, store_of};
use quorate_records::{Checkpoint, Store};
use quorate_runtime::{off_worker, tick_time, until_multiple};
use quorate_series::MAX_CLOCK_LAG_MS;
use tokio::sync::Mutex;

use self::active::Active;
use self::count::{Counted, Counts, Subject};
use self::series::Deltas;
use self::settings::Settings;
use self::step::{Goal, Step};
use crate::node::Node;
use crate::signal::SPAN_GROUPS;

/// The length of the periods into which time is divided. Each group owns two timestamps in every period: one for its
/// counts, and one for the zero samples that it writes. So the deltas of different groups never conflict, although no
/// label distinguishes the groups.
const PERIOD_MS: i64 = 200;
const SUBJECTS_PER_WRITE: usize = 100;
/// More subjects than this are sorted off the async worker, because sorting them would delay the writes of samples on
/// the same thread.
const MANY_SUBJECTS: usize = 1_000;

/// Computes the metrics of all span groups that this node leads. Never returns, and runs no timer until the cluster
/// stores spans.
pub(crate) async fn run(node: Arc<Node>) {
    let interval = node.groups.services().config.traces.metrics_interval;
    let counting = Mutex::new(());
    let mut running = FuturesUnordered::new();
    let mut count = 0;
    loop {
        let placement = tokio::select! {
            placement = node.groups.placement_beyond(count) => placement,
            Some(()) = running.next() => continue,
        };
        let spacing = interval / placement.count();
        for (group, number) in placement.groups().zip(0u32..).skip(count as usize) {
            running.push(run_group(&node, group, spacing * number, &counting));
        }
        count = placement.count();
    }
}

/// Runs a pass over `group` in each interval while this node leads it. A pass runs steps until the spans that had
/// arrived at its beginning are counted. Each group has its own `offset` in the interval, which spreads the work over
/// time.
async fn run_group(node: &Node, group: GroupId, offset: Duration, counting: &Mutex<()>) {
    let interval = node.groups.services().config.traces.metrics_interval;
    let mut tenants = BTreeMap::new();
    loop {
        let since = tick_time(tokio::time::Instant::now()).saturating_sub(offset);
        tokio::time::sleep(until_multiple(since, interval)).await;
        let led = node.groups.services().leaders.led_here(group);
        let Some((store, replica)) = led.and_then(|replica| Some((store_of(&replica)?, replica))) else {
            tenants.clear();
            continue;
        };
        let mut pass = Pass {
            node,
            replica: &replica,
            store: &store,
            counting,
            tenants: &mut tenants,
        };
        if let Err(error) = pass.run().await {
            node.metrics.span_metric_failures.inc();
            tracing::warn!(group, %error, "metrics from spans are late; the next pass computes them");
        }
    }
}

struct Pass<'a> {
    node: &'a Node,
    replica: &'a Replica,
    store: &'a Arc<Store>,
    /// Held while the spans of a step are in memory, so that a node holds the spans of only one group at a time.
    counting: &'a Mutex<()>,
    tenants: &'a mut BTreeMap<String, Active>,
}

impl Pass<'_> {
    async fn run(&mut self) -> Result<(), ApiError> {
        let services = self.node.groups.services();
        self.replica
            .catch_up(services.config.write.request_timeout)
            .await?;
        let began_ms = services.gate.stamp()?;
        let goal = Goal {
            index: self.store.last_arrival(),
            log_ms: services.view.removal_clock(began_ms).arrival_ms(),
        };
        while let Some(step) = self.begin(goal).await? {
            self.finish(step).await?;
        }
        let view = services.view.known()?;
        self.tenants
            .retain(|tenant, active| !active.is_empty() && view.limit(&MAX_SPAN_OPERATIONS, tenant) > 0);
        let idle = self
            .tenants
            .iter_mut()
            .map(|(tenant, active)| (tenant.clone(), active.settings.clone(), active.idle(began_ms)));
        for (tenant, settings, subjects) in idle.collect::<Vec<_>>() {
            self.write_zeros(&tenant, &settings, &subjects, began_ms).await?;
        }
        Ok(())
    }

    /// Returns the pending step, or commits the next step if none is pending. Returns `None` if the goal is reached.
    async fn begin(&self, goal: Goal) -> Result<Option<Step>, ApiError> {
        let checkpoint = self.store.checkpoint();
        let view = self.node.groups.services().view.known()?;
        let now_ms = self.node.groups.services().gate.stamp()?;
        // If the clock was set back, the checkpoint's time is in the future, and samples at that time would be refused.
        // Use the current time in that case.
        let is_set_back = checkpoint.time_ms.saturating_sub(now_ms) > MAX_CLOCK_LAG_MS;
        let time_ms = self.own_time(if is_set_back {
            now_ms
        } else {
            now_ms.max(checkpoint.time_ms + PERIOD_MS)
        });
        match Step::pending(checkpoint) {
            Some(step) if mutant!("span_metrics_repeated_at_new_time") => {
                return Ok(Some(Step { time_ms, ..step }));
            }
            Some(step) => return Ok(Some(step)),
            None => {}
        }
        let revision = view.documents.revision();
        let step = Step::next(self.store, checkpoint, goal, time_ms, view.level, revision);
        if let Some(step) = step {
            self.commit(step.begun(checkpoint)).await?;
        }
        Ok(step)
    }

    /// Counts the spans of a step, writes the counts, and commits that it is done.
    async fn finish(&mut self, step: Step) -> Result<(), ApiError> {
        let services = self.node.groups.services();
        let view = services.view.known()?;
        let now_ms = services.gate.stamp()?;
        let mut documents = view.documents.clone();
        if step
            .extension
            .is_some_and(|extension| extension.revision > documents.revision())
        {
            documents = services.documents.latest().await?;
        }
        let counted = {
            let _counting = self.counting.lock().await;
            let store = self.store.clone();
            let view = view.clone();
            let is_counted = move |tenant: &str| view.limit(&MAX_SPAN_OPERATIONS, tenant) > 0;
            let counted = run_in_lane(Lane::Low, move || step.count(&store, &documents, &is_counted));
            counted.await.map_err(stopping)??
        };
        let old_spans = counted.values().map(|counted| counted.old_spans).sum();
        for (tenant, Counted { settings, counts, .. }) in counted {
            let limit = view.limit(&MAX_SPAN_OPERATIONS, &tenant) as usize;
            let active = self.tenants.entry(tenant.clone()).or_default();
            active.follow(&settings);
            let admitted = off_worker(counts.len() > MANY_SUBJECTS, || {
                active.admit(counts, limit, now_ms)
            });
            // Write a zero one interval earlier for each new subject. `increase` counts the first spans of a series
            // only if the series begins with 0.
            let interval = services.config.traces.metrics_interval;
            let before_ms = step.time_ms - i64::try_from(interval.as_millis()).unwrap_or(0);
            self.write_zeros(&tenant, &settings, &admitted.new, before_ms)
                .await?;
            self.write(
                &tenant,
                &settings,
                &Vec::from_iter(&admitted.counts),
                step.time_ms,
            )
            .await?;
        }
        crash_point!("span_metrics_before_mark");
        self.commit(step.done()).await?;
        self.node.metrics.old_spans.inc_by(old_spans);
        Ok(())
    }

    /// Returns the timestamp that this group owns for its counts, in the period that contains `time_ms`.
    fn own_time(&self, time_ms: i64) -> i64 {
        time_ms - time_ms % PERIOD_MS + 2 * i64::from(self.replica.id() - SPAN_GROUPS.groups.start()) + 1
    }

    /// Commits a checkpoint. Fails if the store ignores it because it doesn't advance, as happens to a leader that was
    /// replaced meanwhile.
    async fn commit(&self, checkpoint: Checkpoint) -> Result<(), ApiError> {
        self.node.groups.checkpoint(self.replica, checkpoint).await?;
        if self.store.checkpoint() == checkpoint {
            Ok(())
        } else {
            Err(ApiError::new(
                ErrorCode::NotLeader,
                "another leader has counted these spans",
            ))
        }
    }

    async fn write_zeros(
        &self,
        tenant: &str,
        settings: &Settings,
        subjects: &[Subject],
        time_ms: i64,
    ) -> Result<(), ApiError> {
        let zero = Counts::default();
        let zeros: Vec<_> = subjects.iter().map(|subject| (subject, &zero)).collect();
        self.write(tenant, settings, &zeros, self.own_time(time_ms) - 1)
            .await
    }

    /// Writes counts as deltas. Deltas that the tenant's own limits refuse are lost, because retrying them would delay
    /// all other tenants.
    async fn write(
        &self,
        tenant: &str,
        settings: &Settings,
        counts: &[(&Subject, &Counts)],
        time_ms: i64,
    ) -> Result<(), ApiError> {
        let write = &self.node.write;
        for counts in counts.chunks(SUBJECTS_PER_WRITE) {
            let mut batch = write.batch()?;
            let limits = write.decode_limits(tenant);
            let mut deltas = Deltas {
                batch: &mut batch,
                limits: &limits,
                settings,
                time_ms,
            };
            let pushed = counts
                .iter()
                .try_for_each(|(subject, counts)| deltas.push(subject, counts));
            let too_large = pushed.and_then(|()| deltas.describe()).err();
            // Write as a backfill, because a step may be repeated long after its timestamp.
            batch.set_backfill(true);
            let timeout = self.node.groups.services().config.write.request_timeout;
            let caller = Caller {
                tenant: tenant.into(),
                deadline: Instant::now() + timeout,
            };
            let outcome = write.store("span_metrics", &caller, &batch).await;
            let lost = match outcome.failure {
                Some(error) if error.code != ErrorCode::RateLimited => return Err(error),
                Some(error) => Some(error.message),
                None => outcome
                    .report
                    .refusals()
                    .or(too_large.map(|error| error.to_string())),
            };
            if let Some(why) = lost {
                self.node.metrics.span_metric_failures.inc();
                tracing::warn!(tenant, "some metrics from spans are not stored: {why}");
            }
        }
        Ok(())
    }
}
