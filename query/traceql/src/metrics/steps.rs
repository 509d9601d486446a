//! Divides a time range into steps, as Tempo does.

use std::time::Duration;

use quorate_attribute::Window;
use serde::{Deserialize, Serialize};

use super::error::MetricsError;
use crate::limits::MAX_STEPS;

const MILLISECOND_NS: u64 = 1_000_000;
const SECOND_NS: u64 = 1_000_000_000;
/// The default step is chosen so that a series has about this many samples or more, unless the range is too short for
/// that.
const DEFAULT_SAMPLES: u64 = 240;
/// The units to which a default step is rounded, in seconds.
const ROUND_STEPS: [u64; 6] = [3_600, 300, 60, 15, 5, 1];
/// For a range shorter than a minute, the default step is a multiple of this.
const SHORT_STEP_NS: u64 = 50 * MILLISECOND_NS;

/// The time that each sample covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// The whole range, for an instant query.
    Whole,
    /// A round duration that suits the range.
    Default,
    /// A fixed length, in nanoseconds.
    Nanoseconds(u64),
}

/// Consecutive intervals. Each includes its end and not its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Steps {
    pub(super) start_ns: u64,
    /// The length of a step, which is above 0.
    pub(super) step_ns: u64,
    pub(super) count: u32,
}

impl Steps {
    /// Divides a range into steps. Steps end at multiples of their length, so that the samples stay the same when the
    /// range moves. The first step ends at or before `start_ns`. A step that ends after `complete_ns` is left out.
    pub(super) fn new(
        start_ns: u64,
        end_ns: u64,
        step: Step,
        complete_ns: u64,
    ) -> Result<Steps, MetricsError> {
        let range_ns = end_ns.saturating_sub(start_ns);
        let step_ns = match step {
            Step::Default => default_step_ns(range_ns),
            Step::Nanoseconds(step_ns) if range_ns > 0 => step_ns,
            _ => {
                return Ok(Steps {
                    start_ns,
                    step_ns: range_ns.max(1),
                    count: u32::from(range_ns > 0),
                });
            }
        };
        if step_ns == 0 || range_ns / step_ns > MAX_STEPS as u64 {
            let min_ms = range_ns.div_ceil(MAX_STEPS as u64 * MILLISECOND_NS);
            return Err(MetricsError::Steps(Duration::from_millis(min_ms)));
        }
        let first = (start_ns / step_ns).saturating_sub(1);
        let last = end_ns.div_ceil(step_ns).min(complete_ns / step_ns);
        Ok(Steps {
            start_ns: first * step_ns,
            step_ns,
            count: if range_ns == 0 {
                0
            } else {
                last.saturating_sub(first) as u32
            },
        })
    }

    /// Returns the window in which a span must start in order to be counted.
    pub(super) fn window(self) -> Window {
        Window {
            start_ns: self.start_ns.saturating_add(1),
            end_ns: self.start_ns + u64::from(self.count) * self.step_ns,
        }
    }

    /// The step of a time within the [window](Steps::window).
    pub(super) fn step_of(self, time_ns: u64) -> u32 {
        ((time_ns - self.start_ns - 1) / self.step_ns) as u32
    }

    /// The time of a step's sample.
    pub(super) fn end_ns(self, step: usize) -> u64 {
        self.start_ns + (step as u64 + 1) * self.step_ns
    }
}

fn default_step_ns(range_ns: u64) -> u64 {
    let wanted_ns = range_ns / DEFAULT_SAMPLES;
    let unit_ns = if range_ns < 60 * SECOND_NS {
        SHORT_STEP_NS
    } else {
        let mut units_ns = ROUND_STEPS.iter().map(|seconds| seconds * SECOND_NS);
        units_ns.find(|unit_ns| *unit_ns < wanted_ns).unwrap_or(SECOND_NS)
    };
    (wanted_ns / unit_ns).max(1) * unit_ns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_step_is_round() {
        for (range_s, step_ms) in [
            (1, 50),
            (59, 200),
            (60, 1_000),
            (900, 3_000),
            (3_600, 15_000),
            (6 * 3_600, 60_000),
            (86_400, 300_000),
            (7 * 86_400, 2_400_000),
            (30 * 86_400, 10_800_000),
        ] {
            assert_eq!(
                default_step_ns(range_s * SECOND_NS),
                step_ms * MILLISECOND_NS,
                "{range_s}"
            );
        }
    }
}
