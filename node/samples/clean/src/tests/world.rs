//! A cluster in memory. As in a real cluster, a later write doesn't replace the value at a timestamp, and nodes may
//! have stale documents.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use parking_lot::Mutex;
use quorate_api::{
    ApiError, BatchPool, Caller, Change, CleaningApi as _, LentBatch, RawParams, RawPart, RawSeries,
    WriteApi, WriteOutcome,
};
use quorate_ingest::{Batch, DecodeLimits};
use quorate_relabel::parse_series;
use quorate_series::{Labels, Matcher, SampleColumns};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cache::labels_of;
use crate::stored::Sample;
use crate::{Backend, Cleaner, CleaningOptions, Document, Key, Put};

pub(super) const TENANT: &str = "team";
pub(super) const OPTIONS: CleaningOptions = CleaningOptions {
    cache_bytes: 20_000,
    max_held_bytes: 20_000,
    max_window_bytes: 20_000,
};

/// The last revision, and the documents of [`TENANT`].
type Documents = (u64, BTreeMap<String, Document>);
type Samples = BTreeMap<(Arc<str>, Labels), BTreeMap<i64, f64>>;

/// The cluster as one node sees it. Time begins at 0.
#[derive(Clone)]
pub(super) struct World {
    began: Instant,
    documents: watch::Sender<Documents>,
    samples: Arc<Mutex<Samples>>,
    /// The documents of a node that no longer receives changes.
    frozen: Option<Documents>,
    /// How long it takes to store each series.
    write_ms: u64,
    /// How far the clocks are ahead.
    pub(super) clock_error_ms: watch::Sender<i64>,
    pub(super) is_clock_trusted: bool,
    /// Whether the nodes own the aggregation.
    pub(super) is_owner: watch::Sender<bool>,
}

impl World {
    pub(super) async fn with(yaml: &str) -> World {
        let world = World {
            began: Instant::now(),
            documents: Default::default(),
            samples: Arc::default(),
            frozen: None,
            write_ms: 0,
            clock_error_ms: watch::Sender::new(0),
            is_clock_trusted: true,
            is_owner: watch::Sender::new(true),
        };
        world.apply(yaml).await.unwrap();
        world
    }

    pub(super) async fn apply(&self, yaml: &str) -> Result<(), ApiError> {
        let record = Change {
            time_ms: 0,
            who: String::new(),
            from: String::new(),
            what: String::new(),
        };
        self.node().apply(TENANT.into(), yaml.into(), record).await
    }

    pub(super) fn node(&self) -> Arc<Cleaner> {
        Arc::new(Cleaner::new(
            Arc::new(self.clone()),
            Arc::new(self.clone()),
            OPTIONS,
        ))
    }

    pub(super) fn slow_node(&self, write_ms: u64) -> Arc<Cleaner> {
        World {
            write_ms,
            ..self.clone()
        }
        .node()
    }

    pub(super) fn deaf_node(&self) -> Arc<Cleaner> {
        World {
            frozen: Some(self.known()),
            ..self.clone()
        }
        .node()
    }

    pub(super) async fn at(&self, time_ms: i64) {
        sleep_until(self.began + Duration::from_millis(time_ms as u64)).await;
    }

    pub(super) fn samples(&self, series: &str) -> Vec<Sample> {
        self.samples
            .lock()
            .get(&(TENANT.into(), parse_series(series).unwrap()))
            .cloned()
            .into_iter()
            .flatten()
            .collect()
    }

    pub(super) fn values(&self, series: &str) -> Vec<f64> {
        self.samples(series).into_iter().map(|(_, value)| value).collect()
    }

    fn known(&self) -> Documents {
        self.frozen
            .clone()
            .unwrap_or_else(|| self.documents.borrow().clone())
    }
}

pub(super) async fn send(node: &Cleaner, samples: &[(impl AsRef<str>, i64, f64)]) -> WriteOutcome {
    let mut batch = Batch::new();
    for (series, time_ms, value) in samples {
        batch
            .push_series(
                &parse_series(series.as_ref()).unwrap(),
                [(*time_ms, *value)],
                &DecodeLimits::DEFAULT,
            )
            .unwrap();
    }
    let caller = Caller {
        tenant: TENANT.into(),
        deadline: Instant::now().into_std() + Duration::from_secs(10),
    };
    node.store("test", &caller, &batch).await
}

