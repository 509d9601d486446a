//! Starts and stops the reading and sending of lines.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::follow::follow;
use super::options::LogsOptions;
use super::queue::Queue;
use super::ship::Shipper;
use super::stats::Stats;
use crate::send::{RemoteWrite, Sender};

/// How long a stopping agent waits for the reading thread, which may hang in a file system.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The running thread and task.
pub(crate) struct Shipping {
    pub stats: Arc<Stats>,
    stop: mpsc::Sender<()>,
    stopped: oneshot::Receiver<()>,
}

impl Shipping {
    /// Starts reading and sending lines. Returns `None` if there is nothing to read and no earlier run has left lines
    /// in `folder`.
    pub(crate) fn start(
        options: LogsOptions,
        folder: &Path,
        remote: RemoteWrite,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<Option<Shipping>> {
        if options.config.is_empty() && !folder.exists() {
            return Ok(None);
        }
        let sender = Sender::of_lines(remote)?;
        let stats = Arc::<Stats>::default();
        let (queue, checkpoints) = Queue::open(folder, options.max_buffer_bytes, stats.clone())?;
        let queue = Arc::new(queue);
        tasks.spawn(Shipper::new(sender, stats.clone()).keep_sending(queue.clone()));
        let (stop, stopping) = mpsc::channel();
        let (has_stopped, stopped) = oneshot::channel();
        if !options.config.is_empty() {
            std::thread::Builder::new().name("logs".into()).spawn(move || {
                let run = || follow(&options, &queue, checkpoints, &stopping);
                // Abort on a panic. A restart loses no lines, which is better than an agent that seems healthy but
                // reads nothing.
                if catch_unwind(AssertUnwindSafe(run)).is_err() {
                    std::process::abort();
                }
                drop(has_stopped);
            })?;
        }
        Ok(Some(Shipping { stats, stop, stopped }))
    }

    /// Stops reading, and waits for the lines that have been read to be stored in the buffer.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        let _in_time = tokio::time::timeout(STOP_TIMEOUT, self.stopped).await;
    }
}
