//! Applying exemplars and metadata.

use std::ops::RangeInclusive;

use crate::entry::{PartOutcome, PartView, SeriesRef, UNREGISTERED};
use crate::exemplars::{ExemplarVerdict, StoredExemplar};
use crate::shard::State;

/// Applies the exemplars and metadata of a part whose series are registered. `time` is the range of timestamps that may
/// be stored.
///
/// Dropped exemplars and metadata are counted, but not reported to the sender as rejected. The reasons are that
/// exemplars only supplement samples, and that senders repeat their metadata.
pub(super) fn apply(
    state: &mut State,
    part: &PartView<'_>,
    time: &RangeInclusive<i64>,
    outcome: &mut PartOutcome,
) {
    if part.exemplars.is_empty() && part.metadata.is_empty() {
        return;
    }
    let limits = state.clock.limits();
    let tenant = state.table.tenant(part.tenant);
    for exemplar in &part.exemplars {
        let id = match SeriesRef::of(exemplar.series) {
            SeriesRef::Id(id) => id,
            SeriesRef::Ordinal(ordinal) => outcome.new_ids[ordinal],
        };
        let verdict = if id == UNREGISTERED {
            ExemplarVerdict::NoSeries
        } else if state.table.head_of(tenant, id).is_none() {
            outcome.unknown_ids.push(id);
            continue;
        } else if time.contains(&exemplar.timestamp_ms) {
            let exemplar = StoredExemplar {
                series: id,
                ..exemplar.clone()
            };
            let max = limits.max_exemplars_per_shard;
            state.exemplars.push(part.tenant, exemplar, max)
        } else {
            ExemplarVerdict::OutOfBounds
        };
        state.counts.count(verdict);
    }
    for row in &part.metadata {
        // A backfill must not replace current metadata.
        if part.backfill && state.metadata.get(part.tenant, row.family).is_some() {
            continue;
        }
        if state
            .metadata
            .set(part.tenant, row, limits.max_metadata_per_shard)
        {
            state.counts.metadata += 1
        } else {
            state.counts.dropped_metadata += 1
        }
    }
}
