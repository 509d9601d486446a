//! The queries of an export. Each response is read completely, so that a slow destination never holds a query open.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Context as _;
use quorate_backoff::Backoff;
use quorate_client::{Client, ClientError, ErrorCode, LabelOptions, ReadLevel, SeriesData};
use quorate_series::show_time_ms;
use quorate_sorting::Order as _;
use quorate_terminal::progress::warn;

use super::openmetrics::{Exemplars, quoted};
use super::pieces::{PIECE_BYTES, Piece, Plan};

/// One hour. Prometheus rejects samples that are more than an hour older than its newest sample.
const HOUR_MS: i64 = 3_600_000;
/// The number of consecutive failed queries after which the export fails.
const MAX_ATTEMPTS: u32 = 8;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(300), Duration::from_secs(20));
/// The matcher that selects the hidden series with the start timestamps of other series.
pub const START_TIMESTAMPS: &str = "__start_timestamp__=\"ms\"";

/// The series that are exported.
pub struct Source {
    pub(super) client: Client,
    /// The matchers of each selector, without braces.
    selectors: Vec<String>,
    pub(super) read: ReadLevel,
}

/// The hour that a time lies in.
pub(super) fn hour_around(time_ms: i64) -> RangeInclusive<i64> {
    hours_from(time_ms - time_ms.rem_euclid(HOUR_MS), 1, i64::MAX)
}

/// Returns a range that begins at `start_ms` and covers `hours` clock hours, the first of which is the hour that
/// contains `start_ms`. The range ends at `end_ms` at the latest.
fn hours_from(start_ms: i64, hours: i64, end_ms: i64) -> RangeInclusive<i64> {
    start_ms..=end_ms.min((start_ms.div_euclid(HOUR_MS) + hours) * HOUR_MS - 1)
}

impl Source {
    /// Creates a source of the series that match any of `selectors`, or of all series if there are no selectors.
    pub fn new(client: Client, selectors: &[String], read: ReadLevel) -> anyhow::Result<Source> {
        let all = ["{__name__!=\"\"}".to_owned()];
        let selectors = if selectors.is_empty() { &all } else { selectors };
        Ok(Source {
            client,
            selectors: selectors
                .iter()
                .map(|text| matchers_of(text))
                .collect::<Result<_, _>>()?,
            read,
        })
    }

    /// Finds the first hour in `times_ms` that may have samples, and the metrics of that hour. The search doubles the
    /// length of the queried range until a query finds metrics, and then bisects that range down to one hour.
    pub(super) async fn first_hour(
        &self,
        times_ms: RangeInclusive<i64>,
    ) -> anyhow::Result<Option<(RangeInclusive<i64>, Vec<String>)>> {
        let (mut start_ms, end_ms) = times_ms.into_inner();
        let mut hours = 1;
        let mut is_near = false;
        let mut failures = Failures::default();
        while start_ms <= end_ms {
            let range_ms = hours_from(start_ms, hours, end_ms);
            match self.query_metrics(&range_ms, "").await {
                Ok(metrics) if metrics.is_empty() => {
                    start_ms = range_ms.end() + 1;
                    is_near &= hours > 1;
                    hours = if is_near { hours / 2 } else { hours * 2 };
                    failures = Failures::default();
                }
                Ok(metrics) if hours == 1 => return Ok(Some((range_ms, metrics))),
                Ok(_) => (hours, is_near) = (hours / 2, true),
                Err(error) => {
                    failures.retry(error, hours > 1).await?;
                    hours = (hours / 2).max(1);
                }
            }
        }
        Ok(None)
    }

    /// Returns the sorted names of the metrics that may have samples at these times. `more` is an additional matcher,
    /// or empty.
    pub(super) async fn metrics(
        &self,
        times_ms: RangeInclusive<i64>,
        more: &str,
    ) -> anyhow::Result<Vec<String>> {
        let (mut start_ms, end_ms) = times_ms.into_inner();
        let mut hours = (end_ms - start_ms) / HOUR_MS + 2;
        let mut failures = Failures::default();
        let mut metrics = BTreeSet::new();
        while start_ms <= end_ms {
            let range_ms = hours_from(start_ms, hours, end_ms);
            match self.query_metrics(&range_ms, more).await {
                Ok(found) => {
                    metrics.extend(found);
                    start_ms = range_ms.end() + 1;
                    failures = Failures::default();
                }
                Err(error) => {
                    failures.retry(error, hours > 1).await?;
                    hours = (hours / 2).max(1);
                }
            }
        }
        Ok(metrics.into_iter().collect())
    }

