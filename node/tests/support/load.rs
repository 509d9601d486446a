//! Continuous writes, each followed by a linearizable read that must see all samples that were acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use quorate_client::{Client, ClientBuilder, QueryOptions, ReadLevel, Series, Value};

use super::{now_ms, say};

/// The number of targets, which is large enough for every shard to get some.
pub(crate) const TARGETS: u64 = 32;
/// The pause between rounds, which leaves CPU time for the nodes.
const PAUSE: Duration = Duration::from_millis(50);
/// How long the client retries a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The thread that writes and reads.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU32>,
    thread: JoinHandle<()>,
}

impl Load {
    pub(crate) fn start(endpoints: Vec<String>) -> Load {
        Load::start_with(Client::builder().endpoints(endpoints))
    }

    pub(crate) fn start_with(client: ClientBuilder) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(AtomicU32::new(0));
        let stopped = stop.clone();
        let rounds = acknowledged.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(run(client, &stopped, &rounds));
        });
        Load {
            stop,
            acknowledged,
            thread,
        }
    }

    /// Returns the number of the last round whose write was acknowledged. Each round writes its number as the value of
    /// the metric `rounds`.
    pub(crate) fn acknowledged(&self) -> u32 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the load after one more round, and panics if any round has failed. Returns the total number of samples
    /// written to the metric `rounds`.
    pub(crate) fn finish(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        assert!(
            self.thread.join().is_ok(),
            "a write failed, or a read missed a sample"
        );
        TARGETS * u64::from(self.acknowledged.load(Ordering::Relaxed))
    }
}

async fn run(client: ClientBuilder, stop: &AtomicBool, acknowledged: &AtomicU32) {
    let client = client.timeout(CALL_TIMEOUT).connect().unwrap();
    let start_ms = now_ms();
    let mut slowest = Duration::ZERO;
    for round in 1..=u32::MAX {
        let is_last = stop.load(Ordering::Relaxed);
        let began = Instant::now();
        let time_ms = start_ms + i64::from(round);
        let series = (0..TARGETS).map(|target| {
            let series = Series::new("rounds").label("job", "load");
            series
                .label("instance", target.to_string())
                .sample(time_ms, round.into())
        });
        let written = client.write(series.collect()).await.unwrap();
        assert_eq!(written.samples_rejected(), 0, "round {round}");
        acknowledged.store(round, Ordering::Relaxed);

        let options = QueryOptions {
            read: ReadLevel::Linearizable,
            time_ms: Some(time_ms),
            ..QueryOptions::default()
        };
        let answer = client
            .instant("scalar(sum(count_over_time(rounds[1h])))", &options)
            .await;
        let Value::Scalar(count) = answer.unwrap().value else {
            panic!("the answer is no scalar");
        };
        assert_eq!(count.value as u64, TARGETS * u64::from(round), "round {round}");
        slowest = slowest.max(began.elapsed());
        if is_last {
            say(format_args!(
                "{round} rounds of a write and a read; the slowest took {slowest:.1?}"
            ));
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
