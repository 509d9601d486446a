//! Generated series for `anomaly_score`, all of the metric `watched`.

use std::f64::consts::TAU;
use std::ops::Range;

use anyhow::{Result, anyhow};

use super::queries::DAY_S;
use crate::random::Random;
use crate::tenant::Tenant;
use crate::wire::{encode_labels, put_series};

/// One in this many series becomes unusually high at some time, and stays high.
pub(super) const UNUSUAL_ONE_IN: usize = 1_000;
const SAMPLES_PER_REQUEST: usize = 120_000;
const SCRAPES_PER_REQUEST: usize = 480;

/// Gauges with a daily pattern and noise.
pub(super) struct Gauges {
    labels: Vec<Vec<u8>>,
    interval_s: i64,
    unusual_from_s: i64,
}

impl Gauges {
    pub(super) fn new(series: u32, interval_s: i64, unusual_from_s: i64) -> Gauges {
        let labels = |number: u32| {
            let instance = format!("host-{}", number / 100);
            let queue = (number % 100).to_string();
            encode_labels([
                ("__name__", "watched"),
                ("instance", &instance),
                ("job", "app"),
                ("queue", &queue),
            ])
        };
        Gauges {
            labels: (0..series).map(labels).collect(),
            interval_s,
            unusual_from_s,
        }
    }

    /// Writes the samples after `from_s` and up to `to_s`, over two connections.
    pub(super) fn write(&self, tenant: &Tenant, from_s: i64, to_s: i64) -> Result<()> {
        let scrapes = from_s / self.interval_s + 1..=to_s / self.interval_s;
        let times: Vec<i64> = scrapes.map(|scrape| scrape * self.interval_s).collect();
        let half = self.labels.len() / 2;
        std::thread::scope(|scope| {
            let other = scope.spawn(|| self.write_some(tenant, 0..half, &times));
            self.write_some(tenant, half..self.labels.len(), &times)?;
            other.join().map_err(|_| anyhow!("a sender panicked"))?
        })
    }

    fn write_some(&self, tenant: &Tenant, series: Range<usize>, times: &[i64]) -> Result<()> {
        let numbers = series.collect::<Vec<_>>();
        let mut request = Vec::new();
        for times in times.chunks(SCRAPES_PER_REQUEST) {
            let daily = |time_s: &i64| 1.0 + 0.3 * (TAU * (time_s % DAY_S) as f64 / DAY_S as f64).sin();
            let pattern: Vec<f64> = times.iter().map(daily).collect();
            for numbers in numbers.chunks((SAMPLES_PER_REQUEST / times.len()).min(10_000)) {
                request.clear();
                for &number in numbers {
                    let mut random = Random::new((number as u64) << 32 ^ times[0] as u64);
                    let level = 200.0 + (number % 997) as f64;
                    let samples = times.iter().zip(&pattern).map(|(&time_s, pattern)| {
                        let is_unusual = time_s > self.unusual_from_s && number % UNUSUAL_ONE_IN == 0;
                        let noise = 0.1 * (random.unit() - random.unit());
                        let value = level * (pattern + noise) + if is_unusual { 10_000.0 } else { 0.0 };
                        (time_s * 1_000, value.round())
                    });
                    put_series(&mut request, &self.labels[number], samples);
                }
                tenant.write(&request)?;
            }
        }
        Ok(())
    }
}