    async fn query_metrics(
        &self,
        times_ms: &RangeInclusive<i64>,
        more: &str,
    ) -> Result<Vec<String>, ClientError> {
        let options = LabelOptions {
            matches: self.selectors(more).collect(),
            start_ms: *times_ms.start(),
            end_ms: query_end(*times_ms.end()),
            read: self.read,
            ..LabelOptions::default()
        };
        Ok(self.client.label_values("__name__", &options).await?.strings)
    }

    /// Reads the next piece of a plan. Its series are in order of their labels.
    pub(super) async fn next(&self, plan: &mut Plan) -> anyhow::Result<Option<(Piece, Vec<SeriesData>)>> {
        let mut failures = Failures::default();
        while let Some(piece) = plan.next() {
            let max_bytes = if piece.can_be_cut() {
                PIECE_BYTES
            } else {
                f64::INFINITY
            };
            match self.read(&piece, max_bytes).await {
                Ok(Some(found)) => {
                    plan.done(&piece, &found);
                    return Ok(Some((piece, found)));
                }
                Ok(None) => {}
                Err(error) => {
                    let retried = failures.retry(error, piece.can_be_cut()).await;
                    retried.with_context(|| describe(&piece))?;
                }
            }
            plan.too_large(&piece);
        }
        Ok(None)
    }

    /// Rereads a piece that an earlier run has read.
    pub(super) async fn again(&self, piece: &Piece) -> anyhow::Result<Vec<SeriesData>> {
        let mut failures = Failures::default();
        loop {
            match self.read(piece, f64::INFINITY).await {
                Ok(found) => return Ok(found.unwrap_or_default()),
                Err(error) => failures
                    .retry(error, false)
                    .await
                    .with_context(|| describe(piece))?,
            }
        }
    }

    /// Reads a piece. Returns `None` if it takes more than `max_bytes`.
    async fn read(&self, piece: &Piece, max_bytes: f64) -> Result<Option<Vec<SeriesData>>, ClientError> {
        let mut all = Vec::new();
        let mut bytes = 0.0;
        for selector in self.selectors(&any_of(&piece.metrics)) {
            let end_ms = query_end(piece.end_ms);
            let mut stream = self
                .client
                .read_stream(&selector, piece.start_ms, end_ms, self.read)
                .await?;
            let mut found: Vec<SeriesData> = Vec::new();
            while let Some(mut series) = stream.next().await? {
                series.timestamps_ms.retain(|time_ms| *time_ms <= piece.end_ms);
                series.values.truncate(series.timestamps_ms.len());
                series
                    .histograms
                    .retain(|histogram| histogram.timestamp <= piece.end_ms);
                bytes += piece.bytes_of(&series);
                if bytes > max_bytes {
                    return Ok(None);
                }
                match found.last_mut() {
                    Some(last) if last.labels == series.labels => {
                        last.timestamps_ms.append(&mut series.timestamps_ms);
                        last.values.append(&mut series.values);
                        last.histograms.append(&mut series.histograms);
                    }
                    _ => found.push(series),
                }
            }
            all.extend(found.into_iter().filter(|series| series.sample_count() > 0));
        }
        // A series that several selectors match is exported once.
        all.order_by(|one, other| one.labels.cmp(&other.labels));
        all.dedup_by(|one, other| one.labels == other.labels);
        Ok(Some(all))
    }

    /// Returns all exemplars in the time range. Their number is bounded by `max_exemplars_per_shard`.
    pub(super) async fn exemplars(&self, times_ms: &RangeInclusive<i64>) -> anyhow::Result<Exemplars> {
        let failure = "can't read the exemplars";
        match self.query_exemplars(times_ms, "").await {
            // The exemplars of many shards can exceed the client's message size, so fall back to one metric at a time.
            Err(ClientError::Protocol { .. }) => {}
            response => return response.context(failure),
        }
        let mut all = Exemplars::new();
        for metric in self.metrics(times_ms.clone(), "").await? {
            all.extend(
                self.query_exemplars(times_ms, &any_of(&[metric]))
                    .await
                    .context(failure)?,
            );
        }
        Ok(all)
    }

