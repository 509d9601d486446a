//! The samples of the retention workload, which writes and deletes samples during faults. The samples are floats and
//! native histograms. A write is called a *page*, and each value is a pure function of its page and its series, so that
//! a history needn't hold values. The samples belong to tenants that no other workload reads or writes.
//!
//! A series is identified by a number. That number divided by 100 is its *pod*, which decides its tenant and, except in
//! the tenant `KEPT`, its shard.

use std::ops::Range;
use std::time::Duration;

use quorate_client::{BucketSpan, Histogram, LabelSet, Series, SeriesData, histogram};
use serde::{Deserialize, Serialize};

/// The tenant whose series get samples all the time, some of which are deleted. Its retention changes.
pub const KEPT: &str = "kept";
/// The tenant with months of short-lived series. Its retention changes.
pub const ARCHIVE: &str = "archive";
/// A tenant like [`ARCHIVE`] that also calls `clean_tombstones`, after which a shorter retention can't be undone.
pub const CLEANED: &str = "cleaned";
/// The tenant with a limit of series.
pub const LIMITED: &str = "limited";
/// All tenants of the retention workload.
pub const TENANTS: [&str; 4] = [KEPT, ARCHIVE, CLEANED, LIMITED];

/// The number of series of [`KEPT`]. In all tenants, every second series holds histograms.
pub const SERIES: u32 = 12;
/// The pods of [`ARCHIVE`].
pub const ARCHIVE_PODS: Range<u32> = 4..64;
/// The pods of [`CLEANED`].
pub const CLEANED_PODS: Range<u32> = 64..104;
/// The first pod of [`LIMITED`].
pub const LIMITED_PODS: u32 = 200;
/// The maximum number of series in a pod.
const POD: u32 = 100;

/// A day.
pub const DAY_MS: i64 = 24 * 3_600_000;
/// The shortest retention that [`KEPT`] gets.
pub const MIN_RETENTION_MS: i64 = 3_600_000;
/// The shortest retention that the other tenants get.
pub const MIN_MONTHS_RETENTION_MS: i64 = 10 * DAY_MS;
/// A series with a sample that is younger than this is certainly active, because an activity span lasts 2 h 20 min.
pub const ACTIVE_MS: i64 = 2 * 3_600_000;
/// A series whose samples are this old is certainly inactive, because that is more than two activity spans.
pub const INACTIVE_MS: i64 = 6 * 3_600_000;

/// How long after its response a request may still take effect. Nodes retry a part at other leaders, and an abandoned
/// attempt may still be on its way to a paused node. A late write stores samples again after a deletion, and a late
/// deletion may remove samples that were written since. This duration is longer than a request's timeout and a pause
/// together.
pub const LATE: Duration = Duration::from_secs(20);
/// A response that arrives within this time proves that no attempt of the request timed out.
pub const PROMPT: Duration = Duration::from_millis(1_500);

/// The pod of a series.
pub fn pod_of(series: u32) -> u32 {
    series / POD
}

/// Returns the first `count` series of a pod.
pub fn series_of_pod(pod: u32, count: u32) -> Range<u32> {
    pod * POD..pod * POD + count.min(POD)
}

/// The tenant of a series.
pub fn tenant_of(series: u32) -> &'static str {
    match pod_of(series) {
        0 => KEPT,
        pod if ARCHIVE_PODS.contains(&pod) => ARCHIVE,
        pod if CLEANED_PODS.contains(&pod) => CLEANED,
        _ => LIMITED,
    }
}

/// Returns the minimum number of series that must be accepted under the limit `max_series`. The cluster may begin to
/// refuse series at 95 % of the limit.
pub fn min_refilled(max_series: u64) -> u64 {
    max_series * 95 / 100
}

/// The selector of these series.
pub fn selector_of(series: &[u32]) -> String {
    let numbers: Vec<String> = series.iter().map(u32::to_string).collect();
    format!("{{number=~\"{}\"}}", numbers.join("|"))
}