impl Backend for World {
    fn reads_all_yaml(&self) -> bool {
        false
    }

    fn knows_lines(&self) -> bool {
        false
    }

    fn is_clock_trusted(&self) -> bool {
        self.is_clock_trusted
    }

    fn now_ms(&self) -> i64 {
        self.began.elapsed().as_millis() as i64 + *self.clock_error_ms.borrow()
    }

    fn revision(&self) -> u64 {
        self.documents.borrow().0
    }

    fn changed(&self, since: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            drop(
                self.documents
                    .subscribe()
                    .wait_for(|(revision, _)| *revision > since)
                    .await,
            )
        })
    }

    fn tenants(&self) -> Vec<Arc<str>> {
        vec![TENANT.into()]
    }

    fn ha_pairs(&self, _: &str) -> Vec<Arc<str>> {
        self.known()
            .1
            .keys()
            .filter_map(|key| Some(key.split('"').nth(1)?.into()))
            .collect()
    }

    fn document(&self, _: &str, key: Key<'_>) -> Result<Option<Document>, ApiError> {
        Ok(self.known().1.remove(&format!("{key:?}")))
    }

    fn put<'a>(&'a self, _: &'a str, key: Key<'a>, put: Put) -> BoxFuture<'a, Result<bool, ApiError>> {
        Box::pin(async move {
            sleep(Duration::from_millis(5)).await;
            Ok(self.documents.send_if_modified(|(revision, all)| {
                let key = format!("{key:?}");
                if put
                    .expected
                    .is_some_and(|expected| expected != all.get(&key).map_or(0, |old| old.0))
                {
                    return false;
                }
                *revision += 1;
                all.remove(&key);
                all.extend(put.body.map(|body| (key, (*revision, body))));
                true
            }))
        })
    }

    fn set_retention(&self, _: String, _: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }

    fn owns_aggregation(&self, _: &str) -> bool {
        *self.is_owner.borrow()
    }

    fn aggregation_acquired(&self, _: &str) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.is_owner.subscribe().wait_for(|is_owner| *is_owner).await) })
    }

    fn read(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        let mut parts = Vec::new();
        for ((tenant, labels), stored) in &*self.samples.lock() {
            let holds = |matcher: &Matcher| matcher.matches(labels.get(matcher.name()).unwrap_or_default());
            if *tenant == caller.tenant && params.matchers.iter().any(|set| set.iter().all(holds)) {
                let mut samples = SampleColumns::new();
                stored
                    .range(params.start_ms..=params.end_ms)
                    .for_each(|(time_ms, value)| samples.push(*time_ms, *value));
                parts.push(Ok(RawPart {
                    series: vec![RawSeries {
                        labels: labels.clone(),
                        samples,
                    }],
                    report: None,
                }));
            }
        }
        futures_util::stream::iter(parts).boxed()
    }
}

impl WriteApi for World {
    fn batch(&self) -> Result<LentBatch, ApiError> {
        Ok(BatchPool::default().lend())
    }

    fn decode_limits(&self, _: &str) -> DecodeLimits {
        DecodeLimits::DEFAULT
    }

    fn store<'a>(
        &'a self,
        _: &'static str,
        caller: &'a Caller,
        batch: &'a Batch,
    ) -> BoxFuture<'a, WriteOutcome> {
        Box::pin(async move {
            let mut outcome = WriteOutcome::default();
            for series in batch.iter() {
                sleep(Duration::from_millis(self.write_ms)).await;
                let mut all = self.samples.lock();
                let stored = all
                    .entry((caller.tenant.clone(), labels_of(series.raw_labels()).unwrap()))
                    .or_default();
                for (time_ms, value) in series.timestamps().iter().zip(series.values()) {
                    stored.entry(*time_ms).or_insert(*value);
                    outcome.report.stored += 1;
                }
            }
            outcome
        })
    }
}
