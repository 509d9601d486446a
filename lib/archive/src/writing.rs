//! The interface through which a backup archives the old data of a state machine.
//!
//! A backup takes these steps for each group, in this order:
//!
//! 1. The leader commits the [opening entry](Archivable::opening_entry).
//! 2. One replica is flushed and [prepares](Archivable::prepare) items, which are uploaded and read back.
//! 3. The other replicas read the items too, and [digest](Archivable::digest) their own copies of that data. An item
//!    whose digests differ is left out.
//! 4. The backup's manifest names the items.
//! 5. The leader commits the [entry that lists them](Archivable::listing_entry). Every replica then drops its copy.
//!
//! The process may be interrupted after any step, and a former coordinator's entry may arrive late. So a replica that
//! applies the listing entry accepts an item only if both of these hold:
//!
//! * No opening entry has been applied since the item was prepared.
//! * The local data that the item replaces has no changes that the item lacks.

use std::io;
use std::ops::ControlFlow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::item::ItemRef;
use crate::rows::Row;

/// Receives the rows of a new item.
pub trait ItemWriter {
    /// Adds a row, and may block. Returns `Break` if the item is no longer needed.
    fn push(&mut self, row: Row<'_>) -> ControlFlow<()>;

    /// Whether the item is no longer needed. Long-running work checks this between rows.
    fn is_stopped(&self) -> bool;
}

/// A summary of local data that is to be archived. It doesn't depend on how a replica has flushed and compacted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// A hash of the deletions, watermarks and writes that affect the data. Replicas with different values are at
    /// different positions in the log, and can't be compared.
    pub basis: u64,
    /// A hash of the data.
    pub sum: u64,
}

/// A state machine's description of an item that it has written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// Marks how far archiving has got. Pass it to [`Archivable::prepare`] as `after` to get the next item.
    pub cursor: i64,
    /// The index of the last log entry whose effect the item includes.
    pub as_of: u64,
    /// The item's name in messages, such as `2026-03-01`.
    pub name: String,
    /// Describes which data the item holds. The encoding is up to the state machine.
    pub description: Vec<u8>,
    /// The digest of the local data that the item replaces, or `None` if it replaces none.
    pub digest: Option<Digest>,
}

/// A draft together with its item, which has been uploaded to the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The description of the item.
    pub draft: Draft,
    /// The stored item, or `None` if it has no rows.
    pub item: Option<ItemRef>,
}

/// How much of a replica's data is on the local disk, and how much in the archive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveUsage {
    /// The bytes of flushed data on the node's disk.
    pub local_bytes: u64,
    /// The bytes of the replica's items in the store.
    pub archived_bytes: u64,
    /// The number of the replica's items.
    pub items: u64,
    /// How long ago the oldest local data became due for archiving, in milliseconds.
    pub overdue_ms: u64,
    /// The number of deletions whose data may still be present in archived items.
    pub pending_deletions: u64,
}

/// A replica whose old data can move to the archive.
///
/// In the methods of this trait, local data that is older than `before_ms` is due for archiving. If `before_ms` is
/// `None`, no local data is due. In either case, items that hold deleted or expired data are due for a rewrite. Times
/// are Unix milliseconds.
pub trait Archivable: Send + Sync {
    /// Returns the log entry with which a backup begins to archive, stamped with the leader's time `now_ms`. Returns
    /// `None` if the group doesn't need the archive.
    fn opening_entry(&self, now_ms: i64, before_ms: Option<i64>) -> Option<Bytes>;

    /// Returns the index of the last flushed entry. Only the flushed state is prepared and digested.
    fn durable_index(&self) -> u64;

    /// Writes the rows of the next item that is due for archiving, beginning after the [cursor](Draft::cursor) `after`.
    /// The call blocks. Returns `None` if no item is due, or if the writer has stopped.
    fn prepare(
        &self,
        before_ms: Option<i64>,
        after: Option<i64>,
        writer: &mut dyn ItemWriter,
    ) -> io::Result<Option<Draft>>;

    /// Returns the digest of this replica's copy of the data that another replica has prepared. This replica must be
    /// flushed through [`Draft::as_of`]. The call blocks, and may fail once `stop` returns true.
    fn digest(&self, draft: &Draft, stop: &dyn Fn() -> bool) -> io::Result<Digest>;

    /// Returns the entry that replaces local data, or earlier items, with these items. Fails if the description of an
    /// item can't be decoded.
    fn listing_entry(&self, now_ms: i64, items: &[Prepared]) -> io::Result<Bytes>;

    /// Returns the entry that discards these items, because their objects are lost. When the entry is applied, items
    /// that the state doesn't list are ignored. With `forgets_newest`, which needs format level 8, a shard also forgets
    /// the newest samples that were in these items.
    fn discarding_entry(&self, now_ms: i64, items: &[ItemRef], forgets_newest: bool) -> Bytes;

    /// Returns the items that the applied state lists, each with the name that messages use for it.
    fn items(&self) -> Vec<(ItemRef, String)>;

    /// Returns how much data is local and how much is archived, without reading any of it.
    fn usage(&self, before_ms: Option<i64>) -> ArchiveUsage;

    /// Returns the time up to which data is archived, or `None` if the replica lists no item. Reads of later timestamps
    /// never wait for the store.
    fn archived_until_ms(&self) -> Option<i64>;
}
