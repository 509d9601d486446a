//! Reads the samples that earlier owners of a target have stored.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashSet;
use quorate_series::{Labels, STALE_NAN_BITS};

use super::ScrapeLoop;
use super::retry::{StoreError, retry};
use crate::backend::Stored;
use crate::samples::{KEPT, Sampler, UP};

/// The search for the last stored cycle goes back by four intervals plus this time, which is the default lookback of
/// queries.
const LOOKBACK_MS: i64 = 300_000;

impl ScrapeLoop {
    pub(super) async fn load_last_cycle(&mut self, limit: Duration) -> Result<(), StoreError> {
        let up = self.target.series(UP);
        let now_ms = self.shared.backend.now_ms();
        let span_ms = (now_ms - 4 * self.target.interval_ms - LOOKBACK_MS, now_ms);
        let found = self.read(&up, span_ms, limit).await?;
        let Some(mut last) = found.into_iter().find(|stored| stored.labels == up) else {
            return Ok(());
        };
        // If the last sample isn't at the start of one of this target's cycles, another target with the same labels
        // wrote it. Prefer a recent cycle of this target. If there is no such cycle, this target may be replacing the
        // other target, so the other target's sample is used.
        if !self.target.is_cycle_start(last.time_ms) {
            let newest_ms = self.target.cycle_ms(last.time_ms);
            for cycle_ms in [0, 1, 2].map(|cycles| newest_ms - cycles * self.target.interval_ms) {
                let found = self.read(&up, (cycle_ms, cycle_ms), limit).await?;
                if let Some(own) = found.into_iter().find(|stored| stored.labels == up) {
                    last = own;
                    break;
                }
            }
        }
        if Some(last.time_ms) != self.last_ms {
            self.last_ms = is_alive(&last).then_some(last.time_ms);
            self.live = None;
        }
        Ok(())
    }

    /// Returns the series of the last stored cycle up to `until_ms`, without the report series. If it is uncertain
    /// which series these are, the result is empty. That is the safer choice: a missing stale marker only ends a series
    /// some minutes late, but a wrong marker leaves a gap in a graph.
    pub(super) async fn live_series(
        &self,
        sampler: &Sampler,
        until_ms: i64,
        limit: Duration,
    ) -> Arc<HashSet<Labels>> {
        if let Some(live) = &self.live {
            return live.clone();
        }
        let found = self.last_samples(until_ms, limit).await.unwrap_or_default();
        let kept = self.target.series(KEPT);
        let Some(kept) = found.iter().find(|stored| stored.labels == kept) else {
            return Arc::default();
        };
        let of_cycle = found
            .iter()
            .filter(|stored| stored.time_ms == kept.time_ms && is_alive(stored));
        let live: HashSet<Labels> = of_cycle
            .map(|stored| stored.labels.clone())
            .filter(|series| !sampler.report.contains(series))
            .collect();
        // If there are more series than the scrape kept, a rule or another target has written at the same timestamp. It
        // is then unknown which series belong to this target.
        if live.len() as f64 <= kept.value {
            Arc::new(live)
        } else {
            Arc::default()
        }
    }

    /// Returns the last sample of each series with the target's `job` and `instance`, between the last known cycle and
    /// `until_ms`. If another target with the same labels runs beside this one, only the samples of one of this
    /// target's own cycles are returned.
    async fn last_samples(&self, until_ms: i64, limit: Duration) -> Result<Vec<Stored>, StoreError> {
        let origin = self
            .target
            .labels
            .filter(|name| name == b"job" || name == b"instance");
        let kept = self.target.series(KEPT);
        let last_ms = self.last_ms.unwrap_or(until_ms);
        let from_ms = last_ms.min(until_ms);
        let to_ms = last_ms.max(until_ms);
        let found = self.read(&origin, (from_ms, to_ms), limit).await?;
        let is_of_other = found
            .iter()
            .any(|stored| stored.labels == kept && !self.target.is_cycle_start(stored.time_ms));
        // This target takes over the series of a target that it replaces, but not the series of a target that runs
        // beside it.
        if !is_of_other || (!self.target.is_cycle_start(last_ms) && !self.shares_labels()) {
            return Ok(found);
        }
        for cycle_ms in [to_ms, from_ms] {
            if self.target.is_cycle_start(cycle_ms) && self.has(&kept, cycle_ms, limit).await? {
                return self.read(&origin, (cycle_ms, cycle_ms), limit).await;
            }
        }
        Ok(Vec::new())
    }

    /// Whether a series has a sample in a cycle.
    pub(super) async fn has(
        &self,
        series: &Labels,
        cycle_ms: i64,
        limit: Duration,
    ) -> Result<bool, StoreError> {
        let found = self.read(series, (cycle_ms, cycle_ms), limit).await?;
        Ok(found.iter().any(|stored| stored.labels == *series))
    }

    async fn read(
        &self,
        labels: &Labels,
        span_ms: (i64, i64),
        limit: Duration,
    ) -> Result<Vec<Stored>, StoreError> {
        let read = || async {
            let _permit = self.shared.reads.acquire().await;
            self.shared.backend.read(&self.key, labels, span_ms).await
        };
        retry(limit, read).await
    }
}

fn is_alive(stored: &Stored) -> bool {
    stored.value.to_bits() != STALE_NAN_BITS
}
