//! The agent: sends host metrics, scraped metrics and logs to a cluster through on-disk buffers.

use std::future::ready;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_scrape::{Backend, BackendError, Refusal, Scraper, Stored, TargetKey};
use quorate_scrape_discovery::{ScrapeConfig, ScrapeOptions};
use quorate_series::Labels;
use tokio::sync::{Notify, watch};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::MissedTickBehavior;

use crate::buffer::Buffer;
use crate::gather::{Gatherer, Host};
use crate::logs::{LogsOptions, Shipping, Stats};
use crate::points::Points;
use crate::push::now_ms;
use crate::send::{RemoteWrite, Sender};

/// The longest time that samples stay in memory before they are written to the buffer.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// The size at which samples in memory are written to the buffer without waiting for `FLUSH_INTERVAL`.
const FLUSH_BYTES: usize = 2 << 20;

/// The settings of an agent.
#[derive(Debug)]
pub struct AgentOptions {
    /// The directory of the buffer.
    pub buffer_dir: PathBuf,
    /// The size limit of the buffer.
    pub max_buffer_bytes: u64,
    /// The host that the agent runs on. The agent's own metrics get the host's labels too, except for `job`.
    pub host: Host,
    /// The label `job` of the agent's own metrics.
    pub own_job: String,
    /// How often the host's metrics and the agent's own metrics are collected.
    pub interval: Duration,
    /// Whether to collect host metrics.
    pub gathers_host: bool,
    /// The limits of scraping.
    pub scrape: ScrapeOptions,
}

/// A running agent. It needs a multi-threaded runtime.
pub struct Agent {
    outbox: Arc<Outbox>,
    scraper: Scraper,
    logs: Option<Shipping>,
    tasks: JoinSet<()>,
}

impl Agent {
    /// Starts collecting, and sends what an earlier run left in the buffer. Fails if the buffer can't be opened, or if
    /// there are logs to send and a URL has an unknown path.
    pub fn start(options: AgentOptions, logs: LogsOptions, remote_write: RemoteWrite) -> io::Result<Agent> {
        let outbox = Arc::new(Outbox {
            buffer: Mutex::new(Buffer::open(
                &options.buffer_dir,
                options.max_buffer_bytes,
                "samples",
            )?),
            gathered: Mutex::default(),
            flushed: Notify::new(),
            refused: AtomicU64::new(0),
        });
        let scraper = Scraper::new(outbox.clone(), options.scrape.clone());
        let mut tasks = JoinSet::new();
        let logs = Shipping::start(
            logs,
            &options.buffer_dir.join("logs"),
            remote_write.clone(),
            &mut tasks,
        )?;
        tasks.spawn(outbox.clone().keep_flushing());
        tasks.spawn(outbox.clone().keep_sending(Sender::of_samples(remote_write)));
        let log_stats = logs.as_ref().map(|logs| logs.stats.clone());
        tasks.spawn(outbox.clone().keep_gathering(options, log_stats));
        Ok(Agent {
            outbox,
            scraper,
            logs,
            tasks,
        })
    }

    /// Replaces the scrape jobs.
    pub fn configure(&self, config: &ScrapeConfig) {
        self.scraper.configure("", config);
    }

    /// Stops the agent. Unsent samples and lines stay in the buffer.
    pub async fn stop(mut self) {
        self.scraper.stop();
        self.tasks.shutdown().await;
        self.outbox.flush();
        if let Some(logs) = self.logs {
            logs.stop().await;
        }
    }
}

/// Samples that have not been sent yet.
struct Outbox {
    /// The encoded write requests that aren't in the buffer yet. They are simply concatenated, because concatenated
    /// protobuf messages form one valid message.
    gathered: Mutex<Vec<u8>>,
    buffer: Mutex<Buffer>,
    flushed: Notify,
    refused: AtomicU64,
}

impl Outbox {
    fn add(&self, request: &[u8]) {
        loop {
            let mut gathered = self.gathered.lock();
            if gathered.len() < FLUSH_BYTES {
                return gathered.extend_from_slice(request);
            }
            drop(gathered);
            self.flush();
        }
    }

    fn with_buffer<T>(&self, work: impl FnOnce(&mut Buffer) -> T) -> T {
        block_in_place(|| work(&mut self.buffer.lock()))
    }

    fn flush(&self) {
        self.with_buffer(|buffer| {
            let request = std::mem::take(&mut *self.gathered.lock());
            if !request.is_empty() {
                let packed = snap::raw::Encoder::new().compress_vec(&request);
                buffer.push(packed.expect("snappy takes 4 GiB, far more than any scrape produces"));
            }
        });
        self.flushed.notify_one();
    }

    async fn keep_flushing(self: Arc<Self>) {
        loop {
            tokio::time::sleep(FLUSH_INTERVAL).await;
            self.flush();
        }
    }

    /// Sends one request at a time, oldest first, because nodes reject samples that are too far out of order.
    async fn keep_sending(self: Arc<Self>, mut sender: Sender) {
        loop {
            while let Some((number, request)) = self.with_buffer(Buffer::oldest) {
                let is_accepted = sender.send(&request).await;
                self.refused.fetch_add(u64::from(!is_accepted), Ordering::Relaxed);
                self.with_buffer(|buffer| buffer.remove(number));
            }
            self.flushed.notified().await;
        }
    }

    async fn keep_gathering(self: Arc<Self>, options: AgentOptions, log_stats: Option<Arc<Stats>>) {
        let mut gatherer = Gatherer::new(options.host.clone());
        let mut before = Points::default();
        let mut ticks = tokio::time::interval(options.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            let now_ms = now_ms();
            let mut own = Points::default();
            let (bytes, lost) = self.with_buffer(|buffer| (buffer.bytes, buffer.lost));
            own.plain("quorate_agent_buffer_bytes", bytes as f64);
            own.plain("quorate_agent_lost_requests_total", lost as f64);
            own.plain(
                "quorate_agent_refused_requests_total",
                self.refused.load(Ordering::Relaxed) as f64,
            );
            for (metric, value) in log_stats.iter().flat_map(|stats| stats.metrics()) {
                own.plain(metric, value as f64);
            }
            let mut points = own
                .of_target(&options.own_job, &options.host.instance)
                .on_node(options.host.node.as_deref());
            if options.gathers_host {
                points.extend(gatherer.gather(&[], now_ms, options.interval).await);
            }
            points
                .to_requests(&before, now_ms)
                .all()
                .iter()
                .for_each(|request| self.add(request));
            before = points;
        }
    }
}

/// An agent has no peers, so it always owns every target. `read` returns nothing, because an agent can't read back the
/// samples that it has sent.
impl Backend for Outbox {
    fn now_ms(&self) -> i64 {
        now_ms()
    }

    fn term(&self, _: &TargetKey) -> Option<u64> {
        Some(0)
    }

    fn changes(&self) -> watch::Receiver<()> {
        watch::channel(()).1
    }

    fn stores_targets_whole(&self) -> bool {
        true
    }

    fn admit(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn store<'a>(
        &'a self,
        _: &'a TargetKey,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, BackendError>> {
        self.add(request);
        Box::pin(ready(Ok(None)))
    }

    fn read<'a>(
        &'a self,
        _: &'a TargetKey,
        _: &'a Labels,
        _: (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, BackendError>> {
        Box::pin(ready(Ok(Vec::new())))
    }
}
