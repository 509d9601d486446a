//! Senders that behave like a Prometheus that writes to one node: they send one batch at a time, retry it after a 5xx
//! or a lost connection, and drop it after a 4xx. Each sender queries its node after each batch. Their writes are
//! recorded in the history, so the checkers verify them too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use quorate_backoff::Backoff;

use crate::cluster::Node;
use crate::history::{Action, Recorder, Stage};
use crate::http::{Http, Response};
use crate::remote_write;
use crate::values::Batch;
use crate::workload::{now_ms, remote_series_of};

/// The base of the senders' writer numbers. A sender's number is this base plus its node's id. The writers of the load
/// have lower numbers, and probes have higher numbers.
const FIRST_WRITER: u32 = 900;
/// The number of series of each sender.
const SERIES: u32 = 50;
const PACE: Duration = Duration::from_millis(100);
/// Prometheus's first and longest backoff, if the response has no `Retry-After`.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(30), Duration::from_secs(5));
/// How long it may take until a batch is accepted.
const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// A response with an error status.
#[derive(Debug, Clone)]
pub struct Refusal {
    /// The node that responded.
    pub node: u64,
    /// When the node responded.
    pub at: Instant,
    /// The HTTP status.
    pub status: u16,
    /// The request and the response.
    pub text: String,
}

/// What a sender has seen.
#[derive(Debug, Default)]
pub struct Seen {
    /// The node that the sender has sent to.
    pub node: u64,
    /// Batches that were acknowledged.
    pub acknowledged: u64,
    /// Queries that were answered.
    pub answered: u64,
    /// The writes and queries that got an error status.
    pub refused: Vec<Refusal>,
    /// The longest time from a batch's first attempt to its acknowledgement.
    pub longest: Duration,
}

/// Running senders, one for each node.
#[derive(Debug)]
pub struct Agents {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Result<Seen>>>,
}

impl Agents {
    /// Starts a sender for each node.
    pub fn start(nodes: &[Node], recorder: &Recorder) -> Agents {
        let stop = Arc::new(AtomicBool::new(false));
        let threads = nodes.iter().map(|node| {
            let node = node.clone();
            let stop = stop.clone();
            let recorder = recorder.clone();
            std::thread::spawn(move || run(&node, &stop, &recorder))
        });
        let threads = threads.collect();
        Agents { stop, threads }
    }

    /// Stops the senders, and returns what each has seen. A sender first finishes the batch that it has begun to send.
    pub fn stop(self) -> Result<Vec<Seen>> {
        self.stop.store(true, Ordering::Relaxed);
        let ended = self.threads.into_iter().map(JoinHandle::join);
        ended
            .map(|seen| seen.map_err(|_| anyhow!("a sender panicked"))?)
            .collect()
    }
}

fn run(node: &Node, stop: &AtomicBool, recorder: &Recorder) -> Result<Seen> {
    let http = remote_write::sender(&node.http);
    let mut seen = Seen {
        node: node.id,
        ..Seen::default()
    };
    let writer = FIRST_WRITER + u32::try_from(node.id)?;
    let query = format!("/api/v1/query?query=count(%7Binstance=%22writer-{writer}%22%7D)");
    let mut batch = Batch {
        writer,
        number: 0,
        series: SERIES,
        timestamp_ms: 0,
    };
    while !stop.load(Ordering::Relaxed) {
        batch.timestamp_ms = now_ms().max(batch.timestamp_ms + 1);
        deliver(&http, batch, recorder, &mut seen)?;
        batch.number += 1;
        match http.get(&query) {
            Ok(response) if response.status == 200 => seen.answered += 1,
            Ok(response) => seen.refuse("query", &response),
            // Ignore connection errors, because nothing listens on the port while the node is being replaced.
            Err(_) => {}
        }
        std::thread::sleep(PACE);
    }
    Ok(seen)
}

/// Sends a batch until it is accepted or refused permanently. Fails if that takes longer than `WAIT_LIMIT`.
fn deliver(http: &Http, batch: Batch, recorder: &Recorder, seen: &mut Seen) -> Result<()> {
    let body = remote_write::encode(remote_series_of(batch))?;
    let note = |stage: Stage, error: Option<String>| {
        let receipts = Vec::new();
        let counts = None;
        recorder.record(
            stage,
            Action::Write {
                batch,
                receipts,
                counts,
                error,
            },
        );
    };
    let began = Instant::now();
    let mut failures = 0;
    loop {
        ensure!(
            began.elapsed() < WAIT_LIMIT,
            "node {} took a batch not within {WAIT_LIMIT:?}: {:?}",
            seen.node,
            seen.refused.last()
        );
        note(Stage::Invoke, None);
        let mut retry_after_s = None;
        match remote_write::send(http, &body) {
            Ok(response) if response.status / 100 == 2 => {
                note(Stage::Ok, None);
                seen.acknowledged += 1;
                seen.longest = seen.longest.max(began.elapsed());
                return Ok(());
            }
            Ok(response) => {
                note(
                    Stage::Info,
                    Some(format!("{} {}", response.status, response.text())),
                );
                seen.refuse("write", &response);
                if response.status / 100 == 4 {
                    return Ok(());
                }
                retry_after_s = response
                    .header("retry-after")
                    .and_then(|seconds| seconds.parse().ok());
            }
            Err(error) => note(Stage::Info, Some(format!("{error:#}"))),
        }
        failures += 1;
        std::thread::sleep(retry_after_s.map_or(BACKOFF.ceiling(failures), Duration::from_secs));
    }
}

impl Seen {
    fn refuse(&mut self, what: &str, response: &Response) {
        self.refused.push(Refusal {
            node: self.node,
            at: Instant::now(),
            status: response.status,
            text: format!("{what}: {}", response.text()),
        });
    }
}
