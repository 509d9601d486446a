//! Cleans one write request of a tenant that has a cleaning file.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use quorate_api::{
    ApiError, BytesInFlight, Caller, INPUTS_SUFFIX, LentBatch, Refused, WriteOutcome, WriteReport,
};
use quorate_fault::mutant;
use quorate_ingest::{Batch, MAX_REQUEST_BYTES, SeriesRef};
use quorate_proto::ErrorCode;
use quorate_series::{Labels, show_time_ms};

use crate::aggregation::{Aggregation, inputs_tenant};
use crate::backend::Node;
use crate::cache::{Action, labels_of};
use crate::deduplication::{Deduplication, ElectionRequest, Elections, HaReplica};
use crate::durations::show_ms;
use crate::file::Cleaning;
use crate::overlap::{GAP_MS, LeftOut, Runs};
use crate::stored::{self, Sample};

/// A sample further in the future than this is ignored when the progress of its replica is determined.
const AHEAD_MS: i64 = 60_000;
/// New labels may make a request larger. When the cleaned request reaches this multiple of the maximum request size,
/// its remaining series go into another write.
const GROWTH: usize = 4;

pub(crate) struct Request<'a> {
    pub node: &'a Node,
    pub cleaning: &'a Cleaning,
    pub protocol: &'static str,
    pub caller: &'a Caller,
    pub batch: &'a Batch,
    /// The action for each series.
    pub actions: Vec<Arc<Action>>,
}

/// The series that remain of a request after cleaning, or as many of them as fit into one write.
struct Sorted {
    plain: LentBatch,
    inputs: LentBatch,
    /// The report on the samples that are in neither batch.
    report: WriteReport,
    /// The position of the first series that hasn't been distributed to the batches yet.
    next: usize,
}

/// The samples of a series. Native histograms have the value NaN.
fn samples(series: SeriesRef<'_>) -> impl Iterator<Item = Sample> {
    let floats = series
        .timestamps()
        .iter()
        .copied()
        .zip(series.values().iter().copied());
    floats.chain(
        series
            .histograms()
            .map(|histogram| (histogram.timestamp_ms, f64::NAN)),
    )
}