/// One write request. It has one sample for each of its series, all with the same timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// A number that distinguishes the page from all others, even from those with the same timestamp.
    pub number: u64,
    /// The series, all of one tenant.
    pub series: Vec<u32>,
    /// The timestamp of every sample, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// Whether the page may be older than the out-of-order window allows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub backfill: bool,
}

/// A deletion of samples.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// The series, all of one tenant.
    pub series: Vec<u32>,
    /// The first timestamp to delete.
    pub start_ms: i64,
    /// The last timestamp to delete.
    pub end_ms: i64,
}

/// A request to a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Samples to store.
    Write(Page),
    /// Samples to delete.
    Delete(Deletion),
    /// Samples that reach the end of their retention. This order counts as acknowledged once a read no longer returns
    /// the samples. The checker treats it as a deletion, so it may be recorded only if the shards' removal time is far
    /// enough ahead that the samples can't reappear.
    Expire(Deletion),
    /// How many series [`LIMITED`] may have.
    MaxSeries(u64),
    /// How long samples are kept.
    Retention {
        /// The tenant. `None` sets the default retention.
        tenant: Option<String>,
        /// The retention in milliseconds. `None` gives the tenant the default.
        ms: Option<u64>,
    },
    /// How long a signal stays on the nodes' disks.
    LocalRetention {
        /// The name of the limit.
        limit: String,
        /// The value of the limit, in milliseconds.
        ms: u64,
    },
    /// [`CLEANED`] calls `clean_tombstones`.
    Clean,
    /// Samples to read.
    Read(Extent),
    /// Records that all active series of [`LIMITED`] were deleted, and that the tenant now sends as many series as this
    /// limit allows.
    Refill(u64),
}

/// What a read asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Extent {
    /// All samples of all tenants. They are read once the data has stopped changing.
    All,
    /// The samples that make series of [`LIMITED`] active.
    Active,
    /// All samples of these series of one tenant.
    Series(Vec<u32>),
}

/// A sample, in the form in which the checker compares it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sample {
    /// The series.
    pub series: u32,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The bits of a float, or of a histogram's sum. A histogram whose other fields don't match its sum gets
    /// [`UNWRITTEN_BITS`].
    pub bits: u64,
}

/// Bits that no written sample has.
pub const UNWRITTEN_BITS: u64 = u64::MAX;

impl Sample {
    /// Whether the sample makes its series count for the limit of [`LIMITED`] at `now_ms`.
    pub fn is_active(self, now_ms: i64) -> bool {
        tenant_of(self.series) == LIMITED && self.timestamp_ms > now_ms - ACTIVE_MS
    }
}

impl Page {
    /// Whether the page belongs to [`ARCHIVE`] or [`CLEANED`].
    pub fn is_short_lived(&self) -> bool {
        let tenant = self.series.first().copied().map(tenant_of);
        matches!(tenant, Some(ARCHIVE | CLEANED))
    }

    /// Returns the samples that the page writes.
    pub fn samples(&self) -> impl Iterator<Item = Sample> {
        // The value is a finite number between 2 and 4, whose bits encode the page and the series.
        let bits =
            |series: u32| 0x4000 << 48 | (self.number & 0xff_ffff_ffff) << 8 | u64::from(series & 0xff);
        self.series.iter().map(move |series| Sample {
            series: *series,
            timestamp_ms: self.timestamp_ms,
            bits: bits(*series),
        })
    }

    /// Returns the page's samples as series for a client to write.
    pub fn to_series(&self) -> Vec<Series> {
        let series = |sample: Sample| {
            let mut series =
                Series::new(format!("kept_{}", sample.series % 3)).label("number", sample.series.to_string());
            // The series of a pod share the label `instance`, which puts them on one shard.
            if tenant_of(sample.series) != KEPT {
                series = series.label("instance", format!("pod-{}", pod_of(sample.series)));
            }
            match sample.series % 2 {
                0 => series.push(sample.timestamp_ms, f64::from_bits(sample.bits)),
                _ => series.push_histogram(histogram_of(sample.timestamp_ms, sample.bits)),
            }
            series
        };
        self.samples().map(series).collect()
    }
}

