//! Sends imported samples through the client's write stream, with a bounded number of messages in flight.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use anyhow::Context as _;
use quorate_client::{Client, Exemplar, Histogram, PendingWrite, Series, WriteResult, WriteStream};

/// The maximum number of float samples in one message.
const MESSAGE_SAMPLES: usize = 10_000;
/// The maximum number of native histograms in one message. It is lower than for floats, because histograms are larger.
const MESSAGE_HISTOGRAMS: usize = 200;
/// The maximum number of unacknowledged messages.
const IN_FLIGHT: usize = 8;

/// The outcomes of the samples that were sent.
#[derive(Debug, Default)]
pub struct Totals {
    /// The number of samples that were new.
    pub stored: u64,
    /// The number of samples that the cluster already had.
    pub duplicates: u64,
    /// For each reason, the number of rejected samples and a description of the first such sample.
    pub refused: BTreeMap<String, (u64, String)>,
}

impl Totals {
    /// The number of samples with a known outcome.
    pub fn acknowledged(&self) -> u64 {
        self.stored + self.duplicates + self.refused()
    }

    /// The number of samples that were refused.
    pub fn refused(&self) -> u64 {
        self.refused.values().map(|(samples, _)| samples).sum()
    }

    /// A summary of the outcomes, with the first rejected sample for each reason.
    pub fn describe(&self) -> String {
        let mut text = format!(
            "{} new samples were stored, {} already existed",
            self.stored, self.duplicates
        );
        for (reason, (samples, first)) in &self.refused {
            text.push_str(&format!("; {samples} were refused as {reason}, first: {first}"));
        }
        text
    }

    /// Returns advice for the rejections that have occurred, except for reasons whose message already includes advice.
    pub fn advice(&self) -> impl Iterator<Item = &'static str> {
        self.refused.keys().filter_map(|reason| match reason.as_str() {
            "too_old" => Some(
                "to keep older samples, raise `retention` beyond their age and run the command again; `quorate cluster limits show` \
                 prints the default, and with --tenant a tenant's own\nto leave them out, give a later --start",
            ),
            "out_of_order" => Some(
                "to fill in the past of series that have newer samples, upgrade all nodes and run `quorate cluster finalize`",
            ),
            "too_far_ahead" => Some("OpenMetrics has times in seconds; to leave samples out, give an earlier --end"),
            "series_limit" | "tenant_series_limit" => Some(
                "only series with a sample in the last 5 hours count for the limit: to store the older ones first, give --end now-5h",
            ),
            "duplicate_timestamp" => Some(
                "a stored sample never changes: delete it first, or leave its time out with --start and --end",
            ),
            _ => None,
        })
    }

    fn add(&mut self, result: WriteResult) {
        self.stored += result.samples_stored;
        self.duplicates += result.samples_duplicate;
        for refused in result.rejections {
            let known = self.refused.entry(refused.reason);
            known.or_insert((0, refused.first)).0 += refused.samples;
        }
    }
}

/// Sends a backfill. Two messages with the same series are never in flight at once, because retried messages may be
/// applied in any order. The order matters: samples are cheapest to store in time order, and exemplars are accepted
/// only in time order.
pub struct Sender {
    stream: WriteStream,
    message: Vec<Series>,
    /// The weight of `message`. A float or an exemplar counts as 1, and a histogram counts as `MESSAGE_SAMPLES /
    /// MESSAGE_HISTOGRAMS`.
    samples: usize,
    /// The hashes of the labels of the series in `message`.
    gathered: HashSet<u64>,
    waiting: VecDeque<(PendingWrite, HashSet<u64>)>,
    /// The outcomes so far.
    pub totals: Totals,
}

impl Sender {
    /// A sender to the cluster and tenant of `client`.
    pub fn new(client: &Client) -> Sender {
        Sender {
            stream: client.with_backfill().write_stream(IN_FLIGHT),
            message: Vec::new(),
            samples: 0,
            gathered: HashSet::new(),
            waiting: VecDeque::new(),
            totals: Totals::default(),
        }
    }

    /// Adds samples of a series. They must be in time order, and later than the samples that were added before.
    pub async fn add(&mut self, labels: &[(String, String)], samples: &[(i64, u64)]) -> anyhow::Result<()> {
        let push = |series: &mut Series, (timestamp_ms, bits): &(i64, u64)| {
            series.push(*timestamp_ms, f64::from_bits(*bits));
        };
        self.add_all(labels, samples, MESSAGE_SAMPLES, push).await
    }

    /// Adds native histograms of a series, in time order and later than the samples added before.
    pub async fn add_histograms(
        &mut self,
        labels: &[(String, String)],
        histograms: &[Histogram],
    ) -> anyhow::Result<()> {
        let push = |series: &mut Series, histogram: &Histogram| series.push_histogram(histogram.clone());
        self.add_all(labels, histograms, MESSAGE_HISTOGRAMS, push).await
    }

    /// Adds exemplars of a series. Call this after adding their samples.
    pub async fn add_exemplars(
        &mut self,
        labels: &[(String, String)],
        exemplars: &[Exemplar],
    ) -> anyhow::Result<()> {
        let push = |series: &mut Series, exemplar: &Exemplar| series.push_exemplar(exemplar.clone());
        self.add_all(labels, exemplars, MESSAGE_SAMPLES, push).await
    }

    async fn add_all<T>(
        &mut self,
        labels: &[(String, String)],
        samples: &[T],
        max: usize,
        push: impl Fn(&mut Series, &T),
    ) -> anyhow::Result<()> {
        let mut hasher = DefaultHasher::new();
        labels.hash(&mut hasher);
        let key = hasher.finish();
        let mut rest = samples;
        while !rest.is_empty() {
            if self.waiting.iter().any(|(_, sent)| sent.contains(&key)) {
                self.await_all().await?;
            }
            let weight = MESSAGE_SAMPLES / max;
            let room = (MESSAGE_SAMPLES.saturating_sub(self.samples) / weight).max(1);
            let (now, later) = rest.split_at(room.min(rest.len()));
            let mut series = Series::from_labels(labels.iter().cloned());
            now.iter().for_each(|sample| push(&mut series, sample));
            self.message.push(series);
            self.samples += now.len() * weight;
            self.gathered.insert(key);
            if self.samples >= MESSAGE_SAMPLES {
                self.send().await?;
            }
            rest = later;
        }
        Ok(())
    }

    async fn send(&mut self) -> anyhow::Result<()> {
        if self.message.is_empty() {
            return Ok(());
        }
        while self.waiting.len() >= IN_FLIGHT {
            self.await_oldest().await?;
        }
        self.samples = 0;
        let pending = self.stream.send(std::mem::take(&mut self.message)).await?;
        self.waiting
            .push_back((pending, std::mem::take(&mut self.gathered)));
        Ok(())
    }

    async fn await_oldest(&mut self) -> anyhow::Result<()> {
        if let Some((pending, _)) = self.waiting.pop_front() {
            let result = pending.await.context("the cluster did not accept the samples")?;
            self.totals.add(result);
        }
        Ok(())
    }

    async fn await_all(&mut self) -> anyhow::Result<()> {
        while !self.waiting.is_empty() {
            self.await_oldest().await?;
        }
        Ok(())
    }

    /// Sends the pending message and waits for all acknowledgements.
    pub async fn drain(&mut self) -> anyhow::Result<()> {
        self.send().await?;
        self.await_all().await
    }
}
