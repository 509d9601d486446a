//! Sends a snapshot: offers it, skips the data that the receiver has staged, respects the node's rate limit, and gives
//! up when neither end makes progress.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{self, BoxFuture};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use openraft::async_runtime::Select3;
use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;

use super::frame::{self, Control, FrameError};
use super::snapshot_frame::{Offer, OfferReply, Total, encode_chunk, encode_end};
use super::transfers::{Refusal, Transfers, WARNING_INTERVAL};
use super::{Network, NetworkError, Target, snapshot_lane};
use crate::config::GroupConfig;
use crate::machine::SnapshotReader;
use crate::offload::{run_blocking, run_in_lane};

/// Part of the error message with which an older version refuses an offer, because it doesn't know that kind of
/// message.
const UNKNOWN_KIND: &str = "unknown kind";

/// Why an attempt ended without the receiver's response. openraft then retries.
#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    #[error(transparent)]
    Refused(Refusal),
    #[error("the local snapshot can't be read: {0}")]
    Read(#[from] io::Error),
    #[error("the transfer has held the log for {0:?}, and goes on with a newer snapshot")]
    HeldTooLong(Duration),
    #[error(transparent)]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Frame(#[from] FrameError),
}

/// Sends snapshots to one replica, one attempt after another.
pub(super) struct SnapshotSender<R: AsyncRuntime> {
    network: Arc<dyn Network>,
    target: Target,
    config: GroupConfig,
    /// The node's snapshot transfers, or `None` if the group's snapshots are small, and so aren't throttled.
    transfers: Option<Arc<Transfers<R>>>,
    /// How long a resumable attempt may keep the log from being purged. The limit doubles each time that it is reached,
    /// so that a transfer finishes even if its non-resumable part takes longer than the initial limit.
    max_hold: Duration,
    warned: Option<R::Instant>,
}

impl<R: AsyncRuntime> SnapshotSender<R> {
    pub(super) fn new(
        network: Arc<dyn Network>,
        target: Target,
        config: GroupConfig,
        transfers: Option<Arc<Transfers<R>>>,
    ) -> Self {
        Self {
            network,
            target,
            max_hold: Duration::from_millis(config.snapshot_max_hold_ms),
            config,
            transfers,
            warned: None,
        }
    }

    /// Makes one attempt, and returns the receiver's response. `is_voter` says whether the receiver is a voter.
    pub(super) async fn send(
        &mut self,
        header: Bytes,
        reader: Box<dyn SnapshotReader>,
        is_voter: bool,
    ) -> Result<Bytes, SendError> {
        let sent = self.attempt(header, reader, is_voter).await;
        let Target { group, replica } = self.target;
        match &sent {
            Ok(_) => {}
            Err(error @ SendError::HeldTooLong(_)) => {
                tracing::info!(group, replica, reason = %error, "a snapshot is resumed");
                self.max_hold = self.max_hold.saturating_mul(2);
            }
            // Don't warn of these errors: a node that is down is reported elsewhere, and a busy receiver is normal.
            Err(SendError::Network(NetworkError::Unreachable(_)) | SendError::Refused(Refusal::Busy)) => {}
            Err(error) => {
                if self.warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                    self.warned = Some(R::Instant::now());
                    tracing::warn!(group, replica, %error, "a snapshot was not sent; it is tried again");
                }
            }
        }
        if matches!(sent, Err(SendError::Read(_))) {
            // Pause before returning the error, because the next attempt would read the snapshot from the start and
            // probably fail at the same damage.
            R::sleep(self.idle_timeout()).await;
        }
        sent
    }

    fn idle_timeout(&self) -> Duration {
        Duration::from_millis(self.config.snapshot_idle_timeout_ms)
    }

    async fn attempt(
        &self,
        header: Bytes,
        reader: Box<dyn SnapshotReader>,
        is_voter: bool,
    ) -> Result<Bytes, SendError> {
        let (reader, is_resumable) = match self.transfers {
            Some(_) => self.offer(reader, is_voter).await?,
            None => (reader, false),
        };
        let progress = Arc::new(Progress::default());
        let frames = Frames {
            reader: Some(reader),
            total: Total::default(),
            unpaid: None,
            keep_alive: self.idle_timeout() / 4,
            transfers: self.transfers.clone(),
            progress: progress.clone(),
        };
        let frames = stream::unfold(frames, |mut frames| async move {
            let frame = frames.next().await?;
            Some((frame, frames))
        });
        let transfer = self.network.snapshot(self.target, header, frames.boxed());
        let held_too_long = async {
            R::sleep(self.max_hold).await;
            if !is_resumable || progress.is_sent.load(Relaxed) {
                future::pending::<()>().await;
            }
        };
        let error = match R::select3(transfer, self.stalled(&progress), held_too_long).await {
            Select3::First(Ok(response)) => return Ok(response),
            Select3::First(Err(error)) => error.into(),
            Select3::Second(limit) => NetworkError::Timeout(limit).into(),
            Select3::Third(()) => SendError::HeldTooLong(self.max_hold),
        };
        let failed = progress.failed.lock().take();
        Err(failed.map_or(error, SendError::Read))
    }

    /// Asks the receiver whether it accepts the snapshot, and tells the reader which data the receiver has already
    /// staged. Returns the reader, and whether a later attempt can resume this one.
    async fn offer(
        &self,
        reader: Box<dyn SnapshotReader>,
        is_voter: bool,
    ) -> Result<(Box<dyn SnapshotReader>, bool), SendError> {
        let (disk_bytes, mut reader) = run_blocking(move || (reader.disk_bytes(), reader)).await?;
        let offer = frame::encode(&Offer {
            disk_bytes: disk_bytes?,
            is_voter,
        })?;
        let response = match self.call(Control::SnapshotOffer, offer).await {
            Err(NetworkError::Refused(why)) if why.contains(UNKNOWN_KIND) => return Ok((reader, false)),
            response => response?,
        };
        let staged = frame::decode::<OfferReply>(&response)?.map_err(SendError::Refused)?;
        let (is_resumable, reader) = run_blocking(move || (reader.resume(&staged), reader)).await?;
        Ok((reader, is_resumable))
    }

    async fn call(&self, kind: Control, payload: Bytes) -> Result<Bytes, NetworkError> {
        let timeout = Duration::from_millis(self.config.append_ack_timeout_ms);
        let call = self.network.control(self.target, kind as u32, payload, timeout);
        R::timeout(timeout, call)
            .await
            .unwrap_or(Err(NetworkError::Timeout(timeout)))
    }

    /// Waits until neither end has made progress for too long, and returns the time without progress.
    ///
    /// A receiver that takes no frames may be waiting for its own rate limit, comparing staged rows, or installing. So
    /// it counts as making progress for as long as it reports that it is receiving. That can't go on forever, because
    /// the receiver gives up by itself when no frames come.
    async fn stalled(&self, progress: &Progress) -> Duration {
        let idle = self.idle_timeout();
        let mut quiet = Duration::ZERO;
        loop {
            let before = progress.frames.load(Relaxed);
            R::sleep(idle).await;
            if progress.frames.load(Relaxed) != before || self.is_receiving().await {
                quiet = Duration::ZERO;
                continue;
            }
            quiet += idle;
            let install = Duration::from_millis(self.config.snapshot_install_timeout_ms);
            if !progress.is_sent.load(Relaxed) || quiet >= install {
                return quiet;
            }
        }
    }

    async fn is_receiving(&self) -> bool {
        let response = self.call(Control::SnapshotProgress, Bytes::new()).await;
        response.is_ok_and(|response| frame::decode(&response) == Ok(true))
    }
}

