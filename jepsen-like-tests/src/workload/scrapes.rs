//! Targets that the cluster scrapes. Their pages are those that [`crate::checker::scrapes`] expects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use quorate_client::{Client, ReadLevel, Series};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{now_ms, pages};
use crate::checker::Violation;
use crate::checker::scrapes::{History, INTERVAL_MS, Span, check, is_steady, turn_of};
use crate::wait;

/// How long a page takes to load. Pages are slow, so that many are in flight when a shard changes its leader.
const PAGE_TAKES: Duration = Duration::from_millis(1_500);
/// How long a steady target's page takes to load. A node delays the write of a scrape, to replicate it together with
/// other scrapes, only within the first third of the cycle. This time is shorter than `PAGE_TAKES` to leave room for
/// that delay.
const STEADY_PAGE_TAKES: Duration = Duration::from_millis(1_000);
const STALE_NAN_BITS: u64 = 0x7ff0_0000_0000_0002;
/// How long the cluster may take to start scraping all targets, or to stop scraping them.
const LIMIT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(300);

/// Targets that are being scraped. Their server stops when this is dropped.
#[derive(Debug)]
pub struct Scrapes {
    client: Client,
    tenant: &'static str,
    targets: u64,
    stalls: Arc<Mutex<Vec<Span>>>,
    tasks: JoinSet<()>,
}

/// The outcomes of the scrape cycles in a period of time.
#[derive(Debug, Default)]
pub struct Cycles {
    /// The number of cycles for which any samples are stored.
    pub stored: usize,
    /// How often the cluster accepted no writes or answered no reads for half a scrape interval.
    pub stalls: usize,
    /// The number of cycles that are empty or incomplete because of a stall.
    pub excused: usize,
    /// The violations in all cycles that aren't excused.
    pub violations: Vec<Violation>,
}

impl Scrapes {
    /// Serves the targets, and replaces a tenant's scrape configuration with them.
    pub async fn start(client: &Client, tenant: &'static str, targets: u64) -> Result<Scrapes> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let config = format!(
            "scrape_configs:\n- job_name: pages\n  scrape_interval: {INTERVAL_MS}ms\n  static_configs: [{{targets: {:?}}}]\n  \
         relabel_configs:\n  - {{source_labels: [__address__], target_label: instance}}\n  \
         - {{source_labels: [instance], target_label: __metrics_path__}}\n  \
         - {{target_label: __address__, replacement: '{}'}}\n",
            Vec::from_iter(0..targets),
            listener.local_addr()?
        );
        let client = client.with_tenant(tenant)?;
        let stalls = Arc::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(serve(listener));
        tasks.spawn(probe(client.clone(), Arc::clone(&stalls)));
        client.set_scrape_config(tenant, &config).await?;
        Ok(Scrapes {
            client,
            tenant,
            targets,
            stalls,
            tasks,
        })
    }

    /// Waits until `client` sees that every target was up in a scrape after `after_ms`.
    pub async fn await_up(&self, client: &Client, after_ms: i64) -> Result<()> {
        let client = client.with_tenant(self.tenant)?;
        wait::until_async("a scrape of every target", LIMIT, async || {
            sleep(POLL).await;
            let all = client.targets().await?;
            let targets = all.jobs.iter().flat_map(|job| &job.targets);
            let scrapes = targets.filter_map(|target| target.last.as_ref());
            let up = scrapes.filter(|last| last.up && last.time_ms > after_ms).count() as u64;
            ensure!(
                up == self.targets && all.problems.is_empty(),
                "{up} are up; {:?}",
                all.problems
            );
            Ok(())
        })
        .await
    }

    /// Checks the scrape cycles in `span`. Every target must have been scraped again since the end of `span`.
    pub async fn check(&self, span: Span) -> Result<Cycles> {
        let stalls: Vec<Span> = self.stalls.lock().clone();
        let mut cycles = Cycles {
            stalls: stalls.len(),
            ..Cycles::default()
        };
        let mut histories = histories(&self.client).await?;
        for target in 0..self.targets {
            let history = histories.remove(&target).unwrap_or_default();
            cycles.stored += history.range(span.0..=span.1).count();
            for (rule, time_ms) in check(target, &history, span) {
                // A cluster that is starved of CPU time stores nothing in time. So missing samples are tolerated during
                // a stall, but wrong samples never are.
                let is_stalled = stalls
                    .iter()
                    .any(|(from, to)| (from - INTERVAL_MS..to + INTERVAL_MS).contains(&time_ms));
                if is_stalled && matches!(rule, "gap" | "unmarked") {
                    cycles.excused += 1
                } else {
                    cycles.violations.push(Violation::Cycle {
                        rule,
                        target,
                        time_ms,
                        stored: format!(
                            "{:?}",
                            Vec::from_iter(history.range(time_ms - INTERVAL_MS..=time_ms + INTERVAL_MS))
                        ),
                    })
                }
            }
        }
        Ok(cycles)
    }

    /// Removes the targets, and waits for their stale markers. Nothing is written after the stale markers.
    pub async fn remove(mut self) -> Result<()> {
        self.client.set_scrape_config(self.tenant, "").await?;
        self.tasks.shutdown().await;
        wait::until_async("a stale marker of every target", LIMIT, async || {
            sleep(POLL).await;
            let up = self
                .client
                .read("up", 0, i64::MAX / 2, ReadLevel::Linearizable)
                .await?;
            let newest = up.series.iter().filter_map(|series| series.values.last());
            let ended = newest.filter(|value| value.to_bits() == STALE_NAN_BITS).count() as u64;
            ensure!(ended == self.targets, "{ended} have one");
            Ok(())
        })
        .await
    }
}

