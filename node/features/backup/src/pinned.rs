//! Pins the durable state of one replica, and writes it to the store.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use quorate_archive::{ItemRef, pieces};
use quorate_backup_store::{GroupWriter, Rows, Samples, StoreError};
use quorate_cluster::groups::Replica;
use quorate_raft_log::{GroupId, SnapshotOut, SnapshotSection};
use quorate_replica::ShardReplica;
use quorate_storage::{Shard, ShardSnapshot, StorageError};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::node::NodeServices;

/// The timeout for getting the read index, and again for applying the log up to that index.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a flush, or for reading one object.
const DISK_TIMEOUT: Duration = Duration::from_secs(300);
const FLUSH_POLL: Duration = Duration::from_millis(20);
/// A flush is requested again after this time, because a request does nothing while a snapshot is being installed.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a compaction. The node may be busy with a long compaction of another shard.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a node hasn't uploaded a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum UploadError {
    /// The upload may work if it is retried in a moment.
    #[error("{0}")]
    Unavailable(String),
    /// The store or the replica needs an operator.
    #[error("{0}")]
    Failed(String),
    /// A request to the store has failed. The failure may be transient or permanent.
    #[error("{0}")]
    Request(String),
}

impl UploadError {
    /// Whether an operator has to act if this error happens repeatedly.
    pub(crate) fn is_lasting(&self) -> bool {
        !matches!(self, UploadError::Unavailable(_))
    }
}

impl From<StoreError> for UploadError {
    fn from(error: StoreError) -> UploadError {
        match error {
            // A full store fails the upload at once. Retrying would only hide the cause from a command that times out
            // meanwhile.
            error if error.is_full() => failed(error),
            StoreError::Request { .. } | StoreError::Unavailable { .. } => {
                UploadError::Request(error.to_string())
            }
            error => failed(error),
        }
    }
}

/// Runs `work` with a timeout, so that another replica can take over if the disk hangs.
async fn unless_stalled<T>(work: impl Future<Output = T>) -> Result<T, UploadError> {
    let stalled = |_| {
        failed(format!(
            "its disk has not responded for {} s",
            DISK_TIMEOUT.as_secs()
        ))
    };
    timeout(DISK_TIMEOUT, work).await.map_err(stalled)
}

pub(crate) fn failed(error: impl ToString) -> UploadError {
    UploadError::Failed(error.to_string())
}

/// Throttles the reading of a pinned state.
pub(crate) trait Pace: Send + Sync {
    /// Called before `bytes` more bytes are added to `writer`. `share` is the fraction of the state that has been read.
    fn read(&self, bytes: u64, share: f64, writer: &GroupWriter) -> impl Future<Output = ()> + Send;
}

/// A replica's state that includes every entry committed before it was pinned (BAK-1). Its rows stay on disk as long as
/// this value exists.
pub(crate) enum Pinned {
    Shard {
        shard: Arc<Shard>,
        snapshot: Arc<ShardSnapshot>,
        /// Distinguishes this replica from all others, of any cluster.
        source: u64,
    },
    Other(SnapshotOut),
}

impl Pinned {
    pub(crate) async fn new(
        services: &NodeServices,
        group: GroupId,
        is_urgent: bool,
    ) -> Result<Pinned, UploadError> {
        let replica = services.replicas.get(group).ok_or_else(gone)?;
        let Some(open) = catch_up_and_flush(services, &replica).await? else {
            return replica.group().snapshot().map(Pinned::Other).map_err(failed);
        };
        if !is_urgent {
            compact(services, open.storage()).await;
        }
        open.storage().note_backup();
        Ok(Pinned::Shard {
            shard: open.storage().clone(),
            snapshot: Arc::new(open.storage().snapshot().map_err(failed)?),
            source: xxh3_64_with_seed(services.instance.as_bytes(), replica.replica()),
        })
    }

    /// Returns the index of the last entry in the state.
    pub(crate) fn log_index(&self) -> u64 {
        match self {
            Pinned::Shard { snapshot, .. } => snapshot.position.index,
            Pinned::Other(snapshot) => snapshot.position.index,
        }
    }

    pub(crate) fn samples(&self) -> Option<Samples> {
        let Pinned::Shard { snapshot, .. } = self else {
            return None;
        };
        let summary = snapshot.summary();
        Some(Samples {
            count: summary.samples,
            oldest_ms: summary.oldest_ms,
        })
    }

    /// Adds all rows to `writer`. Returns the `head` for the group's index in the backup: a shard's meta row, or no
    /// bytes for any other group.
    pub(crate) async fn write(
        self,
        writer: &mut GroupWriter,
        pace: &impl Pace,
    ) -> Result<Vec<u8>, UploadError> {
        match self {
            Pinned::Shard {
                shard,
                snapshot,
                source,
            } => {
                write_shard((&shard, &snapshot, source), writer, pace).await?;
                writer.note_items(&snapshot.archived_items());
                Ok(snapshot.meta_row())
            }
            Pinned::Other(snapshot) => {
                let items = ItemRef::decode_all(&snapshot.chunks.references());
                let items = items.ok_or_else(|| failed("its references to the archive are malformed"))?;
                write_chunks(snapshot, writer, pace).await?;
                writer.note_items(&items);
                Ok(Vec::new())
            }
        }
    }
}

fn gone() -> UploadError {
    UploadError::Unavailable("it holds no replica at the moment".into())
}

