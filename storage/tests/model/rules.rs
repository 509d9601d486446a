//! The rules, written as plainly as possible.

use std::collections::{BTreeMap, BTreeSet};

use quorate_storage::{ACTIVITY_SPAN_MS, Limits, Quota, RejectReason};

use super::ops::{Delete, Write};
use super::value::{Value, same};

/// The model of a store's expected content and decisions.
#[derive(Default)]
pub struct Model {
    pub series: BTreeMap<(usize, usize), BTreeMap<i64, Value>>,
    /// The newest timestamp of each series. It is kept even when that sample has expired, because the out-of-order
    /// check needs it.
    newest: BTreeMap<(usize, usize), i64>,
    /// The oldest time that each series has had since it was last deleted completely.
    oldest: BTreeMap<(usize, usize), i64>,
    pub now_ms: i64,
    pub watermark_ms: i64,
    pub limits: Limits,
    /// The quotas of the current epoch, by tenant.
    pub quotas: BTreeMap<usize, u64>,
    /// The ids of the series that are not retired.
    pub ids: BTreeMap<(usize, usize), u64>,
    /// The last id of each retired series.
    pub retired: BTreeMap<(usize, usize), u64>,
    /// The last id that was assigned.
    last_id: u64,
    /// Spans in which a series was registered or got a sample.
    spans: BTreeMap<(usize, usize), BTreeSet<i64>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub stored: u64,
    pub duplicates: u64,
    pub rejected: BTreeMap<RejectReason, u64>,
}

impl Model {
    pub fn new() -> Self {
        Self {
            now_ms: i64::MIN / 2,
            watermark_ms: i64::MIN / 2,
            ..Self::default()
        }
    }

    pub fn advance(&mut self, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
        self.watermark_ms = self
            .watermark_ms
            .max(self.now_ms - self.limits.retention_ms as i64);
        for samples in self.series.values_mut() {
            *samples = samples.split_off(&self.watermark_ms);
        }
        let first = self.watermark_ms.div_euclid(ACTIVITY_SPAN_MS);
        self.spans.retain(|key, spans| {
            *spans = spans.split_off(&first);
            if spans.is_empty() {
                let id = self.ids.remove(key).unwrap();
                self.retired.insert(*key, id);
                self.series.remove(key);
                self.newest.remove(key);
                self.oldest.remove(key);
            }
            !spans.is_empty()
        });
    }

    fn span_of(t: i64) -> i64 {
        t.div_euclid(ACTIVITY_SPAN_MS)
    }

    /// Returns the id that a writer knows for a series, even if the series has since been retired.
    pub fn known_id(&self, key: (usize, usize)) -> Option<u64> {
        self.ids.get(&key).or_else(|| self.retired.get(&key)).copied()
    }

    pub fn write(&mut self, write: &Write) -> Counts {
        self.advance(write.now_ms);
        let mut counts = Counts::default();
        let sent: Vec<(usize, i64, Value)> = write
            .samples
            .iter()
            .copied()
            .filter(|(series, ..)| !self.is_stale(write, *series))
            .collect();
        for &(series, ..) in &sent {
            let key = (write.tenant, series);
            let full = self.ids.len() as u64 >= self.limits.max_series_per_shard;
            let room = !full && self.series_of(write.tenant) < self.quota_of(write.tenant);
            if !self.ids.contains_key(&key) && room {
                self.last_id += 1;
                self.ids.insert(key, self.last_id);
                self.spans.insert(key, [Self::span_of(self.now_ms)].into());
            }
        }
        // Within a part, floats count as sent before histograms.
        let is_float = |sample: &&(usize, i64, Value)| matches!(sample.2, Value::Float(_));
        let floats = sent.iter().filter(is_float);
        let histograms = sent.iter().filter(|sample| !is_float(sample));
        for &(series, timestamp_ms, value) in floats.chain(histograms) {
            match self.sample((write.tenant, series), timestamp_ms, value) {
                Ok(true) => counts.stored += 1,
                Ok(false) => counts.duplicates += 1,
                Err(reason) => *counts.rejected.entry(reason).or_default() += 1,
            }
        }
        counts
    }

    /// Whether a write names a series by an id that was retired.
    pub fn is_stale(&self, write: &Write, series: usize) -> bool {
        let key = (write.tenant, series);
        write.by_id && !self.ids.contains_key(&key) && self.retired.contains_key(&key)
    }

    /// Applies a sample, and returns whether it was new.
    fn sample(&mut self, key: (usize, usize), t: i64, value: Value) -> Result<bool, RejectReason> {
        if !self.ids.contains_key(&key) {
            let full = self.ids.len() as u64 >= self.limits.max_series_per_shard;
            return Err(if full {
                RejectReason::SeriesLimit
            } else {
                RejectReason::TenantSeriesLimit
            });
        }
        if t < self.watermark_ms {
            return Err(RejectReason::TooOld);
        }
        let samples = self.series.entry(key).or_default();
        match samples.get(&t) {
            Some(stored) if same(*stored, value) => return Ok(false),
            Some(_) => return Err(RejectReason::DuplicateTimestamp),
            None => {}
        }
        let newest = self.newest.get(&key).copied().unwrap_or(i64::MIN);
        if t < newest.saturating_sub_unsigned(self.limits.ooo_window_ms) {
            return Err(RejectReason::OutOfOrder);
        }
        if t > self.now_ms + self.limits.max_ahead_ms as i64 {
            return Err(RejectReason::TooFarAhead);
        }
        samples.insert(t, value);
        self.spans.entry(key).or_default().insert(Self::span_of(t));
        self.newest.insert(key, newest.max(t));
        let oldest = self.oldest.entry(key).or_insert(t);
        *oldest = t.min(*oldest);
        Ok(true)
    }

    fn series_of(&self, tenant: usize) -> u64 {
        self.ids.keys().filter(|id| id.0 == tenant).count() as u64
    }

    fn quota_of(&self, tenant: usize) -> u64 {
        match self.limits.quota_epoch {
            0 => u64::MAX,
            _ => self.quotas.get(&tenant).copied().unwrap_or(0),
        }
    }

    pub fn quota(&mut self, tenant: usize, quota: Quota) {
        if quota.epoch == self.limits.quota_epoch {
            let held = self.quotas.get(&tenant).copied();
            let held = held.unwrap_or_else(|| self.series_of(tenant));
            self.quotas.insert(tenant, held.max(quota.series));
        }
    }

    pub fn delete(&mut self, delete: &Delete) {
        self.advance(delete.now_ms);
        for series in &delete.series {
            let key = (delete.tenant, *series);
            let window = delete.start_ms..=delete.end_ms;
            let (Some(&oldest), Some(&newest)) = (self.oldest.get(&key), self.newest.get(&key)) else {
                continue;
            };
            if let Some(samples) = self.series.get_mut(&key) {
                samples.retain(|t, _| !window.contains(t));
            }
            if delete.start_ms <= oldest.max(self.watermark_ms) && delete.end_ms >= newest {
                self.newest.remove(&key);
                self.oldest.remove(&key);
            }
        }
    }
}