async fn histories(client: &Client) -> Result<BTreeMap<u64, History>> {
    let selector = "{job='pages', __name__=~'up|page|turn.*'}";
    let mut histories = BTreeMap::<u64, History>::new();
    for series in client
        .read(selector, 0, now_ms(), ReadLevel::Linearizable)
        .await?
        .series
    {
        let name = series.labels.metric_name().context("a series without a name")?;
        let target = series.labels.get("instance").unwrap_or_default().parse()?;
        let history = histories.entry(target).or_default();
        for sample in series.samples() {
            let value = (sample.value.to_bits() != STALE_NAN_BITS).then_some(sample.value as u64);
            history
                .entry(sample.timestamp_ms)
                .or_default()
                .insert(name.into(), value);
        }
    }
    Ok(histories)
}

/// Records a stall whenever a write to all shards and a read of them take more than half an interval. An election takes
/// less time than that.
async fn probe(client: Client, stalls: Arc<Mutex<Vec<Span>>>) {
    let mut last_ms = now_ms();
    loop {
        sleep(Duration::from_millis(200)).await;
        let series = (0..64).map(|number| {
            Series::new("probe")
                .label("n", number.to_string())
                .sample(last_ms, 1.0)
        });
        if client.write(series.collect()).await.is_ok()
            && client.read("none", 0, 0, ReadLevel::Linearizable).await.is_ok()
        {
            let span = (last_ms, now_ms());
            stalls
                .lock()
                .extend((span.1 - span.0 > INTERVAL_MS / 2).then_some(span));
            last_ms = span.1;
        }
    }
}

/// Serves the page of each target at its own path.
async fn serve(listener: TcpListener) {
    let numbers = Arc::<Mutex<BTreeMap<u64, u64>>>::default();
    let page = move |path: String| {
        let numbers = numbers.clone();
        async move {
            let target: u64 = path.parse().ok()?;
            let page = *numbers
                .lock()
                .entry(target)
                .and_modify(|page| *page += 1)
                .or_default();
            sleep(if is_steady(target) {
                STEADY_PAGE_TAKES
            } else {
                PAGE_TAKES
            })
            .await;
            Some(format!("page {page}\n{} {page}\n", turn_of(target, page)))
        }
    };
    pages::serve(listener, "text/plain", page).await;
}
