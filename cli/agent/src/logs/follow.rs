//! The loop of the thread that reads files and the journal into the buffer.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::batch::Batch;
use super::checkpoints::CheckpointFile;
use super::files::{Files, POLL};
use super::journal::Journal;
use super::options::LogsOptions;
use super::queue::{Queue, Stall};

/// How often a batch that isn't full is committed to the buffer on disk.
const COMMIT: Duration = Duration::from_secs(1);
/// While at least this many requests are waiting, a batch that isn't full is stored only every `BACKLOG_COMMIT`. This
/// limits the number of files, because each request is a file.
const BACKLOG_REQUESTS: usize = 30;
const BACKLOG_COMMIT: Duration = Duration::from_secs(10);
/// The minimum interval between two warnings that reading has stalled. It is needed because reading stalls again and
/// again if the cluster accepts lines more slowly than the files grow.
const STALL_REPORT: Duration = Duration::from_secs(60);

struct Follower<'a> {
    files: Files<'a>,
    journal: Option<Journal<'a>>,
    batch: Batch,
    queue: &'a Queue,
    checkpoints: CheckpointFile,
}

/// Reads until the sender of `stop` is dropped.
pub(super) fn follow(options: &LogsOptions, queue: &Queue, checkpoints: CheckpointFile, stop: &Receiver<()>) {
    let config = &options.config;
    let labels = &options.labels;
    let max_open_files = options.max_open_files;
    let stats = &*queue.stats;
    let state = &checkpoints.state;
    let mut next_commit = Instant::now();
    let mut follower = Follower {
        files: Files::new(&config.files, labels, stats, max_open_files, state, next_commit),
        journal: config
            .journal
            .as_ref()
            .map(|source| Journal::new(source, labels, stats, state.journal.clone())),
        batch: Batch::default(),
        queue,
        checkpoints,
    };
    follower.files.label_by(options.pods.as_deref());
    let mut is_stalled = false;
    let mut is_reported = false;
    let mut next_report = next_commit;
    loop {
        let now = Instant::now();
        follower.files.scan_if_due(&mut follower.batch, now);
        let has_more = !is_stalled && follower.read(now);
        if is_stalled || follower.batch.is_full() || now >= next_commit {
            let stall = follower.commit().err();
            is_stalled = stall.is_some();
            stats.paused.set(is_stalled.into());
            next_commit = now
                + if queue.requests() < BACKLOG_REQUESTS {
                    COMMIT
                } else {
                    BACKLOG_COMMIT
                };
            match stall {
                Some(stall) if !is_reported && now >= next_report => {
                    tracing::warn!(
                        "reading has stopped, because {stall}; files that are deleted meanwhile may lose lines"
                    );
                    is_reported = true;
                    next_report = now + STALL_REPORT;
                }
                None if std::mem::take(&mut is_reported) => tracing::info!("reading goes on"),
                _ => {}
            }
        }
        let pause = if has_more && !is_stalled {
            Duration::ZERO
        } else {
            POLL
        };
        if stop.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            // A failure is ignored, because lines that can't be stored now are read again at the next start.
            let _is_stored = follower.commit();
            return;
        }
    }
}

impl Follower<'_> {
    /// Reads from the journal and the files. Returns whether there is more to read right away.
    fn read(&mut self, now: Instant) -> bool {
        let batch = &mut self.batch;
        let journal_has_more = self
            .journal
            .as_mut()
            .is_some_and(|journal| journal.read(batch, now));
        self.files.read(batch, now) || journal_has_more
    }

    fn commit(&mut self) -> Result<(), Stall> {
        let mut changes = self.files.changes();
        changes.extend(self.journal.as_ref().and_then(Journal::change));
        if !changes.is_empty() || self.batch.lines > 0 {
            self.queue
                .commit(&mut self.batch, &mut self.checkpoints, &changes)?;
            self.files.saved();
            self.journal.iter_mut().for_each(Journal::saved);
        }
        Ok(())
    }
}
