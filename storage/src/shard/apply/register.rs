//! Assigns ids to the series that come with labels, within the limits.

use quorate_fault::mutant;
use quorate_series::{LabelError, Labels};
use roaring::RoaringBitmap;

use crate::entry::{self, Columns, EntryError, PartOutcome, PartView, RejectReason, SeriesRef, UNREGISTERED};
use crate::head::series::{SERIES_MAX, SeriesIds, SeriesTable};
use crate::index::activity::Activity;
use crate::limits::Limits;
use crate::shard::State;

/// The result of registering the series of a part, with what is needed to report why a series was refused.
pub(super) struct Registration<'a> {
    pub(super) part: &'a PartView<'a>,
    limits: Limits,
    /// Whether the shard's own limit is reached, and not only the tenant's.
    is_full: bool,
}

impl<'a> Registration<'a> {
    /// Gives every series of the part its existing id or the next free one, or `UNREGISTERED` if a limit refuses it.
    /// Only the labels of new series are validated, because the others equal labels that were validated before.
    pub(super) fn of(
        state: &mut State,
        part: &'a PartView<'a>,
        outcome: &mut PartOutcome,
    ) -> Result<Self, EntryError> {
        let limits = state.clock.limits();
        let quota = state.quotas.max_series(part.tenant, limits.quota_epoch);
        if mutant!("ids_from_hash_order") {
            register_in_hash_order(&mut state.table, part);
        }
        let mut is_full = false;
        if !part.series.is_empty() {
            let of_tenant = match quota {
                u64::MAX => 0,
                _ => state.counted_series(part.tenant),
            };
            let of_shard = limits.max_series_per_shard.saturating_sub(state.counted());
            let room = of_shard.min(quota.saturating_sub(of_tenant));
            let ids = if limits.active_series {
                register_active(state, part, room)
            } else {
                register_any(state, part, room)
            };
            let ids = ids.map_err(|_| entry::malformed("part", "a series' labels are not canonical"))?;
            outcome
                .new_ids
                .extend(ids.iter().map(|id| id.unwrap_or(UNREGISTERED)));
            is_full = state.counted() >= limits.max_series_per_shard || state.table.next_id() > SERIES_MAX;
        }
        Ok(Self {
            part,
            limits,
            is_full,
        })
    }

    /// Returns the id of a sample's series. If the series was not registered, it rejects the sample and returns `None`.
    #[inline]
    pub(super) fn id_of(&self, reference: u64, outcome: &mut PartOutcome) -> Option<u64> {
        match SeriesRef::of(reference) {
            SeriesRef::Id(id) => Some(id),
            SeriesRef::Ordinal(ordinal) => match outcome.new_ids[ordinal] {
                UNREGISTERED => {
                    self.reject(ordinal, outcome);
                    None
                }
                id => Some(id),
            },
        }
    }

    /// Refuses one sample of the series.
    #[cold]
    fn reject(&self, ordinal: usize, outcome: &mut PartOutcome) {
        let labels = || Labels::from_canonical(self.part.series[ordinal]).unwrap_or_default();
        let series = if self.limits.active_series {
            "active series"
        } else {
            "series"
        };
        if self.is_full {
            let max = self.limits.max_series_per_shard.min(SERIES_MAX);
            outcome.reject(RejectReason::SeriesLimit, || {
                format!("{}: the shard has its maximum of {max} {series}", labels())
            });
        } else {
            let tenant = self.part.tenant;
            outcome.reject(RejectReason::TenantSeriesLimit, || {
                format!("{}: tenant {tenant} has reached its limit of {series}", labels())
            });
        }
    }
}

/// Registers series by the rule before format level 6, under which each new series counts toward the limits.
fn register_any(state: &mut State, part: &PartView<'_>, room: u64) -> Result<SeriesIds, LabelError> {
    let first_new = state.table.next_id();
    let admit = |_, id: u64| id < first_new.saturating_add(room);
    let ids = state.table.find_or_register(part.tenant, &part.series, admit)?;
    let new: RoaringBitmap = (first_new as u32..state.table.next_id() as u32).collect();
    state.activity.mark_all(&new, state.clock.now_ms);
    Ok(ids)
}

/// Registers series by the rule of format level 6. A series counts toward the limits when it becomes active, whether it
/// is new or not. A series whose samples all lie before the current spans of activity doesn't count.
fn register_active(state: &mut State, part: &PartView<'_>, mut room: u64) -> Result<SeriesIds, LabelError> {
    let times = newest_times(part, &state.columns, state.accepted_ms(part.tenant));
    let table: &mut SeriesTable = &mut state.table;
    let activity: &mut Activity = &mut state.activity;
    let first_new = table.next_id();
    let mut activated = RoaringBitmap::new();
    let admit = |ordinal: usize, id: u64| {
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        let short = id as u32;
        if !activity.is_current(times[ordinal])
            || activity.active().contains(short)
            || activated.contains(short)
        {
            return true;
        }
        let is_admitted = room > 0 || (mutant!("returning_series_not_counted") && id < first_new);
        if is_admitted {
            room = room.saturating_sub(1);
            activated.insert(short);
        }
        is_admitted
    };
    let ids = table.find_or_register(part.tenant, &part.series, admit)?;
    // If the last admitted series didn't fit into the index, its id was never assigned and must not be marked as
    // active.
    activated.remove(table.next_id() as u32);
    activity.mark_all(&activated, state.clock.now_ms);
    for (id, ms) in ids.iter().zip(times) {
        if let Some(id) = id.filter(|id| *id >= first_new && !activity.is_current(ms)) {
            activity.mark(id, ms);
        }
    }
    Ok(ids)
}

/// Returns the newest timestamp of each series, indexed by ordinal, or the watermark if that is later. A series without
/// samples gets `i64::MAX`.
fn newest_times(part: &PartView<'_>, columns: &Columns, watermark_ms: i64) -> Vec<i64> {
    let floats = columns
        .refs
        .iter()
        .copied()
        .zip(columns.timestamps.iter().copied());
    let histograms = part.histograms.iter().map(|row| (row.series, row.timestamp_ms));
    let deltas = part.deltas.iter();
    let deltas = deltas.flat_map(|row| {
        [
            (row.series, row.timestamp_ms),
            (row.hidden_series, row.timestamp_ms),
        ]
    });
    let mut times = vec![None; part.series.len()];
    floats
        .chain(histograms)
        .chain(deltas)
        .for_each(|(reference, ms)| {
            if let SeriesRef::Ordinal(ordinal) = SeriesRef::of(reference) {
                times[ordinal] = times[ordinal].max(Some(ms));
            }
        });
    let times = times.into_iter();
    times
        .map(|ms| ms.map_or(i64::MAX, |ms| ms.max(watermark_ms)))
        .collect()
}

/// Registers new series in the order of a hash set, which differs between processes. Only a planted bug (`mutant!`)
/// calls this.
fn register_in_hash_order(table: &mut SeriesTable, part: &PartView<'_>) {
    let series: std::collections::HashSet<&[u8]> = part.series.iter().map(|bytes| &bytes[..]).collect();
    for bytes in series {
        if table.find(part.tenant, bytes).is_none() {
            table.register(part.tenant, bytes);
        }
    }
}
