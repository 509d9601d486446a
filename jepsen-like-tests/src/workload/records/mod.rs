//! Writes, deletes and reads [spans](crate::spans) or [lines](crate::lines), and reads all of them back in the end.

mod lines;
mod read;
mod reader;
mod spans;
mod write;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use parking_lot::Mutex;
use quorate_proto::v1::ReadLevel;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::cluster::{Node, client_of_all};
use crate::history::{RecordCall, Recorder, Signal, Stage};
use crate::spans::{COUNTED, DELETED, TraceKey, WRITERS};
use crate::wait;
use lines::Follower;
use read::{finish_following, read_near};
use reader::Reader;
use write::Writer;

pub use read::read_back;
pub use spans::metrics_size;

/// The configuration that the nodes need.
pub const SETTINGS: [(&str, &str); 2] = [("traces.metrics_interval", "1s"), ("enable_admin_api", "true")];
/// The timeout of a read during faults.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the client that tails lines may take to start, and to catch up at the end of the run.
const FOLLOWER_LIMIT: Duration = Duration::from_secs(60);

/// Running writers and readers. They end soon after this is dropped.
#[derive(Debug)]
pub struct Records {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<Result<()>>>,
    follower: Option<tokio::task::JoinHandle<Follower>>,
    recorder: Recorder,
}

#[derive(Debug, Default)]
struct Shared {
    is_stopped: AtomicBool,
    /// The trace that each writer changed last. A stale read is most likely to be visible in that trace.
    newest: Mutex<[Option<TraceKey>; WRITERS.len()]>,
}

impl Shared {
    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }
}

impl Records {
    /// Starts the writers and a reader for each node, and for lines also a client that tails them. Each client waits
    /// for `pause` after a request.
    pub async fn start(
        signal: Signal,
        nodes: &[Node],
        pause: Duration,
        seed: u64,
        recorder: &Recorder,
    ) -> Result<Records> {
        let shared = Arc::<Shared>::default();
        let mut rng = StdRng::seed_from_u64(seed);
        let follower = match signal {
            Signal::Spans => stop_metrics_of(nodes, DELETED).await.map(|()| None)?,
            Signal::Lines => {
                let mut follower = Follower::new(nodes, READ_TIMEOUT)?;
                wait::until_async("a position among lines", FOLLOWER_LIMIT, async || {
                    follower.begin().await
                })
                .await?;
                let rng = StdRng::seed_from_u64(rng.random());
                Some(tokio::spawn(follow(follower, shared.clone(), pause, rng)))
            }
        };
        let mut threads = Vec::new();
        for writer in (0..).take(WRITERS.len()) {
            let own = shared.clone();
            let rng = StdRng::seed_from_u64(rng.random());
            let mut writer = Writer::new(signal, writer, nodes, recorder, rng);
            threads.push(std::thread::spawn(move || {
                let is_stopped = || own.is_stopped();
                while !is_stopped() {
                    let changed = writer.step(&is_stopped)?;
                    own.newest.lock()[usize::from(changed.writer)] = Some(changed);
                    std::thread::sleep(pause);
                }
                Ok(())
            }));
        }
        for node in nodes {
            let own = shared.clone();
            let mut rng = StdRng::seed_from_u64(rng.random());
            let reader = Reader::new(signal, node, READ_TIMEOUT, recorder);
            threads.push(std::thread::spawn(move || {
                while !own.is_stopped() {
                    let newest = own.newest.lock().choose(&mut rng).copied().flatten();
                    // The error is ignored, because a read may fail during faults.
                    let _answered = newest.map(|newest| read_near(&reader, newest, &mut rng));
                    std::thread::sleep(pause);
                }
                Ok(())
            }));
        }
        Ok(Records {
            shared,
            threads,
            follower,
            recorder: recorder.clone(),
        })
    }

    /// Stops the workload after every change that it has begun is acknowledged. The cluster must be healed.
    pub async fn stop(mut self) -> Result<()> {
        let threads = std::mem::take(&mut self.threads);
        let follower = self.follower.take();
        let recorder = self.recorder.clone();
        drop(self);
        let join = |thread: JoinHandle<_>| {
            thread
                .join()
                .map_err(|_| anyhow!("a client of records panicked"))?
        };
        tokio::task::spawn_blocking(move || threads.into_iter().try_for_each(join)).await??;
        match follower {
            Some(follower) => finish_following(follower.await?, &recorder, FOLLOWER_LIMIT).await,
            None => Ok(()),
        }
    }
}

impl Drop for Records {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
    }
}

async fn follow(mut follower: Follower, shared: Arc<Shared>, pause: Duration, mut rng: StdRng) -> Follower {
    while !shared.is_stopped() {
        // Local reads test the case in which a replica is behind the position that another replica has returned.
        let level = if rng.random() {
            ReadLevel::Local
        } else {
            ReadLevel::Linearizable
        };
        let _answered = follower.poll(level).await;
        tokio::time::sleep(pause).await;
    }
    follower
}

/// Waits until `wanted` more writes are acknowledged.
pub async fn await_writes(signal: Signal, recorder: &Recorder, wanted: usize, limit: Duration) -> Result<()> {
    let from = recorder.len();
    wait::until_async(format_args!("acknowledged {signal}s"), limit, async || {
        let acked = recorder.count_since(from, |operation| {
            operation.stage == Stage::Ok
                && matches!(operation.action.call_of(signal), Some(RecordCall::Write(_)))
        });
        ensure!(acked >= wanted, "only {acked} of {wanted} writes");
        Ok(())
    })
    .await
}

/// Switches span metrics off, so that the shards stop changing and can be compared.
pub async fn stop_metrics(nodes: &[Node]) -> Result<()> {
    stop_metrics_of(nodes, COUNTED).await
}

pub(super) async fn stop_metrics_of(nodes: &[Node], tenant: &str) -> Result<()> {
    let limit = [("max_span_operations".to_owned(), Some(0))];
    let client = client_of_all(nodes).connect()?;
    client.set_limits(Some(tenant), &limit).await?;
    Ok(())
}
