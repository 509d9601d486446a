//! Sends recorded pages by remote write, as the history of many hosts.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context as _, Result};

use super::targets::instance;
use crate::load::{REQUEST_TIMEOUT, post};
use crate::random::Random;
use crate::wire::{encode_labels, put_series};

/// The number of scrapes in a request, which covers ten minutes. All hosts are sent for one such period before the
/// next, because Prometheus refuses samples that are an hour older than its newest sample.
const SCRAPES_PER_REQUEST: usize = 40;

/// The samples on the pages of one exporter.
#[derive(Debug)]
pub struct Recording {
    /// The value of each series on each page. It is NaN where the page lacks the series.
    series: BTreeMap<BTreeMap<String, String>, Vec<f64>>,
}

impl Recording {
    /// Parses pages, and adds the label `job`. Values that are NaN are left out, because VictoriaMetrics drops them.
    pub fn parse(job: &str, pages: &[String]) -> Result<Recording> {
        let mut series: BTreeMap<BTreeMap<String, String>, Vec<f64>> = BTreeMap::new();
        for (number, page) in pages.iter().enumerate() {
            let samples =
                quorate_ingest::parse_text(page, 0).with_context(|| format!("page {number} of {job}"))?;
            for sample in samples.iter().filter(|sample| !sample.value.is_nan()) {
                let pairs = sample.label_pairs().filter(|(_, value)| !value.is_empty());
                let mut labels: BTreeMap<String, String> = pairs
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
                    .collect();
                labels.insert("job".to_owned(), job.to_owned());
                series
                    .entry(labels)
                    .or_insert_with(|| vec![f64::NAN; pages.len()])[number] = sample.value;
            }
        }
        Ok(Recording { series })
    }

    /// How many series there are on all pages together.
    pub fn series(&self) -> usize {
        self.series.len()
    }
}

/// A history in which each host runs all recorded exporters.
///
/// Host `n` begins at page `n`, so that no two hosts have the same samples at the same time. The recordings therefore
/// need `hosts + scrapes - 1` pages.
#[derive(Debug)]
pub struct Replay {
    /// The recordings of the exporters that each host runs.
    pub recordings: Vec<Recording>,
    /// The number of hosts.
    pub hosts: usize,
    /// The number of samples of each series.
    pub scrapes: usize,
    /// When the first interval begins, milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// The scrape interval, in milliseconds.
    pub interval_ms: i64,
}

impl Replay {
    /// Sends the whole history to a `host:port`, and returns the number of samples.
    pub fn send(&self, target: &str) -> Result<u64> {
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(REQUEST_TIMEOUT))
            .http_status_as_error(false);
        let agent: ureq::Agent = config.build().into();
        let url = format!("http://{target}/api/v1/write");
        let mut encoder = snap::raw::Encoder::new();
        let mut sent = 0;
        for from in (0..self.scrapes).step_by(SCRAPES_PER_REQUEST) {
            let to = self.scrapes.min(from + SCRAPES_PER_REQUEST);
            for host in 0..self.hosts {
                let (body, samples) = self.request(host, from..to);
                post(&agent, &url, &encoder.compress_vec(&body)?)?;
                sent += samples;
            }
        }
        Ok(sent)
    }

    /// A `WriteRequest` with some scrapes of a host, and the number of its samples.
    fn request(&self, host: usize, scrapes: Range<usize>) -> (Vec<u8>, u64) {
        let mut body = Vec::new();
        let mut count = 0;
        let name = instance(host);
        let mut random = Random::new(host as u64);
        for recording in &self.recordings {
            // Scrapers give each target its own offset within the interval.
            let first_ms = self.start_ms + random.below(self.interval_ms.unsigned_abs()) as i64;
            for (labels, values) in &recording.series {
                let sample = |scrape: usize| {
                    let value = *values.get(host + scrape).filter(|value| !value.is_nan())?;
                    Some((first_ms + scrape as i64 * self.interval_ms, value))
                };
                let samples: Vec<(i64, f64)> = scrapes.clone().filter_map(sample).collect();
                if samples.is_empty() {
                    continue;
                }
                let mut labels: BTreeMap<&str, &str> = labels
                    .iter()
                    .map(|(name, value)| (name.as_str(), value.as_str()))
                    .collect();
                labels.insert("instance", &name);
                count += samples.len() as u64;
                put_series(&mut body, &encode_labels(labels), samples.into_iter());
            }
        }
        (body, count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_begins_a_page_later_and_gaps_stay_gaps() {
        let pages = ["a{empty=\"\"} 1.5\nb 7\nc NaN\n", "a 2.5\n", "a 3.5\n"].map(str::to_owned);
        let recording = Recording::parse("node", &pages).unwrap();
        assert_eq!(recording.series(), 2);
        let replay = Replay {
            recordings: vec![recording],
            hosts: 2,
            scrapes: 2,
            start_ms: 0,
            interval_ms: 15_000,
        };
        let sent = |host: usize| {
            let (body, samples) = replay.request(host, 0..2);
            let has = |value: f64| body.windows(8).any(|bytes| bytes == value.to_le_bytes());
            (samples, [1.5, 2.5, 3.5, 7.0].map(has))
        };
        assert_eq!(sent(0), (3, [true, true, false, true]));
        assert_eq!(sent(1), (2, [false, true, true, false]));
    }
}