impl Request<'_> {
    pub(crate) async fn store(
        &self,
        elections: &Elections,
        held: &BytesInFlight,
    ) -> Result<WriteOutcome, ApiError> {
        let Request {
            node,
            protocol,
            caller,
            ..
        } = *self;
        if self.actions.iter().all(|action| action.changes_nothing()) {
            return Ok(node.write.store(protocol, caller, self.batch).await);
        }
        let mut left_out = vec![Some(LeftOut::default()); self.actions.len()];
        if let Some(settings) = &self.cleaning.deduplication {
            // If the election fails, the samples are still valid. So every error is made retryable, and the sender
            // sends them again.
            let deduplicated = self.deduplicate(settings, elections, held, &mut left_out).await;
            deduplicated.map_err(|error| {
                if error.code.retryable() {
                    error
                } else {
                    ApiError::new(ErrorCode::Overloaded, error.message)
                }
            })?;
        }
        let mut outcome = WriteOutcome::default();
        let mut next = 0;
        while next < self.actions.len() && outcome.failure.is_none() {
            let sorted = self.sort(&left_out, next)?;
            next = sorted.next;
            outcome.add(self.store_sorted(sorted).await);
        }
        Ok(outcome)
    }

    async fn store_sorted(&self, sorted: Sorted) -> WriteOutcome {
        let Sorted {
            plain,
            inputs,
            report,
            ..
        } = sorted;
        let (mut outcome, aside) = tokio::join!(
            self.node.write.store(self.protocol, self.caller, &plain),
            self.store_inputs(&inputs)
        );
        outcome.report.add(report);
        // If the inputs are also stored as normal series, don't count their samples a second time.
        if !self.keeps_input() {
            outcome.report.add(aside.report);
        } else if outcome.report.rejections.is_empty() {
            outcome.report.rejections = aside.report.rejections;
        }
        outcome.receipts.extend(aside.receipts);
        outcome.failure = outcome.failure.or(aside.failure);
        outcome
    }

    fn keeps_input(&self) -> bool {
        self.cleaning
            .aggregation
            .as_ref()
            .is_some_and(|aggregation| aggregation.keep_input)
    }

    fn series(&self) -> impl Iterator<Item = (SeriesRef<'_>, &Action)> {
        self.batch.iter().zip(self.actions.iter().map(Arc::as_ref))
    }

    /// Sets in `left_out` which samples of each series of an HA pair are left out. An item of `None` drops the whole
    /// series.
    async fn deduplicate(
        &self,
        settings: &Deduplication,
        elections: &Elections,
        held: &BytesInFlight,
        left_out: &mut [Option<LeftOut>],
    ) -> Result<(), ApiError> {
        let Request { node, caller, .. } = *self;
        let now_ms = node.backend.now_ms();
        let mut request = ElectionRequest {
            node,
            settings,
            caller,
            servers: HashMap::new(),
            has_others: false,
            bytes: self.batch.retained_bytes() as u64,
        };
        let mut ahead = HashSet::<&HaReplica>::new();
        for (series, action) in self.series() {
            let Some(server) = action.server.as_deref() else {
                request.has_others |= !action.is_dropped;
                continue;
            };
            let newest_ms = request.servers.entry(server).or_insert(i64::MIN);
            for (time_ms, _) in samples(series) {
                if time_ms > now_ms + AHEAD_MS {
                    ahead.insert(server);
                } else {
                    *newest_ms = (*newest_ms).max(time_ms);
                }
            }
        }
        // If all of a replica's samples are too far in the future, use this node's clock in place of their timestamps.
        // This is only a last resort, because a standby may have to resend such a request indefinitely. Its request is
        // held back until the elected replica is past the request's time, and each resend gets a later time from the
        // clock.
        for (server, newest_ms) in &mut request.servers {
            if *newest_ms == i64::MIN && ahead.contains(server) {
                *newest_ms = now_ms;
            }
        }
        let elected = elections.elected(&request, held).await?;

        let mut overlapping = Vec::new();
        let mut span = (i64::MAX, i64::MIN);
        for ((series, action), left_out) in self.series().zip(left_out) {
            let Some(server) = action.server.as_deref() else {
                continue;
            };
            match (
                elected.get(server),
                samples(series).map(|(time_ms, _)| time_ms).min(),
            ) {
                (None, _) => *left_out = None,
                (Some(&overlap_ms), Some(oldest_ms))
                    if oldest_ms <= overlap_ms && !mutant!("pair_overlap_unchecked") =>
                {
                    let newest_ms = samples(series)
                        .map(|(time_ms, _)| time_ms)
                        .fold(oldest_ms, i64::max);
                    span = (
                        span.0.min(oldest_ms.saturating_sub(settings.max_skew_ms)),
                        span.1.max(overlap_ms.min(newest_ms.saturating_add(GAP_MS))),
                    );
                    let is_aside = is_input(series, action) && !self.keeps_input();
                    overlapping.extend(
                        cleaned_labels(series, action).map(|labels| (is_aside, labels, series, left_out)),
                    );
                }
                _ => {}
            }
        }
        let mut runs = HashMap::<Labels, Runs>::new();
        for (aside, caller) in [(false, caller), (true, &self.inputs_caller())] {
            let series: Vec<Labels> = overlapping
                .iter()
                .filter(|(is_aside, ..)| *is_aside == aside)
                .map(|(_, labels, ..)| labels.clone())
                .collect();
            stored::visit(&*node.backend, caller, &series, span, |one| {
                runs.entry(one.labels).or_default().extend(one.samples.iter());
            })
            .await?;
        }
        for (_, labels, series, left_out) in overlapping {
            if let Some(runs) = runs.get(&labels) {
                *left_out = Some(runs.left_out(samples(series).collect(), settings.max_skew_ms));
            }
        }
        Ok(())
    }

    /// Distributes the series to the two batches, starting at position `from`. Stops once there is enough for one
    /// write.
    fn sort(&self, left_out: &[Option<LeftOut>], from: usize) -> Result<Sorted, ApiError> {
        let Request {
            node, caller, batch, ..
        } = *self;
        let mut limits = node.write.decode_limits(&caller.tenant);
        let enough_bytes = limits
            .max_decompressed_bytes
            .saturating_mul(GROWTH)
            .min(MAX_REQUEST_BYTES / 4);
        limits.max_decompressed_bytes = MAX_REQUEST_BYTES;
        let aggregation = self.cleaning.aggregation.as_ref();
        let open_ms = aggregation.map_or(Ok(i64::MIN), |aggregation| {
            aggregation.open_ms(&*node.backend, &caller.tenant)
        })?;
        let mut plain = node.write.batch()?;
        let mut inputs = node.write.batch()?;
        let mut report = WriteReport::default();
        let mut dropped = 0;
        let mut late = None;
        let mut next = from;
        let mut bytes = 0;
        while let Some(series) = batch.get(next).filter(|_| bytes <= enough_bytes) {
            let position = next as u32;
            let action = &*self.actions[next];
            let left_out = &left_out[next];
            next += 1;
            let left_out = left_out.as_ref().filter(|_| !action.is_dropped);
            let wanted = |time_ms| left_out.is_some_and(|times| !times.contains(time_ms));
            if !left_out.is_some_and(LeftOut::is_empty) {
                // Samples that are left out are reported as duplicates, because senders compare the reported counts
                // with the number of samples that they sent.
                let unwanted = samples(series).filter(|(time_ms, _)| !wanted(*time_ms)).count() as u64;
                report.duplicates += unwanted;
                report.histograms += series
                    .histograms()
                    .filter(|histogram| !wanted(histogram.timestamp_ms))
                    .count() as u64;
                dropped += if action.is_dropped { unwanted } else { 0 };
            }
            if left_out.is_none() {
                report.exemplars += series.exemplars().len() as u64;
                continue;
            }
            let source = (batch, position);
            let raw_labels = action.raw_labels.as_deref();
            bytes += raw_labels.unwrap_or(series.raw_labels()).len();
            if let Some(aggregation) = aggregation.filter(|_| is_input(series, action)) {
                inputs.copy_series(
                    source,
                    raw_labels,
                    |time_ms| wanted(time_ms) && time_ms >= open_ms,
                    &limits,
                )?;
                for time_ms in series
                    .timestamps()
                    .iter()
                    .filter(|time_ms| **time_ms < open_ms && wanted(**time_ms))
                {
                    late.get_or_insert_with(|| {
                        too_late(
                            aggregation,
                            &cleaned_labels(series, action).unwrap_or_default(),
                            *time_ms,
                        )
                    })
                    .samples += 1;
                }
                if !aggregation.keep_input {
                    continue;
                }
            }
            plain.copy_series(source, raw_labels, wanted, &limits)?;
        }
        plain.set_backfill(batch.is_backfill());
        if from == 0 {
            plain.copy_rest(batch);
            plain.set_pace(batch.pace());
        }
        node.metrics.dropped.inc_by(dropped);
        node.metrics.deduplicated.inc_by(report.duplicates - dropped);
        node.metrics
            .late
            .inc_by(late.as_ref().map_or(0, |late| late.samples));
        report.rejections.extend(late.filter(|_| !self.keeps_input()));
        Ok(Sorted {
            plain,
            inputs,
            report,
            next,
        })
    }

    fn inputs_caller(&self) -> Caller {
        Caller {
            tenant: inputs_tenant(&self.caller.tenant).into(),
            deadline: self.caller.deadline,
        }
    }

    /// Stores the inputs of aggregation. An input is acknowledged only if it was stored before its window is read
    /// (CLN-2).
    async fn store_inputs(&self, inputs: &Batch) -> WriteOutcome {
        let Some(aggregation) = self.cleaning.aggregation.as_ref().filter(|_| !inputs.is_empty()) else {
            return WriteOutcome::default();
        };
        let mut outcome = self
            .node
            .write
            .store(self.protocol, &self.inputs_caller(), inputs)
            .await;
        // A message about a limit may end with the name of the tenant that stores the inputs, which is the real
        // tenant's name plus `INPUTS_SUFFIX`. Remove the suffix, because limits are set for the real tenant.
        let refusals = outcome
            .report
            .rejections
            .iter_mut()
            .map(|refused| &mut refused.first);
        for text in refusals.chain(outcome.failure.as_mut().map(|error| &mut error.message)) {
            text.truncate(text.strip_suffix(INPUTS_SUFFIX).unwrap_or(text).len());
        }
        let oldest_ms = inputs.timestamps().iter().min();
        if oldest_ms.is_some_and(|oldest_ms| !aggregation.is_in_time(*oldest_ms, self.node.backend.now_ms()))
            && !mutant!("window_missed_but_acked")
        {
            outcome.failure.get_or_insert(ApiError::new(
                ErrorCode::Timeout,
                "the write took so long that samples may have missed their aggregation",
            ));
        }
        outcome
    }
}

/// Whether a series is an input of aggregation. A series with native histograms never is, and is stored as a normal
/// series.
fn is_input(series: SeriesRef<'_>, action: &Action) -> bool {
    action.is_input && series.histograms().len() == 0
}

fn cleaned_labels(series: SeriesRef<'_>, action: &Action) -> Option<Labels> {
    labels_of(action.raw_labels.as_deref().unwrap_or(series.raw_labels()))
}

fn too_late(aggregation: &Aggregation, labels: &Labels, time_ms: i64) -> Refused {
    let first = format!(
        "{:.256} at {} is older than the `delay` of aggregation, {}",
        labels.to_string(),
        show_time_ms(time_ms),
        show_ms(aggregation.delay_ms)
    );
    Refused {
        reason: "too_late_for_aggregation",
        samples: 0,
        first,
    }
}
