//! The cluster as the scraper sees it: the leader of a shard owns the targets whose claims the shard holds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::{Caller, QueryApi, RawParams, ReadLevel, ReadOptions, WriteApi};
use quorate_cluster::{CurrentView, Leaders};
use quorate_ingest::decode_write_request;
use quorate_runtime::{Clock as _, SystemClock, off_worker};
use quorate_scrape::{Backend, Refusal, Stored, TargetKey};
use quorate_series::{Labels, MatchOp, Matcher};
use quorate_storage::RejectReason;
use tokio::sync::watch;

/// Under which writes are counted.
const PROTOCOL: &str = "scrape";
/// For one attempt to read or write.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Decoding more takes milliseconds.
const LARGE_BYTES: usize = 1 << 20;

pub(crate) struct ClusterGround {
    pub(super) view: Arc<CurrentView>,
    leaders: Arc<Leaders>,
    write: Arc<dyn WriteApi>,
    query: Arc<dyn QueryApi>,
    /// Of the shards that this node leads.
    terms: Mutex<BTreeMap<u32, u64>>,
    changes: watch::Sender<()>,
}

impl ClusterGround {
    pub(crate) fn new(
        view: Arc<CurrentView>,
        leaders: Arc<Leaders>,
        write: Arc<dyn WriteApi>,
        query: Arc<dyn QueryApi>,
    ) -> ClusterGround {
        ClusterGround {
            view,
            leaders,
            write,
            query,
            terms: Mutex::default(),
            changes: watch::Sender::default(),
        }
    }

    /// Looks which shards this node leads. No event tells of that: a majority or a disk just falls silent.
    pub(super) fn look_at_leaders(&self) {
        let Some(view) = self.view.get() else { return };
        let term = |shard| Some((shard, self.leaders.led_here(shard)?.group().status().term));
        let new = view.shards().filter_map(term).collect();
        let mut terms = self.terms.lock();
        if *terms != new {
            *terms = new;
            self.changes.send_replace(());
        }
    }
}

fn caller(place: &TargetKey) -> Caller {
    Caller {
        tenant: place.tenant.clone(),
        deadline: Instant::now() + TIMEOUT,
    }
}

impl Backend for ClusterGround {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms()
    }

    fn term(&self, TargetKey { tenant, claim }: &TargetKey) -> Option<u64> {
        let (ring, name) = (&self.view.get()?.ring, claim.get("__name__")?);
        let key = quorate_ring::shard_key(
            tenant,
            claim.get("job"),
            claim.get("instance"),
            name,
            claim.as_bytes(),
            ring.spread(),
        );
        self.terms.lock().get(&ring.shard_of_key(key)).copied()
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    fn stores_targets_whole(&self) -> bool {
        self.view.get().is_some_and(|view| view.ring.spread() == 1)
    }

    fn admit(&self) -> Result<(), String> {
        self.write.batch().map(drop).map_err(|error| error.message)
    }

    fn store<'a>(
        &'a self,
        place: &'a TargetKey,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, String>> {
        async move {
            let mut batch = self.write.batch().map_err(|error| error.message)?;
            let limits = self.write.decode_limits(&place.tenant);
            if let Err(error) = off_worker(request.len() > LARGE_BYTES, || {
                decode_write_request(request, &limits, &mut batch)
            }) {
                return Ok(Some(Refusal {
                    is_conflict: false,
                    why: error.to_string(),
                }));
            }
            let outcome = self.write.store(PROTOCOL, &caller(place), &batch).await;
            if let Some(error) = outcome.failure {
                return Err(error.message);
            }
            Ok(outcome
                .report
                .rejections
                .iter()
                .find(|refused| refused.samples > 0)
                .map(|refused| Refusal {
                    is_conflict: refused.reason == RejectReason::DuplicateTimestamp.as_str(),
                    why: format!(
                        "{} samples were refused; the first: {}",
                        refused.samples, refused.first
                    ),
                }))
        }
        .boxed()
    }

    fn read<'a>(
        &'a self,
        place: &'a TargetKey,
        labels: &'a Labels,
        (start_ms, end_ms): (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, String>> {
        async move {
            let matchers: Result<_, _> = labels
                .iter()
                .map(|(name, value)| Matcher::new(MatchOp::Eq, name, value))
                .collect();
            let params = RawParams {
                matchers: vec![matchers.map_err(|error| error.to_string())?],
                start_ms,
                end_ms,
                read: ReadOptions {
                    level: Some(ReadLevel::Linearizable),
                    ..ReadOptions::default()
                },
            };
            let answer = self
                .query
                .raw(caller(place), params)
                .await
                .map_err(|error| error.message)?;
            let stored = answer.value.into_iter().filter_map(|series| {
                Some(Stored {
                    time_ms: *series.samples.timestamps.last()?,
                    value: *series.samples.values.last()?,
                    labels: series.labels,
                })
            });
            Ok(stored.collect())
        }
        .boxed()
    }
}
