//! Adapts a storage shard to the state machine of a Raft group.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use quorate_raft_log::{
    Durable, LogPosition, Payload, SnapshotOut, SnapshotReader, SnapshotWriter, StagedSnapshot, StateMachine,
};
use quorate_storage::{ApplyOutcome, Shard, ShardSnapshot, SnapshotInstall, StorageError};

use super::encode_outcome;

/// An observer of what a state machine does. A node uses it to count bytes, and the simulation to compare replicas.
pub trait Observer: Send + Sync + 'static {
    /// An entry was applied.
    fn applied(&self, position: LogPosition, entry: &Payload<'_>, outcome: &ApplyOutcome) -> io::Result<()>;

    /// The transfer of a snapshot has begun.
    fn install_begins(&self) {}

    /// Called after each attempt to write a chunk of the snapshot, even a failed one. RocksDB may have ingested files.
    fn chunk_written(&self) {}

    /// The shard switched to a snapshot's state, which is durable.
    fn installed(&self, _position: LogPosition) -> io::Result<()> {
        Ok(())
    }

    /// The snapshot is installed or abandoned.
    fn install_ends(&self) {}
}

/// The bytes of the entries that were applied since the last flush. A restart would replay these entries.
#[derive(Debug, Default)]
pub struct Unflushed(AtomicU64);

impl Unflushed {
    /// Returns the number of unflushed bytes.
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Subtracts `bytes` that have been flushed.
    pub(crate) fn flushed(&self, bytes: u64) {
        self.0.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Observer for Unflushed {
    fn applied(&self, _: LogPosition, entry: &Payload<'_>, _: &ApplyOutcome) -> io::Result<()> {
        if let Payload::Command(entry) = entry {
            self.0.fetch_add(entry.len() as u64, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// A storage shard as a Raft state machine.
pub struct ShardMachine<O> {
    shard: Arc<Shard>,
    observer: Arc<O>,
}

impl<O: Observer> ShardMachine<O> {
    /// Wraps a shard.
    pub fn new(shard: Arc<Shard>, observer: Arc<O>) -> ShardMachine<O> {
        ShardMachine { shard, observer }
    }
}

/// Converts a log position. `raft-log` and `storage` don't depend on each other, so each has its own type for the same
/// two numbers.
fn to_storage(position: LogPosition) -> quorate_storage::LogPosition {
    quorate_storage::LogPosition {
        term: position.term,
        index: position.index,
    }
}

/// See [`to_storage`].
fn to_raft(position: quorate_storage::LogPosition) -> LogPosition {
    LogPosition {
        term: position.term,
        index: position.index,
    }
}

fn io(error: StorageError) -> io::Error {
    io::Error::other(error)
}

impl<O: Observer> StateMachine for ShardMachine<O> {
    fn durable(&self) -> io::Result<Durable> {
        let durable = self.shard.durable();
        Ok(Durable {
            position: durable.position.map(to_raft),
            membership: durable.membership,
        })
    }

    fn apply(&self, position: LogPosition, payload: Payload<'_>, want_reply: bool) -> io::Result<Bytes> {
        let at = to_storage(position);
        let mut outcome = ApplyOutcome::default();
        match &payload {
            Payload::Command(entry) => outcome = self.shard.apply(at, entry).map_err(io)?,
            Payload::Blank => self.shard.apply_blank(at).map_err(io)?,
            Payload::Membership(membership) => {
                self.shard.apply_membership(at, membership.clone()).map_err(io)?;
            }
        }
        self.observer.applied(position, &payload, &outcome)?;
        Ok(if want_reply {
            encode_outcome(&outcome)
        } else {
            Bytes::new()
        })
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        let snapshot = self.shard.snapshot().map_err(io)?;
        Ok(SnapshotOut {
            position: to_raft(snapshot.position),
            membership: snapshot.membership.clone().unwrap_or_default(),
            chunks: Box::new(Chunks(snapshot, self.shard.clone())),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        let inner = self.shard.begin_install().map_err(io)?;
        self.observer.install_begins();
        Ok(Box::new(Install {
            inner: Some(inner),
            observer: self.observer.clone(),
        }))
    }

    fn is_large(&self) -> bool {
        true
    }

    fn staged(&self) -> io::Result<StagedSnapshot> {
        let staged = self.shard.staged_rows().map_err(io)?;
        Ok(StagedSnapshot {
            disk_bytes: staged.disk_bytes,
            description: staged.description,
        })
    }
}

struct Chunks(ShardSnapshot, Arc<Shard>);

impl SnapshotReader for Chunks {
    fn disk_bytes(&self) -> io::Result<u64> {
        self.0.disk_bytes().map_err(io)
    }

    fn resume(&mut self, description: &[u8]) -> bool {
        self.0.resume(description)
    }

    fn skipped_bytes(&self) -> u64 {
        self.0.skipped_bytes()
    }

    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        // SCB-1: a damaged replica fails here, when a chunk is read, and not when the snapshot is taken. An error in
        // taking a snapshot would stop the Raft group, because the group also takes snapshots to purge its log.
        if let Some(damage) = self.1.damage() {
            return Err(io(damage));
        }
        let chunk = self.0.next_chunk();
        chunk.inspect_err(|error| self.1.note_damage(error)).map_err(io)
    }
}

struct Install<O: Observer> {
    /// `None` once the installation is finished.
    inner: Option<SnapshotInstall>,
    observer: Arc<O>,
}

fn ended() -> io::Error {
    io::Error::other("the snapshot has ended")
}

impl<O: Observer> SnapshotWriter for Install<O> {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        let written = self.inner.as_mut().ok_or_else(ended)?.write(&chunk);
        self.observer.chunk_written();
        written.map_err(io)
    }

    fn finish(mut self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        let inner = self.inner.take().ok_or_else(ended)?;
        inner.finish(to_storage(position), Some(membership)).map_err(io)?;
        self.observer.installed(position)
    }
}

impl<O: Observer> Drop for Install<O> {
    fn drop(&mut self) {
        self.observer.install_ends();
    }
}
