//! The interface that a state machine has to implement, and its adapter for openraft.

mod adapter;

use std::io;

use bytes::Bytes;

use crate::position::LogPosition;

pub(crate) use adapter::{Machine, MachineState, SnapshotBody};

/// The part of a state machine's progress that survives a restart.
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
    /// An empty entry. It changes nothing, but its position counts as applied.
    Blank,
    /// A membership, as opaque bytes that the machine must store and return from [`StateMachine::durable`].
    Membership(Bytes),
}

/// A deterministic state machine: its state depends only on the entries.
///
/// Calls come from one thread at a time, except that `durable`, `snapshot`, `staged` and `begin_install` may run
/// concurrently with `apply`. Any error stops the group (see [`GroupStatus::fatal`](crate::GroupStatus::fatal)). So
/// return errors only for I/O failures and corruption, and report an invalid command in its reply.
pub trait StateMachine: Send + Sync + 'static {
    /// Returns the progress that would survive if the node restarted now. The entries after that position would be
    /// applied again.
    fn durable(&self) -> io::Result<Durable>;

    /// Applies the entry at `position`. Positions are consecutive from call to call. Returns the reply, which is
    /// ignored unless `want_reply` is set.
    fn apply(&self, position: LogPosition, payload: Payload<'_>, want_reply: bool) -> io::Result<Bytes>;

    /// Returns the durable state, which stays pinned until the reader is dropped. This call must be quick, and leave
    /// the expensive work to the `SnapshotReader`.
    fn snapshot(&self) -> io::Result<SnapshotOut>;

    /// Begins to stage a received snapshot, which means to store it without using it yet. Dropping the writer discards
    /// the staged data, apart from what [`staged`](Self::staged) reports.
    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>>;

    /// Whether the machine's snapshots can be large. Large snapshots are throttled, use the low lane, and wait until
    /// the receiver has a free slot and enough disk space. Small snapshots are sent at once.
    fn is_large(&self) -> bool {
        false
    }

    /// Returns what the machine has kept of large snapshots that were interrupted.
    fn staged(&self) -> io::Result<StagedSnapshot> {
        Ok(StagedSnapshot::default())
    }
}

/// What a state machine has kept of snapshots that were interrupted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StagedSnapshot {
    /// About how much disk space the staged data takes. The next snapshot reuses or frees that space.
    pub disk_bytes: u64,
    /// A description of the staged data, for [`SnapshotReader::resume`] on the sender.
    pub description: Vec<u8>,
}

/// A durable state that is to be sent as a snapshot.
pub struct SnapshotOut {
    /// The last entry that the state includes.
    pub position: LogPosition,
    /// The membership at that entry; empty if none was applied yet.
    pub membership: Bytes,
    /// The content of the snapshot.
    pub chunks: Box<dyn SnapshotReader>,
}

/// Reads the content of a snapshot.
pub trait SnapshotReader: Send {
    /// Returns the next piece, of at most a few MiB, or `None` at the end. If it takes a long time to find more data,
    /// the reader returns empty pieces in the meantime.
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>>;

    /// About how much disk space a [large](StateMachine::is_large) snapshot takes.
    fn disk_bytes(&self) -> io::Result<u64> {
        Ok(0)
    }

    /// Makes the reader skip the data that the receiver has already [staged](StateMachine::staged). This is called
    /// before the first piece is read, unless the receiver runs an older version. Returns whether the receiver will
    /// keep the data that arrives, so that a later attempt can resume.
    fn resume(&mut self, _description: &[u8]) -> bool {
        false
    }

    /// Returns the number of bytes that were skipped so far, because the receiver has already staged them.
    fn skipped_bytes(&self) -> u64 {
        0
    }

    /// If the next piece begins a section, returns that section. A backup uses this to skip sections that it already
    /// has.
    fn next_section(&self) -> Option<SnapshotSection> {
        None
    }

    /// Skips the section that begins with the next piece.
    fn skip_section(&mut self) {}

    /// Returns references to the data that the state uses but that its pieces don't contain. The state machine defines
    /// their encoding. A backup has to keep the referenced data too.
    fn references(&self) -> Vec<u8> {
        Vec::new()
    }
}

/// Identifies a section of a snapshot by a hash of its pieces. A section is a run of consecutive pieces that extends to
/// the beginning of the next section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSection(pub u64);

/// Stages a snapshot.
pub trait SnapshotWriter: Send {
    /// Stages the next piece, exactly as the sender's reader returned it. A large snapshot may have additional empty
    /// pieces.
    fn write(&mut self, chunk: Bytes) -> io::Result<()>;

    /// Atomically replaces the whole state with the staged one. The new state is durable when the call returns.
    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()>;
}