/// Flushes every entry that was committed before the call. Returns the shard, if the replica belongs to a shard.
pub(crate) async fn catch_up_and_flush(
    services: &NodeServices,
    replica: &Replica,
) -> Result<Option<Arc<ShardReplica>>, UploadError> {
    let caught_up = replica.catch_up(READ_TIMEOUT).await;
    caught_up.map_err(|error| UploadError::Unavailable(error.message))?;
    if !quorate_cluster::meta::is_shard(replica.id()) {
        unless_stalled(replica.flush()).await?.map_err(failed)?;
        return Ok(None);
    }
    let open = services
        .shards
        .replica(replica.id(), replica.replica())
        .ok_or_else(gone)?;
    if let Some(damage) = open.storage().damage() {
        return Err(failed(damage));
    }
    // Fail now if the disk has no room for a flush. Otherwise the task that flushes shards would wait for space until
    // this call times out.
    drop(replica.claim_flush().map_err(failed)?);
    tokio::select! {
        flushed = unless_stalled(flush(services, &open)) => flushed?,
        () = replica.closed() => return Err(gone()),
    }
    Ok(Some(open))
}

/// Waits until all entries that have been applied so far are durable.
async fn flush(services: &NodeServices, replica: &ShardReplica) {
    let applied = replica.storage().applied();
    let mut flush_at = Instant::now();
    while replica.storage().durable().position < applied {
        if Instant::now() >= flush_at {
            services.shards.request_flush(replica);
            flush_at = Instant::now() + FLUSH_TIMEOUT;
        }
        sleep(FLUSH_POLL).await;
    }
}

/// Waits until the newly flushed blocks are compacted, for at most `COMPACTION_TIMEOUT`. Without the wait, their data
/// would be uploaded now, and again after the compaction.
async fn compact(services: &NodeServices, shard: &Arc<Shard>) {
    let upcoming = shard.announce_backup();
    let deadline = Instant::now() + COMPACTION_TIMEOUT;
    services.shards.request_compaction();
    while !upcoming.is_compacted() && Instant::now() < deadline {
        sleep(FLUSH_POLL).await;
    }
}

async fn write_shard(
    (shard, snapshot, replica): (&Shard, &Arc<ShardSnapshot>, u64),
    writer: &mut GroupWriter,
    pace: &impl Pace,
) -> Result<(), UploadError> {
    let sections = snapshot.sections();
    let all_bytes = sections.iter().map(|section| section.bytes).sum::<u64>();
    let mut done_bytes = 0;
    for section in sections {
        let source = section
            .fingerprint
            .map(|fingerprint| xxh3_64_with_seed(&fingerprint.to_le_bytes(), replica));
        let mut next = writer
            .begin_section(section.prefix.clone(), source)
            .await?
            .then(Vec::new);
        let mut read_bytes = 0;
        while let Some(from) = next {
            let snapshot = snapshot.clone();
            let reading = section.clone();
            let read = spawn_blocking(move || -> Result<_, StorageError> {
                let mut rows = Rows::default();
                let next = snapshot.read_section(&reading, &from, |key, value| {
                    if rows.is_full() {
                        return ControlFlow::Break(());
                    }
                    rows.push(key, value);
                    ControlFlow::Continue(())
                })?;
                Ok((rows, next))
            });
            let read = unless_stalled(read).await?.map_err(StoreError::from)?;
            let rows;
            (rows, next) = read
                .inspect_err(|error| shard.note_damage(error))
                .map_err(failed)?;
            read_bytes = section.bytes.min(read_bytes + rows.bytes());
            pace.read(
                rows.bytes(),
                (done_bytes + read_bytes) as f64 / all_bytes.max(1) as f64,
                writer,
            )
            .await;
            writer.add(rows).await?;
        }
        done_bytes += section.bytes;
    }
    Ok(())
}

async fn write_chunks(
    mut snapshot: SnapshotOut,
    writer: &mut GroupWriter,
    pace: &impl Pace,
) -> Result<(), UploadError> {
    if snapshot.chunks.next_section().is_none() {
        writer.begin_section(Vec::new(), None).await?;
    }
    let all_bytes = snapshot.chunks.disk_bytes().map_err(failed)?;
    let mut rows = Rows::default();
    let mut read_bytes = 0;
    loop {
        if let Some(SnapshotSection(hash)) = snapshot.chunks.next_section() {
            writer.add(std::mem::take(&mut rows)).await?;
            if !writer.begin_section(Vec::new(), Some(hash)).await? {
                snapshot.chunks.skip_section();
                continue;
            }
        }
        let read = spawn_blocking(move || (snapshot.chunks.next_chunk(), snapshot));
        let chunk;
        (chunk, snapshot) = unless_stalled(read).await?.map_err(StoreError::from)?;
        let Some(chunk) = chunk.map_err(failed)? else {
            return Ok(writer.add(rows).await?);
        };
        // A small group reports no size and isn't throttled, so it doesn't wait behind the shards.
        if all_bytes > 0 {
            read_bytes += chunk.len() as u64;
            let done_bytes = all_bytes.min(read_bytes + snapshot.chunks.skipped_bytes());
            pace.read(chunk.len() as u64, done_bytes as f64 / all_bytes as f64, writer)
                .await;
        }
        for (key, piece) in pieces(&chunk) {
            rows.push(key, piece);
            if rows.is_full() {
                writer.add(std::mem::take(&mut rows)).await?;
            }
        }
    }
}
