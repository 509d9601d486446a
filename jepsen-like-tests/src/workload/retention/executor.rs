//! Sends requests and records their outcomes. It also remembers what was written and deleted, so that later requests
//! can refer to that data.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use quorate_client::Client;
use tokio::time::Instant;

use super::read::read_kept;
use crate::cluster::{Node, client_of_all};
use crate::history::{Action, Kept, Level, Recorder, Stage};
use crate::retention::{
    CLEANED, Deletion, Extent, LATE, LIMITED, LIMITED_PODS, Order, PROMPT, Page, pod_of, selector_of,
    tenant_of,
};
use crate::workload::now_ms;
use crate::workload::send::{ATTEMPT_TIMEOUT, CALL_TIMEOUT};

/// The state that all tasks of this workload share.
#[derive(Debug)]
pub(super) struct Executor {
    nodes: Vec<Node>,
    client: Client,
    recorder: Recorder,
    /// The next number for a request or a page.
    next: AtomicU64,
    /// The next unused pod of [`LIMITED`].
    next_pod: AtomicU32,
    pub(super) memory: Mutex<Memory>,
}

/// What the workload has written, deleted and changed so far. A *page* is one write, with a sample for each of its
/// series at one timestamp.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The timestamps of all pages of the steady series, in order.
    pub(super) times: Vec<i64>,
    /// The deletions, each with the time at which it was acknowledged.
    pub(super) deleted: Vec<(Instant, Deletion)>,
    /// Pages of short-lived series that were stored.
    pub(super) pages: Vec<Page>,
    /// Pods of [`LIMITED`] that were sent only old samples so far.
    pub(super) inactive: Vec<u32>,
    /// Pods of [`LIMITED`] that have been seen active and were not deleted since.
    pub(super) active: Vec<u32>,
    /// Samples that are about to expire. The workload doesn't change any retention that applies to these samples until
    /// they have expired.
    pub(super) expiring: Option<Deletion>,
    /// The values that the default retention is set to before any random values. They are taken from the end of the
    /// list.
    pub(super) first_retentions_ms: Vec<i64>,
    /// The time until which a failed or slow request to change a retention may still take effect.
    pub(super) unsettled_until: Option<Instant>,
}

impl Executor {
    pub(super) fn new(nodes: &[Node], recorder: &Recorder) -> Result<Executor> {
        let client = client_of_all(nodes).timeout(CALL_TIMEOUT);
        Ok(Executor {
            nodes: nodes.to_vec(),
            client: client.attempt_timeout(ATTEMPT_TIMEOUT).connect()?,
            recorder: recorder.clone(),
            next: AtomicU64::new(1),
            next_pod: AtomicU32::new(LIMITED_PODS),
            memory: Mutex::default(),
        })
    }

    /// Returns an executor whose deletions and shorter retentions don't wait for a backup.
    pub(super) fn without_backups(self) -> Executor {
        Executor {
            client: self.client.without_backup(),
            ..self
        }
    }

    fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn new_pod(&self) -> u32 {
        self.next_pod.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns a page with values that no other page has.
    pub(super) fn page(&self, series: impl IntoIterator<Item = u32>, timestamp_ms: i64) -> Page {
        Page {
            number: self.number(),
            series: series.into_iter().collect(),
            timestamp_ms,
            backfill: false,
        }
    }

    /// Carries out an order, and records its outcome. Returns how many samples were rejected.
    pub(super) async fn carry_out(&self, order: Order) -> Result<u64> {
        let id = self.number();
        let record = |stage, refused, error| {
            let order = order.clone();
            let action = Action::Keep {
                id,
                order,
                refused,
                error,
            };
            self.recorder.record(stage, action);
        };
        record(Stage::Invoke, 0, None);
        let began = Instant::now();
        let done = self.send(&order).await;
        match &done {
            Ok(refused) => record(Stage::Ok, *refused, None),
            Err(error) => record(Stage::Info, 0, Some(format!("{error:#}"))),
        }
        let mut memory = self.memory.lock();
        match (order, &done) {
            (Order::Delete(deletion), Ok(_)) => memory.deleted.push((Instant::now(), deletion)),
            (Order::Expire(_), Ok(_)) => memory.expiring = None,
            (Order::Write(page), Ok(0)) if page.is_short_lived() => memory.pages.push(page),
            (Order::Retention { .. }, _) if done.is_err() || began.elapsed() > PROMPT => {
                memory.unsettled_until = Some(Instant::now() + LATE);
            }
            _ => {}
        }
        done
    }

    async fn send(&self, order: &Order) -> Result<u64> {
        let limit = async |tenant: Option<&str>, name: &str, value| {
            let changes = [(name.to_owned(), value)];
            self.client.set_limits(tenant, &changes).await.map(drop)
        };
        match order {
            Order::Write(page) => {
                let mut client = self.client_for(&page.series)?;
                if page.backfill {
                    client = client.with_backfill();
                }
                return Ok(client.write(page.to_series()).await?.samples_rejected());
            }
            Order::Delete(deletion) => {
                let start_ms = Some(deletion.start_ms).filter(|ms| *ms > i64::MIN);
                let end_ms = Some(deletion.end_ms).filter(|ms| *ms < i64::MAX);
                let client = self.client_for(&deletion.series)?;
                let matches = [selector_of(&deletion.series)];
                client.delete_series(&matches, start_ms, end_ms).await?;
            }
            Order::Expire(expiring) => {
                let kept = self.read(Extent::Series(expiring.series.clone())).await?;
                let mut samples = kept.samples.iter();
                let is_left = samples.any(|sample| expiring.takes(sample.series, sample.timestamp_ms));
                ensure!(!is_left, "the samples have not expired yet");
            }
            Order::MaxSeries(max) => limit(Some(LIMITED), "max_series", Some(*max)).await?,
            Order::Retention { tenant, ms } => limit(tenant.as_deref(), "retention", *ms).await?,
            Order::LocalRetention { limit: name, ms } => limit(None, name, Some(*ms)).await?,
            Order::Clean => self.clean_tombstones().await?,
            Order::Read(extent) => drop(self.read(extent.clone()).await?),
            Order::Refill(_) => {}
        }
        Ok(0)
    }

    fn client_for(&self, series: &[u32]) -> Result<Client> {
        let first = series.first().context("an order without series")?;
        Ok(self.client.with_tenant(tenant_of(*first))?)
    }

    fn some_node(&self) -> &Node {
        &self.nodes[self.number() as usize % self.nodes.len()]
    }

    /// Reads from one of the nodes, and records the response.
    pub(super) async fn read(&self, extent: Extent) -> Result<Kept> {
        let node = self.some_node();
        let level = Level::Linearizable;
        let kept = read_kept(node, level, extent, ATTEMPT_TIMEOUT, &self.recorder).await?;
        self.recorder
            .record(Stage::Ok, Action::Kept(Box::new(kept.clone())));
        if kept.extent == Extent::Active {
            let mut pods: Vec<u32> = kept.active_series().into_iter().map(pod_of).collect();
            pods.dedup();
            self.memory.lock().active = pods;
        }
        Ok(kept)
    }

    /// Returns a lower bound of the removal times of all nodes, assuming that the nodes' clocks are right.
    pub(super) async fn removal_ms(&self) -> Result<i64> {
        let asked_ms = now_ms();
        let mut delay_s = 0.0_f64;
        for node in &self.nodes {
            let http = node.http_client(CALL_TIMEOUT);
            let ask = move || http.figure("quorate_removal_delay_seconds");
            delay_s = delay_s.max(tokio::task::spawn_blocking(ask).await??);
        }
        // The metric rounds the delay down to whole seconds. Add a second to the delay, so that the result is a lower
        // bound of the removal time.
        Ok(asked_ms - (delay_s as i64 + 1) * 1_000)
    }

    async fn clean_tombstones(&self) -> Result<()> {
        let http = self.some_node().http_client(CALL_TIMEOUT);
        let headers = [("x-scope-orgid", CLEANED)];
        let post = move || http.post("/api/v1/admin/tsdb/clean_tombstones", &headers, &[]);
        let response = tokio::task::spawn_blocking(post).await??;
        ensure!(response.status == 204, "{} {}", response.status, response.text());
        Ok(())
    }
}
