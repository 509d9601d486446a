//! A *step* counts the spans in a range of a group's log. Its checkpoint holds everything that the counts depend on, so
//! any leader can repeat the step.

use std::collections::BTreeMap;

use quorate_api::ApiError;
use quorate_cluster::level;
use quorate_cluster::meta::Documents;
use quorate_proto::ErrorCode;
use quorate_records::{Checkpoint, Extension, Store, StoreError};
use quorate_span_store::{Arrivals, Calls, SpanProjection, Spans};

use super::copies::Bounds;
use super::count::{Counted, Counter, PAIRING_MS, PEER, SERVER_KEYS, keys};
use super::settings::Settings;

/// The maximum number of spans that are counted at a time, which bounds the memory of their counts.
const RANGE_SPANS: usize = 40_000;

/// The point up to which a pass counts spans. It is fixed when the pass begins, so that the pass ends even if spans
/// keep arriving.
#[derive(Debug, Clone, Copy)]
pub(super) struct Goal {
    /// The index of the last entry with spans.
    pub(super) index: u64,
    /// The arrival time that a span would get if it arrived at the beginning of the pass.
    pub(super) log_ms: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) after_index: u64,
    pub(super) through_index: u64,
    /// The timestamp of the step's counts.
    pub(super) time_ms: i64,
    /// The additional state that a step has from format level 7 on, such as the range of calls that it checks for
    /// answers. `None` if the step began before that level.
    pub(super) extension: Option<Extension>,
}

impl Step {
    /// Returns the step that has begun but is not done yet, if the checkpoint has one.
    pub(super) fn pending(checkpoint: Checkpoint) -> Option<Step> {
        checkpoint.pending.map(|(through_index, time_ms)| Step {
            after_index: checkpoint.index,
            through_index,
            time_ms,
            extension: checkpoint.extension,
        })
    }

    /// Returns the step after `checkpoint`, or `None` if that step would have neither new spans nor calls to check for
    /// answers. Such empty steps are skipped because the checkpoints of a step are log entries too: an idle group would
    /// otherwise never stop writing. `revision` is the revision of the meta group's documents.
    pub(super) fn next(
        store: &Store,
        checkpoint: Checkpoint,
        goal: Goal,
        time_ms: i64,
        format_level: u32,
        revision: u64,
    ) -> Option<Step> {
        let through_index = store.arrivals(checkpoint.index, RANGE_SPANS);
        // Once a checkpoint has an extension, all later steps get one, because this node may learn of a new format
        // level later than the previous leader did.
        let is_extended = format_level >= level::SPAN_METRIC_SETTINGS || checkpoint.extension.is_some();
        let known_index = checkpoint
            .extension
            .and_then(|previous| previous.level_8_after_index);
        let new_index = (format_level >= level::FINAL_SPAN_STATES).then_some(checkpoint.index);
        let extension = is_extended.then(|| {
            let calls_after_index = match checkpoint.extension {
                Some(previous) => previous.delayed_through_index,
                // The first step with an extension takes over the calls that may still get an answer.
                None => store
                    .waited_through(through_index, goal.log_ms, 2 * PAIRING_MS)
                    .min(checkpoint.index),
            };
            let waited = store.waited_through(through_index, goal.log_ms, PAIRING_MS);
            let calls_through_index = waited.min(store.arrivals(calls_after_index, RANGE_SPANS));
            Extension {
                delayed_after_index: calls_after_index,
                delayed_through_index: calls_through_index.max(calls_after_index),
                revision,
                level_8_after_index: known_index.or(new_index),
            }
        });
        let has_calls = extension.is_some_and(|new| new.delayed_through_index > new.delayed_after_index);
        (checkpoint.index < goal.index || has_calls).then_some(Step {
            after_index: checkpoint.index,
            through_index,
            time_ms,
            extension,
        })
    }

    /// Returns the checkpoint that follows `previous` and marks this step as begun.
    pub(super) fn begun(self, previous: Checkpoint) -> Checkpoint {
        Checkpoint {
            pending: Some((self.through_index, self.time_ms)),
            extension: self.extension,
            ..previous
        }
    }

    /// Returns the checkpoint that marks this step as done.
    pub(super) fn done(self) -> Checkpoint {
        Checkpoint {
            index: self.through_index,
            time_ms: self.time_ms,
            pending: None,
            extension: self.extension,
        }
    }

    /// Counts the step's spans by tenant. This call blocks. The spans of tenants that `is_counted` rejects are not
    /// read.
    pub(super) fn count(
        self,
        store: &Store,
        documents: &Documents,
        is_counted: &dyn Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, Counted>, ApiError> {
        let revision = self.extension.map_or(0, |extension| extension.revision);
        let is_latest = quorate_fault::mutant!("span_metrics_follow_latest_settings");
        let revision = if is_latest { documents.revision() } else { revision };
        let mut tenants = BTreeMap::new();
        for tenant in store.tenants().into_iter().filter(|tenant| is_counted(tenant)) {
            let settings = Settings::at(documents, &tenant, revision)?;
            tenants.insert(tenant, settings);
        }
        self.count_by(store, &tenants)
            .map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))
    }

    /// Returns the selection of spans that the step reads.
    fn arrivals(self) -> Arrivals {
        let mut arrivals = Arrivals::new(self.after_index, self.through_index, PAIRING_MS);
        if let Some(extension) = self.extension
            && extension.level_8_after_index.is_some()
        {
            arrivals.unfinished = Some(extension.delayed_after_index + 1..=extension.delayed_through_index);
            // Look back three times the pairing time. Each of the two spans of an edge may have two copies, and each of
            // these four copies may arrive up to one pairing time after the previous one.
            arrivals.lookback_ms = 3 * PAIRING_MS;
        }
        arrivals
    }

    fn count_by(
        self,
        store: &Store,
        tenants: &BTreeMap<String, Settings>,
    ) -> Result<BTreeMap<String, Counted>, StoreError> {
        let bounds = Bounds {
            after_index: self.after_index,
            extension: self.extension,
            time_ms: self.time_ms,
        };
        let mut keys_of = BTreeMap::new();
        let mut counters = BTreeMap::new();
        for (tenant, settings) in tenants {
            keys_of.insert(tenant.as_str(), keys(settings));
            counters.insert(tenant.clone(), Counter::new(bounds, settings));
        }
        let wanted_of = |tenant: &str| match keys_of.get(tenant) {
            Some(keys) => SpanProjection::Attributes(keys),
            None => SpanProjection::Nothing,
        };
        let arrivals = self.arrivals();
        Spans::of(store).visit_arrivals(&arrivals, &wanted_of, &mut |tenant, spans| {
            if let Some(counter) = counters.get_mut(tenant) {
                counter.count_trace(spans);
            }
        })?;
        if let Some(extension) = self.extension {
            let is_of_level_8 = extension.level_8_after_index.is_some();
            let calls = Calls {
                after_index: extension.delayed_after_index,
                through_index: extension.delayed_through_index,
                keys: if is_of_level_8 { &SERVER_KEYS } else { &[PEER] },
                answers_through_index: self.through_index,
                pairing_ms: PAIRING_MS,
                copies_ms: arrivals.lookback_ms,
            };
            Spans::of(store).visit_unanswered(calls, &wanted_of, &mut |tenant, arrival, call| {
                if let Some(counter) = counters.get_mut(tenant) {
                    counter.count_unanswered(arrival, call);
                }
            })?;
        }
        let counted = counters
            .into_iter()
            .map(|(tenant, counter)| (tenant, counter.finish()));
        Ok(counted.collect())
    }
}
