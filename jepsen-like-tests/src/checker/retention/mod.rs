//! Checks deletions, retention and limits. What was deleted or has expired must be gone and stay gone, and nothing else
//! may be gone. No tenant may have more active series than its limit, and quota that was freed must be usable.

mod orders;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashSet};

use super::Violation;
use crate::history::{Action, Kept, Operation};
use crate::retention::{
    ARCHIVE, DAY_MS, Extent, KEPT, MIN_MONTHS_RETENTION_MS, MIN_RETENTION_MS, Sample, min_refilled, tenant_of,
};
use orders::{Orders, Time};

/// The maximum error of the cluster's clocks. A sample that is inside the retention by at least this margin must not
/// have expired.
const CLOCKS_MS: i64 = 5 * 60_000;

/// Checks everything that nodes returned for the tenants of the retention workload. Also returns how many samples had
/// to be gone.
pub fn check_retention(history: &[Operation]) -> (Vec<Violation>, u64) {
    let orders = Orders::of(history);
    let has_archive = history
        .iter()
        .any(|operation| operation.action.is_local_retention());
    let mut violations = Vec::new();
    for operation in history {
        if let Action::Kept(kept) = &operation.action {
            let ended_us = operation.time_us;
            let reading = Reading {
                orders: &orders,
                kept,
                ended_us,
                has_archive,
            };
            violations.extend(reading.surplus());
            violations.extend(reading.repeated());
            violations.extend(reading.vanished());
            violations.extend(reading.limit());
        }
    }
    let is_deleted = |(sample, times): &(&Sample, &Vec<Time>)| {
        times
            .iter()
            .all(|time| orders.is_deleted(**sample, *time, u64::MAX))
    };
    (
        violations,
        orders.written.iter().filter(is_deleted).count() as u64,
    )
}

/// One response, with all requests that were sent before, during and after it.
struct Reading<'a> {
    orders: &'a Orders<'a>,
    kept: &'a Kept,
    ended_us: u64,
    has_archive: bool,
}

impl Reading<'_> {
    /// Reports returned samples that nobody had sent, or that were deleted after each time that they were sent.
    fn surplus(&self) -> impl Iterator<Item = Violation> {
        let Kept { node, began_us, .. } = *self.kept;
        self.kept.samples.iter().filter_map(move |&sample| {
            let times = self.orders.written.get(&sample).into_iter().flatten();
            let mut times = times.filter(|time| time.began_us <= self.ended_us).peekable();
            if times.peek().is_none() {
                return Some(Violation::Strange { node, sample });
            }
            let is_deleted = times.all(|time| self.orders.is_deleted(sample, *time, began_us));
            is_deleted.then_some(Violation::Undeleted { node, sample })
        })
    }

    /// Series that are listed twice or have a timestamp twice.
    fn repeated(&self) -> impl Iterator<Item = Violation> {
        let mut listed = HashSet::new();
        let mut read = HashSet::new();
        let mut twice: BTreeSet<u32> = BTreeSet::new();
        twice.extend(self.kept.listed.iter().filter(|series| !listed.insert(**series)));
        let samples = self.kept.samples.iter();
        let again = samples.filter(|sample| !read.insert((sample.series, sample.timestamp_ms)));
        twice.extend(again.map(|sample| sample.series));
        let node = self.kept.node;
        twice
            .into_iter()
            .map(move |series| Violation::Twice { node, series })
    }

    /// Reports acknowledged samples that are missing although no deletion and no retention can have removed them.
    fn vanished(&self) -> impl Iterator<Item = Violation> {
        let Kept { node, began_us, .. } = *self.kept;
        let found: BTreeSet<&Sample> = self.kept.samples.iter().collect();
        let is_missing = move |(&sample, times): (&Sample, &Vec<Time>)| {
            let had_to_stay = |time: &Time| {
                time.is_acked_by(began_us)
                    && !self.orders.may_be_deleted(sample, time.began_us, self.ended_us)
                    && !self.yields_to_archived(sample, *time, &found)
            };
            let is_missing = self.covers(sample) && !found.contains(&sample) && times.iter().any(had_to_stay);
            is_missing.then_some(Violation::Vanished { node, sample })
        };
        self.orders.written.iter().filter_map(is_missing)
    }

    /// Whether this sample may be hidden by an archived sample with the same timestamp, which the read returned
    /// instead. An import isn't checked for conflicts with the archive. So the import is acknowledged, although reads
    /// keep returning the archived sample.
    fn yields_to_archived(&self, sample: Sample, written: Time, found: &BTreeSet<&Sample>) -> bool {
        let [lowest, highest] = [0, u64::MAX].map(|bits| Sample { bits, ..sample });
        let rivals = found.range::<Sample, _>(lowest..=highest);
        let mut times = rivals
            .filter_map(|rival| self.orders.written.get(*rival))
            .flatten();
        self.has_archive
            && sample.timestamp_ms < self.kept.at_ms - DAY_MS
            && times.any(|rival| !written.is_acked_by(rival.began_us))
    }

    /// Whether the read asked for a sample, and no retention can have hidden it.
    fn covers(&self, sample: Sample) -> bool {
        let extent = &self.kept.extent;
        let tenant = tenant_of(sample.series);
        let is_selected = match extent {
            Extent::All => true,
            Extent::Series(series) => series.contains(&sample.series),
            Extent::Active => sample.is_active(self.kept.at_ms),
        };
        let retention_ms = match (tenant, extent) {
            (KEPT, _) => MIN_RETENTION_MS,
            // No retention hides this tenant's samples in the final read. Each shortened retention was raised again
            // before that read, and none was made permanent.
            (ARCHIVE, Extent::All) => return true,
            _ => MIN_MONTHS_RETENTION_MS,
        };
        is_selected && sample.timestamp_ms >= self.kept.at_ms - retention_ms + CLOCKS_MS
    }

    fn limit(&self) -> Option<Violation> {
        let Kept {
            node,
            began_us,
            at_ms,
            ..
        } = *self.kept;
        let is_last = self.kept.extent == Extent::All;
        // Don't count a series that may have been deleted during the read. Shards are read one after another, so its
        // quota may have gone to another series that was read later.
        let counts = |sample: &&Sample| {
            sample.is_active(at_ms)
                && (is_last || !self.orders.may_be_deleted(**sample, began_us, self.ended_us))
        };
        let active = self
            .kept
            .samples
            .iter()
            .filter(counts)
            .map(|sample| sample.series);
        let series = active.collect::<BTreeSet<u32>>().len() as u64;
        if let Some(max) = self.orders.max_series.filter(|max| series > *max) {
            return Some(Violation::OverLimit { node, series, max });
        }
        let max = self
            .orders
            .refilled
            .filter(|max| is_last && series < min_refilled(*max))?;
        Some(Violation::QuotaLost { node, series, max })
    }
}
