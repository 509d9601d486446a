//! Summing deltas (STO-21).
//!
//! Each series of sums has a *hidden series* that holds its deltas as they were sent. A delta is first written there as
//! a plain sample. It is added to the sum only if the hidden series didn't have it yet. So a resend changes nothing,
//! and deltas may come in any order and from several senders.

use std::sync::Arc;

use quorate_fault::mutant;
use quorate_series::{CounterResetHint, Histogram};

use super::ended::{PAUSE_MAX_MS, Stored};
use super::{PartRun, Registration, Seen, Verdict, takes_by_id};
use crate::codec::histograms::fits;
use crate::entry::{DeltaRow, HistogramRow, PartOutcome, Value};
use crate::error::StorageError;
use crate::head::Head;
use crate::head::arena::Arena;
use crate::head::chunk::ChunkError;
use crate::head::histogram_head::encoded;
use crate::head::series::SeriesTable;
use crate::index::activity::{Activity, span_of};
use crate::shard::changes::Changes;

impl PartRun<'_> {
    /// Applies the deltas of a part. Returns how many sums it stored, which `outcome` doesn't count.
    pub(super) fn deltas(
        &mut self,
        registration: &Registration<'_>,
        tenant: Option<u32>,
        (table, activity, changes): (&mut SeriesTable, &mut Activity, &mut Changes),
        outcome: &mut PartOutcome,
    ) -> Result<u64, StorageError> {
        let mut sums = PartOutcome::default();
        for row in &registration.part.deltas {
            let mut known = |reference| {
                let id = registration.id_of(reference, outcome)?;
                takes_by_id((table, activity), (tenant, id), row.timestamp_ms, outcome).then_some(id)
            };
            // Both series must be known, because a delta that only the hidden series stored would never be added to the
            // sum.
            let Some(series) = known(row.series) else { continue };
            let Some(hidden_series) = known(row.hidden_series) else {
                continue;
            };
            let delta = (row.timestamp_ms, row.value);
            if !self.is_undecided((table, activity), (tenant, hidden_series), delta, outcome)? {
                continue;
            }
            let Some(head) = table.head_of(tenant, hidden_series) else {
                continue;
            };
            let (verdict, seen) = self.sample(head, hidden_series, row.timestamp_ms, row.value)?;
            let is_new = matches!(verdict, Verdict::Stored)
                || (matches!(verdict, Verdict::Duplicate) && mutant!("delta_added_twice"));
            self.rules
                .note(verdict, &seen, (table, activity, changes), outcome);
            if !is_new {
                continue;
            }
            let newest = self.newest_sum(table, series, row)?;
            if let Some((zero_ms, zero)) = self.zero_before(row, &newest)
                && let Some(head) = table.head_of(tenant, series)
            {
                let zero = zero.as_deref().map_or(Value::Float(0), Value::Histogram);
                let (verdict, seen) = self.sample(head, series, zero_ms, zero)?;
                self.rules
                    .note(verdict, &seen, (table, activity, changes), &mut sums);
            }
            if let Some(head) = table.head_of(tenant, series) {
                // The delta passed the check for timestamps in the future, so skip that check for its sum, whose
                // timestamp may be slightly later.
                let ahead_ms = std::mem::replace(&mut self.rules.ahead_ms, i64::MAX);
                let (verdict, seen) = self.add(head, series, row, newest)?;
                self.rules.ahead_ms = ahead_ms;
                self.rules
                    .note(verdict, &seen, (table, activity, changes), &mut sums);
            }
        }
        Ok(sums.stored)
    }

    /// Returns the time of a series' newest sample, and that sample if a delta like `row` can be added to it. If an
    /// ended series with the same labels has a later sample, returns that sample instead, so that the sum continues
    /// from it.
    fn newest_sum(
        &mut self,
        table: &SeriesTable,
        id: u64,
        row: &DeltaRow<'_>,
    ) -> Result<(i64, Option<Stored>), StorageError> {
        let Some(head) = table.head(id) else {
            return Ok((i64::MIN, None));
        };
        let newest_ms = head.newest_ms;
        // If the newest sum lies in the current spans of activity, skip the lookup of ended series, because all their
        // sums are earlier.
        let is_current = span_of(newest_ms) >= span_of(self.rules.now_ms) - 1;
        if newest_ms < self.rules.ended_ms
            && !is_current
            && let Some(ended) = self.newest_of_ended(table, id, row.timestamp_ms.max(newest_ms))?
            && ended.0 > newest_ms
        {
            return Ok(ended);
        }
        let stored = match row.value {
            // Don't continue from a sum before the watermark, because some replicas may still have it while others have
            // dropped it.
            _ if newest_ms == i64::MIN || newest_ms < self.rules.watermark_ms => None,
            Value::Float(_) if self.newest_is_known(id) => Some(Stored::Float(head.newest_bits)),
            Value::Float(_) => self
                .lookup_float((head, table.arena()), id, newest_ms)?
                .map(Stored::Float),
            Value::Histogram(_) => self.lookup_histogram(head, id, newest_ms)?.map(Stored::Histogram),
        };
        Ok((newest_ms, stored))
    }

    /// Returns the zero sample with which a new sum begins, so that `increase` sees the first delta. The result is the
    /// zero's time and, for a histogram, its encoded bytes. It is `None` if the sum continues, if no valid timestamp is
    /// left for a zero before the delta, or if the delta is the float 0.
    ///
    /// The zero is later than all samples of the series, so no out-of-order window applies.
    fn zero_before(
        &self,
        row: &DeltaRow<'_>,
        (newest_ms, before): &(i64, Option<Stored>),
    ) -> Option<(i64, Option<Arc<[u8]>>)> {
        let start_ms = row.timestamp_ms.saturating_sub(row.interval_ms.into());
        let earliest_ms = self.rules.watermark_ms.max(newest_ms.saturating_add(1));
        let zero_ms = start_ms
            .max(earliest_ms)
            .max(row.timestamp_ms.saturating_sub(PAUSE_MAX_MS));
        if before.is_some() || zero_ms >= row.timestamp_ms || mutant!("first_delta_without_zero") {
            return None;
        }
        let delta = match row.value {
            Value::Float(bits) => return (f64::from_bits(bits) != 0.0).then_some((zero_ms, None)),
            Value::Histogram(delta) => Histogram::decode(delta).ok()?,
        };
        let zero = Histogram {
            schema: delta.schema,
            zero_threshold: delta.zero_threshold,
            custom_values: delta.custom_values,
            ..Histogram::default()
        };
        Some((zero_ms, Some(encoded(&zero))))
    }

    /// Appends the series' newest value plus the delta. If there is no value to add to, the sum starts over, which
    /// queries treat as a counter reset.
    fn add(
        &mut self,
        (head, arena): (&mut Head, &mut Arena),
        id: u64,
        row: &DeltaRow<'_>,
        (newest_ms, before): (i64, Option<Stored>),
    ) -> Result<(Verdict, Seen), StorageError> {
        // Stored samples never change, so a late delta is added just after the newest sample.
        let timestamp_ms = row.timestamp_ms.max(newest_ms.saturating_add(1));
        match (row.value, before) {
            (Value::Float(delta), Some(Stored::Float(before))) if f64::from_bits(before).is_finite() => {
                let sum = f64::from_bits(before) + f64::from_bits(delta);
                self.sample((head, arena), id, timestamp_ms, Value::Float(sum.to_bits()))
            }
            (Value::Histogram(delta), Some(Stored::Histogram(before))) => {
                let sum = sum_of(&before, delta).map_err(StorageError::chunk(self.source.key.shard, id))?;
                let sum = sum.as_ref().map(encoded);
                let sum = Value::Histogram(sum.as_deref().unwrap_or(delta));
                self.sample((head, arena), id, timestamp_ms, sum)
            }
            (delta, _) => self.sample((head, arena), id, timestamp_ms, delta),
        }
    }

    /// Returns the verdict on a float or a histogram, and stores it if it is accepted.
    fn sample(
        &mut self,
        (head, arena): (&mut Head, &mut Arena),
        id: u64,
        timestamp_ms: i64,
        value: Value<'_>,
    ) -> Result<(Verdict, Seen), StorageError> {
        let verdict = match value {
            Value::Float(bits) if self.rules.in_order(timestamp_ms, head.newest_ms) => {
                head.append(arena, timestamp_ms, bits);
                Verdict::Stored
            }
            Value::Float(_) => self.decide((head, arena), id, timestamp_ms, value)?,
            Value::Histogram(encoded) => {
                let row = HistogramRow {
                    series: id,
                    timestamp_ms,
                    encoded,
                };
                self.histogram((head, arena), id, &row)?
            }
        };
        let newest_ms = head.newest_ms;
        Ok((
            verdict,
            Seen {
                id,
                timestamp_ms,
                newest_ms,
            },
        ))
    }
}

/// Returns the sum of two encoded histograms. Returns `None` if they can't be added, or if their sum is invalid or too
/// large to store.
fn sum_of(before: &[u8], delta: &[u8]) -> Result<Option<Histogram>, ChunkError> {
    let decode = |bytes| Histogram::decode(bytes).map_err(|_| ChunkError::Malformed);
    let mut sum = decode(before)?;
    let delta = decode(delta)?;
    // Refuse to add histograms with different custom bounds, because the sum would permanently lose all bounds that
    // they don't have in common.
    let is_added = sum.sum.is_finite() && sum.custom_values == delta.custom_values && sum.add(&delta).is_ok();
    sum.counter_reset_hint = CounterResetHint::Unknown;
    Ok((is_added && fits(&sum) && sum.validate().is_ok()).then_some(sum))
}