/// The progress of a transfer.
#[derive(Default)]
struct Progress {
    /// Frames that the transport has taken.
    frames: AtomicU64,
    /// Whether the transport has taken the end frame.
    is_sent: AtomicBool,
    /// Why the local snapshot could not be read.
    failed: Mutex<Option<io::Error>>,
}

/// The frames of a snapshot, which are read as the transport asks for them. After a read error, the stream ends without
/// an end frame, so the receiver refuses the snapshot.
struct Frames<R: AsyncRuntime> {
    /// `None` after the last chunk has been read.
    reader: Option<Box<dyn SnapshotReader>>,
    total: Total,
    /// A chunk that waits for the token bucket.
    unpaid: Option<BoxFuture<'static, Bytes>>,
    /// While a chunk waits for the token bucket, an empty chunk is sent this often, so that the receiver doesn't give
    /// up.
    keep_alive: Duration,
    transfers: Option<Arc<Transfers<R>>>,
    progress: Arc<Progress>,
}

impl<R: AsyncRuntime> Frames<R> {
    async fn next(&mut self) -> Option<Bytes> {
        let frame = match self.next_chunk().await {
            Ok(Some(chunk)) => {
                self.total.add(&chunk);
                encode_chunk(&chunk)
            }
            Ok(None) if self.progress.is_sent.swap(true, Relaxed) => return None,
            Ok(None) => encode_end(self.total),
            Err(error) => {
                *self.progress.failed.lock() = Some(error);
                return None;
            }
        };
        self.progress.frames.fetch_add(1, Relaxed);
        Some(frame)
    }

    async fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        let mut unpaid = match self.unpaid.take() {
            Some(unpaid) => unpaid,
            None => match (self.read().await?, self.transfers.clone()) {
                (Some(chunk), Some(transfers)) if !chunk.is_empty() => pay(transfers, chunk).boxed(),
                (chunk, _) => return Ok(chunk),
            },
        };
        let paid = R::timeout(self.keep_alive, &mut unpaid).await.ok();
        self.unpaid = paid.is_none().then_some(unpaid);
        Ok(Some(paid.unwrap_or_default()))
    }

    async fn read(&mut self) -> io::Result<Option<Bytes>> {
        let Some(mut reader) = self.reader.take() else {
            return Ok(None);
        };
        let skipped_before = reader.skipped_bytes();
        let lane = snapshot_lane(self.transfers.is_some());
        let (chunk, reader) = run_in_lane(lane, move || (reader.next_chunk(), reader)).await?;
        if let Some(transfers) = &self.transfers {
            transfers
                .skipped_bytes
                .fetch_add(reader.skipped_bytes() - skipped_before, Relaxed);
        }
        let chunk = chunk?;
        self.reader = chunk.is_some().then_some(reader);
        Ok(chunk)
    }
}

/// Returns the chunk when the node's rate allows it to be sent.
async fn pay<R: AsyncRuntime>(transfers: Arc<Transfers<R>>, chunk: Bytes) -> Bytes {
    transfers.bucket.take(chunk.len() as u64).await;
    transfers.sent_bytes.fetch_add(chunk.len() as u64, Relaxed);
    chunk
}
