//! What the log asks of a state machine, and its adapter for openraft.

mod adapter;

use std::io;

use bytes::Bytes;

use crate::position::LogPosition;

pub(crate) use adapter::{Machine, MachineState, SnapshotBody};

/// What of a state machine survives a restart.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Durable {
    /// The last entry whose effect is durable; `None` before the first.
    pub position: Option<LogPosition>,
    /// The membership at that entry: the bytes of the last [`Payload::Membership`] at or before it.
    pub membership: Option<Bytes>,
}

/// What an entry carries to the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload<'a> {
    /// A proposed command.
    Command(&'a Bytes),
    /// Nothing, but the position counts as applied.
    Blank,
    /// A membership: opaque bytes to keep and give back from [`StateMachine::durable`].
    Membership(Bytes),
}

/// A deterministic state machine: what it becomes depends on the entries alone.
///
/// Calls come from one thread at a time, except `snapshot`, `staged` and `begin_install`, which may run
/// beside `apply`. Any error stops the group (see [`GroupStatus::fatal`](crate::GroupStatus::fatal)), so
/// errors are for I/O and corruption only; what is wrong with a command goes into its reply.
pub trait StateMachine: Send + Sync + 'static {
    /// What would be left after a restart now. Entries after it are applied again then.
    fn durable(&self) -> io::Result<Durable>;

    /// Applies the entry at `position`; positions ascend without holes. Returns the reply, which is
    /// looked at only if `want_reply`.
    fn apply(&self, position: LogPosition, payload: Payload<'_>, want_reply: bool) -> io::Result<Bytes>;

    /// The durable state, pinned until the reader is dropped. Must be quick; the work is in reading.
    fn snapshot(&self) -> io::Result<SnapshotOut>;

    /// Begins to stage a state received from elsewhere. Dropping the writer discards it, apart from what
    /// [`staged`](Self::staged) reports.
    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>>;

    /// Whether its snapshots can be large. Those are throttled, use the low lane, and wait until the receiver has a place
    /// and disk space for them. Others wait for nothing.
    fn is_large(&self) -> bool {
        false
    }

    /// What it has kept of large snapshots that were interrupted.
    fn staged(&self) -> io::Result<StagedSnapshot> {
        Ok(StagedSnapshot::default())
    }
}

/// What a state machine has kept of snapshots that were interrupted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StagedSnapshot {
    /// About how much disk space it takes. The next snapshot reuses or frees that space.
    pub disk_bytes: u64,
    /// For [`SnapshotReader::resume`] on the sender.
    pub description: Vec<u8>,
}

/// A durable state on its way out.
pub struct SnapshotOut {
    /// The last entry in it.
    pub position: LogPosition,
    /// The membership at that entry; empty if none was applied yet.
    pub membership: Bytes,
    /// Its content.
    pub chunks: Box<dyn SnapshotReader>,
}

/// Reads the content of a snapshot.
pub trait SnapshotReader: Send {
    /// The next piece, at most a few MiB; `None` at the end. A long search returns empty pieces in between.
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>>;

    /// About how much disk space a [large](StateMachine::is_large) snapshot takes.
    fn disk_bytes(&self) -> io::Result<u64> {
        Ok(0)
    }

    /// Leaves out what the receiver has [staged](StateMachine::staged). It is called before the first piece is read, and
    /// not for a receiver of an older version. Returns whether the receiver will keep what arrives.
    fn resume(&mut self, _description: &[u8]) -> bool {
        false
    }

    /// The bytes that were left out so far.
    fn skipped_bytes(&self) -> u64 {
        0
    }

    /// The section that the next piece begins, if it begins one. A backup doesn't read a section that it has already.
    fn next_section(&self) -> Option<SnapshotSection> {
        None
    }

    /// Leaves out the section that the next piece begins.
    fn skip_section(&mut self) {}

    /// What the state refers to outside of its pieces, in the terms of its state machine. A backup has to keep that too.
    fn references(&self) -> Vec<u8> {
        Vec::new()
    }
}

/// A hash of the pieces of a snapshot from the beginning of a section to that of the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSection(pub u64);

/// Stages a snapshot.
pub trait SnapshotWriter: Send {
    /// Takes the next piece, exactly as the sender's reader gave it. A large snapshot may have more empty ones.
    fn write(&mut self, chunk: Bytes) -> io::Result<()>;

    /// Replaces the whole state by the staged one, atomically; durable on return.
    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()>;
}
