//! The Raft state machine for a store of records. It needs no node, so a simulation can run it too.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use quorate_raft_log::{
    Durable, LogPosition, Payload, SnapshotOut, SnapshotReader, SnapshotSection, SnapshotWriter,
    StagedSnapshot, StateMachine,
};
use quorate_records::{Install, PartOutcome, Position, Snapshot, Store};

/// The byte in a reply that says that a part is stored. The reply to an entry of writes has one byte for each part.
pub const STORED: u8 = 0;
/// The byte in a reply that says that a part can't be decoded.
pub const MALFORMED: u8 = 1;

/// One replica of a record group.
pub struct Machine {
    /// The replica's records.
    pub store: Arc<Store>,
    /// The number of bytes of snapshots that have arrived. The planner of moves uses it to see that a move makes
    /// progress. Each running install holds a clone of this `Arc`.
    pub received_bytes: Arc<AtomicU64>,
    /// The bytes of the entries that were applied since the log was last purged.
    pub log_bytes: AtomicU64,
    may_have_staged: AtomicBool,
}

impl Machine {
    /// The state machine of a store.
    pub fn new(store: Arc<Store>) -> Machine {
        Machine {
            store,
            received_bytes: Arc::default(),
            log_bytes: AtomicU64::new(0),
            may_have_staged: AtomicBool::new(true),
        }
    }

    /// Discards the files of an interrupted snapshot, unless an install is running. A replica that has gone back to
    /// applying log entries doesn't need these files, and the records in them would never expire.
    fn discard_staged(&self) {
        if Arc::strong_count(&self.received_bytes) == 1
            && self.may_have_staged.swap(false, Ordering::Relaxed)
            && let Err(error) = self.store.discard_staged()
        {
            tracing::warn!(%error, "the files of an interrupted snapshot stay until the next start");
        }
    }
}

fn to_store(LogPosition { term, index }: LogPosition) -> Position {
    Position { term, index }
}

fn to_raft(Position { term, index }: Position) -> LogPosition {
    LogPosition { term, index }
}

impl StateMachine for Machine {
    fn durable(&self) -> io::Result<Durable> {
        let (position, membership) = self.store.durable();
        let position = position.map(to_raft);
        Ok(Durable { position, membership })
    }

    fn apply(&self, position: LogPosition, payload: Payload<'_>, _: bool) -> io::Result<Bytes> {
        let position = to_store(position);
        match payload {
            Payload::Command(entry) => {
                self.discard_staged();
                self.log_bytes.fetch_add(entry.len() as u64, Ordering::Relaxed);
                let outcomes = self.store.apply(position, entry).map_err(io::Error::other)?;
                let byte = |outcome| match outcome {
                    PartOutcome::Stored | PartOutcome::Repeated => STORED,
                    PartOutcome::Malformed => MALFORMED,
                };
                return Ok(outcomes.into_iter().map(byte).collect());
            }
            Payload::Blank => self.store.apply_blank(position),
            Payload::Membership(membership) => self.store.apply_membership(position, membership),
        }
        Ok(Bytes::new())
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        let snapshot = self.store.snapshot().map_err(io::Error::other)?;
        Ok(SnapshotOut {
            position: to_raft(snapshot.position),
            membership: snapshot.membership.clone(),
            chunks: Box::new(Outgoing {
                snapshot,
                _store: self.store.clone(),
            }),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        let received_bytes = self.received_bytes.clone();
        self.may_have_staged.store(true, Ordering::Relaxed);
        let install = self.store.begin_install().map_err(io::Error::other)?;
        Ok(Box::new(Incoming(install, received_bytes)))
    }

    fn is_large(&self) -> bool {
        true
    }

    fn staged(&self) -> io::Result<StagedSnapshot> {
        let (disk_bytes, description) = self.store.staged();
        Ok(StagedSnapshot {
            disk_bytes,
            description,
        })
    }
}

struct Outgoing {
    snapshot: Snapshot,
    /// Keeps a reference to the store, which prevents the replica from being erased.
    _store: Arc<Store>,
}

impl SnapshotReader for Outgoing {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        self.snapshot.next_chunk().map_err(io::Error::other)
    }

    fn disk_bytes(&self) -> io::Result<u64> {
        Ok(self.snapshot.disk_bytes())
    }

    fn resume(&mut self, description: &[u8]) -> bool {
        self.snapshot.resume(description);
        true
    }

    fn skipped_bytes(&self) -> u64 {
        self.snapshot.skipped_bytes()
    }

    fn next_section(&self) -> Option<SnapshotSection> {
        self.snapshot.next_section().map(SnapshotSection)
    }

    fn skip_section(&mut self) {
        self.snapshot.skip_section();
    }

    fn references(&self) -> Vec<u8> {
        self.snapshot.references.clone()
    }
}

struct Incoming(Install, Arc<AtomicU64>);

impl SnapshotWriter for Incoming {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        self.1.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        self.0.write(&chunk).map_err(io::Error::other)
    }

    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        self.0
            .finish(to_store(position), membership)
            .map_err(io::Error::other)
    }
}