    async fn query_exemplars(
        &self,
        times_ms: &RangeInclusive<i64>,
        more: &str,
    ) -> Result<Exemplars, ClientError> {
        let mut all = Exemplars::new();
        for selector in self.selectors(more) {
            let found = self.client.exemplars(
                &selector,
                *times_ms.start(),
                query_end(*times_ms.end()),
                self.read,
            );
            let found = found.await?;
            all.extend(
                found
                    .into_iter()
                    .map(|series| (series.labels, series.exemplars.into())),
            );
        }
        Ok(all)
    }

    /// Whether the selectors explicitly select start timestamp series.
    pub(super) fn selects_start_timestamps(&self) -> bool {
        self.selectors
            .iter()
            .any(|matchers| matchers.contains("\"__start_timestamp__\""))
    }

    /// Returns the selectors, each extended by the matchers in `more`.
    fn selectors<'a>(&'a self, more: &'a str) -> impl Iterator<Item = String> + 'a {
        self.selectors
            .iter()
            .map(move |matchers| format!("{{{matchers},{more}}}"))
    }
}

/// Returns the end to send in a query. An end of 0 becomes 1, because a node treats 0 as unbounded.
fn query_end(end_ms: i64) -> i64 {
    if end_ms == 0 { 1 } else { end_ms }
}

fn describe(piece: &Piece) -> String {
    let first = piece.metrics.first().map_or("", String::as_str);
    format!("can't read {first} at {}", show_time_ms(piece.start_ms))
}

/// Counts the queries that have failed in a row.
#[derive(Default)]
struct Failures(u32);

impl Failures {
    /// Handles a failed query. Returns `Ok`, after any backoff, if the query should be retried. `can_be_cut` says
    /// whether the caller will retry with a smaller query. A query that has exceeded a limit is retried only in that
    /// case.
    async fn retry(&mut self, error: ClientError, can_be_cut: bool) -> anyhow::Result<()> {
        if error.code() == Some(ErrorCode::QueryLimit) {
            anyhow::ensure!(
                can_be_cut,
                "{error}; export these series in several parts with --match"
            );
            return Ok(());
        }
        self.0 += 1;
        if !error.is_retryable() || self.0 == MAX_ATTEMPTS {
            return Err(error.into());
        }
        warn(format_args!("{error}; trying again"));
        tokio::time::sleep(BACKOFF.pause(self.0, rand::random())).await;
        Ok(())
    }
}

/// The matchers of a selector, without the braces.
fn matchers_of(selector: &str) -> anyhow::Result<String> {
    let matchers = quorate_query::parse_selector(selector)
        .map_err(|error| anyhow::anyhow!("--match {selector}: {error}"))?;
    let text = |matcher: &quorate_series::Matcher| {
        format!(
            "{}{}{}",
            quoted(matcher.name()),
            matcher.op().as_str(),
            quoted(matcher.value())
        )
    };
    Ok(matchers.iter().map(text).collect::<Vec<_>>().join(","))
}

/// A matcher that selects exactly these metrics.
fn any_of(metrics: &[String]) -> String {
    if let [metric] = metrics {
        return format!("__name__={}", quoted(metric));
    }
    let literal = |metric: &String| {
        let mut pattern = String::new();
        for character in metric.chars() {
            pattern.extend("\\.+*?()|[]{}^$".contains(character).then_some('\\'));
            pattern.push(character);
        }
        pattern
    };
    let pattern = metrics.iter().map(literal).collect::<Vec<_>>().join("|");
    format!("__name__=~{}", quoted(&pattern))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_are_narrowed_to_metrics_of_any_name() {
        let metrics = ["a.b", "c|d", "(e\\\"\n", "ü{2}"].map(str::to_owned);
        let matchers = matchers_of("{job=~\"a.*\",\"my label\"!=\"x\\\\y\"}").unwrap();
        let text = format!("{{{matchers},{}}}", any_of(&metrics));
        let parsed = quorate_query::parse_selector(&text).unwrap();
        assert_eq!((parsed[1].name(), parsed[1].value()), ("my label", "x\\y"));
        assert!(metrics.iter().all(|metric| parsed[2].matches(metric)), "{text}");
        assert!(!["axb", "c", "üü"].iter().any(|other| parsed[2].matches(other)));
        assert!(matchers_of("up{").is_err());
    }
}
