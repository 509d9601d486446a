//! Stores this node's own metrics as series, so that their history can be queried without a separate scraper.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus_client::metrics::counter::Counter;
use quorate_api::{ApiError, Caller, WriteApi as _};
use quorate_context::Context;
use quorate_ingest::{
    Batch, DecodeError, DecodeLimits, MetadataField, MetadataRef, Pace, TextEntries, TextEntry,
};
use quorate_metrics::Metrics;
use quorate_proto::{DEFAULT_TENANT, ErrorCode};
use quorate_runtime::{Clock, next_tick};
use quorate_write::WriteFrontend;

/// The label `job` of the series.
const JOB: &str = "quorate";
/// The types and help texts of the metrics are sent only once per this number of writes, because they don't change
/// while the program runs.
const WRITES_PER_DESCRIPTION: u32 = 240;
/// The delay before the first write, because the shards of a node that has just started have to elect leaders first.
const ELECTIONS: Duration = Duration::from_secs(2);
/// The interval between the first writes. It is short, so that rates have values within seconds of a start.
const EARLY_INTERVAL: Duration = Duration::from_secs(2);
/// How long after the start the writes use `EARLY_INTERVAL`.
const EARLY_FOR: Duration = Duration::from_secs(9);
/// The timeout of a write. Waiting longer isn't worthwhile, because the next write has newer values.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts to store the metrics, unless `own_metrics_interval` is 0.
pub(crate) fn start(context: &Context, write: Arc<WriteFrontend>) {
    let own_metrics = OwnMetrics {
        metrics: context.metrics.clone(),
        write,
        clock: context.clock.clone(),
        instance: context.config.advertised_http().to_string(),
        every: context.config.own_metrics_interval,
    };
    if !own_metrics.every.is_zero() {
        context
            .tasks
            .essential("own metrics", Box::pin(own_metrics.run()));
    }
}

/// The task that stores the node's own metrics every `every`.
struct OwnMetrics {
    metrics: Arc<Metrics>,
    write: Arc<WriteFrontend>,
    clock: Arc<dyn Clock>,
    /// The value of the label `instance`: this node's HTTP address, as if the metrics were scraped there.
    instance: String,
    every: Duration,
}

impl OwnMetrics {
    /// Stores the metrics periodically. Samples that the cluster doesn't accept are counted and dropped.
    async fn run(self) {
        let lost = Counter::<u64>::default();
        self.metrics.register(|registry| {
            let help =
                "Samples of this node's own metrics that could not be stored, usually for lack of a majority";
            registry.register("quorate_own_metrics_lost_samples", help, lost.clone());
        });
        tokio::time::sleep(self.every.min(ELECTIONS)).await;
        let early_until = Instant::now() + EARLY_FOR;
        let mut writes_to_description = 0;
        loop {
            match self.store(writes_to_description == 0).await {
                Ok(refused) => {
                    lost.inc_by(refused);
                    writes_to_description = match writes_to_description {
                        0 => WRITES_PER_DESCRIPTION,
                        rounds => rounds - 1,
                    };
                }
                Err((samples, error)) => {
                    tracing::debug!(%error, samples, "the own metrics were not stored");
                    lost.inc_by(samples);
                }
            }
            if self.every > EARLY_FOR && Instant::now() < early_until {
                tokio::time::sleep(EARLY_INTERVAL).await;
                continue;
            }
            // Sleep first, so that two writes are never too close together, even if the next tick is imminent.
            tokio::time::sleep(self.every.min(EARLY_INTERVAL) / 2).await;
            // Waiting for the tick lets the writes of all nodes share a replication batch.
            next_tick(self.every).await;
        }
    }