impl Deletion {
    /// Creates a deletion of all samples of `series`.
    pub fn whole(series: impl IntoIterator<Item = u32>) -> Deletion {
        Deletion {
            series: series.into_iter().collect(),
            start_ms: i64::MIN,
            end_ms: i64::MAX,
        }
    }

    /// Whether the deletion covers the sample of `series` at `timestamp_ms`.
    pub fn takes(&self, series: u32, timestamp_ms: i64) -> bool {
        (self.start_ms..=self.end_ms).contains(&timestamp_ms) && self.series.contains(&series)
    }
}

/// Converts a series that a node returned to samples. Returns `None` if its labels contain no series number.
pub fn read(data: &SeriesData) -> Option<Vec<Sample>> {
    let series = number_of(&data.labels)?;
    let numbers = data.samples().map(|sample| Sample {
        series,
        timestamp_ms: sample.timestamp_ms,
        bits: sample.value.to_bits(),
    });
    let histograms = data.histograms.iter().map(|found| {
        let bits = found.sum.unwrap_or_default().to_bits();
        // Histograms are compared as bytes, so that different zeros and NaNs don't count as equal.
        let same =
            |other: Histogram| prost::Message::encode_to_vec(&other) == prost::Message::encode_to_vec(found);
        Sample {
            series,
            timestamp_ms: found.timestamp,
            bits: if same(histogram_of(found.timestamp, bits)) {
                bits
            } else {
                UNWRITTEN_BITS
            },
        }
    });
    Some(numbers.chain(histograms).collect())
}

/// Returns the number of the series that has these labels.
pub fn number_of(labels: &LabelSet) -> Option<u32> {
    labels.get("number")?.parse().ok()
}

/// Returns a histogram whose layout and buckets depend on its sum, in the form in which nodes return histograms.
fn histogram_of(timestamp_ms: i64, bits: u64) -> Histogram {
    let page = bits >> 8 & 0xffff;
    let length = 1 + (bits >> 8) % 5;
    let counts: Vec<f64> = (0..length).map(|bucket| (page % 100 + bucket) as f64).collect();
    let zero_count = (page % 3) as f64;
    Histogram {
        count: Some(histogram::Count::CountFloat(
            counts.iter().sum::<f64>() + zero_count,
        )),
        sum: Some(f64::from_bits(bits)),
        schema: (page % 4) as i32,
        zero_threshold: 0.001,
        zero_count: Some(histogram::ZeroCount::ZeroCountFloat(zero_count)),
        positive_spans: vec![BucketSpan {
            offset: -2,
            length: length as u32,
        }],
        positive_counts: counts,
        timestamp: timestamp_ms,
        ..Histogram::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(samples: &[Sample]) -> SeriesData {
        let labels = [("number".to_owned(), samples[0].series.to_string())];
        let histograms = samples
            .iter()
            .map(|sample| histogram_of(sample.timestamp_ms, sample.bits));
        SeriesData {
            labels: labels.into_iter().collect(),
            histograms: histograms.collect(),
            ..SeriesData::default()
        }
    }

    #[test]
    fn every_bit_distinguishes_histograms() {
        for number in 1..50 {
            let page = Page {
                number,
                series: vec![3],
                timestamp_ms: 7,
                backfill: false,
            };
            let sent: Vec<Sample> = page.samples().collect();
            let mut data = data(&sent);
            assert_eq!(read(&data), Some(sent));
            let sum = data.histograms[0].sum.unwrap();
            assert!(sum.is_finite() && sum.fract() != 0.0);
            data.histograms[0].sum = Some(sum.round());
            assert_eq!(read(&data).unwrap()[0].bits, UNWRITTEN_BITS);
            data.histograms[0].sum = Some(sum);
            data.histograms[0].positive_counts[0] += 1.0;
            assert_eq!(read(&data).unwrap()[0].bits, UNWRITTEN_BITS);
        }
    }
}
