//! Starts and stops the reading and sending of lines.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::config::LogsConfig;
use super::follow::follow;
use super::queue::Queue;
use super::ship::Shipper;
use super::stats::Stats;
use crate::send::{RemoteWrite, Sender};

/// How long a stopping agent waits for the reading thread, which may hang in a file system.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings for logs.
#[derive(Debug)]
pub struct LogsOptions {
    /// What is read.
    pub config: LogsConfig,
    /// The labels of all streams.
    pub labels: BTreeMap<String, String>,
    /// The size limit of the buffer of lines.
    pub max_buffer_bytes: u64,
    /// How many files may stay open. Further ones are opened for each read.
    pub max_open_files: usize,
}

/// The running thread and task.
pub(crate) struct Shipping {
    pub stats: Arc<Stats>,
    stop: mpsc::Sender<()>,
    stopped: oneshot::Receiver<()>,
}

impl Shipping {
    /// Returns `None` if there is nothing to read, and no earlier run has left lines in `folder`.
    pub(crate) fn start(
        options: LogsOptions,
        folder: &Path,
        remote: RemoteWrite,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<Option<Shipping>> {
        if options.config.is_empty() && !folder.exists() {
            return Ok(None);
        }
        let (sender, stats) = (Sender::of_lines(remote)?, Arc::<Stats>::default());
        let (queue, places) = Queue::open(folder, options.max_buffer_bytes, stats.clone())?;
        let queue = Arc::new(queue);
        tasks.spawn(Shipper::new(sender, stats.clone()).keep_sending(queue.clone()));
        let ((stop, stopping), (has_stopped, stopped)) = (mpsc::channel(), oneshot::channel());
        if !options.config.is_empty() {
            std::thread::Builder::new().name("logs".into()).spawn(move || {
                let (config, max_open) = (&options.config, options.max_open_files);
                let run = || follow(config, &options.labels, max_open, &queue, places, &stopping);
                // An agent that seems healthy and reads nothing would be worse than a restart, which loses no line.
                if catch_unwind(AssertUnwindSafe(run)).is_err() {
                    std::process::abort();
                }
                drop(has_stopped);
            })?;
        }
        Ok(Some(Shipping { stats, stop, stopped }))
    }

    /// Stores what has been read.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        let _in_time = tokio::time::timeout(STOP_TIMEOUT, self.stopped).await;
    }
}
