//! How busy a target is: its requests in flight and its recent latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// The weight of the old average when a new measurement follows immediately.
const AVERAGE_WEIGHT: f64 = 0.9;
/// The time after which the weight of a measurement has halved. The decay lets a slow target be tried again, so that
/// its recovery is noticed.
const HALF_LIFE_MS: f64 = 10_000.0;

#[derive(Debug, Clone, Default)]
pub(super) struct Load {
    in_flight: Arc<AtomicU32>,
    was_tried: bool,
    /// The moving average of the latency in seconds, and the time of its last update in milliseconds.
    latency: Option<(f64, u64)>,
}

impl Load {
    /// Counts a request as in flight until the returned guard is dropped.
    pub(super) fn begin(&mut self) -> InFlight {
        self.was_tried = true;
        self.in_flight.fetch_add(1, Relaxed);
        InFlight(Arc::new(Counted(self.in_flight.clone())))
    }

    pub(super) fn was_tried(&self) -> bool {
        self.was_tried
    }

    pub(super) fn in_flight(&self) -> u32 {
        self.in_flight.load(Relaxed)
    }

    pub(super) fn observe(&mut self, latency: Duration, now_ms: u64) {
        let measured_s = latency.as_secs_f64();
        let average_s = self.latency.map_or(measured_s, |(average_s, at_ms)| {
            let kept = AVERAGE_WEIGHT * decay(at_ms, now_ms);
            average_s * kept + measured_s * (1.0 - kept)
        });
        self.latency = Some((average_s, now_ms));
    }

    pub(super) fn latency_s(&self, now_ms: u64) -> Option<f64> {
        let (average_s, at_ms) = self.latency?;
        Some(average_s * decay(at_ms, now_ms))
    }
}

fn decay(since_ms: u64, now_ms: u64) -> f64 {
    (-(now_ms.saturating_sub(since_ms) as f64) / HALF_LIFE_MS).exp2()
}

/// A guard that counts one request as in flight until the guard's last clone is dropped. The count is lowered on drop,
/// and not when the outcome is reported, because a canceled caller never reports an outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct InFlight(Arc<Counted>);

#[derive(Debug)]
struct Counted(Arc<AtomicU32>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// All counters compare equal, because the counter is not part of a pick's value.
impl PartialEq for Counted {
    fn eq(&self, _: &Counted) -> bool {
        true
    }
}

impl Eq for Counted {}