    /// Stores the current values, and returns how many samples were refused permanently. If the write fails, returns
    /// the number of lost samples, and the error.
    async fn store(&self, described: bool) -> Result<u64, (u64, ApiError)> {
        let unreadable = |what: String| (0, ApiError::new(ErrorCode::Internal, what));
        let text = self
            .metrics
            .render_text()
            .map_err(|e| unreadable(e.to_string()))?;
        let mut batch = Batch::new();
        let limits = self.write.decode_limits(DEFAULT_TENANT);
        fill(
            &mut batch,
            &text,
            self.clock.now_ms(),
            &self.instance,
            described,
            &limits,
        )
        .map_err(|error| (samples_in(&text), error))?;
        batch.set_pace(Pace::Background);
        let caller = Caller {
            tenant: DEFAULT_TENANT.into(),
            deadline: Instant::now() + self.every.min(WRITE_TIMEOUT),
        };
        let outcome = self.write.store_own_metrics(&caller, &batch).await;
        let stored = outcome.report.stored.saturating_add(outcome.report.duplicates);
        let rest = (batch.samples() as u64).saturating_sub(stored);
        match outcome.failure {
            Some(error) => Err((rest, error)),
            None => Ok(rest),
        }
    }
}

fn samples_in(text: &str) -> u64 {
    text.lines().filter(|line| !line.starts_with('#')).count() as u64
}

/// Type and help of a family.
#[derive(Default)]
struct Described<'a> {
    kind: i32,
    help: Cow<'a, str>,
}

/// Adds every sample of `text` to the batch, labelled as if it had been scraped. If `described` is set, the type and
/// help of each family are added too.
fn fill(
    batch: &mut Batch,
    text: &str,
    now_ms: i64,
    instance: &str,
    described: bool,
    limits: &DecodeLimits,
) -> Result<(), ApiError> {
    let mut families: BTreeMap<Cow<'_, str>, Described<'_>> = BTreeMap::new();
    for entry in TextEntries::new(text, now_ms) {
        match entry.map_err(|e| ApiError::new(ErrorCode::Internal, e.to_string()))? {
            TextEntry::Sample(sample) => {
                let target = [("instance", instance), ("job", JOB)];
                let labels = sample.label_pairs().chain(target);
                batch.push_series(labels, [(sample.timestamp_ms, sample.value)], limits)?;
            }
            TextEntry::Description(description) if described => {
                let family = families.entry(description.family).or_default();
                match description.says {
                    MetadataField::Type(kind) => family.kind = kind,
                    MetadataField::Help(help) => family.help = help,
                    MetadataField::Unit(_) => {}
                }
            }
            TextEntry::Description(_) => {}
        }
    }
    for (family, Described { kind, help }) in &families {
        let metadata = MetadataRef {
            kind: *kind,
            family: family.as_bytes(),
            help: help.as_bytes(),
            unit: b"",
        };
        batch
            .push_metadata(&metadata, limits)
            .map_err(|e: DecodeError| ApiError::from(e))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_config::Config;

    use super::*;

    #[test]
    fn metrics_become_series_of_a_scraped_target() {
        let metrics = Metrics::new(&Config::default());
        metrics.count_request("query", 200, Duration::from_millis(3));
        let text = metrics.render_text().unwrap();
        let mut batch = Batch::new();
        fill(&mut batch, &text, 7, "node-1:7400", true, &DecodeLimits::DEFAULT).unwrap();
        assert_eq!(batch.samples() as u64, samples_in(&text));
        assert!(batch.timestamps().iter().all(|t| *t == 7));
        let raw: Vec<String> = batch
            .iter()
            .map(|series| String::from_utf8_lossy(series.raw_labels()).into_owned())
            .collect();
        let has = |parts: &[&str]| {
            raw.iter()
                .any(|labels| parts.iter().all(|part| labels.contains(part)))
        };
        assert!(has(&[
            "quorate_http_requests_total",
            "query",
            "instance",
            "node-1:7400",
            "job",
            "quorate"
        ]));
        let counter = batch
            .metadata()
            .find(|m| m.family == b"quorate_http_requests_total");
        assert_eq!(counter.map(|m| m.kind), Some(1));
        batch.clear();
        fill(&mut batch, &text, 8, "node-1:7400", false, &DecodeLimits::DEFAULT).unwrap();
        assert_eq!(batch.metadata().len(), 0);
    }
}
