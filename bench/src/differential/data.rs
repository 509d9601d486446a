//! The data for the queries: an hour of a few dozen series, with gaps, resets and stale markers.

use anyhow::{Context as _, Result};

use crate::load::post;
use crate::random::Random;
use crate::wire;

/// The time between two samples, in milliseconds.
pub(super) const INTERVAL_MS: i64 = 15_000;
/// The number of samples of a series without gaps.
pub(super) const SAMPLES: usize = 240;
/// The stale marker, which Prometheus writes to end a series when its target goes away.
const STALE: u64 = 0x7ff0_0000_0000_0002;
/// Counters start at this value and are reset at most once, to half of it, so that no extrapolation reaches zero.
const COUNTER_START: f64 = 2_097_152.0;
/// Upper bounds of the classic histogram.
const BOUNDS: [&str; 6] = ["0.1", "0.5", "1", "2.5", "10", "+Inf"];

/// A series and its samples: time (milliseconds since the Unix epoch) and value.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) labels: Vec<(String, String)>,
    pub(super) samples: Vec<(i64, f64)>,
}

/// All series, from `start_ms` on. The same arguments give the same data.
pub(super) fn generate(seed: u64, start_ms: i64) -> Vec<Series> {
    let mut random = Random::new(seed);
    let mut all = Vec::new();
    for job in ["api", "db", "web"] {
        for instance in ["a:1", "b:1", "c:2"] {
            let mut add = |name: &str, more: &[(&str, &str)], values: Vec<f64>, random: &mut Random| {
                let mut labels = vec![("__name__", name), ("instance", instance), ("job", job)];
                labels.extend_from_slice(more);
                labels.sort_unstable();
                let labels = labels.into_iter().map(|(n, v)| (n.to_owned(), v.to_owned()));
                all.push(Series {
                    labels: labels.collect(),
                    samples: scraped(values, start_ms, random),
                });
            };
            for code in ["200", "404", "500"] {
                let reset = random.below(2 * SAMPLES as u64) as usize;
                let values = counter(reset, &mut random);
                add("requests_total", &[("code", code)], values, &mut random);
            }
            for zone in ["north", "south"] {
                add("temperature", &[("zone", zone)], gauge(&mut random), &mut random);
            }
            add("odd", &[], odd(&mut random), &mut random);
            let up = (0..SAMPLES).map(|_| f64::from(u8::from(!random.percent(5))));
            let up = up.collect();
            add("up", &[], up, &mut random);
            let team = *random.pick(&["blue", "green"]);
            let version = *random.pick(&["1.0", "1.1", "2.0"]);
            add(
                "build_info",
                &[("team", team), ("version", version)],
                vec![1.0; SAMPLES],
                &mut random,
            );
            // All buckets are reset by the same restart.
            let reset = random.below(2 * SAMPLES as u64) as usize;
            let mut below = vec![0.0; SAMPLES];
            for bound in BOUNDS {
                let own = counter(reset, &mut random);
                below.iter_mut().zip(own).for_each(|(sum, own)| *sum += own);
                add("latency_bucket", &[("le", bound)], below.clone(), &mut random);
            }
        }
    }
    all
}

/// Assigns a scrape time to each value. No time is on a whole second, so that no window ends exactly at a sample. Some
/// scrapes fail, and after some failures the series gets a stale marker.
fn scraped(values: Vec<f64>, start_ms: i64, random: &mut Random) -> Vec<(i64, f64)> {
    let offset_ms = random.below(10) as i64 * 1_000 + 7;
    let mut samples = Vec::with_capacity(values.len());
    let mut gone = 0;
    for (at, value) in values.into_iter().enumerate() {
        let jitter_ms = random.below(4) as i64 * 1_000;
        let t = start_ms + at as i64 * INTERVAL_MS + offset_ms + jitter_ms;
        if gone > 0 {
            gone -= 1;
        } else if random.percent(1) {
            gone = random.below(30);
            if random.percent(50) {
                samples.push((t, f64::from_bits(STALE)));
            }
        } else {
            samples.push((t, value));
        }
    }
    samples
}

/// Returns the values of a counter that grows by whole numbers and sometimes pauses. It is reset at the sample with the
/// index `reset`, if there is one.
fn counter(reset: usize, random: &mut Random) -> Vec<f64> {
    let mut value = COUNTER_START;
    let mut next = |at| {
        if at == reset {
            value = COUNTER_START / 2.0;
        } else if random.percent(60) {
            value += random.below(50) as f64;
        }
        value
    };
    (0..SAMPLES).map(&mut next).collect()
}

/// Returns the values of a gauge. They are multiples of a quarter, so that sums are exact in any order.
fn gauge(random: &mut Random) -> Vec<f64> {
    (0..SAMPLES)
        .map(|_| random.below(400) as f64 / 4.0 - 50.0)
        .collect()
}

fn odd(random: &mut Random) -> Vec<f64> {
    let odd = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 0.0, 1e-100, 1234.5];
    let mut next = || {
        if random.percent(20) {
            *random.pick(&odd)
        } else {
            random.below(9) as f64 - 4.0
        }
    };
    (0..SAMPLES).map(|_| next()).collect()
}

/// Sends all series to a server. Each request holds a few minutes of every series, so that samples arrive roughly in
/// the order of real scrapes.
pub(super) fn send(series: &[Series], target: &str) -> Result<()> {
    const STEP: usize = 20;
    let agent = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .build()
        .into();
    let url = format!("http://{target}/api/v1/write");
    let longest = series.iter().map(|one| one.samples.len()).max().unwrap_or(0);
    let mut left: Vec<&[(i64, f64)]> = series.iter().map(|one| one.samples.as_slice()).collect();
    let start = left.iter().filter_map(|samples| samples.first()).map(|(t, _)| *t);
    let mut until = start.min().context("no samples")?;
    while left.iter().any(|samples| !samples.is_empty()) {
        until += STEP as i64 * INTERVAL_MS;
        let mut body = Vec::with_capacity(longest);
        for (one, left) in series.iter().zip(&mut left) {
            let (now, later) = left.split_at(left.partition_point(|(t, _)| *t < until));
            *left = later;
            if !now.is_empty() {
                let labels = one.labels.iter().map(|(n, v)| (n.as_str(), v.as_str()));
                wire::put_series(&mut body, &wire::encode_labels(labels), now.iter().copied());
            }
        }
        post(&agent, &url, &snap::raw::Encoder::new().compress_vec(&body)?)?;
    }
    Ok(())
}
